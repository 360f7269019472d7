//! Reads the variables that say where the inbox's keys are, such as `DATABASE_URL`.
//!
//! With a stack, the consumer's variables replace those of the shell, which may be left over from a
//! sandbox. That sandbox would otherwise decide which messages a real redrive deletes.

use lambda_inbox_connect::setting::Setting;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_HOST, DB_SECRET_ARN, DYNAMODB_TABLE, REDIS_URL,
};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The values of settings, by their names.
pub(crate) type StoreVariables = BTreeMap<&'static str, String>;

/// The variables that select a database.
pub(crate) const DATABASES: [Setting; 5] = [
    DATABASE_URL,
    DB_HOST,
    DB_SECRET_ARN,
    DYNAMODB_TABLE,
    REDIS_URL,
];

static REPLACEMENT: OnceLock<StoreVariables> = OnceLock::new();

pub(crate) fn get(setting: Setting) -> Option<String> {
    match REPLACEMENT.get() {
        Some(variables) => variables.get(setting.name).cloned(),
        None => setting.in_env(),
    }
}

/// Returns whether the shell sets this variable, and the consumer has no or another value.
pub(crate) fn differs(setting: Setting, variables: &StoreVariables) -> bool {
    let value = setting.in_env();
    value.is_some() && value.as_ref() != variables.get(setting.name)
}

/// Hides the shell's variables for the rest of the process.
pub(crate) fn replace(variables: StoreVariables) {
    _ = REPLACEMENT.set(variables);
}
