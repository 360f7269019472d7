//! A fault of sqlx that the inbox cannot see. No inbox takes part here. The test fails once sqlx has fixed it.

use crate::support::World;
use lambda_inbox::sqlx::{self, Connection, PgConnection};

const FIXED: &str = "sqlx no longer loses writes after a cancelled nested commit. Require that release in Cargo.toml. Then \
    remove this file, `is_committing` in tests/hostile, and the warnings about it in docs/guide/rust.md, \
    tests/hostile/main.rs, the rustdoc of Handler and the store's connection/depth.rs";

/// sqlx names a savepoint after its depth, and a rollback leaves it in place. A cancelled commit releases the newer
/// savepoint of that name, and then rolls back to the older one.
#[tokio::test]
async fn sqlx_undoes_earlier_writes_if_a_nested_commit_is_cancelled() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    let options = proxy.options(&world.database.options());
    let mut connection = PgConnection::connect_with(&options).await.unwrap();
    let write = |id| sqlx::query("INSERT INTO effect (message_id) VALUES ($1)").bind(id);

    let mut outer = connection.begin().await.unwrap();
    write("before").execute(&mut *outer).await.unwrap();
    outer.begin().await.unwrap().rollback().await.unwrap();
    write("lost").execute(&mut *outer).await.unwrap();

    let nested = outer.begin().await.unwrap();
    let hold = proxy.hold_before(b"RELEASE");
    tokio::select! {
        done = nested.commit() => panic!("the proxy has not held the commit back: {done:?}"),
        () = hold.held() => {}
    }
    hold.release();

    // A fix may keep the write, or fail the transaction.
    write("after").execute(&mut *outer).await.expect(FIXED);
    outer.commit().await.expect(FIXED);
    let stored = sqlx::query_scalar("SELECT message_id FROM effect ORDER BY 1");
    let stored: Vec<String> = stored.fetch_all(&mut connection).await.unwrap();
    assert_eq!(stored, ["after", "before"], "{FIXED}");
}
