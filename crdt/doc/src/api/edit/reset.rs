//! Resets a counter without taking away concurrent additions.
//!
//! A counter stores one total for each replica. Removing it cannot keep only a concurrent addition, because that
//! addition carries the whole total of its author. A reset subtracts instead.

use crdt_core::{Dot, VersionVector};

use super::Place;
use super::derived::version_of;
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::Inverse;
use crate::graph::derived::{Family, Purpose, is_derived_id};
use crate::state::container::Container;

impl Place<'_> {
    /// Subtracts what the counter at this place shows. Replicas that have seen the same additions subtract them once.
    pub(crate) fn reset(&mut self) {
        self.convert_integer();
        let Some(Container::Counter(counter)) = self.container() else { return };
        let (sum, path) = (counter.get(), self.path());
        let (resets, additions) = self.resets_and_additions();
        let family = Family::of_reset(&path.to_bytes(), &resets);
        if sum != 0 {
            self.add_once(family, &version_of(additions), sum.saturating_neg());
        }
    }

    /// Takes back the `n` that `event` has added to the counter at this place, unless a reset has done so already.
    pub(crate) fn revert_addition(&mut self, n: i64, event: Dot, ids: &mut IdMap) {
        let Some(opposite) = n.checked_neg().filter(|_| self.container().is_some()) else { return };
        // A redone addition is a new one, whatever was reset while it was undone.
        let is_undo = !ids.is_subtraction(event);
        if is_undo && self.is_taken_by_reset(n, event, ids) {
            return;
        }
        let reverted = if is_derived_id(event.replica) {
            // Several users may share this event, and each of them may undo it.
            let family = Family::new(Purpose::Reversal, &self.path().to_bytes());
            let reversal = self.add_once(family, &version_of([event]), opposite);
            // As the work of others, it would keep an earlier step from removing the counter.
            if let Some(reversal) = reversal {
                ids.note_author(reversal.replica);
            }
            reversal
        } else {
            self.add(opposite);
            Some(self.state().next_event(0))
        };
        match reverted.filter(|_| is_undo) {
            Some(_) if is_reset(&event) => ids.note_undone_reset(event),
            Some(subtraction) => ids.note_subtraction(subtraction),
            None => {}
        }
    }

    /// Adds to the counter at this place by a derived event, and returns that.
    fn add_once(&mut self, family: Family, parents: &VersionVector, n: i64) -> Option<Dot> {
        let path = self.path();
        let event = Dot::new(self.write_derived(family, &path, parents, &|mut counter| counter.add(n))?, 1);
        self.undoable(|_| Some(Inverse::Subtract { path, n, event }));
        // This event depends on the garbage collection horizon, which the derived one does not.
        self.write_empty_event();
        Some(event)
    }

    fn is_taken_by_reset(&self, n: i64, event: Dot, ids: &IdMap) -> bool {
        let (graph, sum) = (self.state().graph(), self.state().count(&self.path()));
        let has_taken = |reset: Dot| {
            if graph.forgotten().contains(reset) {
                // If the order of the two is no longer known, the counter has to hold what the undo takes.
                graph.forgotten().contains(event) && if n > 0 { sum < n } else { sum > n }
            } else if is_reset(&event) {
                graph.saw(reset, event)
            } else {
                // The parents of a reset are the latest additions that it has subtracted.
                let covers = |parent: &Dot| parent.replica == event.replica && parent.seq >= event.seq;
                graph.parents(reset).iter().any(covers)
            }
        };
        let (resets, _) = self.resets_and_additions();
        resets.into_iter().filter(|reset| *reset != event && !ids.is_undone_reset(*reset)).any(has_taken)
    }

    fn resets_and_additions(&self) -> (Vec<Dot>, Vec<Dot>) {
        let mut events = Vec::new();
        self.state().for_each_event(&self.path(), &mut |event| events.push(event));
        events.into_iter().partition(is_reset)
    }
}

fn is_reset(event: &Dot) -> bool {
    Purpose::of(event.replica) == Some(Purpose::Reset)
}
