//! The billing example's template. Its other tests are in its own folder, so that a copy has them.

use lambda_inbox_tests::binary;
use serde_json::{Value, json};
use std::process::Command;

#[test]
fn the_doctor_finds_nothing_in_the_template() {
    let output = Command::new(binary("inboxctl"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["--json", "doctor", "../examples/billing/template.yaml"])
        .env_remove("DATABASE_URL")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["findings"], json!([]));
}
