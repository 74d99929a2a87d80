//! Resets a counter without taking away concurrent additions.
//!
//! A counter stores one total for each replica. Removing it cannot keep only a concurrent addition, because that
//! addition carries the whole total of its author. A reset subtracts instead.

use crdt_core::Dot;

use super::Place;
use super::conversion::version_of;
use crate::derived::{Family, Purpose};
use crate::state::container::Container;
use crate::undo::inverse::Inverse;

impl Place<'_> {
    /// Subtracts what the counter at this place shows. Replicas that have seen the same additions subtract them once.
    pub(crate) fn reset(&mut self) {
        self.convert_integer();
        let Some(Container::Counter(counter)) = self.container() else { return };
        let (sum, path, mut events) = (counter.get(), self.path.clone(), Vec::new());
        self.state().for_each_event(&path, &mut |event| events.push(event));
        let is_reset = |event: &Dot| Purpose::of(event.replica) == Some(Purpose::Reset);
        let (resets, additions): (Vec<Dot>, Vec<Dot>) = events.into_iter().partition(is_reset);
        let family = Family::of_reset(&path.to_bytes(), &resets);
        let subtract = |mut counter: Place<'_>| counter.add(sum.saturating_neg());
        if sum != 0 && self.write_derived(family, &path, &version_of(additions), &subtract) {
            self.undoable(|_| Some(Inverse::Subtract { path, n: sum.saturating_neg() }));
            // This event depends on the garbage collection horizon, which the derived one does not.
            self.doc.editing().0.write_empty_event();
        }
    }
}
