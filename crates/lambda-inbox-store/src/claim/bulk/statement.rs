//! Runs an SQL-statement handler, which is a single statement written by the user. The statement
//! sees only the *fresh* messages, whose keys this claim has just inserted.
//!
//! The claim and the user's SQL are combined into one *composed* statement, which runs in an
//! implicit transaction. Without a pooler, a batch therefore normally takes one round trip, and
//! needs no separate COMMIT.

use super::citus::HAS_CITUS_SQL;
use crate::claim::begin::{CLEAN_UP_SQL, Limits};
use crate::claim::rows::{Columns, SetResult, sorted_indexes};
use crate::claim::{
    CarriedOver, Claim, ClaimOrConnection, ClaimResult, Failure, Hints, RowClaim, Settled,
};
use crate::connection::Connection;
use crate::error::{ErrorKind, Stage, StoreError};
use crate::key::{Entry, Status, without_bom};
use crate::schema::{Profile, Table};
use crate::sql::milliseconds;
use crate::sql::sets::{Insert, NOTHING_FRESH, composed_sql};
use crate::sql::statements::cap_statement_timeout_sql;
use sqlx::{AssertSqlSafe, Row, SqlSafeStr, SqlStr};
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The longest `statement_timeout` of a composed statement. It is set for the session, because
/// setting it for each invocation would cost a round trip. The client enforces its own deadline by
/// closing the socket.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Commits a claim whose messages are all ignored or duplicates, so that the user's statement does
/// not have to run.
async fn commit_without_statement(
    claim: Claim,
    until: Instant,
) -> Result<Option<Connection>, Box<Failure>> {
    match claim.settle(until, None).await {
        Settled::Committed(CarriedOver::Connection(connection)) => Ok(connection),
        Settled::Committed(CarriedOver::Claimed(..)) => Ok(None),
        Settled::Refused(failure) => Err(failure),
        Settled::Unknown(error) => Err(Failure::without_connection(error)),
        Settled::Unflushed(_) | Settled::Violated(_) => Err(Failure::without_connection(
            StoreError::no_response(Stage::Settle),
        )),
    }
}

/// A user's statement, composed with the claim.
#[derive(Clone, Debug)]
pub struct Statement {
    direct: Composed,
    /// The variant to use behind a pooler. It is always built, because a pooler may be detected
    /// later.
    pooled: Composed,
}

/// The composed SQL, in one variant for each kind of [`Insert`].
#[derive(Clone, Debug)]
struct Composed {
    plain: SqlStr,
    on_conflict: SqlStr,
}

/// One message, as a row of the relation `fresh`.
#[derive(Clone, Debug)]
pub struct FreshRow<'a> {
    /// The inbox row to insert for this message.
    pub entry: &'a Arc<Entry>,
    /// The message body, which must be valid `jsonb` input. A leading byte order mark is stripped.
    pub body: &'a str,
    /// The value of `receive_count`.
    pub receive_count: i32,
    /// The value of `group_id`.
    pub group_id: Option<&'a str>,
}

impl Statement {
    /// Composes `sql` with the claim in `table`. `sql` must be one INSERT, UPDATE or DELETE that
    /// reads the relation `fresh`, which has these columns: `position`, `message_id` (the SQS
    /// MessageId), `source` and `key` (the inbox key), `body jsonb`, `sent_at`, `receive_count`,
    /// `group_id`.
    ///
    /// # Errors
    /// [`StatementError`] if `sql` is another kind of statement, or more than one.
    pub fn new(sql: &str, table: &Table) -> Result<Self, StatementError> {
        let sql = sql.trim().trim_end_matches(';').trim_end();
        let verb = sql.split_whitespace().next().unwrap_or_default();
        let is_allowed = ["INSERT", "UPDATE", "DELETE"]
            .iter()
            .any(|allowed| verb.eq_ignore_ascii_case(allowed));
        if !is_allowed {
            return Err(StatementError::Verb);
        }
        if sql.contains(';') {
            return Err(StatementError::Several);
        }
        Ok(Self {
            direct: Composed::new(sql, &table.with_profile(Profile::Direct)),
            pooled: Composed::new(sql, &table.with_profile(Profile::Pooled)),
        })
    }
}

impl Composed {
    fn new(sql: &str, table: &Table) -> Self {
        // The SQL is safe to build, because the schema name is validated and quoted, and the
        // statement is the user's own.
        let compose = |insert| AssertSqlSafe(composed_sql(table, insert, sql)).into_sql_str();
        Self {
            plain: compose(Insert::Plain),
            on_conflict: compose(Insert::OnConflict),
        }
    }
}

/// The reason why a statement cannot be composed with the claim.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StatementError {
    /// The statement does not begin with INSERT, UPDATE or DELETE. A SELECT is rejected because the
    /// statement becomes a CTE that nothing reads, and Postgres runs such a CTE only if it modifies
    /// data.
    #[error("the statement must begin with INSERT, UPDATE or DELETE")]
    Verb,
    /// The statement contains a semicolon. If the semicolon is part of a string literal, write it
    /// as `chr(59)`, or move the string into a function.
    #[error(
        "the SQL contains a semicolon, but must be one statement (for a semicolon in a string, use \
         chr(59))"
    )]
    Several,
}

lambda_inbox_connect::debug_is_text!(StatementError);

impl Connection {
    /// Claims the messages' keys, and runs the statement on the messages that are not duplicates.
    /// When this returns, keys and effects are durable. `limits.claim_wait` is how long the claim
    /// waits for other deliveries.
    ///
    /// This takes one round trip, or four behind a pooler. One more round trip is needed in each of
    /// the following cases: the connection is new or has been idle, the database runs Citus, or
    /// another delivery commits a key while the claim waits for it. If all messages are duplicates,
    /// the statement changes nothing, and two more round trips follow. Looking up legacy keys
    /// (those of an earlier release) adds more, and so does retrying with ON CONFLICT after a plain
    /// INSERT has failed.
    ///
    /// # Errors
    /// [`Failure`], usually at [`Stage::Statement`]. Nothing is stored, unless the error's kind is
    /// [`ErrorKind::Connection`], in which case the outcome is unknown. Without a pooler, reading
    /// another delivery's key can also fail after the commit. A retry then finds the stored keys.
    pub async fn run_statement(
        self,
        statement: &Statement,
        rows: &[FreshRow<'_>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Option<Connection>), Box<Failure>> {
        let statement = match self.table().profile {
            Profile::Direct => &statement.direct,
            Profile::Pooled => &statement.pooled,
        };
        if rows.iter().all(|row| row.entry.legacy.is_none()) {
            return self.claim_and_run(statement, rows, limits).await;
        }
        let entries: Vec<_> = rows.iter().map(|row| Arc::clone(row.entry)).collect();
        let (connection, entries) = Box::pin(self.choose_keys(&entries, limits)).await?;
        let rows = rows.iter().zip(&entries);
        let rows: Vec<_> = rows
            .map(|(row, entry)| FreshRow { entry, ..*row })
            .collect();
        connection.claim_and_run(statement, &rows, limits).await
    }

    /// Prepares the session, runs the composed statement, and cleans up afterwards.
    async fn claim_and_run(
        mut self,
        statement: &Composed,
        rows: &[FreshRow<'_>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Option<Connection>), Box<Failure>> {
        let failed = |error, connection| Err(Box::new(Failure { error, connection }));
        if let Err(error) = self.prepare_session(limits.until).await {
            return failed(error, None);
        }
        let plain_sql = statement.plain.as_str();
        if let Err(error) = self.reject_citus_tables(plain_sql, limits.until).await {
            return failed(error, None);
        }
        match timeout_at(
            limits.until,
            self.send_with_fallback(statement, rows, limits),
        )
        .await
        {
            Ok(Ok(claims)) => {
                self.send_clean_up().await;
                Ok((claims, Some(self)))
            }
            Ok(Err(error)) if error.sqlstate().as_deref() == Some(NOTHING_FRESH) => {
                self.claim_without_statement(rows, limits, error).await
            }
            // If the rollback failed too, the connection may still be inside a transaction.
            Ok(Err(error))
                if error.kind() == ErrorKind::Connection || error.stage() == Stage::RollBack =>
            {
                failed(error, None)
            }
            Ok(Err(error)) if self.is_pooled() => failed(error, Some(self)),
            // sqlx cannot send anything until it has read the rest of the failed response, so the
            // clean-up has to be awaited here.
            Ok(Err(error)) => {
                let sql = self.clean_up_sql();
                match timeout_at(limits.until, self.simple_query(sql)).await {
                    Ok(Ok(_)) => failed(error, Some(self)),
                    Ok(Err(_)) | Err(_) => failed(error, None),
                }
            }
            Err(_) => failed(StoreError::no_response(Stage::Statement), None),
        }
    }

    /// Returns the SQL that removes whatever a trigger or a function left in the session, especially
    /// advisory locks, and restores the settings for the next statement.
    fn clean_up_sql(&self) -> String {
        let settings = self.session_settings_sql();
        format!("{CLEAN_UP_SQL}; {settings}; SELECT pg_advisory_unlock_all()")
    }

    /// Returns the SQL that sets the session defaults for the statement's implicit transaction. The
    /// last setting keeps message bodies out of the server's log.
    fn session_settings_sql(&self) -> String {
        let set_level = self.shared.isolation.level.map(|level| {
            format!(
                "SET SESSION CHARACTERISTICS AS TRANSACTION {}; ",
                level.mode_sql()
            )
        });
        format!(
            "{}SELECT set_config('synchronous_commit', 'on', false) \
               WHERE current_setting('synchronous_commit') <> 'remote_apply'; \
             {}; SET log_parameter_max_length_on_error = 0",
            set_level.unwrap_or_default(),
            cap_statement_timeout_sql(&self.table().schema, STATEMENT_TIMEOUT, false)
        )
    }

    /// Sends [`clean_up_sql`](Self::clean_up_sql) without waiting for its response, which the next
    /// query reads. Does nothing behind a pooler.
    async fn send_clean_up(&mut self) {
        if self.is_pooled() {
            return;
        }
        let mut sending = Box::pin(self.simple_query(self.clean_up_sql()));
        poll_fn(|context| {
            let _ = sending.as_mut().poll(context);
            Poll::Ready(())
        })
        .await;
    }

    /// Falls back to an ordinary claim to get the result for each message. This is needed when no
    /// message was fresh, because the composed statement then aborts without returning any rows.
    /// `error` is the cause of that abort, and is returned if a message turns out to be fresh.
    async fn claim_without_statement(
        self,
        rows: &[FreshRow<'_>],
        limits: &Limits,
        error: StoreError,
    ) -> Result<(Vec<RowClaim>, Option<Connection>), Box<Failure>> {
        let entries: Vec<Arc<Entry>> = rows.iter().map(|row| Arc::clone(row.entry)).collect();
        let ClaimResult {
            rows,
            claim_or_connection,
        } = self.claim_keys(&entries, Hints::default(), limits).await?;
        let has_work = |(entry, row): (&Arc<Entry>, &RowClaim)| {
            *row == RowClaim::Won && entry.status == Status::Processed
        };
        match claim_or_connection {
            ClaimOrConnection::Connection(connection) => Ok((rows, connection)),
            // A message is fresh after all. Either its key has been deleted in the meantime, or the
            // user's statement itself failed with the SQLSTATE `NOTHING_FRESH`.
            ClaimOrConnection::Claim(claim) if entries.iter().zip(&rows).any(has_work) => {
                let connection = claim.roll_back(limits.until).await;
                Err(Box::new(Failure { error, connection }))
            }
            ClaimOrConnection::Claim(claim) => {
                Ok((rows, commit_without_statement(claim, limits.until).await?))
            }
        }
    }

    /// Applies the session settings that the statement's implicit transaction inherits. This also
    /// checks that an idle connection is still alive, because sending the statement on a dead
    /// connection would leave its outcome unknown.
    async fn prepare_session(&mut self, until: Instant) -> Result<(), StoreError> {
        let is_configured = self.session.has_statement_settings || self.is_pooled();
        if is_configured && self.session.has_citus.is_some() && !self.may_be_stale() {
            return Ok(());
        }
        let sql = if is_configured {
            HAS_CITUS_SQL.to_owned()
        } else {
            // Clean up first, because a Rust handler may have used this connection and changed its
            // session.
            let check = self.table().check_sql();
            format!(
                "{CLEAN_UP_SQL}; {check}; {}; {HAS_CITUS_SQL}",
                self.session_settings_sql()
            )
        };
        let until = self.first_response_deadline(until, Duration::ZERO);
        match timeout_at(until, self.simple_query(sql)).await {
            Ok(Ok(rows)) => {
                self.session.has_citus = rows.last().and_then(|row| row.try_get(0).ok());
                self.session.has_statement_settings = true;
                self.record_response();
                Ok(())
            }
            Ok(Err(error)) => Err(self.convert_begin_error(error)),
            Err(_) => Err(StoreError::no_response(Stage::Begin)),
        }
    }

    fn is_pooled(&self) -> bool {
        self.table().profile == Profile::Pooled
    }

    /// Runs the composed statement. If the keys are probably new, this may first try the variant
    /// with a plain INSERT, which is faster. On a unique violation, it falls back to ON CONFLICT.
    async fn send_with_fallback(
        &mut self,
        statement: &Composed,
        rows: &[FreshRow<'_>],
        limits: &Limits,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let is_new =
            |row: &FreshRow<'_>| row.receive_count < 2 && row.entry.status == Status::Processed;
        let are_new = rows.iter().all(is_new);
        if self.shared.insert_strategy.choose(are_new, rows.len()) == Insert::Plain {
            match self
                .send_in_one_session(&statement.plain, rows, limits)
                .await
            {
                Err(error) if error.is_unique_violation() => {
                    self.shared.insert_strategy.restart_cooldown()
                }
                result => return result,
            }
        }
        let claims = self
            .send_in_one_session(&statement.on_conflict, rows, limits)
            .await?;
        let all_inserted = claims.iter().all(|row| *row == RowClaim::Won);
        self.shared
            .insert_strategy
            .record_result(are_new, all_inserted);
        Ok(claims)
    }

    /// Sends the statement, inside an explicit transaction if there is a pooler.
    ///
    /// Behind a pooler, the statement must be prepared each time, which takes several round trips.
    /// The transaction keeps them all in the same server session. Inlining the values, as an
    /// ordinary claim does, is not an option, because the server logs failed statements and would
    /// then log the message bodies.
    async fn send_in_one_session(
        &mut self,
        statement: &SqlStr,
        rows: &[FreshRow<'_>],
        limits: &Limits,
    ) -> Result<Vec<RowClaim>, StoreError> {
        if !self.is_pooled() {
            return self
                .send_statement(statement, rows, limits.claim_wait)
                .await;
        }
        let begin = self.begin_sql(self.shared.isolation.level, limits);
        let begun = self.simple_query(begin).await;
        begun.map_err(|error| StoreError::new(Stage::Begin, error))?;
        let claims = self
            .send_statement(statement, rows, limits.claim_wait)
            .await;
        match &claims {
            Ok(_) => {
                let committed = self.simple_query("COMMIT".to_owned()).await;
                committed.map_err(|error| StoreError::new(Stage::Statement, error))?;
            }
            Err(error) if error.kind() == ErrorKind::Connection => {}
            Err(_) => {
                let rolled_back = self.simple_query("ROLLBACK".to_owned()).await;
                rolled_back.map_err(|error| StoreError::new(Stage::RollBack, error))?;
            }
        }
        claims
    }

    /// Binds the rows as sorted arrays, runs the statement, and returns the result for each row.
    async fn send_statement(
        &mut self,
        statement: &SqlStr,
        rows: &[FreshRow<'_>],
        claim_wait: Duration,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let order = sorted_indexes(rows.iter().map(|row| row.entry), self.table().layout);
        let sorted: Vec<&FreshRow<'_>> =
            order.iter().filter_map(|index| rows.get(*index)).collect();
        let columns = Columns::new(sorted.iter().map(|row| row.entry));
        let consumer = rows.first().map(|row| row.entry.consumer.as_str());
        let has_groups = sorted.iter().any(|row| row.group_id.is_some());
        let groups: Option<Vec<_>> =
            has_groups.then(|| sorted.iter().map(|row| row.group_id).collect());
        let result_rows = sqlx::query(statement.clone())
            .persistent(!self.is_pooled())
            .bind(consumer)
            .bind(milliseconds(claim_wait).to_string())
            .bind(i64::try_from(rows.len()).unwrap_or(i64::MAX))
            .bind(columns.sources)
            .bind(columns.message_ids)
            .bind(columns.sent_at)
            .bind(columns.statuses)
            .bind(columns.fingerprints)
            .bind(columns.transport_ids)
            .bind(
                sorted
                    .iter()
                    .map(|row| without_bom(row.body))
                    .collect::<Vec<_>>(),
            )
            .bind(
                sorted
                    .iter()
                    .map(|row| row.receive_count)
                    .collect::<Vec<_>>(),
            )
            .bind(groups)
            .fetch_all(&mut self.session.pg)
            .await
            .map_err(|error| StoreError::new(Stage::Statement, error))?;
        let result = SetResult::read(&result_rows)?;
        let entries: Vec<Arc<Entry>> = rows.iter().map(|row| Arc::clone(row.entry)).collect();
        self.resolve_claims(&result, &entries).await
    }
}
