//! The handlers' figures, as a table for each network and in the summary.

use std::time::Duration;

use super::variants::Variant;
use crate::figures::{Ratio, Summary, median, table};

/// What each simulated network adds to a round trip, half of it each way, and its suffix in the summary.
pub(super) const NETWORKS: [(Duration, &str); 2] =
    [(Duration::from_millis(1), ""), (Duration::ZERO, "_0ms")];

pub(super) struct Row {
    pub(super) variant: &'static Variant,
    pub(super) round_trips: f64,
    /// Messages per second, by network and round.
    pub(super) rates: [Vec<f64>; NETWORKS.len()],
}

pub(super) fn report(rows: &[Row], summary: &mut Summary) {
    for (network, (delay, suffix)) in NETWORKS.into_iter().enumerate() {
        let mut table = table([
            &format!("network {} ms", delay.as_millis()),
            "round trips\nper message",
            "msgs/s",
            "× baseline\n(min–max)",
            "time ÷ limit\n(min–max)",
        ]);
        let rates_of = |name: &str| {
            let row = rows.iter().find(|row| row.variant.name == name)?;
            Some(&row.rates[network])
        };
        for row in rows {
            let (name, rates) = (row.variant.name, &row.rates[network]);
            summary.add(format!("{name}_round_trips"), row.round_trips);
            let mut cell = |figure: &str, ratio: Option<Ratio>| {
                let Some(ratio) = ratio else {
                    return String::new();
                };
                summary.add(format!("{name}{figure}{suffix}"), ratio.median());
                ratio.to_string()
            };
            let faster_than = |other| {
                let theirs = rates_of(other).filter(|_| other != name)?;
                Some(Ratio::of(rates, theirs))
            };
            if name == "per_message_k10" {
                cell("_vs_pgbench_c10", faster_than("pgbench_c10"));
            }
            let limit = row.variant.limit().and_then(rates_of);
            table.add_row([
                name.to_owned(),
                format!("{:.4}", row.round_trips),
                format!("{:.0}", median(rates)),
                cell("", faster_than(row.variant.baseline())),
                cell("_to_limit", limit.map(|limit| Ratio::of(limit, rates))),
            ]);
        }
        println!("{table}");
    }
}

#[cfg(test)]
mod tests {
    use super::super::variants::select;
    use super::*;

    fn summary(name: &str, rates: &[[f64; 2]]) -> serde_json::Value {
        let rows = std::iter::zip(select(&[name.to_owned()]), rates);
        let rows = rows.map(|(variant, rates)| Row {
            variant,
            round_trips: 3.0,
            rates: rates.map(|rate| vec![rate]),
        });
        let mut summary = Summary::default();
        report(&rows.collect::<Vec<_>>(), &mut summary);
        serde_json::json!(summary)
    }

    #[test]
    fn a_variant_is_compared_with_its_own_baseline_at_each_network() {
        let expected = serde_json::json!({
            "baseline_duplicates_round_trips": 3.0,
            "duplicates_10": 8.0,
            "duplicates_10_0ms": 1.2,
            "duplicates_10_round_trips": 3.0,
        });
        let rates = [[100.0, 1000.0], [800.0, 1200.0]];
        assert_eq!(summary("duplicates_10", &rates), expected);
    }

    #[test]
    fn a_variant_that_is_slower_than_its_limit_has_a_ratio_above_one() {
        let found = summary("bulk_1000", &[[1.0, 1.0], [300.0, 400.0], [200.0, 200.0]]);
        assert_eq!(found["bulk_1000_to_limit"], 1.5);
        assert_eq!(found["bulk_1000_to_limit_0ms"], 2.0);
    }
}
