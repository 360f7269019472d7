//! One statement claims a whole set. It inserts the keys in sorted order, so that two overlapping sets wait for
//! each other and never deadlock.

use crate::claim::begin::Limits;
use crate::claim::rows::{Part, arguments, sorted};
use crate::claim::{Claim, ClaimOrConnection, Claimed, Failure, RowClaim};
use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use crate::key::Entry;
use crate::sql::sets::Insert;
use crate::sql::statements::Statements;
use crate::sql::template::PreparedStatement;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout_at;

/// How long writing one key may take on a slow server. It usually takes a hundredth of that.
const ROW_MAX: Duration = Duration::from_millis(1);

impl Connection {
    pub(in crate::claim) async fn claim_many(
        mut self,
        entries: &[Arc<Entry>],
        are_new: bool,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let order = sorted(entries.iter(), self.table().layout);
        let arguments = arguments(entries, &order, limits.claim_wait);
        let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        let patience = limits.claim_wait + ROW_MAX.saturating_mul(count);
        let mut insert = self.shared.caution.choose(are_new, entries.len());
        let (mut transaction, part) = loop {
            let statement: fn(&Statements) -> &PreparedStatement = match insert {
                Insert::Plain => |all| &all.claim_new,
                Insert::OnConflict => |all| &all.claim_many,
            };
            let begun = self.begin_with(limits, statement, &arguments, patience);
            let (transaction, rows) = begun.await.map_err(Failure::without_connection)?;
            match rows.and_then(|rows| Part::read(&rows)) {
                Ok(part) => break (transaction, part),
                Err(error) if insert == Insert::Plain && error.is_a_unique_violation() => {
                    let lost = || Failure::without_connection(StoreError::no_answer(Stage::Claim));
                    let connection = transaction.connection.roll_back(limits.until).await;
                    (self, insert) = (connection.ok_or_else(lost)?, Insert::OnConflict);
                }
                Err(error) => return Err(transaction.failed(error, limits).await),
            }
        };
        let reading = transaction.connection.read_all(&part, entries);
        let rows = match timeout_at(limits.until, reading).await {
            Ok(Ok(rows)) => rows,
            Ok(Err(error)) => return Err(transaction.failed(error, limits).await),
            Err(_) => {
                let error = StoreError::no_answer(Stage::Claim);
                return Err(transaction.failed(error, limits).await);
            }
        };
        let were_all_won = rows.iter().all(|row| *row == RowClaim::Won);
        transaction
            .connection
            .shared
            .caution
            .note(are_new, were_all_won);
        let claim_or_connection = match part.transaction_id {
            Some(id) => ClaimOrConnection::Claim(Claim::new(transaction.connection, id)),
            None if rows.iter().any(RowClaim::needs_flush) => {
                ClaimOrConnection::Connection(Some(transaction.end("", &[], true, limits).await?.1))
            }
            None => {
                ClaimOrConnection::Connection(transaction.connection.roll_back(limits.until).await)
            }
        };
        Ok(Claimed {
            rows,
            claim_or_connection,
        })
    }

    /// The result for each entry. One more round trip if another delivery committed keys while our claim waited.
    pub(in crate::claim) async fn read_all(
        &mut self,
        part: &Part,
        entries: &[Arc<Entry>],
    ) -> Result<Vec<RowClaim>, StoreError> {
        let rows = part.rows(entries);
        let unnamed = entries.iter().zip(&rows).filter(|(_, row)| row.is_none());
        let unnamed: Vec<_> = unnamed.map(|(entry, _)| Arc::clone(entry)).collect();
        let read = match unnamed.is_empty() {
            true => Ok(Vec::new()),
            false => self.read(&unnamed).await,
        };
        let mut read = read
            .map_err(|error| StoreError::new(Stage::Claim, error))?
            .into_iter();
        Ok(rows
            .into_iter()
            .filter_map(|row| row.or_else(|| read.next()))
            .collect())
    }
}
