//! The names of forms, faults and plants.

use clap::ValueEnum;

/// As it is written on the command line.
pub(crate) fn name(value: impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|it| it.get_name().to_owned())
        .unwrap_or_default()
}
