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

static REPLACEMENT: OnceLock<StoreVariables> = OnceLock::new();

pub(crate) fn get(setting: Setting) -> Option<String> {
    match REPLACEMENT.get() {
        Some(variables) => variables.get(setting.name).cloned(),
        None => setting.in_env(),
    }
}

/// Hides the shell's variables for the rest of the process, and tells the user which ones.
pub(crate) fn replace(variables: StoreVariables) {
    for setting in [
        DATABASE_URL,
        DB_HOST,
        DB_SECRET_ARN,
        DYNAMODB_TABLE,
        REDIS_URL,
    ] {
        let value = setting.in_env();
        if value.is_some() && value.as_ref() != variables.get(setting.name) {
            eprintln!("note: {setting} is ignored, because this command uses a stack");
        }
    }
    _ = REPLACEMENT.set(variables);
}
