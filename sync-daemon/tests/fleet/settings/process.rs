//! Processes whose output the tests read, or which they freeze.

use std::net::SocketAddr;

use sync_daemon::free_address;
use tempfile::NamedTempFile;
use tokio::process::{Child, Command};

use crate::support::{eventually, try_send};

/// `sync-daemon run` with its output in a file. It is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Logged {
    pub(crate) address: SocketAddr,
    child: Child,
    output: NamedTempFile,
}

impl Logged {
    /// Waits until the daemon answers requests, or returns its output if it exits.
    pub(crate) async fn run(flags: &[&str], variables: &[(&str, &str)]) -> Result<Logged, String> {
        let (address, output) = (free_address().unwrap(), NamedTempFile::new().unwrap());
        let file = || output.as_file().try_clone().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        command.args(["run", "--listen", &address.to_string()]).args(flags).envs(variables.iter().copied());
        let child = command.stdout(file()).stderr(file()).kill_on_drop(true).spawn().unwrap();
        let (mut daemon, mut has_exited) = (Logged { address, child, output }, false);
        eventually("the daemon starts or exits", async || {
            has_exited = daemon.child.try_wait().unwrap().is_some();
            has_exited
                || daemon.output().contains("ready at")
                    && try_send(address, "GET /healthz", &[], "").await.is_ok()
        })
        .await;
        if has_exited { Err(daemon.output()) } else { Ok(daemon) }
    }

    pub(crate) fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.output.path()).unwrap()).into_owned()
    }
}

/// Processes that are stopped until this is dropped.
pub(crate) struct Frozen(Vec<String>);

impl Frozen {
    pub(crate) fn new(pids: impl IntoIterator<Item = String>) -> Frozen {
        let frozen = Frozen(pids.into_iter().collect());
        frozen.signal("STOP");
        frozen
    }

    /// Some of the processes may have ended.
    fn signal(&self, name: &str) {
        std::process::Command::new("kill").args(["-s", name]).args(&self.0).output().unwrap();
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.signal("CONT");
    }
}
