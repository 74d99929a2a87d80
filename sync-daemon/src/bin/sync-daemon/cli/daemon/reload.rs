//! Reloads the configuration of a running daemon, on SIGHUP or on `POST /v1/reload`.

use std::convert::Infallible;
use std::path::PathBuf;

use anyhow::ensure;
use sync_daemon::internal::{ReloadReport, ReloadRequest};
use sync_daemon::{Keys, Peer};
use tokio::sync::mpsc;

use super::args::Settings;
use super::config::Config;
use super::show;
use super::sources::{RunArgs, Values};
use super::systemd::{self, State};
use crate::cli::access;
use crate::cli::log::LogLevel;
use crate::signal::Hangup;

/// The settings that change without a restart, besides `keys`.
const RELOADABLE: &[&str] = &[
    "log-level",
    "peers",
    "origins",
    "hosts",
    "access-token",
    "access-token-file",
    "ca",
    "quota",
    "subject-quota",
    "shutdown-delay",
    "shutdown-timeout",
];

/// The configuration that a daemon runs with, and the means to change it.
#[derive(Debug)]
pub(super) struct Reloader {
    args: RunArgs,
    peer: Peer,
    log_level: LogLevel,
    /// The values that are in effect. Those that need a restart are the ones from the start.
    in_effect: Values,
    /// The settings that were loaded last.
    settings: Settings,
    /// The key file, and the keys that the peer uses.
    keys: Option<(PathBuf, Keys)>,
}

impl Reloader {
    pub(super) fn new(args: RunArgs, config: Config, peer: Peer, log_level: LogLevel) -> Self {
        let keys = config.settings.keys.clone().zip(config.peer.keys);
        Reloader { args, peer, log_level, in_effect: config.values, settings: config.settings, keys }
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Reloads the configuration whenever it is asked to, and the key file whenever it changes.
    pub(super) async fn run(
        &mut self,
        mut hangup: Hangup,
        mut requests: mpsc::Receiver<ReloadRequest>,
    ) -> Infallible {
        loop {
            let reply = tokio::select! {
                () = hangup.recv() => None,
                Some(reply) = requests.recv() => Some(reply),
                never = self.watch_keys() => match never {},
            };
            systemd::notify(State::Reloading);
            let outcome = self.reload().await.map_err(|error| format!("{error:#}"));
            if let Err(error) = &outcome {
                tracing::error!("cannot reload the configuration, so the old one stays in effect: {error}");
            }
            self.peer.record_reload(outcome.is_ok());
            systemd::notify(if outcome.is_ok() { State::Ready } else { State::ReloadFailed });
            if let Some(reply) = reply {
                let _ = reply.send(outcome);
            }
        }
    }

    pub(super) async fn watch_keys(&self) -> Infallible {
        match self.keys.clone() {
            Some((path, keys)) => access::reload_on_change(path, keys).await,
            None => std::future::pending().await,
        }
    }

    async fn reload(&mut self) -> anyhow::Result<ReloadReport> {
        let (args, old) = (self.args.clone(), self.in_effect.clone());
        let new = tokio::task::spawn_blocking(move || load_again(&args, &old)).await??;
        self.peer.reconfigure(&new.peer).await?;
        // From here on, the new configuration is in effect.
        let mut has_new_keys = false;
        if let (Some((path, keys)), Some(new_path), Some(new_keys)) =
            (&mut self.keys, &new.settings.keys, &new.peer.keys)
        {
            keys.replace(new_keys);
            path.clone_from(new_path);
            has_new_keys = true;
        }
        if ["quota", "subject-quota"].into_iter().any(|key| self.has_changed(key, &new.values))
            && let Err(error) = self.peer.set_quotas(new.options.quotas).await
        {
            tracing::warn!(%error, "the new quotas are in effect, but their usage could not be counted");
        }
        let report = self
            .record_changes(&new.values, |key| RELOADABLE.contains(&key) || key == "keys" && has_new_keys);
        // The changes are logged if either the old level or the new one shows them.
        if !tracing::enabled!(tracing::Level::INFO) {
            self.log_level.set(&new.settings.log_level);
        }
        log(&report);
        self.log_level.set(&new.settings.log_level);
        self.settings = new.settings;
        Ok(report)
    }

    fn has_changed(&self, key: &str, new: &Values) -> bool {
        self.in_effect.get(key).map(|old| &old.items) != new.get(key).map(|new| &new.items)
    }

    /// Compares new values with those in effect, and records the ones that have been applied.
    fn record_changes(&mut self, new: &Values, is_applied: impl Fn(&str) -> bool) -> ReloadReport {
        let mut report = ReloadReport::default();
        for value in new.iter() {
            let key = value.setting.key();
            let Some(old) = self.in_effect.get(key).filter(|old| old.items != value.items) else { continue };
            if is_applied(key) {
                report.applied.push(show::change(old, value));
                self.in_effect.replace(value);
            } else {
                report.needs_restart.push(show::change(old, value));
            }
        }
        report
    }
}

fn load_again(args: &RunArgs, old: &Values) -> anyhow::Result<Config> {
    // A pipe cannot be read twice, and a file is empty for a moment while it is rewritten. Taking either for
    // a configuration without settings would drop all peers.
    if let Some(path) = old.config_file()
        && let Ok(file) = std::fs::metadata(path)
    {
        ensure!(file.is_file(), "{} is not a regular file, so it cannot be read again", path.display());
        ensure!(file.len() > 0 || !old.has_values_from_file(), "{} is empty", path.display());
    }
    let config = Config::load(args)?;
    for warning in config.values.warnings() {
        tracing::warn!("{warning}");
    }
    Ok(config)
}

fn log(report: &ReloadReport) {
    for change in &report.applied {
        tracing::info!("{change}");
    }
    for change in &report.needs_restart {
        tracing::warn!("{change}, which needs a restart");
    }
    let (applied, needs_restart) = (report.applied.len(), report.needs_restart.len());
    tracing::info!(applied, needs_restart, "reloaded the configuration");
}
