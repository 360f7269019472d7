//! Reports outbox messages that have waited too long.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::rules::show;
use lambda_inbox_functions::examine::DatabaseFacts;
use std::time::Duration;

/// How long an outbox message may remain unsent before it is reported. The relay, which sends such
/// messages, runs every minute, so this allows for about ten runs.
const UNSENT_SECONDS_MAX: f64 = 600.0;

pub(super) fn unsent_outbox(database: &DatabaseFacts) -> Option<Finding> {
    let seconds = database
        .unsent_seconds
        .filter(|age| *age > UNSENT_SECONDS_MAX)?;
    let overdue = show(Duration::from_secs_f64(seconds));
    Some(Finding {
        severity: Severity::Error,
        code: "outbox-not-sent",
        subject: format!("{}.outbox", database.schema),
        location: Location::default(),
        seen: format!("A message has waited for {overdue}."),
        why: "A handler published it, but no relay has sent it or its destination rejects it, so the next service has not received it."
            .to_owned(),
        fix: "inboxctl outbox   # shows what was rejected, and why\n\
              inboxctl relay    # sends the rest now\n\
              # If the database is private, follow \"Messages in the outbox\" in docs/guide/operating.md instead.\n\
              # To fix it permanently, list the destination in PublishTo (SAM), publishTo (CDK) or publish_to (Terraform).\n\
              # See \"Who sends?\" in docs/guide/outbox.md."
            .to_owned(),
    })
}
