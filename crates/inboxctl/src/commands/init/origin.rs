//! Determines where a generated project fetches lambda-inbox from, because the library is not
//! published to a registry.

use crate::call::Error;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode, utf8_percent_encode};
use regex_lite::Regex;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Matches a git URL. The capture groups are the scheme, the credentials, the host with the path,
/// and the commit.
const GIT_URL: &str =
    r"^(?:git\+)?(https?|ssh|git|file)://(?:([^/]*)@)?([\w.:~%+/-]+)(?:\?[^#@]*)?(?:#([\w./-]+))?$";

/// The characters of a path that must be percent-encoded, so that [`GIT_URL`] accepts it.
const ENCODED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'_')
    .remove(b'.')
    .remove(b':')
    .remove(b'~')
    .remove(b'+')
    .remove(b'/')
    .remove(b'-');

/// The same for a whole URL, which may already be partly encoded.
const ENCODED_IN_URL: &AsciiSet = &ENCODED_IN_PATH
    .remove(b'%')
    .remove(b'?')
    .remove(b'#')
    .remove(b'=');

/// The location of lambda-inbox: either the output folder of `make dist`, or a git URL with an
/// optional commit. Fields that do not apply are empty.
#[derive(Default)]
pub(super) struct Origin {
    pub(super) dist: String,
    pub(super) url: String,
    pub(super) commit: String,
}

impl Origin {
    /// Takes the location from `--from`. Falls back to the repository that `inboxctl` was installed
    /// from, and then to `INBOX_REPO`.
    pub(super) fn find(from_option: Option<String>) -> Result<Self, Error> {
        let location = from_option
            .or_else(installed_from)
            .or_else(|| env::var("INBOX_REPO").ok())
            .filter(|location| !location.is_empty())
            .ok_or(
                "cannot locate lambda-inbox: give --from its git URL or the output folder of \
                 `make dist`, or export either as INBOX_REPO",
            )?;
        let Ok(folder) = fs::canonicalize(&location) else {
            return Self::from_git(&location);
        };
        if folder.join(".git").exists() || folder.join("HEAD").exists() {
            let path = percent_encode(folder.as_os_str().as_encoded_bytes(), ENCODED_IN_PATH);
            return Self::from_git(&format!("file://{path}"));
        }
        Ok(Self {
            dist: location,
            ..Self::default()
        })
    }

    pub(super) fn lacks_commit(&self) -> bool {
        !self.url.is_empty() && self.commit.is_empty()
    }

    /// Sets the commit to the one that a package manager would install from the URL now. Returns
    /// `None` if git can't read the repository.
    pub(super) fn pin_to_head(&mut self) -> Option<()> {
        let mut git = Command::new("git");
        git.args(["ls-remote", &self.url, "HEAD"]);
        let listed = git.env("GIT_TERMINAL_PROMPT", "0").output().ok()?.stdout;
        let listed = String::from_utf8(listed).ok()?;
        let head = listed
            .lines()
            .find_map(|line| line.strip_suffix("\tHEAD"))?;
        head.clone_into(&mut self.commit);
        Some(())
    }

    /// Parses a git URL and removes its credentials, which may contain a password or a token. Only
    /// an SSH URL keeps its user name.
    fn from_git(location: &str) -> Result<Self, Error> {
        // Encode a `file:` URL, because package managers leave characters such as brackets in a
        // folder's name unencoded. Rewrite the short form `git@host:path` as an SSH URL.
        let location = match location.trim_start_matches("git+").starts_with("file:") {
            true => utf8_percent_encode(location, ENCODED_IN_URL)
                .to_string()
                .into(),
            false => Regex::new(r"^([\w.-]+@[\w.-]+):")?.replace(location, "ssh://$1/"),
        };
        let groups = Regex::new(GIT_URL)?.captures(&location).ok_or(
            "--from and INBOX_REPO must be a git URL, with an optional #COMMIT, or an existing \
             folder",
        )?;
        let [scheme, credentials, address, commit] =
            [1, 2, 3, 4].map(|number| groups.get(number).map_or("", |group| group.as_str()));
        let url = match credentials.split(':').next() {
            Some(user) if scheme == "ssh" && !user.is_empty() => format!("ssh://{user}@{address}"),
            _ => format!("{scheme}://{address}"),
        };
        if !Regex::new(r"^[\w.:~%+@/-]*$")?.is_match(&url) {
            return Err(
                "the user in an SSH URL may contain only letters, digits and . _ ~ % + @ -".into(),
            );
        }
        Ok(Self {
            dist: String::new(),
            url,
            commit: commit.to_owned(),
        })
    }
}

/// Returns the git URL that was passed to `cargo install` for this binary. Cargo records it in
/// `.crates.toml`, next to the `bin` folder, as `"inboxctl 0.1.0 (git+URL#COMMIT)"`.
fn installed_from() -> Option<String> {
    let executable = env::current_exe().ok()?;
    let root = executable.parent().and_then(Path::parent)?;
    let installed = fs::read_to_string(root.join(".crates.toml")).ok()?;
    let pattern = Regex::new(r#""inboxctl \S+ \((git\+\S+)\)""#).ok()?;
    Some(pattern.captures(&installed)?[1].to_owned())
}
