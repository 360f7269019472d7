//! Installs the libraries for the programs in Node and Python, below the target folder. Our own packages are used from their source.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::Result;

use crate::tools::{run, source, target};

/// Returns the interpreter. It finds our package if `packages/python` is in `PYTHONPATH`.
pub(crate) fn install_python() -> Result<PathBuf> {
    let folder = std::path::absolute(target().join("bench/python"))?;
    let list = source("tests/benches/peers/requirements.txt");
    unless_installed(&list, &folder, || {
        run(Command::new("python3").args(["-m", "venv"]).arg(&folder))?;
        let install = ["install", "--quiet", "--disable-pip-version-check", "-r"];
        let mut pip = Command::new(folder.join("bin/pip"));
        run(pip.args(install).arg(&list))
    })?;
    Ok(folder.join("bin/python"))
}

/// Returns the folder that has `node_modules`.
pub(crate) fn install_node() -> Result<PathBuf> {
    let folder = std::path::absolute(target().join("bench/node"))?;
    let mut install = Command::new(source("scripts/dev/npm-ci"));
    run(install.arg(source("tests/benches/peers")).arg(&folder))?;
    // An old link may point to another clone that shares the target folder.
    let link = folder.join("node_modules/lambda-inbox");
    if link.is_symlink() {
        fs::remove_file(&link)?;
    }
    std::os::unix::fs::symlink(source("packages/node"), link)?;
    Ok(folder)
}

/// The ORMs are those of the packages' tests, so we measure the versions that we test. Returns the folder that has `node` and `python`.
pub(crate) fn install_orms() -> Result<&'static Path> {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    if let Some(folder) = FOLDER.get() {
        return Ok(folder);
    }
    let target = std::path::absolute(target())?;
    let mut install = Command::new(source("scripts/dev/test-packages"));
    run(install.arg("--install").env("CARGO_TARGET_DIR", &target))?;
    Ok(FOLDER.get_or_init(|| target.join("packages")))
}

fn unless_installed(
    list: &Path,
    folder: &Path,
    install: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let (wanted, installed) = (fs::read(list)?, folder.join("installed"));
    if fs::read(&installed).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    install()?;
    Ok(fs::write(installed, wanted)?)
}
