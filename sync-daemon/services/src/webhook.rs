//! Webhooks: signed HTTP requests that tell an app's backend about each change.

// Each endpoint has one task (`sender`), which reads the feed into a `schedule`, saves its `progress`, and starts a
// `delivery` for each request that is due.
mod delivery;
mod pause;
mod payload;
mod progress;
mod schedule;
mod secret;
mod sender;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Interest;
use futures_util::FutureExt;
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::StartError;
use thiserror::Error;

use crate::changes::Feed;
use crate::http_client::web::{WebClient, WebUrl};
use crate::jobs::Jobs;
use crate::metrics::Instruments;
use crate::versions::View;
use delivery::Endpoint;
use progress::Progress;
pub use secret::Secret;
use sender::Source;

/// An endpoint, and what is sent to it.
///
/// The peer remembers how far it has come for each combination of URL and prefixes. If either changes, the webhook
/// counts as new.
///
/// ```
/// use sync_daemon::PeerOptions;
/// use sync_daemon::webhook::Webhook;
///
/// let mut webhook = Webhook::new("https://app.example/hooks/sync")?;
/// webhook.secrets.push("whsec_YW4gZXhhbXBsZSwgbm90IGEgcmVhbCBzZWNyZXQ=".parse()?);
/// webhook.prefixes.push("notes/".into());
/// webhook.include_content = true;
///
/// let mut options = PeerOptions::default();
/// options.webhooks.push(webhook);
/// # Ok::<(), sync_daemon::webhook::BadWebhook>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Webhook {
    url: WebUrl,
    /// Each request is signed with all of these, so that a secret can be rotated. Without any, it is not signed.
    pub secrets: Vec<Secret>,
    /// Prefixes of the names of the documents to report. Without any, all documents are reported.
    pub prefixes: Vec<String>,
    /// How long a document must stay unchanged before it is reported. The default is one second.
    pub debounce: Duration,
    /// How long debouncing may delay a change at most. The default is ten seconds.
    pub max_delay: Duration,
    /// Whether requests contain the document as JSON, if that has at most 4 MiB.
    pub include_content: bool,
    /// Which form that content has. The default is the plain one.
    pub view: View,
    /// Whether a new webhook leaves out the documents that exist already, until they change.
    pub skip_existing: bool,
}

/// A URL or a secret is not valid. The message does not quote it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("{0}")]
pub struct BadWebhook(&'static str);

impl Webhook {
    /// A webhook with the default settings. A user name and a password in the URL are sent as basic authentication.
    ///
    /// # Errors
    /// If the text is not an `http` or `https` URL.
    pub fn new(url: &str) -> Result<Self, BadWebhook> {
        Ok(Webhook {
            url: WebUrl::parse(url).map_err(BadWebhook)?,
            secrets: Vec::new(),
            prefixes: Vec::new(),
            debounce: Duration::from_secs(1),
            max_delay: Duration::from_secs(10),
            include_content: false,
            view: View::Plain,
            skip_existing: false,
        })
    }

    fn interest(&self) -> Interest {
        match self.prefixes.as_slice() {
            [] => Interest::everything(),
            prefixes => Interest { prefixes: prefixes.to_vec(), names: Vec::new() },
        }
    }

    fn warn_of_risks(&self) {
        if self.secrets.is_empty() {
            tracing::warn!(url = %self.url, "the webhook has no secret, so its requests are not signed");
        }
        if self.url.is_exposed() {
            tracing::warn!(url = %self.url, "the webhook uses plain HTTP, so others may be able to read its requests");
        }
    }
}

/// The webhooks of a peer that is starting.
pub struct Webhooks(Vec<(Webhook, Progress, WebClient)>);

impl Webhooks {
    /// Checks the settings. This changes nothing.
    pub fn new(all: &[Webhook], has_store: bool, authority: Option<&Path>) -> Result<Self, StartError> {
        if all.is_empty() {
            return Ok(Webhooks(Vec::new()));
        } else if !has_store {
            return Err(StartError::WebhookWithoutStore);
        }
        let client = WebClient::new(authority)?;
        let mut webhooks: Vec<(Webhook, Progress, WebClient)> = Vec::new();
        for webhook in all {
            let progress = Progress::of(webhook);
            if webhooks.iter().any(|(_, other, _)| *other == progress) {
                tracing::warn!(url = %webhook.url, "ignoring a second webhook with the same URL and prefixes");
            } else {
                webhooks.push((webhook.clone(), progress, client.clone()));
            }
        }
        Ok(Webhooks(webhooks))
    }

    /// Starts a task for each endpoint. Call this before clients can write, so that none of their edits is skipped.
    pub async fn start(self, documents: &Documents, feed: &Feed, jobs: &Jobs, instruments: &Instruments) {
        for (webhook, progress, client) in self.0 {
            webhook.warn_of_risks();
            if webhook.skip_existing
                && let Err(error) = progress.skip_existing(documents.store(), feed).await
            {
                tracing::warn!(url = %webhook.url, %error, "cannot save where the webhook starts; it may send all documents");
            }
            let name = format!("the webhook for {}", webhook.url);
            let stats = instruments.webhooks().add(webhook.url.to_string());
            let (lease, endpoint) = (progress.name().to_owned(), Arc::new(Endpoint::new(webhook, client)));
            let source = Source { documents: documents.clone(), feed: feed.clone() };
            let start = move || {
                sender::run(source.clone(), Arc::clone(&endpoint), progress.clone(), stats.clone()).boxed()
            };
            jobs.spawn(name, lease, Box::new(start));
        }
    }
}
