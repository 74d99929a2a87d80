//! The `chaos` command: injects faults into real daemons at every point where data could be lost, and checks
//! that every acknowledged edit survives.

mod cluster;
mod limits;
mod syscalls;
mod target;

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use serde::Serialize;
use sync_daemon_store::platform::private;
use tokio::process::{Child, Command};

use crate::output::{self, WriteError, errln, outln};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon chaos
  sync-daemon chaos eio enospc --every 10

The first five attacks test one daemon at many fault points, each a system call or a size limit. At each \
point, a client writes until the fault occurs. The daemon is then restarted without faults. It must start, \
and have every acknowledged edit, no partial transaction, and nothing that was never written. In disk-full, \
the daemon must first recover without a restart, once the disk has room again.

Most attacks require Linux, and none runs on Windows. An attack is skipped, with a message, if a requirement \
is missing:
  sigkill, eio, enospc   strace
  disk-full              permission to mount a file system
  packet-loss            permission to create a network namespace, and nft or iptables
  clocks                 faketime

Exit codes:
  0  No data was lost (skipped attacks do not count as failures)
  1  Data was lost, a daemon did not restart, or the test could not run")]
pub(crate) struct ChaosArgs {
    /// Attacks to run [default: all]
    #[arg(value_enum, value_name = "ATTACK")]
    attacks: Vec<Attack>,
    /// Number of edits per fault point, for sigkill, eio and enospc
    #[arg(long, value_name = "N", default_value_t = 25)]
    edits: u64,
    /// Test only every Nth fault point
    #[arg(long, value_name = "N", default_value_t = 1)]
    every: usize,
    /// Duration of each cluster attack, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    seconds: u64,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
}

/// A kind of fault to inject.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Attack {
    /// Kill the daemon at each write, sync, rename and truncation in turn
    Sigkill,
    /// Fail each disk operation in turn with an I/O error
    Eio,
    /// Fail each disk operation in turn with "no space left on device"
    Enospc,
    /// Cut a write short with a file size limit, for a range of limits
    ShortWrite,
    /// Fill up the daemon's file system, and make room again
    DiskFull,
    /// Run a cluster with kills, pauses, and cut, stalled or slow links
    Cluster,
    /// Run a cluster on a network that drops 5% of packets
    PacketLoss,
    /// Run a cluster whose clocks are years apart
    Clocks,
}

/// The result of an attack.
#[derive(Debug, Default, Serialize)]
struct Tally {
    /// Why it was skipped.
    skipped: Option<String>,
    points: usize,
    /// The number of points where the fault took effect: the daemon stopped, or reported that its store had
    /// failed.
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
    fn add(&mut self, name: &str, outcome: anyhow::Result<target::RunOutcome>) {
        self.points += 1;
        match outcome {
            Ok(outcome) => {
                self.hit += usize::from(outcome.hit);
                self.durable += outcome.durable;
            }
            Err(error) => self.failures.push(format!("{name}: {error:#}")),
        }
    }

    /// An attack proves nothing if no fault took effect, or nothing had become durable.
    fn finish(mut self) -> Self {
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
    ensure!(cfg!(unix), "`chaos` does not run on Windows; most of its attacks require Linux");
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
            Attack::Cluster => cluster::random_faults(&args).await?,
            Attack::PacketLoss => cluster::packet_loss(&args).await?,
            Attack::Clocks => cluster::clock_skew(&args).await?,
        };
        let row = Row { attack, seconds: started.elapsed().as_secs_f64(), tally: tally.finish() };
        if !args.json {
            print_row(&row)?;
        }
        rows.push(row);
    }
    if args.json {
        output::json(&rows)?;
    }
    let good = rows.iter().all(|row| row.tally.failures.is_empty());
    Ok(if good { crate::exit_code::SUCCESS } else { crate::exit_code::FAILED })
}

fn print_row(row: &Row) -> Result<(), WriteError> {
    let name = row.attack.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
    let Tally { skipped, points, hit, durable, failures } = &row.tally;
    if let Some(why) = skipped {
        outln!("{name:12} skipped: {why}")?;
        return Ok(());
    }
    outln!(
        "{name:12} {points:>5} fault points, {hit:>5} triggered, {durable:>7} durable edits checked, {} failures, {:.1} s",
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
struct ProcessGroup(Child);

impl ProcessGroup {
    fn start(mut command: Command) -> anyhow::Result<ProcessGroup> {
        #[cfg(unix)]
        command.process_group(0);
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
            .spawn()
            .map(ProcessGroup)
            .with_context(|| format!("cannot start {:?}", command.as_std().get_program()))
    }

    /// Kills the group and waits for its leader to exit.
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

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A directory for one point, removed when dropped.
fn temp_dir() -> std::io::Result<tempfile::TempDir> {
    private::temporary_directory("sync-daemon-chaos-")
}

/// Whether a program is installed.
async fn is_installed(program: &str, argument: &str) -> bool {
    let mut command = Command::new(program);
    command.arg(argument).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let done = tokio::time::timeout(Duration::from_secs(10), command.status()).await;
    matches!(done, Ok(Ok(status)) if status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An interrupt ended strace, but the daemon under it kept running.
    #[cfg(unix)]
    #[tokio::test]
    async fn dropping_a_process_group_kills_its_children() {
        use tokio::io::AsyncReadExt;

        let mut command = Command::new("sh");
        command.args(["-c", "sleep 600 & echo started; wait"]).stdout(Stdio::piped());
        let mut group = ProcessGroup::start(command).unwrap();
        let mut stdout = group.0.stdout.take().unwrap();
        assert_eq!(stdout.read_u8().await.unwrap(), b's');
        drop(group);
        // Both processes hold the pipe, so it closes when both have ended.
        let rest = tokio::time::timeout(Duration::from_secs(60), stdout.read_to_end(&mut Vec::new())).await;
        assert!(rest.is_ok(), "the child is still running");
    }

    /// Every daemon of an attack failed to start, and that counted as faults that were survived.
    #[test]
    fn an_attack_that_tries_nothing_fails() {
        let outcome = |durable| Ok(target::RunOutcome { hit: true, durable });
        for (durable, failures) in [(0, 1), (1, 0)] {
            let mut tally = Tally::default();
            tally.add("a point", outcome(durable));
            assert_eq!(tally.finish().failures.len(), failures);
        }
    }
}
