//! The relay, which sends the messages in the outbox.
//!
//! A relay locks the rows, sends them, records the results and commits. If it crashes in between,
//! its locks are released when its connection closes, and the rows are sent again with the same
//! ids.

use super::pages::Pages;
use super::send::{ENTRIES_MAX, SendResult, send};
use lambda_inbox_store::outbox::{
    OutboxRow, Search, SendStatus, StatusUpdate, due, find_unsent, note,
};
use lambda_inbox_store::{Schema, Table};
use sqlx::PgConnection;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// A message is parked (set aside for an operator) once its destination has rejected it this many
/// times.
const REFUSALS_MAX: i32 = 5;

/// How long the transaction may continue after the deadline, in order to record the results.
const COMMIT_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The result of a relay run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Relayed {
    /// Messages that were sent.
    pub sent: u64,
    /// Messages that could not be sent, and will be tried again.
    pub failed: u64,
    /// Messages that were rejected too many times, and need an operator's attention.
    pub parked: u64,
}

/// Sends all due messages in the outbox, and stops sending at `until` at the latest. Recording the
/// results can take longer. Any number of relays can run concurrently. If you drop the future,
/// close the connection, because a transaction may still be open.
///
/// `connection` must be direct, or go through a pooler in session mode. `schema` is the schema of
/// the inbox's tables.
///
/// # Errors
/// Returns a [`RelayError`] if the database fails. Messages that were already sent may then be sent
/// again, and the receiver's inbox skips those duplicates.
pub async fn relay(
    connection: &mut PgConnection,
    schema: &Schema,
    until: Instant,
) -> Result<Relayed, RelayError> {
    let table = Table::from(schema.clone());
    send_all(connection, &table, Search::default(), until).await
}

/// Like [`relay`], but sends only to the queues and topics whose ARNs are in `destinations`. Use it
/// if the function lacks permission to send to other consumers' destinations.
///
/// # Errors
/// See [`relay`].
pub async fn relay_to(
    connection: &mut PgConnection,
    schema: &Schema,
    destinations: &[String],
    until: Instant,
) -> Result<Relayed, RelayError> {
    let table = Table::from(schema.clone());
    let mut relayed = Relayed::default();
    // Visit the destinations round-robin. Each entry holds a destination, its cursor in the current
    // pass over its groups, and whether that pass has sent anything.
    let initial_cursors = destinations
        .iter()
        .map(|destination| (destination, None::<String>, false));
    let mut cursors: VecDeque<_> = initial_cursors.collect();
    // As in `send_all`, no request starts in the last 10% of the available time.
    let latest_start = until - until.saturating_duration_since(Instant::now()) / 10;
    while Instant::now() < latest_start
        && let Some((destination, after, has_sent)) = cursors.pop_front()
    {
        let found = find_unsent(connection, schema, destination, after.as_deref()).await?;
        let search = Search {
            only: Some(&found.ids),
            ..Search::default()
        };
        let page_result = send_all(connection, &table, search, until).await?;
        relayed.sent += page_result.sent;
        relayed.failed += page_result.failed;
        relayed.parked += page_result.parked;
        let has_sent = has_sent || page_result.sent > 0;
        match found.next {
            Some(next) => cursors.push_back((destination, Some(next), has_sent)),
            None if has_sent => cursors.push_back((destination, None, false)),
            None => {}
        }
    }
    Ok(relayed)
}

/// Sends all messages that `search` finds. This takes two round trips to the database for each page
/// of up to 100 groups and 100 unordered messages.
pub(crate) async fn send_all(
    connection: &mut PgConnection,
    table: &Table,
    search: Search<'_>,
    until: Instant,
) -> Result<Relayed, RelayError> {
    let mut relayed = Relayed::default();
    // The destinations that cannot be reached. Retrying them would leave no time for the others.
    let mut excluded: Vec<String> = Vec::new();
    let mut pages = Pages::new();
    // A request that is cut off by the deadline counts as failed, which delays its group. To avoid
    // that, no request starts in the last 10% of the available time.
    let latest_start = until - until.saturating_duration_since(Instant::now()) / 10;
    while Instant::now() < latest_start
        && let Some(page) = pages.next()
    {
        let time_left = until.saturating_duration_since(Instant::now());
        let search = Search {
            except: &excluded,
            after: Some(&page.after),
            ..search
        };
        let due = due(connection, table, search, time_left + COMMIT_GRACE_PERIOD).await?;
        let updates = send_in_order(&due.rows, latest_start, until).await;
        note(connection, &table.schema, &updates).await?;
        for update in &updates {
            match update.fate {
                SendStatus::Sent => relayed.sent += 1,
                SendStatus::Waits => relayed.failed += 1,
                SendStatus::Parked => relayed.parked += 1,
            }
        }
        excluded.extend(unreachable_destinations(&due.rows, &updates));
        pages.add_successors(page, due);
    }
    Ok(relayed)
}

/// Returns the destinations that appear to be unreachable: none of their messages were sent, and
/// more of them failed than fit into one request. Rejections are not counted, because they point to
/// a problem with the message rather than the destination.
fn unreachable_destinations(rows: &[OutboxRow], updates: &[StatusUpdate]) -> Vec<String> {
    let by_id: HashMap<&str, &StatusUpdate> = updates
        .iter()
        .map(|update| (update.id.as_str(), update))
        .collect();
    let mut counts: HashMap<&str, (usize, usize)> = HashMap::new();
    for row in rows {
        let Some(update) = by_id.get(row.id.as_str()) else {
            continue;
        };
        let (sent, failed) = counts.entry(&row.destination).or_default();
        *sent += usize::from(update.fate == SendStatus::Sent);
        *failed += usize::from(update.fate == SendStatus::Waits && update.refusals == row.refusals);
    }
    counts.retain(|_, (sent, failed)| *sent == 0 && *failed > ENTRIES_MAX);
    counts.into_keys().map(str::to_owned).collect()
}

/// Sends the first row of each group, then the second, and so on. After a failure, the rest of that
/// group is not sent. No new round starts after `latest_start`.
///
/// A request never contains two rows of the same FIFO group, because SQS could reject the first and
/// accept the second, which would break their order.
async fn send_in_order(
    rows: &[OutboxRow],
    latest_start: Instant,
    until: Instant,
) -> Vec<StatusUpdate> {
    let mut groups: Vec<&[OutboxRow]> = rows.chunk_by(OutboxRow::goes_before).collect();
    let mut updates = Vec::with_capacity(rows.len());
    while !groups.is_empty() && Instant::now() < latest_start {
        let first_rows: Vec<&OutboxRow> = groups.iter().filter_map(|group| group.first()).collect();
        let results = send(&first_rows, until).await;
        let remaining = groups.iter().zip(&results);
        let remaining = remaining.filter_map(|(group, result)| match result {
            SendResult::Sent => group.get(1..).filter(|rest| !rest.is_empty()),
            SendResult::Refused(_) | SendResult::Failed(_) => None,
        });
        groups = remaining.collect();
        let attempts = first_rows.into_iter().zip(results);
        updates.extend(attempts.map(|(row, result)| status_after_attempt(row, result)));
    }
    updates
}

/// Decides whether a row is marked as sent, retried or parked, and logs the error if it was not
/// sent.
fn status_after_attempt(row: &OutboxRow, result: SendResult) -> StatusUpdate {
    let id = row.id.as_str();
    let destination = row.destination.as_str();
    let (status, refusals, error) = match result {
        SendResult::Sent => (SendStatus::Sent, row.refusals, None),
        SendResult::Failed(error) => (SendStatus::Waits, row.refusals, Some(error)),
        SendResult::Refused(error) => {
            let refusals = row.refusals + 1;
            let status = match refusals < REFUSALS_MAX {
                true => SendStatus::Waits,
                false => SendStatus::Parked,
            };
            (status, refusals, Some(error))
        }
    };
    if let Some(error) = &error {
        match status {
            SendStatus::Parked => tracing::error!(id, destination, error, "outbox message parked"),
            SendStatus::Sent | SendStatus::Waits => {
                tracing::warn!(id, destination, error, "outbox message not sent");
            }
        }
    }
    StatusUpdate {
        id: row.id.clone(),
        fate: status,
        refusals,
        error,
    }
}

/// The error that is returned if the relay cannot read the outbox or record its results.
#[derive(thiserror::Error)]
#[error(
    "the outbox cannot be used; if its table is missing or the role lacks privileges on it, run \
     the migrate function"
)]
pub struct RelayError(#[from] sqlx::Error);

lambda_inbox_connect::debug_is_text!(RelayError);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_row_is_tried_once_the_time_to_begin_is_over() {
        let rows = [OutboxRow {
            id: "1".to_owned(),
            // This destination is rejected without sending a request.
            destination: "no ARN".to_owned(),
            group_id: None,
            is_ordered: false,
            body: "tea".to_owned(),
            attributes: "{}".to_owned(),
            delay_seconds: 0,
            trace: None,
            refusals: 0,
        }];
        let (now, later) = (Instant::now(), Instant::now() + COMMIT_GRACE_PERIOD);
        assert_eq!(send_in_order(&rows, now, later).await, []);
    }
}
