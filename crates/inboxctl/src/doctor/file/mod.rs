//! A parsed template or Terraform plan, and helpers for reading its JSON values.

pub(super) mod yaml;
mod yaml_limits;

use serde_json::Value;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The path that stands for standard input.
pub(super) const STDIN_PATH: &str = "-";

/// A YAML or JSON file that describes a deployment.
#[derive(Debug)]
pub(crate) struct File {
    /// The canonical path, made relative if the file is below the working directory.
    pub(super) path: PathBuf,
    /// The file's first non-empty document.
    pub(super) root: Value,
    /// Whether further YAML documents follow `root`. They are ignored.
    pub(super) has_more_documents: bool,
    text: String,
    /// The cached result of [`Self::marked()`]. It is computed on demand because a plan can be
    /// large, and a plan's line numbers are needed only if there is a finding.
    marked: OnceLock<yaml::Marked>,
}

impl File {
    /// Reads and parses a file, or standard input if the path is `-`.
    pub(super) fn read(path: &Path) -> Result<Arc<Self>, String> {
        let path_text = path.display();
        let bytes =
            read_bytes(path).map_err(|error| format!("{path_text} cannot be read: {error}"))?;
        let text = crate::text::decode(&bytes, &path_text.to_string())?;
        let (root, has_more_documents) = match serde_json::from_str(&text) {
            Ok(root) => (root, false),
            Err(_) => {
                let yaml::Marked { documents, .. } = yaml::read(&text).map_err(|error| {
                    format!("{path_text} cannot be read as YAML or JSON: {error}")
                })?;
                let mut values = documents
                    .iter()
                    .map(yaml::to_json)
                    .filter(|document| !document.is_null());
                (
                    values
                        .next()
                        .ok_or_else(|| format!("{path_text} is empty"))?,
                    values.next().is_some(),
                )
            }
        };
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let working_directory = Path::new(".").canonicalize().unwrap_or_default();
        let path = path
            .strip_prefix(working_directory)
            .unwrap_or(&path)
            .to_owned();
        Ok(Arc::new(Self {
            path,
            root,
            has_more_documents,
            text,
            marked: OnceLock::new(),
        }))
    }

    /// Returns the file's documents with the position of each node.
    pub(super) fn marked(&self) -> &yaml::Marked {
        // JSON escapes an emoji as a surrogate pair, which the YAML parser rejects. We need only
        // positions here, so replace the pair with valid escapes of the same length.
        let parse = || yaml::read(&self.text.replace("\\ud", "\\u0").replace("\\uD", "\\u0"));
        self.marked.get_or_init(|| parse().unwrap_or_default())
    }

    /// Returns whether a stack name or URL in the `referrer` template could refer to this file.
    ///
    /// `name` is compared with this file's name and its folder's name. The generic name `template`
    /// is ignored, and so is a folder that also contains `referrer`. If that leaves nothing to
    /// compare, any name matches.
    pub(super) fn may_match_name(&self, name: &str, referrer: &Self) -> bool {
        let normalize = |text: &str| text.to_lowercase().replace(['-', '_'], "");
        let folder = self
            .path
            .parent()
            .filter(|folder| Some(*folder) != referrer.path.parent());
        let paths = [Some(&*self.path), folder].into_iter();
        let own_names = paths.filter_map(|path| path?.file_prefix()?.to_str().map(normalize));
        let own_names = Vec::from_iter(own_names.filter(|own_name| own_name != "template"));
        let name = normalize(name);
        own_names.is_empty()
            || own_names
                .iter()
                .any(|own_name| name.contains(own_name) || own_name.contains(&name))
    }

    /// Returns the line number for a JSON pointer. If the node does not exist, it uses the nearest
    /// ancestor.
    pub(super) fn line_of(&self, pointer: &str) -> usize {
        let root = self.marked().documents.first();
        root.map_or(1, |root| yaml::line_of(root, pointer))
    }
}

/// Converts a scalar to a string. Both CloudFormation and Terraform treat `"5"` and `5` alike.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Parses a scalar as an unsigned 32-bit integer, the size that AWS uses. The result is widened to
/// `u64` so that the rules can multiply values without overflow.
pub(super) fn number(value: &Value) -> Option<u64> {
    let number: u32 = text(value)?.trim_end_matches(".0").parse().ok()?;
    Some(number.into())
}

/// Parses a scalar as a boolean, ignoring case.
pub(super) fn flag(value: &Value) -> Option<bool> {
    text(value)?.to_lowercase().parse().ok()
}

/// Iterates over an array's items. Yields nothing for any other value.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Iterates over an object's entries. Yields nothing for any other value.
pub(crate) fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn read_bytes(path: &Path) -> std::io::Result<Vec<u8>> {
    if path != Path::new(STDIN_PATH) {
        return std::fs::read(path);
    }
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}
