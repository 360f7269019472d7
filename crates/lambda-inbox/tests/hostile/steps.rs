//! Random steps, of those that the menu has.

use crate::act::{ACTS, ERROR};
use crate::menu::Menu;
use crate::program::{End, Errors, Step};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::Union;

type Weighted = Vec<(u32, BoxedStrategy<Step>)>;

pub(crate) fn steps(menu: &Menu) -> BoxedStrategy<Step> {
    let mut flat = sql(menu, false);
    let errors = || errors(menu);
    let mut add = |name, step: BoxedStrategy<Step>| {
        flat.extend(menu.has(name).then_some((2, step)));
    };
    add(
        "changing-table",
        errors().prop_map(Step::ReadAllColumns).boxed(),
    );
    add("conflict", errors().prop_map(Step::Conflict).boxed());
    add(
        "guard-released",
        Just(Step::Guard { released: true }).boxed(),
    );
    add(
        "guard-dropped",
        Just(Step::Guard { released: false }).boxed(),
    );
    add("first-row", Just(Step::FirstRow).boxed());
    let cut_off = (0..8_u64).prop_map(|milliseconds| Step::CutOff { milliseconds });
    add("cut-off", cut_off.boxed());
    add("copy", Just(Step::Copy).boxed());
    add("panic", Just(Step::Panic).boxed());
    add("sleep", Just(Step::Sleep).boxed());
    let publish = (0..3_u8).prop_map(|group| Step::Publish { group });
    flat.extend(menu.has("publish").then(|| (12, publish.boxed())));
    let flat = Union::new_weighted(flat);
    if !menu.has("nested") {
        return flat.boxed();
    }
    let ends = ends(menu);
    let swallowed = if menu.has("nested-swallowed") {
        0.2
    } else {
        0.0
    };
    flat.prop_recursive(2, 6, 3, move |inner| {
        let nested = (
            vec(inner.clone(), 0..3),
            ends.clone(),
            prop::bool::weighted(swallowed),
        );
        let nested = nested.prop_map(|(steps, end, swallowed)| Step::Nested {
            steps,
            end,
            swallowed,
        });
        prop_oneof![2 => inner, 1 => nested]
    })
    .boxed()
}

/// SQL texts. Never empty: reading harms nobody.
pub(crate) fn sql(menu: &Menu, in_trigger: bool) -> Weighted {
    let acts = ACTS.iter().chain([&ERROR]);
    let acts = acts.filter(|act| act.name == "read" || menu.has(act.name));
    let acts = acts.filter(|act| act.in_trigger || !in_trigger);
    let step = |act| errors(menu).prop_map(move |errors| Step::Sql(act, errors));
    acts.map(|act| (1, step(act).boxed())).collect()
}

fn errors(menu: &Menu) -> BoxedStrategy<Errors> {
    let all = [
        ("transparent", Errors::Transparent),
        ("anyhow", Errors::Anyhow),
        ("anyhow", Errors::AnyhowContext),
        ("swallowed", Errors::Swallowed),
    ];
    let chosen = all.into_iter().filter(|(name, _)| menu.has(name));
    let chosen = chosen.map(|(_, errors)| errors);
    proptest::sample::select(chosen.chain([Errors::Returned]).collect::<Vec<_>>()).boxed()
}

fn ends(menu: &Menu) -> BoxedStrategy<End> {
    let mut ends = vec![
        (3, Just(End::Commit).boxed()),
        (3, Just(End::Rollback).boxed()),
        (2, Just(End::Ours).boxed()),
    ];
    let cancel = (0..8_u64).prop_map(|milliseconds| End::Cancel { milliseconds });
    let cancel = prop_oneof![3 => cancel, 1 => Just(End::CancelCommit)];
    ends.extend(menu.has("dropped").then(|| (1, Just(End::Drop).boxed())));
    ends.extend(
        menu.has("forgotten")
            .then(|| (1, Just(End::Forget).boxed())),
    );
    ends.extend(menu.has("cancelled").then(|| (1, cancel.boxed())));
    let cancel_ours = (0..10_u8).prop_map(|waits| End::CancelOurs { waits });
    ends.extend(menu.has("cancelled").then(|| (3, cancel_ours.boxed())));
    Union::new_weighted(ends).boxed()
}
