//! The new names and exports of `lambda-inbox-functions`.

use crate::shop::DAY;
use lambda_inbox_functions::{self as functions, examine, inspect, parked};
use lambda_inbox_functions::{
    FunctionSettings, PruneAnswer, PruneReport, Retention, RetentionTooShort, check_retention,
};

/// Compiles only if each new name is the same type as its former name.
fn renamed_types() {
    let _: fn(inspect::BookedKey) -> inspect::ProcessedKey = |value| value;
    let _: fn(inspect::OutboxFate) -> inspect::OutboxMessageStatus = |value| value;
    let _: fn(inspect::FailedTry) -> inspect::FailedAttempt = |value| value;
    let _: fn(inspect::AskStatus) -> inspect::StatusRequest = |value| value;
    let _: fn(inspect::AskFailures) -> inspect::FailuresRequest = |value| value;
    let _: fn(examine::Way) -> examine::ConnectionFacts = |value| value;
    let _: fn(examine::Lacking) -> examine::MissingPrivileges = |value| value;
    let _: fn(parked::Choice) -> parked::ParkedSelection = |value| value;
    let _: fn(parked::Glance) -> parked::ParkedSummaryRequest = |value| value;
    let _: fn(functions::TooShort) -> RetentionTooShort = |value| value;
}

/// Compiles only if the types in the crate's signatures can be named.
fn exported_types(answer: PruneAnswer) {
    fn is_error<T: std::error::Error + Send + Sync + 'static>() {}
    is_error::<functions::BatchRowsError>();
    is_error::<functions::GrantError>();
    is_error::<functions::PartitionsError>();
    is_error::<functions::PruneError>();
    is_error::<functions::ReopenError>();
    is_error::<functions::RoleError>();

    fn is_value<T: Clone + std::fmt::Debug + Send + Sync>() {}
    is_value::<functions::ConsumerPruned>();
    is_value::<functions::ParkedBacklog>();
    is_value::<functions::PartitionPruned>();
    is_value::<functions::Stopped>();
    is_value::<functions::TablePruned>();
    is_value::<functions::TimeOrderedPruned>();
    is_value::<functions::Unsent>();

    let report: PruneReport = answer.report;
    let _: u64 = report.rows;
}

#[test]
fn a_retention_can_be_built_and_checked() {
    let settings = FunctionSettings::read(|_| None).unwrap();
    let _: &Retention = settings.retention();
    let lifetimes = [settings.lifetime("returns", true, DAY * 10, DAY * 10)];
    assert!(check_retention(&Retention::new(DAY * 30), &lifetimes).is_ok());
    let error: RetentionTooShort =
        check_retention(&Retention::new(DAY * 15), &lifetimes).unwrap_err();
    assert!(error.setting().contains("LAMBDA_INBOX_RETENTION"));
}
