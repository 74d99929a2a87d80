//! The flags of `run` for webhooks.

use clap::Args;
use sync_daemon::PeerOptions;

#[derive(Debug, Args)]
pub(super) struct WebhookArgs {}

impl WebhookArgs {
    pub(super) fn apply(&self, _options: &mut PeerOptions) -> anyhow::Result<()> {
        Ok(())
    }
}
