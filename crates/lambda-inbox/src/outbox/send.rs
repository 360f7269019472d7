//! Sends outbox rows to queues and topics, and batches as many messages as possible into each
//! request.

#[cfg(feature = "sns")]
mod topic;

use crate::address::Address;
use crate::sqs::{Queue, SQS_UNREACHABLE, text};
use aws_sdk_sqs::error::{BuildError, ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    MessageAttributeValue, MessageSystemAttributeNameForSends as SystemName,
    MessageSystemAttributeValue, SendMessageBatchRequestEntry as Entry,
};
use futures_util::{FutureExt, StreamExt, stream};
pub(super) use lambda_inbox_connect::facts::ENTRIES_MAX;
use lambda_inbox_connect::facts::MESSAGE_BYTES_LIMIT_MIN;
use lambda_inbox_store::outbox::{DueMessage, SendResult};
use std::collections::BTreeMap;
use std::error::Error;
use tokio::time::{Instant, timeout_at};

/// The maximum number of concurrent requests.
const REQUESTS_MAX: usize = 8;

/// Sends the rows, and returns one result for each, in the same order. A row whose response has not
/// arrived by `until` counts as failed.
pub(super) async fn send(rows: &[&DueMessage], until: Instant) -> Vec<SendResult> {
    let mut by_destination: BTreeMap<&str, Vec<(usize, &DueMessage)>> = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        by_destination
            .entry(&row.destination)
            .or_default()
            .push((index, row));
    }
    let mut requests = Vec::new();
    for (destination, rows) in by_destination {
        let address = Address::parse(destination);
        let bytes_max = address.as_ref().map_or(usize::MAX, Address::bytes_max);
        let mut rest = rows.as_slice();
        while !rest.is_empty() {
            let (chunk, after_chunk) = rest.split_at(rows_in_next_request(rest, bytes_max));
            rest = after_chunk;
            let (indices, rows): (Vec<usize>, Vec<&DueMessage>) = chunk.iter().copied().unzip();
            let address = address.clone();
            let request = async move {
                let results = match address {
                    Some(address) => send_request(&address, &rows).await,
                    None => same_result_for_all(
                        &rows,
                        &SendResult::Refused(
                            "no ARN can be parsed from the destination".to_owned(),
                        ),
                    ),
                };
                (indices, results)
            };
            requests.push(request.boxed());
        }
    }
    // A row counts as failed until its response arrives. A row that AWS accepts but does not
    // confirm before the deadline is therefore sent twice.
    let mut results = same_result_for_all(rows, &SendResult::Failed(SQS_UNREACHABLE.to_owned()));
    let mut responses = stream::iter(requests).buffer_unordered(REQUESTS_MAX);
    while let Ok(Some((indices, chunk_results))) = timeout_at(until, responses.next()).await {
        for (index, result) in indices.into_iter().zip(chunk_results) {
            results[index] = with_size_advice(result, rows[index]);
        }
    }
    results
}

/// Adds a hint about the size limit if a large message was rejected. Each queue and topic has its
/// own limit, and AWS has no specific error code for exceeding it.
fn with_size_advice(result: SendResult, row: &DueMessage) -> SendResult {
    let size = row.size;
    match &result {
        SendResult::Refused(reason) if size > MESSAGE_BYTES_LIMIT_MIN => {
            SendResult::Refused(format!(
                "{reason} (if the destination's MaximumMessageSize is below {size}, raise it and send the message again)"
            ))
        }
        SendResult::Sent | SendResult::Refused(_) | SendResult::Failed(_) => result,
    }
}

/// Returns the same result for each row.
fn same_result_for_all(rows: &[&DueMessage], result: &SendResult) -> Vec<SendResult> {
    vec![result.clone(); rows.len()]
}

/// Returns how many rows from the start of `rows` fit into one request. The first row is always
/// included, whatever its size.
fn rows_in_next_request(rows: &[(usize, &DueMessage)], bytes_max: usize) -> usize {
    let mut bytes = 0;
    let fits = rows.iter().take(ENTRIES_MAX).take_while(|(_, row)| {
        bytes += row.size;
        bytes <= bytes_max
    });
    fits.count().max(1)
}

/// Sends the rows to one destination in a single request. If the request is rejected as a whole,
/// each row is sent again separately.
async fn send_request(address: &Address, rows: &[&DueMessage]) -> Vec<SendResult> {
    let results = match address.is_queue {
        true => send_to_queue(address, rows).await,
        #[cfg(feature = "sns")]
        false => topic::send_to_topic(address, rows).await,
        #[cfg(not(feature = "sns"))]
        false => Err(SendResult::Failed(
            "this application was built without the sns feature".to_owned(),
        )),
    };
    match results {
        Ok(results) => results,
        // A single invalid message can cause the whole request to be rejected.
        Err(SendResult::Refused(_)) if rows.len() > 1 => {
            let mut results = Vec::with_capacity(rows.len());
            for row in rows {
                results.extend(Box::pin(send_request(address, &[*row])).await);
            }
            results
        }
        Err(result) => same_result_for_all(rows, &result),
    }
}

/// Sends one `SendMessageBatch` request. Returns `Err` if the whole request fails, and that result
/// then applies to every row.
async fn send_to_queue(
    queue: &Address,
    rows: &[&DueMessage],
) -> Result<Vec<SendResult>, SendResult> {
    let entries = rows.iter().enumerate().map(|(index, row)| {
        let entry = Entry::builder()
            .id(index.to_string())
            .message_body(&row.body);
        let attributes = row.attributes.iter().map(|(name, value)| {
            let attribute = MessageAttributeValue::builder()
                .data_type(&value.data_type)
                .set_string_value(value.string_value.clone());
            attribute.build().map(|attribute| (name.clone(), attribute))
        });
        let mut entry = entry
            .set_message_attributes(Some(attributes.collect::<Result<_, BuildError>>()?))
            .set_message_group_id(row.group_id.clone())
            .set_message_deduplication_id(row.deduplication_id.clone())
            .set_delay_seconds(row.delay_seconds);
        if let Some(trace) = &row.trace {
            let trace = MessageSystemAttributeValue::builder()
                .data_type("String")
                .string_value(trace);
            entry = entry.message_system_attributes(SystemName::AwsTraceHeader, trace.build()?);
        }
        entry.build()
    });
    let entries: Result<Vec<Entry>, BuildError> = entries.collect();
    let entries = entries.map_err(|error| SendResult::Refused(error.to_string()))?;
    let response = Queue::new(queue).send(entries).await;
    let response = response.map_err(|error| classify_error(&error, text(&error)))?;
    // A successful response can still list failed entries.
    let failed = response.failed.iter();
    let failed = failed.map(|entry| {
        (
            entry.id(),
            entry.sender_fault,
            entry.code(),
            entry.message(),
        )
    });
    Ok(entry_results(
        rows,
        response.successful.iter().map(|entry| entry.id.as_str()),
        failed,
    ))
}

/// Returns the result for each row from a batch response. `sent` has the ids of the successful
/// entries. `failed` has the id, the `SenderFault` flag, the error code and the error message of
/// each failed entry. An entry's id is its index in `rows`.
fn entry_results<'a>(
    rows: &[&DueMessage],
    sent: impl Iterator<Item = &'a str>,
    failed: impl Iterator<Item = (&'a str, bool, &'a str, Option<&'a str>)>,
) -> Vec<SendResult> {
    let mut results = same_result_for_all(
        rows,
        &SendResult::Failed("AWS's response said nothing about this message".to_owned()),
    );
    let mut set = |id: &str, result| {
        let slot = id
            .parse()
            .ok()
            .and_then(|index: usize| results.get_mut(index));
        if let Some(slot) = slot {
            *slot = result;
        }
    };
    sent.for_each(|id| set(id, SendResult::Sent));
    for (id, is_sender_fault, code, message) in failed {
        // Emulators do not set `SenderFault` when they reject an invalid message.
        let is_refused = is_sender_fault || code.starts_with("Invalid");
        let is_caused_by_message = is_refused && may_be_caused_by_message(code);
        let reason = format!("{code}: {}", message.unwrap_or_default());
        set(
            id,
            match is_caused_by_message {
                true => SendResult::Refused(reason),
                false => SendResult::Failed(reason),
            },
        );
    }
    results
}

/// Substrings of the error codes that AWS returns with HTTP status 400 even though the message
/// itself is not at fault.
const UNRELATED_ERROR_CODES: [&str; 15] = [
    "Signature",
    "Authentication",
    "RequestExpired",
    "InvalidAddress",
    "InvalidSecurity",
    "AccessDenied",
    "NotAuthorized",
    "UnrecognizedClient",
    "NonExistentQueue",
    "QueueDoesNotExist",
    "Throttl",
    "Kms",
    "KMS",
    "InvalidClientTokenId",
    "ExpiredToken",
];

fn may_be_caused_by_message(code: &str) -> bool {
    !UNRELATED_ERROR_CODES
        .iter()
        .any(|unrelated| code.contains(unrelated))
}

/// Classifies a request-level error. It counts as a rejection only if a message may have caused it.
fn classify_error<E>(error: &SdkError<E>, reason: String) -> SendResult
where
    E: ProvideErrorMetadata + Error + 'static,
{
    let status = error
        .raw_response()
        .map(|response| response.status().as_u16());
    let code = error.code().unwrap_or_default();
    match status {
        Some(400) if may_be_caused_by_message(code) => SendResult::Refused(reason),
        _ => SendResult::Failed(reason),
    }
}
