//! The commands. Each is one call of a function of `lambda-inbox-functions`, wherever that runs, and a text for people.

pub(crate) mod completions;
pub(crate) mod explain;
pub(crate) mod failures;
pub(crate) mod forget;
pub(crate) mod key;
pub(crate) mod migrate;
pub(crate) mod outbox;
pub(crate) mod prune;
pub(crate) mod redrive;
pub(crate) mod reopen;
pub(crate) mod status;

use crate::call::{Duty, Error, call};
use crate::cli::Common;
use crate::print::make_harmless;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// Runs one of the commands of `lambda-inbox-operate`, and returns its answer.
pub(crate) async fn operate<T: DeserializeOwned>(
    common: &Common,
    command: &str,
    input: Value,
) -> Result<T, Error> {
    let input = Value::Object(Map::from_iter([(command.to_owned(), input)]));
    let mut answer = call(common.function.as_deref(), Duty::Operate, input).await?;
    let answer = answer.get_mut(command).map(Value::take);
    let mut answer = answer.ok_or(
        "the function's answer has another form: --function must name lambda-inbox-operate, in the version of this program",
    )?;
    if !common.json {
        make_harmless(&mut answer);
    }
    Ok(serde_json::from_value(answer)?)
}
