//! Follows a daemon's change feed by long polling.

use std::time::Duration;

use anyhow::Context;
use hyper::{Method, StatusCode};
use serde_json::json;
use sync_daemon::feed::{Change, ChangePage};
use sync_daemon::internal::http;

use super::Printer;
use crate::cli::client::{Client, Unreachable};
use crate::output::errln;

/// How long a request waits for a change. Proxies commonly end a request after a minute.
const WAIT: Duration = Duration::from_secs(25);
/// The pause before asking again after a request has failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The most changes in one response.
const PAGE_SIZE: usize = 1000;

pub(super) struct Watcher {
    client: Client,
    prefix: String,
    /// The changes to print next, and the cursor that follows them.
    changes: Vec<Change>,
    cursor: String,
}

enum Failure {
    /// The daemon is down or busy, so a later request may succeed.
    Temporary(anyhow::Error),
    Permanent(anyhow::Error),
}

impl Watcher {
    /// Reads the first page after `cursor`.
    pub(super) async fn connect(prefix: String, cursor: String, client: Client) -> anyhow::Result<Watcher> {
        let mut watcher = Watcher { client, prefix, changes: Vec::new(), cursor };
        match watcher.advance(Duration::ZERO).await {
            Ok(()) => Ok(watcher),
            Err(Failure::Temporary(error) | Failure::Permanent(error)) => Err(error),
        }
    }

    /// Prints changes until the printer has had enough.
    pub(super) async fn follow(mut self, printer: &mut Printer) -> anyhow::Result<()> {
        let mut is_connected = true;
        loop {
            for change in std::mem::take(&mut self.changes) {
                printer.print(|| to_line(&change), || json!(change))?;
            }
            if printer.is_done() {
                return Ok(());
            }
            match self.advance(WAIT).await {
                Ok(()) => is_connected = true,
                Err(Failure::Permanent(error)) => return Err(error),
                Err(Failure::Temporary(error)) => {
                    if std::mem::replace(&mut is_connected, false) {
                        errln!("{error}; reconnecting");
                    }
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Reads the next page.
    async fn advance(&mut self, wait: Duration) -> Result<(), Failure> {
        let [prefix, cursor] = [&self.prefix, self.cursor.trim()].map(http::encode_percent);
        let path =
            format!("/v1/changes?prefix={prefix}&cursor={cursor}&limit={PAGE_SIZE}&wait={}", wait.as_secs());
        let (status, body) = self.client.request(Method::GET, &path, wait + self.client.timeout()).await?;
        match status {
            StatusCode::OK => {
                let context =
                    || format!("unexpected response from {}; is it a sync-daemon?", self.client.host());
                let page: ChangePage =
                    serde_json::from_str(&body).with_context(context).map_err(Failure::Permanent)?;
                (self.changes, self.cursor) = (page.changes, page.cursor.to_string());
            }
            StatusCode::GONE if !cursor.is_empty() => {
                errln!("the daemon does not know the cursor; starting at the beginning of its feed");
                self.cursor.clear();
            }
            // A load balancer answers 502 or 504 when the daemon behind it has died.
            StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::GATEWAY_TIMEOUT => {
                return Err(Failure::Temporary(self.client.refused(status, &body)));
            }
            _ => return Err(Failure::Permanent(self.client.refused(status, &body))),
        }
        Ok(())
    }
}

fn to_line(change: &Change) -> String {
    let kind = if change.kind == "deleted" { "" } else { &change.kind };
    format!("{:<7}  {kind:<9}  {}", change.change.as_str(), change.doc)
}

impl From<Unreachable> for Failure {
    fn from(error: Unreachable) -> Self {
        Failure::Temporary(error.into())
    }
}
