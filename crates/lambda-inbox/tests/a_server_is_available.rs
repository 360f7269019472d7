//! Cargo runs test programs in alphabetical order, and stops after the first that fails. Without
//! PostgreSQL, `cargo test` therefore prints this one failure instead of hundreds.

use lambda_inbox_testkit::postgres::TestDatabase;

#[tokio::test]
async fn the_tests_can_create_a_database() {
    if let Err(error) = TestDatabase::create().await {
        panic!(
            "These tests need PostgreSQL. Run `make test`, which downloads it unless DATABASE_URL \
             is set.\n\n{error:?}"
        );
    }
}
