//! `chaos`: injects faults into real daemons at every point where data could be lost. What was reported durable must be there
//! afterwards.

mod cluster;
mod limits;
mod syscalls;
mod target;

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueEnum};
use serde::Serialize;
use tokio::process::{Child, Command};

use crate::output::{self, WriteError, errln, outln};

#[derive(Debug, Args)]
#[command(
    after_help = "Attacks that lack a tool or a permission are skipped, with a message: sigkill, eio and enospc need strace; \
    disk-full must be allowed to mount a file system; packet-loss, to create a network namespace; clocks needs faketime.\n\n\
    Each point of the first five attacks is a daemon with its own directory. A fault hits it at one system call or size limit \
    while a client writes. Then it is restarted without faults: it must start, and have every acknowledged edit in full, and \
    no others.\n\n\
    Exit codes: 0 nothing was lost, 1 something was lost or a daemon did not restart."
)]
pub(crate) struct ChaosArgs {
    /// The attacks to run; by default all
    #[arg(value_enum, value_name = "ATTACK")]
    attacks: Vec<Attack>,
    /// The number of edits the client makes in each run
    #[arg(long, default_value_t = 25)]
    edits: u64,
    /// Inject a fault only at every Nth disk operation
    #[arg(long, value_name = "N", default_value_t = 1)]
    every: usize,
    /// How long each attack on a cluster lasts, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    seconds: u64,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Print only the result
    #[arg(long)]
    quiet: bool,
}

/// A kind of attack.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Attack {
    /// The daemon is killed at its nth disk operation: write, sync, rename or truncation
    Sigkill,
    /// The nth disk operation fails with an I/O error
    Eio,
    /// The nth disk operation fails because the disk is full
    Enospc,
    /// A write stops halfway because a file may not grow, for many sizes
    ShortWrite,
    /// The daemon's file system is full
    DiskFull,
    /// A cluster with kills, pauses, and links that are cut, silent or slow
    Cluster,
    /// A cluster on a network that drops 5% of the packets
    PacketLoss,
    /// A cluster with clocks that are years apart
    Clocks,
}

/// The result of an attack.
#[derive(Debug, Default, Serialize)]
struct Tally {
    /// Why it was skipped.
    skipped: Option<String>,
    points: usize,
    /// The number of points where the fault took effect: the daemon stopped, or reported that its store had failed.
    hit: usize,
    /// Edits that were reported durable and looked for afterwards.
    durable: u64,
    /// What was lost, which daemons did not restart, or that nothing was tested.
    failures: Vec<String>,
}

impl Tally {
    fn skipped(why: impl Into<String>) -> Self {
        Tally { skipped: Some(why.into()), ..Tally::default() }
    }

    /// Adds the result of one point.
    fn add(&mut self, name: &str, lived: anyhow::Result<target::Lived>) {
        self.points += 1;
        match lived {
            Ok(lived) => {
                self.hit += usize::from(lived.hit);
                self.durable += lived.durable;
            }
            Err(error) => self.failures.push(format!("{name}: {error:#}")),
        }
    }

    /// An attack proves nothing if no fault took effect, or nothing had become durable.
    fn concluded(mut self) -> Self {
        if self.points > 0 && (self.hit == 0 || self.durable == 0) {
            self.failures.push("nothing was tested: no fault took effect, or nothing was durable".to_owned());
        }
        self
    }
}

#[derive(Debug, Serialize)]
struct Row {
    attack: Attack,
    seconds: f64,
    #[serde(flatten)]
    tally: Tally,
}

pub(crate) async fn run(args: ChaosArgs) -> anyhow::Result<u8> {
    let attacks = if args.attacks.is_empty() { Attack::value_variants() } else { &args.attacks };
    let mut rows = Vec::new();
    for &attack in attacks {
        let started = Instant::now();
        let tally = match attack {
            Attack::Sigkill => syscalls::sweep(&args, "signal=KILL").await?,
            Attack::Eio => syscalls::sweep(&args, "error=EIO").await?,
            Attack::Enospc => syscalls::sweep(&args, "error=ENOSPC").await?,
            Attack::ShortWrite => limits::short_writes(&args).await?,
            Attack::DiskFull => limits::disk_full(&args).await?,
            Attack::Cluster => cluster::cluster(&args).await?,
            Attack::PacketLoss => cluster::packet_loss(&args).await?,
            Attack::Clocks => cluster::clocks(&args).await?,
        };
        let row = Row { attack, seconds: started.elapsed().as_secs_f64(), tally: tally.concluded() };
        if !args.json {
            say(&row)?;
        }
        rows.push(row);
    }
    if args.json {
        output::json(&rows)?;
    }
    let good = rows.iter().all(|row| row.tally.failures.is_empty());
    Ok(if good { crate::cli::DONE } else { crate::cli::FAILED })
}

fn say(row: &Row) -> Result<(), WriteError> {
    let name = row.attack.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
    let Tally { skipped, points, hit, durable, failures } = &row.tally;
    if let Some(why) = skipped {
        outln!("{name:12} skipped: {why}")?;
        return Ok(());
    }
    outln!(
        "{name:12} {points:>5} points, {hit:>5} hit, {durable:>7} edits reported durable, {} failures, {:.1} s",
        failures.len(),
        row.seconds
    )?;
    for failure in failures.iter().take(20) {
        outln!("    {failure}")?;
    }
    Ok(())
}

fn progress(args: &ChaosArgs, what: &str) {
    if !args.quiet {
        errln!("{what}");
    }
}

/// A process and all its children, killed when this is dropped.
#[derive(Debug)]
struct Group(Child);

impl Group {
    fn start(mut command: Command) -> anyhow::Result<Group> {
        command.stdin(Stdio::null()).process_group(0).kill_on_drop(true);
        command
            .spawn()
            .map(Group)
            .with_context(|| format!("cannot start {:?}", command.as_std().get_program()))
    }

    /// Kills them all, and returns once the first one has ended.
    async fn end(mut self) {
        self.kill();
        let _ = self.0.wait().await;
    }

    fn kill(&self) {
        // The pid of a process that was waited for may belong to another one now.
        if let Some(pid) = self.0.id() {
            let mut command = std::process::Command::new("kill");
            let _ = command.args(["-KILL", "--", &format!("-{pid}")]).stderr(Stdio::null()).status();
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A directory for one point, removed when dropped.
fn temporary() -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("sync-daemon-chaos-").tempdir()
}

/// Whether a program is installed.
async fn has(program: &str, argument: &str) -> bool {
    let mut command = Command::new(program);
    command.arg(argument).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let done = tokio::time::timeout(Duration::from_secs(10), command.status()).await;
    matches!(done, Ok(Ok(status)) if status.success())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    /// An interrupt ended strace, but the daemon under it kept running.
    #[tokio::test]
    async fn what_a_process_has_started_ends_with_it() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 600 & echo started; wait"]).stdout(Stdio::piped());
        let mut group = Group::start(command).unwrap();
        let mut said = group.0.stdout.take().unwrap();
        assert_eq!(said.read_u8().await.unwrap(), b's');
        drop(group);
        // Both processes hold the pipe, so it closes when both have ended.
        let rest = tokio::time::timeout(Duration::from_secs(60), said.read_to_end(&mut Vec::new())).await;
        assert!(rest.is_ok(), "the child is still running");
    }

    /// Every daemon of an attack failed to start, and that counted as faults that were survived.
    #[test]
    fn an_attack_that_tries_nothing_fails() {
        let lived = |durable| Ok(target::Lived { hit: true, durable });
        for (durable, failures) in [(0, 1), (1, 0)] {
            let mut tally = Tally::default();
            tally.add("a point", lived(durable));
            assert_eq!(tally.concluded().failures.len(), failures);
        }
    }
}
