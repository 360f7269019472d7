//! `inboxctl parked`

use crate::ask::ask;
use crate::call::{Common, Error};
use crate::print::{self, count, counted, harmless, table, time};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::parked::{
    Choice, Glance, ParkedAnswer, ParkedCommand, ParkedCount, ParkedRecord,
};
use serde::Serialize;
use serde_json::Value;
use std::process::ExitCode;

pub(crate) const HELP: &str = "A record of Kinesis, DynamoDB, Kafka or Amazon MQ is parked if it goes on failing. It stays in the database, with its body, until it has run or you drop it. Its group goes on without it; to run it before newer records, retry while the mapping is disabled. A dropped record leaves no key, so it runs if its source delivers it again, and `explain` does not know it: first save what `show --show-body` prints.

Failing records of one group are parked one after the other, so their waits add up.

A record that kills the process is parked only in Rust, and only after its key was found and its body fetched. ActiveMQ may give up a batch with two of them. Otherwise only bisecting finds such a record, which Amazon MQ and Kafka without provisioned pollers cannot do, and which never splits a packed record. Then raise the function's memory, or fix the handler.

Statuses:
  failing  its source still delivers it, or has given it up; retry and drop take it by its id, an hour after its last failure
  parked   it waits for you
  due      it runs after the consumer's next batch
  running  an invocation has it, or died with it before its timeout; retry and drop refuse it

If one id is unknown, ambiguous or refused, nothing is changed.

Examples:
  inboxctl parked list
  inboxctl parked show 0:41:1766570400123 --show-body
  inboxctl parked retry --consumer payments --all
  inboxctl parked drop 0:41:1766570400123";

const NEXT: &str = r#"The consumer runs due records after its next batch, oldest first. One that fails is parked again. If no batch comes, invoke it:
  aws lambda invoke --function-name CONSUMER_FUNCTION --cli-binary-format raw-in-base64-out --payload '{"lambdaInbox": "parked"}' /dev/stdout"#;

/// A list has so much of each reason.
const REASON_CHARS_MAX: usize = 100;

pub(crate) async fn run(
    common: &Common,
    command: ParkedCommand,
    yes: bool,
) -> Result<ExitCode, Error> {
    let command = if let ParkedCommand::Drop(choice) = &command
        && !choice.dry_run
    {
        match confirmed(common, choice.clone(), yes).await? {
            Some(choice) => ParkedCommand::Drop(choice),
            None => return Ok(ExitCode::SUCCESS),
        }
    } else {
        command
    };
    let answer = common.call(&command).await?;
    let text = if let ParkedCommand::Show(show) = &command {
        if answer.records.is_empty() {
            let hint = "`inboxctl explain` tells whether it has had its effect";
            return Err(format!("there is no parked record {:?}; {hint}", show.id).into());
        }
        let records = answer.records.iter().map(details);
        records.collect::<Vec<_>>().join("\n") + &cut(&answer, "say --consumer")
    } else if let ParkedCommand::Retry(choice) = &command {
        changed(choice, &answer, "run again", NEXT)?
    } else if let ParkedCommand::Drop(choice) = &command {
        changed(
            choice,
            &answer,
            "never run",
            "What is dropped is deleted with its body.",
        )?
    } else {
        list(&answer)
    };
    match common.json {
        true => print::json(&answer)?,
        false => print!("{text}"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Looks first, and asks. The choice that it returns has no record that was parked while the person read the question.
async fn confirmed(
    common: &Common,
    mut choice: Choice,
    yes: bool,
) -> Result<Option<Choice>, Error> {
    let mut look = choice.clone();
    look.dry_run = true;
    let seen = common.call(&ParkedCommand::Drop(look)).await?;
    let question = format!(
        "{}Delete these records with their bodies? They never run, and this cannot be undone.",
        counts(&seen.counts)
    );
    let is_yes = seen.counts.is_empty() || ask(&question, yes)?;
    choice.seen_at = Some(seen.now);
    Ok(is_yes.then_some(choice))
}

fn changed(
    choice: &Choice,
    answer: &ParkedAnswer,
    fate: &str,
    next: &str,
) -> Result<String, Error> {
    if answer.counts.is_empty() && choice.all {
        // The name may be misspelt.
        let consumer = choice.consumer.as_deref().unwrap_or_default();
        return Err(format!("nothing was changed: {consumer:?} has no parked records").into());
    }
    if choice.dry_run {
        return Ok(format!(
            "These records would {fate}:\n{}",
            counts(&answer.counts)
        ));
    }
    let done = format!("{} will {fate}.", counted(answer.changed, "record"));
    if !choice.all && answer.changed < answer.named {
        return Err(format!(
            "{done} The others have changed in the meantime: see `inboxctl parked list`"
        )
        .into());
    }
    Ok(format!("{done} {next}\n"))
}

fn list(answer: &ParkedAnswer) -> String {
    if answer.counts.is_empty() {
        return "No record is parked.\n".to_owned();
    }
    let header = [
        "ID", "CONSUMER", "STATUS", "SINCE", "SOURCE", "ID THERE", "REASON",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(answer.records.iter().map(|it| {
        let mut reason: String = it.reason.chars().take(REASON_CHARS_MAX).collect();
        if reason.len() < it.reason.len() {
            reason += "...";
        }
        [
            it.id.clone(),
            it.consumer.clone(),
            it.status.clone(),
            time(&it.first_failed_at),
            it.source.clone(),
            it.message_id.as_deref().unwrap_or("-").to_owned(),
            reason,
        ]
    }));
    let more = cut(answer, "raise --limit, or say --consumer");
    format!("{}{more}\n{}", table(&rows), counts(&answer.counts))
}

fn cut(answer: &ParkedAnswer, fix: &str) -> String {
    match answer.has_more {
        true => format!("There are more: {fix}.\n"),
        false => String::new(),
    }
}

/// One line for each consumer and status.
pub(super) fn counts(counts: &[ParkedCount]) -> String {
    let line = |it: &ParkedCount| {
        let (number, since) = (count(it.count), time(&it.oldest_at));
        let (consumer, status) = (harmless(&it.consumer), harmless(&it.status));
        format!("{number:>7}  {status} in {consumer}, the oldest since {since}\n")
    };
    counts.iter().map(line).collect()
}

/// What happens to a record next, to follow "the record".
pub(super) fn fate(record: &ParkedRecord) -> &'static str {
    match record.status.as_str() {
        "failing" => "is failing: its source delivers it again, and it is parked if that goes on",
        "due" => "is due: it runs again after the consumer's next batch",
        "running" => "is running again",
        _ => "is parked: it waits for `inboxctl parked retry` or `drop`",
    }
}

fn details(it: &ParkedRecord) -> String {
    let (first, last) = (time(&it.first_failed_at), time(&it.last_failed_at));
    let failures = format!("{}, from {first} to {last}", it.failures);
    let fields = [
        ("consumer", Some(&it.consumer)),
        ("source", Some(&it.source)),
        ("id there", it.message_id.as_ref()),
        ("key", it.key.as_ref()),
        ("group", it.group_id.as_ref()),
        ("failures", Some(&failures)),
        ("reason", Some(&it.reason)),
    ];
    let row = |(name, value): (&str, Option<&String>)| Some([name.to_owned(), value?.clone()]);
    let mut rows: Vec<_> = fields.into_iter().filter_map(row).collect();
    let mut body = String::new();
    if let Some(record) = &it.record {
        for (name, value) in record["headers"].as_object().into_iter().flatten() {
            let header = format!("{name}: {}", decoded(value));
            rows.push(["header".to_owned(), harmless(&header)]);
        }
        let text = decoded(&record["data"]);
        body = text.lines().map(|it| harmless(it) + "\n").collect();
        body.insert(0, '\n');
    }
    format!("The record {} {}.\n{}{body}", it.id, fate(it), table(&rows))
}

/// Bodies and headers are stored in base64. What is no text stays so.
pub(crate) fn decoded(value: &Value) -> String {
    let Some(base64) = value.as_str() else {
        return "(no body)".to_owned();
    };
    let text = STANDARD.decode(base64).ok().map(String::from_utf8);
    let text = text.and_then(Result::ok);
    text.unwrap_or_else(|| format!("(no text, so in base64) {base64}"))
}

/// Another command's answer, and what is parked. That is `null` if we could not look.
#[derive(Serialize)]
pub(super) struct WithParked<A, P> {
    #[serde(flatten)]
    pub(super) answer: A,
    pub(super) parked: Option<P>,
}

/// For `status` and `explain`, which must also work with a function that is too old to know parked records.
pub(super) async fn glance(
    common: &Common,
    id: Option<String>,
    consumer: Option<String>,
) -> Option<ParkedAnswer> {
    let mut glance = Glance::default();
    (glance.id, glance.consumer) = (id, consumer);
    let answer = common.call(&ParkedCommand::Glance(glance)).await;
    let note = |error: Error| {
        let mut reason = harmless(&chain(&*error));
        if reason.contains("unknown variant") {
            reason = "upgrade the function lambda-inbox-operate".to_owned();
        }
        eprintln!("note: parked records were not looked at: {reason}");
    };
    answer.map_err(note).ok()
}
