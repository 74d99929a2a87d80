//! The task that looks for daemons on [copies](sync_daemon_store::embedded::copies) of this one's data directory.

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Role};
use sync_daemon_store::backoff::jitter;
use sync_daemon_store::embedded::StoreState;
use sync_daemon_store::embedded::copies::Copies;
use sync_daemon_store::error::PeerError;
use tokio::time::Instant;

use crate::documents::Documents;
use crate::lane::Lanes;
use crate::lane::driver::Driver;

/// The time from a new link to the beacon, in which all lanes learn the other daemon's interest.
const SETTLE: Duration = Duration::from_secs(1);
/// The time between beacons while a daemon with this store id is known.
const WHILE_KNOWN: Duration = Duration::from_secs(3);
/// The least time between the beacons of the whole network otherwise. These find a copy after a partition elsewhere has healed.
const OTHERWISE: Duration = Duration::from_mins(10);
/// Broadcasts are about a document. A beacon names this one under a prefix, and it is never created.
const NAME: &str = ".beacon";
/// Under how many prefixes a beacon is sent.
const MAX_PREFIXES: usize = 4;

pub(super) async fn check(documents: Documents, store: Arc<StoreState>) -> Result<(), PeerError> {
    let copies = store.copies();
    for number in 1.. {
        until_due(copies).await;
        look_at_links(documents.lanes(), &store).await?;
        tokio::time::sleep(SETTLE).await;
        for doc in look_at_links(documents.lanes(), &store).await? {
            let beacon = copies.beacon(documents.config(), doc.clone(), number);
            documents.with(&doc, move |driver, _| driver.node.broadcast(&beacon)).await?;
        }
    }
    Ok(())
}

async fn until_due(copies: &Copies) {
    if copies.expire(Instant::now()) {
        let _ = tokio::time::timeout(WHILE_KNOWN, copies.news()).await;
        return;
    }
    // Every daemon gets every beacon. Each waits for a silence of random length, so that the traffic on a link does not
    // grow with the network.
    loop {
        tokio::select! {
            biased;
            () = copies.news() => return,
            () = copies.next_beacon() => {}
            () = tokio::time::sleep(jitter(OTHERWISE, 1.0..2.0)) => return,
        }
    }
}

/// Notes the linked daemons, and returns names under which a beacon reaches them.
async fn look_at_links(lanes: &Lanes, store: &Arc<StoreState>) -> Result<Vec<DocId>, PeerError> {
    let store = Arc::clone(store);
    let names = lanes.with_each(move |driver| look(driver, store.copies())).await?;
    Ok(names.into_iter().flatten().collect::<SortedSet<_>>().into_iter().take(MAX_PREFIXES).collect())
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
