//! Runs Postgres' own benchmark with the loop's SQL, to show what the server gives to a client written in C.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::arena::Arena;
use super::delivery::ACCOUNTS;

/// The number of transactions in two runs. Their difference leaves out what connecting takes.
const FEW: usize = 10;
const MANY: usize = 60;

pub(super) struct Pgbench {
    program: PathBuf,
    clients: usize,
}

impl Pgbench {
    /// The server's own pgbench, or else the one in PATH, because some packages keep it apart from the server.
    pub(super) async fn find(arena: &mut Arena, clients: usize) -> Result<Self> {
        let sql = "SELECT setting FROM pg_config WHERE name = 'BINDIR'";
        let beside: String = arena.server.value(sql).await?;
        let path = std::env::var_os("PATH").unwrap_or_default();
        let name = Path::new("pgbench").with_extension(std::env::consts::EXE_EXTENSION);
        std::iter::once(PathBuf::from(beside))
            .chain(std::env::split_paths(&path))
            .map(|folder| folder.join(&name))
            .find(|program| program.is_file())
            .map(|program| Self { program, clients })
            .context("no pgbench found: put it into PATH")
    }

    /// Transactions per second over `length`, rounded up to whole seconds. Connecting is not timed.
    pub(super) async fn rate(&self, arena: &mut Arena, length: Duration) -> Result<f64> {
        arena.clear().await?;
        let length = format!("--time={}", length.as_secs_f64().ceil());
        let report = self.run(arena, self.clients, length).await?;
        let sent = word_after(&report, "actually processed: ")?.parse()?;
        arena.expect_once(sent).await?;
        Ok(word_after(&report, "tps = ")?.parse()?)
    }

    /// Round trips per transaction, counted on the wire.
    pub(super) async fn round_trips(&self, arena: &mut Arena) -> Result<f64> {
        arena.clear().await?;
        let mut counts = Vec::new();
        for sent in [FEW, MANY] {
            arena.take_round_trips();
            self.run(arena, 1, format!("--transactions={sent}")).await?;
            counts.push(arena.take_round_trips() as f64);
        }
        arena.expect_once(FEW + MANY).await?;
        Ok((counts[1] - counts[0]) / (MANY - FEW) as f64)
    }

    async fn run(&self, arena: &Arena, clients: usize, length: String) -> Result<String> {
        let mut child = Command::new(&self.program)
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| !name.to_string_lossy().starts_with("PG")))
            // Not an argument, because everybody can read those.
            .env("PGDATABASE", arena.url())
            .args(["--no-vacuum", "--protocol=prepared", "--file=-"])
            .args([format!("--client={clients}"), length])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(script_text().as_bytes()).await?;
        }
        let output = child.wait_with_output().await?;
        ensure!(output.status.success(), "pgbench failed");
        Ok(String::from_utf8(output.stdout)?)
    }
}

fn script_text() -> String {
    format!(
        "\\set account random(1, {ACCOUNTS})
        BEGIN;
        INSERT INTO inbox (consumer, message_id) VALUES ('bench', gen_random_uuid()::text)
            ON CONFLICT DO NOTHING;
        UPDATE account SET balance = balance + 1 WHERE id = :account;
        COMMIT;"
    )
}

fn word_after<'a>(report: &'a str, label: &str) -> Result<&'a str> {
    report
        .rsplit_once(label)
        .and_then(|(_, rest)| rest.split_whitespace().next())
        .with_context(|| format!("pgbench's report has no {label:?}: {report}"))
}
