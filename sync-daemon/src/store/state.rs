//! The state shared by a store's threads: what is safe, by lane; whether the store has failed; which documents are damaged.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crdt::sync::{DocId, Kind};
use crdt::{Delta, VersionVector};
use tokio::sync::Notify;

use super::files::{self, Directory};
use super::recovery::quarantine::{Report, UNKNOWN};
use super::{Error, NOTES, RESET, Record};
use crate::lane::{LANES, lane};
use crate::supervisor::Supervisor;

/// What the threads report: what is safe, whether the store has failed, which documents are damaged, and the progress of
/// compaction. Lanes do not wait for each other here.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    lanes: [OfLane; LANES],
    /// The reason, once the store has failed.
    failed: OnceLock<String>,
    reports: RwLock<BTreeMap<String, Report>>,
    compaction: Mutex<Compaction>,
    supervisor: Supervisor,
    /// The data directory, unless the disk is simulated.
    dir: Option<PathBuf>,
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
    moving: BTreeMap<DocId, Logged>,
    logged: BTreeMap<DocId, Logged>,
    /// Unreadable documents whose [`RESET`] record is not in the log yet.
    resetting: BTreeSet<DocId>,
    /// Documents whose stored content turned out to be unreadable while they may be in memory, with the reasons.
    suspects: BTreeMap<DocId, String>,
    /// Whether the lane has been in step with a daemon since the start.
    has_caught_up: bool,
}

/// What the log has of a document.
#[derive(Clone, Debug)]
pub(super) struct Logged {
    /// [`RESET`] if the document was quarantined and nothing of it has arrived since.
    pub(super) kind: Kind,
    pub(super) deltas: Vec<Arc<Delta>>,
    /// Whether what the tables have of the document no longer counts.
    is_reset: bool,
}

impl Logged {
    fn empty(kind: Kind) -> Self {
        Logged { kind, deltas: Vec::new(), is_reset: kind == RESET }
    }

    /// Appends later deltas. Earlier ones no longer count if the document was deleted or reset; a deletion is final.
    fn add(&mut self, kind: Kind, is_reset: bool, deltas: &[Arc<Delta>]) {
        if self.kind == Kind::DELETED && kind != Kind::DELETED {
            return;
        }
        if std::mem::replace(&mut self.kind, kind) != kind || is_reset {
            self.deltas.clear();
        }
        self.is_reset |= is_reset;
        self.deltas.extend_from_slice(deltas);
    }

    /// Whether these deltas continue a document of this kind in the tables, and do not replace it.
    pub(super) fn continues(&self, stored: Kind) -> bool {
        self.kind == stored && !self.is_reset
    }

    pub(super) fn version(&self) -> VersionVector {
        let mut version = VersionVector::new();
        for span in self.deltas.iter().flat_map(|delta| &delta.spans) {
            version.advance(span.replica, span.to);
        }
        version
    }
}

impl State {
    fn logged(&self, doc: &DocId) -> Option<Logged> {
        let reset = self.resetting.contains(doc).then(|| Logged::empty(RESET));
        let mut parts = [self.moving.get(doc), self.logged.get(doc), reset.as_ref()].into_iter().flatten();
        let mut logged = parts.next()?.clone();
        parts.for_each(|later| logged.add(later.kind, later.is_reset, &later.deltas));
        Some(logged)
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
    /// The state of a store in this directory of a real disk.
    pub(super) fn in_directory(dir: PathBuf) -> Self {
        Shared { dir: Some(dir), ..Shared::default() }
    }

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

    /// Marks the store as failed because the tables cannot be used. Failed writes are reported before they get here, so a first
    /// failure means that the tables are damaged.
    pub(super) fn fail_in_tables(&self, error: &Error) {
        if self.failure().is_none() {
            let reason =
                if error.is::<std::io::Error>() { error.to_string() } else { self.request_rebuild(error) };
            tracing::error!(reason, "the store has failed; nothing more becomes durable");
            self.fail(reason);
        }
    }

    /// Has the next start rebuild the tables, which gave this error. Returns the message for the operator.
    fn request_rebuild(&self, error: &Error) -> String {
        let requested = self.dir.as_ref().is_some_and(|dir| dir.file(files::REBUILD).is_ok());
        let first = if requested {
            String::new()
        } else {
            format!("create the file {} beside it and ", files::REBUILD)
        };
        format!("{} is damaged ({error}); {first}restart to have it rebuilt", files::TABLES)
    }

    /// Keeps a copy of a damaged log file in the data directory, if there is room.
    pub(super) fn keep_copy(&self, name: &str, bytes: &[u8]) {
        if let Some(Err(error)) = self.dir.as_deref().map(|dir| files::keep_copy(dir, name, bytes)) {
            tracing::error!(%error, "cannot keep a copy of {name}");
        }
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
        // Readers must see both records of a rewrite or neither, so the lock is held for a run of records of one document.
        for run in records.chunk_by(|a, b| a.doc == b.doc) {
            let Some(mut state) = run.first().and_then(|record| self.lane_of(&record.doc)) else { continue };
            for Record { doc, kind, delta } in run.iter().filter(|record| record.kind != NOTES) {
                let logged = state.logged.entry(doc.clone()).or_insert_with(|| Logged::empty(*kind));
                if *kind == RESET {
                    logged.add(RESET, true, &[]);
                    state.resetting.remove(doc);
                } else {
                    logged.add(*kind, false, std::slice::from_ref(delta));
                }
            }
        }
    }

    /// A document's deltas in the log, which may not be in the tables.
    pub(super) fn logged(&self, doc: &DocId) -> Option<Logged> {
        self.lane_of(doc)?.logged(doc)
    }

    /// The same for all of these documents of a lane.
    pub(super) fn all_logged(&self, lane: u8, which: impl Fn(&DocId) -> bool) -> BTreeMap<DocId, Logged> {
        let Some(state) = self.lane(usize::from(lane)) else { return BTreeMap::new() };
        let docs =
            state.moving.keys().chain(state.logged.keys()).chain(&state.resetting).filter(|doc| which(doc));
        docs.filter_map(|doc| Some((doc.clone(), state.logged(doc)?))).collect()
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

    fn reports(&self) -> RwLockReadGuard<'_, BTreeMap<String, Report>> {
        self.reports.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn reports_mut(&self) -> RwLockWriteGuard<'_, BTreeMap<String, Report>> {
        self.reports.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// The documents that have lost edits to damage and have not got them back, with reasons.
    pub(crate) fn quarantined(&self) -> Vec<String> {
        let line = |(name, report): (&String, &Report)| {
            format!("{}: {}", if name == UNKNOWN { "(unknown documents)" } else { name }, report.why)
        };
        self.reports().iter().map(line).collect()
    }

    /// Logs damage, and shows it until it is repaired.
    pub(super) fn report(&self, name: String, report: Report) {
        let why = &report.why;
        if name == UNKNOWN {
            tracing::error!(why, "the store is damaged; this is reported until it has caught up with a peer");
        } else {
            tracing::error!(name, why, "a damaged document is in quarantine until a peer has restored it");
        }
        match self.reports_mut().entry(name) {
            Entry::Occupied(known) => {
                known.into_mut().had.merge(&report.had);
            }
            Entry::Vacant(new) => drop(new.insert(report)),
        }
    }

    /// Quarantines an unreadable document, which counts as absent from now on. Returns the record that must be stored before
    /// any further delta of it.
    pub(super) fn quarantine(&self, doc: DocId, report: Report) -> Record {
        let record = report.to_record(doc.clone());
        if let Some(mut state) = self.lane_of(&doc) {
            state.resetting.insert(doc.clone());
        }
        self.report(doc.to_string(), report);
        record
    }

    /// Whether a document is in quarantine, and at this version has none of the edits that it had before the damage.
    pub(crate) fn is_lost(&self, doc: &DocId, version: &VersionVector) -> bool {
        let has_none = |had: &VersionVector| had.iter().all(|(author, _)| version.get(author) == 0);
        let is_lost = |report: &Report| version.is_empty() || !report.had.is_empty() && has_none(&report.had);
        self.reports().get(doc.as_str()).is_some_and(is_lost)
    }

    /// Whether any damage is reported.
    pub(crate) fn has_damage(&self) -> bool {
        !self.reports().is_empty()
    }

    /// Ends the quarantine of a document if this durable state restores it. The tables do the same when they get that state.
    pub(crate) fn settle(&self, doc: &DocId, kind: Kind, durable: &VersionVector) {
        let mut reports = self.reports_mut();
        if reports.get(doc.as_str()).is_some_and(|report| report.is_restored_by(kind, durable)) {
            reports.remove(doc.as_str());
            drop(reports);
            tracing::info!(name = doc.as_str(), "a damaged document is restored, and out of quarantine");
        }
    }

    /// Notes that a lane has everything that another daemon has. Returns whether that ends the report about a loss in unknown
    /// documents.
    pub(super) fn catch_up(&self, lane: usize) -> bool {
        self.lane(lane).into_iter().for_each(|mut state| state.has_caught_up = true);
        self.lanes.iter().all(|lane| lock(&lane.state).has_caught_up)
            && self.reports_mut().remove(UNKNOWN).is_some()
    }

    /// Tells a document's lane that its stored content is unreadable.
    pub(super) fn suspect(&self, doc: &DocId, error: &Error) {
        if let Some(lane) = self.lanes.get(usize::from(lane(doc))) {
            lock(&lane.state).suspects.insert(doc.clone(), error.to_string());
            lane.changed.notify_one();
        }
    }

    /// The documents of a lane that were [suspected](Self::suspect) since the last call, with the reasons.
    pub(crate) fn take_suspects(&self, lane: usize) -> BTreeMap<DocId, String> {
        self.lane(lane).map(|mut state| std::mem::take(&mut state.suspects)).unwrap_or_default()
    }

    pub(super) fn compaction_mut(&self) -> MutexGuard<'_, Compaction> {
        lock(&self.compaction)
    }

    pub(crate) fn compaction(&self) -> Compaction {
        *self.compaction_mut()
    }
}
