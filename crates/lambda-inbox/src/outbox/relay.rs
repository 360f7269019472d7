//! Sends what is in the outbox.
//!
//! A sender locks the rows, sends them, notes the result and commits. If it dies in between, its locks go with its
//! connection, and the rows are sent again, under the same identities.

use super::pages::Pages;
use super::send::{Answer, ENTRIES_MAX, send};
use lambda_inbox_store::outbox::{Fate, Noted, OutboxRow, Search, due, find_unsent, note};
use lambda_inbox_store::{Schema, Table};
use sqlx::PgConnection;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// How often a message may be refused before it is parked.
const REFUSALS_MAX: i32 = 5;

/// How long the transaction may outlive its deadline, to note what was sent.
const NOTE_MAX: Duration = Duration::from_secs(10);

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

/// Sends all due messages in the outbox, and stops at `until` at the latest. Any number of relays
/// can run concurrently. If you drop the future, close the connection, because a transaction may
/// still be open.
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

/// Like [`relay`], but only for these ARNs. Use it if the function lacks permission to send to
/// other consumers' destinations.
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
    // Destinations take turns. Each has its place in a round through its groups, and knows whether that round has sent anything.
    let firsts = destinations.iter().map(|it| (it, None::<String>, false));
    let mut turns: VecDeque<_> = firsts.collect();
    let begin_until = until - until.saturating_duration_since(Instant::now()) / 10;
    while Instant::now() < begin_until
        && let Some((destination, after, has_sent)) = turns.pop_front()
    {
        let found = find_unsent(connection, schema, destination, after.as_deref()).await?;
        let search = Search {
            only: Some(&found.ids),
            ..Search::default()
        };
        let step = send_all(connection, &table, search, until).await?;
        relayed.sent += step.sent;
        relayed.failed += step.failed;
        relayed.parked += step.parked;
        let has_sent = has_sent || step.sent > 0;
        match found.next {
            Some(next) => turns.push_back((destination, Some(next), has_sent)),
            None if has_sent => turns.push_back((destination, None, false)),
            None => {}
        }
    }
    Ok(relayed)
}

/// Sends all that a search finds. Two round trips to the database for each hundred.
pub(crate) async fn send_all(
    connection: &mut PgConnection,
    table: &Table,
    search: Search<'_>,
    until: Instant,
) -> Result<Relayed, RelayError> {
    let mut relayed = Relayed::default();
    // Destinations that cannot be reached. Asking them again and again would leave no time for the others.
    let mut except: Vec<String> = Vec::new();
    let mut pages = Pages::new();
    // A request that is cut off counts as failed, and its group pauses. So none begins in the last tenth of the time.
    let begin_until = until - until.saturating_duration_since(Instant::now()) / 10;
    while Instant::now() < begin_until
        && let Some(page) = pages.next()
    {
        let left = until.saturating_duration_since(Instant::now());
        let search = Search {
            except: &except,
            after: Some(&page.after),
            ..search
        };
        let due = due(connection, table, search, left + NOTE_MAX).await?;
        let noted = send_in_order(&due.rows, begin_until, until).await;
        note(connection, &table.schema, &noted).await?;
        for row in &noted {
            match row.fate {
                Fate::Sent => relayed.sent += 1,
                Fate::Waits => relayed.failed += 1,
                Fate::Parked => relayed.parked += 1,
            }
        }
        except.extend(unreachable(&due.rows, &noted));
        pages.follow(page, due);
    }
    Ok(relayed)
}

/// The destinations for which more than one request has failed, and which have taken nothing. A message that was refused says
/// nothing about its destination.
fn unreachable(rows: &[OutboxRow], noted: &[Noted]) -> Vec<String> {
    let noted: HashMap<&str, &Noted> = noted.iter().map(|it| (it.id.as_str(), it)).collect();
    let mut counts: HashMap<&str, (usize, usize)> = HashMap::new();
    for row in rows {
        let Some(noted) = noted.get(row.id.as_str()) else {
            continue;
        };
        let (sent, failed) = counts.entry(&row.destination).or_default();
        *sent += usize::from(noted.fate == Fate::Sent);
        *failed += usize::from(noted.fate == Fate::Waits && noted.refusals == row.refusals);
    }
    counts.retain(|_, (sent, failed)| *sent == 0 && *failed > ENTRIES_MAX);
    counts.into_keys().map(str::to_owned).collect()
}

/// Sends the first row of each group, then the second, and so on. SQS may take some entries of a request and refuse others, so
/// two of a group are never in one request. After a failure the rest of the group waits.
async fn send_in_order(rows: &[OutboxRow], begin_until: Instant, until: Instant) -> Vec<Noted> {
    let mut groups: Vec<&[OutboxRow]> = rows.chunk_by(OutboxRow::goes_before).collect();
    let mut noted = Vec::with_capacity(rows.len());
    while !groups.is_empty() && Instant::now() < begin_until {
        let firsts: Vec<&OutboxRow> = groups.iter().filter_map(|group| group.first()).collect();
        let answers = send(&firsts, until).await;
        let rest = groups.iter().zip(&answers);
        let rest = rest.filter_map(|(group, answer)| match answer {
            Answer::Sent => group.get(1..).filter(|rest| !rest.is_empty()),
            Answer::Refused(_) | Answer::Failed(_) => None,
        });
        groups = rest.collect();
        let results = firsts.into_iter().zip(answers);
        noted.extend(results.map(|(row, answer)| result(row, answer)));
    }
    noted
}

fn result(row: &OutboxRow, answer: Answer) -> Noted {
    let (id, destination) = (row.id.as_str(), row.destination.as_str());
    let (fate, refusals, error) = match answer {
        Answer::Sent => (Fate::Sent, row.refusals, None),
        Answer::Failed(error) => (Fate::Waits, row.refusals, Some(error)),
        Answer::Refused(error) => {
            let refusals = row.refusals + 1;
            let fate = match refusals < REFUSALS_MAX {
                true => Fate::Waits,
                false => Fate::Parked,
            };
            (fate, refusals, Some(error))
        }
    };
    if let Some(error) = &error {
        match fate {
            Fate::Parked => tracing::error!(id, destination, error, "outbox message parked"),
            Fate::Sent | Fate::Waits => {
                tracing::warn!(id, destination, error, "outbox message not sent");
            }
        }
    }
    Noted {
        id: row.id.clone(),
        fate,
        refusals,
        error,
    }
}

/// The outbox could not be read, or the sent messages could not be recorded.
#[derive(thiserror::Error)]
#[error(
    "the outbox cannot be used; if its table is missing or the role may not use it, run the migrate function"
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
            // It is refused without a request.
            destination: "no ARN".to_owned(),
            group_id: None,
            is_ordered: false,
            body: "tea".to_owned(),
            attributes: "{}".to_owned(),
            delay_seconds: 0,
            trace: None,
            refusals: 0,
        }];
        let (now, later) = (Instant::now(), Instant::now() + NOTE_MAX);
        assert_eq!(send_in_order(&rows, now, later).await, []);
    }
}
