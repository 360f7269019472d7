//! A disk whose flushes take a chosen time. Needs Linux and `cc`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use lambda_inbox_testkit::postgres::ClusterBuilder;
use tempfile::TempDir;

const LIBRARY: &str = "slow_disk.so";
const FLUSH: &str = "flush";

/// It must outlive the server.
pub(crate) struct SlowDisk(TempDir);

impl SlowDisk {
    /// Flushes take no time at first.
    pub(crate) fn new() -> Result<Self> {
        let folder = TempDir::with_prefix("bench-")?;
        let [library, flush] = [LIBRARY, FLUSH].map(|name| folder.path().join(name));
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/slow_disk.c");
        let mut cc = Command::new("cc");
        crate::tools::run(
            cc.args(["-shared", "-fPIC", "-o"])
                .args([&library, &source]),
        )?;
        fs::write(&flush, "0")?;
        // Postgres may run as another user.
        for path in [folder.path(), &library, &flush] {
            fs::set_permissions(path, Permissions::from_mode(0o755))?;
        }
        Ok(Self(folder))
    }

    /// A server on this disk.
    pub(crate) fn under(&self, server: ClusterBuilder) -> ClusterBuilder {
        let path = |name| self.0.path().join(name).display().to_string();
        server
            .env("LD_PRELOAD", path(LIBRARY))
            .env("BENCH_FLUSH", path(FLUSH))
    }

    pub(crate) fn set_flush(&self, time: Duration) -> Result<()> {
        let microseconds = time.as_micros().to_string();
        Ok(fs::write(self.0.path().join(FLUSH), microseconds)?)
    }
}
