//! `inboxctl explain`: shows what happened to a message.

mod timeline;

use crate::call::{Common, Error, has_database, region};
use crate::commands::parked::{self, WithParked};
use crate::dynamodb::DynamoDbKeys;
use crate::print;
use crate::progress::Progress;
use crate::unknown_calls;
use lambda_inbox::sqs::{self, Queue};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::explain::{search_queues, story};
use lambda_inbox_functions::inspect::Explain;
use lambda_inbox_functions::parked::ParkedRecord;
use std::cell::Cell;
use std::process::ExitCode;

pub(crate) const HELP: &str = "Shows when the message was processed, by which delivery, and which calls it has made with `once`. Failed attempts and their errors are shown only if the consumer has LAMBDA_INBOX_FAILURE_LOG=on. With --stack or --queue, the command also searches the DLQ, even if there is no database to read. Without a database, the JSON has only `id` and `queue`. The exit code is 3 if a database is configured but cannot be read. For a record from a stream or broker, it shows whether the record is stored for an automatic retry or parked until you retry it.

UUIDs are not case-sensitive, but any other ID must match exactly.

For an inbox on DynamoDB, pass --stack, or set LAMBDA_INBOX_DYNAMODB_TABLE and pass --consumer. There you must search by the exact key, and failed attempts are only in the function's log.

Examples:
  inboxctl explain order-7 --stack orders
  inboxctl explain 059f36b4-87a3-44ab-83d2-661975830a7d --queue orders";

pub(crate) async fn run(
    common: &Common,
    command: Explain,
    source: Option<String>,
    queue: Option<String>,
    is_queue_from_stack: bool,
    show_body: bool,
) -> Result<ExitCode, Error> {
    let dynamodb = DynamoDbKeys::from_env(common).await?;
    if source.is_some() && dynamodb.is_none() {
        return Err("--source applies only to an inbox on DynamoDB: set \
            LAMBDA_INBOX_DYNAMODB_TABLE, or omit --source to search all sources in Postgres"
            .into());
    }
    // A queue that the user has not asked for must not cost the database's answer.
    let skip_queue = |error: Error| {
        if !is_queue_from_stack {
            return Err(error);
        }
        eprintln!(
            "note: no DLQ is searched: {}",
            print::escape_for_terminal(&chain(&*error))
        );
        Ok(())
    };
    let mut found_queue = None;
    if let Some(name) = &queue {
        match Queue::find(name, &region(name).await?).await {
            Ok(queue) => found_queue = Some(queue),
            Err(error) => skip_queue(format!("the queue {name}: {}", sqs::text(&error)).into())?,
        }
    }
    let progress = Progress::new("searching");
    let report_progress = move |seen| progress.set_message(format!("searched {seen} DLQ messages"));
    let id = command.id.clone();
    let consumer = command.consumer.clone();
    let query = async |command: &Explain| match &dynamodb {
        Some(keys) => {
            // If `story` finds the message in the DLQ, it may query again with its MessageId. With
            // `--source`, keys are not MessageIds, so keep using the id that the user typed.
            let id = if source.is_some() { &id } else { &command.id };
            keys.explain(consumer.as_deref(), source.as_deref(), id)
                .await
        }
        None => common.call(command).await,
    };
    let has_read_keys = Cell::new(false);
    let query = async |command: &Explain| query(command).await.inspect(|_| has_read_keys.set(true));
    let answer = story(
        command.clone(),
        &query,
        found_queue.as_ref(),
        show_body,
        report_progress,
    )
    .await;
    if answer.is_err()
        && !has_read_keys.get()
        && let Some(queue) = &found_queue
    {
        print_dlq_search(common, queue, &id, show_body).await?;
        if dynamodb.is_none() && common.function.is_none() && !has_database() {
            lambda_inbox_connect::check_environment()?;
            return Ok(ExitCode::SUCCESS);
        }
    }
    let answer = match answer {
        Err(error) if has_read_keys.get() => {
            skip_queue(error)?;
            Box::pin(story(command, &query, None, false, drop)).await?
        }
        answer => answer?,
    };
    let parked = match dynamodb {
        Some(_) => None,
        None => parked::try_look_up(common, Some(id), consumer.clone()).await,
    };
    let mut parked = parked.map(|parked| parked.records);
    // Before it runs the handler for a record, the inbox may write an `inbox_parked` row with the
    // status `failing` and zero failures. That row can remain after the record has committed, so
    // hide it if the record has been processed.
    let is_processed = |record: &ParkedRecord| {
        let mut keys = answer.database.keys.iter();
        keys.any(|key| {
            key.consumer == record.consumer && Some(&key.message_id) == record.key.as_ref()
        })
    };
    if let Some(records) = &mut parked {
        records.retain(|record| {
            record.status != "failing" || record.failures > 0 || !is_processed(record)
        });
    }
    match common.json {
        true => print::json(&WithParked { answer, parked })?,
        false => {
            let parked = parked.unwrap_or_default();
            let story = timeline::format_story(&answer, &parked, dynamodb.is_some());
            print!("{}", common.with_stack(&story));
        }
    }
    if dynamodb.is_none() {
        unknown_calls::print_note(common, consumer.as_deref()).await;
    }
    Ok(ExitCode::SUCCESS)
}

/// Searches only the DLQ. The JSON omits `keys`, because an empty list would mean "not processed".
async fn print_dlq_search(
    common: &Common,
    queue: &Queue,
    id: &str,
    show_body: bool,
) -> Result<(), Error> {
    eprintln!(
        "note: no database was read, so this does not show whether the message was processed"
    );
    let queues = Box::pin(search_queues(queue, [id].into(), show_body, drop)).await?;
    match common.json {
        true => print::json(&serde_json::json!({ "id": id, "queue": queues }))?,
        false => println!("{}", timeline::describe_queues(&queues, true)),
    }
    Ok(())
}
