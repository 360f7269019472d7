//! Makes a failing case short. A case mostly waits, so several shorter ones are tried at once.

use crate::case::{Case, Kind};
use crate::deliver::run;
use crate::finding::Finding;
use crate::program::{Errors, Step, any};
use futures_util::{StreamExt, stream};
use std::slice;
use tokio::time::{Instant, timeout_at};

const AT_ONCE: usize = 16;

/// Repeats until no shorter case breaks the same rule, or the time is up.
///
/// `patience` is that of the run that has failed.
pub(crate) async fn shrink(
    mut case: Case,
    mut finding: Finding,
    deadline: Instant,
    patience: u32,
) -> (Case, Finding) {
    loop {
        let rule = finding.rule;
        let runs = shorter(&case).into_iter().map(|case| async move {
            let finding = run(&case, patience).await.err()?;
            (finding.rule == rule).then_some((case, finding))
        });
        let failed = stream::iter(runs).buffered(AT_ONCE);
        let mut failed = std::pin::pin!(failed.filter_map(async |failed| failed));
        match timeout_at(deadline, failed.next()).await {
            Ok(Some(shorter)) => (case, finding) = shorter,
            Ok(None) | Err(_) => return (case, finding),
        }
    }
}

/// All cases that are one cut shorter, the deepest cuts first.
fn shorter(case: &Case) -> Vec<Case> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Case)| {
        let mut shorter = case.clone();
        change(&mut shorter);
        all.push(shorter);
    };
    let count = case.messages.len();
    for part in [count / 2, count / 4, 1] {
        for start in (0..count)
            .step_by(part.max(1))
            .filter(|_| part > 0 && part < count)
        {
            let end = count.min(start + part);
            add(&|case| drop(case.messages.drain(start..end)));
        }
    }
    for number in 0..count {
        // One step and the effect are often enough.
        let steps = &case.messages[number].program.steps;
        let effect = |step: &Step| any(slice::from_ref(step), &|s| matches!(s, Step::Effect));
        for step in steps.iter().filter(|step| steps.len() > 2 && !effect(step)) {
            let steps = vec![step.clone(), Step::Effect];
            add(&|case| case.messages[number].program.steps.clone_from(&steps));
        }
        for steps in shorter_steps(&case.messages[number].program.steps) {
            add(&|case| case.messages[number].program.steps.clone_from(&steps));
        }
        if case.messages[number].program.receives != u32::MAX {
            add(&|case| case.messages[number].program.receives = u32::MAX);
        }
    }
    if case.duplicates {
        add(&|case| case.duplicates = false);
    }
    if case.publishes {
        add(&|case| case.publishes = false);
    }
    if case.forgets {
        add(&|case| case.forgets = false);
    }
    if case.one_flush {
        add(&|case| case.one_flush = false);
    }
    if case.connections > 1 {
        add(&|case| case.connections = 1);
    }
    if case.is_fifo() {
        add(&|case| case.kind = Kind::PerMessage { fifo: false });
    }
    all
}

fn shorter_steps(steps: &[Step]) -> Vec<Vec<Step>> {
    let mut all = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let mut add = |instead: Vec<Step>| {
            let mut shorter = steps.to_vec();
            shorter.splice(index..=index, instead);
            all.push(shorter);
        };
        match step {
            Step::Effect => {}
            Step::Nested {
                steps: inner,
                end,
                swallowed,
            } => {
                // Without the nested transaction around them.
                add(inner.clone());
                for steps in shorter_steps(inner) {
                    add(vec![Step::Nested {
                        steps,
                        end: *end,
                        swallowed: *swallowed,
                    }]);
                }
            }
            Step::Sql(act, errors) => {
                add(Vec::new());
                if *errors != Errors::Returned {
                    add(vec![Step::Sql(act, Errors::Returned)]);
                }
            }
            Step::ReadAllColumns(_)
            | Step::Publish { .. }
            | Step::Conflict(_)
            | Step::Guard { .. }
            | Step::FirstRow
            | Step::CutOff { .. }
            | Step::Copy
            | Step::Panic
            | Step::Sleep => add(Vec::new()),
        }
    }
    all
}
