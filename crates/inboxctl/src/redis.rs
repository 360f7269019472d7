//! Help text and notes for users whose inbox is on Redis. Only `doctor` and `redrive` connect to
//! Redis.

use crate::call::{Common, Error, has_database};
use crate::store_variables;
use lambda_inbox_connect::table::REDIS_URL;

/// Added to the help of commands that do not read Redis.
pub(crate) const UNSUPPORTED_HELP: &str = "This command does not read Redis. For an inbox on \
    Redis, GET or DEL the key 'lambda-inbox|CONSUMER|sqs|MESSAGE_ID' with redis-cli.";
/// Added to the help of `redrive`.
pub(crate) const REDRIVE_HELP: &str =
    "For an inbox on Redis, set LAMBDA_INBOX_REDIS_URL instead of DATABASE_URL.";
/// Added to the help of `doctor`.
pub(crate) const DOCTOR_HELP: &str =
    "If LAMBDA_INBOX_REDIS_URL is set, the command also checks whether that server evicts keys.";

/// Instructions for looking up a key with `redis-cli`.
const MANUAL_LOOKUP_HINT: &str = r#"  redis-cli -c -u "$LAMBDA_INBOX_REDIS_URL" GET 'lambda-inbox|CONSUMER|sqs|MESSAGE_ID'
The reply is done:... if the message was processed, claim:... if it is in progress, or (nil) if it
has no key. To let a processed message run again, delete its key with DEL.
If the consumer's key is not the MessageId, `inboxctl key` prints the last two parts."#;

/// Inserts a sentence before the examples in a help text.
pub(crate) fn insert_before_examples(text: &str, sentence: &str) -> String {
    text.replacen("\n\nExample", &format!("\n\n{sentence}\n\nExample"), 1)
}

/// If Redis is configured, prints a note that the current command reads only Postgres. Without the
/// note, a result such as "not found" would seem to apply to Redis too.
///
/// Fails instead if neither Postgres nor `--function` is configured.
pub(crate) fn report_unsupported(common: &Common) -> Result<(), Error> {
    if store_variables::get(REDIS_URL).is_none() {
        return Ok(());
    }
    let note = format!("{REDIS_URL} is set, but this command does not read Redis");
    if common.function.is_none() && !has_database() {
        lambda_inbox_connect::check_environment()?;
        return Err(format!(
            "{note}, only Postgres. To look up a message in Redis, run:\n{MANUAL_LOOKUP_HINT}"
        )
        .into());
    }
    eprintln!("note: {note}. This output is about Postgres only.");
    Ok(())
}
