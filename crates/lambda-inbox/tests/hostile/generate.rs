//! Random cases. The same seed, source and menu always give the same case.

use crate::case::{BadReleases, Case, Kind, Sent};
use crate::menu::Menu;
use crate::program::{End, Program, Step, any as any_step};
use crate::steps::{sql, steps};
use lambda_inbox_testkit::source::Source;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::{Union, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

/// A message that hangs uses up to half of the time that is left. More than one of them in a set, or more
/// than two in a queue, leave too little for the others by themselves, which no inbox can help.
const HANGING_MAX: usize = 2;
const HANGING_MAX_IN_A_SET: usize = 1;

pub(crate) fn case(seed: u64, source: Option<Source>, menu: &Menu) -> Case {
    Case {
        source,
        ..sample(seed, cases(menu))
    }
}

/// The same function, but with good messages and bad releases.
pub(crate) fn with_bad_releases(seed: u64, source: Option<Source>, menu: &Menu) -> Case {
    let groups = (1..10_u8).prop_flat_map(|count| vec(0..count, 20..30));
    let (groups, lack_a_column, invocations) = sample(!seed, (groups, any::<bool>(), 3..40_u32));
    let good = |group| Sent {
        group,
        program: Program {
            steps: vec![Step::Effect],
            receives: u32::MAX,
        },
    };
    Case {
        bad_releases: Some(BadReleases {
            lack_a_column,
            invocations,
        }),
        messages: groups.into_iter().map(good).collect(),
        ..case(seed, source, menu)
    }
}

pub(crate) fn sample<S: Strategy>(seed: u64, strategy: S) -> S::Value {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    strategy.new_tree(&mut runner).unwrap().current()
}

fn cases(menu: &Menu) -> impl Strategy<Value = Case> {
    let kinds = [
        ("per-message", Kind::PerMessage { fifo: false }),
        ("fifo", Kind::PerMessage { fifo: true }),
        ("bulk", Kind::Bulk { names: false }),
        ("bulk", Kind::Bulk { names: true }),
        ("statement", Kind::Statement),
    ];
    let kinds = kinds.into_iter().filter(|(name, _)| menu.has_kind(name));
    Union::new(kinds.map(|(_, kind)| cases_of(kind, menu)))
}

fn cases_of(kind: Kind, menu: &Menu) -> BoxedStrategy<Case> {
    let may_publish = menu.has("publish") && kind != Kind::Statement;
    let chosen_flush = menu.one_flush;
    let may_forget = menu.has("forget");
    let message = (0..3_u8, programs(kind, menu));
    let message = message.prop_map(|(group, program)| Sent { group, program });
    (
        vec(message, 2..12),
        1..=3_usize,
        1..=10_usize,
        any::<[bool; 4]>(),
        any::<u64>(),
    )
        .prop_map(
            move |(
                mut messages,
                connections,
                batch_size,
                [duplicates, publishes, forgets, one_flush],
                queue_seed,
            )| {
                limit_hanging(kind, &mut messages);
                let handlers = match kind {
                    Kind::Bulk { .. } => messages.len(),
                    Kind::PerMessage { .. } | Kind::Statement => 1,
                };
                for handler in messages.chunks_mut(handlers) {
                    forget_nothing(handler);
                    stay_read_only(handler);
                }
                Case {
                    source: None,
                    bad_releases: None,
                    kind,
                    connections,
                    batch_size,
                    duplicates,
                    publishes: publishes && may_publish,
                    forgets: forgets && may_forget,
                    one_flush: chosen_flush.unwrap_or(one_flush),
                    messages,
                    queue_seed,
                }
            },
        )
        .boxed()
}

fn limit_hanging(kind: Kind, messages: &mut [Sent]) {
    let max = match kind {
        Kind::PerMessage { .. } => HANGING_MAX,
        Kind::Bulk { .. } | Kind::Statement => HANGING_MAX_IN_A_SET,
    };
    let hanging = messages.iter_mut().filter(|sent| sent.program.hangs());
    for sent in hanging.skip(max) {
        sent.program.steps = vec![Step::Effect];
    }
}

/// If a `begin()` fails or is cancelled, sqlx also undoes the nested transaction around it. If that one was forgotten, its
/// work is gone and nobody can see it. The inbox promises nothing to a handler that does not end its nested transactions.
/// So a handler forgets one only if all its later ones begin.
fn forget_nothing(handler: &mut [Sent]) {
    if handler
        .iter()
        .any(|sent| any_step(&sent.program.steps, &Step::may_not_begin))
    {
        handler
            .iter_mut()
            .for_each(|sent| drop_forgotten(&mut sent.program.steps));
    }
}

/// A handler that ends the inbox's transaction and then runs `RESET ALL` makes its session writable again, so its next write
/// commits by itself. `Handler` documents that limit, and no generated handler does both.
fn stay_read_only(handler: &mut [Sent]) {
    if handler
        .iter()
        .any(|sent| any_step(&sent.program.steps, &Step::ends_the_transaction))
    {
        for sent in handler {
            remove(&mut sent.program.steps, &Step::resets_settings);
        }
    }
}

fn drop_forgotten(steps: &mut [Step]) {
    for step in steps {
        if let Step::Nested { steps, end, .. } = step {
            drop_forgotten(steps);
            if *end == End::Forget {
                *end = End::Drop;
            }
        }
    }
}

fn programs(kind: Kind, menu: &Menu) -> BoxedStrategy<Program> {
    let steps = match kind {
        Kind::Statement => Union::new_weighted(sql(menu, true)).boxed(),
        Kind::PerMessage { .. } | Kind::Bulk { .. } => steps(menu),
    };
    let receives = prop_oneof![3 => Just(u32::MAX), 1 => 1..4_u32];
    let hostile = (vec(steps, 1..5), 0..12_usize, receives);
    let hostile = hostile.prop_map(|(mut steps, place, receives)| {
        // A lock that is held while its owner hangs may stop whoever wants it too, inbox or not.
        if any_step(&steps, &Step::hangs) {
            remove(&mut steps, &Step::locks);
        }
        if !store_effect(&mut steps, &mut place.clone()) {
            steps.push(Step::Effect);
        }
        Program { steps, receives }
    });
    let plain = Just(Program {
        steps: vec![Step::Effect],
        receives: u32::MAX,
    });
    prop_oneof![1 => plain, 1 => hostile].boxed()
}

fn remove(steps: &mut Vec<Step>, is: &dyn Fn(&Step) -> bool) {
    steps.retain(|step| !is(step));
    for step in steps {
        if let Step::Nested { steps, .. } = step {
            remove(steps, is);
        }
    }
}

/// Puts the effect at one of the places where it is committed together with the message.
fn store_effect(steps: &mut Vec<Step>, place: &mut usize) -> bool {
    if *place <= steps.len() {
        steps.insert(*place, Step::Effect);
        return true;
    }
    *place -= steps.len() + 1;
    let mut committed = steps.iter_mut().filter_map(Step::committed);
    committed.any(|steps| store_effect(steps, place))
}
