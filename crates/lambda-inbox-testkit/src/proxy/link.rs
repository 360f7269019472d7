//! One client's connection. Each of its two directions has a reader, a queue and a writer. The reader stamps
//! what arrives with the time it may leave, and the writer waits for that time. Reading never waits for a
//! delay, so delays do not add up.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{mpsc, watch};

use super::rules::{Action, Rule, Tail};
use super::shared::{Faults, Shared};

const CHUNK_BYTES: usize = 16 * 1024;
/// Chunks in the queue. If a sender is further ahead, we stop reading from it.
const QUEUE_CHUNKS: usize = 1024;
/// The end of a reply: ReadyForQuery, then one byte for the transaction's state.
/// <https://www.postgresql.org/docs/current/protocol-message-formats.html>
const READY_FOR_QUERY: [u8; 5] = *b"Z\0\0\0\x05";

/// Something on its way, not to arrive before `due`.
struct Parcel {
    due: Instant,
    /// Empty if the sender closed its side, and an error if that side broke.
    bytes: io::Result<Vec<u8>>,
    /// The fault that these bytes set off.
    rule: Option<Rule>,
}

impl Parcel {
    /// `None` if nothing more will come.
    fn chunk(&self) -> Option<&[u8]> {
        self.bytes.as_deref().ok().filter(|bytes| !bytes.is_empty())
    }
}

/// What the two directions of one connection need to know of each other.
struct Link {
    shared: Arc<Shared>,
    /// How often connections had been cut when this one began.
    cuts: u64,
    /// Whether the client has been sent something since it last sent something itself.
    clients_turn: AtomicBool,
    /// Whether the client's first byte began a command of Redis. With Postgres it is that of a length, and zero.
    is_redis: OnceLock<bool>,
    client_gone: watch::Sender<bool>,
    reply: watch::Sender<Reply>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reply {
    Forward,
    ThrowAway,
    ThrownAway,
}

/// Serves `client` until one side ends or the connection is cut.
pub(super) async fn serve(client: TcpStream, shared: Arc<Shared>) {
    let mut faults = shared.faults.subscribe();
    let cuts = faults.borrow().cuts;
    let link = Link {
        shared,
        cuts,
        clients_turn: AtomicBool::new(true),
        is_redis: OnceLock::new(),
        client_gone: watch::Sender::new(false),
        reply: watch::Sender::new(Reply::Forward),
    };
    tokio::select! {
        biased;
        _ = faults.wait_for(|faults| faults.cuts != cuts) => {}
        // However it ends, all that is left to do is to close both sockets.
        _ = link.relay(client) => {}
    }
}

impl Link {
    async fn relay(&self, mut client: TcpStream) -> io::Result<()> {
        self.until_open().await?;
        let (host, port) = &self.shared.upstream;
        let mut server = TcpStream::connect((host.as_str(), port.load(Ordering::Relaxed))).await?;
        // Otherwise the kernel keeps small packets back for up to 40 ms, waiting for more.
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let (send_request, requests) = mpsc::channel(QUEUE_CHUNKS);
        let (send_reply, replies) = mpsc::channel(QUEUE_CHUNKS);
        let pass_turn = || self.clients_turn.store(true, Ordering::Relaxed);
        tokio::try_join!(
            self.read_client(from_client, send_request),
            self.write(to_server, requests, || {}),
            self.read_server(from_server, send_reply),
            self.write(to_client, replies, pass_turn),
        )
        .map(drop)
    }

    async fn read_client(
        &self,
        mut from: ReadHalf<'_>,
        queue: mpsc::Sender<Parcel>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut tail = Tail::default();
        loop {
            let mut parcel = self.read(&mut from, &mut buffer).await;
            if let Some(chunk) = parcel.chunk() {
                self.is_redis.get_or_init(|| chunk.starts_with(b"*"));
                if self.clients_turn.swap(false, Ordering::Relaxed) {
                    self.shared.round_trips.fetch_add(1, Ordering::Relaxed);
                }
                let rule = self.shared.rules.take(&tail, chunk);
                tail.push(chunk);
                parcel.rule = rule;
            }
            let over = parcel.chunk().is_none();
            self.client_gone.send_replace(over);
            if queue.send(parcel).await.is_err() || over {
                return Ok(());
            }
        }
    }

    async fn read_server(
        &self,
        mut from: ReadHalf<'_>,
        queue: mpsc::Sender<Parcel>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut tail = Tail::default();
        loop {
            let parcel = self.read(&mut from, &mut buffer).await;
            tail.push(parcel.chunk().unwrap_or_default());
            let over = parcel.chunk().is_none();
            let throw_away = *self.reply.borrow() != Reply::Forward;
            let has_ended = match self.is_redis.get() {
                Some(true) => tail.ends_with(b"\r\n", 0),
                _ => tail.ends_with(&READY_FOR_QUERY, 1),
            };
            if over || (throw_away && has_ended) {
                self.reply.send_replace(Reply::ThrownAway);
            }
            if !throw_away && queue.send(parcel).await.is_err() {
                return Ok(());
            }
            if over {
                return Ok(());
            }
        }
    }

    async fn read(&self, from: &mut ReadHalf<'_>, buffer: &mut [u8]) -> Parcel {
        let read = from.read(buffer).await;
        Parcel {
            due: Instant::now() + self.shared.delay(),
            bytes: read.map(|length| buffer[..length].to_vec()),
            rule: None,
        }
    }

    /// Passes each parcel on when it is due.
    async fn write(
        &self,
        mut to: WriteHalf<'_>,
        mut queue: mpsc::Receiver<Parcel>,
        before_bytes: impl Fn(),
    ) -> io::Result<()> {
        while let Some(parcel) = queue.recv().await {
            self.shared.clock.wait_until(parcel.due).await;
            self.until_open().await?;
            let bytes = parcel.bytes?;
            if bytes.is_empty() {
                return to.shutdown().await;
            }
            before_bytes();
            match parcel.rule {
                Some(rule) => self.apply(rule, &bytes, &mut to).await?,
                None => to.write_all(&bytes).await?,
            }
        }
        Ok(())
    }

    /// An error closes the connection.
    async fn apply(&self, rule: Rule, bytes: &[u8], to: &mut WriteHalf<'_>) -> io::Result<()> {
        match rule.action {
            Action::Cut => {
                rule.trigger.fire();
                Err(aborted())
            }
            Action::LoseReply => {
                self.reply.send_if_modified(|reply| {
                    let forwarding = *reply == Reply::Forward;
                    if forwarding {
                        *reply = Reply::ThrowAway;
                    }
                    forwarding
                });
                to.write_all(bytes).await?;
                let mut reply = self.reply.subscribe();
                let _ = reply.wait_for(|reply| *reply == Reply::ThrownAway).await;
                rule.trigger.fire();
                Err(aborted())
            }
            Action::Hold => {
                rule.trigger.fire();
                tokio::select! {
                    biased;
                    () = self.client_is_gone() => return Err(aborted()),
                    () = rule.trigger.released() => {}
                }
                self.until_open().await?;
                to.write_all(bytes).await
            }
        }
    }

    async fn client_is_gone(&self) {
        let _ = self.client_gone.subscribe().wait_for(|gone| *gone).await;
    }

    /// Waits while nothing may pass; an error once the connection is cut.
    async fn until_open(&self) -> io::Result<()> {
        let mut faults = self.shared.faults.subscribe();
        let open = |faults: &Faults| !faults.black_hole || faults.cuts != self.cuts;
        match faults.wait_for(open).await {
            Ok(faults) if faults.cuts == self.cuts => Ok(()),
            Ok(_) | Err(_) => Err(aborted()),
        }
    }
}

/// Nobody sees this error: every error just closes the connection.
fn aborted() -> io::Error {
    io::ErrorKind::ConnectionAborted.into()
}
