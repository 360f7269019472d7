//! With one flush, a message commits before it is on disk. Nobody is told of it before a flush, so a power cut loses nothing.

use crate::support::handler_kinds::{KINDS, one_effect};
use crate::support::{MINUTE, World, invoke};
use futures_util::future::join;
use lambda_inbox::Outcome::{Duplicate, Failed, NotStarted, Processed, Unknown};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::{
    BulkError, Connector, Handler, HandlerError, InboxBuilder, InboxService, Message,
};
use lambda_inbox_store::inspect::explain;
use lambda_inbox_store::{Consumer, Schema, find_processed};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{Cluster, TestDatabase, is_left_out};
use serde_json::Value;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;

const QUEUE: &str = "https://sqs.eu-central-1.amazonaws.com/111122223333/invoices";

/// A server that flushes only if somebody asks for it.
struct Server {
    /// First, because no database can be dropped while it is frozen.
    wal_writer: RefCell<Box<dyn Send>>,
    world: World,
    cluster: Cluster,
    script: Script,
}

impl Server {
    async fn start() -> Option<Self> {
        if is_left_out("ps") {
            return None;
        }
        let cluster = Cluster::builder()
            .setting("autovacuum", "off")
            .setting("bgwriter_lru_maxpages", "0")
            .setting("synchronous_commit", "off");
        let cluster = cluster.start().await.unwrap();
        let world = World::on(TestDatabase::create_on(&cluster.options()).await.unwrap()).await;
        run(&world, "CHECKPOINT").await;
        let wal_writer = cluster.freeze_wal_writer().await.unwrap().into();
        let script = Script::default();
        Some(Self {
            wal_writer,
            world,
            cluster,
            script,
        })
    }

    fn serve(&self, inbox: InboxBuilder) -> InboxService {
        let inbox = inbox.one_flush(true).build().unwrap();
        inbox.handler(self.script.clone())
    }

    /// Lets these messages commit, and ends their function before it has flushed.
    async fn leave_unflushed(&self, ids: &[&str]) {
        let service = self.serve(self.world.inbox());
        let delivery = invoke(&service, MINUTE, batch(&[ids, &["waits"]].concat()));
        tokio::select! {
            answer = delivery => panic!("{answer:?}"),
            () = self.script.arrived.notified() => {}
        }
        assert_eq!(self.world.outcomes(), [], "nobody is told yet");
    }

    /// The effects that outlive a power cut.
    async fn after_a_power_cut(&self) -> Vec<String> {
        self.cluster.cut_power().await.unwrap();
        let wal_writer = self.cluster.freeze_wal_writer().await.unwrap();
        self.wal_writer.replace(wal_writer);
        assert_eq!(self.world.keys().await, self.world.effects().await);
        let effects = sqlx::query_scalar("SELECT message_id FROM effect ORDER BY 1");
        let mut admin = self.world.admin().await;
        effects.fetch_all(&mut admin).await.unwrap()
    }
}

/// Stores an effect, and then does what the message's id says.
#[derive(Clone, Default)]
struct Script {
    arrived: Arc<Notify>,
    go_on: Arc<Notify>,
}

impl Handler<Value> for Script {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<Value>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        one_effect(message, connection).await?;
        let id = message.message_id();
        if id.starts_with("publishes") {
            outbox::publish(connection, Outgoing::text(QUEUE, id)).await?;
        }
        let sql = match id {
            "fails" => return Err("it fails".into()),
            "panics" => panic!("it panics"),
            "waits" => {
                self.arrived.notify_one();
                self.go_on.notified().await;
                ""
            }
            "hangs" => {
                sleep(Duration::from_secs(1)).await;
                "SELECT pg_sleep(60)"
            }
            "sees-two" => "SELECT 1 / (count(*) = 3)::int FROM effect",
            "publishes-at-once" => "SET CONSTRAINTS lambda_inbox.outbox_flush IMMEDIATE",
            _ => return Ok(()),
        };
        sqlx::raw_sql(sql).execute(connection).await?;
        Ok(())
    }
}

fn records(ids: &[&str]) -> impl Iterator<Item = Record> {
    ids.iter().map(|id| Record::new("1").message_id(*id))
}

fn batch(ids: &[&str]) -> Value {
    event(records(ids))
}

async fn run(world: &World, sql: &str) {
    let sql = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
    sql.execute(&mut world.admin().await).await.unwrap();
}

/// This also shows that the other tests can fail.
#[tokio::test]
async fn a_power_cut_takes_back_key_and_effect_of_which_nobody_was_told() {
    let Some(server) = Server::start().await else {
        return;
    };
    server.leave_unflushed(&["m-1", "m-2"]).await;
    assert_eq!(server.world.effects().await, 2);
    assert_eq!(server.after_a_power_cut().await, [""; 0]);
}

#[tokio::test]
async fn without_the_setting_each_message_is_on_disk_before_the_next_begins() {
    let Some(server) = Server::start().await else {
        return;
    };
    let inbox = server.world.inbox().build().unwrap();
    let service = inbox.handler(server.script.clone());
    tokio::select! {
        answer = invoke(&service, MINUTE, batch(&["m-1", "waits"])) => panic!("{answer:?}"),
        () = server.script.arrived.notified() => {}
    }
    assert_eq!(server.after_a_power_cut().await, ["m-1"]);
}

#[tokio::test]
async fn what_the_response_calls_done_outlives_a_power_cut_however_the_batch_ends() {
    let Some(server) = Server::start().await else {
        return;
    };
    let service = server.serve(server.world.inbox());
    let ends = [
        (Record::new("1").message_id("sees-two"), true),
        (Record::new("1").message_id("fails"), false),
        (Record::new("1").message_id("panics"), false),
        (Record::new("no JSON").message_id("poison"), false),
        (Record::new("1").message_id("m-1"), true),
        (Record::new("1").message_id("held"), false),
    ];
    for (last, is_done) in ends {
        let id = last.id().to_owned();
        let _holder = server.world.hold(&["held"]).await;
        let all = event(records(&["m-1", "m-2"]).chain([last]));
        let back = Vec::from_iter((!is_done).then(|| id.clone()));
        assert_eq!(invoke(&service, MINUTE, all).await, Ok(back));
        assert_eq!(server.world.outcomes()[..2], [Processed; 2], "{id}");
        let effects = server.after_a_power_cut().await;
        assert_eq!(effects[..2], ["m-1", "m-2"], "{id}");
        run(&server.world, "TRUNCATE effect, lambda_inbox.inbox").await;
    }
}

#[tokio::test]
async fn a_power_cut_in_the_middle_of_a_group_sends_it_back_and_keeps_its_order() {
    let Some(server) = Server::start().await else {
        return;
    };
    let (world, service) = (&server.world, server.serve(server.world.inbox()));
    let ids = ["m-1", "waits", "x-3"];
    let group = event(records(&ids).map(|record| record.queue("accounts.fifo").group("7")));
    let cut = async {
        server.script.arrived.notified().await;
        assert_eq!(server.after_a_power_cut().await, [""; 0]);
        server.script.go_on.notify_one();
    };
    let (answer, ()) = join(invoke(&service, MINUTE, group.clone()), cut).await;
    assert_eq!(answer, Ok(ids.map(str::to_owned).into()));
    let outcomes = world.outcomes();
    assert_eq!([outcomes[0], outcomes[2]], [Unknown, NotStarted]);
    assert_eq!(world.effects().await, 0);

    server.script.go_on.notify_one();
    assert_eq!(invoke(&service, MINUTE, group).await, Ok(vec![]));
    assert_eq!(server.after_a_power_cut().await, ids);
}

#[tokio::test]
async fn after_a_broken_connection_another_confirms_what_had_committed_or_it_goes_back() {
    let Some(server) = Server::start().await else {
        return;
    };
    let (world, proxy) = (&server.world, server.world.proxy().await);
    let service = server.serve(world.inbox_behind(&proxy));
    let (lost, failed) = (proxy.cut_before(b"fails"), ["m-1", "m-2", "fails"]);
    let answer = invoke(&service, MINUTE, batch(&failed)).await;
    assert!(lost.fired());
    assert_eq!(answer, Ok(vec!["fails".to_owned()]));
    assert_eq!(world.outcomes(), [Processed, Processed, Failed]);
    assert_eq!(server.after_a_power_cut().await, ["m-1", "m-2"]);

    let cut = async {
        server.script.arrived.notified().await;
        proxy.refuse(true);
        proxy.cut();
        server.script.go_on.notify_one();
    };
    let (answer, ()) = join(invoke(&service, MINUTE, batch(&["m-3", "waits"])), cut).await;
    assert_eq!(answer, Ok(vec!["m-3".to_owned(), "waits".to_owned()]));
    assert_eq!(world.outcomes()[0], Unknown);
}

/// The reader may have the setting off: while it changes, both run at once.
#[tokio::test]
async fn a_duplicate_is_on_disk_before_it_is_acknowledged() {
    let Some(server) = Server::start().await else {
        return;
    };
    let world = &server.world;
    for (kind, serve) in KINDS {
        let ways = [
            (&["m-1"][..], false, false),
            (&["m-1"], true, false),
            (&["m-1", "m-2"], false, true),
        ];
        for (ids, one_flush, is_pooled) in ways {
            server.leave_unflushed(ids).await;
            let way = Connector::from(world.database.options());
            let inbox = world.inbox_on(if is_pooled { way.pooled() } else { way });
            let service = serve(inbox.one_flush(one_flush));
            assert_eq!(invoke(&service, MINUTE, batch(ids)).await, Ok(vec![]));
            assert_eq!(world.outcomes(), vec![Duplicate; ids.len()]);
            assert_eq!(server.after_a_power_cut().await, ids, "{kind}");
            run(world, "TRUNCATE effect, lambda_inbox.inbox").await;
        }
    }
}

#[tokio::test]
async fn a_duplicate_beside_a_new_message_is_on_disk_before_it_is_acknowledged() {
    let Some(server) = Server::start().await else {
        return;
    };
    for (kind, serve) in &KINDS[1..] {
        server.leave_unflushed(&["m-1"]).await;
        let answer = invoke(&serve(server.world.inbox()), MINUTE, batch(&["m-1", "m-2"])).await;
        assert_eq!(
            (answer, server.world.outcomes()),
            (Ok(vec![]), vec![Duplicate, Processed])
        );
        assert_eq!(server.after_a_power_cut().await, ["m-1", "m-2"], "{kind}");
        run(&server.world, "TRUNCATE effect, lambda_inbox.inbox").await;
    }
}

#[tokio::test]
async fn a_duplicate_in_a_set_that_fails_is_on_disk_before_it_is_acknowledged() {
    async fn fail(_: &[Message<Value>], _: &mut PgConnection) -> Result<(), BulkError> {
        Err(BulkError::Whole("it fails".into()))
    }
    let Some(server) = Server::start().await else {
        return;
    };
    server.leave_unflushed(&["m-1"]).await;
    let service = server.world.inbox().build().unwrap().bulk_handler(fail);
    let answer = invoke(&service, MINUTE, batch(&["m-1", "m-2"])).await;
    assert_eq!(answer, Ok(vec!["m-2".to_owned()]));
    assert_eq!(server.after_a_power_cut().await, ["m-1"]);
}

#[tokio::test]
async fn what_has_committed_the_redrive_and_explain_find_is_on_disk() {
    let Some(server) = Server::start().await else {
        return;
    };
    for (id, mode) in [("m-1", "READ WRITE"), ("m-2", "READ ONLY")] {
        server.leave_unflushed(&[id]).await;
        let twice = format!("lambda_inbox.has_committed('payments', '{id}')::int");
        let sql = format!("BEGIN {mode}; SELECT 1 / {twice}, 1 / {twice}; COMMIT");
        run(&server.world, &sql).await;
        assert_eq!(server.after_a_power_cut().await.last().unwrap(), id);
    }
    server.leave_unflushed(&["m-3"]).await;
    let (mut admin, consumer) = (
        server.world.admin().await,
        Consumer::new("payments").unwrap(),
    );
    let found = find_processed(&mut admin, &Schema::default(), &consumer, &["m-3"]).await;
    assert!(found.unwrap().contains_key("m-3"));
    assert_eq!(server.after_a_power_cut().await, ["m-1", "m-2", "m-3"]);

    server.leave_unflushed(&["m-4"]).await;
    let mut admin = server.world.admin().await;
    let found = explain(&mut admin, &Schema::default(), "m-4", None, MINUTE).await;
    assert_eq!(found.unwrap().keys.len(), 1);
    assert_eq!(server.after_a_power_cut().await.last().unwrap(), "m-4");
}

#[tokio::test]
async fn what_is_published_is_on_disk_before_a_sender_can_see_it() {
    let Some(server) = Server::start().await else {
        return;
    };
    for (count, id) in (1..).zip(["publishes", "publishes-at-once"]) {
        server.leave_unflushed(&[id]).await;
        assert_eq!(server.after_a_power_cut().await.last().unwrap(), id);
        let published = server
            .world
            .count("SELECT count(*) FROM lambda_inbox.outbox");
        assert_eq!(published.await, count);
    }
}

#[tokio::test]
async fn nothing_is_acknowledged_before_a_synchronous_standby_has_it() {
    let Some(server) = Server::start().await else {
        return;
    };
    let (world, service) = (&server.world, server.serve(server.world.inbox()));
    let require = async |name: &str, waits: &'static str| {
        let sql = format!("ALTER SYSTEM SET synchronous_standby_names = '{name}'");
        run(world, &sql).await;
        run(world, "SELECT pg_reload_conf()").await;
        // The setting counts once the checkpointer has read it, which it does before a checkpoint.
        while world.count(waits).await == 0 {
            sleep(Duration::from_millis(10)).await;
        }
        run(world, "CHECKPOINT").await;
    };
    assert_eq!(invoke(&service, MINUTE, batch(&["m-0"])).await, Ok(vec![]));
    require(
        "gone",
        "SELECT count(*) WHERE current_setting('synchronous_standby_names') <> ''",
    )
    .await;
    let time = Duration::from_secs(4);
    for ids in [&["m-1", "m-2"][..], &["m-1"]] {
        // With an outage, the whole batch goes back too.
        let back = invoke(&service, time, batch(ids)).await;
        assert!(
            back.as_ref().ok().is_none_or(|back| back == ids),
            "{back:?}"
        );
        assert_eq!(world.effects().await, 2, "m-0 and m-1 are visible");
    }
    require(
        "",
        "SELECT count(*) WHERE current_setting('synchronous_standby_names') = ''",
    )
    .await;
    world.reports();
    let answer = invoke(&service, MINUTE, batch(&["m-1", "m-2"])).await;
    assert_eq!((answer, world.outcomes()), (Ok(vec![]), vec![Duplicate; 2]));
}

/// The handler's statement outlasts its roll-back, so the others are confirmed on a new connection, over a slow network.
#[tokio::test]
async fn a_last_message_that_hangs_leaves_time_to_confirm_the_others() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    proxy.set_delay(Duration::from_millis(20));
    let inbox = world.inbox_behind(&proxy).one_flush(true).build().unwrap();
    let service = inbox.handler(Script::default());
    let all = batch(&["m-1", "m-2", "hangs"]);
    let answer = invoke(&service, Duration::from_secs(8), all).await;
    assert_eq!(answer, Ok(vec!["hangs".to_owned()]));
}

#[tokio::test]
async fn one_flush_takes_no_more_round_trips() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    let inbox = world.inbox_behind(&proxy).one_flush(true).build().unwrap();
    let service = inbox.handler(one_effect);
    assert_eq!(invoke(&service, MINUTE, batch(&["m-0"])).await, Ok(vec![]));
    // The handler's statement is not prepared, so it takes two.
    for expected in [3 * (1 + 2) + 1, 2] {
        proxy.reset_round_trips();
        let answer = world.deliver(&service, MINUTE, batch(&["m-1", "m-2", "m-3"]));
        assert_eq!((answer.await, proxy.round_trips()), (Ok(vec![]), expected));
    }
}

#[tokio::test]
async fn a_message_that_is_acknowledged_first_outlives_a_power_cut() {
    let Some(server) = Server::start().await else {
        return;
    };
    server.leave_unflushed(&["m-1"]).await;
    let service = server.serve(server.world.inbox());
    let again = event(records(&["m-1", "m-2"]).map(|it| it.receive_count(3)));
    assert_eq!(
        invoke(&service, MINUTE, again).await,
        Ok(vec!["m-2".into()])
    );
    assert_eq!(server.world.outcomes(), [Duplicate, NotStarted]);
    assert_eq!(server.after_a_power_cut().await, ["m-1"]);
}
