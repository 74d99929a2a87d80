//! The state shared by a store's threads: what is safe, by lane; whether the store has failed; which documents are unreadable.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use crdt::sync::{DocId, Kind};
use crdt::{Delta, VersionVector};
use tokio::sync::Notify;

use super::table::{Found, Row};
use super::{Error, Record};
use crate::lanes::{LANES, lane};
use crate::supervisor::Supervisor;

/// What the threads report: what is safe, whether the store has failed, which documents are unreadable, and the progress of
/// compaction. Lanes do not wait for each other here.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    lanes: [OfLane; LANES],
    /// The reason, once the store has failed.
    failed: OnceLock<String>,
    quarantined: RwLock<BTreeMap<String, Ill>>,
    compaction: Mutex<Compaction>,
    supervisor: Supervisor,
}

/// An unreadable document.
#[derive(Debug)]
struct Ill {
    why: String,
    /// Whether this was known when the store was opened. Then everything that has arrived since belongs to a new start of the
    /// document; otherwise it may depend on unreadable data.
    from_start: bool,
}

#[derive(Debug, Default)]
struct OfLane {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// What has become safe and was not taken yet.
    durable: BTreeMap<DocId, VersionVector>,
    /// Deltas in the log but not in the tables yet, in order: those of the half that is being moved, and those of the half in
    /// use.
    moving: Logged,
    logged: Logged,
}

type Logged = BTreeMap<DocId, (Kind, Vec<Arc<Delta>>)>;

/// Appends deltas to those of a document. If it was deleted, the earlier ones no longer count.
fn add<'a>(logged: &mut (Kind, Vec<Arc<Delta>>), kind: Kind, more: impl IntoIterator<Item = &'a Arc<Delta>>) {
    if std::mem::replace(&mut logged.0, kind) != kind {
        logged.1.clear();
    }
    logged.1.extend(more.into_iter().cloned());
}

impl State {
    fn logged_version(&self, doc: &DocId) -> Option<(Kind, VersionVector)> {
        let halves = [&self.moving, &self.logged].into_iter().filter_map(|half| half.get(doc));
        halves.fold(None, |known, (kind, deltas)| {
            let same = known.filter(|(of, _)| of == kind);
            let mut version = same.map_or_else(VersionVector::new, |(_, version)| version);
            for span in deltas.iter().flat_map(|delta| &delta.spans) {
                version.advance(span.replica, span.to);
            }
            Some((*kind, version))
        })
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The progress of compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Compaction {
    /// Documents whose deltas are to be joined.
    pub waiting: usize,
    /// Documents whose deltas were joined since the start.
    pub done: u64,
    /// The size of these deltas before, in bytes.
    pub bytes_before: u64,
    /// Their size afterwards.
    pub bytes_after: u64,
}

impl Shared {
    fn lane(&self, lane: usize) -> Option<MutexGuard<'_, State>> {
        self.lanes.get(lane).map(|of| lock(&of.state))
    }

    fn lane_of(&self, doc: &DocId) -> Option<MutexGuard<'_, State>> {
        self.lane(usize::from(lane(doc)))
    }

    /// Notes that these versions are on disk.
    pub(super) fn note_durable(&self, durable: BTreeMap<DocId, VersionVector>) {
        let mut touched = [false; LANES];
        for (doc, version) in durable {
            let Some(mut state) = self.lane_of(&doc) else { continue };
            // The first error is final, even if another thread has just reported it.
            if self.failed.get().is_some() {
                return;
            }
            touched.get_mut(usize::from(lane(&doc))).into_iter().for_each(|touched| *touched = true);
            state.durable.entry(doc).or_default().merge(&version);
        }
        let touched = self.lanes.iter().zip(touched).filter(|(_, touched)| *touched);
        touched.for_each(|(lane, _)| lane.changed.notify_one());
    }

    /// What has become durable in a lane since the last call.
    pub(crate) fn take_durable(&self, lane: usize) -> BTreeMap<DocId, VersionVector> {
        self.lane(lane).map(|mut state| std::mem::take(&mut state.durable)).unwrap_or_default()
    }

    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn take_all_durable(&self) -> BTreeMap<DocId, VersionVector> {
        (0..LANES).flat_map(|lane| self.take_durable(lane)).collect()
    }

    /// Waits until something of a lane has become durable, or the store has failed.
    pub(crate) async fn changed(&self, lane: usize) {
        if let Some(lane) = self.lanes.get(lane) {
            lane.changed.notified().await;
        }
    }

    /// Marks the store as failed, for good.
    pub(crate) fn fail(&self, reason: String) {
        self.failed.get_or_init(|| reason);
        for lane in &self.lanes {
            drop(lock(&lane.state)); // anyone who has not seen the failure has already reported what is safe
            lane.changed.notify_one();
        }
    }

    /// Runs the body of a store thread. If it panics, the store fails and so do the health checks.
    #[cfg(not(feature = "simulation"))]
    pub(crate) fn supervise(&self, thread: impl FnOnce()) {
        if let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(thread)) {
            self.supervisor.record_panic("a store thread".to_owned(), &*panic);
            self.fail("a store thread has panicked".to_owned());
        }
    }

    /// The supervisor of the store's threads, which the peer also uses for its tasks.
    pub(crate) fn supervisor(&self) -> Supervisor {
        self.supervisor.clone()
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failed.get().cloned()
    }

    /// An error once the store has failed.
    pub(super) fn works(&self) -> Result<(), Error> {
        self.failure().map_or(Ok(()), |reason| Err(reason.into()))
    }

    /// Notes records that are in the log, and not in the tables yet.
    pub(super) fn note_logged(&self, records: &[Record]) {
        for Record { doc, kind, delta } in records.iter().filter(|record| record.is_content()) {
            let Some(mut state) = self.lane_of(doc) else { continue };
            let logged = state.logged.entry(doc.clone()).or_insert((*kind, Vec::new()));
            add(logged, *kind, std::iter::once(delta));
        }
    }

    /// A document's deltas in the log, which may not be in the tables.
    pub(super) fn logged(&self, doc: &DocId) -> Option<(Kind, Vec<Arc<Delta>>)> {
        let state = self.lane_of(doc)?;
        let mut halves = [&state.moving, &state.logged].into_iter().filter_map(|half| half.get(doc));
        let mut logged = halves.next()?.clone();
        halves.for_each(|(kind, deltas)| add(&mut logged, *kind, deltas));
        Some(logged)
    }

    /// The kind and version of a document, from the log alone.
    pub(super) fn logged_version(&self, doc: &DocId) -> Option<(Kind, VersionVector)> {
        self.lane_of(doc)?.logged_version(doc)
    }

    /// The same for all of these documents of a lane.
    pub(super) fn logged_versions(
        &self,
        lane: u8,
        which: impl Fn(&DocId) -> bool,
    ) -> BTreeMap<DocId, (Kind, VersionVector)> {
        let Some(state) = self.lane(usize::from(lane)) else { return BTreeMap::new() };
        let docs = state.moving.keys().chain(state.logged.keys()).filter(|doc| which(doc));
        docs.filter_map(|doc| Some((doc.clone(), state.logged_version(doc)?))).collect()
    }

    /// Notes that the current half of the log is being moved into the tables, and that the other one is in use.
    pub(super) fn begin_moving(&self) {
        for lane in &self.lanes {
            let mut state = lock(&lane.state);
            state.moving = std::mem::take(&mut state.logged);
        }
    }

    /// Notes that the move is complete.
    pub(super) fn end_moving(&self) {
        for lane in &self.lanes {
            let moved = std::mem::take(&mut lock(&lane.state).moving);
            drop(moved); // drops hundreds of deltas after releasing the lock
        }
    }

    fn ill(&self) -> impl std::ops::Deref<Target = BTreeMap<String, Ill>> {
        self.quarantined.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether nothing of a document is stored, since new deltas may depend on unreadable data.
    pub(crate) fn refuses(&self, doc: &DocId) -> bool {
        self.illness(doc).is_some()
    }

    /// The reason for that.
    pub(crate) fn illness(&self, doc: &DocId) -> Option<String> {
        self.ill().get(doc.as_str()).filter(|ill| !ill.from_start).map(|ill| ill.why.clone())
    }

    /// Documents whose data in the tables does not count.
    pub(super) fn quarantined_names(&self) -> Vec<String> {
        self.ill().keys().cloned().collect()
    }

    /// Unreadable documents, with reasons.
    pub(crate) fn quarantined(&self) -> Vec<String> {
        self.ill().iter().map(|(name, ill)| format!("{name}: {}", ill.why)).collect()
    }

    /// An index row, unless it is unreadable; in that case, quarantines the document.
    pub(super) fn readable(&self, found: Found) -> Option<(DocId, Row)> {
        found.map_err(|(name, why)| self.quarantine(name, why, false)).ok()
    }

    /// Marks a document as unreadable: its data stays as it is, and it counts as missing.
    pub(super) fn quarantine(&self, name: String, why: String, from_start: bool) {
        let mut quarantined = self.quarantined.write().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Vacant(new) = quarantined.entry(name) {
            tracing::error!(name = new.key(), why, "unreadable document, now in quarantine");
            new.insert(Ill { why, from_start });
        }
    }

    /// Whether everything received for a document since the store was opened belongs to a new start of it.
    pub(super) fn may_begin_anew(&self, doc: &DocId) -> bool {
        self.ill().get(doc.as_str()).is_some_and(|ill| ill.from_start)
    }

    /// Notes that these documents are in the tables anew, beside their unreadable data.
    pub(super) fn began_anew(&self, docs: &[DocId]) {
        if !docs.is_empty() {
            let mut quarantined = self.quarantined.write().unwrap_or_else(PoisonError::into_inner);
            quarantined.retain(|name, _| !docs.iter().any(|doc| doc.as_str() == name));
        }
    }

    pub(super) fn compaction_mut(&self) -> MutexGuard<'_, Compaction> {
        lock(&self.compaction)
    }

    pub(crate) fn compaction(&self) -> Compaction {
        *self.compaction_mut()
    }
}
