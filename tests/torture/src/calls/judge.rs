//! Compares the provider's books with the stored results and with what the handlers received.

use super::Calls;
use super::provider::{Books, CALLS, Call, decode};
use super::{paths, skips};
use crate::findings::{Findings, Rule};
use crate::world::World;
use anyhow::Result;
use serde_json::Value;
use std::collections::HashMap;

/// How a call ended, from worst to best. A message counts as its worst call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ending {
    Repeated,
    Lost(&'static str),
    NeedsPerson(&'static str),
    Done,
}

/// A call's row in `inbox_call`.
enum Row {
    Missing,
    Unknown,
    Done(Value),
}

/// Everything that is known about one call at the end of a run.
struct Evidence {
    /// The provider's answer for each time that it acted.
    answers: Vec<Value>,
    row: Row,
    /// What the handler wrote to the ledger, if its message committed.
    received: Option<Value>,
    was_resolved_by_operator: bool,
    are_queues_empty: bool,
}

impl Evidence {
    fn ending(&self) -> Ending {
        let answer = match (&self.answers[..], &self.received) {
            ([_, _, ..], _) => return Ending::Repeated,
            (_, None) if self.are_queues_empty => return Ending::Lost("has no entry"),
            (_, None) => return Ending::NeedsPerson("has no entry, and the queues are stuck"),
            ([], _) => return Ending::Lost("was never made"),
            ([answer], _) => answer,
        };
        match &self.row {
            Row::Missing => Ending::Lost("has no row"),
            Row::Done(stored) if stored != answer => Ending::Lost("stored a different answer"),
            _ if self.received.as_ref() != Some(answer) => {
                Ending::Lost("returned a different answer")
            }
            Row::Unknown => Ending::NeedsPerson("is still unknown"),
            Row::Done(_) if self.was_resolved_by_operator => Ending::NeedsPerson("was resolved"),
            Row::Done(_) => Ending::Done,
        }
    }
}

/// Prints how many messages had each ending. With a check, no message may need a person.
pub(super) async fn judge(
    world: &World,
    books: &Books,
    run: &Calls,
    findings: &mut Findings,
) -> Result<()> {
    let (mut repeated, mut lost, mut needing_person, mut done) = (0, 0, 0, 0);
    let entries = entries(world).await?;
    let mut worst = worst_calls(world, books, &entries).await?;
    if run.changes_paths {
        skips::judge(books, &entries, findings);
        worst.retain(|(_, call)| !paths::changes_path(call.0));
    }
    for (ending, (number, name)) in worst {
        let example = |what| format!("the {name} of payment {number} {what}");
        match ending {
            Ending::Repeated => {
                repeated += 1;
                findings.add(Rule::Repeats, example("was made more than once"));
            }
            Ending::Lost(what) => {
                lost += 1;
                findings.add(Rule::LostCall, example(what));
            }
            Ending::NeedsPerson(what) => {
                needing_person += 1;
                if run.has_check {
                    findings.add(Rule::NeedsPerson, example(what));
                }
            }
            Ending::Done => done += 1,
        }
    }
    let sizes = books
        .actions
        .values()
        .flatten()
        .map(|action| action.answer.len());
    println!(
        "  the provider acted {} times, with answers of up to {} bytes",
        sizes.clone().count(),
        sizes.max().unwrap_or(0)
    );
    let found = books.successful_searches;
    let not_found = books.empty_searches;
    println!("  searches for unknown outcomes: {found} found an answer, and {not_found} did not");
    if found == 0 || not_found == 0 {
        findings.add(Rule::NeverStruck, "an unknown outcome of each kind");
    }
    println!(
        "  messages: {repeated} repeated, {lost} lost, {needing_person} needing a person, {done} done"
    );
    Ok(())
}

/// Returns the answers that each payment's handler has written to the ledger.
async fn entries(world: &World) -> Result<HashMap<i64, Value>> {
    let rows = sqlx::query_as::<_, (i64, String)>("SELECT number, answers FROM entry");
    let rows = rows.fetch_all(&world.database).await?.into_iter();
    rows.map(|(number, json)| Ok((number, serde_json::from_str(&json)?)))
        .collect()
}

/// Returns the worst of the usual three calls, for each message that was sent.
async fn worst_calls(
    world: &World,
    books: &Books,
    entries: &HashMap<i64, Value>,
) -> Result<Vec<(Ending, Call)>> {
    let rows = sqlx::query_as::<_, (i64, String, Option<String>)>(
        "SELECT id::int8, name, result FROM lambda_inbox.inbox_call WHERE id ~ '^[0-9]+$'",
    );
    let rows = rows.fetch_all(&world.database).await?.into_iter();
    let results: HashMap<_, _> = rows
        .map(|(number, name, result)| ((number, name), result))
        .collect();
    let queues = world.queues();
    let mut worst = Vec::new();
    for (_, payment) in &queues.sent {
        let entry = entries.get(&payment.number);
        let endings = CALLS.map(|name| {
            let call = (payment.number, name.to_owned());
            let actions = books.actions.get(&call).into_iter().flatten();
            let evidence = Evidence {
                answers: actions.map(|action| decode(name, &action.answer)).collect(),
                row: match results.get(&call) {
                    None => Row::Missing,
                    Some(None) => Row::Unknown,
                    Some(Some(result)) => Row::Done(decode(name, result)),
                },
                received: entry.map(|answers| answers[name].clone()),
                was_resolved_by_operator: books.resolved_by_operator.contains(&call),
                are_queues_empty: queues.left() == 0,
            };
            (evidence.ending(), call)
        });
        worst.extend(endings.into_iter().min());
    }
    Ok(worst)
}

#[cfg(test)]
mod tests {
    use super::Ending::{Done, Lost, NeedsPerson, Repeated};
    use super::*;

    fn after(change: fn(&mut Evidence)) -> Ending {
        let mut evidence = Evidence {
            answers: vec![7.into()],
            row: Row::Done(7.into()),
            received: Some(7.into()),
            was_resolved_by_operator: false,
            are_queues_empty: true,
        };
        change(&mut evidence);
        evidence.ending()
    }

    #[test]
    fn a_call_is_done_only_if_the_provider_the_row_and_the_handler_agree() {
        assert_eq!(after(|_| {}), Done);
        assert_eq!(after(|call| call.answers.push(7.into())), Repeated);
        for ending in [
            after(|call| call.answers.clear()),
            after(|call| call.row = Row::Missing),
            after(|call| call.row = Row::Done(8.into())),
            after(|call| call.received = Some("7".into())),
            after(|call| call.received = None),
        ] {
            assert!(matches!(ending, Lost(_)), "{ending:?}");
        }
        for ending in [
            after(|call| call.row = Row::Unknown),
            after(|call| call.was_resolved_by_operator = true),
            after(|call| (call.received, call.are_queues_empty) = (None, false)),
        ] {
            assert!(matches!(ending, NeedsPerson(_)), "{ending:?}");
        }
    }
}
