//! [`Observers`]: the subscribers, patch buffer and undo log of a document.
//!
//! While a transaction or merge runs, a [`Recorder`] collects what the observers need. There is no recorder if
//! nobody observes the document, so unobserved edits do no extra work.

pub(crate) mod checkpoint;
pub(crate) mod subscribers;

use crdt_core::dots::RemovalLog;

use crate::changes::backlog::Backlog;
use crate::changes::change::{Change, Conflict, Origin, Patch};
use crate::changes::conflicts::contested::Contested;
use crate::changes::conflicts::last_answer::LastAnswer;
use crate::changes::recorder::set_values::SetValues;
use crate::changes::recorder::{Recorder, Visibility};
use crate::changes::undo::UndoLog;
use crate::changes::undo::inverse::{Inverses, InversesEnd};
use crate::state::State;
use subscribers::{Listener, Subscribers, Subscription};

/// The room for this many patches is kept from one change to the next.
const SPARE_PATCHES: usize = 8;

/// Everything that follows the changes of one document. None of it is replicated or saved.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observers {
    subscribers: Subscribers,
    /// The patches of merges that the app has not taken yet; `None` unless it has asked for them.
    patches: Option<Backlog<Patch>>,
    /// The steps that the undo manager has not collected yet; `None` without an undo manager.
    undo_log: Option<Box<UndoLog>>,
    /// Speeds up conflict reports. It is dropped when a merge goes unobserved.
    contested: Contested,
    last_conflicts: LastAnswer,
    /// The recorder of the running transaction or merge, if that is observed.
    recorder: Option<Box<Recorder>>,
    /// An empty recorder for the next transaction, so that a keystroke does not allocate one.
    scratch: Option<Box<Recorder>>,
    /// The change that was reported last, emptied, so that the next one can use its room.
    spare: Option<Box<Change>>,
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
    fn begin_change(&mut self) {
        if let Some(sets) = &mut self.sets {
            sets.begin_change();
        }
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
            self.start_recorder(wants_patches, inverses);
        }
    }

    fn start_recorder(&mut self, wants_patches: bool, inverses: Option<Inverses>) {
        let mut recorder = self.scratch.take().unwrap_or_default();
        recorder.start(wants_patches, inverses);
        self.recorder = Some(recorder);
    }

    /// Stops recording a local transaction, and moves its inverses to the undo log.
    #[inline]
    fn end_transaction(&mut self, now_ms: u64) -> Option<Box<Recorder>> {
        let mut recorder = self.recorder.take()?;
        if let Some((log, inverses)) = self.undo_log.as_mut().zip(recorder.take_inverses()) {
            log.close(now_ms, inverses);
        }
        Some(recorder)
    }

    /// Passes a finished transaction to the undo log and the subscribers. Its vacant nodes are freed only then,
    /// because the recorder refers to them.
    #[inline]
    pub(crate) fn commit_transaction(&mut self, state: &mut State, origin: &str, now_ms: u64) {
        if let Some(recorder) = self.end_transaction(now_ms) {
            if let Some(log) = &mut self.undo_log {
                log.seal(state.next_event(0));
            }
            // Most transactions have no label.
            let label = if origin.is_empty() { Default::default() } else { origin.into() };
            self.notify(state, Origin::Local(label), &recorder);
            self.recycle(recorder);
        }
        state.nodes_mut().sweep();
    }

    /// Where the inverses of the open undo step end, if the running transaction adds to them.
    pub(crate) fn inverses_end(&mut self) -> Option<InversesEnd> {
        Some(self.recorder.as_mut()?.inverses()?.end())
    }

    /// Stops recording a local transaction that has failed, and drops what was recorded. `end` is from the
    /// start of the transaction.
    pub(crate) fn abort_transaction(&mut self, now_ms: u64, end: Option<InversesEnd>) {
        // The conflicts may have been listed within the transaction, whose ids will be used again.
        self.last_conflicts = LastAnswer::default();
        if let Some((inverses, end)) = self.recorder_mut().and_then(Recorder::inverses).zip(end) {
            inverses.truncate(end);
        }
        if let Some(recorder) = self.end_transaction(now_ms) {
            self.recycle(recorder);
        }
    }

    /// Keeps a used recorder's allocation for the next transaction.
    fn recycle(&mut self, mut recorder: Box<Recorder>) {
        recorder.clear();
        self.scratch = Some(recorder);
    }

    /// Starts recording a transaction whose inverses go to the caller instead of the undo log.
    pub(crate) fn begin_undo(&mut self) {
        self.begin_change();
        self.start_recorder(!self.subscribers.is_empty(), Some(Inverses::default()));
    }

    /// Reports such a transaction, and returns its inverses.
    pub(crate) fn end_undo(&mut self, state: &mut State, origin: Origin) -> Inverses {
        let mut recorder = self.recorder.take().unwrap_or_default();
        self.notify(state, origin, &recorder);
        state.nodes_mut().sweep();
        recorder.take_inverses().unwrap_or_default()
    }

    /// Starts recording a merge, if anybody observes merges.
    #[inline]
    pub(crate) fn begin_merge(&mut self) {
        self.begin_change();
        self.recorder = None;
        if self.wants_merges() {
            self.start_recorder(true, None);
        }
    }

    /// Starts a merge in which `snapshot` is about to replace `state`, and records all of it.
    pub(crate) fn begin_replacement(&mut self, state: &State, snapshot: &mut State) {
        self.begin_change();
        self.recorder = self.wants_merges().then(|| Box::new(Recorder::of_replacement(state, snapshot)));
    }

    /// Records which dots become contested when `incoming` is merged into the removal log. `is_next` says whether its
    /// authors had seen all events here.
    pub(crate) fn track_removals(
        &mut self,
        state: &State,
        incoming: &RemovalLog,
        is_next: &dyn Fn() -> bool,
    ) {
        match &mut self.recorder {
            Some(recorder) => recorder.set_contested(self.contested.added_by(state, incoming, is_next)),
            None => self.contested = Contested::default(),
        }
    }

    /// Reports a finished merge.
    #[inline]
    pub(crate) fn end_merge(&mut self, state: &State) {
        if let Some(recorder) = self.recorder.take() {
            self.notify(state, Origin::Remote, &recorder);
            self.recycle(recorder);
        }
    }

    /// Stops recording a merge that has failed.
    pub(crate) fn abort_merge(&mut self) {
        self.recorder = None;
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
    fn wants_merges(&self) -> bool {
        self.patches.is_some() || !self.subscribers.is_empty()
    }

    pub(crate) fn conflicts(&self, state: &State) -> Vec<Conflict> {
        self.last_conflicts.conflicts(&self.contested.finder(state))
    }

    /// Passes a recorded change to the subscribers unless it is empty, and buffers its patches if it is a merge.
    fn notify(&mut self, state: &State, origin: Origin, recorder: &Recorder) {
        let is_merge = origin == Origin::Remote;
        let is_buffered = is_merge && self.patches.is_some();
        if !is_buffered && self.subscribers.is_empty() {
            return;
        }
        let mut change = self.spare.take().unwrap_or_else(|| {
            Box::new(Change {
                origin: Origin::Remote,
                authors: Vec::new(),
                patches: Vec::new(),
                moves: Vec::new(),
                conflicts: Vec::new(),
            })
        });
        change.origin = origin;
        change.authors.clear();
        if is_merge {
            change.authors.extend(recorder.new_events().iter_ranges().map(|span| span.replica));
            change.authors.dedup();
        } else {
            change.authors.push(state.author());
        }
        // If a subscriber panics, the values of the sets are not taken back, and are then built again.
        let mut sets = self.sets.take().unwrap_or_default();
        // Edits among the elements of a list or the characters of a text hide nothing, and local ones meet nothing.
        let is_within_sequences = recorder.is_within_sequences(state);
        let visibility = if is_within_sequences { None } else { Visibility::of(recorder, state) };
        recorder.add_patches(state, visibility.as_deref(), &mut sets, &mut change.patches);
        if state.nodes().has_moves() {
            change.moves = recorder.moves(state);
        }
        if is_merge || !is_within_sequences {
            self.contested.add_new_conflicts(state, recorder, &mut change.conflicts);
        }

        if !change.patches.is_empty() || !change.conflicts.is_empty() {
            self.subscribers.notify(&change);
        }
        if let Some(patches) = self.patches.as_mut().filter(|_| is_merge) {
            patches.recent().append(&mut change.patches);
        }
        sets.take_back(&mut change.patches);
        self.sets = Some(sets);
        if change.patches.capacity() <= SPARE_PATCHES
            && change.conflicts.is_empty()
            && change.moves.is_empty()
        {
            change.patches.clear();
            self.spare = Some(change);
        }
    }
}
