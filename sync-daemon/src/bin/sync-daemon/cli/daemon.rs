//! The `run` command: starts a daemon, prints the startup banner, and reloads or shuts down on a signal.

mod args;
mod auth_args;
mod config;
mod defaults;
mod file;
#[cfg(unix)]
mod open_files;
mod quota_args;
mod reload;
mod schema;
mod show;
mod sources;
mod systemd;
mod version_args;
mod webhook_args;

use anyhow::Context;
use sync_daemon::Peer;
use sync_daemon::internal::http;
use tokio::sync::mpsc;

use super::log::{Log, LogLevel};
use super::{FAILED, INTERRUPTED, SUCCESS, USAGE};
use crate::output;
use crate::signal::{Hangup, Shutdown};
use config::Config;
use reload::Reloader;
pub(crate) use sources::RunArgs;
use sources::UsageError;
use systemd::State;

pub(crate) async fn run(args: RunArgs) -> anyhow::Result<u8> {
    // This comes first, so that a SIGHUP during startup is handled after it.
    let hangup = Hangup::listen().context("cannot handle SIGHUP")?;
    let config = match Config::load(&args) {
        Err(error) if error.is::<UsageError>() => {
            output::errln!("error: {error}");
            return Ok(USAGE);
        }
        config => config?,
    };
    if args.checks_config() {
        for warning in config.values.warnings() {
            output::errln!("warning: {warning}");
        }
        Peer::check_settings(&config.peer, &config.options)?;
        http::check_certificates(&config.peer)?;
        config.check_data_dir()?;
        if let Some(store) = &config.settings.store {
            store.check(config.peer.credentials.authority.as_deref())?;
        }
        if let Some(bus) = &config.settings.bus {
            bus.check(config.peer.credentials.authority.as_deref())?;
        }
    }
    if args.prints_config() {
        show::print(&config.values, &config.settings)?;
        return Ok(SUCCESS);
    } else if args.checks_config() {
        output::line("the configuration is valid")?;
        return Ok(SUCCESS);
    }
    let log = Log::install(config.settings.log_format, &config.settings.log_level);
    let (log, level) = log.context("cannot start the logging thread")?;
    let _flush = log.flush_on_drop();
    for warning in config.values.warnings() {
        tracing::warn!("{warning}");
    }
    if config.options.mesh
        && config.peer.keys.as_ref().is_some_and(|keys| keys.sign(&Default::default()).is_ok())
    {
        tracing::warn!(
            "whoever has this member's key file can sign any token; give it the output of `sync-daemon public-key` instead"
        );
    }
    for variable in config.values.empty_variables() {
        tracing::info!("ignoring {variable}, which is empty");
    }
    #[cfg(unix)]
    open_files::raise_limit();
    let result = serve(args, config, level, hangup).await.inspect_err(|error| log.fatal(error));
    Ok(if result.is_ok() { SUCCESS } else { FAILED })
}

/// Runs the daemon until it receives a shutdown signal.
async fn serve(args: RunArgs, mut config: Config, level: LogLevel, hangup: Hangup) -> anyhow::Result<()> {
    let mut shutdown = Shutdown::listen().context("cannot handle SIGTERM")?;
    let (requests, reload_requests) = mpsc::channel(1);
    config.options.reload_requests = Some(requests);
    let peer = tokio::select! {
        started = Peer::start_with(config.peer.clone(), config.options.clone()) => started?,
        // Recovering a store can take long, and may be interrupted at any point.
        () = shutdown.recv() => return Ok(()),
    };
    let banner = banner(&config, &peer.status().await?.address);
    // Standard output is often the same pipe or file as the log, and must not stop the daemon either.
    tokio::task::spawn_blocking(move || {
        if let Err(error) = banner.iter().try_for_each(|line| output::line(line)) {
            tracing::warn!("{:#}", anyhow::Error::from(error));
        }
    });
    systemd::notify(State::Ready);
    tokio::spawn(systemd::feed_watchdog(peer.clone()));

    // This runs in the main task, so that the daemon cannot outlive it and keep accepting revoked keys.
    let mut reloader = Reloader::new(args, config, peer.clone(), level);
    tokio::select! {
        () = shutdown.recv() => {}
        never = reloader.run(hangup, reload_requests) => match never {},
    }
    tokio::spawn(async move {
        shutdown.recv().await;
        std::process::exit(INTERRUPTED.into());
    });
    tokio::select! {
        () = stop(&peer, reloader.settings()) => {}
        never = reloader.watch_keys() => match never {},
    }
    peer.try_shutdown().await.map_err(|dropped| {
        anyhow::anyhow!(
            "{dropped}; sync clients send theirs again, but HTTP writes that were answered with 202 are lost unless \
             they are repeated"
        )
    })
}

async fn stop(peer: &Peer, settings: &args::Settings) {
    peer.end_readiness();
    systemd::notify(State::Stopping);
    tracing::info!("stopping");
    tokio::time::sleep(settings.shutdown_delay).await;
    peer.shutdown_gracefully(settings.shutdown_timeout).await;
}

/// The startup banner. Scripts parse its first line, so that line must not change.
fn banner(config: &Config, url: &str) -> Vec<String> {
    let Config { peer: config, options, settings, .. } = config;
    let version = env!("CARGO_PKG_VERSION");
    let mut lines = vec![format!("sync-daemon {version} is {:?}, ready at {url}", config.name)];
    lines.push(match (&settings.store, &config.data_dir) {
        (Some(store), _) => format!("  storage     {store}"),
        (None, Some(dir)) => format!("  storage     {}", dir.display()),
        (None, None) => "  storage     in memory only; documents are lost on exit".to_owned(),
    });
    lines.extend(settings.store.as_ref().map(|_| {
        match &settings.bus {
            Some(bus) => format!("  bus         {bus}"),
            None => "  bus         none; one daemon of this database is active, and the others are standbys"
                .to_owned(),
        }
    }));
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
        format!("  web UI      {}/{fragment}", url.trim_suffix("/sync").replacen("ws", "http", 1)),
        format!("  access      {access}"),
    ]);
    lines
}
