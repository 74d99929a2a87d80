//! The flags of `run` for identity providers and the authorization endpoint.

use clap::Args;
use sync_daemon::PeerOptions;

#[derive(Debug, Args)]
pub(super) struct AuthArgs {}

impl AuthArgs {
    pub(super) fn apply(&self, _options: &mut PeerOptions) -> anyhow::Result<()> {
        Ok(())
    }
}
