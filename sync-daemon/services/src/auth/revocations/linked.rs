//! Passes revocations on over the links to other daemons.
//!
//! Each side offers the digest of its list when a link comes up, and sends the list if the other's differs. After that it sends
//! the entries that change. A message is lost only with its link, and the next link starts over.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::neighbours::{AskError, Neighbour, Neighbours, Topic};
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::throttle::warn_throttled;

use super::Entry;
use super::list::List;
use crate::auth::Authenticator;

/// Names a digest, and asks whether the receiver's differs.
const OFFER: Topic<String, bool> = Topic::new("revocations-differ");
const ENTRIES: Topic<Vec<Entry>, ()> = Topic::new("revocations");
/// More changes than this are offered first, because they may have come from that very neighbour.
const MAX_UNOFFERED: usize = 16;
/// The pause between two messages to a daemon, in which a burst of changes accumulates.
const PAUSE: Duration = Duration::from_millis(100);

/// The rules for paired devices, which are named by their ids.
pub trait Pairings: Send + Sync + 'static {
    /// Whether this daemon's revocations go to a device.
    fn takes_revocations(&self, device: &str) -> bool;

    /// What counts here of the entries that a device has sent.
    fn accepted_revocations(&self, device: &str, entries: Vec<Entry>) -> Vec<Entry>;
}

/// Exchanges revocations with each neighbour that answers questions, until the peer stops.
pub fn spawn(
    authenticator: &Authenticator,
    pairings: impl Pairings,
    neighbours: &Neighbours,
    peers: &Peers,
    tasks: &Tasks,
) {
    let exchange = Arc::new(Exchange {
        authenticator: authenticator.clone(),
        pairings: Box::new(pairings),
        peers: peers.clone(),
    });
    let comparing = Arc::clone(&exchange);
    neighbours.answer(OFFER, move |from, digest: String| ready(comparing.differs(&from, &digest)));
    let receiving = Arc::clone(&exchange);
    neighbours.answer(ENTRIES, move |from, entries| ready(receiving.receive(&from, entries)));
    tasks.spawn(neighbours.for_each(move |neighbour| {
        let exchange = Arc::clone(&exchange);
        async move {
            let Err(error) = exchange.keep_informed(&neighbour).await;
            let peer = &neighbour.peer().name;
            // Every other cause is intended, or ends the link too.
            if matches!(error, AskError::Bare) && exchange.authenticator.is_required() {
                warn_throttled!(peer, %error, "a link carries no revocations");
            } else {
                tracing::debug!(peer, %error, "a link carries no revocations");
            }
        }
    }));
}

struct Exchange {
    authenticator: Authenticator,
    pairings: Box<dyn Pairings>,
    peers: Peers,
}

/// Between peers, the side that has dialed decides. It declines if it has no use for tokens, and on an app's own stream.
fn check_partner(authenticator: &Authenticator, peers: &Peers, neighbour: &Neighbour) -> Result<(), String> {
    if neighbour.granted().has_expired() {
        return Err("the permissions of this link have ended".to_owned());
    }
    let decides = neighbour.is_dialed() && neighbour.device().is_none();
    let is_wanted = !neighbour.is_app_stream() && authenticator.uses_tokens(peers);
    if decides && !is_wanted {
        return Err("this daemon exchanges no revocations on this link".to_owned());
    }
    Ok(())
}

/// Sends entries ahead of the exchange, and returns once the neighbour has taken those that count there.
pub(crate) async fn deliver(
    authenticator: &Authenticator,
    peers: &Peers,
    to: &Neighbour,
    entries: Vec<Entry>,
) -> Result<(), AskError> {
    check_partner(authenticator, peers, to).map_err(AskError::Refused)?;
    if entries.is_empty() { Ok(()) } else { to.ask(ENTRIES, &entries).await }
}

impl Exchange {
    fn differs(&self, from: &Neighbour, digest: &str) -> Result<bool, String> {
        check_partner(&self.authenticator, &self.peers, from)?;
        Ok(self.authenticator.revocations().list().digest() != digest)
    }

    /// This never waits, so entries take effect even if they end the link on which they have come.
    fn receive(&self, from: &Neighbour, mut entries: Vec<Entry>) -> Result<(), String> {
        check_partner(&self.authenticator, &self.peers, from)?;
        if let Some(device) = from.device() {
            entries = self.pairings.accepted_revocations(device, entries);
        }
        let revocations = self.authenticator.revocations();
        let list = revocations.list();
        // Every neighbour sends a change back, and a merge copies the whole list.
        if !entries.iter().any(|entry| list.lacks(entry)) {
            return Ok(());
        }
        if from.device().is_none() && !from.is_fully_trusted() {
            return Err("only a daemon that may write every document can change the list".to_owned());
        }
        revocations.merge(entries);
        Ok(())
    }

    async fn keep_informed(&self, neighbour: &Neighbour) -> Result<Infallible, AskError> {
        check_partner(&self.authenticator, &self.peers, neighbour).map_err(AskError::Refused)?;
        let revocations = self.authenticator.revocations();
        let mut changes = revocations.0.list.subscribe();
        let mut sent: Option<Arc<List>> = None;
        loop {
            if neighbour.device().is_none_or(|device| self.pairings.takes_revocations(device)) {
                let list = revocations.list();
                send_changes(neighbour, &list, sent.as_deref()).await?;
                sent = Some(list);
            }
            tokio::time::sleep(PAUSE).await;
            // `revocations` holds the sender, so the channel cannot close.
            let _ = changes.changed().await;
        }
    }
}

async fn send_changes(to: &Neighbour, list: &List, sent: Option<&List>) -> Result<(), AskError> {
    let needs_offer = sent.is_none_or(|sent| list.changes_since(sent).count() > MAX_UNOFFERED);
    if needs_offer && !to.ask(OFFER, &list.digest().to_owned()).await? {
        return Ok(());
    }
    let entries = Vec::from_iter(list.changes_since(sent.unwrap_or(&List::default())).cloned());
    if entries.is_empty() {
        return Ok(());
    }
    match to.ask(ENTRIES, &entries).await {
        Ok(()) | Err(AskError::Ended) => {}
        Err(error) => {
            warn_throttled!(peer = to.peer().name, %error, "a peer does not take revocations from this daemon")
        }
    }
    Ok(())
}
