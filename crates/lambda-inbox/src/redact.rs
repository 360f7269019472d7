//! Removes the login, path and query from each URL in an error message, because HTTP clients quote
//! the URL in their errors, with any password, API key or webhook token. `tests/conformance/errors`
//! has the rule.

/// Characters that are kept at the end of a URL, because they probably belong to the surrounding
/// text.
const CLOSING: [char; 10] = ['.', ',', ':', ';', '\'', '"', ')', ']', '}', '>'];
/// What follows a scheme. JSON may escape the slashes.
const SEPARATORS: [&str; 2] = ["://", r":\/\/"];
/// The schemes of source files in stack traces, whose paths are kept.
const SOURCE_SCHEMES: [&str; 2] = ["file", "webpack"];

/// Replaces the login, the path and the query of each URL in `text` with `...`.
pub(crate) fn redact_urls(text: &str) -> String {
    let mut redacted = String::new();
    let mut previous = String::new();
    for word in text.split_inclusive(char::is_whitespace) {
        let mut word = without_logins(word);
        let path = bare_path_start(&previous, &word).or_else(|| path_start(&word));
        hide_from(path, &mut word);
        hide_from(query_start(&word), &mut word);
        redacted += &word;
        previous = word;
    }
    redacted
}

/// Replaces the rest of the word with `...`, except for its closing punctuation.
fn hide_from(start: Option<usize>, word: &mut String) {
    let end = word.trim_end().trim_end_matches(CLOSING).len();
    if let Some(start) = start.filter(|&start| start < end) {
        word.replace_range(start..end, "...");
    }
}

/// Returns the scheme of each URL in the word, and the position after its `://`.
fn urls(word: &str) -> impl Iterator<Item = (&str, usize)> {
    word.match_indices(':').filter_map(|(colon, _)| {
        let (before, rest) = word.split_at(colon);
        let separator = SEPARATORS.iter().find(|text| rest.starts_with(*text))?;
        let mut parts = before.rsplit(|letter: char| !letter.is_ascii_alphanumeric());
        Some((parts.next()?, colon + separator.len()))
    })
}

/// Returns the text before the first `/` or `?`.
fn authority(url: &str) -> &str {
    url.split(['/', '?']).next().unwrap_or_default()
}

/// Returns whether the slash that starts `rest` belongs to the `://` after a scheme.
fn is_scheme(before: &str, rest: &str) -> bool {
    before.ends_with(':') && rest.starts_with("//")
        || before.ends_with(r":\") && rest.starts_with(r"/\/")
}

fn without_logins(word: &str) -> String {
    let mut redacted = String::new();
    let mut copied = 0;
    for (_, start) in urls(word) {
        if let Some(at) = authority(&word[start..]).rfind('@') {
            redacted.extend([&word[copied..start], "..."]);
            copied = start + at;
        }
    }
    redacted + &word[copied..]
}

/// Returns the position after the first slash of the first path. If a colon isn't followed by a
/// port, the `/` or `?` may be inside a password, so the position of the host is returned instead.
fn path_start(word: &str) -> Option<usize> {
    urls(word).find_map(|(scheme, start)| {
        let host = authority(&word[start..]);
        let rest = &word[start + host.len()..];
        // In a list such as `https://one.example,https://two.example`, the slash starts no path.
        let is_listed = is_scheme(host, rest);
        let host = host.strip_suffix('\\').unwrap_or(host);
        let is_source = |source: &&str| scheme.eq_ignore_ascii_case(source);
        if rest.is_empty() || is_listed || SOURCE_SCHEMES.iter().any(is_source) {
            return None;
        }
        let is_port =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match host.split_once(':') {
            Some((name, port)) if !name.contains('[') && !is_port(port) => Some(start),
            _ => rest.starts_with('/').then(|| word.len() - rest.len() + 1),
        }
    })
}

/// Like [`path_start`], for a word without a scheme that the previous word calls a URL.
fn bare_path_start(previous: &str, word: &str) -> Option<usize> {
    let label = previous.to_ascii_lowercase();
    let has_colon = ["url: ", "url\": ", "url': "]
        .iter()
        .any(|end| label.ends_with(end));
    let is_quoted = label.ends_with("url ") && word.starts_with(['\'', '"']);
    let (host, rest) = word.split_at(authority(word).len());
    let has_path = rest.starts_with('/') && !is_scheme(host, rest);
    ((has_colon || is_quoted) && has_path).then_some(host.len() + 1)
}

/// Returns the position after the first `?`, `&` or `#` that introduces a parameter.
fn query_start(word: &str) -> Option<usize> {
    word.match_indices(['?', '&', '#'])
        .find_map(|(position, mark)| {
            let rest = &word[position + 1..];
            let name_end = rest.find([',', '?', '&', '#', '=']);
            let has_name = name_end.is_some_and(|end| end > 0 && rest[end..].starts_with('='));
            let is_bare =
                mark == "?" && rest.starts_with(|first: char| first.is_ascii_alphanumeric());
            (has_name || is_bare).then_some(position + 1)
        })
}
