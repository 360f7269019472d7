//! Relays one client's connection.
//!
//! Each direction has a reader, a queue and a writer. The reader marks each chunk with the time at
//! which it is due, and the writer waits until then. The reader keeps reading in the meantime, so
//! the delays of consecutive chunks overlap instead of adding up.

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
/// The capacity of each queue, in chunks. While a queue is full, the proxy stops reading from the
/// sender.
const QUEUE_CHUNKS: usize = 1024;
/// The start of ReadyForQuery, the message that ends a Postgres reply. One more byte follows, with
/// the transaction status. See
/// <https://www.postgresql.org/docs/current/protocol-message-formats.html>.
const READY_FOR_QUERY: [u8; 5] = *b"Z\0\0\0\x05";

/// The result of one read, which must not be forwarded before `due`.
struct DelayedRead {
    due: Instant,
    /// The data. It is empty if the sender has closed its side, and an error if the read failed.
    bytes: io::Result<Vec<u8>>,
    /// The fault that this data triggers.
    rule: Option<Rule>,
}

impl DelayedRead {
    /// Returns the data, or `None` if the stream has ended or failed.
    fn chunk(&self) -> Option<&[u8]> {
        self.bytes.as_deref().ok().filter(|bytes| !bytes.is_empty())
    }
}

/// The state that the two directions of one connection share.
struct Link {
    shared: Arc<Shared>,
    /// The value of [`Faults::cuts`] when this connection was opened.
    cuts_at_open: u64,
    /// Whether the client's next data starts a round trip. It is initially `true`, and is set again
    /// whenever data is forwarded to the client.
    starts_round_trip: AtomicBool,
    /// Whether the client's first byte was `*`, which starts a Redis command. A Postgres client
    /// starts with a message length, whose first byte is zero.
    is_redis: OnceLock<bool>,
    client_closed: watch::Sender<bool>,
    reply_state: watch::Sender<ReplyState>,
}

/// The progress of [`Action::LoseReply`] on a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplyState {
    Forwarding,
    Discarding,
    Discarded,
}

/// Serves `client` until both sides have closed, an I/O error occurs, or the connection is cut.
pub(super) async fn serve(client: TcpStream, shared: Arc<Shared>) {
    let mut faults = shared.faults.subscribe();
    let cuts_at_open = faults.borrow().cuts;
    let link = Link {
        shared,
        cuts_at_open,
        starts_round_trip: AtomicBool::new(true),
        is_redis: OnceLock::new(),
        client_closed: watch::Sender::new(false),
        reply_state: watch::Sender::new(ReplyState::Forwarding),
    };
    tokio::select! {
        biased;
        _ = faults.wait_for(|faults| faults.cuts != cuts_at_open) => {}
        // The result is ignored, because both sockets are closed either way.
        _ = link.relay(client) => {}
    }
}

impl Link {
    async fn relay(&self, mut client: TcpStream) -> io::Result<()> {
        self.wait_until_forwarding().await?;
        let (host, port) = &self.shared.upstream;
        let mut server = TcpStream::connect((host.as_str(), port.load(Ordering::Relaxed))).await?;
        // Disable Nagle's algorithm, which can delay small packets for up to 40 ms.
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let (request_sender, requests) = mpsc::channel(QUEUE_CHUNKS);
        let (reply_sender, replies) = mpsc::channel(QUEUE_CHUNKS);
        let mark_replied = || self.starts_round_trip.store(true, Ordering::Relaxed);
        tokio::try_join!(
            self.read_client(from_client, request_sender),
            self.write(to_server, requests, || {}),
            self.read_server(from_server, reply_sender),
            self.write(to_client, replies, mark_replied),
        )
        .map(drop)
    }

    async fn read_client(
        &self,
        mut from: ReadHalf<'_>,
        queue: mpsc::Sender<DelayedRead>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut tail = Tail::default();
        loop {
            let mut delayed = self.read(&mut from, &mut buffer).await;
            if let Some(chunk) = delayed.chunk() {
                self.is_redis.get_or_init(|| chunk.starts_with(b"*"));
                if self.starts_round_trip.swap(false, Ordering::Relaxed) {
                    self.shared.round_trips.fetch_add(1, Ordering::Relaxed);
                }
                let rule = self.shared.rules.take_matching(&tail, chunk);
                tail.push(chunk);
                delayed.rule = rule;
            }
            let is_closed = delayed.chunk().is_none();
            self.client_closed.send_replace(is_closed);
            if queue.send(delayed).await.is_err() || is_closed {
                return Ok(());
            }
        }
    }

    async fn read_server(
        &self,
        mut from: ReadHalf<'_>,
        queue: mpsc::Sender<DelayedRead>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut tail = Tail::default();
        loop {
            let delayed = self.read(&mut from, &mut buffer).await;
            tail.push(delayed.chunk().unwrap_or_default());
            let is_closed = delayed.chunk().is_none();
            let is_discarding = *self.reply_state.borrow() != ReplyState::Forwarding;
            let is_reply_complete = match self.is_redis.get() {
                Some(true) => tail.ends_with(b"\r\n", 0),
                _ => tail.ends_with(&READY_FOR_QUERY, 1),
            };
            if is_closed || (is_discarding && is_reply_complete) {
                self.reply_state.send_replace(ReplyState::Discarded);
            }
            if !is_discarding && queue.send(delayed).await.is_err() {
                return Ok(());
            }
            if is_closed {
                return Ok(());
            }
        }
    }

    async fn read(&self, from: &mut ReadHalf<'_>, buffer: &mut [u8]) -> DelayedRead {
        let read = from.read(buffer).await;
        DelayedRead {
            due: Instant::now() + self.shared.delay(),
            bytes: read.map(|length| buffer[..length].to_vec()),
            rule: None,
        }
    }

    /// Forwards each queued read when it is due, and calls `before_write` before forwarding data.
    async fn write(
        &self,
        mut to: WriteHalf<'_>,
        mut queue: mpsc::Receiver<DelayedRead>,
        before_write: impl Fn(),
    ) -> io::Result<()> {
        while let Some(delayed) = queue.recv().await {
            self.shared.clock.wait_until(delayed.due).await;
            self.wait_until_forwarding().await?;
            let bytes = delayed.bytes?;
            if bytes.is_empty() {
                return to.shutdown().await;
            }
            before_write();
            match delayed.rule {
                Some(rule) => self.apply_fault(rule, &bytes, &mut to).await?,
                None => to.write_all(&bytes).await?,
            }
        }
        Ok(())
    }

    /// Applies a fault to the data that triggered it. Returning an error closes the connection.
    async fn apply_fault(
        &self,
        rule: Rule,
        bytes: &[u8],
        to: &mut WriteHalf<'_>,
    ) -> io::Result<()> {
        match rule.action {
            Action::Cut => {
                rule.trigger.fire();
                Err(aborted())
            }
            Action::LoseReply => {
                self.reply_state.send_if_modified(|reply| {
                    let forwarding = *reply == ReplyState::Forwarding;
                    if forwarding {
                        *reply = ReplyState::Discarding;
                    }
                    forwarding
                });
                to.write_all(bytes).await?;
                let mut reply = self.reply_state.subscribe();
                let _ = reply
                    .wait_for(|reply| *reply == ReplyState::Discarded)
                    .await;
                rule.trigger.fire();
                Err(aborted())
            }
            Action::Hold => {
                rule.trigger.fire();
                tokio::select! {
                    biased;
                    () = self.wait_for_client_close() => return Err(aborted()),
                    () = rule.trigger.wait_for_release() => {}
                }
                self.wait_until_forwarding().await?;
                to.write_all(bytes).await
            }
        }
    }

    async fn wait_for_client_close(&self) {
        let _ = self
            .client_closed
            .subscribe()
            .wait_for(|closed| *closed)
            .await;
    }

    /// Waits while `Proxy::black_hole` is holding back all traffic. Returns an error if the
    /// connection has been cut.
    async fn wait_until_forwarding(&self) -> io::Result<()> {
        let mut faults = self.shared.faults.subscribe();
        let is_forwarding_or_cut =
            |faults: &Faults| !faults.black_hole || faults.cuts != self.cuts_at_open;
        match faults.wait_for(is_forwarding_or_cut).await {
            Ok(faults) if faults.cuts == self.cuts_at_open => Ok(()),
            Ok(_) | Err(_) => Err(aborted()),
        }
    }
}

/// Returns the error that closes a connection. It is never reported, so its kind does not matter.
fn aborted() -> io::Error {
    io::ErrorKind::ConnectionAborted.into()
}
