//! The command line: subcommands, and dispatch to the module that implements each command.

mod access;
mod attachments;
mod authors;
mod backup;
mod client;
mod convergence;
mod daemon;
mod deletion;
mod devices;
mod docs;
mod dropped;
mod edit;
mod editor;
mod help;
mod inspect;
mod json;
mod lock;
mod log;
mod maintenance;
mod manual;
mod members;
mod natural;
mod peers;
mod remote;
mod revoke;
mod session;
#[cfg_attr(not(feature = "transfer"), path = "cli/without_transfer.rs")]
mod transfer;
mod typed;
mod values;
mod versions;
mod watch;
mod write;

use anyhow::bail;
use clap::{CommandFactory, Parser, Subcommand};

use crate::exit_code::{
    CLOSED_PIPE, FAILED, INTERRUPTED, NOT_CONVERGED, SUCCESS, UNREACHABLE, USAGE, WRITE_NOT_RECEIVED,
};
use crate::harness::demo;
#[cfg(any(test, feature = "fault-tests"))]
use crate::harness::{chaos, soak};
use crate::input;
use crate::output::{self, WriteError};
use crate::signal;
use client::Unreachable;

const AFTER_HELP: &str = "\
Examples:
  sync-daemon run                        Start a daemon on 127.0.0.1:7420
  sync-daemon put notes/a title=hello    Write to a document
  sync-daemon get notes/a                Read it back
  sync-daemon demo                       Watch five daemons sync and recover from faults

Exit codes:
  0  Success
  1  Error
  2  Invalid command line
  3  The daemons have not converged
  4  The daemon is unreachable
  5  A write was not confirmed in time, but may have been saved";

/// A server that stores CRDT documents and syncs them with apps and other daemons over WebSocket
#[derive(Debug, Parser)]
#[command(version, arg_required_else_help = true, after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a daemon in the foreground
    Run(Box<daemon::RunArgs>),
    /// Show the status of a daemon, or check that a cluster has converged
    Status(inspect::StatusArgs),
    /// List the documents on a daemon
    Docs(docs::DocsArgs),
    /// Print a document, or one value in it
    Get(inspect::GetArgs),
    /// Print the changes to a document, or which documents change, as they happen
    Watch(watch::WatchArgs),
    /// Set values in a document
    Put(values::PutArgs),
    /// Add to a document that is a counter or a set
    Add(typed::AddArgs),
    /// Remove values from a document, or elements from a set
    Rm(values::RmArgs),
    /// Edit a text field of a document
    Edit(edit::EditArgs),
    /// Put, list and fetch the files that are attached to a document
    #[command(subcommand)]
    Attachments(attachments::Command),
    /// Permanently delete a document or a prefix from all daemons and apps
    Delete(deletion::DeleteArgs),
    /// Free the name of a deleted document, or a deleted prefix
    Reuse(deletion::ReuseArgs),
    /// List, export and discard the edits that deletions have dropped
    #[command(subcommand)]
    Dropped(dropped::Command),
    #[command(flatten)]
    Lock(lock::Command),
    /// Create an access token for daemons that run with --keys
    AccessToken(access::TokenArgs),
    /// Print the public half of a key file, with which a daemon can verify tokens but not sign any
    PublicKey(access::PublicKeyArgs),
    #[command(flatten)]
    Versions(versions::Command),
    #[command(flatten)]
    Transfer(transfer::Command),
    #[command(flatten)]
    Backup(backup::Command),
    #[command(flatten)]
    Maintenance(maintenance::Command),
    #[command(flatten)]
    Devices(devices::Command),
    #[command(flatten)]
    Peers(peers::Command),
    #[command(flatten)]
    Revoke(revoke::Command),
    #[command(flatten)]
    Authors(authors::Command),
    #[command(flatten)]
    Manual(manual::Command),
    /// Run a local cluster and watch it sync edits and recover from faults
    Demo(demo::DemoArgs),
    /// Test a local cluster under sustained load and random faults
    #[cfg(any(test, feature = "fault-tests"))]
    Soak(soak::SoakArgs),
    /// Test crash safety by injecting disk, network and clock faults
    #[cfg(any(test, feature = "fault-tests"))]
    Chaos(chaos::ChaosArgs),
    /// Create an editing trace for `demo` from the revisions of a file
    #[command(hide = true)]
    MakeTrace(demo::MakeArgs),
}

/// Parses the arguments of this process.
pub(crate) fn parse() -> Result<Args, clap::Error> {
    input::parse(help::arrange(Args::command()))
}

/// Runs a command and returns its exit code.
pub(crate) async fn run(args: Args) -> u8 {
    let result = match args.command {
        Command::Run(args) => daemon::run(*args).await,
        Command::Status(args) => inspect::status(args).await,
        Command::Docs(args) => docs::docs(args).await,
        Command::Get(args) => inspect::get(args).await,
        Command::Watch(args) => watch::watch(args).await,
        Command::Put(args) => values::put(args).await,
        Command::Add(args) => typed::add(args).await,
        Command::Rm(args) => values::rm(args).await,
        Command::Edit(args) => edit::edit(args).await,
        Command::Attachments(command) => attachments::run(command).await,
        Command::Delete(args) => deletion::delete(args).await,
        Command::Reuse(args) => deletion::reuse(args).await,
        Command::Dropped(command) => dropped::run(command).await,
        Command::Lock(command) => lock::run(command).await,
        Command::AccessToken(args) => access::token(args),
        Command::PublicKey(args) => access::public_key(&args),
        Command::Versions(command) => versions::run(command).await,
        Command::Transfer(command) => transfer::run(command).await,
        Command::Backup(command) => backup::run(command).await,
        Command::Maintenance(command) => maintenance::run(command).await,
        Command::Devices(command) => devices::run(command).await,
        Command::Peers(command) => peers::run(command).await,
        Command::Revoke(command) => revoke::run(command).await,
        Command::Authors(command) => authors::run(command).await,
        Command::Manual(command) => manual::run(command).await,
        Command::Demo(args) => until_interrupted(demo::run(args)).await,
        #[cfg(any(test, feature = "fault-tests"))]
        Command::Soak(args) => until_interrupted(soak::run(args)).await,
        #[cfg(any(test, feature = "fault-tests"))]
        Command::Chaos(args) => until_interrupted(chaos::run(args)).await,
        Command::MakeTrace(args) => demo::make(&args),
    };
    result.unwrap_or_else(|error| report(&error))
}

/// Prints an error and returns the exit code for it.
fn report(error: &anyhow::Error) -> u8 {
    if error.downcast_ref().is_some_and(WriteError::is_closed_pipe) {
        return CLOSED_PIPE;
    }
    output::diagnostic(&format!("error: {error:#}"));
    if error.is::<write::Unconfirmed>() {
        return WRITE_NOT_RECEIVED;
    }
    if error.is::<Unreachable>() { UNREACHABLE } else { FAILED }
}

/// Prints the help, the version or a usage error, and returns the exit code.
pub(crate) fn print_usage(usage: &clap::Error) -> u8 {
    if !usage.use_stderr() {
        return usage.print().map_or_else(|error| report(&WriteError::from(error).into()), |()| SUCCESS);
    }
    // The error may quote an argument. Escape sequences in it would look like those of clap's colours, so
    // such an error is printed without colours and escaped.
    let plain = usage.render().to_string();
    let shown = input::hide_passwords(&plain);
    if shown != plain || std::env::args_os().any(|arg| arg.to_string_lossy().contains(output::is_control)) {
        output::diagnostic(shown.trim_end());
    } else {
        let _ = usage.print();
    }
    USAGE
}

/// Runs a test harness. A shutdown signal drops it, which kills its daemons and removes their data.
async fn until_interrupted(harness: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    tokio::select! {
        biased; // the signals must be caught before the harness starts a process
        _ = signal::shutdown() => bail!("interrupted"),
        result = harness => result,
    }
}
