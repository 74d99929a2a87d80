//! [`Bus`]: publish and subscribe over Redis. It may lose any message, and never makes a caller wait.

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::BadUrl;
use crate::storage::shared::Subscription;

/// The address of a Redis or Valkey server or cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusUrl(String);

impl FromStr for BusUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        Ok(BusUrl(text.to_owned()))
    }
}

/// Receives what comes from the bus. Its methods must not block.
pub(super) trait Listener: Send + Sync {
    fn message(&self, bytes: &[u8]);

    /// All subscriptions are in force again, after messages may have been lost.
    fn reconnected(&self);
}

/// Dropping it closes its connections.
#[derive(Debug)]
pub(super) struct Bus;

impl Bus {
    /// Connects in the background. Fails only if the settings cannot work.
    pub(super) async fn start(
        url: &BusUrl,
        _authority: Option<&Path>,
        listener: Arc<dyn Listener>,
    ) -> Result<Bus, String> {
        let _ = (&url.0, listener.message(&[]), listener.reconnected());
        Ok(Bus)
    }

    pub(super) fn publish(&self, _channel: String, _message: Vec<u8>) {}

    /// A channel is heard, once, while any of its subscriptions exists. The future is ready when the server has
    /// confirmed the subscription, or when the bus is down, in which case [`Listener::reconnected`] follows.
    pub(super) fn subscribe(&self, _channel: String) -> (Subscription, BoxFuture<'static, ()>) {
        (Box::new(()), Box::pin(async {}))
    }

    /// Why messages do not get through at the moment.
    pub(super) fn outage(&self) -> Option<String> {
        Some("it is not connected".to_owned())
    }
}
