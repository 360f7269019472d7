//! Looks for a message among the dead letters of a queue.
//!
//! We do not look into the queue itself: whoever receives a message there takes it from the consumer, and uses up one of its
//! receives.

use crate::call::Error;
use crate::progress::Progress;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Builder;
use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry as Entry, Message, MessageSystemAttributeName as Name,
    QueueAttributeName,
};
use lambda_inbox_connect::aws;
use lambda_inbox_functions::inspect::Explanation;
use lambda_inbox_store::stored_id;
use serde::Serialize;
use serde_json::Value;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// How long letters stay hidden if this program dies before it has put them back.
const HIDDEN_SECONDS: i32 = 60;
/// How many letters we look at.
const LETTERS_MAX: usize = 5_000;
/// How often in a row the queue must have nothing new before we believe that we have seen all.
const EMPTY_ANSWERS: u32 = 3;

/// What the queues know about a message.
#[derive(Debug, Serialize)]
pub(super) struct Queues {
    pub(super) queue: String,
    /// Messages in the queue, as SQS estimates it: those that wait, and those that are being worked on or will be tried again.
    pub(super) waiting: u64,
    pub(super) hidden: u64,
    /// `None` if the queue has none.
    pub(super) dead_letter_queue: Option<String>,
    /// How many dead letters were looked at, until the message was found.
    pub(super) letters_seen: u64,
    /// How many could not be looked at, if it was not found. They are hidden, or behind others of their message group.
    pub(super) letters_unseen: u64,
    pub(super) letter: Option<Letter>,
}

/// The message, as a dead letter.
#[derive(Debug, Serialize)]
pub(super) struct Letter {
    pub(super) message_id: String,
    /// Whether its MessageId, or what the inbox has written on it, says that it is the message. Others only mention its id.
    pub(super) is_certain: bool,
    /// How often it was received, this time included.
    pub(super) receives: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) body: Option<String>,
}

pub(super) async fn look(
    queue: &str,
    known: &Explanation,
    is_body_asked_for: bool,
) -> Result<Queues, Error> {
    let queue = Queue::find(queue).await?;
    let attributes = queue.attributes().await?;
    let count = |name| number(&attributes, &name);
    let mut found = Queues {
        queue: queue.name().to_owned(),
        waiting: count(QueueAttributeName::ApproximateNumberOfMessages)
            + count(QueueAttributeName::ApproximateNumberOfMessagesDelayed),
        hidden: count(QueueAttributeName::ApproximateNumberOfMessagesNotVisible),
        dead_letter_queue: None,
        letters_seen: 0,
        letters_unseen: 0,
        letter: None,
    };
    let Some(policy) = attributes.get(&QueueAttributeName::RedrivePolicy) else {
        return Ok(found);
    };
    let policy: Value = serde_json::from_str(policy)?;
    let dead = policy["deadLetterTargetArn"].as_str().unwrap_or_default();
    let dead = Queue::find(dead).await?;
    found.dead_letter_queue = Some(dead.name().to_owned());
    let progress = Progress::new("looking through the dead letters");
    let mut receipts = Vec::new();
    let letter = dead.search(&ids(known), &mut receipts, &progress).await;
    // Also if the search has failed.
    dead.put_back(&receipts).await?;
    found.letters_seen = receipts.len() as u64;
    let letter = letter?;
    if letter.is_none() {
        let attributes = dead.attributes().await?;
        let all = [
            QueueAttributeName::ApproximateNumberOfMessages,
            QueueAttributeName::ApproximateNumberOfMessagesNotVisible,
        ];
        let all: u64 = all.iter().map(|name| number(&attributes, name)).sum();
        found.letters_unseen = all.saturating_sub(found.letters_seen);
    }
    let ids = ids(known);
    found.letter = letter.map(|letter| Letter {
        is_certain: is_it(&ids, &letter),
        receives: attribute(&letter, &Name::ApproximateReceiveCount)
            .and_then(|count| count.parse().ok())
            .unwrap_or_default(),
        message_id: letter.message_id.unwrap_or_default(),
        body: letter.body.filter(|_| is_body_asked_for),
    });
    Ok(found)
}

fn number(attributes: &HashMap<QueueAttributeName, String>, name: &QueueAttributeName) -> u64 {
    let value = attributes.get(name).and_then(|value| value.parse().ok());
    value.unwrap_or_default()
}

/// Everything that the message is known by.
fn ids(known: &Explanation) -> HashSet<&str> {
    let keys = known.keys.iter();
    let keys = keys.flat_map(|key| [&key.message_id, &key.transport_message_id]);
    let failures = known.failures.iter();
    let failures =
        failures.flat_map(|it| [it.message_id.as_ref(), it.transport_message_id.as_ref()]);
    let ids = keys.chain(failures.flatten()).chain([&known.id]);
    ids.map(String::as_str).collect()
}

struct Queue {
    client: Client,
    url: String,
}

impl Queue {
    /// By name, URL or ARN.
    async fn find(queue: &str) -> Result<Self, Error> {
        let region = crate::call::region(queue).await?;
        let client = Client::new(&aws::config(region, "SQS"));
        if queue.starts_with("http") {
            let url = queue.to_owned();
            return Ok(Self { client, url });
        }
        let mut parts = queue.rsplit(':');
        let request = client
            .get_queue_url()
            .set_queue_name(parts.next().map(str::to_owned));
        let request = request.set_queue_owner_aws_account_id(parts.next().map(str::to_owned));
        let answer = request.send().await;
        let answer = answer.map_err(|error| refused(queue, &error))?;
        let url = answer.queue_url.unwrap_or_default();
        Ok(Self { client, url })
    }

    fn name(&self) -> &str {
        self.url.rsplit('/').next().unwrap_or_default()
    }

    async fn attributes(&self) -> Result<HashMap<QueueAttributeName, String>, Error> {
        let request = self.client.get_queue_attributes().queue_url(&self.url);
        let answer = request
            .attribute_names(QueueAttributeName::All)
            .send()
            .await;
        let answer = answer.map_err(|error| refused(self.name(), &error))?;
        Ok(answer.attributes.unwrap_or_default())
    }

    /// Receives letters until one is the message. `receipts` gets those of all.
    async fn search(
        &self,
        ids: &HashSet<&str>,
        receipts: &mut Vec<String>,
        progress: &Progress,
    ) -> Result<Option<Message>, Error> {
        let mut empty_answers = 0;
        let mut seen = HashSet::new();
        while empty_answers < EMPTY_ANSWERS && receipts.len() < LETTERS_MAX {
            let request = self.client.receive_message().queue_url(&self.url);
            let request = request
                .max_number_of_messages(10)
                .visibility_timeout(HIDDEN_SECONDS)
                .wait_time_seconds(1)
                .message_system_attribute_names(Name::All)
                .message_attribute_names("All");
            let patient = Builder::new().timeout_config(aws::long_poll(Duration::from_secs(1)));
            let answer = request.customize().config_override(patient).send().await;
            let answer = answer.map_err(|error| refused(self.name(), &error))?;
            let letters = answer.messages.unwrap_or_default();
            receipts.extend(letters.iter().filter_map(|it| it.receipt_handle.clone()));
            progress.say(format!("looked at {} dead letters", receipts.len()));
            // Letters that show again while we look have all been seen.
            let is_new = letters.iter().any(|it| seen.insert(it.message_id.clone()));
            empty_answers = if is_new { 0 } else { empty_answers + 1 };
            if let Some(letter) = letters.into_iter().find(|letter| is_one_of(ids, letter)) {
                return Ok(Some(letter));
            }
        }
        Ok(None)
    }

    async fn put_back(&self, receipts: &[String]) -> Result<(), Error> {
        for some in receipts.chunks(10) {
            let entries = some.iter().enumerate().map(|(id, receipt)| {
                let entry = Entry::builder().id(id.to_string()).receipt_handle(receipt);
                entry.visibility_timeout(0).build()
            });
            let entries = entries.collect::<Result<_, _>>()?;
            let request = self.client.change_message_visibility_batch();
            let request = request.queue_url(&self.url).set_entries(Some(entries));
            let answer = request.send().await;
            answer.map_err(|error| refused(self.name(), &error))?;
        }
        Ok(())
    }
}

/// Whether the letter is the message itself.
fn is_it(ids: &HashSet<&str>, letter: &Message) -> bool {
    let attributes = letter.message_attributes.iter().flatten();
    let ours =
        attributes.filter(|(name, _)| ["inbox-id", "inbox-redrive"].contains(&name.as_str()));
    let ours = ours.filter_map(|(_, value)| value.string_value.as_deref());
    // The stamp is `v1;` and the first MessageId, and then a time.
    let ours = ours.flat_map(|text| text.split(';'));
    ours.chain(letter.message_id.as_deref())
        .any(|id| ids.iter().any(|known| stored_id(known) == stored_id(id)))
}

/// Whether the letter is known by one of the ids, or has one in its attributes or its body, as it is if the consumer takes its key
/// from there.
fn is_one_of(ids: &HashSet<&str>, letter: &Message) -> bool {
    let attributes = letter.message_attributes.iter().flatten();
    let attributes = attributes.filter_map(|(_, value)| value.string_value.as_deref());
    let texts = attributes.chain(letter.message_id.as_deref());
    let mut texts: Vec<&str> = texts.collect();
    texts.extend(letter.body.as_deref());
    ids.iter()
        .any(|id| texts.iter().any(|text| mentions(text, id)))
}

/// Capitals count only if they make another key, so not in a UUID.
fn mentions(text: &str, id: &str) -> bool {
    let id = stored_id(id);
    match stored_id(&id.to_ascii_uppercase()) == id.to_ascii_lowercase() {
        true => has_word(&text.to_ascii_lowercase(), &id),
        false => has_word(text, &id),
    }
}

/// `order-7` is not in `order-71`.
fn has_word(text: &str, word: &str) -> bool {
    let is_part = |char: Option<char>| char.is_some_and(char::is_alphanumeric);
    let mut places = text.match_indices(word);
    places.any(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + word.len()..]);
        !is_part(before.chars().next_back()) && !is_part(after.chars().next())
    })
}

fn attribute<'a>(letter: &'a Message, name: &Name) -> Option<&'a str> {
    letter.attributes.as_ref()?.get(name).map(String::as_str)
}

fn refused(queue: &str, error: &(dyn std::error::Error + 'static)) -> Error {
    format!("the queue {queue}: {}", lambda_inbox_connect::chain(error)).into()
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
            let letter = Message::builder().body(format!("id={written}")).build();
            assert_eq!(is_one_of(&ids, &letter), is_same, "{asked}");
            let letter = Message::builder().message_id(written).build();
            assert_eq!(is_it(&ids, &letter), is_same, "{asked}");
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
