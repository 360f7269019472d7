//! Searches a queue's dead-letter queue (DLQ) for a message.
//!
//! The source queue itself is not searched, because receiving a message there would hide it from
//! the consumer, and would increase its receive count.

use crate::dead_letters::{
    DlqScan, OUTBOX_ID_ATTRIBUTE, STAMP_ATTRIBUTE, is_from_another_queue, system_attribute,
};
use aws_sdk_sqs::types::{Message, MessageSystemAttributeName as Name};
use lambda_inbox::BoxError;
use lambda_inbox::sqs::{Queue, text};
use lambda_inbox_store::inspect::Explanation;
use lambda_inbox_store::stored_id;
use serde::Serialize;
use std::collections::HashSet;
use std::fmt::Display;
use std::time::Duration;

/// How long received messages stay invisible if this process crashes before it releases them (makes
/// them visible again).
pub(super) const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(60);
/// The search stops after this many messages.
const MESSAGES_MAX: usize = 5_000;
/// A scan stops after this many consecutive receives without a new message, because SQS is only
/// returning the same messages again.
pub(super) const REPEATED_BATCHES_MAX: u32 = 3;

/// The state of the source queue, and the result of searching its DLQ for a message.
#[derive(Debug, Default, Serialize)]
pub struct Queues {
    pub queue: String,
    /// SQS's estimate of the number of visible and delayed messages in the source queue.
    pub waiting: u64,
    /// SQS's estimate of the number of messages that are being processed or waiting for a retry.
    pub hidden: u64,
    /// The name of the DLQ, or `None` if the queue has none.
    pub dead_letter_queue: Option<String>,
    /// The number of DLQ messages that the search received.
    pub letters_seen: u64,
    /// The estimated number of DLQ messages that the search did not receive, for example because
    /// they are in flight, or blocked by earlier messages in their FIFO group. It is 0 if a
    /// message was found by its MessageId, which ends the search.
    pub letters_unseen: u64,
    /// The best match: a certain one if possible, and the oldest of those.
    pub letter: Option<Letter>,
    /// The other matches, in the same order.
    pub other_letters: Vec<Letter>,
}

/// The message ("dead letter") that was found in the DLQ.
#[derive(Debug, Serialize)]
pub struct Letter {
    pub message_id: String,
    /// The ids that a redrive preserves: the outbox id, and the message's first MessageId.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub original_ids: Vec<String>,
    /// Whether this is definitely the requested message, because the id matches its MessageId, its
    /// outbox id, or the original MessageId in its redrive stamp (an attribute that a redrive
    /// adds). If not, the id merely appears in its body or attributes.
    pub is_certain: bool,
    /// The receive count, including the receive by this search.
    pub receives: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// Reads the message counts of `queue`, and searches its DLQ for a message with one of `ids`.
pub async fn search_queues(
    queue: &Queue,
    ids: HashSet<&str>,
    include_body: bool,
    progress: impl Fn(usize),
) -> Result<Queues, BoxError> {
    let attributes = queue.attributes().await;
    let attributes = attributes.map_err(|error| describe_error(queue.name(), text(&error)))?;
    let mut report = Queues {
        queue: queue.name().to_owned(),
        waiting: attributes.visible + attributes.delayed,
        hidden: attributes.hidden,
        ..Queues::default()
    };
    let Some(dlq) = attributes.dead_letter_queue else {
        return Ok(report);
    };
    let dlq_client = Queue::find(&dlq.arn(), &dlq.region).await;
    let name = dlq.name;
    let mut scan = DlqScan::new(
        dlq_client.map_err(|error| describe_error(&name, text(&error)))?,
        VISIBILITY_TIMEOUT,
    );
    let messages = find_messages(&mut scan, &report.queue, &ids, include_body, progress).await;
    // Release the messages even if the search has failed.
    scan.release()
        .await
        .map_err(|error| describe_error(&name, error))?;
    let mut messages = messages.map_err(|error| describe_error(&name, error))?;
    report.letters_seen = scan.seen_ids.len() as u64;
    if !messages.iter().any(|message| is_only_match(&ids, message)) {
        let total = scan
            .approximate_count()
            .await
            .map_err(|error| describe_error(&name, error))?;
        report.letters_unseen = total.saturating_sub(report.letters_seen);
    }
    report.dead_letter_queue = Some(name);
    messages.sort_by_cached_key(|message| {
        let sent_at = system_attribute(message, &Name::SentTimestamp);
        (
            !is_same_message(&ids, message),
            sent_at,
            message.message_id.clone(),
        )
    });
    let mut letters = messages.into_iter().map(|message| Letter {
        original_ids: original_ids(&message).map(str::to_owned).collect(),
        is_certain: is_same_message(&ids, &message),
        receives: system_attribute(&message, &Name::ApproximateReceiveCount)
            .and_then(|count| count.parse().ok())
            .unwrap_or_default(),
        message_id: message.message_id.unwrap_or_default(),
        body: message.body,
    });
    report.letter = letters.next();
    report.other_letters = letters.collect();
    Ok(report)
}

/// Returns the requested id, and all other ids that the database has for the same message.
pub(super) fn known_ids(explanation: &Explanation) -> HashSet<&str> {
    let keys = explanation.keys.iter();
    let keys = keys.flat_map(|key| [&key.message_id, &key.transport_message_id]);
    let failures = explanation.failures.iter();
    let failures = failures.flat_map(|failure| {
        [
            failure.message_id.as_ref(),
            failure.transport_message_id.as_ref(),
        ]
    });
    let ids = keys.chain(failures.flatten()).chain([&explanation.id]);
    ids.map(String::as_str).collect()
}

/// Scans the DLQ for the messages from `queue` that have or mention one of `ids`.
async fn find_messages(
    scan: &mut DlqScan,
    queue: &str,
    ids: &HashSet<&str>,
    include_body: bool,
    progress: impl Fn(usize),
) -> Result<Vec<Message>, String> {
    let mut matches = Vec::new();
    let mut repeated_batches = 0;
    while repeated_batches < REPEATED_BATCHES_MAX
        && scan.seen_ids.len() < MESSAGES_MAX
        && let Some(messages) = scan.next_batch().await?
    {
        progress(scan.seen_ids.len());
        repeated_batches = if messages.is_empty() {
            repeated_batches + 1
        } else {
            0
        };
        let from_queue = messages
            .into_iter()
            .filter(|message| !is_from_another_queue(message, queue));
        for mut message in from_queue.filter(|message| mentions_any(ids, message)) {
            message.body.take_if(|_| !include_body);
            if is_only_match(ids, &message) {
                return Ok(vec![message]);
            }
            matches.push(message);
        }
    }
    Ok(matches)
}

/// Returns whether the search is for nothing but this message's MessageId, which is unique.
fn is_only_match(ids: &HashSet<&str>, message: &Message) -> bool {
    ids.len() == 1 && message.message_id().is_some_and(|id| ids.contains(id))
}

/// Returns whether one of `ids` is the message's MessageId, its outbox id or the original MessageId
/// in its redrive stamp.
fn is_same_message(ids: &HashSet<&str>, message: &Message) -> bool {
    original_ids(message)
        .chain(message.message_id.as_deref())
        .any(|id| ids.iter().any(|known| stored_id(known) == stored_id(id)))
}

/// Returns the message's outbox id and the MessageId in its redrive stamp, if it has them.
fn original_ids(message: &Message) -> impl Iterator<Item = &str> {
    let attribute = |name: &str| message.message_attributes()?.get(name)?.string_value();
    // The stamp has the format `v1;<original MessageId>;<original SentTimestamp>`.
    let stamped = attribute(STAMP_ATTRIBUTE).and_then(|stamp| stamp.split(';').nth(1));
    attribute(OUTBOX_ID_ATTRIBUTE).into_iter().chain(stamped)
}

/// Returns whether one of `ids` occurs in the message's MessageId, attributes or body. The
/// attributes and the body matter because a consumer may take its key from them.
fn mentions_any(ids: &HashSet<&str>, message: &Message) -> bool {
    let attributes = message.message_attributes.iter().flatten();
    let attributes = attributes.filter_map(|(_, value)| value.string_value.as_deref());
    let texts = attributes.chain(message.message_id.as_deref());
    let mut texts: Vec<&str> = texts.collect();
    texts.extend(message.body.as_deref());
    ids.iter()
        .any(|id| texts.iter().any(|text| mentions(text, id)))
}

/// Returns whether `text` contains `id` as a whole word. The match is case-insensitive only for ids
/// whose case does not affect the key, such as UUIDs.
fn mentions(text: &str, id: &str) -> bool {
    let id = stored_id(id);
    match stored_id(&id.to_ascii_uppercase()) == id.to_ascii_lowercase() {
        true => has_word(&text.to_ascii_lowercase(), &id),
        false => has_word(text, &id),
    }
}

/// Returns whether `text` contains `word` without a letter or digit directly before or after it.
/// For example, `order-71` does not contain the word `order-7`.
fn has_word(text: &str, word: &str) -> bool {
    let is_word_character = |char: Option<char>| char.is_some_and(char::is_alphanumeric);
    let mut matches = text.match_indices(word);
    matches.any(|(start, _)| {
        let before = &text[..start];
        let after = &text[start + word.len()..];
        !is_word_character(before.chars().next_back()) && !is_word_character(after.chars().next())
    })
}

/// Formats an error message that includes the queue's name.
pub(super) fn describe_error(queue: &str, reason: impl Display) -> String {
    format!("the queue {queue}: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capitals_do_not_hide_a_uuid_and_tell_other_ids_apart() {
        let small = "7c1de2aa-40bf-4e6d-9a3c-5f0b8d2e71c4";
        let capitals = small.to_uppercase();
        for (asked, written, is_same) in [
            (small, capitals.as_str(), true),
            (capitals.as_str(), small, true),
            ("ORDER-7", "ORDER-7", true),
            ("order-7", "ORDER-7", false),
        ] {
            let ids = HashSet::from([asked]);
            let message = Message::builder().body(format!("id={written}")).build();
            assert_eq!(mentions_any(&ids, &message), is_same, "{asked}");
            let message = Message::builder().message_id(written).build();
            assert_eq!(is_same_message(&ids, &message), is_same, "{asked}");
        }
    }

    #[test]
    fn an_id_is_found_as_a_whole_word() {
        for (text, expected) in [
            ("order-7", true),
            (r#"{"order": "order-7"}"#, true),
            ("v1;order-7;17", true),
            ("order-71", false),
            ("preorder-7", false),
            ("order-71 order-7", true),
            ("", false),
        ] {
            assert_eq!(has_word(text, "order-7"), expected, "{text}");
        }
    }
}
