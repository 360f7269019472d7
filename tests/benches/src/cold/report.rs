//! The functions' figures, as a table and in the summary.

use super::function::Function;
use crate::figures::{Ratio, Summary, median, table};

/// The measurements of one function, by round. [`Samples::rows`] describes them.
#[derive(Clone, Default)]
pub(super) struct Samples {
    pub(super) start_cpu: Vec<f64>,
    pub(super) first_cpu: Vec<f64>,
    pub(super) total_cpu: Vec<f64>,
    pub(super) start_duration: Vec<f64>,
    pub(super) total_duration: Vec<f64>,
    pub(super) round_trips: Vec<f64>,
    pub(super) message_cpu: Vec<f64>,
    pub(super) server_cpu: Vec<f64>,
    pub(super) message_trips: Vec<f64>,
    pub(super) quiet_cpu: Vec<f64>,
    pub(super) quiet_duration: Vec<f64>,
    pub(super) quiet_trips: Vec<f64>,
    pub(super) idle_memory: Vec<f64>,
    pub(super) later_memory: Vec<f64>,
}

impl Samples {
    /// Each series with its label in the table, and its name and unit in the summary.
    #[rustfmt::skip]
    fn rows(self, function: &Function) -> [(&str, &str, &str, Vec<f64>); 16] {
        let size = |bytes: Option<u64>| bytes.iter().map(|&bytes| bytes as f64).collect();
        [
            ("CPU of the start", "cold_start_cpu", "ms", self.start_cpu),
            ("CPU of the first invocation", "cold_first_cpu", "ms", self.first_cpu),
            ("CPU of both", "cold_cpu", "ms", self.total_cpu),
            ("duration of the start", "cold_next", "ms", self.start_duration),
            ("duration of both", "cold_commit_1ms", "ms", self.total_duration),
            ("round trips of both", "cold_round_trips", "count", self.round_trips),
            ("CPU per message", "message_cpu", "ms", self.message_cpu),
            ("Postgres CPU per message", "message_server_cpu", "ms", self.server_cpu),
            ("round trips per message", "message_round_trips", "count", self.message_trips),
            ("CPU of a quiet function's message", "quiet_cpu", "ms", self.quiet_cpu),
            ("duration of that message", "quiet_commit_1ms", "ms", self.quiet_duration),
            ("round trips of that message", "quiet_round_trips", "count", self.quiet_trips),
            ("binary or bundle", "binary_size", "bytes", size(function.size)),
            ("zip", "zip_size", "bytes", size(function.zip_size)),
            ("memory after the start", "idle_memory", "bytes", self.idle_memory),
            ("memory after 10,000 messages", "memory_after_10000", "bytes", self.later_memory),
        ]
    }
}

/// The first function is the one written by hand.
pub(super) fn print(functions: &[Function], samples: &[Samples], summary: &mut Summary) {
    let mut header = vec!["medians, and × the first (min–max)"];
    let mut columns = Vec::new();
    for (function, samples) in functions.iter().zip(samples) {
        header.push(function.name);
        columns.push(samples.clone().rows(function));
    }
    let mut table = table(header);
    for (row, (label, metric, unit, bare)) in columns[0].iter().enumerate() {
        if bare.is_empty() {
            continue;
        }
        let mut cells = vec![label.to_string()];
        for (&Function { name, .. }, column) in functions.iter().zip(&columns) {
            let (.., series) = &column[row];
            let (value, ratio) = (median(series), Ratio::of(series, bare));
            summary.add(format!("{metric}_{unit}_{name}"), value);
            if let Some(suffix) = name.strip_prefix("payments") {
                summary.add(format!("{metric}_ratio{suffix}"), ratio.median());
            }
            let mut cell = match *unit {
                "bytes" => format!("{:.2} MB", value / 1e6),
                "count" => format!("{value:.1}"),
                _ => format!("{value:.2} {unit}"),
            };
            if name != functions[0].name && *unit != "count" {
                cell = format!("{cell} × {ratio}");
            }
            cells.push(cell);
        }
        table.add_row(cells);
    }
    println!("{table}");
}
