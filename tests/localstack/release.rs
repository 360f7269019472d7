//! `inboxctl causes`, `release` and `discard` on a FIFO queue with blocked groups.

use crate::fifo::{assert_carried_out, send};
use lambda_inbox_tests::{
    Emulator, Function, Queue, QueueSettings, database, eventually, inboxctl_command, run_inboxctl,
};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

async fn fifo_queue(emulator: &Emulator, max_receive_count: u32) -> Queue {
    let settings = QueueSettings {
        visibility: Duration::from_secs(2),
        max_receive_count,
        fifo: true,
    };
    Queue::create(emulator, "commands", settings).await
}

async fn max_receive_count(emulator: &Emulator, queue: &Queue) -> Value {
    let input = json!({ "QueueUrl": queue.url(), "AttributeNames": ["RedrivePolicy"] });
    let response = emulator.sqs("GetQueueAttributes", &input).await;
    let policy = response["Attributes"]["RedrivePolicy"].as_str().unwrap();
    serde_json::from_str::<Value>(policy).unwrap()["maxReceiveCount"].take()
}

#[tokio::test]
async fn a_fixed_cause_needs_no_command_and_only_the_released_group_is_overtaken() {
    let emulator = Emulator::from_env();
    let (database, mut connection) = database(include_str!("../fixtures/fifo/schema.sql")).await;
    let url = database.url();
    let run = async |line: &str| {
        let arguments = Vec::from_iter(line.split(' ').chain(["--consumer", "account-commands"]));
        let output = run_inboxctl(&arguments, &[("DATABASE_URL", &url)]).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let accounts =
        "INSERT INTO account VALUES ('held', 0, 0, false, true), ('hopeless', 0, 0, false, false)";
    sqlx::raw_sql(accounts)
        .execute(&mut connection)
        .await
        .unwrap();
    let queue = fifo_queue(&emulator, 1000).await;
    let dlq = Queue::at(&emulator, queue.dead_letters_url(), queue.url()).await;
    send(&dlq, "earlier", 1, json!({})).await;
    let function = Function::builder(&emulator, "fifo").env("DATABASE_URL", &url);
    let function = function
        .env("LAMBDA_INBOX_FAILURE_LOG", "on")
        .deploy()
        .await;
    let deposit = json!({ "action": "deposit", "amount": 5 });
    send(&queue, "held", 1, deposit.clone()).await;
    send(
        &queue,
        "hopeless",
        1,
        json!({ "action": "withdraw", "amount": 9 }),
    )
    .await;
    for account in ["held", "hopeless"] {
        send(&queue, account, 2, deposit.clone()).await;
    }
    function.map(&queue, 1).await;
    eventually("22 receives of both", 2_i64, async || {
        let sql = "SELECT count(DISTINCT group_id) FROM lambda_inbox.inbox_failure WHERE receive_count >= 22";
        sqlx::query_scalar(sql).fetch_one(&mut connection).await.unwrap()
    })
    .await;
    let causes = run("causes").await;
    assert!(
        causes.contains("groups: held (1)\n") && causes.contains("groups: hopeless (1)\n"),
        "{causes}"
    );

    let fix = sqlx::raw_sql("UPDATE account SET on_hold = false");
    fix.execute(&mut connection).await.unwrap();
    assert_carried_out(&mut connection, "held", &[1, 2]).await;
    assert_carried_out(&mut connection, "hopeless", &[]).await;

    let printed = run(&format!("release --queue {} --yes", queue.url())).await;
    let (preview, moved) = printed.split_once("Moved to the DLQ:").expect(&printed);
    assert!(preview.contains("crashes the process"), "{printed}");
    for part in [preview, moved] {
        let groups = Vec::from_iter(part.lines().filter(|line| line.contains("groups: ")));
        assert_eq!(groups, ["       groups: hopeless (1)"], "{printed}");
    }
    assert_carried_out(&mut connection, "hopeless", &[2]).await;
    assert_eq!(max_receive_count(&emulator, &queue).await, 1000);

    // Without --yes, the command stops after its preview.
    let again = [
        "release",
        "--queue",
        queue.url(),
        "--consumer",
        "account-commands",
    ];
    let again = run_inboxctl(&again, &[("DATABASE_URL", &url)]).await;
    let preview = String::from_utf8_lossy(&again.stdout);
    assert!(
        preview.starts_with("No message in the failure"),
        "{again:?}"
    );

    let (_, discard) = moved.trim().split_once("inboxctl ").expect(moved);
    let (_, id) = moved.split_once("example: ").expect(moved);
    let discard = discard.replace("MESSAGE_ID", &id[..36]);
    let discard = Vec::from_iter(discard.split(' '));
    let variables = [("DATABASE_URL", url.as_str())];
    for (variables, is_warned) in [(&variables[..], false), (&[], true)] {
        let output = run_inboxctl(&discard, variables).await;
        let warns = String::from_utf8_lossy(&output.stderr).contains("may have made a call");
        assert_eq!(warns, is_warned, "{output:?}");
    }
    for (more, code) in [(&["mistyped", "--yes"][..], 3), (&[], 3), (&["--yes"], 0)] {
        let output = run_inboxctl(&[&discard[..], more].concat(), &variables).await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
    let queues = format!("--from {} --to {}", dlq.url(), queue.url());
    let left = run(&format!("redrive --dry-run --key other {queues}")).await;
    let groups = Vec::from_iter(left.lines().filter(|line| line.contains("groups: ")));
    assert_eq!(groups, ["       groups: earlier (1)"], "{left}");
    assert_carried_out(&mut connection, "hopeless", &[2]).await;
}

#[tokio::test]
async fn an_interrupted_release_restores_the_count() {
    let emulator = Emulator::from_env();
    let queue = fifo_queue(&emulator, 640).await;
    let arguments = [
        "release",
        "--queue",
        queue.url(),
        "--consumer",
        "shop",
        "--yes",
    ];
    for signal in ["-INT", "-TERM", "-HUP"] {
        let mut release = inboxctl_command(&arguments).spawn().unwrap();
        eventually("the lowered count", json!(22), async || {
            max_receive_count(&emulator, &queue).await
        })
        .await;
        let second = run_inboxctl(&arguments, &[]).await;
        let refusal = String::from_utf8_lossy(&second.stderr);
        assert!(
            refusal.contains("maxReceiveCount is already 22"),
            "{refusal}"
        );

        let pid = release.id().to_string();
        assert!(
            Command::new("kill")
                .args([signal, &pid])
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(release.wait().unwrap().code(), Some(130), "{signal}");
        assert_eq!(max_receive_count(&emulator, &queue).await, 640, "{signal}");
    }
}

#[tokio::test]
async fn an_interrupted_preview_leaves_no_message_hidden() {
    let emulator = Emulator::from_env();
    let queue = fifo_queue(&emulator, 1000).await;
    let dlq = Queue::at(&emulator, queue.dead_letters_url(), queue.url()).await;
    send(&dlq, "earlier", 1, json!({})).await;
    let hidden = async || {
        let name = "ApproximateNumberOfMessagesNotVisible";
        let input = json!({ "QueueUrl": dlq.url(), "AttributeNames": [name] });
        emulator.sqs("GetQueueAttributes", &input).await["Attributes"][name].take()
    };
    let arguments = [
        "release",
        "--queue",
        queue.url(),
        "--consumer",
        "shop",
        "--yes",
    ];
    let mut release = inboxctl_command(&arguments).spawn().unwrap();
    eventually("the scan of the DLQ", json!("1"), hidden).await;

    let kill = Command::new("kill")
        .args(["-INT", &release.id().to_string()])
        .status();
    assert!(kill.unwrap().success());
    assert_eq!(release.wait().unwrap().code(), Some(130));
    assert_eq!(hidden().await, "0");
    assert_eq!(max_receive_count(&emulator, &queue).await, 1000);
}
