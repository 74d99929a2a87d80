//! The quotas of a member of a fleet: it has the database count the accounts that it writes to, reads the totals of all
//! accounts, and exchanges [`Reports`] with the other members.

use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::access::fingerprint;
use sync_daemon_engine::quota::keeper::ANSWER_WITHIN;
use sync_daemon_engine::quota::totals::Totals;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::accounts::Account;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::storage::{Space, Swap};
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::Accountant;
use super::recount::{INTERVAL, TICK};
use super::reports::{self, Reports};

/// After a recount, the next one waits at least this many times as long as it took.
const REST: u32 = 10;
/// How many accounts are counted in one statement.
const BATCH: usize = 1000;
/// How often a member looks whether it is time to count all accounts.
const CHECK_EVERY: Duration = Duration::from_secs(60);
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

pub(super) async fn leave(accountant: &Accountant) {
    let Some(store) = accountant.store().shared().filter(|_| accountant.quotas().active().is_some()) else {
        return;
    };
    let leave = async {
        let withdrawal = accountant.0.member.reports.lock().await.take().and_then(|mut it| it.withdraw());
        store.side_queue(Vec::from_iter(withdrawal));
        recount_own(accountant, &**store).await
    };
    let _ = timeout(ANSWER_WITHIN, leave).await;
}

/// Starts the tasks that keep the totals and the reports up to date.
pub(super) fn spawn(accountant: &Accountant, store: &Arc<dyn SharedStore>) {
    accountant.0.tasks.spawn_essential("the quota task", keep_totals(accountant.clone(), Arc::clone(store)));
    accountant
        .0
        .tasks
        .spawn_essential("the task for quota reports", keep_reports(accountant.clone(), Arc::clone(store)));
}

/// Learns the usage under new rules. Unless `is_forced`, a recent count under the same rules is enough.
pub(super) async fn catch_up(
    accountant: &Accountant,
    store: &dyn SharedStore,
    is_forced: bool,
) -> Result<(), PeerError> {
    exchange(accountant, store).await?;
    recount_all(accountant, store, is_forced).await?;
    read_totals(accountant, store, &mut *accountant.0.member.since.lock().await).await
}

/// Waits for the next round, and returns whether the peer still runs.
async fn tick(accountant: &Accountant) -> bool {
    sleep(TICK).await;
    !accountant.store().is_stopped()
}

async fn keep_totals(accountant: Accountant, store: Arc<dyn SharedStore>) {
    let (mut next_recount, mut next_check) = (Instant::now(), Instant::now() + CHECK_EVERY);
    while tick(&accountant).await {
        let began = Instant::now();
        let result = if began >= next_check {
            next_check = began + CHECK_EVERY;
            recount_all(&accountant, &*store, false).await
        } else if began >= next_recount {
            recount_own(&accountant, &*store).await.map(|took| next_recount = Instant::now() + took * REST)
        } else {
            read_totals(&accountant, &*store, &mut *accountant.0.member.since.lock().await).await
        };
        if let Err(error) = result
            && store.outage().is_none()
            && !accountant.store().is_stopped()
        {
            warn_throttled!(%error, "cannot recount the documents that quotas limit");
        }
    }
}

async fn keep_reports(accountant: Accountant, store: Arc<dyn SharedStore>) {
    while tick(&accountant).await {
        accountant.quotas().ledger().expire(Instant::now());
        // During an outage, which the store reports, the last figures of the other members stay in force.
        if store.outage().is_none() {
            let _ = exchange(&accountant, &*store).await;
        }
    }
}

/// Saves the new owners, recounts the accounts that this member has written to, and reads all new totals. Returns how
/// long the database has counted.
async fn recount_own(accountant: &Accountant, store: &dyn SharedStore) -> Result<Duration, PeerError> {
    let mut since = accountant.0.member.since.lock().await;
    let due = || accountant.quotas().ledger().totals().map(|totals| totals.due()).unwrap_or_default();
    let unresolved = accountant.quotas().ledger().unresolved();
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
        accountant.quotas().ledger().resolve(&unresolved, found);
    }
    let began = Instant::now();
    recount(store, &due()).await?;
    let took = began.elapsed();
    read_totals(accountant, store, &mut since).await?;
    accountant.quotas().ledger().totals().into_iter().for_each(Totals::finish_recount);
    Ok(took)
}

/// Counts every account, unless some member has done so lately under the same rules. This finds the documents from before
/// a quota was set, and the last writes of members that have died.
async fn recount_all(
    accountant: &Accountant,
    store: &dyn SharedStore,
    is_forced: bool,
) -> Result<(), PeerError> {
    let (mut accounts, parents, has_owners) = {
        let ledger = accountant.quotas().ledger();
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

async fn read_totals(
    accountant: &Accountant,
    store: &dyn SharedStore,
    since: &mut u64,
) -> Result<(), PeerError> {
    if accountant.quotas().ledger().rules().counted().is_empty() {
        return Ok(());
    }
    let counted;
    (counted, *since) = store.totals(*since).await?;
    if let Some(totals) = accountant.quotas().ledger().totals() {
        totals.set_counted(counted);
    }
    Ok(())
}

/// Reports this member's connections and edits, and reads those of the others.
async fn exchange(accountant: &Accountant, store: &dyn SharedStore) -> Result<(), PeerError> {
    let mut reports = accountant.0.member.reports.lock().await;
    // A standby cannot commit, so its writes would pile up.
    let Some(reports) = reports.as_mut().filter(|_| !accountant.store().is_standby()) else { return Ok(()) };
    let (connections, edits, is_limited) = {
        let mut ledger = accountant.quotas().ledger();
        (ledger.own_connections(), ledger.take_own_edits(), ledger.rules().limits_traffic())
    };
    store.side_queue(Vec::from_iter(reports.begin_round(connections, edits)));
    if is_limited {
        let others = reports
            .read(accountant.store().side_scan(Space::Quotas, reports::PREFIX, None, usize::MAX).await?);
        accountant.quotas().ledger().record_others(Instant::now(), others.connections, others.edits);
        store.side_queue(others.removals);
    }
    Ok(())
}
