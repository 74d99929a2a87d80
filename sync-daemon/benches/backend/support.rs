//! Runs the program for a benchmark, and reads its memory use.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sync_daemon::http;
use tempfile::TempDir;

/// How often a process is looked at while a benchmark waits for it.
pub(crate) const POLL: Duration = Duration::from_millis(2);
/// The file in a process's directory that gets its standard error.
const LOG: &str = "stderr.log";

/// A run of the program, which is killed when this is dropped.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn spawn(program: &Path, dir: &Path, args: &[&str]) -> Result<Process> {
        let (mut command, log) = (Command::new(program), std::fs::File::create(dir.join(LOG))?);
        Ok(Process(command.current_dir(dir).args(args).stdout(Stdio::null()).stderr(log).spawn()?))
    }

    /// The largest resident size that it has had so far. It cannot be read once the process has ended.
    pub(crate) fn peak_mib(&self) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id()))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("no peak memory")?;
        Ok(kib.trim_end_matches("kB").trim().parse::<f64>()? / 1024.0)
    }

    /// Waits until it has succeeded, and returns its peak memory in MiB.
    pub(crate) async fn finish(mut self) -> Result<f64> {
        let mut peak = None;
        loop {
            peak = self.peak_mib().ok().or(peak);
            if let Some(status) = self.0.try_wait()? {
                ensure!(status.success(), "the command has failed: {status}");
                return peak.context("cannot read the peak memory from /proc");
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A daemon on loopback, with a new data directory.
pub(crate) struct Daemon {
    process: Process,
    address: String,
    scratch: TempDir,
}

impl Daemon {
    /// Starts a daemon with these further flags of `run`, and waits until it is ready.
    pub(crate) async fn start(program: &Path, flags: &[&str]) -> Result<Daemon> {
        let (scratch, address) = (tempfile::tempdir()?, sync_daemon::free_address()?.to_string());
        let args = [&["run", "--listen", &address, "--data-dir", "data"], flags].concat();
        let mut process = Process::spawn(program, scratch.path(), &args)?;
        while !http::get(&address, "/readyz", Duration::from_secs(5)).await.is_ok_and(|(s, _)| s.is_success())
        {
            ensure!(process.0.try_wait()?.is_none(), "the daemon has ended");
            tokio::time::sleep(POLL).await;
        }
        Ok(Daemon { process, address, scratch })
    }

    /// Its `host:port`.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// What it has logged so far.
    pub(crate) fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.scratch.path().join(LOG))?)
    }

    pub(crate) fn peak_mib(&self) -> Result<f64> {
        self.process.peak_mib()
    }
}

/// The duration that this share of the sorted samples does not exceed, in milliseconds.
pub(crate) fn percentile_ms(sorted: &[Duration], share: f64) -> f64 {
    let rank = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).map_or(f64::NAN, |sample| sample.as_secs_f64() * 1e3)
}
