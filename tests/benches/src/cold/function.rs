//! A function that is ready to start, and the files that it needs.

use std::ffi::OsString;
use std::path::PathBuf;

/// The file with the certificate authority that issues the servers' certificate.
pub(super) const AUTHORITY: &str = "authority.pem";
/// The same authority and those of RDS, so that parsing this file takes as long as it does on AWS.
pub(super) const BUNDLE: &str = "bundle.pem";
/// The servers' certificate and key.
pub(super) const IDENTITY: &str = "identity.pem";

pub(super) struct Function {
    pub(super) name: &'static str,
    pub(super) bootstrap: PathBuf,
    pub(super) variables: Vec<(&'static str, OsString)>,
    /// Whether it logs in with a secret and verified TLS, instead of a plain URL.
    pub(super) uses_secret: bool,
    /// The bytes of Rust's binary, or of Node's bundle.
    pub(super) size: Option<u64>,
    /// Lambda fetches the whole zip for a cold start, so its size counts.
    pub(super) zip_size: Option<u64>,
}
