//! The relay, which sends the messages in the outbox.
//!
//! A relay locks the rows, sends them, records the results and commits. If it crashes in between,
//! its locks are released when its connection closes, and the rows are sent again with the same
//! ids.

use super::pages::Pages;
use super::send::{ENTRIES_MAX, send};
use lambda_inbox_store::outbox::{DueMessage, Search, SendResult, due, find_unsent, note};
use lambda_inbox_store::{Schema, Table};
use sqlx::PgConnection;
use std::collections::{HashMap, VecDeque};
use tokio::time::Instant;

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

impl Relayed {
    fn count_and_log(&mut self, message: &DueMessage, result: &SendResult, is_parked: bool) {
        let id = message.id.as_str();
        let destination = message.destination.as_str();
        match result.error() {
            None => self.sent += 1,
            Some(error) if is_parked => {
                self.parked += 1;
                tracing::error!(id, destination, error, "outbox message parked");
            }
            Some(error) => {
                self.failed += 1;
                tracing::warn!(id, destination, error, "outbox message not sent");
            }
        }
    }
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
    // Visit the destinations round-robin, one page of groups at a time. A page is its cursor, and
    // whether it has been visited before.
    let first_pages = destinations
        .iter()
        .map(|destination| (destination, VecDeque::from([(None::<String>, false)])));
    let mut turns: VecDeque<_> = first_pages.collect();
    // As in `send_all`, no request starts in the last 10% of the available time.
    let latest_start = until - until.saturating_duration_since(Instant::now()) / 10;
    while Instant::now() < latest_start
        && let Some((destination, mut pages)) = turns.pop_front()
        && let Some((after, is_revisit)) = pages.pop_front()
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
        // Every page gets a turn before any gets a second. Pages that sent nothing are not
        // revisited, or each ten messages of a long group would cost a scan of all blocked groups.
        if found.next.is_some() && !is_revisit {
            pages.push_front((found.next, false));
        }
        if page_result.sent > 0 {
            pages.push_back((after, true));
        }
        if !pages.is_empty() {
            turns.push_back((destination, pages));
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
        let due = due(connection, table, search, time_left).await?;
        let attempts = send_in_order(&due.groups, latest_start, until).await;
        let parked_ids = note(connection, &table.schema, &attempts).await?;
        for (message, result) in &attempts {
            relayed.count_and_log(message, result, parked_ids.contains(&message.id));
        }
        excluded.extend(unreachable_destinations(&attempts));
        pages.add_successors(page, due);
    }
    Ok(relayed)
}

/// Returns the destinations that appear to be unreachable: none of their messages were sent, and
/// more of them failed than fit into one request. Rejections are not counted, because they point to
/// a problem with the message rather than the destination.
fn unreachable_destinations(attempts: &[(&DueMessage, SendResult)]) -> Vec<String> {
    let mut counts: HashMap<&str, (usize, usize)> = HashMap::new();
    for (message, result) in attempts {
        let (sent, failed) = counts.entry(&message.destination).or_default();
        match result {
            SendResult::Sent => *sent += 1,
            SendResult::Failed(_) => *failed += 1,
            SendResult::Refused(_) => {}
        }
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
    groups: &[Vec<DueMessage>],
    latest_start: Instant,
    until: Instant,
) -> Vec<(&DueMessage, SendResult)> {
    let mut groups: Vec<&[DueMessage]> = groups.iter().map(Vec::as_slice).collect();
    let mut attempts = Vec::new();
    while !groups.is_empty() && Instant::now() < latest_start {
        let first_rows: Vec<&DueMessage> =
            groups.iter().filter_map(|group| group.first()).collect();
        let results = send(&first_rows, until).await;
        let remaining = groups.iter().zip(&results);
        let remaining = remaining.filter_map(|(group, result)| match result {
            SendResult::Sent => group.get(1..).filter(|rest| !rest.is_empty()),
            SendResult::Refused(_) | SendResult::Failed(_) => None,
        });
        groups = remaining.collect();
        attempts.extend(first_rows.into_iter().zip(results));
    }
    attempts
}

/// The error that is returned if the relay cannot read the outbox or record its results.
#[derive(thiserror::Error)]
#[error(
    "the outbox cannot be used; if its table or functions are missing or outdated, or the role \
     lacks privileges on them, run the migrate function"
)]
pub struct RelayError(#[from] sqlx::Error);

lambda_inbox_connect::debug_is_text!(RelayError);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_row_is_tried_once_the_time_to_begin_is_over() {
        let groups = [vec![DueMessage {
            // This destination is rejected without sending a request.
            destination: "no ARN".to_owned(),
            ..DueMessage::default()
        }]];
        let now = Instant::now();
        let later = now + std::time::Duration::from_secs(10);
        assert_eq!(send_in_order(&groups, now, later).await, []);
    }
}
