//! Formats the output of `explain`: a timeline of what happened to the message, followed by
//! conclusions.

use crate::commands::failures::EMPTY_LOG_HINT;
use crate::commands::parked::describe_status;
use crate::dynamodb::EXACT_KEY_HINT;
use crate::print::{escape_for_terminal, format_time, pluralize};
use lambda_inbox_functions::explain::{Letter, Queues, Story};
use lambda_inbox_functions::inspect::{
    Explanation, FailedAttempt, MessageCall, OutboxMessageStatus, ProcessedKey,
};
use lambda_inbox_functions::parked::ParkedRecord;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of DLQ messages to describe after the best match.
const OTHER_MATCHES_MAX: usize = 9;

/// After this many receives, the SQL function `log_failed_attempt` records only every tenth.
const FULLY_LOGGED_RECEIVES: i32 = 22;

pub(super) fn format_story(answer: &Story, parked: &[ParkedRecord], is_dynamodb: bool) -> String {
    let Explanation {
        keys,
        failures,
        calls,
        outbox,
        ..
    } = &answer.database;
    let mut events: Vec<(&str, String)> = Vec::new();
    let repeats = group_repeats(failures).into_iter();
    events.extend(
        repeats.map(|failures| (failures[0].failed_at.as_str(), describe_failures(&failures))),
    );
    let calls = calls.iter().flatten();
    events.extend(calls.map(|call| (call.started_at.as_str(), describe_call(call))));
    events.extend(
        keys.iter()
            .map(|key| (key.processed_at.as_str(), describe_key(key))),
    );
    events.extend(outbox.iter().map(|message| {
        (
            message.published_at.as_str(),
            describe_outbox_message(message),
        )
    }));
    events.extend(parked.iter().map(|record| {
        let times = pluralize(record.failures.into(), "time");
        let text = match record.failures {
            0 => format!(
                "{} has recorded it, with no failures so far: {}",
                record.consumer, record.reason
            ),
            _ => format!(
                "{} failed {times}, most recently with: {}",
                record.consumer, record.reason
            ),
        };
        (record.last_failed_at.as_str(), text)
    }));
    events.sort_unstable();
    let events = events
        .iter()
        .map(|(timestamp, text)| format!("{}  {text}\n", format_time(timestamp)));
    let mut text: String = events.collect();
    if !text.is_empty() {
        text.push('\n');
    }
    for line in conclusions(answer, parked, is_dynamodb) {
        text += &line;
        text.push('\n');
    }
    text
}

fn describe_key(key: &ProcessedKey) -> String {
    let action = match key.status.as_str() {
        "ignored" => "ignored it, as configured",
        _ => "processed it",
    };
    let mut text = format!(
        "{} {action}: MessageId {}",
        key.consumer, key.transport_message_id
    );
    if key.source != SQS_SOURCE {
        text += &format!(", key {} (source {})", key.message_id, key.source);
    }
    text
}

/// Groups the failures in which a consumer had the same error for the same message. Request IDs,
/// times and other long words with a digit are ignored, but an HTTP status is not.
fn group_repeats(failures: &[FailedAttempt]) -> Vec<Vec<&FailedAttempt>> {
    let varies = |word: &str| {
        let length = word.matches(char::is_alphanumeric).count();
        length > 3 && word.contains(char::is_numeric)
    };
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for failure in failures {
        let words = failure.error.split_whitespace();
        let words = Vec::from_iter(words.filter(|word| !varies(word)));
        let key = (&failure.consumer, &failure.transport_message_id, words);
        groups.entry(key).or_default().push(failure);
    }
    groups.into_values().collect()
}

/// Describes failures with the same error. The newest comes first.
fn describe_failures(failures: &[&FailedAttempt]) -> String {
    let failure = failures[0];
    let FailedAttempt {
        consumer,
        receive_count,
        error,
        ..
    } = failure;
    let id = failure.transport_message_id.as_ref();
    let id = id.map(|id| format!(" (MessageId {id})"));
    let at_least = match *receive_count > FULLY_LOGGED_RECEIVES {
        true => " at least",
        false => "",
    };
    let times = match failures {
        [_, .., first] => format!(
            "{at_least} {} times since {}, most recently",
            failures.len(),
            format_time(&first.failed_at)
        ),
        _ => String::new(),
    };
    format!(
        "{consumer} failed{times} at receive {receive_count}: {error}{}",
        id.unwrap_or_default()
    )
}

fn describe_call(call: &MessageCall) -> String {
    let outcome = match call.outcome.as_str() {
        "done" => "done",
        "running" => "it may still be running",
        _ => "its outcome is unknown",
    };
    let label = consumer_label(&call.consumer, &call.message_source);
    format!(
        "{label} made the call \"{}\" for \"{}\": {outcome} (attempt {})",
        call.name, call.id, call.attempt
    )
}

fn describe_outbox_message(message: &OutboxMessageStatus) -> String {
    let destination = &message.destination;
    let status = match (message.status.as_str(), &message.done_at) {
        ("sent", Some(timestamp)) => format!("sent at {}", format_time(timestamp)),
        ("skipped", _) => "never sent, because an operator skipped it".to_owned(),
        ("parked", _) => "it needs manual action: see `inboxctl outbox`".to_owned(),
        _ => format!(
            "it will be sent at {} or later",
            format_time(&message.due_at)
        ),
    };
    let error = message.error.as_deref();
    let error = error.map(|error| format!("; the last attempt failed: {error}"));
    format!(
        "published to {destination}; {status}{}",
        error.unwrap_or_default()
    )
}

/// The source of keys that are SQS MessageIds. A key's source is the scope in which its id is
/// unique.
const SQS_SOURCE: &str = "sqs";

/// Returns the consumer's name, followed by the key's source unless that is SQS. The source matters
/// because the same id in two sources identifies two different messages.
fn consumer_label(consumer: &str, source: &str) -> String {
    match source {
        SQS_SOURCE => consumer.to_owned(),
        _ => format!("{consumer} (source {source})"),
    }
}

/// Returns the lines below the timeline: the message's current state, and where else to search.
fn conclusions(answer: &Story, parked: &[ParkedRecord], is_dynamodb: bool) -> Vec<String> {
    let explanation = &answer.database;
    let mut lines = Vec::new();
    let processed_by = explanation.keys.iter();
    let processed_by: BTreeSet<_> = processed_by
        .map(|key| consumer_label(&key.consumer, &key.source))
        .collect();
    let label_of = |failure: &FailedAttempt| {
        consumer_label(
            &failure.consumer,
            failure.source.as_deref().unwrap_or(SQS_SOURCE),
        )
    };
    let failed_in = explanation.failures.iter().map(label_of);
    let failed_in: BTreeSet<_> = failed_in
        .filter(|label| !processed_by.contains(label))
        .collect();
    for key in &explanation.keys {
        let id = &key.transport_message_id;
        let label = consumer_label(&key.consumer, &key.source);
        lines.push(format!(
            "The message {id} was processed by {label}, which skips any further duplicates."
        ));
    }
    // A mismatch means that two messages share a key, so the message that was processed may not be
    // the one that the user is looking for.
    let mismatches = explanation
        .failures
        .iter()
        .filter(|failure| failure.outcome == "mismatch");
    let mismatches: BTreeSet<_> = mismatches
        .map(|failure| (label_of(failure), &failure.transport_message_id))
        .collect();
    for (label, id) in mismatches {
        let id = id.as_deref().unwrap_or("(MessageId unknown)");
        lines.push(format!(
            "But the message {id} has the same key and a different body. It was not processed by {label}."
        ));
    }
    for label in &failed_in {
        lines.push(format!(
            "It has not been processed by {label} so far, unless its key has since been pruned or deleted with `inboxctl forget`."
        ));
    }
    for record in parked {
        let label = consumer_label(&record.consumer, &record.source);
        lines.push(format!(
            "In {label}, the record {} {}.",
            record.id,
            describe_status(record)
        ));
    }
    let is_in_outbox_or_parked = explanation.outbox.is_some() || !parked.is_empty();
    if processed_by.is_empty() && failed_in.is_empty() && !is_in_outbox_or_parked {
        lines.push(format!("The inbox has no key {}.", explanation.id));
        lines.push(
            "The message may still be in the queue, or may have failed. But a missing key does not prove that it was never processed.\n\
             If the consumer's key is the MessageId, search for that. A key is also missing if it \
             was pruned or deleted with `inboxctl forget`, or if the message was skipped as a duplicate of another."
                .to_owned(),
        );
    }
    if explanation.keys.is_empty() && parked.is_empty() && !explanation.is_failure_log_used {
        lines.push(match is_dynamodb {
            true => format!("{EXACT_KEY_HINT} Failed attempts are in the function's log."),
            false => EMPTY_LOG_HINT.to_owned(),
        });
    }
    if explanation.calls.is_none() {
        lines.push("Calls of `once` are not shown: that needs the prune's database role, or an operate function of this release.".to_owned());
    }
    for (table, searched_back_to) in [
        ("keys", &explanation.keys_searched_back_to),
        ("failures", &explanation.failures_searched_back_to),
    ] {
        if let Some(searched_back_to) = searched_back_to {
            let since = format_time(searched_back_to);
            lines.push(format!(
                "Only {table} since {since} were searched: raise --seconds."
            ));
        }
    }
    match &answer.queue {
        Some(queues) => lines.push(describe_queues(queues, explanation.keys.is_empty())),
        None if explanation.keys.is_empty() && !is_in_outbox_or_parked => {
            lines.push("To search the DLQ too, pass the consumer's queue as --queue.".to_owned());
        }
        None => {}
    }
    lines
}

/// Describes the result of the DLQ search. If the inbox has no key for the message
/// (`is_key_missing`), it also points out that the message may still be in the source queue.
pub(super) fn describe_queues(queues: &Queues, is_key_missing: bool) -> String {
    let Queues {
        queue,
        waiting,
        hidden,
        letters_seen,
        letters_unseen,
        ..
    } = queues;
    let Some(dlq) = &queues.dead_letter_queue else {
        return format!(
            "{queue} has no dead-letter queue. It has {} now.",
            pluralize(waiting + hidden, "message")
        );
    };
    if let Some(best) = &queues.letter {
        let others = &queues.other_letters;
        let shown = [best]
            .into_iter()
            .chain(others.iter().take(OTHER_MATCHES_MAX));
        let mut lines = Vec::from_iter(shown.map(|message| describe_match(message, dlq)));
        if others.len() > OTHER_MATCHES_MAX {
            lines.push(format!(
                "{} messages match in all, and --json lists them.",
                others.len() + 1
            ));
        }
        if *letters_unseen > 0 {
            let unseen = pluralize(*letters_unseen, "message");
            lines.push(format!(
                "There may be more matches, because {unseen} could not be read."
            ));
        }
        return lines.join("\n");
    }
    let seen = pluralize(*letters_seen, "message");
    let mut text = match letters_unseen {
        0 => format!("It is not in {dlq} ({seen} searched)."),
        _ => format!(
            "It is not among the {seen} searched in {dlq}. {letters_unseen} more could not be \
             read, because they are in flight or behind others in their message group."
        ),
    };
    if is_key_missing && waiting + hidden > 0 {
        text += &format!(
            " It may still be in {queue} (messages available: {waiting}, in flight or awaiting a retry: {hidden})."
        );
    }
    text
}

fn describe_match(message: &Letter, dlq: &str) -> String {
    let id = &message.message_id;
    let received = pluralize(message.receives, "time");
    let body = message.body.as_ref().map_or_else(String::new, |body| {
        let lines = Vec::from_iter(body.lines().map(escape_for_terminal));
        format!("\n\n{}", lines.join("\n"))
    });
    match message.is_certain {
        true => {
            format!("It is in {dlq} with the MessageId {id}, and was received {received}.{body}")
        }
        false => format!(
            "Possible match for this id in {dlq}: the message {id} mentions it in its body or \
             attributes, and was received {received}. Check that it is the message you are \
             looking for.{body}"
        ),
    }
}
