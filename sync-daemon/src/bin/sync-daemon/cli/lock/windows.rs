//! [`Job`]: the command of `lock` and its children, on Windows. The console sends Ctrl-C to all of them.

use std::io;
use std::time::Duration;

use tokio::process::{Child, Command};

use crate::signal::Shutdown;

pub(super) struct Job {
    child: Child,
    /// Keeps Ctrl-C from ending `lock` before its command.
    _signals: Shutdown,
}

impl Job {
    pub(super) fn start(mut command: Command) -> io::Result<Job> {
        Ok(Job { _signals: Shutdown::listen()?, child: command.kill_on_drop(true).spawn()? })
    }

    /// Waits until the command ends, and returns its exit code.
    pub(super) async fn wait(&mut self) -> io::Result<u8> {
        Ok(self.child.wait().await?.code().and_then(|code| code.try_into().ok()).unwrap_or(u8::MAX))
    }

    /// Ends the command and its children at once, because Windows cannot ask them to stop.
    pub(super) async fn stop(self, _grace: Duration) {
        if let Some(id) = self.child.id() {
            let _ = Command::new("taskkill").args(["/T", "/F", "/PID", &id.to_string()]).output().await;
        }
    }
}
