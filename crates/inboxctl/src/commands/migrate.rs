//! `inboxctl migrate`: creates or upgrades the inbox's tables.

use crate::call::{Common, Error, describe_database};
use crate::print;
use crate::prompt::ask;
use lambda_inbox_connect::table::SCHEMA;
use lambda_inbox_functions::Migrate;
use lambda_inbox_store::{Schema, migration_script};
use std::process::ExitCode;

pub(crate) const HELP: &str =
    "To migrate through Lambda, pass --stack, or the name of your migrate function to --function. That function may also create your application's tables. If you use the time-ordered layout, pass --time-ordered.

Each run transfers the inbox's tables, sequences and functions to the owner of the inbox table, so an administrator can also migrate, as a superuser or as a member of that role.

The migration fails and changes nothing if it cannot get its locks within a few seconds, or takes over 30 seconds. In that case, run `inboxctl pause` and try again, or see docs/upgrading-older-releases.md#migrations-that-block-other-sessions.

Examples:
  inboxctl migrate --stack payments
  DATABASE_URL=postgres://owner:password@localhost/shop inboxctl migrate
  inboxctl migrate --print | psql -q -v ON_ERROR_STOP=1 shop";

pub(crate) async fn run(common: &Common, command: Migrate, yes: bool) -> Result<ExitCode, Error> {
    let location = match &common.function {
        Some(name) => format!("with {name}"),
        None => format!("in {}", describe_database()),
    };
    let question = format!("Create or upgrade the inbox's tables {location}?");
    if !ask(&question, yes)? {
        return Ok(ExitCode::SUCCESS);
    }
    let answer = common.call(&command).await?;
    let schema = &answer.schema;
    let before = answer.before;
    let after = answer.after;
    match (common.json, before == after) {
        (true, _) => print::json(&answer)?,
        (false, true) => println!("The tables in {schema} were up to date: version {after}."),
        (false, false) => println!("The tables in {schema} went from version {before} to {after}."),
    }
    Ok(ExitCode::SUCCESS)
}

/// Implements `--print`, which prints the script for the configured schema without connecting to
/// the database.
pub(crate) fn print_script(common: &Common) -> Result<ExitCode, Error> {
    if common.function.is_some() || common.stack.is_some() {
        return Err(
            "--print does not invoke a function: remove --function or --stack, and set \
             LAMBDA_INBOX_SCHEMA if you do not use the default schema"
                .into(),
        );
    }
    lambda_inbox_connect::check_environment()?;
    let schema = SCHEMA.in_env().map(Schema::new).transpose()?;
    let script = migration_script(&schema.unwrap_or_default());
    match common.json {
        true => print::json(&serde_json::json!({ "script": script }))?,
        false => print!("{script}"),
    }
    Ok(ExitCode::SUCCESS)
}
