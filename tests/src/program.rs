//! A packaged binary as an ordinary program, as it runs on a laptop or in a container.

use crate::emulator::{Emulator, REGION};
use crate::queue::Queue;
use std::io::{Cursor, copy};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::sleep;

/// It is killed when this is dropped.
#[derive(Debug)]
pub struct Program {
    child: Child,
    _folder: Option<tempfile::TempDir>,
}

impl Program {
    /// Starts a binary that polls a queue.
    ///
    /// # Panics
    /// If it cannot be started.
    pub fn poll(
        emulator: &Emulator,
        binary: &str,
        queue: &Queue,
        variables: &[(&str, &str)],
    ) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join(binary);
        unpack(&emulator.package(binary), &path);
        let mut program = Self::start(Command::new(path), queue, variables);
        program._folder = Some(folder);
        program
    }

    /// The same for a program that is not packaged.
    pub fn start(mut command: Command, queue: &Queue, variables: &[(&str, &str)]) -> Self {
        let child = command
            .env("LAMBDA_INBOX_QUEUE_URL", queue.url())
            .env("AWS_REGION", REGION)
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .spawn();
        Self {
            child: child.expect("the program starts"),
            _folder: None,
        }
    }

    /// Ends it without notice.
    pub fn kill(&mut self) {
        self.child.kill().expect("it runs");
        self.child.wait().expect("it has ended");
    }

    /// Tells it to stop, as a container is told.
    pub fn terminate(&self) {
        let id = self.child.id().to_string();
        let told = Command::new("kill").args(["-TERM", &id]).status();
        assert!(told.expect("kill").success());
    }

    /// Returns when it has ended by itself.
    pub async fn ended(&mut self) -> ExitStatus {
        loop {
            if let Some(status) = self.child.try_wait().expect("its status") {
                return status;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn unpack(package: &[u8], path: &Path) {
    let mut archive = zip::ZipArchive::new(Cursor::new(package)).expect("a zip");
    let mut bootstrap = archive.by_name("bootstrap").expect("a bootstrap");
    let mut file = std::fs::File::create(path).expect("a file");
    copy(&mut bootstrap, &mut file).expect("it is written");
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let executable = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(path, executable).expect("it may run");
    }
}
