//! [`Bus`]: publish and subscribe over Redis. It may lose any message, and never makes a caller wait.
//!
//! The `redis` crate encodes commands, parses replies and hashes channels to slots. Its cluster client is not used,
//! because it retries and resubscribes out of sight, and a member must know when it may have missed messages.

mod connection;
mod layout;
mod link;
mod router;
mod supervisor;
mod traffic;
mod url;

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use sync_daemon_store::storage::shared::{BusStatus, Subscription};
use tokio::task::AbortHandle;

use connection::{Dialer, Fault};
use router::Router;
use supervisor::Supervisor;
use traffic::{Amount, Traffic};
use url::Address;
pub use url::BusUrl;

/// Receives what comes from the bus. Its methods must not block.
pub(super) trait Listener: Send + Sync {
    fn message(&self, bytes: &[u8]);

    /// All subscriptions are in force again, after messages may have been lost.
    fn reconnected(&self);
}

/// Dropping it closes its connections.
#[derive(Debug)]
pub(super) struct Bus {
    shared: Arc<Shared>,
    supervisor: AbortHandle,
}

impl Bus {
    /// Tries to connect once, and goes on trying in the background. Fails only if the settings cannot work.
    pub(super) async fn start(
        url: &BusUrl,
        authority: Option<&Path>,
        listener: Arc<dyn Listener>,
    ) -> Result<Bus, String> {
        let shared = Arc::new(Shared::default());
        let mut supervisor = Supervisor::new(Arc::clone(&shared), Dialer::new(url, authority)?, listener);
        match supervisor.repair().await {
            Err(fault) if fault.is_permanent() => return Err(fault.to_string()),
            Err(fault) => shared.report_outage(&fault),
            Ok(()) => {}
        }
        Ok(Bus { shared, supervisor: tokio::spawn(supervisor.run()).abort_handle() })
    }

    /// Queues a message, or drops it if its server is away or far behind. The messages of a channel stay in order.
    pub(super) fn publish(&self, channel: String, message: Vec<u8>) {
        let link = self.shared.router().link_of(&channel).cloned();
        match link {
            Some(link) => link.publish(&channel, &message),
            None => self.shared.traffic.dropped.add(Amount::of(&message)),
        }
    }

    /// Sets the text that goes before the name of each subscribed channel, also of those that are subscribed already.
    /// Returns when the servers that can be reached have confirmed that.
    pub(super) async fn set_namespace(&self, namespace: String) {
        let confirmations = {
            let mut router = self.shared.router();
            router.rename(namespace);
            Vec::from_iter(router.links().values().map(|link| link.confirmation()))
        };
        for confirmation in confirmations {
            confirmation.wait().await;
        }
    }

    /// A channel is heard, once, while any of its subscriptions exists. The future is ready when the server has
    /// confirmed the subscription, or when the bus is down, in which case [`Listener::reconnected`] follows.
    pub(super) fn subscribe(&self, channel: String) -> (Subscription, BoxFuture<'static, ()>) {
        let channel = Arc::from(channel);
        let confirmation = self.shared.router().subscribe(&channel);
        let confirmed = async {
            if let Some(confirmation) = confirmation {
                confirmation.wait().await;
            }
        };
        (Box::new(Subscribed { shared: Arc::clone(&self.shared), channel }), Box::pin(confirmed))
    }

    /// Why messages do not get through at the moment.
    pub(super) fn outage(&self) -> Option<String> {
        self.shared.router().outage().map(str::to_owned)
    }

    pub(super) fn status(&self) -> BusStatus {
        let (router, traffic) = (self.shared.router(), &self.shared.traffic);
        BusStatus {
            outage: router.outage().map(str::to_owned),
            channels: router.channel_count(),
            published: traffic.published.total(),
            received: traffic.received.total(),
            dropped: traffic.dropped.total(),
        }
    }

    /// Closes the connections.
    pub(super) fn close(&self) {
        self.supervisor.abort();
        self.shared.router().rearrange(Default::default(), Default::default());
    }
}

impl Drop for Bus {
    fn drop(&mut self) {
        self.close();
    }
}

/// What the bus shares with its tasks and its subscriptions.
#[derive(Debug, Default)]
struct Shared {
    router: Mutex<Router>,
    traffic: Arc<Traffic>,
}

impl Shared {
    fn router(&self) -> MutexGuard<'_, Router> {
        self.router.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn report_outage(&self, fault: &Fault) {
        let was_down = self.router().set_outage(Some(fault.to_string()));
        if !was_down {
            let reason = fault.to_string();
            tracing::warn!(
                reason,
                "the bus is unavailable; edits travel through the database until it is back"
            );
        }
    }

    fn report_lost_link(&self, server: &Address, fault: Fault) {
        self.router().remove_link(server);
        self.report_outage(&fault.at(server));
    }

    /// Ends an outage if every server has a link. Returns whether it did.
    fn report_recovery(&self) -> bool {
        let mut router = self.router();
        let has_ended = router.links().len() == router.layout().servers().len() && router.set_outage(None);
        drop(router);
        if has_ended {
            tracing::info!("the bus is back");
        }
        has_ended
    }
}

/// One subscription to a channel.
struct Subscribed {
    shared: Arc<Shared>,
    channel: Arc<str>,
}

impl std::fmt::Debug for Subscribed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Subscribed").field(&self.channel).finish()
    }
}

impl Drop for Subscribed {
    fn drop(&mut self) {
        self.shared.router().unsubscribe(&self.channel);
    }
}
