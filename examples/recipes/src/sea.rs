//! SeaORM on the message's connection.
//!
//! It needs the crates `async-trait`, `sea-query-sqlx`, and `sea-orm` 2.0 with the feature `sqlx-postgres`. Do not use SeaORM's own
//! `DatabaseConnection` in a handler: what you write there does not commit together with the message.

use async_trait::async_trait;
use lambda_inbox::Message;
use lambda_inbox::sqlx::query::Query;
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection, Postgres};
use sea_orm::entity::prelude::*;
use sea_orm::{DbBackend, ExecResult, QueryResult, RuntimeErr, Set, Statement};
use sea_query_sqlx::SqlxValues;
use std::sync::Arc;
use tokio::sync::Mutex;

/// SeaORM shares its connections, so a lock lends this one to one statement at a time.
#[derive(Debug)]
pub struct SeaConnection<'c>(Mutex<&'c mut PgConnection>);

impl<'c> SeaConnection<'c> {
    /// Takes the connection that the handler got.
    pub fn new(connection: &'c mut PgConnection) -> Self {
        Self(Mutex::new(connection))
    }
}

#[async_trait]
impl ConnectionTrait for SeaConnection<'_> {
    fn get_database_backend(&self) -> DbBackend {
        DbBackend::Postgres
    }

    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        let mut connection = self.0.lock().await;
        let done = query(&statement).execute(&mut **connection).await;
        done.map(Into::into).map_err(failed)
    }

    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        let mut connection = self.0.lock().await;
        let sql = sqlx::raw_sql(AssertSqlSafe(sql));
        let done = sql.execute(&mut **connection).await;
        done.map(Into::into).map_err(failed)
    }

    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        let mut connection = self.0.lock().await;
        let row = query(&statement).fetch_optional(&mut **connection).await;
        row.map(|row| row.map(Into::into)).map_err(failed)
    }

    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        let mut connection = self.0.lock().await;
        let rows = query(&statement).fetch_all(&mut **connection).await;
        let rows = rows.map_err(failed)?;
        Ok(rows.into_iter().map(Into::into).collect())
    }
}

fn query(statement: &Statement) -> Query<'_, Postgres, SqlxValues> {
    let values = statement.values.clone();
    let values = SqlxValues(values.unwrap_or(sea_orm::Values(Vec::new())));
    sqlx::query_with(AssertSqlSafe(statement.sql.as_str()), values)
}

fn failed(error: sqlx::Error) -> DbErr {
    DbErr::Query(RuntimeErr::SqlxError(Arc::new(error)))
}

/// A table, as SeaORM describes it.
#[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
#[sea_orm(table_name = "sale")]
pub struct Model {
    #[sea_orm(primary_key)]
    id: i64,
    item: i64,
}

/// The table has no relations.
#[derive(Clone, Copy, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

impl ActiveModelBehavior for ActiveModel {}

/// Books a sale.
///
/// # Errors
/// If the sale cannot be booked.
pub async fn book(item: &Message<i64>, connection: &mut PgConnection) -> Result<(), DbErr> {
    let connection = SeaConnection::new(connection);
    let sale = ActiveModel {
        item: Set(item.body),
        ..Default::default()
    };
    sale.insert(&connection).await?;
    Ok(())
}
