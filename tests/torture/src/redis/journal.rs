//! Judges the journal. A line has a word, a message's number, a process and a run of that process.
//!
//! Handlers write `begin`, `effect` and `end`. Whoever learns that a message is marked or reported as done writes `done`.

use crate::findings::{Findings, Rule};
use anyhow::{Result, bail};
use std::collections::{HashMap, HashSet};

#[derive(Default)]
pub(crate) struct Journal {
    pub(crate) findings: Findings,
    lines: HashMap<String, usize>,
    /// For each effect that was repeated: its message, and the process that had it before.
    repeats: Vec<(usize, u32)>,
    killed: HashSet<u32>,
    /// Processes that ended without our kill, such as by a timeout.
    ended: HashSet<u32>,
    /// Messages whose process has said that Redis did not confirm the mark.
    unconfirmed: HashSet<(usize, u32)>,
    /// The most handlers that one process ran at once.
    at_once: usize,
}

#[derive(Clone, Default)]
struct Message {
    /// The process and the run that began last.
    run: Option<(u32, u32)>,
    /// The process that had the last effect.
    effect: Option<u32>,
    is_done: bool,
}

impl Journal {
    /// `groups` has each message's FIFO group.
    pub(crate) fn read(text: &str, groups: &[Option<usize>]) -> Result<Self> {
        let (mut journal, mut messages) = (Self::default(), vec![Message::default(); groups.len()]);
        let (mut running, mut last_of_group) = (HashMap::<u32, usize>::new(), HashMap::new());
        for line in text.lines() {
            let [word, number, pid, run] = line.split(' ').collect::<Vec<_>>()[..] else {
                bail!("the journal has the line `{line}`");
            };
            let (number, pid, run): (usize, u32, u32) =
                (number.parse()?, pid.parse()?, run.parse()?);
            let message = &mut messages[number];
            let mut find =
                |rule, what: &str| journal.findings.add(rule, format!("{number} {what}"));
            *journal.lines.entry(word.into()).or_default() += 1;
            match word {
                "begin" => {
                    if message.is_done {
                        find(Rule::Doubled, "began after it was done");
                    }
                    message.run = Some((pid, run));
                    let running = running.entry(pid).or_default();
                    *running += 1;
                    journal.at_once = journal.at_once.max(*running);
                }
                "effect" => {
                    let last = groups[number].and_then(|it| last_of_group.insert(it, number));
                    if let Some(last) = last.filter(|it| *it > number) {
                        find(Rule::OutOfOrder, &format!("had its effect after {last}"));
                    }
                    let before = message.effect.replace(pid);
                    journal.repeats.extend(before.map(|pid| (number, pid)));
                }
                "end" => {
                    if message.run != Some((pid, run)) {
                        find(Rule::Overlap, "began again while it ran");
                    }
                    running.entry(pid).and_modify(|it| *it -= 1);
                }
                "done" => {
                    if !message.is_done && message.effect.is_none() {
                        find(Rule::Lost, "was done before it had its effect");
                    }
                    message.is_done = true;
                }
                "killed" => _ = journal.killed.insert(pid),
                "ended" => _ = journal.ended.insert(pid),
                "unconfirmed" => _ = journal.unconfirmed.insert((number, pid)),
                _ => {}
            }
        }
        for (number, message) in messages.iter().enumerate() {
            if message.effect.is_none() && !message.is_done {
                let text = format!("{number} never had its effect");
                journal.findings.add(Rule::Lost, text);
            }
        }
        Ok(journal)
    }

    pub(super) fn lines(&self, word: &str) -> usize {
        self.lines.get(word).copied().unwrap_or_default()
    }

    /// All repeats count against the kills, whatever their cause. And each must have a cause: its process has ended, which
    /// explains no more than it ran at once, or has said that the mark is not confirmed.
    pub(super) fn judge_repeats(&mut self, kills: usize, concurrency: usize) {
        let (repeats, at_once) = (self.repeats.len(), self.at_once);
        let mut find = |text| self.findings.add(Rule::Repeats, text);
        let bound = kills * at_once;
        if repeats > bound {
            find(format!(
                "{repeats} effects were repeated, not {bound} at most"
            ));
        }
        if at_once > concurrency {
            find(format!(
                "a process ran {at_once} at once, not {concurrency}"
            ));
        }
        let (mut of_process, mut by_kills) = (HashMap::<u32, usize>::new(), 0);
        let confirmed = self.repeats.iter();
        for (number, pid) in confirmed.filter(|it| !self.unconfirmed.contains(it)) {
            let count = of_process.entry(*pid).or_default();
            *count += 1;
            if !self.killed.contains(pid) && !self.ended.contains(pid) {
                find(format!("{number} had its effect again without a kill"));
            } else if *count > at_once {
                find(format!("the end of process {pid} repeated {count} effects"));
            }
            by_kills += usize::from(self.killed.contains(pid));
        }
        let messages: HashSet<_> = self.repeats.iter().map(|it| it.0).collect();
        println!(
            "  {} messages had their effect again, {repeats} times in all; allowed: {kills} kills x {at_once} at once = {bound}",
            messages.len()
        );
        println!(
            "  of these, {by_kills} after a kill and {} otherwise; one process left at most {} to repeat; {} marks were not confirmed",
            repeats - by_kills,
            of_process.values().max().unwrap_or(&0),
            self.unconfirmed.len()
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two messages of one group, of which the second runs last. One kill is allowed for.
    fn broken(lines: &str) -> Vec<Rule> {
        let text = format!("{lines}, begin 1 9 0, effect 1 9 0, end 1 9 0").replace(", ", "\n");
        let mut journal = Journal::read(&text, &[Some(0); 2]).unwrap();
        journal.judge_repeats(1, 1);
        journal.findings.0.into_keys().collect()
    }

    #[test]
    fn only_a_kill_before_the_mark_may_repeat_a_message() {
        let twice = |between| {
            broken(&format!(
                "begin 0 1 0, effect 0 1 0, {between}, begin 0 2 0, effect 0 2 0"
            ))
        };
        assert_eq!(twice("killed 0 1 0"), []);
        assert_eq!(twice("end 0 1 0"), [Rule::Repeats]);
        assert_eq!(twice("killed 0 1 0, done 0 0 0"), [Rule::Doubled]);
    }

    #[test]
    fn loss_and_overlap_are_each_noticed() {
        assert_eq!(broken("begin 0 1 0, end 0 1 0"), [Rule::Lost]);
        assert_eq!(broken("done 0 1 0, effect 0 1 0"), [Rule::Lost]);
        let overlap = "begin 0 1 0, begin 0 2 0, end 0 1 0, effect 0 2 0";
        assert_eq!(broken(overlap), [Rule::Overlap]);
    }
}
