//! Reads the files and folders given on the command line, and passes each file to the parser for
//! its format.

use super::{cloudformation, terraform};
use crate::doctor::file::{File, STDIN_PATH};
use crate::doctor::model::deployment::Deployment;
use crate::print::shell_quote_if_needed;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SUPPORTED_FORMATS: &str = "The doctor reads:
  SAM and CloudFormation templates, in YAML or JSON
  the folder cdk.out, which `cdk synth` writes
  Terraform plans as JSON: terraform plan -out plan && terraform show -json plan > plan.json";
const TERRAFORM_SOURCE_HINT: &str = "is a Terraform source file. In its folder, run
  terraform plan -out plan && terraform show -json plan | inboxctl doctor -";
const TERRAFORM_STATE_HINT: &str = "is a raw Terraform state file. Run
  terraform show -json {} | inboxctl doctor -";
const SERVERLESS_HINT: &str = "is for the Serverless Framework. In its folder, run
  serverless package && inboxctl doctor .serverless/cloudformation-template-update-stack.json";

/// Returns whether an argument is a path rather than a function name or ARN. A bare folder name
/// counts as a path only if the folder contains CDK templates, because a function's code is often
/// in a folder named after the function.
pub(crate) fn is_path(argument: &str) -> bool {
    let path = Path::new(argument);
    // A plain function name cannot contain `.`, `/`, `\` or `*`, and an ARN has colons. This check
    // avoids sending a misspelt file name to AWS.
    let cannot_be_function = argument.contains(['.', '/', '\\', '*']) && !argument.contains(':');
    let has_templates = || cdk_templates(path).is_ok_and(|templates| !templates.is_empty());
    argument == STDIN_PATH || cannot_be_function || path.is_file() || has_templates()
}

/// Returns one deployment for each stack and each Terraform plan.
pub(crate) fn read(
    paths: &[PathBuf],
    parameters: &HashMap<String, String>,
) -> Result<Vec<Deployment>, String> {
    let mut templates = Vec::new();
    let mut deployments = Vec::new();
    let mut skipped = Vec::new();
    for file in read_files(paths, &mut skipped)? {
        let has_key = |key| file.root.get(key).is_some();
        if terraform::is_plan(&file.root) {
            deployments.push(terraform::deployment(&file));
        } else if has_key("terraform_version") && (has_key("resources") || has_key("modules")) {
            return Err(path_message(&file.path, TERRAFORM_STATE_HINT));
        } else if has_key("service") && (has_key("provider") || has_key("functions")) {
            return Err(path_message(&file.path, SERVERLESS_HINT));
        } else if cloudformation::is_template(&file.root) || is_cdk_template(&file.path) {
            templates.push(file);
        } else {
            let line = "was not read: it is neither a CloudFormation template nor a Terraform plan";
            skipped.push(path_message(&file.path, line));
        }
    }
    deployments.extend(cloudformation::deployments(&templates, parameters)?);
    match deployments.first_mut() {
        // Skipped files are not an error here, because `*.yaml` matches unrelated files too.
        Some(first) => first.not_checked.extend(skipped),
        None if skipped.is_empty() => {}
        None => return Err(format!("{}. {SUPPORTED_FORMATS}", skipped.join(". "))),
    }
    Ok(deployments)
}

/// Reads each file once, and expands folders to their CDK templates. If an unrelated YAML file
/// cannot be parsed, its error is added to `skipped`.
fn read_files(paths: &[PathBuf], skipped: &mut Vec<String>) -> Result<Vec<Arc<File>>, String> {
    let mut files: Vec<Arc<File>> = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let found = match &*name {
            _ if path.is_dir() => cdk_templates(path)
                .map_err(|error| path_message(path, &format!("cannot be read: {error}")))?,
            "serverless.ts" | "serverless.js" => return Err(path_message(path, SERVERLESS_HINT)),
            _ if name.ends_with(".tf") => return Err(path_message(path, TERRAFORM_SOURCE_HINT)),
            _ => vec![path.clone()],
        };
        if found.is_empty() {
            return Err(path_message(
                path,
                &format!("has no *.template.json. {SUPPORTED_FORMATS}"),
            ));
        }
        for path in found {
            match File::read(&path) {
                Ok(file) if files.iter().any(|other| other.path == file.path) => {}
                Ok(file) => files.push(file),
                Err(error) if is_unrelated_yaml(&path) => skipped.push(error),
                Err(error) => return Err(format!("{error}. {SUPPORTED_FORMATS}")),
            }
        }
    }
    Ok(files)
}

/// Returns whether this YAML file is unrelated to AWS, so that a parse error can be ignored. A
/// broken template must fail the command, or a typo would hide its findings.
fn is_unrelated_yaml(path: &Path) -> bool {
    let is_yaml = |extension| extension == "yaml" || extension == "yml";
    path.extension().is_some_and(is_yaml)
        && std::fs::read_to_string(path).is_ok_and(|text| !text.contains("AWS::"))
}

/// Returns the templates in a CDK output folder, including the `assembly-*` folder of each pipeline
/// stage. Other subfolders are skipped, because they contain function code.
fn cdk_templates(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let is_stage = entry.file_name().to_string_lossy().starts_with("assembly-");
        if is_stage && entry.file_type()?.is_dir() {
            found.extend(cdk_templates(&entry.path())?);
        } else if is_cdk_template(&entry.path()) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

fn is_cdk_template(path: &Path) -> bool {
    path.to_string_lossy().ends_with(".template.json")
}

/// Prefixes `text` with the path, and replaces any `{}` in it with the path as a shell argument.
fn path_message(path: &Path, text: &str) -> String {
    let path = path.to_string_lossy();
    let argument = shell_quote_if_needed(&path);
    format!("{path} {}", text.replace("{}", &argument))
}
