//! An emulator of Secrets Manager and DynamoDB, which the functions reach over HTTPS.

use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use lambda_inbox_testkit::proxy::Proxy;

use super::function::{AUTHORITY, BUNDLE, IDENTITY};
use crate::languages::install_python;
use crate::tools::source;

pub(super) struct Aws {
    emulator: Child,
    /// Counts the round trips.
    pub(super) proxy: Proxy,
    /// The environment variables with which a function finds and trusts the emulator.
    pub(super) variables: Vec<(&'static str, OsString)>,
}

impl Aws {
    /// `folder` contains the certificates.
    pub(super) async fn start(folder: &Path, secret: &str) -> Result<Self> {
        let mut variables = vec![
            ("AWS_ACCESS_KEY_ID", "test".into()),
            ("AWS_SECRET_ACCESS_KEY", "test".into()),
            ("AWS_DEFAULT_REGION", "eu-central-1".into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
            ("AWS_CA_BUNDLE", folder.join(BUNDLE).into_os_string()),
        ];
        let mut emulator = Command::new(install_python()?)
            .arg("-B")
            .arg(source("tests/benches/bare/serve_aws.py"))
            .envs(variables.clone())
            .env("PYTHONPATH", source("tests/dynamodb"))
            .env("IDENTITY_FILE", folder.join(IDENTITY))
            .env("SECRET", secret)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        BufReader::new(emulator.stdout.take().context("no output")?).read_line(&mut line)?;
        let (port, arn) = line.split_once(' ').context("MiniStack did not start")?;
        let proxy = Proxy::start("127.0.0.1", port.parse()?).await?;
        let url = format!("https://{}", proxy.addr());
        variables.extend([
            ("AWS_ENDPOINT_URL", url.into()),
            ("LAMBDA_INBOX_DB_SECRET_ARN", arn.trim().into()),
            ("NODE_EXTRA_CA_CERTS", folder.join(AUTHORITY).into()),
            ("SSL_CERT_FILE", folder.join(BUNDLE).into()),
        ]);
        Ok(Self {
            emulator,
            proxy,
            variables,
        })
    }
}

impl Drop for Aws {
    fn drop(&mut self) {
        // `wait` closes the emulator's standard input, which makes it exit.
        _ = self.emulator.wait();
    }
}
