//! What handlers really do to their connection. Each message has one effect in the end, and the next message notices
//! nothing.

use crate::support::{Act, After, MINUTE, World, many, one, store_id, swallow};
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::{Handler, HandlerError, Message};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// Fails the first message after `act`, and uses a nested transaction for the others, which fail once each.
struct Nested {
    act: Act,
    runs: AtomicU32,
}

impl Handler<String> for Nested {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        if message.message_id() == "first" {
            (self.act)(connection).await?;
            return Err("on purpose".into());
        }
        let mut nested = connection.begin().await?;
        store_id(message, &mut nested).await?;
        nested.commit().await?;
        match self.runs.fetch_add(1, Ordering::Relaxed) {
            0 => Err("on purpose".into()),
            _ => Ok(()),
        }
    }
}

/// If sqlx believed that the connection is outside a transaction, the next message's nested one would be a real one.
#[tokio::test]
async fn a_begin_that_fails_or_is_cancelled_does_not_let_the_next_message_commit_early() {
    let acts: [(&str, Act); 4] = [
        ("cancelled", |c| {
            Box::pin(async move {
                let _ = timeout(Duration::ZERO, c.begin()).await;
                Ok(())
            })
        }),
        ("cancelled later", |c| {
            Box::pin(async move {
                let _ = timeout(Duration::from_micros(50), c.begin()).await;
                Ok(())
            })
        }),
        ("failed", |c| {
            Box::pin(async move {
                swallow(c, "SELECT 1 FROM nowhere").await?;
                assert!(c.begin().await.is_err());
                Ok(())
            })
        }),
        ("forgotten", |c| {
            Box::pin(async move {
                std::mem::forget(c.begin().await?);
                Ok(())
            })
        }),
    ];
    let world = World::new().await;
    for (name, act) in acts {
        world.clear().await;
        let runs = AtomicU32::new(0);
        let service = world.inbox().build().unwrap();
        let service = service.text_handler(Nested { act, runs });
        let answer = world
            .deliver(&service, MINUTE, many(["first", "second"]))
            .await;
        let back = ["first", "second"].map(str::to_owned).to_vec();
        assert_eq!(answer, Ok(back), "{name}");
        assert_eq!(world.effects().await, 0, "{name}");
        let answer = world.deliver(&service, MINUTE, one("second")).await;
        assert_eq!(answer, Ok(vec![]), "{name}");
        assert_eq!(
            (world.keys().await, world.effects().await),
            (1, 1),
            "{name}"
        );
    }
}

/// A `begin()` that is cancelled takes the whole transaction with it, so the message runs again at once.
#[tokio::test]
async fn a_handler_that_gives_up_on_a_nested_transaction_books_its_work_once() {
    /// Stores its effect before or after it has given up, as its id says.
    struct Impatient(AtomicU32);
    impl Handler<String> for Impatient {
        type Error = HandlerError;

        async fn handle(
            &self,
            message: &Message<String>,
            connection: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            if message.body.starts_with("before") {
                store_id(message, connection).await?;
            }
            // The database is slow every other time.
            let is_slow = self.0.fetch_add(1, Ordering::Relaxed).is_multiple_of(2);
            let patience = if is_slow { Duration::ZERO } else { MINUTE };
            if let Ok(nested) = timeout(patience, connection.begin()).await {
                nested?.commit().await?;
            }
            if message.body.starts_with("after") {
                store_id(message, connection).await?;
            }
            Ok(())
        }
    }
    let world = World::new().await;
    let impatient = Impatient(AtomicU32::new(0));
    let service = world.inbox().build().unwrap().text_handler(impatient);
    let answer = world
        .deliver(
            &service,
            MINUTE,
            many(["before-1", "after-1", "before-2", "after-2"]),
        )
        .await;
    assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
    assert_eq!((world.keys().await, world.effects().await), (4, 4));
}

/// What one message has set in its session must not come back with the ROLLBACK of another.
#[tokio::test]
async fn a_roll_back_does_not_bring_back_what_an_earlier_message_had_set() {
    let sets: Act = |c| {
        let writable = "SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE; SET ROLE pg_monitor";
        Box::pin(swallow(c, writable))
    };
    let stores: Act = |c| {
        Box::pin(async move {
            swallow(c, "ROLLBACK").await?;
            let effect = "INSERT INTO effect (message_id) VALUES ('again')";
            sqlx::raw_sql(effect).execute(c).await?;
            Ok(())
        })
    };
    let world = World::new().await;
    let inbox = world.inbox().failure_log(true).build().unwrap();
    let (sets, stores) = (
        inbox.clone().text_handler(After(sets)),
        inbox.text_handler(After(stores)),
    );
    let answer = world.deliver(&sets, MINUTE, one("m-1")).await;
    assert_eq!(answer, Ok(vec![]));
    let answer = world.deliver(&stores, MINUTE, one("m-2")).await;
    assert_eq!(answer, Ok(vec!["m-2".to_owned()]));
    assert_eq!((world.keys().await, world.effects().await), (1, 1));
    let logged = "SELECT count(*) FROM lambda_inbox.inbox_failure";
    assert_eq!(world.count(logged).await, 1);
}

/// How an error comes back from a handler.
type Wrap = fn(sqlx::Error) -> HandlerError;

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Transparent(#[from] sqlx::Error);

#[derive(Debug, thiserror::Error)]
#[error("the rates could not be read")]
struct WithContext(#[source] Transparent);

const WRAPS: [(&str, Wrap); 4] = [
    ("bare", |error| error.into()),
    ("transparent", |error| Transparent(error).into()),
    ("context", |error| WithContext(Transparent(error)).into()),
    ("anyhow", |error| {
        let through = || -> anyhow::Result<()> { Err(error)? };
        through().map_or_else(HandlerError::from, |()| unreachable!())
    }),
];

/// Fails its first run with a conflict, as a deadlock would.
struct Conflicting {
    wrap: Wrap,
    runs: AtomicU32,
}

impl Handler<String> for Conflicting {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        if self.runs.fetch_add(1, Ordering::Relaxed) == 0 {
            let deadlock = "DO $$ BEGIN RAISE 'deadlock detected' USING ERRCODE = '40P01'; END $$";
            let conflict = sqlx::raw_sql(deadlock).execute(&mut *connection).await;
            conflict.map_err(self.wrap)?;
        }
        store_id(message, connection).await
    }
}

#[tokio::test]
async fn a_deadlock_runs_again_however_the_handler_wraps_its_error() {
    let world = World::new().await;
    for (name, wrap) in WRAPS {
        world.clear().await;
        let runs = AtomicU32::new(0);
        let service = world.inbox().build().unwrap();
        let service = service.text_handler(Conflicting { wrap, runs });
        let answer = world.deliver(&service, MINUTE, one("m-1")).await;
        assert_eq!(answer, Ok(vec![]), "{name}: {:?}", world.reports());
    }
}

struct ReadsAll(Wrap);

impl Handler<String> for ReadsAll {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let rates = sqlx::query("SELECT * FROM rate").fetch_all(&mut *connection);
        rates.await.map_err(self.0)?;
        store_id(message, connection).await
    }
}

#[tokio::test]
async fn a_new_column_costs_no_message_however_the_handler_wraps_its_error() {
    for (name, wrap) in WRAPS {
        let world = World::new().await;
        let mut admin = world.admin().await;
        let table = "CREATE TABLE rate (a int)";
        sqlx::raw_sql(table).execute(&mut admin).await.unwrap();
        let service = world.inbox().build().unwrap().text_handler(ReadsAll(wrap));
        let answer = world.deliver(&service, MINUTE, one("m-1")).await;
        assert_eq!(answer, Ok(vec![]), "{name}");
        let column = "ALTER TABLE rate ADD COLUMN b int";
        sqlx::raw_sql(column).execute(&mut admin).await.unwrap();
        let answer = world.deliver(&service, MINUTE, many(["m-2", "m-3"])).await;
        assert_eq!(answer, Ok(vec![]), "{name}: {:?}", world.reports());
    }
}

/// What a handler may leave behind in its session.
const LEFT_BEHIND: [(&str, &str); 7] = [
    ("another user", "SET SESSION AUTHORIZATION pg_monitor"),
    ("a session's lock", "SELECT pg_advisory_lock(7)"),
    (
        "a temporary table",
        "CREATE TEMP TABLE scratch AS SELECT 1 AS n",
    ),
    ("a cursor", "DECLARE scratch CURSOR WITH HOLD FOR SELECT 1"),
    ("a prepared statement", "PREPARE scratch AS SELECT 1"),
    ("a role", "SET ROLE pg_monitor"),
    ("a search path", "SET search_path = nowhere"),
];

struct Leaves(&'static str);

impl Handler<String> for Leaves {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        store_id(message, connection).await?;
        sqlx::raw_sql(self.0).execute(connection).await?;
        match message.message_id() {
            "fails" => Err("on purpose".into()),
            _ => Ok(()),
        }
    }
}

#[tokio::test]
async fn what_a_handler_leaves_in_its_session_reaches_neither_the_next_message_nor_another_client()
{
    let world = World::new().await;
    for (name, sql) in LEFT_BEHIND {
        world.clear().await;
        let service = world.inbox().build().unwrap().text_handler(Leaves(sql));
        let answer = world
            .deliver(&service, MINUTE, many(["m-1", "m-2", "fails", "m-3"]))
            .await;
        let reports = world.reports();
        assert_eq!(answer, Ok(vec!["fails".to_owned()]), "{name}: {reports:?}");
        // Each client of this database, which the kept connection is one of.
        let locks = "SELECT count(*) FROM pg_locks JOIN pg_database ON oid = database \
                     WHERE locktype = 'advisory' AND datname = current_database()";
        assert_eq!(world.count(locks).await, 0, "{name}");
    }
}

/// Else its rows would get the number of another customer's.
#[tokio::test]
async fn the_last_number_of_one_message_is_not_the_next_ones() {
    struct Numbers;
    impl Handler<String> for Numbers {
        type Error = HandlerError;

        async fn handle(
            &self,
            message: &Message<String>,
            connection: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            let sql = match message.message_id() {
                "draws" => "SELECT nextval('number')",
                _ => "SELECT lastval()",
            };
            sqlx::raw_sql(sql).execute(connection).await?;
            Ok(())
        }
    }
    let world = World::new().await;
    let sequence = "CREATE SEQUENCE number";
    let mut admin = world.admin().await;
    sqlx::raw_sql(sequence).execute(&mut admin).await.unwrap();
    let service = world.inbox().build().unwrap().text_handler(Numbers);
    let answer = world
        .deliver(&service, MINUTE, many(["draws", "looks"]))
        .await;
    assert_eq!(answer, Ok(vec!["looks".to_owned()]));
}

/// A query in a timeout goes on in the server, and the ROLLBACK would wait for it.
#[tokio::test]
async fn a_query_that_a_handler_has_given_up_does_not_hold_up_the_others() {
    struct GivesUp;
    impl Handler<String> for GivesUp {
        type Error = HandlerError;

        async fn handle(
            &self,
            message: &Message<String>,
            connection: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            let query = async |connection: &mut PgConnection| {
                let query = sqlx::raw_sql("SELECT pg_sleep(60)").execute(connection);
                timeout(Duration::from_millis(50), query).await
            };
            store_id(message, connection).await?;
            match message.message_id() {
                "fails" => {
                    query(connection).await??;
                }
                "nested" => {
                    let mut nested = connection.begin().await?;
                    drop(query(&mut nested).await);
                }
                _ => {}
            }
            Ok(())
        }
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(GivesUp);
    for slow in ["fails", "nested"] {
        let others = ["m-1", "m-2"].map(|id| format!("{id} behind {slow}"));
        let batch = many([slow, &others[0], &others[1]]);
        let answer = world.deliver(&service, Duration::from_secs(8), batch).await;
        assert_eq!(answer, Ok(vec![slow.to_owned()]), "{:?}", world.reports());
    }
}
