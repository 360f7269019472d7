//! Counts the calls of `once` whose outcome is unknown, for the commands that mention them.

use crate::call::{Common, Error};
use crate::print::{escape_for_terminal, format_count, of_consumer};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::calls::CallsCommand;
use lambda_inbox_functions::inspect::Count;

/// Counts the calls that are no longer running, for `status`.
///
/// On an error, it prints a note and returns `None`, because the rest of the status is still useful.
pub(crate) async fn try_count(common: &Common) -> Option<Count> {
    let note = |error: Error| {
        let reason = escape_for_terminal(&chain(&*error));
        eprintln!("note: calls with an unknown outcome could not be counted: {reason}");
    };
    count(common, None).await.map_err(note).ok()
}

/// Prints a note if any call has an unknown outcome. Errors are ignored, because `explain` and
/// `redrive` also work with roles and stores that cannot list calls.
pub(crate) async fn print_note(common: &Common, consumer: Option<&str>) {
    if let Ok(count) = count(common, consumer).await
        && count != Count::Exactly(0)
    {
        eprintln!(
            "note: calls{} with an unknown outcome: {}. Unless a call has a check, its message \
             fails until you resolve it; see `{}`",
            of_consumer(consumer),
            format_count(count),
            common.with_function("inboxctl calls")
        );
    }
}

/// Counts the calls that have no result and are no longer running.
pub(crate) async fn count(common: &Common, consumer: Option<&str>) -> Result<Count, Error> {
    let mut command = CallsCommand::default();
    command.limit = Some(1_000);
    command.consumer = consumer.map(str::to_owned);
    let answer = common.call(&command).await?;
    let count = answer
        .calls
        .partition_point(|call| call.is_unknown() && call.running_until.is_none());
    Ok(match answer.has_more && count == answer.calls.len() {
        true => Count::AtLeast(count as i64),
        false => Count::Exactly(count as i64),
    })
}
