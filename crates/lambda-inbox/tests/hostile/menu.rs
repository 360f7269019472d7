//! What the run was asked for, by environment variables that `scripts/dev/hostile` sets.

use crate::act::ACTS;
use lambda_inbox_testkit::source::Source;
use std::env;
use std::time::Duration;

/// Steps that are no SQL text. The names of the others are in [`ACTS`].
const STEPS: [&str; 21] = [
    "anyhow",
    "cancelled",
    "changing-table",
    "conflict",
    "copy",
    "cut-off",
    "dropped",
    "error",
    "first-row",
    "forget",
    "forgotten",
    "guard-dropped",
    "guard-released",
    "nested",
    "nested-swallowed",
    "panic",
    "poll",
    "publish",
    "sleep",
    "swallowed",
    "transparent",
];

pub(crate) const KINDS: [&str; 4] = ["per-message", "fifo", "bulk", "statement"];

/// What the generator may choose from.
#[derive(Clone, Debug, Default)]
pub(crate) struct Menu {
    only: Vec<String>,
    without: Vec<String>,
    kinds: Vec<String>,
    /// `None` leaves it to chance.
    pub(crate) one_flush: Option<bool>,
    /// Whether the releases are bad, in place of single messages.
    pub(crate) bad_releases: bool,
}

pub(crate) struct Arguments {
    pub(crate) menu: Menu,
    /// `None` is SQS. If this is empty, the test has nothing to do.
    pub(crate) sources: Vec<Option<Source>>,
    /// Runs this one case.
    pub(crate) seed: Option<u64>,
    pub(crate) budget: Budget,
    /// When the test must be over, counted from its start: a failing case is made shorter until then.
    pub(crate) end: Duration,
}

/// How much work one generator does.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    /// `.ci/run` runs the seeds from 1 to this number.
    pub(crate) fixed_seeds: u64,
    /// `make hostile` starts new cases for this long, unless it has the option `--minutes`.
    pub(crate) search_seconds: u64,
}

impl Budget {
    pub(crate) fn search_time(self) -> Duration {
        let chosen = number("minutes").map(|minutes| minutes * 60);
        Duration::from_secs(chosen.unwrap_or(self.search_seconds))
    }
}

const ON_SQS: Budget = Budget {
    fixed_seeds: 48,
    search_seconds: 40,
};

/// The other sources share this budget.
const ON_OTHER_SOURCES: Budget = Budget {
    fixed_seeds: 10,
    search_seconds: 4,
};

/// The test runner stops a test after three minutes.
const END: Duration = Duration::from_secs(150);

/// How long a case is made shorter if nobody waits for other tests.
const SHRINK_TIME: Duration = Duration::from_secs(300);

impl Arguments {
    /// For the test of SQS, or for that of the other sources.
    pub(crate) fn from_env(of_sqs: bool) -> Self {
        let steps: Vec<&str> = ACTS.iter().map(|act| act.name).chain(STEPS).collect();
        let seed = number("seed");
        let all = Source::ALL.iter().copied().map(Some).chain([None]);
        let name = |source: Option<Source>| source.map_or("sqs", Source::name);
        let chosen = names("source", &all.clone().map(name).collect::<Vec<_>>());
        let is_chosen = |source: &Option<Source>| match chosen.is_empty() {
            true => seed.is_none() || source.is_none(),
            false => chosen.iter().any(|it| it == name(*source)),
        };
        let sources = all
            .filter(|it| it.is_none() == of_sqs)
            .filter(is_chosen)
            .collect();
        let budget = if of_sqs { ON_SQS } else { ON_OTHER_SOURCES };
        // As a part of `make test-all` it must end before the test runner stops it.
        let end = if is_search() {
            budget.search_time() + SHRINK_TIME
        } else {
            END
        };
        Self {
            menu: Menu {
                only: names("only", &steps),
                without: names("without", &steps),
                kinds: names("kinds", &KINDS),
                one_flush: text("one_flush").map(|text| text == "on"),
                bad_releases: false,
            },
            sources,
            seed,
            budget,
            end,
        }
    }
}

impl Menu {
    pub(crate) fn has(&self, step: &str) -> bool {
        let named = |names: &[String]| names.iter().any(|name| name == step);
        (self.only.is_empty() || named(&self.only)) && !named(&self.without)
    }

    pub(crate) fn has_kind(&self, kind: &str) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind)
    }

    /// The arguments that make the same menu again.
    pub(crate) fn arguments(&self) -> String {
        let one_flush = self.one_flush.map(|on| if on { "on" } else { "off" });
        let one_flush = Vec::from_iter(one_flush.map(str::to_owned));
        [
            ("one-flush", &one_flush),
            ("only", &self.only),
            ("without", &self.without),
            ("kinds", &self.kinds),
        ]
        .iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(name, names)| format!(" --{name} {}", names.join(",")))
        .chain(self.bad_releases.then(|| " --bad-releases".to_owned()))
        .collect()
    }
}

fn names(option: &str, known: &[&str]) -> Vec<String> {
    let text = text(option).unwrap_or_default();
    let names = text.split(',').filter(|name| !name.is_empty());
    let names: Vec<String> = names.map(str::to_owned).collect();
    for name in &names {
        assert!(
            known.contains(&name.as_str()),
            "--{option}: there is no `{name}`, only {}",
            known.join(", ")
        );
    }
    names
}

/// Whether `make hostile` has started this run, as opposed to `make test-all`.
pub(crate) fn is_search() -> bool {
    text("search").is_some()
}

pub(crate) fn number(option: &str) -> Option<u64> {
    let text = text(option)?;
    let number = text.parse().ok();
    assert!(
        number.is_some(),
        "--{option}: `{text}` is not a whole number"
    );
    number
}

fn text(option: &str) -> Option<String> {
    let variable = format!("HOSTILE_{}", option.to_uppercase());
    env::var(variable).ok().filter(|text| !text.is_empty())
}
