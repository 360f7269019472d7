//! `inboxctl calls`: lists and resolves the calls of `once` that need an operator.

mod resolve;

use crate::call::{Common, Error};
use crate::print::{self, format_time, of_consumer, table};
use clap::Args;
use lambda_inbox_functions::calls::{CallsAnswer, CallsCommand};
use std::process::ExitCode;

pub(crate) const HELP: &str = "A handler's `once` never repeats a call that has no result, for \
    example after a timeout or a crash. Unless the handler has a `check`, the message fails until \
    you look up the call in the service, and record whether the service has acted. Then \
    redrive the message, or retry the parked record.

An attempt cannot be resolved while it may still be running, which by default is for two minutes.

The list has every call that blocks a message, with one of these reasons:
  unknown  It has no result. Use `done` or `not-done`, after which another reason may appear.
  changed  A retry had a different request. `accept` lets it use the earlier result.
  wrote    It wrote in the message's transaction. `accept` lets a retry skip that write.
  skipped  A retry did not reach it. `accept` lets the message commit, or make new calls, without it.

Each command accepts one or more attempt UUIDs. If some fail, the others are still resolved, and \
    the exit code is 3. `done --result` also supplies the missing result of a call that is already \
    done, and with --replace, it overwrites a wrong result. Such a call is not listed, so take its \
    attempt from the failure reason. `not-done --replace` undoes a finished call. Messages that \
    have already committed are not processed again.

`not-done` makes the next delivery call without running the `check`. For a call that returns \
    nothing, use `done --result-json null`, or `done --result ''` for Rust's `once`. A result \
    never appears in the output or the log. Linux limits an argument to 128 KiB, so store a longer \
    result with \"Record a call\" in scripts/on-call.sql.

status, explain, doctor and redrive also mention unknown calls if their database role may delete \
    keys. explain lists every call that its message has made, including the finished ones.

Examples:
  inboxctl calls --stack payments
  inboxctl calls done 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e --result ch_3PqK8w
  inboxctl calls done 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e --result-json '{\"id\": \"ch_3PqK8w\"}'
  inboxctl calls not-done 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e
  inboxctl calls accept 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";

const RESOLVE_HINT: &str = "\
If a call has a `check`, the next delivery runs it, and repeats the call if it finds nothing.
  1. If the service has a backlog or its search is behind, pause the consumer now, because
     `check` can miss a call that succeeded. Resume when the service has caught up.
  2. Redrive the message, or retry the parked record.

If the handler's code has no `check` for the call, or the `check` keeps failing,
look up the call in the service, and then run:
  inboxctl calls done ATTEMPT --result VALUE   if the service has acted (--result-json for an object)
  inboxctl calls not-done ATTEMPT...           if it certainly has not

If the message's failure says that the request has changed, `check` does not run. Look up the
call yourself, and after `done`, also run `inboxctl calls accept ATTEMPT`.
";

const ACCEPT_HINT: &str = "\
If the status is `changed`, `wrote` or `skipped`, the service has acted, and the message is blocked.
Fix the handler, run `inboxctl calls accept ATTEMPT...`, and redrive the message.
Accepting a skipped call lets its message make new calls, such as a second charge. If the message
then commits without the call, add the call's effect to your tables. Or undo it at the service, and
run `inboxctl calls not-done --replace ATTEMPT`, so that no later message gets its result.
";

#[derive(Args, Debug)]
pub(crate) struct CallsArguments {
    #[command(subcommand)]
    resolution: Option<resolve::Resolution>,
    /// How many calls to list, up to 10000. With --function, the list must fit in 6 MB
    #[arg(long, value_name = "N", default_value = "100")]
    limit: u32,
    /// Limit the command to this consumer
    #[arg(long, global = true, value_name = "NAME")]
    consumer: Option<String>,
    /// Show what would happen, and change nothing
    #[arg(long, global = true)]
    dry_run: bool,
}

pub(crate) async fn run(
    common: &Common,
    arguments: CallsArguments,
    yes: bool,
) -> Result<ExitCode, Error> {
    let mut command = CallsCommand::default();
    command.limit = Some(arguments.limit);
    command.consumer = arguments.consumer;
    command.dry_run = arguments.dry_run;
    if let Some(resolution) = &arguments.resolution {
        return resolve::run(common, command, resolution, yes).await;
    }
    let answer = common.call(&command).await?;
    match common.json {
        true => print::json(&answer)?,
        false => print!(
            "{}",
            format_list(common, &answer, command.consumer.as_deref())
        ),
    }
    Ok(ExitCode::SUCCESS)
}

fn format_list(common: &Common, answer: &CallsAnswer, consumer: Option<&str>) -> String {
    if answer.calls.is_empty() {
        return format!(
            "No call{} has an unknown outcome or blocks a message.\n",
            of_consumer(consumer)
        );
    }
    let header = [
        "ATTEMPT", "CONSUMER", "NAME", "ID", "MESSAGE", "STARTED", "STATUS",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(answer.calls.iter().map(|call| {
        let status = match &call.running_until {
            Some(time) => format!("may be running until {}", format_time(time)),
            None => call.reason.as_deref().unwrap_or("unknown").to_owned(),
        };
        [
            call.attempt.clone(),
            call.consumer.clone(),
            call.name.clone(),
            call.id.clone(),
            call.message_id.as_deref().unwrap_or("-").to_owned(),
            format_time(&call.started_at),
            status,
        ]
    }));
    let mut text = table(&rows);
    if answer.has_more {
        text += "There are more: raise --limit, or pass --consumer.\n";
    }
    text.push('\n');
    if answer.calls.iter().any(|call| call.running_until.is_some()) {
        text += "A call that may be running cannot be resolved yet. Run this command again after the \
                 time shown, and resolve the call if it is still listed.\n";
    }
    if answer
        .calls
        .iter()
        .any(|call| call.is_unknown() && call.running_until.is_none())
    {
        text += &common.with_function(RESOLVE_HINT);
    }
    if answer.calls.iter().any(|call| !call.is_unknown()) {
        text += &common.with_function(ACCEPT_HINT);
    }
    text
}
