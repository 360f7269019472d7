//! The time-ordered layout: a second table whose primary key begins with the time at which SQS received the message. So
//! claims touch the same few pages of the index however many keys are kept.
//!
//! It is in the same schema as the keyed table, and a schema can serve both kinds of consumers. It is right only for
//! keys that always have the same send time: one key with two times would be two rows, and a duplicate would run. It is
//! created on demand, because most inboxes never need it. It has no second index, which would double what a claim writes.
//! A migration that changes the keyed table must change this one too.

use crate::schema::{Schema, time_ordered_table};
use crate::sql::{execute, has_table};
use crate::tables::ddl::{DdlWaits, OTHERS, begin_ddl, finish, fix};
use crate::tables::owner::then_hand_over;
use crate::tables::partitions::{self, PartitionsError};
use sqlx::PgConnection;

/// What [`create_time_ordered`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeOrdered {
    /// Whether the table was not there before.
    pub created: bool,
    /// The partitions that were created, oldest first.
    pub partitions: Vec<String>,
}

/// Creates the time-ordered table in `schema`, which must exist already (see [`migrate`](crate::tables::migrate)), and
/// its partitions: one for each day (UTC) of the send time, from [`DAYS_BACK`](crate::DAYS_BACK) to
/// [`DAYS_AHEAD`](crate::DAYS_AHEAD). Does nothing if all is there. Safe if many run at once: they wait for each other.
///
/// # Errors
/// [`LayoutError`]; partitions that were finished stay. Running it again goes on from there.
pub async fn create_time_ordered(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<TimeOrdered, LayoutError> {
    let failed = |source| LayoutError::Database {
        schema: schema.clone(),
        source,
    };
    let created = create_table(connection, schema).await.map_err(failed)?;
    let partitions = partitions::create_ahead(connection, schema).await?;
    Ok(TimeOrdered {
        created,
        partitions,
    })
}

/// Whether there is a time-ordered table.
pub(crate) async fn exists(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    has_table(connection, &time_ordered_table(schema)).await
}

/// Creates the table if it is missing. Returns whether it did.
async fn create_table(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    begin_ddl(connection, schema, DdlWaits::USUAL).await?;
    let created = find_or_create(connection, schema).await;
    finish(connection, created).await
}

async fn find_or_create(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<bool> {
    if exists(connection, schema).await? {
        return Ok(false);
    }
    execute(connection, &then_hand_over(schema, &create_sql(schema))).await?;
    Ok(true)
}

/// The same columns as `inbox`, but the send time is never null. No second index: the prune drops partitions, and an
/// index by `processed_at` would double what a claim writes.
fn create_sql(schema: &Schema) -> String {
    let (table, schema) = (time_ordered_table(schema), schema.quoted());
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
        fix(source, OTHERS)
    )]
    Database {
        /// The schema.
        schema: Schema,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// A partition could not be created.
    #[error("the time-ordered table is there, but not all of its partitions")]
    Partitions(#[from] PartitionsError),
}

lambda_inbox_connect::debug_is_text!(LayoutError);
