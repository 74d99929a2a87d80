//! The commands, and which module runs each.

mod access;
mod convergence;
mod daemon;
mod edit;
mod inspect;
mod json;
mod log;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::bail;
use clap::{Args as ClapArgs, Parser, Subcommand};
use sync_daemon::{AccessToken, Credentials};

use crate::output::{self, WriteError};

/// Done.
pub(crate) const DONE: u8 = 0;
/// The command failed, and an error says why.
pub(crate) const FAILED: u8 = 1;
/// The command line is wrong.
const USAGE: u8 = 2;
/// Peers do not agree, or not all of them could be compared.
pub(crate) const NOT_CONVERGED: u8 = 3;
/// The daemon cannot be reached.
pub(crate) const UNREACHABLE: u8 = 4;
/// The daemon does not have the requested write yet.
const NOT_YET: u8 = 5;
/// The reader of the output has gone away. Shells report the same code for SIGPIPE.
const CLOSED_PIPE: u8 = 141;

/// Syncs documents between peers in any topology, and stores them
#[derive(Debug, Parser)]
#[command(
    version,
    arg_required_else_help = true,
    after_help = "Start with:\n  \
        sync-daemon demo                                  see five daemons at work\n  \
        sync-daemon run                                   run one here, on 127.0.0.1:7420\n  \
        sync-daemon put notes/a title=hello               write to it\n  \
        sync-daemon get notes/a                           read it\n\n\
        Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not converged, 4 daemon unreachable,\n5 write not there yet."
)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Watch daemons at work: several real processes, with real edits and real faults
    Demo(crate::harness::demo::DemoArgs),
    /// Run daemons under load and faults for a long time, and check that no durable edit is lost
    Soak(crate::harness::soak::SoakArgs),
    /// Make each disk operation of a daemon fail, fill its disk, drop its packets, shift its clock
    Chaos(crate::harness::chaos::ChaosArgs),
    /// Make an editing trace for the demo from the revisions of a file
    #[command(hide = true)]
    MakeTrace(crate::harness::demo::MakeArgs),
    /// Run a daemon
    Run(Box<daemon::RunArgs>),
    /// Create an access token for daemons that run with --keys
    AccessToken(access::TokenArgs),
    /// Show the state of a daemon, or whether a whole network agrees
    Status(inspect::StatusArgs),
    /// List a daemon's documents
    Docs(inspect::DocsArgs),
    /// Print a document or a part of it, as JSON
    Get(inspect::GetArgs),
    /// Print changes to a document as they happen
    Watch(edit::WatchArgs),
    /// Write values to a document
    Put(edit::PutArgs),
    /// Remove values from a document
    Rm(edit::RmArgs),
    /// Edit a text in a document, with options or in $EDITOR
    Edit(edit::EditArgs),
    /// Delete a document everywhere, for good
    Delete(inspect::DeleteArgs),
}

/// Which daemon to talk to.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct To {
    /// Address of the daemon: host:port or wss://host
    #[arg(long = "to", value_name = "ADDRESS", default_value = "127.0.0.1:7420", env = "SYNC_TO")]
    address: String,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// How many seconds to wait for the daemon and its answer
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0)]
    timeout: f64,
}

/// The access token to show to daemons, and which certificates to trust.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct CredentialArgs {
    /// Access token for daemons that require one. Safer in the environment, where other users cannot see it
    #[arg(long, value_name = "TOKEN", env = "SYNC_ACCESS_TOKEN", hide_env_values = true)]
    access_token: Option<String>,
    /// Also trust the certificate authorities in this PEM file
    #[arg(long, value_name = "FILE", env = "SYNC_CA")]
    ca: Option<PathBuf>,
}

impl From<CredentialArgs> for Credentials {
    fn from(args: CredentialArgs) -> Self {
        Credentials { access_token: args.access_token.as_deref().map(AccessToken::from), authority: args.ca }
    }
}

impl To {
    /// `host:port`, however the address was given.
    fn host(&self) -> &str {
        host(&self.address)
    }

    fn credentials(&self) -> Credentials {
        self.credentials.clone().into()
    }

    /// The same without the access token, for daemons that must not see it.
    fn without_token(&self) -> To {
        let credentials = CredentialArgs { access_token: None, ..self.credentials.clone() };
        To { credentials, ..self.clone() }
    }

    /// The same options for the daemon at another address.
    fn at(&self, address: &str) -> To {
        To { address: address.to_owned(), ..self.clone() }
    }

    fn has_token(&self) -> bool {
        self.credentials.access_token.is_some()
    }

    fn within(&self) -> Duration {
        Duration::try_from_secs_f64(self.timeout).unwrap_or(Duration::from_secs(10))
    }
}

fn host(address: &str) -> &str {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    rest.split_once('/').map_or(rest, |(host, _)| host)
}

/// A duration such as 500ms, 30s or 10m.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let units = [("ms", 0.001), ("s", 1.0), ("m", 60.0), ("h", 3_600.0), ("d", 86_400.0)];
    let seconds = units.into_iter().find_map(|(unit, seconds)| {
        let n: f64 = text.strip_suffix(unit)?.parse().ok()?;
        Some(n * seconds)
    });
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or_else(|| format!("{text:?} is not a duration: write 500ms, 30s, 10m, 2h or 30d"))
}

/// The daemon cannot be reached, which has its own exit code.
#[derive(Debug, thiserror::Error)]
#[error("cannot reach the daemon at {host}")]
struct Unreachable {
    host: String,
    source: Option<anyhow::Error>,
}

/// Runs a command and returns its exit code.
pub(crate) async fn run(args: Args) -> u8 {
    let result = match args.command {
        Command::Demo(args) => unless_stopped(crate::harness::demo::run(args)).await,
        Command::Soak(args) => unless_stopped(crate::harness::soak::run(args)).await,
        Command::Chaos(args) => unless_stopped(crate::harness::chaos::run(args)).await,
        Command::MakeTrace(args) => crate::harness::demo::make(&args),
        Command::Run(args) => daemon::run(*args).await,
        Command::AccessToken(args) => access::token(args),
        Command::Status(args) => inspect::status(args).await,
        Command::Docs(args) => inspect::docs(args).await,
        Command::Get(args) => inspect::get(args).await,
        Command::Watch(args) => edit::watch(args).await,
        Command::Put(args) => edit::put(args).await,
        Command::Rm(args) => edit::rm(args).await,
        Command::Edit(args) => edit::edit(args).await,
        Command::Delete(args) => inspect::delete(args).await,
    };
    result.unwrap_or_else(|error| report(&error))
}

/// Prints an error and returns the exit code for it.
fn report(error: &anyhow::Error) -> u8 {
    if error.downcast_ref().is_some_and(WriteError::is_closed_pipe) {
        return CLOSED_PIPE;
    }
    output::diagnostic(&format!("error: {error:#}"));
    if error.is::<Unreachable>() { UNREACHABLE } else { FAILED }
}

/// Prints the help, the version or a usage error, and returns the exit code.
pub(crate) fn print_usage(usage: &clap::Error) -> u8 {
    if !usage.use_stderr() {
        return usage.print().map_or_else(|error| report(&WriteError::from(error).into()), |()| DONE);
    }
    // The error may quote an argument, whose escape sequences could not be told from the colours.
    if std::env::args_os().any(|arg| arg.to_string_lossy().contains(output::is_control)) {
        output::diagnostic(usage.render().to_string().trim_end());
    } else {
        let _ = usage.print();
    }
    USAGE
}

/// Does work that starts daemons. Dropping it ends them, and removes their data.
async fn unless_stopped(work: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    tokio::select! {
        result = work => result,
        _ = stopped() => bail!("interrupted"),
    }
}

/// Waits for Ctrl-C or, on Unix, SIGTERM.
async fn stopped() -> std::io::Result<()> {
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            result = tokio::signal::ctrl_c() => result,
            _ = terminate.recv() => Ok(()),
        }
    }
    #[cfg(not(unix))]
    tokio::signal::ctrl_c().await
}
