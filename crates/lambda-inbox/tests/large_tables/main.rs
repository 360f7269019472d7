//! No query grows with what waits or with what was done. The real functions run on large tables, and the server counts what
//! they read. `LARGE_TABLE_ROWS=1000000` gives each table a million rows; `--nocapture` shows the counts.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cached_plans;
mod claims;
#[path = "../behaviour/support/handler_kinds.rs"]
mod handler_kinds;
mod page;
mod questions;
mod reads;
mod tables;

use tables::{Backlog, Tables};

async fn try_everything(mut tables: Tables) {
    claims::of_handlers(&mut tables).await;
    claims::in_sql(&mut tables).await;
    questions::about_one_message(&mut tables).await;
    questions::about_all(&mut tables).await;
    page::all(&mut tables).await;
    questions::prune(&mut tables).await;
    assert!(tables.too_much.is_empty(), "{:#?}", tables.too_much);
}

#[tokio::test]
async fn no_query_grows_with_the_tables() {
    let tables = Tables::new().await;
    tables.fill_with_what_was_done().await;
    tables.fill_with_what_is_new(Backlog::OneGroup).await;
    tables.run("ANALYZE").await;
    try_everything(tables).await;
}

/// The server renews its statistics only after a fiftieth of a table has changed.
#[tokio::test]
async fn no_query_grows_with_a_new_consumer_or_a_sudden_backlog() {
    let tables = Tables::new().await;
    tables.fill_with_what_was_done().await;
    tables.run("ANALYZE").await;
    tables.fill_with_what_is_new(Backlog::ManyGroups).await;
    try_everything(tables).await;
}

/// It has no statistics, and the primary key of schema version 2.
#[tokio::test]
async fn no_query_grows_with_an_old_database_that_was_just_restored() {
    let tables = Tables::new().await;
    tables
        .run("ALTER TABLE inbox DROP CONSTRAINT inbox_pkey, ADD PRIMARY KEY (consumer, source, message_id)")
        .await;
    tables.fill_with_what_was_done().await;
    tables.fill_with_what_is_new(Backlog::ManyGroups).await;
    try_everything(tables).await;
}
