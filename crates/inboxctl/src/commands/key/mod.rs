//! `inboxctl key`: prints the key that a consumer would derive from each message on standard input.

mod records;

use crate::call::{Common, EXIT_FAILURE, Error};
use crate::print::{self, escape_for_terminal};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use lambda_inbox::aws_lambda_events::sqs::SqsMessage;
use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::{self, Key, KeyStrategy};
use lambda_inbox_connect::chain;
use lambda_inbox_edi::{EdiError, first_header};
use records::{FromSqs, Records, fields};
use serde_json::json;
use std::io::{IsTerminal, Read, stdin};
use std::process::ExitCode;

/// Print the key that a consumer would derive from a message
#[derive(Args, Debug)]
#[command(
    after_help = "Reads from standard input: a Lambda event from SQS, Kinesis, DynamoDB, Kafka, \
        RabbitMQ or ActiveMQ, the output of `aws sqs receive-message`, one SQS message, or just a \
        body, such as an EDI file. Prints the source and id of each message's key. If a message \
        has no key, the reason goes to standard error.

Examples:
  inboxctl key --by edi <invoice.edi
  inboxctl key --by json:/order/id <event.json
  aws sqs receive-message ... | inboxctl key --by attribute:order-id"
)]
pub(crate) struct KeyCommand {
    /// message-id, content, sns, event-bridge, deduplication-id, edi, json:/POINTER or attribute:NAME
    #[arg(long, value_name = "STRATEGY", default_value = "message-id", value_parser = parse_strategy)]
    by: KeyStrategy,
    /// Unwrap this envelope, outermost first; can be repeated
    #[arg(long, value_name = "ENVELOPE")]
    unwrap: Vec<EnvelopeKind>,
    /// Treat the input as the body of one message
    #[arg(long, conflicts_with = "event")]
    body: bool,
    /// Treat the input as an event, an SQS response, or messages copied from either
    #[arg(long)]
    event: bool,
}

/// A message's key, or the reason why it has none.
type KeyResult = Result<Key, String>;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum EnvelopeKind {
    Sns,
    EventBridge,
}

fn parse_strategy(text: &str) -> Result<KeyStrategy, String> {
    Ok(match text.split_once(':') {
        None if text == "message-id" => key::MessageId::new().into(),
        None if text == "content" => key::MessageId::new().with_content().into(),
        None if text == "sns" => key::Sns::new().into(),
        None if text == "event-bridge" => key::EventBridge::new().into(),
        None if text == "deduplication-id" => key::DeduplicationId::new().into(),
        None if text == "edi" => key::Edi::new().into(),
        Some(("json", pointer)) if pointer.starts_with('/') => KeyStrategy::json_pointer(pointer),
        Some(("attribute", name)) if !name.is_empty() => KeyStrategy::attribute(name),
        _ => {
            return Err("use message-id, content, sns, event-bridge, deduplication-id, edi, json:/order/id or attribute:NAME".into());
        }
    })
}

impl KeyCommand {
    pub(crate) async fn run(&self, common: &Common) -> Result<ExitCode, Error> {
        if stdin().is_terminal() {
            eprintln!("Paste a message, then press Ctrl-D.");
        }
        let mut input = Vec::new();
        stdin().read_to_end(&mut input)?;
        let mut code = ExitCode::SUCCESS;
        for result in self.keys_of_input(&input).await? {
            match result {
                Ok(key) if common.json => {
                    print::json(&json!({ "source": key.source(), "id": key.id() }))?
                }
                Ok(key) => println!(
                    "{}\t{}",
                    escape_for_terminal(key.source()),
                    escape_for_terminal(key.id())
                ),
                Err(cause) => {
                    eprintln!("error: {}", escape_for_terminal(&cause));
                    code = ExitCode::from(EXIT_FAILURE);
                }
            }
        }
        Ok(code)
    }

    /// Detects whether the input is an event, a list of SQS messages or a single body, and returns
    /// the key of each message in it.
    async fn keys_of_input(&self, bytes: &[u8]) -> Result<Vec<KeyResult>, Error> {
        if matches!(self.by, KeyStrategy::Edi(_))
            && !self.event
            && matches!(first_header(bytes), Ok(_) | Err(EdiError::Header { .. }))
        {
            // An interchange is often Latin-1, so pass on its bytes as a producer would, in base64.
            let mut message = SqsMessage::default();
            message.body = Some(STANDARD.encode(bytes));
            let by = KeyStrategy::from(key::Edi::new().base64());
            let key = by.key_of(&message, &self.envelopes()).await;
            return Ok(vec![key.map_err(|error| chain(&*error))]);
        }
        let input = &crate::text::decode(bytes, "standard input")?;
        if input.trim().is_empty() {
            return Err("standard input is empty; pipe in an event, a message or a body".into());
        }
        if self.body {
            return Ok(vec![self.key_of_body(input).await]);
        }
        if let Some(results) = self.keys_of_non_sqs_event(input).await? {
            return Ok(results);
        }
        if input.trim_start().starts_with('[') && input.contains("\"eventSource\"") {
            eprintln!(
                "note: a consumer rejects a bare list of records, such as EventBridge Pipes sends; \
                 use an event source mapping"
            );
        }
        let reason = match Records::find(input) {
            Ok(found) if self.event || found.from_sqs == FromSqs::Yes => {
                self.note_missing_fields(&found);
                return Ok(self.keys_of_records(&found).await);
            }
            Ok(found) if found.from_sqs == FromSqs::Maybe => {
                return self.keys_of_ambiguous_input(input, &found).await;
            }
            Ok(_) => "it contains no SQS messages".to_owned(),
            Err(reason) if self.event => {
                return Err(format!("standard input is not an event: {reason}").into());
            }
            Err(reason) => reason,
        };
        let result = self.key_of_body(input).await;
        // Print the note only if the input looks like JSON. Nobody would mistake an EDI file for an
        // event.
        if result.is_err() && input.contains('{') {
            eprintln!("note: standard input was read as a body, because {reason}");
        }
        Ok(vec![result])
    }

    /// Returns the keys of an event from a stream or a broker, or `None` for any other input.
    async fn keys_of_non_sqs_event(&self, input: &str) -> Result<Option<Vec<KeyResult>>, Error> {
        let keys = self.by.keys_of_event(input, &self.envelopes()).await;
        let Some(keys) = keys.transpose() else {
            return Ok(None);
        };
        // If no record has a key, the input may really be a message body, because a producer can
        // forward a whole event as one message.
        let has_any_key = keys.iter().flatten().any(Result::is_ok);
        if !has_any_key && !self.event && self.key_of_body(input).await.is_ok() {
            return Ok(None);
        }
        let keys = keys.map_err(|error| error.to_string())?;
        if keys.is_empty() {
            eprintln!("note: the list of messages is empty");
        }
        let results = keys.into_iter().zip(1..).map(|(key, number)| {
            key.map_err(|error| format!("record {number}: {}", chain(&*error)))
        });
        Ok(Some(results.collect()))
    }

    /// Handles input that could be either a list of SQS messages or a single body. It tries both
    /// interpretations, and fails unless exactly one of them yields a key.
    async fn keys_of_ambiguous_input(
        &self,
        input: &str,
        found: &Records,
    ) -> Result<Vec<KeyResult>, Error> {
        let body = self.key_of_body(input).await;
        let records = self.keys_of_records(found).await;
        match (body.is_ok(), records.iter().any(Result::is_ok)) {
            (true, false) => {
                eprintln!(
                    "note: standard input was read as a body; if it is a whole message, pass --event"
                );
                Ok(vec![body])
            }
            (false, true) => {
                eprintln!(
                    "note: standard input was read as whole messages; if it is a body, pass --body"
                );
                self.note_missing_fields(found);
                Ok(records)
            }
            (true, true) | (false, false) => Err(
                "standard input may be a body, or whole messages from SQS: pass --body or --event"
                    .into(),
            ),
        }
    }

    async fn key_of_body(&self, body: &str) -> KeyResult {
        let mut message = SqsMessage::default();
        message.body = Some(body.to_owned());
        let key = self.by.key_of(&message, &self.envelopes()).await;
        let needs_full_record = matches!(
            self.by,
            KeyStrategy::MessageId(_) | KeyStrategy::DeduplicationId(_)
        ) || matches!(self.by, KeyStrategy::Attribute(_))
            && self.unwrap.is_empty();
        key.map_err(|error| match needs_full_record {
            true => "a body alone has no MessageId and no attributes; pass the whole message, or use --by to select a key in the \
                     body".to_owned(),
            false => chain(&*error),
        })
    }

    async fn keys_of_records(&self, found: &Records) -> Vec<KeyResult> {
        let envelopes = self.envelopes();
        let mut results = Vec::new();
        for (index, record) in found.records.iter().enumerate() {
            let key = self.by.key_of_record(record, &envelopes).await;
            if key
                .as_ref()
                .is_ok_and(|key| self.is_zero_id_fallback(key, record.get()))
            {
                eprintln!(
                    "note: record {}: an all-zero id cannot identify a message, so the key is the MessageId",
                    index + 1
                );
            }
            results.push(key.map_err(|error| format!("record {}: {}", index + 1, chain(&*error))));
        }
        let reads_attributes = matches!(
            self.by,
            KeyStrategy::Attribute(_) | KeyStrategy::DeduplicationId(_)
        );
        if reads_attributes && found.lacks_attributes && results.iter().any(Result::is_err) {
            eprintln!(
                "note: `aws sqs receive-message` leaves attributes out unless you add \
                 --message-attribute-names All --attribute-names All"
            );
        }
        results
    }

    /// Returns whether the key strategy probably fell back to the MessageId. A strategy does that
    /// if the id that it reads from the record is an all-zero UUID, and the message has no outbox
    /// id or envelope id to use instead.
    fn is_zero_id_fallback(&self, key: &Key, record: &str) -> bool {
        !matches!(self.by, KeyStrategy::MessageId(_))
            && key.source() == "sqs"
            && record.replace('-', "").contains(&"0".repeat(32))
    }

    /// Prints a note if the input has no records, or lacks a field that Lambda would pass to a
    /// consumer.
    fn note_missing_fields(&self, Records { records, .. }: &Records) {
        let all_lack = |name: &str| {
            records
                .iter()
                .all(|record| !fields(record).contains_key(name))
        };
        if records.is_empty() {
            eprintln!("note: the list of messages is empty");
        } else if all_lack("messageId") {
            eprintln!("note: no record has a messageId, so a consumer would reject them");
        } else if matches!(self.by, KeyStrategy::DeduplicationId(_)) && all_lack("eventSourceARN") {
            eprintln!(
                "note: the input does not include the queue's name; a consumer's key has that name \
                 in place of \"unknown\""
            );
        }
    }

    fn envelopes(&self) -> Vec<Envelope> {
        let envelope = |kind: &EnvelopeKind| match kind {
            EnvelopeKind::Sns => Envelope::Sns,
            EnvelopeKind::EventBridge => Envelope::EventBridge,
        };
        self.unwrap.iter().map(envelope).collect()
    }
}
