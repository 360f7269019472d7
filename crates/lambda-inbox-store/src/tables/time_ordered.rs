//! Creates the table of the time-ordered layout, whose primary key begins with the time at which
//! the message was sent to SQS. Inserts of new keys (claims) therefore touch the same few index
//! pages, however many keys are stored.
//!
//! The layout is correct only for keys that always have the same send time. The same key with two
//! send times would be two rows, so a duplicate would be processed.
//!
//! The table is in the same schema as `inbox`, the table of the keyed layout, so one schema can
//! serve consumers of both layouts. It is created on demand, because most inboxes never need it. A
//! migration that changes `inbox` must change this table too.
//!
//! Partitioning by processing time would let duplicates through, hash partitions would never
//! expire, and pg_partman drops partitions without checking their keys.

use crate::schema::{Schema, dollar_quote, time_ordered_table};
use crate::sql::{execute, has_table};
use crate::tables::citus;
use crate::tables::ddl::{
    DdlLockTimeouts, HELD_BY_MIGRATION, begin_ddl, commit_or_roll_back, fix_hint,
};
use crate::tables::owner::block_with_owner_fix;
use crate::tables::partitions::{self, PartitionsError};
use sqlx::PgConnection;

/// The result of [`create_time_ordered`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeOrdered {
    /// Whether this call created the table.
    pub created: bool,
    /// The partitions that were created, oldest first.
    pub partitions: Vec<String>,
}

/// Creates the time-ordered table in `schema`, which must already exist (see
/// [`migrate`](crate::tables::migrate)). Also creates its daily partitions (by send time, in UTC),
/// from [`DAYS_BACK`](crate::DAYS_BACK) days ago to [`DAYS_AHEAD`](crate::DAYS_AHEAD) days ahead.
///
/// Does nothing if all of these exist. Concurrent calls are safe, and wait for each other.
///
/// # Errors
/// [`LayoutError`]. Partitions that were already created remain, and a retry creates the rest.
pub async fn create_time_ordered(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<TimeOrdered, LayoutError> {
    let failed = |source| LayoutError::Database {
        schema: schema.clone(),
        source,
    };
    let created = create_table(connection, schema).await.map_err(failed)?;
    let partitions = partitions::create_missing_partitions(connection, schema).await?;
    Ok(TimeOrdered {
        created,
        partitions,
    })
}

/// Returns whether the schema has a time-ordered table.
pub(crate) async fn exists(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    has_table(connection, &time_ordered_table(schema)).await
}

/// Creates the table if it is missing, and returns whether it did.
async fn create_table(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    begin_ddl(connection, schema, DdlLockTimeouts::DEFAULT).await?;
    let created = create_if_missing(connection, schema).await;
    commit_or_roll_back(connection, created).await
}

async fn create_if_missing(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    if exists(connection, schema).await? {
        return Ok(false);
    }
    let quote = dollar_quote("file");
    let create = create_sql(schema);
    let block = format!(
        "EXECUTE {quote}{create}{quote};\n{}",
        citus::set_up_sql(schema)
    );
    execute(connection, &block_with_owner_fix(schema, &block)).await?;
    Ok(true)
}

/// Returns the SQL that creates the table. The columns are those of `inbox`, except that the send
/// time is NOT NULL. There is no index on `processed_at`, because the prune drops whole partitions,
/// and a second index would double what a claim writes.
fn create_sql(schema: &Schema) -> String {
    let table = time_ordered_table(schema);
    let schema = schema.quoted();
    format!(
        "CREATE TABLE {table} (\
           consumer             text        COLLATE \"C\" NOT NULL, \
           source               text        COLLATE \"C\" NOT NULL, \
           message_id           text        COLLATE \"C\" NOT NULL, \
           sent_at              timestamptz NOT NULL, \
           processed_at         timestamptz NOT NULL DEFAULT now(), \
           status               text        COLLATE \"C\" NOT NULL DEFAULT 'processed', \
           fingerprint          bytea       NOT NULL, \
           transport_message_id text        COLLATE \"C\", \
           CONSTRAINT inbox_by_time_pkey PRIMARY KEY (sent_at, consumer, source, message_id)\
         ) PARTITION BY RANGE (sent_at); \
         SELECT {schema}.let_only_the_inbox_commit('{table}')"
    )
}

/// The time-ordered table could not be created.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum LayoutError {
    /// A statement failed.
    #[error(
        "the time-ordered table could not be created in schema {schema}{}",
        fix_hint(source, HELD_BY_MIGRATION)
    )]
    Database {
        /// The target schema.
        schema: Schema,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// A partition could not be created.
    #[error("the time-ordered table exists, but some partitions are missing")]
    Partitions(#[from] PartitionsError),
}

lambda_inbox_connect::debug_is_text!(LayoutError);
