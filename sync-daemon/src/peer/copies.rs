//! The task that looks for daemons on [copies](crate::store::copies) of this one's data directory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Role};
use tokio::time::Instant;

use super::{Peer, WeakPeer};
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::store::StoreState;
use crate::store::copies::Copies;

/// The time from a new link to the beacon, in which all lanes learn the other daemon's interest.
const SETTLE: Duration = Duration::from_secs(1);
/// The time between beacons while a daemon with this store id is known.
const WHILE_KNOWN: Duration = Duration::from_secs(3);
/// The time between beacons otherwise. These find a copy after a partition elsewhere has healed.
const OTHERWISE: Duration = Duration::from_secs(300);
/// Broadcasts are about a document. A beacon names this one under a prefix, and it is never created.
const NAME: &str = ".beacon";
/// Under how many prefixes a beacon is sent.
const MAX_PREFIXES: usize = 4;

impl Peer {
    /// Starts the task, if this is a daemon with a store.
    pub(super) fn spawn_copy_check(&self) {
        if let Some(store) = self.0.store.clone().filter(|_| self.0.config.role == Role::Daemon) {
            let (check, mut running) = (check(self.downgrade(), store), self.0.running.clone());
            tokio::spawn(async move {
                tokio::select! {
                    _ = check => {}
                    _ = running.changed() => {}
                }
            });
        }
    }

    /// A warning for each running daemon that has this one's store id.
    pub(crate) fn copies(&self) -> Vec<String> {
        self.0.store.as_ref().map(|store| store.copies().warnings()).unwrap_or_default()
    }
}

async fn check(peer: WeakPeer, store: Arc<StoreState>) -> Result<(), PeerError> {
    let (copies, peer) = (store.copies(), || peer.upgrade().ok_or(PeerError::Stopped));
    for number in 1.. {
        let pause = if copies.expire(Instant::now()) { WHILE_KNOWN } else { OTHERWISE };
        let _ = tokio::time::timeout(pause, copies.news()).await;
        look_at_links(&peer()?, &store).await?;
        tokio::time::sleep(SETTLE).await;
        let peer = peer()?;
        for doc in look_at_links(&peer, &store).await? {
            let beacon = copies.beacon(peer.config(), doc.clone(), number);
            peer.with(&doc, move |driver, _| driver.node.broadcast(&beacon)).await?;
        }
    }
    Ok(())
}

/// Notes the linked daemons, and returns names under which a beacon reaches them.
async fn look_at_links(peer: &Peer, store: &Arc<StoreState>) -> Result<Vec<DocId>, PeerError> {
    let store = Arc::clone(store);
    let names = peer.with_each(move |driver| look(driver, store.copies())).await?;
    Ok(names.into_iter().flatten().collect::<BTreeSet<_>>().into_iter().take(MAX_PREFIXES).collect())
}

fn look(driver: &Driver, copies: &Copies) -> Vec<DocId> {
    let (own, mut names) = (driver.node.config(), Vec::new());
    for (link, other, _) in driver.node.links().filter(|(_, other, _)| other.role == Role::Daemon) {
        copies.see_link(Instant::now(), own.id, other.id, &other.name, &other.address);
        let Some(theirs) = driver.node.peer_interest(link) else { continue };
        let prefixes = own.interest.prefixes.iter().chain(&theirs.prefixes);
        let mut docs = prefixes.filter_map(|prefix| format!("{prefix}{NAME}").parse::<DocId>().ok());
        names.extend(docs.find(|doc| own.interest.includes(doc) && theirs.includes(doc)));
    }
    names
}
