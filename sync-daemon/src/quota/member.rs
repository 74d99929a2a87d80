//! The quotas of a member of a fleet: it has the database count the accounts that it writes to, reads the totals of all
//! accounts, and exchanges [`Reports`] with the other members.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::DocId;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::recount::{INTERVAL, TICK};
use super::reports::{self, Reports};
use super::rules::Account;
use super::totals::Totals;
use crate::auth::fingerprint;
use crate::error::PeerError;
use crate::peer::{Peer, WeakPeer};
use crate::platform;
use crate::storage::Swap;
use crate::storage::shared::SharedStore;
use crate::store::Space;
use crate::throttle::warn_throttled;

/// After a recount, the next one waits at least this many times as long as it took.
const REST: u32 = 10;
/// How many accounts are counted in one statement.
const BATCH: usize = 1000;
/// How often a member looks whether it is time to count all accounts.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// How long a request waits for the owner of its document, and a stopping daemon for its last count.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Member {
    /// Where the next reading of the totals continues. It is locked during a recount.
    since: Mutex<u64>,
    /// `None` once the member has left.
    reports: Mutex<Option<Reports>>,
}

impl Default for Member {
    fn default() -> Self {
        Member { since: Mutex::new(0), reports: Mutex::new(Some(Reports::new(platform::new_number()))) }
    }
}

impl Peer {
    /// On a member of a fleet, finds out whether a document exists and who owns it, if a quota needs that. If the database
    /// does not answer, the next write is checked as the first one of its subject.
    pub(crate) async fn prepare_quotas(&self, doc: &DocId) {
        let Some(store) = self.shared_store() else { return };
        let is_needed = self.quotas().active().is_some_and(|ledger| ledger.needs_lookup(doc));
        if is_needed
            && self.config().carries(doc)
            && store.outage().is_none()
            && let Ok(Ok(mut found)) = timeout(ANSWER_WITHIN, store.owners(vec![doc.clone()])).await
        {
            self.quotas().ledger().record_lookup(doc, found.pop());
        }
    }

    /// Has the accounts of a document counted again, because this member has trimmed it in the database.
    pub(crate) async fn recount_trimmed(&self, doc: &DocId) {
        let Some(store) = self.shared_store().filter(|_| self.quotas().counts(doc)) else { return };
        // The document need not be in use here, so the ledger may not know its owner.
        let found = store.owners(vec![doc.clone()]).await.unwrap_or_default().pop();
        self.quotas().ledger().free_in_totals(doc, found.and_then(|(_, owner)| owner).as_ref(), 0);
    }

    /// Has this member's last writes counted, and its connections no longer.
    pub(crate) async fn leave_quotas(&self) {
        let Some(store) = self.shared_store().filter(|_| self.quotas().active().is_some()) else { return };
        let leave = async {
            let withdrawal =
                self.quotas().member().reports.lock().await.take().and_then(|mut it| it.withdraw());
            store.side_queue(Vec::from_iter(withdrawal));
            recount_own(self, &**store).await
        };
        let _ = timeout(ANSWER_WITHIN, leave).await;
    }
}

/// Starts the background tasks. They make no query for kinds of limits that no quota has.
pub(super) fn spawn(peer: &Peer) {
    tokio::spawn(peer.supervisor().watch("the quota task".to_owned(), keep_totals(peer.downgrade())));
    tokio::spawn(
        peer.supervisor().watch("the task for quota reports".to_owned(), keep_reports(peer.downgrade())),
    );
}

/// Learns the usage under new rules. Unless `is_forced`, a recent count under the same rules is enough.
pub(super) async fn catch_up(peer: &Peer, store: &dyn SharedStore, is_forced: bool) -> Result<(), PeerError> {
    exchange(peer, store).await?;
    recount_all(peer, store, is_forced).await?;
    read_totals(peer, store, &mut *peer.quotas().member().since.lock().await).await
}

/// Waits for the next tick. Returns `None` once the peer has stopped.
async fn tick(peer: &WeakPeer) -> Option<(Peer, Arc<dyn SharedStore>)> {
    sleep(TICK).await;
    let peer = peer.upgrade().filter(|peer| !peer.is_stopped())?;
    let store = Arc::clone(peer.shared_store()?);
    Some((peer, store))
}

async fn keep_totals(peer: WeakPeer) {
    let (mut next_recount, mut next_check) = (Instant::now(), Instant::now() + CHECK_EVERY);
    while let Some((peer, store)) = tick(&peer).await {
        let began = Instant::now();
        let result = if began >= next_check {
            next_check = began + CHECK_EVERY;
            recount_all(&peer, &*store, false).await
        } else if began >= next_recount {
            recount_own(&peer, &*store).await.map(|took| next_recount = Instant::now() + took * REST)
        } else {
            read_totals(&peer, &*store, &mut *peer.quotas().member().since.lock().await).await
        };
        if let Err(error) = result
            && store.outage().is_none()
            && !peer.is_stopped()
        {
            warn_throttled!(%error, "cannot recount the documents that quotas limit");
        }
    }
}

async fn keep_reports(peer: WeakPeer) {
    while let Some((peer, store)) = tick(&peer).await {
        peer.quotas().ledger().expire(Instant::now());
        // During an outage, which the store reports, the last figures of the other members stay in force.
        if store.outage().is_none() {
            let _ = exchange(&peer, &*store).await;
        }
    }
}

/// Saves the new owners, recounts the accounts that this member has written to, and reads all new totals. Returns how
/// long the database has counted.
async fn recount_own(peer: &Peer, store: &dyn SharedStore) -> Result<Duration, PeerError> {
    let mut since = peer.quotas().member().since.lock().await;
    let due = || peer.quotas().ledger().totals().map(|totals| totals.due()).unwrap_or_default();
    let unresolved = peer.quotas().ledger().unresolved();
    if !unresolved.is_empty() || !due().is_empty() {
        // This waits for the deltas that are queued.
        store.side_write(Vec::new()).await?;
    }
    if !unresolved.is_empty() {
        let claims =
            Vec::from_iter(unresolved.iter().cloned().filter_map(|(doc, claim)| Some((doc, claim?))));
        if !claims.is_empty() {
            store.claim(claims).await?;
        }
        let found = store.owners(unresolved.iter().map(|(doc, _)| doc.clone()).collect()).await?;
        peer.quotas().ledger().resolve(&unresolved, found);
    }
    let began = Instant::now();
    recount(store, &due()).await?;
    let took = began.elapsed();
    read_totals(peer, store, &mut since).await?;
    peer.quotas().ledger().totals().into_iter().for_each(Totals::finish_recount);
    Ok(took)
}

/// Counts every account, unless some member has done so lately under the same rules. This finds the documents from before
/// a quota was set, and the last writes of members that have died.
async fn recount_all(peer: &Peer, store: &dyn SharedStore, is_forced: bool) -> Result<(), PeerError> {
    let (mut accounts, parents, has_owners) = {
        let ledger = peer.quotas().ledger();
        (ledger.rules().counted_prefixes(), ledger.rules().counted_parents(), ledger.rules().has_owners())
    };
    if accounts.is_empty() && parents.is_empty() && !has_owners {
        return Ok(());
    }
    let scopes = serde_json::json!([accounts, parents, has_owners]).to_string();
    let key = format!("counted/{}", fingerprint(&scopes)).into_bytes();
    let (old, now) = store.side_get_timed(Space::Quotas, &key).await?;
    let counted_at = old.as_deref().and_then(|time| time.try_into().ok()).map(u64::from_be_bytes);
    if !is_forced && counted_at.is_some_and(|at| Duration::from_millis(now.abs_diff(at)) < INTERVAL) {
        return Ok(());
    }
    let is_first = old.is_none();
    let swap = Swap { space: Space::Quotas, key, old, new: now.to_be_bytes().into() };
    // The member that sets the time does the work. Without any earlier count, no member can do without it.
    if store.side_swap(swap).await? || is_first || is_forced {
        accounts.extend(store.accounts(parents, has_owners).await?);
        accounts.sort();
        accounts.dedup();
        recount(store, &accounts).await?;
    }
    Ok(())
}

async fn recount(store: &dyn SharedStore, accounts: &[Account]) -> Result<(), PeerError> {
    for batch in accounts.chunks(BATCH) {
        store.recount(batch).await?;
    }
    Ok(())
}

async fn read_totals(peer: &Peer, store: &dyn SharedStore, since: &mut u64) -> Result<(), PeerError> {
    if peer.quotas().ledger().rules().counted().is_empty() {
        return Ok(());
    }
    let counted;
    (counted, *since) = store.totals(*since).await?;
    if let Some(totals) = peer.quotas().ledger().totals() {
        totals.set_counted(counted);
    }
    Ok(())
}

/// Reports this member's connections and edits, and reads those of the others.
async fn exchange(peer: &Peer, store: &dyn SharedStore) -> Result<(), PeerError> {
    let mut reports = peer.quotas().member().reports.lock().await;
    // A standby cannot commit, so its writes would pile up.
    let Some(reports) = reports.as_mut().filter(|_| !peer.is_standby()) else { return Ok(()) };
    let (connections, edits, is_limited) = {
        let mut ledger = peer.quotas().ledger();
        (ledger.own_connections(), ledger.take_own_edits(), ledger.rules().limits_traffic())
    };
    store.side_queue(Vec::from_iter(reports.begin_round(connections, edits)));
    if is_limited {
        let others = reports.read(peer.side_scan(Space::Quotas, reports::PREFIX, None, usize::MAX).await?);
        peer.quotas().ledger().record_others(Instant::now(), others.connections, others.edits);
        store.side_queue(others.removals);
    }
    Ok(())
}
