//! The flags of `run` for webhooks.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use sync_daemon::PeerOptions;
use sync_daemon::versions::View;
use sync_daemon::webhook::{BadWebhook, Secret, Webhook};

use super::args::prefix;

/// The default of the maximum delay, as a multiple of the debounce time.
const MAX_DELAY_FACTOR: u32 = 10;

#[derive(Debug, Args)]
pub(super) struct WebhookArgs {
    /// Send a POST request to this URL when a document is created, changed or deleted, and retry until it
    /// succeeds. Can be repeated
    // It counts as a secret, because any part of the URL may be one.
    #[arg(long = "webhook", value_name = "URL", value_delimiter = ',', hide_env_values = true)]
    #[arg(value_parser = Webhook::new, conflicts_with = "in_memory")]
    webhooks: Vec<Webhook>,
    /// Sign the requests with this secret, which is whsec_ and at least 24 random bytes in base64. Prefer the
    /// environment variable or --webhook-secret-file. Can be repeated
    #[arg(long, value_name = "SECRET", value_delimiter = ',', hide_env_values = true, value_parser = secret)]
    webhook_secret: Vec<Secret>,
    /// Sign the requests with the secrets in this file, one on each line
    #[arg(long, value_name = "FILE")]
    webhook_secret_file: Option<PathBuf>,
    /// Report only documents whose names start with this prefix. Can be repeated [default: all documents]
    #[arg(long, value_name = "PREFIX", value_delimiter = ',', value_parser = prefix_or_pattern)]
    webhook_prefix: Vec<String>,
    /// Include the document as JSON in each request, if it has at most 4 MiB
    #[arg(long)]
    webhook_content: bool,
    /// Like --webhook-content, but include the rich view of the document, which has its formatting
    #[arg(long)]
    webhook_rich: bool,
    /// Report a document once it has not changed for this long
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = crdt_input::duration)]
    webhook_debounce: Duration,
    /// Report a document that keeps changing after this long [default: ten times --webhook-debounce]
    #[arg(long, value_name = "DURATION", value_parser = crdt_input::duration)]
    webhook_max_delay: Option<Duration>,
    /// Send a new webhook only the changes from now on [default: first report all existing documents]
    #[arg(long)]
    webhook_skip_existing: bool,
}

impl WebhookArgs {
    pub(super) fn apply(&self, options: &mut PeerOptions) -> anyhow::Result<()> {
        let mut secrets = self.webhook_secret.clone();
        if let Some(path) = &self.webhook_secret_file {
            let context = || format!("cannot use the webhook secrets in {}", path.display());
            secrets.extend(read_secrets(path).with_context(context)?);
        }
        let max_delay =
            self.webhook_max_delay.unwrap_or(self.webhook_debounce.saturating_mul(MAX_DELAY_FACTOR));
        options.webhooks.clone_from(&self.webhooks);
        for webhook in &mut options.webhooks {
            webhook.secrets.clone_from(&secrets);
            webhook.prefixes.clone_from(&self.webhook_prefix);
            (webhook.debounce, webhook.max_delay) = (self.webhook_debounce, max_delay);
            webhook.include_content = self.webhook_content || self.webhook_rich;
            webhook.view = if self.webhook_rich { View::Rich } else { View::Plain };
            webhook.skip_existing = self.webhook_skip_existing;
        }
        Ok(())
    }
}

fn secret(text: &str) -> Result<Secret, BadWebhook> {
    text.parse()
}

/// Parses a prefix, which may end in `*` as it does in a token.
fn prefix_or_pattern(text: &str) -> Result<String, String> {
    if text == "*" { Ok(String::new()) } else { prefix(text.trim_end_matches('*')) }
}

/// Reads one secret from each line that is not empty or a comment.
fn read_secrets(path: &Path) -> anyhow::Result<Vec<Secret>> {
    let text = crdt_input::read_file(path)?.replace("\r\n", "\n");
    let lines = (1..).zip(text.split(['\n', '\r']).map(str::trim));
    let secrets = lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| secret(line).with_context(|| format!("line {number}")))
        .collect::<anyhow::Result<Vec<_>>>()?;
    ensure!(!secrets.is_empty(), "the file contains no secret");
    Ok(secrets)
}
