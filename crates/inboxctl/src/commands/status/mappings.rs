//! The part of `inboxctl status` that comes from AWS: a stack's event source mappings, and the number
//! of messages in their queues.

use crate::aws::list_mappings;
use crate::call::{Error, aws_config};
use crate::print::table;
use crate::stack::{ConsumerMapping, Stack, message_count, queue_attributes};
use aws_sdk_lambda::Client;
use lambda_inbox_connect::chain;
use serde::Serialize;

/// The counts are SQS's estimates, and `None` for other sources or if they could not be read.
#[derive(Serialize)]
pub(super) struct MappingStatus {
    consumer: String,
    source: String,
    /// Lambda's state of the mapping, such as `Enabled`.
    state: String,
    available: Option<u64>,
    in_flight: Option<u64>,
    in_dlq: Option<u64>,
}

pub(super) async fn read(stack: &Stack) -> Result<Vec<MappingStatus>, Error> {
    let lambda = Client::new(&aws_config(stack.region.clone(), "LAMBDA"));
    let mut statuses = Vec::new();
    for mapping in &stack.mappings {
        statuses.push(read_one(&lambda, mapping).await?);
    }
    Ok(statuses)
}

async fn read_one(lambda: &Client, mapping: &ConsumerMapping) -> Result<MappingStatus, Error> {
    // With `--watch`, the state may have changed since the stack was read.
    let request = lambda.list_event_source_mappings();
    let current = list_mappings(request.function_name(&mapping.function)).await?;
    let uuid = mapping.configuration.uuid();
    let current = current.iter().find(|other| other.uuid() == uuid);
    let state = current.and_then(|current| current.state());
    let mut status = MappingStatus {
        consumer: mapping.label().to_owned(),
        source: mapping.source_name().to_owned(),
        state: state.unwrap_or("Deleted").to_owned(),
        available: None,
        in_flight: None,
        in_dlq: None,
    };
    if mapping.reads_sqs()
        && let Err(error) = add_counts(&mut status, mapping.source()).await
    {
        eprintln!(
            "note: the messages of {} could not be counted: {}",
            status.source,
            chain(&*error)
        );
    }
    Ok(status)
}

async fn add_counts(status: &mut MappingStatus, queue: &str) -> Result<(), Error> {
    let queue = queue_attributes(queue).await?;
    status.available = Some(queue.visible);
    status.in_flight = Some(queue.hidden);
    if let Some(dlq) = queue.dead_letter_queue {
        status.in_dlq = Some(message_count(&dlq.arn()).await?);
    }
    Ok(())
}

pub(super) fn format(statuses: &[MappingStatus]) -> String {
    let header = [
        "CONSUMER",
        "MAPPING",
        "AVAILABLE",
        "IN FLIGHT",
        "IN DLQ",
        "SOURCE",
    ];
    let count = |count: Option<u64>| count.map_or("-".to_owned(), |count| count.to_string());
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(statuses.iter().map(|status| {
        [
            status.consumer.clone(),
            match status.state.as_str() {
                "Disabled" => "paused".to_owned(),
                state => state.to_lowercase(),
            },
            count(status.available),
            count(status.in_flight),
            count(status.in_dlq),
            status.source.clone(),
        ]
    }));
    table(&rows)
}
