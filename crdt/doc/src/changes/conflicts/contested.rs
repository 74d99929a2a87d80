//! [`Contested`]: finds the conflicts of each change without scanning the removal log.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;

use super::removers::Removers;
use super::{ConflictFinder, contested_dots, sort_by_path};
use crate::changes::change::Conflict;
use crate::changes::recorder::Recorder;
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
    #[inline]
    pub(crate) fn finder<'a>(&'a self, state: &'a State) -> ConflictFinder<'a> {
        ConflictFinder { state, removers: self.removers.as_deref() }
    }

    /// The dots that become contested when `incoming` is merged into the removal log.
    pub(crate) fn added_by(
        &mut self,
        state: &State,
        incoming: &RemovalLog,
        is_next: &dyn Fn() -> bool,
    ) -> DotRanges {
        // Authors who had seen every removal here cannot have repeated one, so the log can stay in its file.
        let is_unread = self.dots.is_none() && state.lazy_removals().is_in_blocks();
        if is_unread && is_next() && contested_dots(incoming).is_empty() {
            return DotRanges::new();
        }
        let local = state.removals();
        local.ended_twice(self.dots.get_or_insert_with(|| contested_dots(local)), incoming)
    }

    /// Drops the index of the removal log, for when the ids of some events will be used again.
    pub(crate) fn drop_index(&mut self) {
        self.removers = None;
    }

    /// Adds the conflicts that a recorded transaction or merge created to an empty list, sorted by path.
    pub(crate) fn add_new_conflicts(
        &mut self,
        state: &State,
        recorder: &Recorder,
        found: &mut Vec<Conflict>,
    ) {
        let is_merge = !recorder.new_events().is_empty();
        self.finder(state).add_new_rivals(recorder, found);
        let gone = is_merge.then(|| self.finder(state).changed_elements(recorder));
        if is_merge || self.dots.as_ref().is_some_and(|known| !known.is_empty()) {
            let has_lost_elements =
                gone.as_ref().is_some_and(|gone| self.finder(state).has_content_left(gone));
            self.add_removal_conflicts(state, recorder, has_lost_elements, found);
        }
        let finder = self.finder(state);
        if let Some(gone) = gone {
            finder.add_new_removed_parent_conflicts(recorder, gone, found);
            finder.add_new_deleted_key_conflicts(recorder, found);
            if state.is_declared() {
                finder.add_new_variant_conflicts(recorder, found);
            }
            if state.nodes().has_moves() {
                finder.add_new_record_conflicts(recorder, found);
            }
        }
        finder.add_new_type_conflicts(recorder, found);
        if is_merge {
            found.extend(finder.new_initial_conflicts(recorder));
        }
        if found.len() > 1 {
            sort_by_path(found);
        }
    }

    /// Adds the edits that have survived a concurrent removal.
    fn add_removal_conflicts(
        &mut self,
        state: &State,
        recorder: &Recorder,
        has_lost_elements: bool,
        found: &mut Vec<Conflict>,
    ) {
        let examined = self.affected_by(state, recorder, has_lost_elements);
        if examined.is_empty() {
            return;
        }
        let (conflicts, unsettled) = self.finder(state).removal_conflicts(&examined);
        found.extend(conflicts);
        if let Some(dots) = &mut self.dots {
            *dots = dots.without(&examined).united(unsettled);
        }
    }

    /// The contested dots that a merge may have affected. Besides the newly contested ones, these include
    /// dots removed by a write that was hidden before and is visible now.
    fn affected_by(&mut self, state: &State, recorder: &Recorder, has_lost_elements: bool) -> DotRanges {
        let mut affected = recorder.contested().clone();
        let known = self.dots.as_ref().filter(|known| !known.is_empty());
        let removed_by = |edit: Dot| Some(state.removals().of(edit)?.meet(known?));
        for node in recorder.touched().filter(|_| known.is_some()) {
            let Some(container) = state.nodes().get(node).container() else { continue };
            for (edit, _) in container.winners(recorder.members(node)) {
                affected.extend(&removed_by(edit).unwrap_or_default());
            }
        }
        if !affected.is_empty() || has_lost_elements {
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
