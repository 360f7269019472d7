//! Cases that the generator has found, and would find again only by chance.

use crate::act::ACTS;
use crate::case::{Case, Kind, Sent};
use crate::program::{End, Errors, Program, Step};
use crate::{PATIENCE, deliver, silence_the_log};
use lambda_inbox_testkit::source::Source;

/// A batch of three messages. The second does `act` before it stores its effect.
fn case(source: Source, kind: Kind, act: &str) -> Case {
    let act = ACTS.iter().find(|it| it.name == act).unwrap();
    case_of(
        source,
        kind,
        vec![Step::Sql(act, Errors::Returned), Step::Effect],
    )
}

/// A batch of three messages. The second has these steps.
fn case_of(source: Source, kind: Kind, hostile: Vec<Step>) -> Case {
    let sent = |(group, steps)| Sent {
        group,
        program: Program {
            steps,
            receives: u32::MAX,
        },
    };
    Case {
        source: Some(source),
        kind,
        connections: 1,
        batch_size: 3,
        duplicates: false,
        publishes: false,
        forgets: false,
        one_flush: false,
        bad_releases: None,
        messages: [
            (0, vec![Step::Effect]),
            (1, hostile),
            (2, vec![Step::Effect]),
        ]
        .map(sent)
        .into(),
        queue_seed: 1,
    }
}

async fn holds(case: Case) {
    silence_the_log();
    if let Err(finding) = deliver::run(&case, PATIENCE).await {
        panic!("{finding}");
    }
}

/// Postgres gives the same error if the claim waits for another delivery, and that counts as no failure.
#[tokio::test]
async fn a_record_whose_statement_never_gets_a_lock_does_not_block_its_batch() {
    holds(case(Source::RabbitMq, Kind::Statement, "nowait")).await;
}

/// The next row of the statement then lacks a grant, which looks like a fault of the setup.
#[tokio::test]
async fn a_record_whose_trigger_changes_the_role_does_not_block_its_batch() {
    holds(case(Source::RabbitMq, Kind::Statement, "role")).await;
}

/// With `Ok`, the handler would lose its effect here. It must return an error, although it ignores all others.
#[tokio::test]
async fn a_handler_that_fails_after_a_cancelled_nested_commit_loses_nothing() {
    let nested = |end| Step::Nested {
        steps: vec![],
        end,
        swallowed: true,
    };
    let mut steps = vec![nested(End::Rollback), Step::Effect];
    // A fast server may answer one commit before it is cancelled.
    steps.extend(vec![nested(End::CancelCommit); 10]);
    steps.push(nested(End::Commit));
    holds(case_of(
        Source::RabbitMq,
        Kind::Bulk { names: false },
        steps,
    ))
    .await;
}
