//! From samples to figures: medians and ratios, in a table for people and a summary for machines.

use std::collections::BTreeMap;
use std::fmt;

use comfy_table::presets::UTF8_BORDERS_ONLY;
use comfy_table::{CellAlignment, Table};

/// The figures of a run by name, to four decimal places.
#[derive(Default, serde::Serialize)]
pub(crate) struct Summary(BTreeMap<String, f64>);

impl Summary {
    pub(crate) fn add(&mut self, name: String, value: f64) {
        self.0.insert(name, (value * 1e4).round() / 1e4);
    }
}

/// Two series compared round by round, because a machine may be slow for a while.
pub(crate) struct Ratio(Vec<f64>);

impl Ratio {
    pub(crate) fn of(ours: &[f64], theirs: &[f64]) -> Self {
        Self(ours.iter().zip(theirs).map(|(a, b)| a / b).collect())
    }

    pub(crate) fn median(&self) -> f64 {
        median(&self.0)
    }
}

/// Shows how far the rounds lie apart, which tells how much the median is worth.
impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2}", self.median())?;
        match sorted(&self.0)[..] {
            [min, .., max] => write!(f, " ({min:.2}–{max:.2})"),
            _ => Ok(()),
        }
    }
}

/// The middle value, or the mean of the two in the middle; not a number if there is none.
pub(crate) fn median(values: &[f64]) -> f64 {
    let sorted = sorted(values);
    match sorted.len() {
        0 => f64::NAN,
        count => f64::midpoint(sorted[(count - 1) / 2], sorted[count / 2]),
    }
}

fn sorted(values: &[f64]) -> Vec<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
}

/// An empty table for names in the first column and numbers in the others.
pub(crate) fn table(header: impl Into<comfy_table::Row>) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY);
    table.set_header(header);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The machine was five times slower in the second round.
    #[test]
    fn rates_are_compared_within_a_round() {
        let ratio = Ratio::of(&[200.0, 60.0, 150.0], &[100.0, 20.0, 100.0]);
        assert_eq!(ratio.to_string(), "2.00 (1.50–3.00)");
        assert_eq!(Ratio::of(&[200.0, 60.0], &[100.0, 20.0]).median(), 2.5);
    }
}
