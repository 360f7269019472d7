//! Finds all stacks in the given files, including nested stacks, and collects their exports.

use super::budget::size_of_value;
use super::loops;
use super::stacks::{Export, Stack, Stacks, Template};
use super::unknown::for_display;
use crate::doctor::file::{File, entries, text};
use lambda_inbox_connect::facts::NESTED_RESOURCES_MAX;
use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

pub(super) const STACK_TYPES: &[&str] =
    &["AWS::CloudFormation::Stack", "AWS::Serverless::Application"];

pub(super) fn stacks(
    files: &[Arc<File>],
    cli_parameters: &HashMap<String, String>,
) -> Result<Stacks, String> {
    // A file that is nested in another gets its parameters from that parent, so it must not also be
    // a top-level stack. A first pass finds out which files are nested.
    let first_pass = with_nested_stacks(files.iter(), files, cli_parameters)?.all;
    let is_nested = |file: &File| {
        first_pass
            .iter()
            .any(|stack| stack.parent.is_some() && stack.file.path == file.path)
    };
    let mut stacks = with_nested_stacks(
        files.iter().filter(|file| !is_nested(file)),
        files,
        cli_parameters,
    )?;
    stacks.exports = stacks.templates().flat_map(exports).collect();
    // Clear the cache, because a condition may depend on an import that can only now be resolved.
    stacks.conditions.take();
    Ok(stacks)
}

/// Returns the given top-level stacks, and all stacks that are nested in them. A nested stack's URL
/// is matched against `files`.
fn with_nested_stacks<'a>(
    top_level: impl Iterator<Item = &'a Arc<File>>,
    files: &[Arc<File>],
    cli_parameters: &HashMap<String, String>,
) -> Result<Stacks, String> {
    let mut stacks = Stacks {
        cli_parameters: cli_parameters.clone(),
        ..Stacks::default()
    };
    let mut pending: Vec<_> = top_level.map(|file| (Arc::clone(file), None)).collect();
    pending.reverse();
    let mut nested_paths = HashSet::new();
    while let Some((file, parent)) = pending.pop() {
        let index = stacks.all.len();
        let root = file.root.clone();
        if index > files.len() + NESTED_RESOURCES_MAX {
            let path = file.path.display();
            return Err(format!("{path} is nested too often: does it nest itself?"));
        }
        stacks.all.push(Stack { file, root, parent });
        let unexpanded = stacks.template(index);
        stacks.all[index].root = loops::expand(unexpanded, unexpanded.root);
        stacks.budget.check()?;
        let template = stacks.template(index);
        for id in template.ids_of_type(STACK_TYPES) {
            let Some(child) = nested_template(template, id, files).transpose()? else {
                continue;
            };
            // Only further copies of a file count as expansion.
            if !nested_paths.insert(child.path.clone()) {
                stacks.budget.spend(size_of_value(&child.root));
                stacks.budget.check()?;
            }
            pending.push((child, Some((index, id.to_owned()))));
        }
    }
    Ok(stacks)
}

/// Returns the template of the nested stack with this logical ID, or `None` if there is no
/// unambiguous match.
///
/// A path is resolved relative to the parent's folder. A URL is never fetched, but is matched
/// against `files` instead: first by path suffix, and then by file name.
fn nested_template(
    parent: Template<'_>,
    id: &str,
    files: &[Arc<File>],
) -> Option<Result<Arc<File>, String>> {
    let parent_path = &parent.stack().file.path;
    let url = template_location(parent, id)?;
    let folder = parent_path.parent()?;
    let path = parent_path.with_file_name(&url);
    if path.is_file() {
        return Some(File::read(&path));
    }
    let matches_path = |file: &File, url: &str| {
        file.path != *parent_path
            && Path::new(url).ends_with(file.path.strip_prefix(folder).unwrap_or(&file.path))
    };
    let should_match_by_name = is_url(&url) && !files.iter().any(|file| matches_path(file, &url));
    let is_match = |file: &File, url: &str| {
        let name = url.rsplit(['/', '}']).next().unwrap_or_default();
        let matches_name =
            file.path != *parent_path && file.path.file_name() == Some(name.as_ref());
        matches_path(file, url)
            || should_match_by_name
                && matches_name
                && file.may_match_name(url, &parent.stack().file)
    };
    let mut matches = files.iter().filter(|file| is_match(file, &url));
    let file = matches.next().filter(|_| matches.next().is_none())?;
    // The match is also ambiguous if the file matches a different URL in the same parent.
    let mut urls = parent
        .ids_of_type(STACK_TYPES)
        .filter_map(|id| template_location(parent, id));
    (!urls.any(|other_url| other_url != url && is_match(file, &other_url)))
        .then(|| Ok(Arc::clone(file)))
}

/// Returns the path or URL of a nested stack's template, preferring the local asset path that CDK
/// records.
pub(super) fn template_location(parent: Template<'_>, id: &str) -> Option<String> {
    let resource = &parent.root["Resources"][id];
    let property = |key| {
        Some(for_display(&text(
            &parent.evaluate(&resource["Properties"][key])?,
        )?))
    };
    text(&resource["Metadata"]["aws:asset:path"])
        .or_else(|| property("TemplateURL").or(property("Location")))
}

/// Returns whether a location is a URL or contains an unknown value, rather than being a local
/// path.
pub(super) fn is_url(location: &str) -> bool {
    location.contains([':', '$'])
}

fn exports(template: Template<'_>) -> impl Iterator<Item = Export> {
    let outputs = entries(&template.root["Outputs"]);
    let outputs = outputs.filter(move |(_, output)| template.condition_of(output) != false);
    outputs.filter_map(move |(_, output)| {
        Some(Export {
            name: text(&template.evaluate(&output["Export"]["Name"])?)?,
            stack: template.index,
            value: output["Value"].clone(),
        })
    })
}
