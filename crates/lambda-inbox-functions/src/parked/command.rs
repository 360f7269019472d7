//! The input and the response of the `parked` command. The same types define its JSON format and
//! its command-line arguments. A stream or broker record is *parked* (saved in a table for an
//! operator) when it keeps failing.

use lambda_inbox_store::inspect::{ParkedCount, ParkedRecord};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The input of the `parked` command, such as `{"parked": {"retry": {"ids": ["..."]}}}`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "clap", derive(clap::Subcommand))]
#[non_exhaustive]
pub enum ParkedCommand {
    /// List the records, with when and why they failed
    List(List),
    /// Show the details of a record
    Show(Show),
    /// Retry parked records, and clear the retry delay of stored records
    Retry(ParkedSelection),
    /// Delete records without processing them; --all keeps those that are stored or have never
    /// failed
    Drop(ParkedSelection),
    /// Returns the summary of parked records that `status` and `explain` include in their output.
    #[cfg_attr(feature = "clap", command(skip))]
    Glance(ParkedSummaryRequest),
    /// Park failing or stored records, so that they stop blocking their groups
    Skip(ParkedSelection),
}

/// The arguments of `parked list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct List {
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// How many records to list.
    #[cfg_attr(feature = "clap", arg(long, value_name = "N", default_value = "100"))]
    pub limit: Option<u32>,
}

/// The arguments of `parked show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct Show {
    /// The record's ID from `parked list`, the id that its source assigned, or its key.
    pub id: String,
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Also print the record's body and headers.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long))]
    pub show_body: bool,
}

/// Selects the records to retry, drop or skip, either by id or as all records of one consumer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct ParkedSelection {
    /// The records' IDs from `parked list`, the ids that their source assigned, or their keys.
    #[cfg_attr(
        feature = "clap",
        arg(value_name = "ID", required_unless_present = "all")
    )]
    pub ids: Vec<String>,
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Select all of this consumer's eligible records, from every source.
    #[cfg_attr(
        feature = "clap",
        arg(long, requires = "consumer", conflicts_with = "ids")
    )]
    pub all: bool,
    /// Retry a record even if its key may have been pruned. If a duplicate has succeeded since, the
    /// record is processed twice.
    #[cfg_attr(feature = "clap", arg(long))]
    pub older_than_keys: bool,
    /// Show what would happen, and change nothing.
    #[cfg_attr(feature = "clap", arg(long))]
    pub dry_run: bool,
    /// The `now` timestamp from an earlier response. Records that have failed since then are left
    /// unchanged, because the operator has not seen those failures. For `skip`, and for records
    /// that the inbox retries automatically, the timestamp is compared with the record's first
    /// failure instead of its latest.
    #[cfg_attr(feature = "clap", arg(skip))]
    pub seen_at: Option<String>,
    /// Continues an unfinished command that used `all`. Pass the previous response's `next` here,
    /// and its `now` as `seen_at`.
    // Omitted if unset, because older deployed functions reject unknown fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "clap", arg(skip))]
    pub after: Option<i64>,
}

/// A request for a summary of the parked records. Without an id, the response has only the counts.
/// With an id, it also lists the matching records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ParkedSummaryRequest {
    /// The id to look for, as in [`Show::id`].
    pub id: Option<String>,
    /// Limits the request to this consumer.
    pub consumer: Option<String>,
}

/// The response to a `parked` command. It shows the selected records as they were before any
/// change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedAnswer {
    /// The current time on the database server. If the request continues an earlier one by setting
    /// `after`, this repeats the request's `seen_at` instead, and `counts` is empty.
    pub now: String,
    /// The number of selected records, by consumer and status.
    pub counts: Vec<ParkedCount>,
    /// The first selected records. The list is empty if the command used `all`.
    pub records: Vec<ParkedRecord>,
    /// Whether `records` was truncated.
    pub has_more: bool,
    /// The number of distinct records that were selected by id, for `retry`, `drop` or `skip`.
    pub named: u64,
    /// The number of records that were scheduled for a retry (status `due`), dropped or skipped.
    pub changed: u64,
    /// The number of records that remain in the `stored` status, in which the inbox retries them
    /// automatically. For these, `retry` only ends the backoff.
    #[serde(default)]
    pub stored: u64,
    /// The number of parked or due records that `drop` with `all` did not delete, because they have
    /// never failed.
    #[serde(default)]
    pub never_failed: u64,
    /// The number of failed records that stopped blocking their group because of this command. A
    /// record whose retry has failed blocks the later records in its group. Retrying one of the
    /// later records by id removes the block.
    #[serde(default)]
    pub overtaken: u64,
    /// The position to continue from, if the function ran out of time during a command with `all`.
    /// Send the command again with this value as [`ParkedSelection::after`].
    pub next: Option<i64>,
    /// The time of each consumer's last commit, if any. Only `list` fills this map.
    #[serde(default)]
    pub last_commits: BTreeMap<String, Option<String>>,
}
