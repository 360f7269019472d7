//! The consumer on Redis. Its effect is a line in the journal, which `src/redis/journal.rs` reads.

use lambda_inbox::redis::RedisInbox;
use lambda_inbox::{BoxError, HandlerError, Message, Outcome, Report};
use serde::Deserialize;
use std::env::var;
use std::fs::File;
use std::io::Write;
use std::process::{self, Command};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

static JOURNAL: OnceLock<File> = OnceLock::new();
static RUNS: AtomicU32 = AtomicU32::new(0);

#[derive(Deserialize)]
struct Mail {
    number: u64,
    /// What goes wrong at the first receive. `slow-` and `always-` do so at each, after the effect.
    trouble: Option<String>,
}

/// One write without a buffer, so a kill loses no line, and the lines of all processes have one order.
fn note(what: &str, number: &str, run: u32) {
    let line = format!("{what} {number} {} {run}\n", process::id());
    let written = JOURNAL.get().map(|mut it| it.write_all(line.as_bytes()));
    assert!(matches!(written, Some(Ok(()))), "{written:?}");
}

/// Notes the end of a run, also if the handler is stopped.
struct Run<'a>(&'a str, u32);

impl Drop for Run<'_> {
    fn drop(&mut self) {
        note("end", self.0, self.1);
    }
}

async fn send(mail: &Message<Mail>) -> Result<(), HandlerError> {
    let run = Run(mail.key().id(), RUNS.fetch_add(1, Ordering::Relaxed));
    note("begin", run.0, run.1);
    tokio::time::sleep(Duration::from_millis(mail.body.number % 7)).await;
    if mail.attribute("kill").is_some() {
        let kill = ["-c", "kill -s KILL $PPID"];
        Command::new("/bin/sh").args(kill).status()?;
    }
    let trouble = mail.body.trouble.as_deref().unwrap_or_default();
    if trouble.starts_with("slow-") || trouble.starts_with("always-") {
        note("effect", run.0, run.1);
        note(trouble, run.0, run.1);
        match trouble.trim_start_matches("slow-").parse() {
            Ok(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            Err(_) if trouble == "always-hangs" => std::future::pending().await,
            Err(_) => std::thread::sleep(Duration::MAX),
        }
        return Ok(());
    }
    let is_first = mail.receive_count().get() == 1;
    let trouble = mail.body.trouble.as_deref().filter(|_| is_first);
    if let Some(trouble) = trouble {
        note(trouble, run.0, run.1);
    }
    match trouble {
        Some("hangs") => std::future::pending().await,
        Some("fails") => {}
        _ => note("effect", run.0, run.1),
    }
    trouble.map_or(Ok(()), |it| Err(HandlerError::retry(it)))
}

fn report(report: &Report) {
    let number = report.key.as_ref().map_or("", |key| key.id());
    if report.outcome.is_committed() {
        note("done", number, 0);
    } else if report.outcome == Outcome::Busy {
        note("busy", number, 0);
    } else if report.outcome == Outcome::Unknown {
        note("unconfirmed", number, 0);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let journal = File::options().append(true).open(var("JOURNAL")?)?;
    JOURNAL.get_or_init(|| journal);
    let inbox = RedisInbox::builder_from_env(var("SERVICE")?)?
        .key(lambda_inbox::key::JsonPointer::new("/number").scope("mail"))
        .on_outcome(report);
    lambda_inbox::run(inbox.build()?.handler(send)).await
}
