//! Goes up and down a document as it is shown, which differs from how it is stored wherever a record is away.

use crdt_core::{Dot, Hlc};

use super::{Location, Record, Slot};
use crate::state::generation::Generation;
use crate::state::nodes::moves::Address;
use crate::state::nodes::{NodeIdx, Nodes};
use crate::state::path::{ContainerType, Key, Name, Path};

/// The records that have to do with a container, or with one that it stores.
#[derive(Debug, Default)]
pub(crate) struct RecordsBelow {
    /// Those that are shown there, and stored elsewhere.
    pub(crate) guests: Vec<NodeIdx>,
    /// Those that are stored there, and are away.
    pub(crate) absentees: Vec<NodeIdx>,
    /// Those that are back at their homes there.
    pub(crate) residents: Vec<NodeIdx>,
    /// The lists there with dormant records, which are not among the absentees.
    pub(in crate::state::nodes) with_dormant: Vec<NodeIdx>,
}

/// Single records.
impl Nodes {
    /// Whether an app has asked for moves in this document.
    #[inline]
    pub(crate) fn has_moves(&self) -> bool {
        self.links.is_some()
    }

    #[inline]
    fn record(&self, node: NodeIdx) -> Option<&Record> {
        Some(self.links.as_ref()?.records.get(&node)?)
    }

    /// All containers that have an entry, except the dormant ones.
    pub(crate) fn records(&self) -> Vec<NodeIdx> {
        self.links.iter().flat_map(|links| links.records.keys().copied()).collect()
    }

    /// The records whose places depend on the moves of others, such as those that would close a cycle.
    pub(crate) fn reverted_records(&self) -> Vec<NodeIdx> {
        self.links.iter().flat_map(|links| links.reverted.iter().copied()).collect()
    }

    /// Whether the latest move of a record is ignored, although its destination exists.
    pub(crate) fn has_yielded_to_cycle(&self, node: NodeIdx) -> bool {
        let first =
            self.record(node).filter(|record| record.chosen > 0).and_then(|record| record.choices.first());
        self.is_live_record(node) && first.is_some_and(|choice| self.is_usable(node, &choice.slot))
    }

    /// Whether a record has lost all its places, and is shown under a key only because that is vacant.
    pub(crate) fn has_taken_vacant_key(&self, node: NodeIdx) -> bool {
        self.record(node).is_some_and(|record| {
            matches!(record.resolved, Location::Slot(_)) && record.chosen >= record.choices.len()
        })
    }

    /// Whether such a record stands in for another, which has left the key by its latest move. An undo of that move needs
    /// the key back.
    pub(crate) fn is_stand_in(&self, node: NodeIdx) -> bool {
        let (Some(links), Some(record)) = (&self.links, self.record(node)) else { return false };
        let Location::Slot(slot) = &record.resolved else { return false };
        let has_left =
            |other: NodeIdx| links.records[&other].choices.get(1).is_some_and(|left| left.slot == *slot);
        self.has_taken_vacant_key(node) && links.reserved.at(slot.parent, &slot.name).any(has_left)
    }

    pub(crate) fn is_record(&self, node: NodeIdx) -> bool {
        self.record(node).is_some()
    }

    /// Whether a replica that knew of its moves has deleted a record.
    pub(crate) fn is_deleted_record(&self, node: NodeIdx) -> bool {
        self.record(node).is_some_and(Record::is_deleted)
    }

    pub(crate) fn is_lifted(&self, node: NodeIdx) -> bool {
        self.links.as_ref().is_some_and(|links| links.lifted.contains(&node))
    }

    pub(crate) fn lifted_records(&self) -> Vec<NodeIdx> {
        self.links.iter().flat_map(|links| links.lifted.iter().copied()).collect()
    }

    /// Where any container is shown.
    #[inline]
    pub(crate) fn location(&self, node: NodeIdx) -> &Location {
        self.record(node).map_or(&Location::Home, |record| &record.shown)
    }

    /// Where a record is, or would be if it were not lifted.
    pub(crate) fn resolved_location(&self, node: NodeIdx) -> &Location {
        self.record(node).map_or(&Location::Home, |record| &record.resolved)
    }

    #[inline]
    pub(crate) fn is_away(&self, node: NodeIdx) -> bool {
        self.has_moves() && *self.location(node) != Location::Home
    }

    /// Whether a container is a part of the [annex](Key::annex).
    pub(crate) fn is_annex(&self, node: NodeIdx) -> bool {
        self.key(node).name.generation() == Generation::UNREACHED
    }

    /// Where a container is stored.
    pub(crate) fn home_of(&self, node: NodeIdx) -> Slot {
        self.table.slot_of(node)
    }

    /// The slot that a location of a container stands for. In a list, its name is the placeholder.
    pub(crate) fn slot_of(&self, node: NodeIdx, location: &Location) -> Option<Slot> {
        match location {
            Location::Slot(slot) => Some(slot.clone()),
            Location::Nowhere => None,
            Location::Home => {
                let mut home = self.home_of(node);
                if let (Name::Item(element), Some(list)) = (&home.name, self.get(home.parent).moves()) {
                    home.name = Name::Item(list.own_slot(*element));
                }
                Some(home)
            }
        }
    }

    /// The stamp of the move that has brought a record to its slot, and the slot that it left unless that was its home.
    pub(crate) fn arrival_of(&self, node: NodeIdx) -> Option<(Hlc, Option<Slot>)> {
        let record = self.record(node)?;
        let [destination, origin] = record.choices.get(record.chosen..)?.first_chunk()?;
        let (is_destination, stamp, _) = destination.rank;
        let origin = Some(origin.slot.clone()).filter(|slot| *slot != self.home_of(node));
        is_destination.then_some((stamp, origin))
    }

    /// Where a record in the trash was, and the move that had brought it there unless that is its home.
    pub(crate) fn origin_of(&self, node: NodeIdx) -> (Slot, Option<Dot>) {
        // Each move gives two choices: its destination, and the place that it has left.
        let moves = self.record(node).map_or(&[][..], |record| &record.choices).chunks(2);
        let choices = moves.filter(|choices| !self.is_bin(choices[0].slot.parent)).flatten();
        let best =
            choices.clone().find(|choice| self.is_usable(node, &choice.slot)).or(choices.clone().next());
        best.map_or_else(|| (self.home_of(node), None), |choice| (choice.slot.clone(), Some(choice.rank.2)))
    }

    /// Whether a record has a move to the trash, even one that has lost against another move.
    #[cfg(feature = "serde")]
    pub(crate) fn has_deletion(&self, node: NodeIdx) -> bool {
        self.record(node).is_some_and(|record| record.choices.iter().any(|it| self.is_bin(it.slot.parent)))
    }

    /// The slots other than its home that a record may take.
    pub(crate) fn reserved_slots(&self, node: NodeIdx) -> Vec<Slot> {
        let home = self.home_of(node);
        let choices = self.record(node).into_iter().flat_map(|record| &record.choices);
        choices.map(|choice| choice.slot.clone()).filter(|slot| *slot != home).collect()
    }

    /// The address of a slot for a record.
    pub(crate) fn address_of(&self, record: NodeIdx, slot: &Slot) -> Address {
        let key = Key::new(slot.name.clone(), self.key(record).ty);
        Address(self.path(slot.parent).child(key))
    }

    /// No record that is shown is deeper than this.
    pub(crate) fn greatest_record_depth(&self) -> usize {
        self.links.as_ref().map_or(0, |links| links.greatest_depth)
    }
}

/// The way down.
impl Nodes {
    /// Whether a container shows other children than it stores.
    pub(crate) fn has_links_in(&self, parent: NodeIdx) -> bool {
        let Some(links) = &self.links else { return false };
        // The root stores the moves themselves.
        parent == NodeIdx::ROOT
            || links.guests.has_any_in(parent)
            || links.away.has_any_in(parent)
            || links.has_dormant_in(parent)
    }

    /// The guests of a container from a name on, in order.
    pub(crate) fn guests_from(&self, parent: NodeIdx, first: Name) -> impl Iterator<Item = (&Name, NodeIdx)> {
        let guests = self.links.as_ref().map(|links| links.guests.starting_at(parent, first));
        guests.into_iter().flatten().filter(move |(name, record)| self.guest(parent, name) == Some(*record))
    }

    /// The record that a container shows under a name, although it is stored elsewhere.
    pub(crate) fn guest(&self, parent: NodeIdx, name: &Name) -> Option<NodeIdx> {
        // Forged moves can give one slot to several records, and all replicas have to show the same one.
        self.links.as_ref()?.guests.at(parent, name).min_by(|a, b| self.table.compare(*a, *b))
    }

    /// Whether a record may take a name of a container as its slot.
    pub(crate) fn is_reserved(&self, parent: NodeIdx, name: &Name) -> bool {
        self.links.as_ref().is_some_and(|links| links.reserved.at(parent, name).next().is_some())
    }

    /// The records that may take a slot of a container, each with the name of that slot.
    pub(crate) fn reservations_in(&self, parent: NodeIdx) -> impl Iterator<Item = (&Name, NodeIdx)> {
        self.links.iter().flat_map(move |links| links.reserved.all_in(parent))
    }

    /// The records that are stored under a name, and are away.
    pub(crate) fn away_from(&self, parent: NodeIdx, name: &Name) -> impl Iterator<Item = NodeIdx> {
        self.links.iter().flat_map(move |links| links.away.at(parent, name))
    }

    /// The record that is away, and that the container with a name and a type is or belongs to.
    pub(crate) fn record_stored_at(
        &self,
        parent: NodeIdx,
        name: &Name,
        ty: ContainerType,
    ) -> Option<NodeIdx> {
        let record = self.away_from(parent, name).find(|record| self.key(*record).ty.includes(ty))?;
        // A register is the placeholder of a text only while it holds the empty string.
        let parent = self.get(parent);
        let is_plain_value = ty == ContainerType::Register
            && parent.contains(&Key::new(name.clone(), ty))
            && !parent.has_empty_string(name);
        (!is_plain_value).then_some(record)
    }

    /// Whether a node is a record that is away, or its marker, its placeholder or its marks.
    #[inline]
    pub(crate) fn has_left(&self, node: NodeIdx) -> bool {
        if !self.has_moves() {
            return false;
        }
        let node = self.table.node(node);
        self.record_stored_at(node.parent, &node.key.name, node.key.ty).is_some()
            || node.namesakes.is_empty() && self.is_dormant(node.parent, &node.key)
    }

    /// The records that are at their home under a name, including those that are empty or hidden by another value.
    pub(crate) fn residents_named(&self, parent: NodeIdx, name: &Name) -> Vec<NodeIdx> {
        let named = self.named(parent, self.start_of_name(parent, name), name);
        named.filter(|node| self.is_record(*node) && !self.is_away(*node)).collect()
    }

    /// The records below a container. It does not look inside those that are away.
    pub(crate) fn records_below(&self, top: NodeIdx) -> RecordsBelow {
        let mut found = RecordsBelow::default();
        let Some(links) = &self.links else { return found };
        let mut pending = vec![top];
        while let Some(parent) = pending.pop() {
            if links.has_dormant_in(parent) {
                found.with_dormant.push(parent);
            }
            found.guests.extend(links.guests.all_in(parent).map(|(_, record)| record));
            for child in self.get(parent).child_nodes().filter(|child| self.key(*child).ty.holds_texts()) {
                if self.is_away(child) {
                    found.absentees.push(child);
                    continue;
                }
                if self.is_record(child) {
                    found.residents.push(child);
                }
                pending.push(child);
            }
        }
        found
    }

    /// The number of the node at a path, if it has one. All containers with slots do, and all homes but dormant ones.
    pub(crate) fn number_at(&self, path: &Path) -> Option<NodeIdx> {
        self.number_of(self.root().descendant(path.keys())?)
    }

    /// The innermost record on a path that is away, and the number of keys that lead to it.
    pub(crate) fn record_on(&self, path: &Path) -> Option<(NodeIdx, usize)> {
        self.links.as_ref()?;
        let mut found = None;
        let mut parent = NodeIdx::ROOT;
        for (index, key) in path.keys().iter().enumerate() {
            if let Some(record) = self.record_stored_at(parent, &key.name, key.ty) {
                found = Some((record, index + 1));
            }
            let Some(child) = self.get(parent).child(key).and_then(|child| self.number_of(child)) else {
                break;
            };
            parent = child;
        }
        found
    }
}

/// The way up.
impl Nodes {
    /// The container that shows a node, and the node's name there; `None` for the root and for a record that is nowhere.
    pub(crate) fn shown_in(&self, node: NodeIdx) -> Option<Slot> {
        match self.location(node) {
            Location::Home => (node != NodeIdx::ROOT).then(|| self.home_of(node)),
            Location::Slot(slot) => {
                Some(Slot { parent: slot.parent, name: self.record(node)?.name_in(slot) })
            }
            Location::Nowhere => None,
        }
    }

    /// The id of a node, if it is shown as a list element or a tree node.
    pub(crate) fn shown_item(&self, node: NodeIdx) -> Option<Dot> {
        match self.location(node) {
            Location::Home => self.key(node).item_name(),
            Location::Slot(Slot { name: Name::Item(_), .. }) => Some(self.record(node)?.element),
            Location::Slot(_) | Location::Nowhere => None,
        }
    }

    /// A node and the containers that show it, up to the root or to a record that is nowhere.
    pub(crate) fn shown_upwards(&self, node: NodeIdx) -> impl Iterator<Item = NodeIdx> {
        std::iter::successors(Some(node), |node| match self.location(*node) {
            Location::Home => self.parent(*node),
            Location::Slot(slot) => Some(slot.parent),
            Location::Nowhere => None,
        })
    }

    /// The number of containers that show a node.
    pub(crate) fn shown_depth(&self, node: NodeIdx) -> usize {
        self.shown_upwards(node).count() - 1
    }

    /// Like [`upwards`](Self::upwards), but it stops before a record that is away.
    #[inline]
    pub(crate) fn upwards_in_record(&self, node: NodeIdx) -> impl Iterator<Item = (NodeIdx, NodeIdx)> {
        self.upwards(node).take_while(|(node, _)| !self.has_left(*node))
    }

    /// The innermost record that is away, and that is this node or stores it.
    pub(crate) fn record_around(&self, node: NodeIdx) -> Option<NodeIdx> {
        self.upwards(node).map(|(node, _)| node).find(|node| self.is_away(*node))
    }
}
