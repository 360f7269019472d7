//! Every order of the steps, with and without a mutant.

use lambda_inbox_model::{Mutant, STEPS, State, Step, check};
use stateright::{Checker, HasDiscoveries, Model, Property, StateRecorder};

const ONE_EFFECT: &str = "at most one effect for each key while it is kept";
const COMMITTED: &str = "what is reported as done, or sent through the outbox, has committed";
const NOT_LOST: &str = "no message is lost";

/// At the same time. There is no limit to how many follow each other.
const DELIVERIES_MAX: u32 = 3;
const REDRIVES_MAX: u32 = 1;
/// The second is that of a copy which comes after the retention.
const EFFECTS_MAX: u32 = 2;

struct Protocol(Option<Mutant>);

impl Model for Protocol {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, steps: &mut Vec<Step>) {
        steps.extend(STEPS.iter().map(|(step, _)| step));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        state.after(step, self.0).filter(|next| next != state)
    }

    fn within_boundary(&self, state: &State) -> bool {
        state.deliveries() <= DELIVERIES_MAX
            && state.redrives() <= REDRIVES_MAX
            && state.effects() <= EFFECTS_MAX
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ONE_EFFECT, |_, it| it.has_one_effect_at_most()),
            Property::<Self>::always(COMMITTED, |_, it| it.has_committed_if_reported()),
            Property::<Self>::always(NOT_LOST, |_, it| it.has_lost_nothing()),
            Property::<Self>::sometimes("all work ends", |_, it| it.is_drained()),
            Property::<Self>::sometimes("a late copy books again", |_, it| it.effects() == 2),
        ]
    }
}

#[test]
fn the_three_sentences_hold_in_every_order_of_the_steps() {
    let search = Protocol(None).checker().spawn_bfs().join();
    search.assert_properties();
    println!("{} states", search.unique_state_count());
}

#[test]
fn each_step_can_happen() {
    let (recorder, states) = StateRecorder::new_with_accessor();
    let search = Protocol(None).checker().target_max_depth(11);
    search.visitor(recorder).spawn_bfs().join();
    let states = states();
    for (step, _) in STEPS {
        let happens = |state: &State| state.after(*step, None).is_some();
        assert!(states.iter().any(happens), "{step:?} never happens");
    }
}

/// The mutant breaks the sentence, and what can be seen of that run is rejected as a history.
fn assert_caught(mutant: Mutant, sentence: &'static str) {
    let broken = HasDiscoveries::AnyOf([sentence].into());
    let search = Protocol(Some(mutant)).checker().finish_when(broken);
    let run = search.spawn_bfs().join().assert_any_discovery(sentence);
    let end = run.last_state().shows();
    let steps = run.into_actions();
    println!("{mutant:?} breaks \"{sentence}\": {steps:?}");
    let seen = steps.into_iter().filter_map(Step::event).chain(end);
    assert!(check(seen.map(|event| ((), event))).is_err());
}

#[test]
fn acknowledge_before_commit_is_caught() {
    assert_caught(Mutant::AcknowledgeBeforeCommit, COMMITTED);
}

#[test]
fn no_proof_before_commit_is_caught() {
    assert_caught(Mutant::NoProofBeforeCommit, COMMITTED);
}

#[test]
fn a_commit_reported_before_its_flush_is_caught() {
    assert_caught(Mutant::OwnCommitReportedBeforeFlush, COMMITTED);
}

#[test]
fn a_duplicate_reported_without_a_flush_is_caught() {
    assert_caught(Mutant::DuplicateReportedWithoutFlush, COMMITTED);
}

#[test]
fn a_confirmation_that_does_not_read_the_key_is_caught() {
    assert_caught(Mutant::ConfirmWithoutReading, COMMITTED);
}

#[test]
fn an_outbox_row_sent_before_it_is_on_disk_is_caught() {
    assert_caught(Mutant::OutboxRowSentBeforeFlush, COMMITTED);
}

#[test]
fn keys_pruned_too_early_is_caught() {
    assert_caught(Mutant::KeysPrunedTooEarly, ONE_EFFECT);
}

#[test]
fn an_outbox_row_marked_before_it_is_sent_is_caught() {
    assert_caught(Mutant::OutboxRowMarkedBeforeSent, NOT_LOST);
}

#[test]
fn a_redrive_that_deletes_before_it_sends_is_caught() {
    assert_caught(Mutant::RedriveDeletesBeforeSending, NOT_LOST);
}

#[test]
fn a_redrive_that_deletes_without_a_flush_is_caught() {
    assert_caught(Mutant::RedriveDeletesWithoutFlush, NOT_LOST);
}
