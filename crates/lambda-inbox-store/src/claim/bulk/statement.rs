//! For consumers that are one SQL statement over the fresh messages. We send claim and effect as one statement, which
//! is its own transaction. So a batch takes one round trip, and there is nothing to settle.

use super::citus::HAS_CITUS;
use crate::claim::begin::{CLEAN_UP, Limits};
use crate::claim::rows::{Columns, Part, sorted};
use crate::claim::{
    CarriedOver, Claim, ClaimOrConnection, Claimed, Failure, Hints, RowClaim, Settled,
};
use crate::connection::Connection;
use crate::error::{ErrorKind, Stage, StoreError};
use crate::key::{Entry, Status, without_bom};
use crate::schema::{Profile, Table};
use crate::sql::milliseconds;
use crate::sql::sets::{Insert, NOTHING_FRESH, composed};
use sqlx::{AssertSqlSafe, Row, SqlSafeStr, SqlStr};
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a composed statement may run in the server. We set this once for each connection: setting it for each
/// invocation would cost the round trip that we save here. At the client's own deadline we close the socket.
const STATEMENT_MAX: Duration = Duration::from_secs(30);

/// Removes what a trigger or a function may have left in the session, above all locks, and sets the session up for the
/// next statement.
fn clean_up() -> String {
    format!(
        "{CLEAN_UP}; {}; SELECT pg_advisory_unlock_all()",
        settings()
    )
}

/// The session's settings that apply to the statement's own transaction. The last one keeps bodies out of the server's
/// log.
fn settings() -> String {
    format!(
        "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED, READ WRITE; \
         SET synchronous_commit = on; SET statement_timeout = {}; \
         SET log_parameter_max_length_on_error = 0",
        milliseconds(STATEMENT_MAX)
    )
}

/// Commits the claims of messages that need no work.
async fn commit(claim: Claim, until: Instant) -> Result<Option<Connection>, Box<Failure>> {
    match claim.settle(until, None).await {
        Settled::Committed(CarriedOver::Connection(connection)) => Ok(connection),
        Settled::Committed(CarriedOver::Claimed(..)) => Ok(None),
        Settled::Refused(failure) => Err(failure),
        Settled::Unknown(error) => Err(Failure::without_connection(error)),
        Settled::Unflushed(_) | Settled::Violated(_) => Err(Failure::without_connection(
            StoreError::no_answer(Stage::Settle),
        )),
    }
}

/// A user's statement, composed with the claim.
#[derive(Clone, Debug)]
pub struct Statement {
    direct: Composed,
    /// We may find a pooler at any time.
    pooled: Composed,
}

#[derive(Clone, Debug)]
struct Composed {
    plain: SqlStr,
    on_conflict: SqlStr,
}

/// One message as the relation `fresh` shows it.
#[derive(Clone, Debug)]
pub struct FreshRow<'a> {
    /// The row to be claimed.
    pub entry: &'a Arc<Entry>,
    /// The body, which must be JSON that `jsonb` takes, apart from a byte order mark.
    pub body: &'a str,
    /// The value of `receive_count`.
    pub receive_count: i32,
    /// The value of `group_id`.
    pub group_id: Option<&'a str>,
}

impl Statement {
    /// Composes `sql` with the claim in `table`. `sql` must be one INSERT, UPDATE or DELETE that reads the relation
    /// `fresh`, which has these columns: `position`, `message_id` (the SQS MessageId), `source` and `key` (the inbox
    /// key), `body jsonb`, `sent_at`, `receive_count`, `group_id`.
    ///
    /// # Errors
    /// [`StatementError`] if `sql` is none of these, or more than one statement.
    pub fn new(sql: &str, table: &Table) -> Result<Self, StatementError> {
        let sql = sql.trim().trim_end_matches(';').trim_end();
        let verb = sql.split_whitespace().next().unwrap_or_default();
        if !["INSERT", "UPDATE", "DELETE"]
            .iter()
            .any(|known| verb.eq_ignore_ascii_case(known))
        {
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
        // The text is safe to build: the schema's name is checked and quoted, and the statement is the user's own.
        let with = |insert| AssertSqlSafe(composed(table, insert, sql)).into_sql_str();
        Self {
            plain: with(Insert::Plain),
            on_conflict: with(Insert::OnConflict),
        }
    }
}

/// The statement cannot be composed with the claim.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StatementError {
    /// It begins with another word. Postgres would not run a SELECT here, because nothing reads its rows.
    #[error("the statement must begin with INSERT, UPDATE or DELETE")]
    Verb,
    /// It has a semicolon in it. If the semicolon is part of a text, write it as `chr(59)`, or move the text into a
    /// function.
    #[error(
        "the statement has a semicolon in it; it must be one statement (write chr(59) in texts)"
    )]
    Several,
}

lambda_inbox_connect::debug_is_text!(StatementError);

impl Connection {
    /// Claims the rows and runs the statement over those that were won. When this returns, both are durable. One round
    /// trip, four behind a pooler; one more on a connection's first use, on Citus, and if another delivery commits rows
    /// while the claim waits for them. If no row was won, the statement changes nothing, and this takes two more.
    ///
    /// `limits.claim_wait` is how long the claim waits for other deliveries.
    ///
    /// # Errors
    /// [`Failure`], usually with stage [`Stage::Statement`]. Nothing is stored, unless the error's kind is
    /// [`ErrorKind::Connection`]: then we do not know.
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
        let composed = statement.plain.as_str();
        if let Err(error) = self.refuse_citus_tables(composed, limits.until).await {
            return failed(error, None);
        }
        match timeout_at(limits.until, self.send(statement, rows, limits)).await {
            Ok(Ok(claims)) => {
                self.send_clean_up().await;
                Ok((claims, Some(self)))
            }
            Ok(Err(error)) if error.sqlstate().as_deref() == Some(NOTHING_FRESH) => {
                self.claim_without_statement(rows, limits, error).await
            }
            // If not even the roll-back worked, the connection may be inside a transaction.
            Ok(Err(error))
                if error.kind() == ErrorKind::Connection || error.stage() == Stage::RollBack =>
            {
                failed(error, None)
            }
            Ok(Err(error)) if self.is_pooled() => failed(error, Some(self)),
            // sqlx has not read the answer to its end yet, and can send nothing before that. So we wait for the
            // clean-up here.
            Ok(Err(error)) => match timeout_at(limits.until, self.rows(clean_up())).await {
                Ok(Ok(_)) => failed(error, Some(self)),
                Ok(Err(_)) | Err(_) => failed(error, None),
            },
            Err(_) => failed(StoreError::no_answer(Stage::Statement), None),
        }
    }

    /// Sends the clean-up without waiting for the answer. The next query reads it.
    async fn send_clean_up(&mut self) {
        if self.is_pooled() {
            return;
        }
        let mut sending = Box::pin(self.rows(clean_up()));
        poll_fn(|context| {
            let _ = sending.as_mut().poll(context);
            Poll::Ready(())
        })
        .await;
    }

    /// The statement has undone itself, because no message was left for it. Another claim finds the result for each
    /// message.
    async fn claim_without_statement(
        self,
        rows: &[FreshRow<'_>],
        limits: &Limits,
        error: StoreError,
    ) -> Result<(Vec<RowClaim>, Option<Connection>), Box<Failure>> {
        let entries: Vec<Arc<Entry>> = rows.iter().map(|row| Arc::clone(row.entry)).collect();
        let Claimed {
            rows,
            claim_or_connection,
        } = self.claim_keys(&entries, Hints::default(), limits).await?;
        let has_work = |(entry, row): (&Arc<Entry>, &RowClaim)| {
            *row == RowClaim::Won && entry.status == Status::Processed
        };
        match claim_or_connection {
            ClaimOrConnection::Connection(connection) => Ok((rows, connection)),
            // A row has disappeared meanwhile, or the user's statement itself failed with this SQLSTATE.
            ClaimOrConnection::Claim(claim) if entries.iter().zip(&rows).any(has_work) => {
                let connection = claim.roll_back(limits.until).await;
                Err(Box::new(Failure { error, connection }))
            }
            ClaimOrConnection::Claim(claim) => Ok((rows, commit(claim, limits.until).await?)),
        }
    }

    /// Sets up the session, because the statement's own transaction takes its properties from there. If the connection
    /// has idled, we first check that it is alive: if a statement is not answered, we do not know whether it ran.
    async fn prepare_session(&mut self, until: Instant) -> Result<(), StoreError> {
        let is_set = self.session.runs_statements || self.is_pooled();
        if is_set && self.session.has_citus.is_some() && !self.has_idled() {
            return Ok(());
        }
        let sql = if is_set {
            HAS_CITUS.to_owned()
        } else {
            // A function may have used the connection before.
            let check = self.table().check();
            format!("{CLEAN_UP}; {check}; {}; {HAS_CITUS}", settings())
        };
        let until = self.first_answer(until, Duration::ZERO);
        match timeout_at(until, self.rows(sql)).await {
            Ok(Ok(rows)) => {
                self.session.has_citus = rows.last().and_then(|row| row.try_get(0).ok());
                self.session.runs_statements = true;
                self.has_answered();
                Ok(())
            }
            Ok(Err(error)) => Err(self.not_begun(error)),
            Err(_) => Err(StoreError::no_answer(Stage::Begin)),
        }
    }

    fn is_pooled(&self) -> bool {
        self.table().profile == Profile::Pooled
    }

    /// Tries a plain INSERT first, if that is likely to work.
    async fn send(
        &mut self,
        statement: &Composed,
        rows: &[FreshRow<'_>],
        limits: &Limits,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let is_new =
            |row: &FreshRow<'_>| row.receive_count < 2 && row.entry.status == Status::Processed;
        let are_new = rows.iter().all(is_new);
        if self.shared.caution.choose(are_new, rows.len()) == Insert::Plain {
            match self
                .send_in_one_session(&statement.plain, rows, limits)
                .await
            {
                Err(error) if error.is_a_unique_violation() => self.shared.caution.raise(),
                sent => return sent,
            }
        }
        let claims = self
            .send_in_one_session(&statement.on_conflict, rows, limits)
            .await?;
        let were_all_won = claims.iter().all(|row| *row == RowClaim::Won);
        self.shared.caution.note(are_new, were_all_won);
        Ok(claims)
    }

    /// Behind a pooler we have no session to set up or to prepare statements in. The statement then takes several round
    /// trips, and its own transaction keeps them in one session. We do not write its values into the text as for a claim, because
    /// the server logs failed statements, and bodies would be in them.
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
        let failed = |stage| move |error| StoreError::new(stage, error);
        let begun = self.rows(self.begin_sql(limits)).await;
        begun.map_err(failed(Stage::Begin))?;
        let claims = self
            .send_statement(statement, rows, limits.claim_wait)
            .await;
        match &claims {
            Ok(_) => {
                let committed = self.rows("COMMIT".to_owned()).await;
                committed.map_err(failed(Stage::Statement))?;
            }
            Err(error) if error.kind() == ErrorKind::Connection => {}
            Err(_) => {
                let undone = self.rows("ROLLBACK".to_owned()).await;
                undone.map_err(failed(Stage::RollBack))?;
            }
        }
        claims
    }

    async fn send_statement(
        &mut self,
        statement: &SqlStr,
        rows: &[FreshRow<'_>],
        wait: Duration,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let order = sorted(rows.iter().map(|row| row.entry), self.table().layout);
        let sorted: Vec<&FreshRow<'_>> =
            order.iter().filter_map(|index| rows.get(*index)).collect();
        let columns = Columns::new(sorted.iter().map(|row| row.entry));
        let consumer = rows.first().map(|row| row.entry.consumer.as_str());
        let groups = sorted.iter().any(|row| row.group_id.is_some());
        let groups: Option<Vec<_>> =
            groups.then(|| sorted.iter().map(|row| row.group_id).collect());
        let found = sqlx::query(statement.clone())
            .persistent(!self.is_pooled())
            .bind(consumer)
            .bind(milliseconds(wait).to_string())
            .bind(i64::try_from(rows.len()).unwrap_or(i64::MAX))
            .bind(columns.sources)
            .bind(columns.message_ids)
            .bind(columns.sent_at)
            .bind(columns.statuses)
            .bind(columns.fingerprints)
            .bind(columns.transports)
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
        let part = Part::read(&found)?;
        let entries: Vec<Arc<Entry>> = rows.iter().map(|row| Arc::clone(row.entry)).collect();
        self.read_all(&part, &entries).await
    }
}
