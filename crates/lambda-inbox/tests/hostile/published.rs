//! Compares the outbox with what has committed.

use crate::case::Case;
use crate::finding::{Finding, Rule};
use crate::world::World;
use lambda_inbox::sqlx;

/// Ids that are in the outbox and not in the handlers' own table, or the other way round, or that have no place in their group.
const STRAY: &str = "
    SELECT coalesce(o.id::text, p.id) FROM lambda_inbox.outbox AS o
    FULL JOIN published AS p ON p.id = coalesce(o.attributes ->> 'inbox-id', o.id::text)
    WHERE p.id IS NULL OR coalesce(o.position, 0) <= 0";

const TOLD: &str =
    "SELECT body FROM lambda_inbox.outbox WHERE destination LIKE '%:effects-%' ORDER BY position";

/// A FIFO queue of this process.
pub(crate) fn destination(name: &str) -> String {
    let own = std::env::var(NAME).unwrap_or_default();
    format!("arn:aws:sqs:eu-central-1:000000000000:{name}-{own}.fifo")
}

/// `effects` are those of the messages' first runs: a message that runs again adds no row.
pub(crate) async fn judge_outbox(
    case: &Case,
    world: &mut World,
    effects: &[usize],
) -> Result<(), Finding> {
    let stray: Vec<String> = sqlx::query_scalar(STRAY)
        .fetch_all(&mut world.admin)
        .await
        .unwrap();
    if !stray.is_empty() {
        let text = format!("these were lost, taken back or have no place: {stray:?}");
        return Err(Finding::new(Rule::Outbox, text));
    }
    let told: Vec<String> = sqlx::query_scalar(TOLD)
        .fetch_all(&mut world.admin)
        .await
        .unwrap();
    judge_told(case, &told, effects)
}

/// The next service is told of each effect once, and in their order if the queue has one.
pub(crate) fn judge_told(case: &Case, bodies: &[String], effects: &[usize]) -> Result<(), Finding> {
    let in_order = |mut numbers: Vec<usize>| {
        match case.keeps_order() {
            true => numbers.sort_by_key(|number| case.messages[*number].group),
            false => numbers.sort_unstable(),
        }
        numbers
    };
    let told = in_order(bodies.iter().map(|body| body.parse().unwrap()).collect());
    let expected = in_order(effects.iter().copied().filter(|_| case.publishes).collect());
    match told == expected {
        true => Ok(()),
        false => Err(Finding::new(
            Rule::Outbox,
            format!("{told:?} were published, not {expected:?}"),
        )),
    }
}

/// Set only in a process that runs one case apart. It is a part of the names of its queues.
pub(crate) const NAME: &str = "HOSTILE_QUEUES";
