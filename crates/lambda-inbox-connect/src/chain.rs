//! Formats an error and all its sources on one line.

use sqlx::error::DatabaseError;
use sqlx::postgres::PgDatabaseError;
use std::error::Error;

/// Formats an error and its sources on one line. A source is omitted if the line already contains
/// its message, because some errors, including sqlx's, print their source themselves. An error from
/// the Postgres server includes its SQLSTATE, which people search for, but not a value that it
/// quotes.
pub fn chain(error: &(dyn Error + 'static)) -> String {
    let server_error = sources(error).find_map(as_server_error);
    let mut line = String::new();
    for error in sources(error) {
        let text = match server_error {
            Some(server_error) => with_sqlstate(&error.to_string(), server_error),
            None => error.to_string(),
        };
        if line.is_empty() {
            line = text;
        } else if !line.contains(&text) {
            line.push_str(": ");
            line.push_str(&text);
        }
    }
    line
}

/// Implements `Debug` for error types so that it prints the message and all its sources. This
/// matters because users see the `Debug` output when `unwrap` panics or `main` returns an error.
#[macro_export]
macro_rules! debug_is_text {
    ($($error:ty),+) => {$(
        impl ::std::fmt::Debug for $error {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(&$crate::chain(self))
            }
        }
    )+};
}

/// Returns the Postgres server's error, if `error` is one or is sqlx's wrapper around one.
fn as_server_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a dyn DatabaseError> {
    match error.downcast_ref::<sqlx::Error>() {
        Some(error) => error.as_database_error(),
        None => error
            .downcast_ref::<Box<dyn DatabaseError>>()
            .map(|server_error| &**server_error),
    }
}

/// Replaces the server's error in `text` with just its message and SQLSTATE. sqlx's format includes
/// a line number in Postgres's source code, which readers mistake for a line in their own code.
fn with_sqlstate(text: &str, server_error: &dyn DatabaseError) -> String {
    let printed = server_error.to_string();
    let Some(code) = server_error.code().filter(|_| !printed.is_empty()) else {
        return text.to_owned();
    };
    let message = server_error.message();
    let safe_message = without_value(server_error, &code);
    let readable = format!("{safe_message} (SQLSTATE {code})");
    let printed_by_sqlx = format!("error returned from database: {printed}");
    if text.contains(&printed_by_sqlx) {
        text.replace(&printed_by_sqlx, &readable)
    } else if text.contains(&printed) {
        text.replace(&printed, &readable)
    } else {
        text.replace(message, &safe_message)
    }
}

/// Returns the server's message without a value that it quotes, because that value often comes from
/// a message's body.
fn without_value(server_error: &dyn DatabaseError, code: &str) -> String {
    let message = server_error.message();
    let details = server_error.try_downcast_ref::<PgDatabaseError>();
    let quotes_value = match code {
        // The inbox's own SQL functions raise this code, and quote no body.
        "22023" => details.and_then(PgDatabaseError::routine) != Some("exec_stmt_raise"),
        // A text search query is a value, but a mistake in it is a syntax error.
        "42601" => message.contains(": \""),
        // Data exceptions, such as a value that does not fit its type.
        _ => code.starts_with("22"),
    };
    match message.split_once([':', '"', '\'', '«', '»']) {
        Some((start, _)) if quotes_value => format!("{start}..."),
        _ => message.to_owned(),
    }
}

/// Returns an iterator over the error itself and then its sources.
pub fn sources<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error: &&'a (dyn Error + 'static)| {
        (**error).source()
    })
}
