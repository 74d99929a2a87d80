//! The flags of `run` for versions.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use sync_daemon::PeerOptions;
use sync_daemon::versions::MAX_PERIODIC;

#[derive(Debug, Args)]
pub(super) struct VersionArgs {
    /// Save a version of each changed document with this prefix at an interval, such as notes/=1h. The longest
    /// matching prefix wins; * matches all documents, and `never` exempts a prefix. Can be repeated [default:
    /// only named versions]
    #[arg(long, value_name = "PREFIX=INTERVAL", env = "SYNC_VERSIONS", value_delimiter = ',', value_parser = rule)]
    versions: Vec<(String, Duration)>,
    /// Number of periodic versions to keep for each document, from 1 to 1000
    #[arg(long, value_name = "N", env = "SYNC_VERSIONS_KEEP", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=MAX_PERIODIC as i64))]
    versions_keep: u16,
}

impl VersionArgs {
    pub(super) fn apply(&self, options: &mut PeerOptions) -> anyhow::Result<()> {
        for (prefix, interval) in &self.versions {
            if options
                .versions
                .intervals
                .insert(prefix.clone(), *interval)
                .is_some_and(|other| other != *interval)
            {
                bail!("--versions has two different intervals for the prefix {prefix:?}");
            }
        }
        options.versions.keep = self.versions_keep.into();
        Ok(())
    }
}

/// Parses a prefix and its interval, such as `notes/=1h`.
fn rule(text: &str) -> Result<(String, Duration), String> {
    let (names, interval) = text.rsplit_once('=').ok_or("expected PREFIX=INTERVAL, such as notes/=1h")?;
    let interval = match interval.trim().to_ascii_lowercase().as_str() {
        "never" => Duration::MAX,
        interval => crdt_input::duration(interval)?,
    };
    if interval.is_zero() {
        return Err("the interval must be longer than zero; `never` exempts a prefix".to_owned());
    }
    Ok((super::args::prefix_or_all(names)?, interval))
}
