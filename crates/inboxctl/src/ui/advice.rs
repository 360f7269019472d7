//! Adapts the advice in errors to the page. Those errors were written for a Lambda function or for
//! another command, so they can name a network or an option that the page doesn't have.

use crate::call::Common;

const REPLACEMENTS: [(&str, &str); 4] = [
    (
        "SQS does not answer; does the function's network have an endpoint for it?",
        "this machine cannot reach SQS; check its network, and AWS_ENDPOINT_URL if you have set it",
    ),
    (
        "pass that name to --consumer",
        "start the page with that name in --queue",
    ),
    (
        "add --older-than-keys",
        "use `inboxctl redrive` with --older-than-keys",
    ),
    (
        "pass --older-than-keys",
        "use `inboxctl parked retry` with --older-than-keys",
    ),
];

/// Returns `text` with advice that fits the page, and with commands that reach the same database.
pub(super) fn for_page(common: &Common, text: &str) -> String {
    let text = REPLACEMENTS
        .iter()
        .fold(text.to_owned(), |text, (old, new)| text.replace(old, new));
    common.with_function(&text)
}
