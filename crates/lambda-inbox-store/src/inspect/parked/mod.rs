//! The operator commands for the table `inbox_parked`, which holds failed records from streams and
//! brokers.

pub(super) mod change;
pub(super) mod list;
