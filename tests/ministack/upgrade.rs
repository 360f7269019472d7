//! Updates a stack of the repository's template from the last release. LocalStack fails to create that change set.

use lambda_inbox_testkit::postgres::is_left_out;
use lambda_inbox_tests::bank::{Bank, payment};
use lambda_inbox_tests::stack::{built_template, deploy};
use lambda_inbox_tests::{Emulator, Function, Queue};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Command;
use tempfile::NamedTempFile;

#[tokio::test]
async fn an_update_from_the_last_releases_template_processes_each_waiting_message_once() {
    let Some(released) = released_template() else {
        is_left_out("the commit of 0.3.0: run `git fetch --unshallow`");
        return;
    };
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let architecture = std::env::consts::ARCH.replace("aarch64", "arm64");
    let parameters = [
        format!("DatabaseUrl={}", bank.database.url()),
        format!("Architecture={architecture}"),
        "AlarmTopicArn=none".to_owned(),
    ];
    let [old, new] =
        [released, built_template()].map(|template| adapted_to_ministack(&template, &parameters));
    let name = emulator.unique("upgrade");
    let stack = deploy(&emulator, &name, &old, &parameters).await;
    let text = |name: &str| stack[name].as_str().unwrap();
    let [consumer, prune] = ["Consumer", "Prune"]
        .map(|name| Function::at(&emulator, text(&format!("{name}FunctionName"))));
    let queue = Queue::at(&emulator, text("QueueUrl"), text("DeadLetterQueueUrl")).await;

    // The old template works with the current functions.
    let processed = queue.send(&payment(0)).await;
    bank.assert_booked_once([0]).await;
    queue.wait_until_empty().await;
    assert_eq!(prune.invoke(&json!({})).await.unwrap()["finished"], true);

    consumer.set_mapping_enabled(false).await;
    let resources = physical_ids(&emulator, &name).await;
    for number in 1..=25 {
        queue.send(&payment(number)).await;
    }
    let updated = deploy(&emulator, &name, &new, &parameters).await;

    let events = emulator.cloudformation("DescribeStackEvents", &name).await;
    assert!(events.contains("UPDATE_COMPLETE"), "{events}");
    assert!(!events.contains("_FAILED"), "{events}");
    assert_eq!(physical_ids(&emulator, &name).await, resources);
    assert_eq!(updated, stack);
    assert_eq!(queue.depth().await, 25);

    consumer.set_mapping_enabled(true).await;
    bank.assert_booked_once(0..=25).await;
    queue.wait_until_empty().await;
    let redelivery = json!({"Records": [{"messageId": processed, "body": payment(0)}]});
    let response = consumer.invoke(&redelivery).await.unwrap();
    assert_eq!(response["batchItemFailures"], json!([]));
    bank.assert_booked_now(0..=25).await;
    queue.assert_dead_letters([]).await;
}

/// The template of release 0.3.0 with the current functions, or `None` if the clone lacks that commit.
fn released_template() -> Option<String> {
    let shown = Command::new("git")
        .args(["show", "3a115e83:template.yaml"])
        .output()
        .unwrap();
    if !shown.status.success() {
        return None;
    }
    let mut template = String::from_utf8(shown.stdout).unwrap();
    let functions = std::env::var("LAMBDA_INBOX_FUNCTIONS").unwrap();
    // In the order of the template's functions.
    for binary in [
        "payments",
        "lambda-inbox-prune",
        "payments-migrate",
        "lambda-inbox-operate",
    ] {
        let packed = format!("CodeUri: {functions}/{binary}.zip\n");
        template = template.replacen("CodeUri: .\n", &packed, 1);
    }
    Some(template)
}

/// The physical ID of each of a stack's resources, by its logical ID.
async fn physical_ids(emulator: &Emulator, stack: &str) -> BTreeMap<String, String> {
    let field = |member: &str, name: &str| {
        let (_, rest) = member.split_once(&format!("<{name}>")).unwrap();
        rest.split('<').next().unwrap().to_owned()
    };
    let described = emulator
        .cloudformation("DescribeStackResources", stack)
        .await;
    let members = described.split("<member>").skip(1);
    members
        .map(|member| {
            let logical_id = field(member, "LogicalResourceId");
            (logical_id, field(member, "PhysicalResourceId"))
        })
        // Each build publishes a new version of the migrate function.
        .filter(|(logical_id, _)| !logical_id.starts_with("MigrateFunctionVersion"))
        .collect()
}

fn adapted_to_ministack(template: &str, parameters: &[String]) -> String {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, template).unwrap();
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/tool"))
        .args(["sam-python", "-B", "tests/ministack/adapt_template.py"])
        .arg(file.path())
        .args(parameters)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}
