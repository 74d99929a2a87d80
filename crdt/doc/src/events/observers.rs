//! [`Observers`]: the subscribers, patch buffer and undo log of a document.
//!
//! While a transaction or merge runs, a [`Recorder`] collects what the observers need. There is no recorder if
//! nobody observes the document, so unobserved edits do no extra work.

pub(crate) mod checkpoint;

use crdt_core::VersionVector;
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;

use crate::conflicts::contested_dots;
use crate::conflicts::removers::Removers;
use crate::undo::{Inverses, InversesEnd, UndoLog};

use super::backlog::Backlog;
use super::recorder::Recorder;
use super::set_values::SetValues;
use super::{Change, Listener, Origin, Patch, Subscribers, Subscription};

/// Everything that follows the changes of one document. None of it is replicated or saved.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observers {
    subscribers: Subscribers,
    /// The patches of merges that the app has not taken yet; `None` unless it has asked for them.
    patches: Option<Backlog<Patch>>,
    /// The steps that the undo manager has not collected yet; `None` without an undo manager.
    undo_log: Option<Box<UndoLog>>,
    /// Dots that several events have removed, and that may still lead to a conflict report. This cache saves a
    /// scan of the removal log in each merge. It is dropped when a merge goes unobserved.
    contested: Option<DotRanges>,
    /// An index of the removal log, once a conflict has needed it. It is dropped together with `contested`.
    removers: Option<Box<Removers>>,
    /// The recorder of the running transaction or merge, if that is observed.
    recorder: Option<Box<Recorder>>,
    /// An empty recorder for the next transaction, so that a keystroke does not allocate one.
    scratch: Option<Box<Recorder>>,
    /// `None` until a change has been reported, or the app has asked for splices.
    sets: Option<Box<SetValues>>,
}

impl Observers {
    /// Whether there are no subscribers, no patch buffer and no undo log.
    pub(crate) fn is_empty(&self) -> bool {
        !self.wants_merges() && self.undo_log.is_none()
    }

    pub(crate) fn subscribe(&mut self, listener: Listener) -> Subscription {
        self.subscribers.add(listener)
    }

    pub(crate) fn report_sets_as_splices(&mut self) {
        self.sets.get_or_insert_default().report_splices();
    }

    /// Must be called before each change of the document. The other `begin_` methods do so.
    #[inline]
    pub(crate) fn begin_change(&mut self) {
        if let Some(sets) = &mut self.sets {
            sets.begin_change();
        }
    }

    /// Lends out what a change needs to report its sets, until it is [published](Self::publish).
    pub(crate) fn take_sets(&mut self) -> Box<SetValues> {
        self.sets.take().unwrap_or_default()
    }

    /// Starts buffering the patches of merges.
    pub(crate) fn record_patches(&mut self) {
        self.patches.get_or_insert_default();
    }

    pub(crate) fn take_patches(&mut self) -> Vec<Patch> {
        self.patches.as_mut().map(Backlog::take).unwrap_or_default()
    }

    pub(crate) fn set_undo_log(&mut self, log: UndoLog) {
        self.undo_log = Some(Box::new(log));
    }

    pub(crate) fn remove_undo_log(&mut self) {
        self.undo_log = None;
    }

    pub(crate) fn undo_log_mut(&mut self) -> Option<&mut UndoLog> {
        self.undo_log.as_deref_mut()
    }

    pub(crate) fn undo_log(&self) -> Option<&UndoLog> {
        self.undo_log.as_deref()
    }

    /// Starts recording a local transaction, if there is a subscriber or the undo log tracks its origin.
    #[inline]
    pub(crate) fn begin_transaction(&mut self, origin: &str, now_ms: u64) {
        self.begin_change();
        let wants_patches = !self.subscribers.is_empty();
        let inverses = self.undo_log.as_mut().and_then(|log| log.open(origin, now_ms));
        self.recorder = None;
        if wants_patches || inverses.is_some() {
            let mut recorder = self.scratch.take().unwrap_or_default();
            *recorder = Recorder::new(wants_patches, inverses);
            self.recorder = Some(recorder);
        }
    }

    /// Stops recording a local transaction, and moves its inverses to the undo log.
    #[inline]
    pub(crate) fn end_transaction(&mut self, now_ms: u64) -> Option<Box<Recorder>> {
        let mut recorder = self.recorder.take()?;
        if let Some((log, inverses)) = self.undo_log.as_mut().zip(recorder.take_inverses()) {
            log.close(now_ms, inverses);
        }
        Some(recorder)
    }

    /// Where the inverses of the open undo step end, if the running transaction adds to them.
    pub(crate) fn inverses_end(&mut self) -> Option<InversesEnd> {
        Some(self.recorder.as_mut()?.inverses()?.end())
    }

    /// Stops recording a local transaction that has failed, and drops what was recorded. `end` is from the
    /// start of the transaction.
    pub(crate) fn abort_transaction(&mut self, now_ms: u64, end: Option<InversesEnd>) {
        if let Some((inverses, end)) = self.recorder_mut().and_then(Recorder::inverses).zip(end) {
            inverses.truncate(end);
        }
        if let Some(recorder) = self.end_transaction(now_ms) {
            self.recycle(recorder);
        }
    }

    /// Keeps a used recorder's allocation for the next transaction.
    pub(crate) fn recycle(&mut self, mut recorder: Box<Recorder>) {
        *recorder = Recorder::default();
        self.scratch = Some(recorder);
    }

    /// Starts recording a transaction whose inverses go to the caller instead of the undo log.
    pub(crate) fn begin_undo(&mut self) {
        self.begin_change();
        self.recorder =
            Some(Box::new(Recorder::new(!self.subscribers.is_empty(), Some(Inverses::default()))));
    }

    /// Starts recording a merge, if anybody observes merges.
    #[inline]
    pub(crate) fn begin_merge(&mut self) {
        self.begin_change();
        self.recorder = self.wants_merges().then(|| Box::new(Recorder::new(true, None)));
    }

    /// Stops recording, and returns what was recorded.
    #[inline]
    pub(crate) fn take_recorder(&mut self) -> Option<Box<Recorder>> {
        self.recorder.take()
    }

    #[inline]
    pub(crate) fn recorder(&self) -> Option<&Recorder> {
        self.recorder.as_deref()
    }

    #[inline]
    pub(crate) fn recorder_mut(&mut self) -> Option<&mut Recorder> {
        self.recorder.as_deref_mut()
    }

    /// Whether anybody observes merges.
    #[inline]
    pub(crate) fn wants_merges(&self) -> bool {
        self.patches.is_some() || !self.subscribers.is_empty()
    }

    /// Whether anybody would receive a change with this origin.
    pub(crate) fn wants_change(&self, origin: &Origin) -> bool {
        if *origin == Origin::Remote { self.wants_merges() } else { !self.subscribers.is_empty() }
    }

    /// Passes a change to the subscribers unless it is empty, and buffers its patches if it is a merge.
    pub(crate) fn publish(&mut self, mut change: Change, mut sets: Box<SetValues>) {
        if !change.patches.is_empty() || !change.conflicts.is_empty() {
            self.subscribers.notify(&change);
        }
        if let Some(patches) = self.patches.as_mut().filter(|_| change.origin == Origin::Remote) {
            patches.recent().append(&mut change.patches);
        }
        sets.take_back(change.patches);
        self.sets = Some(sets);
    }

    /// Records which dots become contested when `incoming` is merged into the `local` removal log.
    pub(crate) fn track_removals(&mut self, local: &RemovalLog, incoming: &RemovalLog) {
        let Some(recorder) = &mut self.recorder else {
            (self.contested, self.removers) = (None, None);
            return;
        };
        let known = self.contested.get_or_insert_with(|| contested_dots(local));
        recorder.contested = local.ended_twice(known, incoming);
    }

    /// The contested dots that may still lead to a conflict report, if they are being tracked.
    pub(crate) fn contested(&self) -> Option<&DotRanges> {
        self.contested.as_ref()
    }

    /// Builds or updates the index of the removal log of a document at `version`.
    pub(crate) fn index_removals(&mut self, log: &RemovalLog, version: &VersionVector) {
        self.removers.get_or_insert_default().update(log, version);
    }

    pub(crate) fn removers(&self) -> Option<&Removers> {
        self.removers.as_deref()
    }

    /// Stops tracking the `examined` dots, and keeps tracking the `unsettled` ones.
    pub(crate) fn settle_contested(&mut self, examined: &DotRanges, unsettled: DotRanges) {
        if let Some(contested) = self.contested.as_mut().filter(|_| !examined.is_empty()) {
            *contested = contested.without(examined).united(unsettled);
        }
    }
}
