//! Locates the executables of the functions. Cargo puts them near the demo's executable, but does
//! not build them together with it.

use std::path::{Path, PathBuf};

use crate::scenario::Store;

/// The executable of a function.
#[derive(Debug)]
pub(crate) struct Binary {
    pub(crate) name: &'static str,
    pub(crate) path: PathBuf,
}

/// The function's executable could not be located.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BinaryError {
    #[error("cannot tell where this program is")]
    CurrentExe(#[source] std::io::Error),
    #[error("{} is not built; run: cargo build -p {package} --bins --examples{profile}", path.display())]
    Missing {
        path: PathBuf,
        package: &'static str,
        profile: String,
    },
}

impl Binary {
    /// Finds the payments function for `store`, or its variant without an inbox if `naive` is set.
    /// With an inbox, `card` selects the variant that also charges a card.
    pub(crate) fn find(store: Store, naive: bool, card: bool) -> Result<Self, BinaryError> {
        // The demo is target/<profile>/examples/demo, so the variants are in the same
        // directory, and the payments function is in the parent directory.
        let demo_path = std::env::current_exe().map_err(BinaryError::CurrentExe)?;
        let examples = demo_path.parent().unwrap_or(Path::new("."));
        let profile_dir = examples.parent().unwrap_or(Path::new("."));
        let (package, naive_name) = match store {
            Store::Postgres => ("payments", "naive"),
            Store::Dynamodb => ("payments-dynamodb", "naive-dynamodb"),
        };
        let (name, folder) = if naive {
            (naive_name, examples)
        } else if card {
            ("card", examples)
        } else {
            (package, profile_dir)
        };
        let path = folder.join(format!("{name}{}", std::env::consts::EXE_SUFFIX));
        if path.is_file() {
            Ok(Self { name, path })
        } else {
            let profile = profile_option(profile_dir);
            Err(BinaryError::Missing {
                path,
                package,
                profile,
            })
        }
    }
}

/// Returns the Cargo option that selects the profile whose output is in `profile_dir`.
fn profile_option(profile_dir: &Path) -> String {
    match profile_dir.file_name().and_then(|name| name.to_str()) {
        None | Some("debug") => String::new(),
        Some("release") => " --release".to_owned(),
        Some(profile) => format!(" --profile {profile}"),
    }
}
