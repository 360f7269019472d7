//! Distributions hide the server's binaries outside PATH and put wrappers into it, so we try out each one that
//! we find. If `POSTGRES_BIN` names their folder, we look nowhere else.

use super::error::MAJOR_MIN;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::PostgresError;
use super::account::{Account, output_of};

/// Folders with one sub-folder per installed version, and how its name begins.
const USUAL_PLACES: [(&str, &str); 5] = [
    ("/usr/lib/postgresql", ""),
    ("/usr", "pgsql-"),
    ("/opt/homebrew/opt", "postgresql"),
    ("/usr/local/opt", "postgresql"),
    ("/usr/local", "pgsql"),
];

/// The folder of a working `initdb` and `postgres` of the same version, which `account` may execute.
pub(super) fn find(account: Account) -> Result<PathBuf, PostgresError> {
    let folders = match std::env::var_os("POSTGRES_BIN") {
        Some(folder) => vec![PathBuf::from(folder)],
        None => in_path().into_iter().chain(in_usual_places()).collect(),
    };
    let mut folders = folders.into_iter();
    folders
        .find(|folder| works(folder, account))
        .ok_or(PostgresError::NotInstalled)
}

/// Links are followed, because a linked `initdb` looks for `postgres` beside the file it really is.
fn in_path() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .filter_map(|folder| folder.join("initdb").canonicalize().ok())
        .filter_map(|initdb| initdb.parent().map(Path::to_path_buf))
        .collect()
}

/// Within each place, the newest version comes first.
fn in_usual_places() -> Vec<PathBuf> {
    let mut folders = Vec::new();
    for (place, prefix) in USUAL_PLACES {
        let entries = std::fs::read_dir(place).into_iter().flatten().flatten();
        let versions = entries.filter_map(|entry| {
            let name = entry.file_name();
            let version = name.to_str()?.strip_prefix(prefix)?.trim_start_matches('@');
            Some((number(version), entry.path().join("bin")))
        });
        let oldest_first: BTreeSet<_> = versions.collect();
        folders.extend(oldest_first.into_iter().rev().map(|(_, folder)| folder));
    }
    folders
}

fn works(folder: &Path, account: Account) -> bool {
    let version = |program| version(&folder.join(program), account);
    let initdb = version("initdb").filter(|initdb| number(initdb) >= MAJOR_MIN);
    initdb.is_some() && initdb == version("postgres")
}

/// Reads `15.18` from `postgres (PostgreSQL) 15.18 (Debian 15.18-0)`.
fn version(binary: &Path, account: Account) -> Option<String> {
    let text = output_of(account.command(binary).arg("--version"))?;
    let (_, version) = text.split_once("(PostgreSQL) ")?;
    version.split_whitespace().next().map(str::to_owned)
}

/// The leading number, 0 if there is none: `9.6` is 9, `18beta1` is 18.
fn number(version: &str) -> u32 {
    let end = version
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(version.len());
    version[..end].parse().unwrap_or(0)
}
