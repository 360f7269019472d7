//! The fixture's tables, and what they show.

use lambda_inbox_tests::World;

pub(crate) const SCHEMA: &str = include_str!("../../fixtures/fifo/schema.sql");

/// For the next case.
pub(crate) async fn clear(world: &mut World) {
    let sql = "TRUNCATE account, account_entry, lambda_inbox.inbox";
    world.execute(sql).await;
}

/// An empty account with one command behind it: its opening, with number 1.
pub(crate) async fn open(world: &mut World, id: &str) {
    let sql = format!("INSERT INTO account VALUES ('{id}', 0, 1, false, false)");
    world.execute(&sql).await;
}

pub(crate) async fn set_hold(world: &mut World, id: &str, on: bool) {
    let sql = format!("UPDATE account SET on_hold = {on} WHERE id = '{id}'");
    world.execute(&sql).await;
}

/// The numbers of the commands that were carried out, in the order in which they committed.
pub(crate) async fn entries(world: &mut World, id: &str) -> Vec<i64> {
    let sql = format!("SELECT number FROM account_entry WHERE account = '{id}' ORDER BY seq");
    world.rows(&sql).await.into_iter().map(|(n,)| n).collect()
}

/// The balance, and whether the account is closed.
pub(crate) async fn state(world: &mut World, id: &str) -> (i64, bool) {
    let sql = format!("SELECT balance, closed FROM account WHERE id = '{id}'");
    world.rows(&sql).await.remove(0)
}

/// How many keys the inbox has, and how many commands were carried out.
pub(crate) async fn keys_and_entries(world: &mut World) -> (usize, usize) {
    let keys = world.count("lambda_inbox.inbox").await;
    (keys, world.count("account_entry").await)
}
