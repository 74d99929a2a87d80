//! Backs up and restores many documents with the real program, and reports time and peak memory.
//!
//! `cargo bench -p sync-daemon --bench backup` uses 100,000 documents; `-- COUNT` sets another number. It
//! fails if the backup or the restore misses its goal. Memory is read from `/proc`, so it needs Linux.

#[path = "../tests/support/mod.rs"]
mod support;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use crdt::sync::DocId;
use sync_daemon::{Peer, PeerConfig, Status};

use crate::support::{Process, free_address, program};

const PATIENCE: Duration = Duration::from_secs(60);
const DEFAULT_DOCUMENTS: usize = 100_000;
/// Each document has a few fields and a text of this many random words, about a kilobyte in all.
const WORDS: usize = 150;
const GOAL_TIME: Duration = Duration::from_secs(60);
const GOAL_MIB: f64 = 200.0;

/// Runs a command, prints its time and peak memory, and returns whether these meet the goals.
fn measure(dir: &Path, args: &[&str]) -> bool {
    let (time, peak) = support::measure(program(args).in_dir(dir));
    println!("{:<44} {:>6.1} s {peak:>6.0} MiB", args.join(" "), time.as_secs_f64());
    time < GOAL_TIME && peak < GOAL_MIB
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
        write.await?.into_value();
    }
    peer.shutdown().await;
    Ok(())
}

/// Starts a daemon with default settings, and returns it with its status.
async fn start(data_dir: &Path) -> (Process, Status) {
    let daemon = Process::start(data_dir, free_address(), &[]).await;
    let status = daemon.status().await;
    (daemon, status)
}

#[tokio::main]
async fn main() -> Result<()> {
    // Cargo adds `--bench`.
    let count = std::env::args().skip(1).find(|arg| !arg.starts_with('-'));
    let documents = count.map_or(Ok(DEFAULT_DOCUMENTS), |count| count.parse()).context("expected a count")?;
    let scratch = tempfile::tempdir()?;
    let dir = scratch.path();
    fill(&dir.join("original"), documents).await?;

    let (daemon, original) = start(&dir.join("original")).await;
    let before = daemon.peak_mib();
    let mut meets_goals = measure(dir, &["backup", "--to", &daemon.address.to_string(), "backup"]);
    let after = daemon.peak_mib();
    println!("{:<53} {after:>6.0} MiB", format!("the daemon, which had {before:.0} MiB before"));
    meets_goals &= after < GOAL_MIB;
    drop(daemon);
    meets_goals &= measure(dir, &["restore", "backup", "--data-dir", "restored"]);
    measure(dir, &["verify", "--backup", "backup"]);
    measure(dir, &["verify", "--data-dir", "restored"]);

    let (_daemon, restored) = start(&dir.join("restored")).await;
    ensure!(restored.documents == documents, "{} documents were restored", restored.documents);
    ensure!(restored.fingerprint == original.fingerprint, "the restored documents differ");
    let mib = dir.join("backup").metadata()?.len() as f64 / f64::from(1 << 20);
    println!("{documents} documents, in a backup of {mib:.1} MiB");
    ensure!(meets_goals, "the goal is under {GOAL_TIME:?} and under {GOAL_MIB} MiB");
    Ok(())
}
