//! The bank's tables in a temporary Postgres database.

use lambda_inbox::tables::Schema;
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::runtime::LocalRuntimeBuilder;
use sqlx::PgConnection;
use tokio::sync::Mutex;

use crate::bank::{Bank, BankError, Ledger};
use crate::scenario::Scenario;

pub(crate) struct PostgresBank {
    database: TestDatabase,
    connection: Mutex<PgConnection>,
    opening_balance: i64,
}

impl PostgresBank {
    pub(crate) async fn open(scenario: &Scenario) -> Result<Self, BankError> {
        let database = TestDatabase::create().await?;
        let mut connection = database.connect().await?;
        lambda_inbox::tables::migrate(&mut connection, &Schema::default())
            .await
            .map_err(|error| BankError::Migrate(error.into()))?;
        sqlx::raw_sql(include_str!("../../schema.sql"))
            .execute(&mut connection)
            .await?;
        Ok(Self {
            database,
            connection: Mutex::new(connection),
            opening_balance: scenario.opening_balance(),
        })
    }

    /// Returns whether a record that the broker is still redelivering has failed at least `times`
    /// times, according to the inbox.
    pub(crate) async fn has_failed(&self, times: u32) -> Result<bool, BankError> {
        let sql = "SELECT EXISTS (SELECT FROM lambda_inbox.inbox_parked WHERE status = 'failing' AND failures >= $1)";
        let query = sqlx::query_scalar(sql).bind(i64::from(times));
        Ok(query.fetch_one(&mut *self.connection.lock().await).await?)
    }

    /// Returns the bodies of the records that the inbox has parked.
    pub(crate) async fn parked(&self) -> Result<Vec<String>, BankError> {
        let sql = "SELECT convert_from(decode(convert_from(record, 'UTF8')::json ->> 'data', 'base64'), 'UTF8') \
                   FROM lambda_inbox.inbox_parked WHERE status = 'parked'";
        Ok(sqlx::query_scalar(sql)
            .fetch_all(&mut *self.connection.lock().await)
            .await?)
    }

    /// Drops the database.
    pub(crate) async fn close(self) -> Result<(), BankError> {
        drop(self.connection);
        Ok(self.database.drop_now().await?)
    }
}

impl Bank for PostgresBank {
    const NAME: &str = "Postgres";
    const LOOKS_PER_PAYMENT: usize = 8;

    fn configure(&self, function: LocalRuntimeBuilder) -> LocalRuntimeBuilder {
        function
            .env("DATABASE_URL", self.database.url())
            // Without this, a poison record would hold up its group until an operator skipped it.
            .env("LAMBDA_INBOX_OVERTAKE", "on")
    }

    async fn ledger(&self) -> Result<Ledger, BankError> {
        let bookings: Vec<(String, i64)> =
            sqlx::query_as("SELECT payment_id, count(*) FROM payment GROUP BY payment_id")
                .fetch_all(&mut *self.connection.lock().await)
                .await?;
        let balances: Vec<(String, i64)> = sqlx::query_as("SELECT id, balance FROM account")
            .fetch_all(&mut *self.connection.lock().await)
            .await?;
        Ok(Ledger {
            bookings: bookings.into_iter().collect(),
            balances: balances.into_iter().collect(),
        })
    }

    async fn open_accounts(&self, ids: &[String]) -> Result<(), BankError> {
        sqlx::query("INSERT INTO account (id, balance) SELECT id, $2 FROM unnest($1) AS id")
            .bind(ids)
            .bind(self.opening_balance)
            .execute(&mut *self.connection.lock().await)
            .await?;
        Ok(())
    }

    async fn count_bookings(&self) -> Result<usize, BankError> {
        let count: i64 = sqlx::query_scalar("SELECT count(*) FROM payment")
            .fetch_one(&mut *self.connection.lock().await)
            .await?;
        Ok(usize::try_from(count).unwrap_or(0))
    }
}
