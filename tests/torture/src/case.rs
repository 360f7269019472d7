//! What a storm is asked to do, and which of its faults have struck.

use crate::faults::{Fault, Plant};
use crate::lock::lock;
use crate::name::name;
use crate::world::World;
use crate::world::language::Language;
use crate::world::pooler::Pooling;
use anyhow::Result;
use clap::ValueEnum;
use lambda_inbox_testkit::source::Source;
use std::fmt;

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) seed: u64,
    pub(crate) language: Language,
    pub(crate) messages: u32,
    pub(crate) faults: Vec<Fault>,
    pub(crate) plant: Option<Plant>,
    pub(crate) pooler: Option<Pooling>,
    /// Empty for SQS.
    pub(crate) sources: Vec<Source>,
}

/// The command that runs the case.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "scripts/dev/torture storm --seed {} --messages {}",
            self.seed, self.messages
        )?;
        if self.language != Language::Rust {
            write!(f, " --language {}", name(self.language))?;
        }
        if let Some(pooler) = self.pooler {
            write!(f, " --pooler {}", name(pooler))?;
        }
        if !self.sources.is_empty() {
            let names: Vec<_> = self.sources.iter().map(|it| it.name()).collect();
            write!(f, " --source {}", names.join(","))?;
        }
        let all = Fault::all(self.sources.is_empty()).into_iter();
        let all = all.filter(|it| self.language.can_have(*it));
        let (only, without): (Vec<_>, Vec<_>) = all.partition(|it| self.faults.contains(it));
        let (option, faults) = if (1..without.len()).contains(&only.len()) {
            ("only", only)
        } else {
            ("without", without)
        };
        if !faults.is_empty() {
            let names: Vec<_> = faults.into_iter().map(name).collect();
            write!(f, " --{option} {}", names.join(","))?;
        }
        self.plant
            .map_or(Ok(()), |it| write!(f, " --plant {}", name(it)))
    }
}

/// A fault that has not struck yet.
pub(crate) fn missing(world: &World, faults: &[Fault]) -> Result<Option<Fault>> {
    let stderr = world.stderr()?;
    for fault in [
        Fault::HandlerFails,
        Fault::HandlerHangs,
        Fault::HandlerDeadlocks,
    ] {
        let count = stderr.matches(&name(fault)).count() as u64;
        lock(&world.faults.struck)
            .entry(fault)
            .and_modify(|it| *it = count);
    }
    // If no send fails, consumers may leave nothing to the relay.
    let must_strike = |it| it != Fault::Relay || world.faults.has(Fault::SqsEntryFails);
    Ok(faults
        .iter()
        .copied()
        .find(|it| world.faults.is_missing(*it) && must_strike(*it)))
}

pub(crate) fn print_faults(world: &World) {
    for (fault, count) in lock(&world.faults.struck).iter() {
        let what = fault
            .to_possible_value()
            .and_then(|it| it.get_help().cloned());
        println!(
            "  {:<18}{count:>7}  {}",
            name(*fault),
            what.unwrap_or_default()
        );
    }
}
