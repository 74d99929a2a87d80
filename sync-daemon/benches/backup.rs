//! Backs up and restores many documents with the real program, and reports time and peak memory.
//!
//! `cargo bench -p sync-daemon --bench backup` uses 100,000 documents; `-- COUNT` sets another number. It
//! fails if the backup or the restore misses its goal. Memory is read from `/proc`, so it needs Linux.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use crdt::sync::DocId;
use sync_daemon::{Peer, PeerConfig, Status, http};

const DEFAULT_DOCUMENTS: usize = 100_000;
/// Each document has a few fields and a text of this many random words, about a kilobyte in all.
const WORDS: usize = 150;
const GOAL_TIME: Duration = Duration::from_secs(60);
const GOAL_MIB: f64 = 200.0;
/// How often a command's peak memory is read. It cannot be read once the command has ended.
const POLL: Duration = Duration::from_millis(2);

/// A run of the program, which is killed when this is dropped.
struct Process(std::process::Child);

impl Process {
    fn spawn(dir: &Path, args: &[&str]) -> Result<Process> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        Ok(Process(command.current_dir(dir).args(args).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?))
    }

    /// The largest resident size that it has had so far.
    fn peak_mib(&self) -> Option<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id())).ok()?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        Some(kib.trim_end_matches("kB").trim().parse::<f64>().ok()? / 1024.0)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command, prints its time and peak memory, and returns whether these meet the goals.
fn measure(dir: &Path, args: &[&str]) -> Result<bool> {
    let (started, mut process, mut peak) = (Instant::now(), Process::spawn(dir, args)?, None);
    let status = loop {
        peak = process.peak_mib().or(peak);
        match process.0.try_wait()? {
            Some(status) => break status,
            None => std::thread::sleep(POLL),
        }
    };
    let (time, command) = (started.elapsed(), args.join(" "));
    ensure!(status.success(), "`{command}` has failed: {status}");
    let peak = peak.context("cannot read the peak memory from /proc")?;
    println!("{command:<44} {:>6.1} s {peak:>6.0} MiB", time.as_secs_f64());
    Ok(time < GOAL_TIME && peak < GOAL_MIB)
}

async fn fill(dir: &Path, documents: usize) -> Result<()> {
    let peer =
        Peer::start(PeerConfig { data_dir: Some(dir.to_owned()), ..PeerConfig::new("filler") }).await?;
    let mut rng = fastrand::Rng::with_seed(1);
    for n in 0..documents {
        let mut word = || (0..rng.usize(2..10)).map(|_| rng.lowercase()).chain([' ']).collect::<String>();
        let body: String = (0..WORDS).map(|_| word()).collect();
        let doc: DocId = format!("users/{}/notes/{n}", n % 1_000).parse()?;
        let write = peer.transact(&doc, move |tx| {
            tx.put("title", &*format!("Note {n}"));
            tx.put("done", n % 2 == 0);
            tx.text("body").insert(0, &body);
        });
        write.await?;
    }
    peer.shutdown().await;
    Ok(())
}

/// Starts a daemon with default settings, and returns it with its address and status.
async fn start(dir: &Path, data_dir: &str) -> Result<(Process, String, Status)> {
    let address = sync_daemon::free_address()?.to_string();
    let mut daemon = Process::spawn(dir, &["run", "--listen", &address, "--data-dir", data_dir])?;
    loop {
        if let Ok((_, status)) = http::get(&address, "/v1/status?list=0", GOAL_TIME).await {
            return Ok((daemon, address, serde_json::from_str(&status)?));
        }
        ensure!(daemon.0.try_wait()?.is_none(), "the daemon has ended");
        tokio::time::sleep(POLL).await;
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    // Cargo adds `--bench`.
    let count = std::env::args().skip(1).find(|arg| !arg.starts_with('-'));
    let documents = count.map_or(Ok(DEFAULT_DOCUMENTS), |count| count.parse()).context("expected a count")?;
    let scratch = tempfile::tempdir()?;
    let dir = scratch.path();
    fill(&dir.join("original"), documents).await?;

    let (daemon, address, original) = start(dir, "original").await?;
    let peak = || daemon.peak_mib().context("cannot read the peak memory from /proc");
    let before = peak()?;
    let mut meets_goals = measure(dir, &["backup", "--to", &address, "backup"])?;
    let after = peak()?;
    println!("{:<53} {after:>6.0} MiB", format!("the daemon, which had {before:.0} MiB before"));
    meets_goals &= after < GOAL_MIB;
    drop(daemon);
    meets_goals &= measure(dir, &["restore", "backup", "--data-dir", "restored"])?;
    measure(dir, &["verify", "--backup", "backup"])?;
    measure(dir, &["verify", "--data-dir", "restored"])?;

    let (_daemon, _, restored) = start(dir, "restored").await?;
    ensure!(restored.documents == documents, "{} documents were restored", restored.documents);
    ensure!(restored.fingerprint == original.fingerprint, "the restored documents differ");
    let mib = dir.join("backup").metadata()?.len() as f64 / f64::from(1 << 20);
    println!("{documents} documents, in a backup of {mib:.1} MiB");
    ensure!(meets_goals, "the goal is under {GOAL_TIME:?} and under {GOAL_MIB} MiB");
    Ok(())
}
