//! Renders the templates into the files of a project. `scripts/dev/bundle-init` documents the
//! template syntax.

use super::origin::Origin;
use crate::call::Error;
use regex_lite::{Captures, Regex};
use std::collections::BTreeMap;
use std::path::{Component, Path};

const TEMPLATES: &str = include_str!("../../../init/templates.json");

pub(super) type StringMap = BTreeMap<String, String>;

/// A rendered project that has not been written to disk yet.
pub(super) struct Project {
    /// The content of each file, by path.
    pub(super) files: StringMap,
    /// The paths in the project of the `make dist` artifacts that it needs.
    pub(super) vendor: Vec<String>,
    /// The commands that the user should run next.
    pub(super) next: String,
}

pub(super) fn render(
    name: &str,
    language: &str,
    tool: &str,
    source: &str,
    store: &str,
    origin: &Origin,
    destination: &Path,
) -> Result<Project, Error> {
    let store = format!("on-{store}");
    let mut tags = vec![language, tool, source, &store];
    let cargo_config = std::fs::read_to_string(destination.join(".cargo/config.toml"));
    if cargo_config.is_ok_and(|text| !text.contains("test-stack")) {
        tags.push("own-cargo-config");
    }
    tags.extend(origin.url.starts_with("file:").then_some("local-clone"));
    tags.extend(is_in_workspace(destination)?.then_some("in-workspace"));
    let capitalize = |word: &str| word[..1].to_uppercase() + &word[1..];
    let values = StringMap::from([
        ("name".into(), name.to_owned()),
        ("Name".into(), name.split('-').map(capitalize).collect()),
    ]);
    let prefixes = ["common/", &format!("{language}/"), &format!("{tool}/")];
    render_templates(&prefixes, tags, values, origin)
}

/// Renders the templates whose paths start with one of `prefixes`.
pub(super) fn render_templates(
    prefixes: &[&str],
    mut tags: Vec<&str>,
    mut given: StringMap,
    origin: &Origin,
) -> Result<Project, Error> {
    let templates: StringMap = serde_json::from_str(TEMPLATES)?;
    tags.push(if origin.dist.is_empty() {
        "git"
    } else {
        "dist"
    });
    tags.extend((!origin.commit.is_empty()).then_some("pinned"));
    given.insert("url".into(), origin.url.clone());
    given.insert("commit".into(), origin.commit.clone());
    let mut values = StringMap::new();
    let mut vendor = Vec::new();
    let settings = render_template(&templates["values"], &tags, &given)?;
    for setting in Regex::new(r"(?m)^(\w+)=(.*)")?.captures_iter(&settings) {
        let is_present = || {
            Path::new(&origin.dist)
                .join(file_name(&setting[2]))
                .exists()
        };
        if &setting[1] == "vendor" || (&setting[1] == "vendor_if_present" && is_present()) {
            vendor.push(setting[2].to_owned());
        } else {
            values.insert(setting[1].to_owned(), setting[2].to_owned());
        }
    }
    values.extend(given);

    let mut files = StringMap::new();
    for prefix in prefixes {
        for (key, template) in templates.iter().filter(|(key, _)| key.starts_with(prefix)) {
            let (_, path) = key.split_once('/').unwrap_or_default();
            let text = render_template(template, &tags, &values)?;
            if !text.trim().is_empty() {
                files.entry(path.to_owned()).or_default().push_str(&text);
            }
        }
    }
    let next = files.remove("NEXT").unwrap_or_default();
    Ok(Project {
        files,
        vendor,
        next,
    })
}

/// Returns the name of the `make dist` artifact for an entry of [`Project::vendor`].
pub(super) fn file_name(path: &str) -> &str {
    path.trim_end_matches('/')
        .rsplit('/')
        .next()
        .unwrap_or(path)
}

fn is_in_workspace(destination: &Path) -> Result<bool, Error> {
    // The folder may not exist yet, so `canonicalize` can't resolve `..`.
    let mut folder = std::env::current_dir()?;
    for component in destination.components() {
        if component == Component::ParentDir {
            folder.pop();
        } else {
            folder.push(component);
        }
    }
    Ok(folder.ancestors().skip(1).any(|parent| {
        let manifest = std::fs::read_to_string(parent.join("Cargo.toml"));
        manifest.is_ok_and(|text| text.contains("[workspace]"))
    }))
}

/// Renders one template. A `%% if` block is kept if it lists any of the `tags`, and each `@@name@@`
/// is replaced with its entry in `values`.
fn render_template(template: &str, tags: &[&str], values: &StringMap) -> Result<String, Error> {
    let mut conditions = Vec::new();
    let mut text = String::new();
    for line in template.split_inclusive('\n') {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["%%", "if", wanted @ ..] => {
                conditions.push(wanted.iter().any(|tag| tags.contains(tag)))
            }
            ["%%", "else"] => {
                let was_met = conditions.pop();
                conditions.push(was_met == Some(false));
            }
            ["%%", "end"] => _ = conditions.pop(),
            _ if conditions.contains(&false) => {}
            _ => text.push_str(line),
        }
    }
    let value = |captures: &Captures<'_>| values[&captures[1]].clone();
    Ok(Regex::new(r"@@(\w+)@@")?
        .replace_all(&text, value)
        .into_owned())
}
