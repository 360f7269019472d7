//! Cuts a connection after an exact message of Postgres's protocol. The test kit's proxy sees only bytes.
//!
//! <https://www.postgresql.org/docs/current/protocol-overview.html#PROTOCOL-MESSAGE-CONCEPTS>

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    Client,
    Server,
}

pub(crate) struct Scissors {
    sender: Sender,
    /// How many messages of the sender may still pass.
    left: AtomicI64,
}

impl Scissors {
    pub(crate) fn after(messages: i64, sender: Sender) -> Arc<Self> {
        Arc::new(Self {
            sender,
            left: messages.into(),
        })
    }

    pub(crate) fn have_cut(&self) -> bool {
        self.left.load(Ordering::Relaxed) <= 0
    }

    /// Forwards to the server's port. Returns only an error. Cancelling it closes all its connections.
    pub(crate) async fn serve(self: Arc<Self>, listener: &TcpListener, port: u16) -> io::Error {
        let mut links = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((client, _)) => links.spawn(self.clone().link(client, port)),
                Err(error) => return error,
            };
        }
    }

    async fn link(self: Arc<Self>, mut client: TcpStream, port: u16) -> io::Result<u64> {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        tokio::select! {
            _ = self.forward(Sender::Client, from_client, to_server) => {}
            _ = self.forward(Sender::Server, from_server, to_client) => {}
        }
        // Closing at once could reset the connection, and lose the last message.
        _ = tokio::join!(client.shutdown(), server.shutdown());
        tokio::io::copy(&mut server, &mut tokio::io::sink()).await
    }

    async fn forward(
        &self,
        sender: Sender,
        from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut from = BufReader::new(from);
        // The client's first message has no type.
        let mut has_type = sender == Sender::Server;
        loop {
            let mut message = Vec::new();
            if std::mem::replace(&mut has_type, true) {
                message.push(from.read_u8().await?);
            }
            let length = from.read_u32().await?;
            message.extend(length.to_be_bytes());
            (&mut from)
                .take(length.saturating_sub(4).into())
                .read_to_end(&mut message)
                .await?;
            to.write_all(&message).await?;
            if sender == self.sender && self.left.fetch_sub(1, Ordering::Relaxed) == 1 {
                return Ok(());
            }
        }
    }
}
