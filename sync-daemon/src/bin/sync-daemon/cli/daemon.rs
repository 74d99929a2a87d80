//! The `run` command: starts a daemon, prints the startup banner, and shuts down on a signal.

mod args;
mod auth_args;
mod config;
mod defaults;
mod file;
mod quota_args;
mod schema;
mod show;
mod sources;

use std::path::PathBuf;

use anyhow::Context;
use sync_daemon::{Peer, PeerConfig, PeerOptions};

use super::log::Log;
use super::{FAILED, INTERRUPTED, SUCCESS, USAGE, access};
use crate::{output, signal};
use config::Config;
pub(crate) use sources::RunArgs;
use sources::UsageError;

pub(crate) async fn run(args: RunArgs) -> anyhow::Result<u8> {
    let config = match Config::load(&args) {
        Err(error) if error.is::<UsageError>() => {
            output::errln!("error: {error}");
            return Ok(USAGE);
        }
        config => config?,
    };
    if args.prints_config() {
        show::print(&config.values)?;
        return Ok(SUCCESS);
    }
    let log = Log::install(config.settings.log_format, &config.settings.log_level);
    let (log, _level) = log.context("cannot start the logging thread")?;
    let _flush = log.flush_on_drop();
    let result = serve(config.peer, config.options, config.settings.keys).await;
    let result = result.inspect_err(|error| log.fatal(error));
    Ok(if result.is_ok() { SUCCESS } else { FAILED })
}

/// Runs the daemon until it receives a shutdown signal.
async fn serve(config: PeerConfig, options: PeerOptions, keys_file: Option<PathBuf>) -> anyhow::Result<()> {
    let peer = Peer::start_with(config.clone(), options.clone()).await?;
    let banner = banner(&config, &options, &peer.status().await?.address);
    // Standard output is often the same pipe or file as the log, and must not stop the daemon either.
    tokio::task::spawn_blocking(move || {
        if let Err(error) = banner.iter().try_for_each(|line| output::line(line)) {
            tracing::warn!("{:#}", anyhow::Error::from(error));
        }
    });
    // This runs in the main task, so that the daemon cannot outlive it and keep accepting revoked keys.
    let reload_keys = async {
        match keys_file.zip(config.keys) {
            Some((path, keys)) => access::reload_on_change(path, keys).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        result = signal::shutdown() => result?,
        never = reload_keys => match never {},
    }
    tracing::info!("stopping");
    tokio::spawn(async {
        if signal::shutdown().await.is_ok() {
            std::process::exit(INTERRUPTED.into());
        }
    });
    peer.shutdown().await;
    Ok(())
}

/// The startup banner. Scripts parse its first line, so that line must not change.
fn banner(config: &PeerConfig, options: &PeerOptions, url: &str) -> Vec<String> {
    let version = env!("CARGO_PKG_VERSION");
    let mut lines = vec![format!("sync-daemon {version} is {:?}, ready at {url}", config.name)];
    lines.push(match &config.data_dir {
        Some(dir) => format!("  storage     {}", dir.display()),
        None => "  storage     in memory only; documents are lost on exit".to_owned(),
    });
    let only = config.interest.prefixes.join(", ");
    if !only.is_empty() {
        lines.push(format!("  prefixes    {only}"));
    }
    let first = config.interest.prefixes.first().filter(|prefix| !prefix.is_empty());
    let example = first.map_or("notes/a".to_owned(), |prefix| format!("{prefix}a"));
    let required = auth_args::describe(config.keys.is_some(), &options.auth);
    let (token, fragment, access) = match &required {
        Some(required) => (" --access-token TOKEN", "#TOKEN", required.as_str()),
        None => ("", "", "no authentication; anyone who can connect can read and write all documents"),
    };
    lines.extend([
        format!("  try         sync-daemon put --to {url}{token} {example} title=hello"),
        format!("              sync-daemon status --to {url}{token}"),
        format!("  web UI      {}/{fragment}", url.replacen("ws", "http", 1)),
        format!("  access      {access}"),
    ]);
    lines
}
