//! `lock`: runs a command while holding a lease.

#[cfg_attr(windows, path = "lock/windows.rs")]
mod job;

use std::ffi::OsString;
use std::io;
use std::time::Duration;

use anyhow::anyhow;
use clap::{Args, Subcommand};
use crdt::sync::DocId;
use hyper::StatusCode;
use sync_daemon::lease::{LeaseError, LeaseGuard, LeaseOptions, MAX_TTL};
use tokio::time::timeout;

use super::client::{Client, parse_timeout};
use crate::output::errln;
use job::Job;

/// The lease was lost, and the command was stopped. The other codes are those of `timeout` and `env`.
const LOST: u8 = 123;
const NOT_ACQUIRED: u8 = 124;
const LOCK_FAILED: u8 = 125;
const CANNOT_RUN: u8 = 126;
const NOT_FOUND: u8 = 127;

/// A shorter lease would leave too little time to stop the command.
const MIN_TTL: Duration = Duration::from_secs(1);
/// How long the processes that a command has left behind get between SIGTERM and SIGKILL, at most.
const LEFTOVER_GRACE: Duration = Duration::from_secs(5);

const AFTER_HELP: &str = r#"Examples:
  sync-daemon lock jobs/migrate -- ./migrate --all
  sync-daemon lock jobs/report --no-wait -- sh -c 'echo "running as number $SYNC_FENCE"'

The command gets the lease's name in SYNC_LEASE, and its fencing number in SYNC_FENCE.
If renewals fail, it and its children get SIGTERM, and SIGKILL before the lease can expire.

The exit code is that of the command, 128 + N if signal N ended it, or:
  123  The lease was lost, and the command was stopped
  124  The lease was still held when the wait ended
  125  The daemon is unreachable or has refused the request
  126  The command cannot be run
  127  The command was not found"#;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run a command while holding a lease, so that only one copy runs at a time
    Lock(LockArgs),
    /// Kill the command of a `lock` when standard input ends
    #[cfg(unix)]
    #[command(hide = true)]
    LockWatchdog(job::Processes),
}

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct LockArgs {
    /// Name of the lease. It is authorized like a document of that name
    name: DocId,
    /// The program and its arguments. No shell interprets them
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Give up if the lease is still held after this time, such as 30 or 5m [default: wait forever]
    #[arg(long, value_name = "SECONDS", value_parser = parse_timeout)]
    wait: Option<Duration>,
    /// Give up at once if the lease is held
    #[arg(long, short = 'n', conflicts_with = "wait")]
    no_wait: bool,
    /// How long the lease lasts without a renewal, and so how long others wait after a crash. It can be from
    /// 1 second to a day, and the lease is renewed after a third of it
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = parse_ttl)]
    ttl: Duration,
    /// What others see as the holder. A random suffix is added, so that two runs never share the lease
    #[arg(long, value_name = "TEXT")]
    holder: Option<String>,
    #[command(flatten)]
    client: Client,
}

fn parse_ttl(text: &str) -> Result<Duration, String> {
    let ttl = Some(parse_timeout(text)?).filter(|ttl| (MIN_TTL..=MAX_TTL).contains(ttl));
    ttl.ok_or_else(|| "expected a time between 1s and 24h".to_owned())
}

/// Why `lock` ends with an exit code of its own.
struct Failure(u8, anyhow::Error);

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Lock(args) => Ok(lock(&args).await.unwrap_or_else(|Failure(code, error)| {
            errln!("error: {error:#}");
            code
        })),
        #[cfg(unix)]
        Command::LockWatchdog(processes) => Ok(job::watch(processes).await),
    }
}

async fn lock(args: &LockArgs) -> Result<u8, Failure> {
    let guard = acquire(args).await.map_err(|error| explain(args, error))?;
    let result = supervise(args, &guard).await;
    let limit = args.client.timeout().min(guard.remaining());
    if !matches!(timeout(limit, guard.release()).await, Ok(Ok(()) | Err(LeaseError::Lost))) && result.is_ok()
    {
        errln!("warning: cannot release the lease {}; it will expire by itself", args.name);
    }
    result
}

/// The first attempt does not wait, so that a wrong address is reported. The wait after it outlasts outages.
async fn acquire(args: &LockArgs) -> Result<LeaseGuard, LeaseError> {
    let (credentials, address, name) = (args.client.credentials(), args.client.address(), args.name.as_str());
    let mut options = LeaseOptions::default().ttl(args.ttl);
    if let Some(holder) = &args.holder {
        options = options.holder(format!("{holder}#{:016x}", uuid::Uuid::now_v7().as_u64_pair().1));
    }
    let wait = if args.no_wait { Duration::ZERO } else { args.wait.unwrap_or(Duration::MAX) };
    match timeout(args.client.timeout(), LeaseGuard::acquire_at(&credentials, address, name, &options)).await
    {
        Ok(Err(LeaseError::Held(lease))) if !wait.is_zero() => {
            errln!("waiting for the lease {name}, which {} holds", lease.holder);
            LeaseGuard::acquire_at(&credentials, address, name, &options.wait(wait)).await
        }
        Ok(result) => result,
        Err(_) => {
            Err(LeaseError::Unavailable(format!("the daemon at {} does not answer", args.client.host())))
        }
    }
}

fn explain(args: &LockArgs, error: LeaseError) -> Failure {
    let (code, hint) = match &error {
        LeaseError::Held(_) => (NOT_ACQUIRED, ""),
        LeaseError::Refused { status, .. } => {
            (LOCK_FAILED, StatusCode::from_u16(*status).map_or("", |status| args.client.token_hint(status)))
        }
        _ => (LOCK_FAILED, ""),
    };
    Failure(code, anyhow!("cannot acquire the lease {}: {error}{hint}", args.name))
}

/// Runs the command until it ends or the lease is about to, and returns its exit code.
async fn supervise(args: &LockArgs, guard: &LeaseGuard) -> Result<u8, Failure> {
    let lost = |reason| Failure(LOST, anyhow!("lost the lease {}: {reason}", args.name));
    // SIGTERM comes when a quarter of the lease remains, and SIGKILL when a twentieth does.
    let (term_margin, kill_margin) = (args.ttl / 4, args.ttl / 20);
    if guard.remaining() <= term_margin {
        return Err(lost(guard.expiring_within(term_margin).await));
    }
    let mut job = start(args, guard.fence())?;
    let result = tokio::select! {
        biased;
        code = job.wait() => code.map_err(|error| Failure(LOCK_FAILED, error.into())),
        reason = guard.expiring_within(term_margin) => Err(lost(reason)),
    };
    let grace = guard.remaining().saturating_sub(kill_margin);
    job.stop(if result.is_ok() { grace.min(LEFTOVER_GRACE) } else { grace }).await;
    result
}

fn start(args: &LockArgs, fence: u64) -> Result<Job, Failure> {
    let program = args.command.first().cloned().unwrap_or_default();
    let mut command = tokio::process::Command::new(&program);
    command.args(args.command.iter().skip(1));
    command.env("SYNC_LEASE", args.name.as_str()).env("SYNC_FENCE", fence.to_string());
    Job::start(command).map_err(|error| {
        let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_RUN };
        Failure(code, anyhow!("cannot run {}: {error}", program.display()))
    })
}
