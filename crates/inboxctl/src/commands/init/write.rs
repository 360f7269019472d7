//! Writes a project to disk: either all of its files or none.

use super::render::{Project, file_name};
use crate::call::Error;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

enum Content {
    Bytes(Vec<u8>),
    /// The path of an archive to unpack. It contains one folder, which has the archive's name
    /// without the extension.
    Archive(PathBuf),
    /// The path of a Python wheel to unpack into a folder.
    Wheel(PathBuf),
}

/// Writes the project into `folder`, and returns the paths of its files. `dist` is the folder that
/// holds the artifacts in `project.vendor`.
///
/// Fails with the advice in `remedy` if it would overwrite anything. If a write fails, everything
/// that was created so far is removed.
pub(super) fn write(
    folder: &Path,
    project: &Project,
    dist: &Path,
    remedy: &str,
) -> Result<Vec<String>, Error> {
    let mut files = BTreeMap::new();
    for (path, text) in &project.files {
        files.insert(path.clone(), Content::Bytes(text.clone().into_bytes()));
    }
    for path in &project.vendor {
        let name = file_name(path);
        let file = dist.join(name);
        if !file.exists() {
            let dist = dist.display();
            return Err(format!(
                "{dist} lacks {name}: give --from a folder with the files of `make dist`"
            )
            .into());
        }
        if let Some(path) = path.strip_suffix(".crate").or(path.strip_suffix(".tar.gz")) {
            files.insert(path.to_owned(), Content::Archive(file));
        } else if let Some(path) = path.strip_suffix(&format!("/{name}/")) {
            files.insert(path.to_owned(), Content::Wheel(file));
        } else {
            files.insert(path.clone(), Content::Bytes(fs::read(file)?));
        }
    }
    let conflicts = files
        .iter()
        .filter(|(path, content)| is_conflict(&folder.join(path), content));
    let conflicts: Vec<_> = conflicts.map(|(path, _)| path.as_str()).collect();
    if !conflicts.is_empty() {
        let conflicts = conflicts.join(", ");
        return Err(format!(
            "this command never overwrites files, and the folder has {conflicts}: {remedy}"
        )
        .into());
    }

    let folder = std::path::absolute(folder)?;
    let mut created = Vec::new();
    for (path, content) in &files {
        let file = folder.join(path);
        // Find the topmost file or folder that this write will create, so that we can remove it on
        // failure. If there is none, the file already exists with the same content.
        let Some(new_path) = file
            .ancestors()
            .take_while(|ancestor| ancestor.symlink_metadata().is_err())
            .last()
        else {
            continue;
        };
        created.push(new_path.to_owned());
        if let Err(error) = create(&file, content) {
            for new_path in &created {
                _ = fs::remove_dir_all(new_path).or_else(|_| fs::remove_file(new_path));
            }
            return Err(format!("{path} cannot be written: {error}").into());
        }
    }
    Ok(files.into_keys().collect())
}

/// Returns whether something else already exists at this path. A file with the same content is not
/// a conflict.
fn is_conflict(file: &Path, content: &Content) -> bool {
    let is_same = matches!((content, fs::read(file)), (Content::Bytes(wanted), Ok(existing)) if *wanted == existing);
    file.symlink_metadata().is_ok() && !is_same
}

fn create(file: &Path, content: &Content) -> Result<(), Error> {
    let folder = file.parent().unwrap_or(file);
    fs::create_dir_all(folder)?;
    match content {
        Content::Bytes(bytes) => fs::write(file, bytes)?,
        Content::Archive(archive) => {
            let mut tar = Command::new("tar");
            tar.args(["-xzf", "-"])
                .current_dir(folder)
                .stdin(File::open(archive)?);
            if !tar.status()?.success() {
                return Err("tar failed to unpack the archive".into());
            }
        }
        Content::Wheel(wheel) => {
            let python = if cfg!(windows) { "python" } else { "python3" };
            let mut unzip = Command::new(python);
            unzip
                .args(["-I", "-m", "zipfile", "-e"])
                .arg(wheel)
                .arg(file);
            if !unzip.status().is_ok_and(|status| status.success()) {
                return Err(format!("{python} is missing, or failed to unpack the wheel").into());
            }
        }
    }
    Ok(())
}
