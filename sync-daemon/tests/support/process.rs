//! Daemons in processes of their own.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use sync_daemon::Status;
use tempfile::NamedTempFile;

use super::{Program, free_address, get, program, try_send, until};

/// A daemon, which is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) child: Child,
    pub(crate) address: SocketAddr,
    /// Both of its outputs, unless the test has connected them itself.
    log: Option<NamedTempFile>,
}

impl Process {
    /// Takes over a daemon that the test has started.
    pub(crate) fn adopt(child: Child, address: SocketAddr) -> Process {
        Process { child, address, log: None }
    }

    /// Starts a `run` command that listens at `address`, without waiting for it.
    pub(crate) fn of(run: Program, address: SocketAddr) -> Process {
        let log = NamedTempFile::new().unwrap();
        let output = || log.as_file().try_clone().unwrap();
        let child = run.command().stdout(output()).stderr(output()).spawn().unwrap();
        Process { child, address, log: Some(log) }
    }

    /// Starts a daemon with its store in `dir` and further flags, without waiting for it.
    pub(crate) fn spawn(dir: &Path, address: SocketAddr, flags: &[&str]) -> Process {
        Process::of(run_at(address).args(&["--data-dir", dir.to_str().unwrap()]).args(flags), address)
    }

    /// Like [`Self::spawn`], but waits until the daemon is ready.
    pub(crate) async fn start(dir: &Path, address: SocketAddr, flags: &[&str]) -> Process {
        let mut process = Process::spawn(dir, address, flags);
        process.ready().await;
        process
    }

    /// Starts a daemon whose flags name its store, and waits until it answers. A standby does so before it is ready.
    pub(crate) async fn run(flags: &[&str]) -> Process {
        let address = free_address();
        let mut process = Process::of(run_at(address).args(flags), address);
        assert!(process.serves("/healthz").await, "the daemon has ended: {}", process.log());
        process
    }

    /// Like [`Self::run`], but also waits for the daemon's banner, and returns its log if it ends instead.
    pub(crate) async fn try_run(flags: &[&str], variables: &[(&str, &str)]) -> Result<Process, String> {
        let address = free_address();
        let mut process = Process::of(run_at(address).args(flags).envs(variables), address);
        until("the banner", async || process.has_ended() || process.log().contains("ready at")).await;
        if process.serves("/healthz").await { Ok(process) } else { Err(process.log()) }
    }

    pub(crate) async fn ready(&mut self) {
        assert!(self.serves("/readyz").await, "the daemon has ended: {}", self.log());
    }

    /// Waits until a request for `path` succeeds. Returns false if the daemon ends first.
    async fn serves(&mut self, path: &str) -> bool {
        let (line, address) = (format!("GET {path}"), self.address);
        let succeeds =
            async || try_send(address, &line, &[], "").await.is_ok_and(|reply| reply.status == 200);
        until("the daemon's start", async || self.has_ended() || succeeds().await).await;
        !self.has_ended()
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits until the daemon ends. The code is `None` if a signal has ended it.
    pub(crate) async fn exit_code(&mut self) -> Option<i32> {
        until("the daemon's exit", async || self.has_ended()).await;
        self.child.wait().unwrap().code()
    }

    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    pub(crate) fn signal(&self, name: &str) {
        assert!(signal(self.child.id(), name));
    }

    /// What the daemon has printed so far.
    pub(crate) fn log(&self) -> String {
        let bytes = self.log.as_ref().map(|log| std::fs::read(log).unwrap()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The status without the list of documents.
    pub(crate) async fn status(&self) -> Status {
        serde_json::from_value(get(self.address, "/v1/status?list=0").await.json_with(200)).unwrap()
    }

    /// The resident size in KiB, on Linux.
    pub(crate) fn resident_kib(&self) -> Option<usize> {
        memory_kib(&self.child, "VmRSS:")
    }

    /// The largest resident size so far in MiB, on Linux.
    pub(crate) fn peak_mib(&self) -> f64 {
        memory_kib(&self.child, "VmHWM:").unwrap() as f64 / 1024.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

fn run_at(address: SocketAddr) -> Program {
    program(&["run", "--listen", &address.to_string()])
}

/// Sends a signal such as `STOP`, and returns whether the process was there.
pub(crate) fn signal(pid: u32, name: &str) -> bool {
    Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).output().unwrap().status.success()
}

/// A figure in `/proc`, where a process that has ended has none.
fn memory_kib(child: &Child, field: &str) -> Option<usize> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).ok()?;
    status.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
}

/// Runs a command that must succeed. Returns its time, and its largest resident size in MiB.
pub(crate) fn measure(program: Program) -> (Duration, f64) {
    let mut command = program.command();
    let started = Instant::now();
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut peak = None;
    while child.try_wait().unwrap().is_none() {
        peak = memory_kib(&child, "VmHWM:").or(peak);
        std::thread::sleep(Duration::from_millis(2));
    }
    assert!(child.wait().unwrap().success(), "{command:?} has failed");
    (started.elapsed(), peak.unwrap() as f64 / 1024.0)
}
