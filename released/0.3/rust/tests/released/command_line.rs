//! The new commands and flags of `inboxctl`, except those for DynamoDB and for stored records.

use crate::json::{ANY, assert_has};
use crate::shop::{Shop, printed};
use serde_json::json;

#[tokio::test]
async fn init_takes_its_flags_and_lists_its_files() {
    let (shop, folder) = (Shop::open().await, tempfile::tempdir().unwrap());
    for (flags, file) in [
        ("a", "Cargo.toml"),
        (
            "b --language typescript --tool cdk --source fifo --store dynamodb",
            "cdk.json",
        ),
    ] {
        let mut init = shop.command(
            "inboxctl",
            &format!("init {flags} --name till --from file:///inbox.git --json"),
        );
        let answer = printed(init.current_dir(&folder), 0).await;
        assert_has(
            &answer,
            json!({"name": "till", "files": [file], "next": ANY}),
        );
        assert!(folder.path().join(&flags[..1]).join(file).is_file());
    }
}

#[tokio::test]
async fn migrate_prints_the_script_for_citus() {
    let shop = Shop::open().await;
    let output = shop
        .command("inboxctl", "migrate --print-citus")
        .output()
        .await
        .unwrap();
    assert!(output.status.success());
    assert!(
        String::from_utf8_lossy(&output.stdout)
            .to_lowercase()
            .contains("citus")
    );
}
