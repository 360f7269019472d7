//! What the inbox on Redis promises, each as a test against a real server. `REDIS_SERVER` chooses its program.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

/// A [`support::World`] with these arguments for its server. Leaves the test out if there is no server.
macro_rules! world {
    ($($argument:expr),*) => {{
        if lambda_inbox_testkit::postgres::is_left_out("redis-server") {
            return;
        }
        $crate::support::World::new(&[$($argument),*], &[]).await
    }};
}

mod batch;
mod claims;
#[path = "../behaviour/support/clock.rs"]
#[expect(dead_code, reason = "the tests on Postgres use the rest")]
mod clock;
mod cluster;
mod connecting;
mod faults;
mod stored;
mod support;
mod time;
