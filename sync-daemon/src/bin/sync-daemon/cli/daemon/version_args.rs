//! The flags of `run` for versions.

use clap::Args;
use sync_daemon::PeerOptions;

#[derive(Debug, Args)]
pub(super) struct VersionArgs {}

impl VersionArgs {
    pub(super) fn apply(&self, _options: &mut PeerOptions) -> anyhow::Result<()> {
        Ok(())
    }
}
