//! Builds the functions in Rust as they are deployed, in the release profile. Each has its own build, because one build
//! for all would give every function the features of the others.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::function::Function;

/// Name, package and features.
type Recipe = (&'static str, &'static str, &'static str);

pub(super) const BARE: Recipe = ("bare", "lambda-inbox-bench-bare", "");
pub(super) const PAYMENTS: Recipe = ("payments", "payments", "");
pub(super) const WITH_AWS: Recipe = ("payments_with_aws", "payments", "secrets-manager,iam");

/// Copies each function into `folder`, because the next build may replace it.
pub(super) fn build(recipes: &[Recipe], folder: &Path) -> Result<Vec<Function>> {
    eprintln!("building the functions for the cold start, which takes minutes the first time ...");
    let mut functions = Vec::new();
    for &(name, package, features) in recipes {
        let folder = folder.join("cold").join(name);
        let (binary, zip) = (folder.join("bootstrap"), folder.join("bootstrap.zip"));
        fs::create_dir_all(&folder).with_context(|| format!("cannot create {folder:?}"))?;
        fs::copy(cargo_build(package, features)?, &binary)?;
        let options = SimpleFileOptions::default()
            .compression_method(CompressionMethod::Deflated)
            .compression_level(Some(9))
            .unix_permissions(0o755);
        let mut archive = ZipWriter::new(File::create(&zip)?);
        archive.start_file("bootstrap", options)?;
        archive.write_all(&fs::read(&binary)?)?;
        archive.finish()?;
        functions.push(Function {
            name,
            size: Some(binary.metadata()?.len()),
            zip_size: Some(zip.metadata()?.len()),
            bootstrap: binary,
            variables: Vec::new(),
        });
    }
    Ok(functions)
}

/// Returns the path that Cargo reports, because Cargo's configuration may move the target folder.
fn cargo_build(package: &str, features: &str) -> Result<PathBuf> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // `cargo run` sets these variables, and ring's build script watches them. If Cargo inherited them, it would compile ring
    // and all its dependents again after each build from a shell.
    for (name, _) in std::env::vars_os() {
        if name == "CARGO_MANIFEST_DIR" || name.to_string_lossy().starts_with("CARGO_PKG_") {
            cargo.env_remove(name);
        }
    }
    let output = cargo
        .args(["build", "--release", "--message-format"])
        .args(["json-render-diagnostics", "--manifest-path"])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.toml"))
        .args(["-p", package, "--bin", package, "--features", features])
        .stderr(Stdio::inherit())
        .output()
        .context("cargo does not run")?;
    ensure!(output.status.success(), "{package} cannot be built");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|message| message["target"]["name"] == package)
        .find_map(|message| message["executable"].as_str().map(PathBuf::from))
        .with_context(|| format!("cargo named no binary of {package}"))
}
