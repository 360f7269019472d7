//! The servers that the functions use, and the payments that they process.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::Cluster;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::{LocalRuntime, Sink};
use lambda_inbox_testkit::tls::Authority;
use serde_json::{Value, json};
use sqlx::ConnectOptions;

use super::aws::Aws;
use super::function::{AUTHORITY, BUNDLE, Function, IDENTITY};
use crate::server::{NETWORK, NotOnce, Server};
use crate::tools::source;

const TABLE: &str =
    "CREATE TABLE payment (id text NOT NULL, account text NOT NULL, amount bigint NOT NULL)";
const RDS_BUNDLE: &str = "crates/lambda-inbox-connect/certs/rds-ca-bundle.pem";

pub(super) struct Bank {
    pub(super) server: Server,
    /// The simulated network to the database.
    proxy: Proxy,
    aws: Aws,
    sent: usize,
}

impl Bank {
    /// Writes the certificates into `folder`. Like RDS, the server uses TLS and SCRAM. It does not wait for a disk.
    pub(super) async fn open(folder: &Path) -> Result<Self> {
        let authority = Authority::new("bench")?;
        let identity = authority.issue(["127.0.0.1", "localhost"])?;
        let bundle = fs::read_to_string(source(RDS_BUNDLE))? + authority.certificate();
        let certificate_and_key = [identity.certificate(), identity.key()].concat();
        fs::write(folder.join(AUTHORITY), authority.certificate())?;
        fs::write(folder.join(BUNDLE), bundle)?;
        fs::write(folder.join(IDENTITY), certificate_and_key)?;

        let mut server = Server::on(Cluster::builder().tls(&identity).start().await?).await?;
        let hba_file: String = server.value("SHOW hba_file").await?;
        fs::write(hba_file, "host all all 127.0.0.1/32 scram-sha-256")?;
        server.run("SELECT pg_reload_conf()").await?;
        server.run(TABLE).await?;
        server.create_inboxes().await?;

        let url = server.cluster.options().to_url_lossy();
        let secret = json!({ "username": url.username(), "password": url.password() });
        let aws = Aws::start(folder, &secret.to_string()).await?;
        let proxy = server.start_proxy().await?;
        proxy.set_delay(NETWORK / 2);
        aws.proxy.set_delay(NETWORK / 2);
        Ok(Self {
            server,
            proxy,
            aws,
            sent: 0,
        })
    }

    /// Returns when the process asks for its first event.
    pub(super) async fn start(&self, function: &Function) -> Result<LocalRuntime> {
        let mut variables = function.variables.clone();
        if function.uses_secret {
            let port = self.proxy.addr().port().to_string();
            variables.extend(self.aws.variables.clone());
            variables.extend([
                ("LAMBDA_INBOX_DB_HOST", "127.0.0.1".into()),
                ("LAMBDA_INBOX_DB_PORT", port.into()),
                ("LAMBDA_INBOX_DB_NAME", "postgres".into()),
                // This is the default for a remote server.
                ("LAMBDA_INBOX_DB_TLS", "verify-full".into()),
            ]);
        } else {
            variables.push(("DATABASE_URL", self.server.url_through(&self.proxy).into()));
        }
        let mut builder = LocalRuntime::builder(&function.bootstrap)
            .function_name("payments")
            .stdout(Sink::Null);
        for (name, value) in variables {
            builder = builder.env(name, value);
        }
        builder.start().await.context(function.name)
    }

    /// The round trips so far, to the database and to AWS.
    pub(super) fn round_trips(&self) -> f64 {
        (self.proxy.round_trips() + self.aws.proxy.round_trips()) as f64
    }

    /// Returns an event with new payments.
    pub(super) fn payments(&mut self, count: usize) -> Value {
        let from = self.sent;
        self.sent += count;
        event((from..self.sent).map(payment))
    }

    pub(super) async fn expect_once(&mut self) -> Result<()> {
        let sent = i64::try_from(self.sent)?;
        for sql in [
            "SELECT count(*) FROM payment",
            "SELECT count(DISTINCT id) FROM payment",
        ] {
            let effects = self.server.value(sql).await?;
            ensure!(effects == sent, NotOnce::Effects { sent, effects });
        }
        Ok(())
    }
}

fn payment(number: usize) -> Record {
    let body = json!({ "id": format!("payment-{number}"), "account": "shop", "amount": 1 });
    Record::new(body.to_string())
}
