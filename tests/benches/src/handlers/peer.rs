//! The consumers in Node and Python: our packages, and what people would use instead. The programs are in `tests/benches/peers`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

use super::arena::Arena;
use super::kind::{Form, Language, Program};
use crate::languages::{install_node, install_orms, install_python};
use crate::server::NotOnce;
use crate::tools::source;

const PEERS: &str = "tests/benches/peers";

/// The process ends when this is dropped.
pub(crate) struct Peer {
    _child: Child,
    events: ChildStdin,
    times: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    /// Installs what the program needs below the target folder, and starts it.
    pub(super) async fn start(program: Program, arena: &mut Arena) -> Result<Self> {
        let mut command = match program {
            Program::OnPostgres(language, form) => on_postgres(language, form)?,
            Program::Executemany => python("on_psycopg.py", "executemany")?,
            Program::Powertools => with_redis("powertools", arena).await?,
            Program::PythonOnRedis => with_redis("ours", arena).await?,
        };
        command.env("DATABASE_URL", arena.url());
        Self::spawn(command)
    }

    pub(crate) fn spawn(command: Command) -> Result<Self> {
        let mut child = tokio::process::Command::from(command)
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self {
            events: child.stdin.take().context("no input")?,
            times: BufReader::new(child.stdout.take().context("no output")?).lines(),
            _child: child,
        })
    }

    /// The program times itself, so that the pipes do not count. It answers with the seconds, or with `failed` and a count.
    /// Any other line is from its log.
    pub(super) async fn consume(&mut self, event: String) -> Result<Duration> {
        self.events.write_all((event + "\n").as_bytes()).await?;
        while let Some(line) = self.times.next_line().await? {
            if let Ok(seconds) = line.parse() {
                return Ok(Duration::from_secs_f64(seconds));
            }
            match line.strip_prefix("failed ") {
                Some(count) => bail!(NotOnce::Failed(count.parse()?)),
                None => eprintln!("{line}"),
            }
        }
        bail!("the program has ended")
    }
}

fn on_postgres(language: Language, form: Form) -> Result<Command> {
    let (peer, concurrency) = match form {
        Form::ByHand => ("by_hand", 1),
        Form::CreateInbox(k) => ("create_inbox", k),
        Form::ExactlyOnce(k) => ("exactly_once", k),
        Form::WholeBatch => ("bulk", 1),
        Form::JoinedStatement => ("joined_statement", 1),
        Form::JoinedTransaction => ("joined_transaction", 1),
    };
    let mut command = match language {
        Language::Node => node(&install_node()?, "on-node-postgres.mjs", peer)?,
        Language::Python => python("on_psycopg.py", peer)?,
        Language::Asyncio => python("on_asyncio.py", peer)?,
        Language::NodeOrm(name) => {
            let mut command = node(&install_orms()?.join("node"), "on-orms.mjs", peer)?;
            command.arg(name);
            command
        }
        Language::PythonOrm(name) => {
            let file = format!("on_{}.py", name.to_lowercase());
            python_at(&install_orms()?.join("python/bin/python"), &file, peer)
        }
    };
    command.env("CONCURRENCY", concurrency.to_string());
    Ok(command)
}

async fn with_redis(peer: &str, arena: &mut Arena) -> Result<Command> {
    let mut command = python("on_redis.py", peer)?;
    command.env("REDIS_PORT", arena.redis_port().await?.to_string());
    Ok(command)
}

pub(crate) fn python(file: &str, peer: &str) -> Result<Command> {
    Ok(python_at(&install_python()?, file, peer))
}

fn python_at(interpreter: &Path, file: &str, peer: &str) -> Command {
    let mut command = Command::new(interpreter);
    command.arg("-B").arg(source(PEERS).join(file)).arg(peer);
    command.env("PYTHONPATH", source("packages/python"));
    command
}

/// Node looks for packages beside the program, so that is copied.
fn node(folder: &Path, file: &str, peer: &str) -> Result<Command> {
    for name in [file, "peer.mjs"] {
        std::fs::copy(source(PEERS).join(name), folder.join(name))?;
    }
    let mut command = Command::new("node");
    command.arg(folder.join(file)).arg(peer);
    Ok(command)
}
