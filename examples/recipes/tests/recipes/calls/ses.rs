//! MiniStack's SES, behind a proxy that can lose a response.

use aws_sdk_sesv2::config::{BehaviorVersion, Builder, Credentials, Region};
use aws_sdk_sesv2::{Client, Config};
use serde_json::Value;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const ACCOUNT_MIN: u64 = 100_000_000_000;

/// Provides a MiniStack until standard input closes.
const SERVE: &str = "import serve, sys
with serve.shared_or_own_ministack() as port: print(f'127.0.0.1:{port}', flush=True); sys.stdin.read()";

pub(super) struct Ses {
    process: Child,
    emulator: SocketAddr,
    proxy: SocketAddr,
    /// MiniStack treats an access key of twelve digits as the account, so tests can share it.
    account: String,
    loses_response: Arc<AtomicBool>,
}

impl Ses {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut process = Command::new("python3")
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/dynamodb"))
            .args(["-Bc", SERVE])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let ses = Self {
            process,
            emulator: lines.next().unwrap().unwrap().parse().unwrap(),
            proxy: listener.local_addr().unwrap(),
            account: (ACCOUNT_MIN + RandomState::new().hash_one(()) % ACCOUNT_MIN).to_string(),
            loses_response: Arc::default(),
        };
        let emulator = ses.emulator;
        let loses_response = Arc::clone(&ses.loses_response);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, emulator, Arc::clone(&loses_response)));
            }
        });
        ses
    }

    /// Returns a configuration that retries, like the one that `aws-config` loads.
    pub(super) fn config(&self) -> Builder {
        Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .http_client(aws_smithy_http_client::Builder::new().build_http())
            .endpoint_url(format!("http://{}", self.proxy))
            .region(Region::from_static("eu-central-1"))
            .credentials_provider(Credentials::new(&self.account, "test", None, None, "test"))
            .retry_config(aws_sdk_sesv2::config::retry::RetryConfig::standard())
    }

    pub(super) async fn verify(&self, address: &str) {
        let client = Client::from_conf(self.config().build());
        let request = client.create_email_identity().email_identity(address);
        request.send().await.unwrap();
    }

    pub(super) fn lose_next_response(&self) {
        self.loses_response.store(true, SeqCst);
    }

    /// Returns the IDs of the emails that the emulator has accepted.
    pub(super) async fn sent_emails(&self) -> Vec<String> {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = http.get(format!("http://{}/_ministack/ses/messages", self.emulator));
        let all: Value = request.send().await.unwrap().json().await.unwrap();
        let emails = all["messages"][&self.account].as_array().unwrap();
        let ids = emails.iter().map(|email| email["MessageId"].as_str());
        ids.map(|id| id.unwrap().to_owned()).collect()
    }
}

impl Drop for Ses {
    fn drop(&mut self) {
        // `wait` first closes the process's standard input, which makes it exit.
        _ = self.process.wait();
    }
}

async fn forward(
    mut client: TcpStream,
    emulator: SocketAddr,
    loses_response: Arc<AtomicBool>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(emulator).await?;
    let (mut requests, mut to_client) = client.split();
    let (mut responses, mut to_server) = server.split();
    let respond = async {
        let mut buffer = [0; 4096];
        loop {
            let length = responses.read(&mut buffer).await?;
            if length == 0 || loses_response.swap(false, SeqCst) {
                return Ok(());
            }
            to_client.write_all(&buffer[..length]).await?;
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut requests, &mut to_server) => copied.map(drop),
        responded = respond => responded,
    }
}
