//! Finding dead letters and sending them back.

use crate::emulator::Emulator;
use crate::json::{ANY, NUMBER, assert_has};
use crate::shop::record;
use serde_json::json;

#[tokio::test]
async fn dead_letters_are_found_and_go_back_with_a_stamp() {
    let (aws, shop) = Emulator::start().await;
    // Each run waits until its queue stays empty, so they run at once, on queues of their own.
    let run = async |name: &str, is_function: bool, dry_run: bool| {
        let dead = aws.queue(&format!("{name}-dead"), json!({})).await;
        let policy = json!({ "deadLetterTargetArn": dead.arn, "maxReceiveCount": 5 }).to_string();
        let queue = aws.queue(name, json!({ "RedrivePolicy": policy })).await;
        let (new, booked, skipped) = (
            aws.send(&dead, "tea").await,
            aws.send(&dead, "milk").await,
            aws.send(&dead, "salt").await,
        );
        shop.report(shop.inbox(), record(&booked, "milk")).await;

        let found = shop
            .inboxctl(&format!("explain {new} --queue {name} --show-body"))
            .await;
        assert_has(
            &found["queue"],
            json!({
                "queue": name, "waiting": 0, "hidden": 0, "dead_letter_queue": format!("{name}-dead"),
                "letters_seen": NUMBER, "letters_unseen": 0,
                "letter": { "message_id": new, "is_certain": true, "receives": NUMBER, "body": "tea" },
            }),
        );

        let (from, to) = (&dead.arn, &queue.arn);
        let answer = if is_function {
            let input = json!({
                "from": from, "to": to, "consumer": "shop", "key": "message_id", "dry_run": dry_run,
                "only": [new, booked, skipped], "skip": [skipped], "per_second": 100,
            });
            shop.operate("redrive", input).await
        } else {
            let flags = match dry_run {
                true => format!("--dry-run --only {new} --only {booked}"),
                false => format!("--yes --skip {skipped} --per-second 100"),
            };
            shop.inboxctl(&format!(
                "redrive --from {from} --to {to} --consumer shop --key message-id {flags}"
            ))
            .await
        };
        assert_has(
            &answer,
            json!({ "sent": 1, "booked": 1, "left": 1, "unseen": NUMBER, "dry_run": dry_run, "finished": true, "remaining": ANY }),
        );
        if dry_run {
            assert_eq!(answer["would_go_back"], json!([new]));
        } else {
            let letter = aws.take(&queue).await;
            let stamp = letter["MessageAttributes"]["inbox-redrive"]["StringValue"]
                .as_str()
                .unwrap();
            assert!(
                letter["Body"] == "tea" && stamp.starts_with(&format!("v1;{new};")),
                "{letter}"
            );
        }
    };
    let by_another_key = async {
        let (dead, queue) = (
            aws.queue("e-dead", json!({})).await,
            aws.queue("e", json!({})).await,
        );
        aws.send(&dead, "tea").await;
        let command = format!(
            "redrive --from {} --to {} --consumer shop --key other --yes",
            dead.arn, queue.arn
        );
        assert_has(&shop.inboxctl(&command).await, json!({ "sent": 1 }));
    };
    tokio::join!(
        run("a", true, true),
        run("b", true, false),
        run("c", false, true),
        run("d", false, false),
        by_another_key
    );
}
