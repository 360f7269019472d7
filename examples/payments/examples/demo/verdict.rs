//! Checks whether every payment was processed exactly once, and formats the statistics and the
//! result.

use std::fmt;

use comfy_table::presets::UTF8_BORDERS_ONLY;
use comfy_table::{CellAlignment, Table};
use lambda_inbox_testkit::queue::Stats;

use crate::poller::Polled;
use crate::run::{Counts, Run};
use crate::scenario::Scenario;

const CRASHES: &str = "crashes (SIGKILL in mid-batch)";

/// A row of the results table: a label, a count, and the source of that count.
type Row = (&'static str, u64, &'static str);

#[derive(Debug)]
pub(crate) struct Verdict<'a> {
    scenario: &'a Scenario,
    run: &'a Run,
    effects: i64,
    processed_more_than_once: usize,
    not_processed: usize,
    wrong_balances: usize,
    total_unchanged: bool,
}

impl<'a> Verdict<'a> {
    /// Compares the ledger with the payments that were sent.
    pub(crate) fn new(scenario: &'a Scenario, run: &'a Run) -> Self {
        let ledger = &run.ledger;
        let expected = scenario.balances();
        let accounts = expected.keys().chain(ledger.balances.keys());
        let mut wrong: Vec<&String> = accounts
            .filter(|account| expected.get(*account) != ledger.balances.get(*account))
            .collect();
        wrong.sort();
        wrong.dedup();
        let is_processed = |id: &String| ledger.bookings.contains_key(id);
        Self {
            scenario,
            run,
            effects: ledger.bookings.values().sum(),
            processed_more_than_once: ledger.bookings.values().filter(|count| **count > 1).count(),
            not_processed: scenario
                .payments
                .iter()
                .filter(|payment| !is_processed(&payment.id))
                .count(),
            wrong_balances: wrong.len(),
            total_unchanged: expected.values().sum::<i64>()
                == ledger.balances.values().sum::<i64>(),
        }
    }

    /// Returns whether each payment was processed exactly once, nothing else was processed, and the
    /// dead-letter queue or the parked records contain exactly the poison messages.
    pub(crate) fn is_exactly_once(&self) -> bool {
        self.processed_more_than_once == 0
            && self.not_processed == 0
            && self.effects == i64::try_from(self.scenario.payments.len()).unwrap_or(i64::MAX)
            && self.is_balanced()
            && self.is_each_charged_once()
            && self.run.good_dead_letters == 0
            && self.run.poison_dead_letters == self.scenario.poison.len()
    }

    fn is_each_charged_once(&self) -> bool {
        let payments = &self.scenario.payments;
        self.run.cards.as_ref().is_none_or(|books| {
            books.charges.len() == payments.len()
                && payments
                    .iter()
                    .all(|payment| books.charges.get(&payment.id) == Some(&1))
        })
    }

    /// Returns the last part of the result, which is empty unless the function charges cards.
    fn charges_summary(&self) -> String {
        let Some(books) = &self.run.cards else {
            return String::new();
        };
        let charges = books.total_charges();
        match books.charged_more_than_once() {
            0 => format!(", {charges} card charges"),
            count => format!(", {charges} card charges, {count} payments charged more than once"),
        }
    }

    fn is_balanced(&self) -> bool {
        self.wrong_balances == 0 && self.total_unchanged
    }

    fn ledger_summary(&self) -> String {
        if self.is_balanced() {
            return "ledger balanced".to_owned();
        }
        let total_note = if self.total_unchanged {
            ""
        } else {
            ", its total too"
        };
        format!(
            "ledger wrong in {} of {} accounts{total_note}",
            self.wrong_balances,
            self.run.ledger.balances.len()
        )
    }

    fn table(&self) -> Table {
        let run = self.run;
        let mut table = Table::new();
        table.load_style(UTF8_BORDERS_ONLY);
        table.set_header(["", "count", "as told by"]);
        let (counted_by, source_rows) = match &run.counts {
            Counts::Queue(stats) => ("the queue", self.queue_rows(stats)),
            Counts::Broker(polled) => ("the poller", self.broker_rows(polled)),
        };
        let mut rows = vec![
            (
                "good messages",
                self.scenario.payments.len() as u64,
                "the driver",
            ),
            ("their deliveries", run.deliveries, counted_by),
            (
                "duplicates skipped",
                run.duplicates_skipped,
                "the function's log",
            ),
        ];
        rows.extend(source_rows);
        if let Some(faults) = &run.faults {
            rows.extend([
                (
                    "conflicts between transactions",
                    faults.conflicts,
                    "the proxy",
                ),
                (
                    "writes whose answer was lost",
                    faults.lost_answers,
                    "the proxy",
                ),
                ("requests throttled or failed", faults.others, "the proxy"),
            ]);
        }
        if let Some(books) = &run.cards {
            let counts = [
                ("card charges", books.total_charges()),
                ("charges whose answer was lost", books.lost_answers),
                ("searches for a charge", books.searches),
                (
                    "payments charged more than once",
                    books.charged_more_than_once() as u64,
                ),
            ];
            rows.extend(counts.map(|(label, count)| (label, count, "the card provider")));
        }
        rows.push((
            "payments not processed",
            self.not_processed as u64,
            run.store,
        ));
        for (label, count, source) in rows {
            table.add_row([label, &count.to_string(), source]);
        }
        if let Some(column) = table.column_mut(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        table
    }

    fn queue_rows(&self, stats: &Stats) -> Vec<Row> {
        let (good, poison) = self.dead_letters();
        let poison_deliveries = stats.deliveries - self.run.deliveries;
        vec![
            (
                "failures returned, those of poison included",
                stats.failures_returned,
                "the function's responses",
            ),
            ("deliveries of poison", poison_deliveries, "the queue"),
            (CRASHES, stats.crashes, "the queue"),
            ("poison in the dead-letter queue", poison, "the queue"),
            ("good messages in it", good, "the queue"),
        ]
    }

    fn broker_rows(&self, polled: &Polled) -> Vec<Row> {
        let (good, poison) = self.dead_letters();
        let mut rows = vec![
            (
                "failed invocations",
                polled.failed_invocations,
                "the poller",
            ),
            (CRASHES, polled.crashes, "the poller"),
            (
                "acknowledgements lost",
                polled.lost_acknowledgements,
                "the poller",
            ),
        ];
        if polled.rebalances > 0 {
            rows.push(("rebalances", polled.rebalances, "the poller"));
        }
        rows.push(("poison parked", poison, "Postgres"));
        rows.push(("good messages parked", good, "Postgres"));
        rows
    }

    fn dead_letters(&self) -> (u64, u64) {
        (
            self.run.good_dead_letters as u64,
            self.run.poison_dead_letters as u64,
        )
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.table())?;
        let messages = self.scenario.payments.len();
        let deliveries = self.run.deliveries;
        let effects = self.effects;
        let ledger = self.ledger_summary();
        let charges = self.charges_summary();
        if self.is_exactly_once() {
            return write!(
                f,
                "exactly once: yes ({messages} messages, {deliveries} deliveries, \
                 {effects} effects, {ledger}{charges})"
            );
        }
        write!(
            f,
            "exactly once: no ({messages} messages, {deliveries} deliveries, {effects} effects, \
             {} payments booked more than once, {ledger}{charges})",
            self.processed_more_than_once
        )
    }
}
