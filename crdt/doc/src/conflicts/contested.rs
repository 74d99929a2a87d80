//! [`Contested`]: finds the conflicts of each change without scanning the removal log.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;

use super::removers::Removers;
use super::{ConflictFinder, contested_dots, shown_by};
use crate::change::Conflict;
use crate::recorder::Recorder;
use crate::state::State;

/// What earlier merges have found out about the dots that several events removed. It is only a cache.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contested {
    /// The contested dots that may still lead to a conflict report; `None` until a merge is observed.
    dots: Option<DotRanges>,
    /// An index of the removal log, once a conflict has needed it.
    removers: Option<Box<Removers>>,
}

impl Contested {
    pub(crate) fn finder<'a>(&'a self, state: &'a State) -> ConflictFinder<'a> {
        ConflictFinder { state, removers: self.removers.as_deref() }
    }

    /// The dots that become contested when `incoming` is merged into the `local` removal log.
    pub(crate) fn added_by(&mut self, local: &RemovalLog, incoming: &RemovalLog) -> DotRanges {
        local.ended_twice(self.dots.get_or_insert_with(|| contested_dots(local)), incoming)
    }

    /// Drops the index of the removal log, for when the ids of some events will be used again.
    pub(crate) fn drop_index(&mut self) {
        self.removers = None;
    }

    /// The conflicts that a recorded transaction or merge created, sorted by path.
    pub(crate) fn new_conflicts(&mut self, state: &State, recorder: &Recorder) -> Vec<Conflict> {
        let examined = self.affected_by(state, recorder);
        let (conflicts, unsettled) = self.finder(state).new_conflicts(recorder, &examined);
        if let Some(dots) = self.dots.as_mut().filter(|_| !examined.is_empty()) {
            *dots = dots.without(&examined).united(unsettled);
        }
        conflicts
    }

    /// The contested dots that a merge may have affected. Besides the newly contested ones, these include
    /// dots removed by a write that was hidden before and is visible now.
    fn affected_by(&mut self, state: &State, recorder: &Recorder) -> DotRanges {
        let mut affected = recorder.contested().clone();
        let known = self.dots.as_ref().filter(|known| !known.is_empty());
        let removed_by = |edit: Dot| Some(state.removals().of(edit)?.meet(known?));
        for path in recorder.touched().filter(|_| known.is_some()) {
            let Some(container) = state.container(path.keys()) else { continue };
            for (edit, _) in shown_by(container, recorder.members(path)) {
                affected.extend(&removed_by(edit).unwrap_or_default());
            }
        }
        if !affected.is_empty() || self.finder(state).has_lost_elements(recorder) {
            self.removers.get_or_insert_default().update(state.removals(), state.version());
        }
        if known.is_some() {
            // If an edit meets one more removal, all of its removals are reported.
            for (edit, _) in
                self.finder(state).edits_and_removals(&affected, &mut DotRanges::new()).into_keys()
            {
                affected.extend(&removed_by(edit).unwrap_or_default());
            }
        }
        affected
    }
}
