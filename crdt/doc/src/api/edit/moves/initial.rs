//! Writes the placements of [initial records](crate::state::initial::homes).

#[cfg(feature = "serde")]
use crdt_core::Hlc;

use crate::api::edit::Place;
#[cfg(feature = "serde")]
use crate::api::edit::Spot;
use crate::graph::derived::{Family, Purpose};
use crate::state::initial::homes::PINNED;
use crate::state::initial::records::family_of_placements;
use crate::state::nodes::NodeIdx;
#[cfg(feature = "serde")]
use crate::state::nodes::Slot;
#[cfg(feature = "serde")]
use crate::state::path::{Name, Path};

impl Place<'_> {
    /// Gives the initial record with a home a new placeholder in this list.
    #[cfg(feature = "serde")]
    pub(crate) fn place_initial_record(&mut self, home: &Path, spot: Spot, stamp: Hlc) {
        self.at(home).release_slots(&[]);
        let to = Slot { parent: self.node, name: Name::Item(self.state().next_event(2)) };
        Place { stamp, ..self.at(home) }.write_placement(&to, None);
        self.here().into_text().put_placeholder(spot);
        self.settle_links();
    }

    /// Keeps the initial records of this list at their placeholders, because a user puts something among them. Those of
    /// another release would all lie on one side of it.
    pub(in crate::api::edit) fn pin_initial_records(&mut self) {
        for record in self.unpinned_records() {
            let mut record = Place { stamp: PINNED, ..self.at_node(record) };
            let Some(slot) = record.resolved_slot() else { continue };
            record.release_slots(&[Some(&slot)]);
            record.write_placement(&slot, None);
            record.settle_links();
        }
    }

    fn unpinned_records(&self) -> Vec<NodeIdx> {
        let nodes = self.nodes();
        if !nodes.has_links_in(self.node) || !self.has_initial_placements() {
            return Vec::new();
        }
        let is_unpinned = |record: &NodeIdx| {
            nodes.is_initial_record(*record)
                && nodes.shown_in(*record).is_some_and(|slot| slot.parent == self.node)
                && nodes.arrival_of(*record).is_some_and(|(stamp, _)| stamp < PINNED)
        };
        nodes.reservations_in(self.node).map(|(_, record)| record).filter(is_unpinned).collect()
    }

    fn has_initial_placements(&self) -> bool {
        let mut authors = Purpose::Initial.ids_in(self.state().version()).peekable();
        let family = authors.peek().map(|_| family_of_placements(&self.path()));
        authors.any(|author| Family::of(author, Purpose::Initial) == family)
    }
}
