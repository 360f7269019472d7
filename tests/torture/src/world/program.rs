//! The binaries, and the environment that they get.

use super::World;
use super::service::{ACCOUNT, REGION, Service, arn};
use crate::faults::Plant;
use crate::name::name;
use anyhow::Result;
use sqlx::ConnectOptions;
use std::path::{Path, PathBuf};

pub(crate) const CONSUMER: &str = "torture-consumer";
pub(crate) const CALLS_CONSUMER: &str = "torture-calls-consumer";
pub(crate) const REDIS_CONSUMER: &str = "torture-redis-consumer";
pub(crate) const DYNAMODB_CONSUMER: &str = "torture-dynamodb-consumer";
pub(crate) const OLDER_CONSUMER: &str = "torture-older-consumer";
pub(crate) const OLDER_CALLS_CONSUMER: &str = "torture-older-calls-consumer";
pub(crate) const OLDER_MIGRATE: &str = "torture-older-migrate";
pub(crate) const INBOXCTL: &str = "inboxctl";
pub(crate) const MIGRATE: &str = "lambda-inbox-migrate";
pub(crate) const OPERATE: &str = "lambda-inbox-operate";
pub(crate) const PRUNE: &str = "lambda-inbox-prune";

/// The last value of a name counts.
pub(crate) type Variables = Vec<(&'static str, String)>;

/// `scripts/dev/torture` copies all binaries into one folder.
pub(crate) fn path(name: &str) -> Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name(name))
}

pub(crate) fn database_url(world: &World, port: u16) -> (&'static str, String) {
    let mut url = world.cluster.options().port(port).to_url_lossy();
    url.set_query(Some("sslmode=disable"));
    ("DATABASE_URL", url.to_string())
}

pub(crate) fn variables(world: &World) -> Variables {
    let mut all = vec![database_url(world, world.proxy.addr().port())];
    all.extend(world.program_shim.variables());
    let plain = [
        ("AWS_ENDPOINT_URL", world.endpoint.as_str()),
        ("AWS_REGION", REGION),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_LAMBDA_LOG_LEVEL", "WARN"),
        ("LAMBDA_INBOX_PRUNE_BATCH_ROWS", "50"),
        ("LAMBDA_INBOX_OUTBOX_RETENTION", "1m"),
    ];
    all.extend(plain.map(|(name, value)| (name, value.to_owned())));
    all
}

/// `writer` goes into each entry of the ledger.
pub(crate) fn of_consumer(world: &World, service: Service, writer: &str) -> Variables {
    let mut all = variables(world);
    let url = format!("{}/{ACCOUNT}/{}", world.endpoint, service.name);
    let plain = [
        ("SERVICE", service.name),
        ("WRITER", writer),
        ("HANDLER", &format!("{:?}", service.handler)),
        ("SETUP", &name(service.setup)),
        ("LAMBDA_INBOX_QUEUE_URL", &url),
        ("LAMBDA_INBOX_LAYOUT", service.layout),
        ("LAMBDA_INBOX_SEND_OUTBOX", "on"),
        ("LAMBDA_INBOX_FAILURE_LOG", "on"),
        ("LAMBDA_INBOX_ONE_FLUSH", "on"),
        ("LAMBDA_INBOX_TIME_LIMIT_S", "3"),
        ("LAMBDA_INBOX_RETRY_PAUSE_MAX_S", "30"),
        ("LAMBDA_INBOX_POISON_RETRY_S", "1"),
    ];
    all.extend(plain.map(|(name, value)| (name, value.to_owned())));
    all.extend(world.pooler.get().into_iter().flat_map(|it| it.variables()));
    all.extend(service.next().map(|next| ("NEXT_QUEUE", arn(next.name))));
    // A time-ordered receiver rejects lasting ids.
    if service
        .next()
        .is_some_and(|next| next.layout == "time-ordered")
    {
        all.push(("LAMBDA_INBOX_OUTBOX_IDS", "dated".into()));
    }
    all.extend((world.plant == Some(Plant::Leak)).then(|| ("LEAK", "on".into())));
    all
}

/// For a function whose source is not one of the world's queues.
pub(crate) fn without_a_queue(world: &World, service: Service) -> Variables {
    let mut all = of_consumer(world, service, "functions");
    let needs_a_queue = [
        "LAMBDA_INBOX_QUEUE_URL",
        "LAMBDA_INBOX_RETRY_PAUSE_MAX_S",
        "LAMBDA_INBOX_POISON_RETRY_S",
    ];
    all.retain(|(name, _)| !needs_a_queue.contains(name));
    // The verdicts expect a record that keeps failing to be parked, and its group to continue.
    all.push(("LAMBDA_INBOX_OVERTAKE", "on".into()));
    all
}

pub(crate) fn on_redis(consumer: &str, journal: &Path, port: u16, concurrency: usize) -> Variables {
    vec![
        ("SERVICE", consumer.into()),
        ("JOURNAL", journal.display().to_string()),
        ("AWS_EC2_METADATA_DISABLED", "true".into()),
        ("AWS_LAMBDA_LOG_LEVEL", "WARN".into()),
        ("LAMBDA_INBOX_CONCURRENCY", concurrency.to_string()),
        (
            "LAMBDA_INBOX_REDIS_URL",
            format!("redis://127.0.0.1:{port}"),
        ),
    ]
}

/// Signals a process that this run has started. Returns whether it was still there.
pub(crate) fn signal(pid: u32, name: &str) -> bool {
    let mut shell = std::process::Command::new("sh");
    let output = shell
        .args(["-c", &format!("kill -s {name} {pid}")])
        .output();
    output.is_ok_and(|it| it.status.success())
}
