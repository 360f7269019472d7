//! Removes the login and the query from each URL in an error message, because HTTP clients quote
//! the URL in their errors, with any password or API key. `tests/conformance/errors` has the rule.

/// Characters that are kept after a query, because they probably belong to the surrounding text.
const CLOSING: [char; 10] = ['.', ',', ':', ';', '\'', '"', ')', ']', '}', '>'];

/// Replaces the login and the query of each URL in `text` with `...`.
pub(crate) fn redact_urls(text: &str) -> String {
    let words = text.split_inclusive(char::is_whitespace);
    words.map(redact_word).collect()
}

fn redact_word(word: &str) -> String {
    let mut parts = word.split("://");
    let mut redacted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        redacted += "://";
        match login_end(part) {
            Some(end) => redacted.extend(["...", &part[end..]]),
            None => redacted += part,
        }
    }
    if let Some(start) = query_start(&redacted) {
        let end = redacted.trim_end().trim_end_matches(CLOSING).len();
        redacted.replace_range(start..end, "...");
    }
    redacted
}

/// Returns the position of the `@` that ends the login, given the text after `://`.
fn login_end(url: &str) -> Option<usize> {
    let is_port = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let authority = url.split(['/', '?']).next()?;
    // A password may contain an unescaped `/` or `?`, so look for the host only after its `@`.
    let password_end = match authority.split_once(':') {
        Some((user, rest)) if !is_port(rest) => {
            url[user.len()..].find('@').map(|at| user.len() + at)
        }
        _ => None,
    };
    let start = password_end.unwrap_or_default();
    let up_to_path = url[start..].split(['/', '?']).next()?;
    Some(start + up_to_path.rfind('@')?)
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
