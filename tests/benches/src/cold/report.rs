//! The functions' figures, as a table and in the summary.

use super::build::Function;
use crate::figures::{Ratio, Summary, median, table};

/// What was measured of one function, by round if there are rounds.
#[derive(Clone, Default)]
pub(super) struct Samples {
    /// From the start of the process until it asks for an event.
    pub(super) next: Vec<f64>,
    /// From the start of the process until the response to its first event, of one message.
    pub(super) commit: Vec<f64>,
    pub(super) binary: Vec<f64>,
    pub(super) zip: Vec<f64>,
    pub(super) idle_memory: Vec<f64>,
    pub(super) later_memory: Vec<f64>,
}

impl Samples {
    /// Each series with its name and unit in the summary.
    fn named(&self) -> [(&str, &str, &[f64]); 6] {
        [
            ("cold_next", "ms", &self.next),
            ("cold_commit", "ms", &self.commit),
            ("binary_size", "bytes", &self.binary),
            ("zip_size", "bytes", &self.zip),
            ("idle_memory", "bytes", &self.idle_memory),
            ("memory_after_10000", "bytes", &self.later_memory),
        ]
    }
}

pub(super) fn report(functions: &[Function], samples: &[Samples], summary: &mut Summary) {
    let mut table = table([
        "function",
        "to first /next",
        "to first commit",
        "binary",
        "zip",
        "memory idle",
        "after 10,000",
    ]);
    let bare = samples[0].named().map(|(_, _, series)| series);
    for (&Function { name, .. }, samples) in functions.iter().zip(samples) {
        let mut cells = vec![name.to_owned()];
        for ((metric, unit, series), bare) in samples.named().into_iter().zip(bare) {
            if series.is_empty() {
                cells.push(String::new());
                continue;
            }
            let (value, ratio) = (median(series), Ratio::of(series, bare));
            summary.add(format!("{metric}_{unit}_{name}"), value);
            if name == "payments" {
                summary.add(format!("{metric}_ratio"), ratio.median());
            } else if (name, metric) == ("payments_with_aws", "zip_size") {
                summary.add(format!("{metric}_ratio_with_aws"), ratio.median());
            }
            let value = match unit {
                "bytes" => format!("{:.2} MB", value / 1e6),
                _ => format!("{value:.1} {unit}"),
            };
            cells.push(match name {
                "bare" => value,
                _ => format!("{value}\n× {ratio}"),
            });
        }
        table.add_row(cells);
    }
    println!("cold start and size: medians, and × the function written by hand (min–max)\n{table}");
}
