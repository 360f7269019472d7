//! Deploys a template to the emulator with SAM, as a user would.

use crate::Emulator;
use serde_json::Value;
use std::path::Path;
use std::process::{Command, Stdio};

/// The repository's `template.yaml`, as it was built for the emulator.
pub fn built_template() -> String {
    std::fs::read_to_string(built_path()).unwrap()
}

/// Deploys a stack, and returns its outputs.
pub async fn deploy(emulator: &Emulator, stack: &str, text: &str, parameters: &[String]) -> Value {
    // Beside the template that was built, because that names its zips.
    let template = format!("{}-{stack}.yaml", built_path().trim_end_matches(".yaml"));
    std::fs::write(&template, text).unwrap();
    // Two tests that let SAM create its own one would get into each other's way.
    let bucket = emulator.unique("code");
    emulator.create_bucket(&bucket).await;
    let mut arguments = vec![
        "deploy",
        "--template",
        &template,
        "--stack-name",
        stack,
        "--s3-bucket",
        &bucket,
        "--no-progressbar",
        "--no-confirm-changeset",
        "--capabilities",
        "CAPABILITY_IAM",
    ];
    if !parameters.is_empty() {
        arguments.push("--parameter-overrides");
        arguments.extend(parameters.iter().map(String::as_str));
    }
    sam(&arguments);
    let outputs = sam(&[
        "list",
        "stack-outputs",
        "--stack-name",
        stack,
        "--output",
        "json",
    ]);
    let outputs: Value = serde_json::from_str(&outputs).unwrap();
    let pairs = outputs.as_array().unwrap().iter().map(|output| {
        let name = output["OutputKey"].as_str().unwrap();
        (name.to_owned(), output["OutputValue"].clone())
    });
    Value::Object(pairs.collect())
}

fn built_path() -> String {
    std::env::var("LAMBDA_INBOX_TEMPLATE").expect("LAMBDA_INBOX_TEMPLATE is not set")
}

/// Runs SAM in the project's folder and returns what it says.
fn sam(arguments: &[&str]) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = Command::new(root.join("scripts/tool"))
        .arg("sam")
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let complained = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {said}{complained}");
    said
}
