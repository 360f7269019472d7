//! Most steps cannot be seen from outside. So we keep all states that a key may be in, and each event rules some out. If none
//! is left, the programs did something that the model cannot do.

use crate::event::Event;
use crate::state::State;
use crate::step::STEPS;
use std::collections::HashMap;
use std::hash::Hash;

/// All states that a key may be in after its events so far.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Guess(usize);

/// The runs of the model, as far as they were needed. Most keys have similar histories, so each answer is kept.
#[derive(Default)]
pub(crate) struct Runs {
    states: Numbered<State>,
    /// For each state: what is seen of each possible step, and the state after it.
    ways: HashMap<usize, Vec<(Option<Event>, usize)>>,
    guesses: Numbered<Vec<usize>>,
    answers: HashMap<(Guess, Event), Guess>,
}

impl Runs {
    pub(crate) fn start(&mut self) -> Guess {
        let start = self.states.number(State::default());
        self.with_unseen_steps(vec![start])
    }

    /// `None` if the event can happen in no state of the guess.
    pub(crate) fn after(&mut self, guess: Guess, event: Event) -> Option<Guess> {
        if let Some(answer) = self.answers.get(&(guess, event)) {
            return Some(*answer);
        }
        let mut states = Vec::new();
        for state in self.guesses.all[guess.0].clone() {
            let ways = self.ways(state).iter();
            states.extend(ways.filter_map(|(seen, next)| (*seen == Some(event)).then_some(*next)));
        }
        if states.is_empty() {
            return None;
        }
        let answer = self.with_unseen_steps(states);
        self.answers.insert((guess, event), answer);
        Some(answer)
    }

    fn with_unseen_steps(&mut self, mut open: Vec<usize>) -> Guess {
        let (mut states, mut is_reached) = (Vec::new(), Vec::new());
        while let Some(state) = open.pop() {
            if state >= is_reached.len() {
                is_reached.resize(state + 1, false);
            }
            if std::mem::replace(&mut is_reached[state], true) {
                continue;
            }
            states.push(state);
            for (seen, next) in self.ways(state) {
                if matches!(seen, None | Some(Event::DeadLettered)) {
                    open.push(*next);
                }
            }
        }
        states.sort_unstable();
        Guess(self.guesses.number(states))
    }

    fn ways(&mut self, number: usize) -> &[(Option<Event>, usize)] {
        self.ways.entry(number).or_insert_with(|| {
            let state = self.states.all[number];
            let steps = STEPS.iter().filter_map(|(step, _)| {
                Some((step.event(), self.states.number(state.after(*step, None)?)))
            });
            let looks = state.shows().map(|event| (Some(event), number));
            steps.chain(looks).collect()
        })
    }
}

/// Gives equal values the same number.
#[derive(Default)]
struct Numbered<T> {
    all: Vec<T>,
    numbers: HashMap<T, usize>,
}

impl<T: Clone + Eq + Hash> Numbered<T> {
    fn number(&mut self, value: T) -> usize {
        *self.numbers.entry(value).or_insert_with_key(|value| {
            self.all.push(value.clone());
            self.all.len() - 1
        })
    }
}
