//! Builds the Rust functions as they are deployed, in the release profile.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::function::{AUTHORITY, Function};
use super::scripts::generate;

const PACKAGE: &str = "lambda-inbox-bench-bare";
const BINARIES: [&str; 2] = [PACKAGE, "lambda-inbox-bench-generated"];
/// We build a copy, so that both functions get the workspace's dependencies.
const GENERATED: &str = include_str!("../../bare/src/generated.rs");

/// Copies each function into `folder`, because the next build may replace it.
pub(super) fn rust(folder: &Path, uses_secret: bool) -> Result<Vec<Function>> {
    let original = generate("rust", folder)?.join("main.rs");
    let is_current = GENERATED.ends_with(&fs::read_to_string(&original)?);
    ensure!(is_current, "copy {original:?} to bare/src/generated.rs");
    let (names, features) = match uses_secret {
        true => (["bare", "payments"], "aws"),
        false => (["bare_minimal", "payments_minimal"], ""),
    };
    // On AWS, a Rust function only parses the three authorities of its Region.
    let variables = vec![("LAMBDA_INBOX_DB_CA", folder.join(AUTHORITY).into())];
    eprintln!("building the functions for the cold start, which takes minutes the first time ...");
    let mut functions = Vec::new();
    for (name, target) in names.into_iter().zip(BINARIES) {
        let folder = folder.join("cold").join(name);
        let (binary, zip) = (folder.join("bootstrap"), folder.join("bootstrap.zip"));
        fs::create_dir_all(&folder).with_context(|| format!("cannot create {folder:?}"))?;
        fs::copy(cargo_build(target, features)?, &binary)?;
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
            variables: variables.clone(),
            uses_secret,
        });
    }
    Ok(functions)
}

/// Returns the path that Cargo reports, because Cargo's configuration may move the target folder.
fn cargo_build(target: &str, features: &str) -> Result<PathBuf> {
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
        .args(["-p", PACKAGE, "--bin", target, "--features", features])
        .stderr(Stdio::inherit())
        .output()
        .context("cargo does not run")?;
    ensure!(output.status.success(), "{target} cannot be built");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|message| message["target"]["name"] == target)
        .find_map(|message| message["executable"].as_str().map(PathBuf::from))
        .with_context(|| format!("cargo named no binary of {target}"))
}
