//! Random handlers that return their writes, on DynamoDB. Each message has one effect, which commits with its key and in
//! its group's order, and no handler harms another message.

mod handler;
mod judge;
mod play;

use self::play::{Plant, play};
use crate::finding::{Finding, Rule};
use crate::generate::sample;
use crate::menu::Budget;
use crate::plain::case::{self, Case, Sent, Spoiler, Step};
use crate::plain::{Store, hunt};
use crate::silence_the_log;
use lambda_inbox_testkit::dynamodb::TestDynamoDb;
use proptest::sample::select;

#[tokio::test]
async fn whatever_a_handler_returns_each_message_has_one_effect_and_no_other_is_harmed() {
    let server = TestDynamoDb::start().await.unwrap();
    hunt(async || &server);
}

#[tokio::test]
async fn each_judgement_finds_its_planted_fault() {
    silence_the_log();
    let server = TestDynamoDb::start().await.unwrap();
    let sent = |group, step| Sent {
        group,
        copies: 0,
        steps: vec![Step::Effect, step],
        hostile_runs: 1,
    };
    let mut messages = vec![
        sent(1, Step::Yield),
        sent(0, Step::Return(Spoiler::SameItem)),
        sent(0, Step::Yield),
    ];
    messages[0].copies = 1;
    let case = Case {
        fifo: true,
        concurrency: 1,
        batch_size: 1,
        duplicates: false,
        twin: None,
        messages,
    };
    // Seed 0 has no random faults. With seed 1, a good message may come back.
    for (plant, seed, rule) in [
        (Plant::IgnoresCancellations, 0, Rule::Lost),
        (Plant::ForgetsKeys, 0, Rule::Doubled),
        (Plant::WritesOutside, 0, Rule::Keys),
        (Plant::SendsTheFirstWrite, 0, Rule::Torn),
        (Plant::IgnoresGroups, 0, Rule::Order),
        (Plant::RefusesAll, 0, Rule::Harmed),
        (Plant::RefusesAll, 1, Rule::DeadLetter),
    ] {
        let finding = play(&server, &case, seed, 30, Some(plant)).await.err();
        assert_eq!(finding.map(|it| it.rule), Some(rule), "{plant:?}");
    }
}

impl Store for &TestDynamoDb {
    const NAME: &'static str = "dynamodb";
    const AT_ONCE: usize = 4;
    const BUDGET: Budget = Budget {
        fixed_seeds: 4,
        search_seconds: 6,
    };

    fn generate(seed: u64) -> Case {
        use Spoiler::*;
        let mut case = case::generate(seed);
        let all = &[
            FalseCondition,
            SameItem,
            TooMany,
            MissingTable,
            EmptyWrite,
            DeleteOfItsKey,
        ];
        let spoiler = proptest::option::weighted(0.2, select(&all[..]));
        let spoilers = sample(!seed, vec![spoiler; case.messages.len()]);
        for (sent, spoiler) in case.messages.iter_mut().zip(spoilers) {
            sent.steps.extend(spoiler.map(Step::Return));
        }
        case
    }

    async fn play(&self, case: &Case, seed: u64, patience: u32) -> Result<(), Finding> {
        // The emulator is far slower than Redis.
        play(self, case, seed, 2 * patience, None).await
    }
}
