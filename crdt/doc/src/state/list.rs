//! [`List`]: the positions of the elements of a list that were moved. What the elements hold is in their own nodes.
//!
//! The order of a list is a [`Text`] with one placeholder character for each element, so lists and texts
//! share one sequence CRDT. The permanent id of an element is the event that inserted its first placeholder.
//!
//! Plain values that are inserted together have consecutive placeholders, which the text keeps as one run.
//!
//! A move (Kleppmann, "Moving elements in list CRDTs", 2020) inserts a new placeholder at the destination,
//! deletes the old one, and writes the new one to a register, the element's *slot*. Of concurrent moves the
//! later timestamp wins, so an element never appears twice.
//!
//! A removed element that is moved concurrently has a placeholder again, and returns if it has any content. A
//! deleted element has a tombstone among its contents, which prevents that.

pub(crate) mod move_index;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::internal::sorted::SortedSet;
use crdt_core::map::OrMap;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc, ReplicaId, Span};
use smallvec::SmallVec;

use crate::text::Text;
use move_index::MoveIndex;

/// The character that stands for an element in the text that orders a list.
pub(crate) const PLACEHOLDER: &str = "-";

/// The slots of the elements of a list that were moved.
#[derive(Clone, Debug, Default)]
pub(crate) struct List {
    /// For each element that was ever moved: its slot.
    slots: OrMap<Dot, LwwRegister<Dot>>,
    /// Maps placeholders to moved elements. Whoever changes a slot, or whether a moved element has content, must
    /// [settle](Self::settle) that element.
    index: MoveIndex,
    /// The [records](super::nodes::moves) from elsewhere that the list shows, each with its placeholder.
    guests: SortedSet<(Dot, Dot)>,
    /// The elements that are stored here and shown elsewhere. Like `guests`, it is derived from the document's moves.
    away: SortedSet<Dot>,
}

impl PartialEq for List {
    fn eq(&self, other: &Self) -> bool {
        self.slots == other.slots
    }
}

impl List {
    /// The element at a placeholder, if there is one.
    pub(crate) fn element(&self, placeholder: Dot) -> Option<Dot> {
        self.index.at(placeholder)
    }

    /// The placeholder where an element is.
    pub(crate) fn slot(&self, element: Dot) -> Dot {
        match self.guests.range((element, Dot::new(ReplicaId::MIN, 0))..).next() {
            Some((guest, placeholder)) if *guest == element => *placeholder,
            _ => self.own_slot(element),
        }
    }

    /// The placeholder that an element has while it is not away.
    pub(crate) fn own_slot(&self, element: Dot) -> Dot {
        self.slots.get(&element).and_then(LwwRegister::get).copied().unwrap_or(element)
    }

    /// All placeholders of an element that may still be visible: its slot, and those of concurrent moves that lost.
    pub(crate) fn all_slots(&self, element: Dot) -> Vec<Dot> {
        let lost = self.slots.get(&element).into_iter().flat_map(LwwRegister::losers);
        lost.map(|(_, slot)| *slot).chain([self.own_slot(element)]).collect()
    }

    /// The number of elements.
    pub(crate) fn len(&self, order: &Text) -> usize {
        self.index.len(order)
    }

    /// The position in `order` of the element at `index`; past the end, the end. `O(log n · log g)` with `g`
    /// placeholders without an element.
    pub(crate) fn position(&self, order: &Text, index: usize) -> usize {
        self.index.position(order, index)
    }

    /// How many elements precede an element, and whether it is there itself; `None` if it never was. Costs the same
    /// as [`position`](Self::position).
    pub(crate) fn place(&self, order: &Text, element: Dot) -> Option<(usize, bool)> {
        let slot = self.slot(element);
        let (pos, visible) = order.place_of(slot)?;
        let here = visible && self.element(slot) == Some(element);
        Some((self.index.before(order, pos), here))
    }

    /// How many elements precede a position in `order`.
    pub(crate) fn before(&self, order: &Text, pos: usize) -> usize {
        self.index.before(order, pos)
    }

    /// The elements in order.
    pub(crate) fn elements<'a>(&'a self, order: &'a Text) -> impl Iterator<Item = Dot> + 'a {
        order.dots().filter_map(|placeholder| self.element(placeholder))
    }

    /// Records that placeholders were deleted in the order.
    pub(crate) fn deleted(&mut self, span: Span) {
        self.index.deleted(span);
    }

    /// The ids of all elements and slots that the moves refer to. The document must have these events.
    pub(crate) fn placeholders(&self) -> impl Iterator<Item = Dot> + '_ {
        self.slots
            .iter()
            .flat_map(|(element, register)| register.candidates().map(|(_, _, slot)| *slot).chain([*element]))
    }

    /// Writes where an element is.
    pub(super) fn set_slot(&mut self, element: Dot, slot: Dot, cx: &mut Cx) {
        self.slots.update(element, cx, |register, cx| register.set(slot, cx));
    }

    /// Ends the slot of an element without an event, and returns whether it had one.
    pub(super) fn end_slot(&mut self, element: Dot, cx: &mut Cx) -> bool {
        self.slots.update(element, cx, LwwRegister::end)
    }

    /// The elements that these events have moved.
    pub(crate) fn moved_by(&self, events: &DotRanges) -> impl Iterator<Item = Dot> + use<> {
        self.slots.keys_within(events).into_iter()
    }

    /// The elements that were moved.
    pub(crate) fn moved(&self) -> impl Iterator<Item = Dot> + '_ {
        self.slots.iter().map(|(element, _)| *element)
    }

    /// Where an element was moved to, if it was moved.
    pub(crate) fn moves(&self, element: Dot) -> Option<&LwwRegister<Dot>> {
        self.slots.get(&element)
    }

    /// Calls `f` with the event and the stamp of each move.
    pub(crate) fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        self.slots.iter().for_each(|(_, register)| register.each_stamp(f));
    }

    /// How many elements precede a placeholder.
    pub(crate) fn index_of(&self, order: &Text, slot: Dot) -> Option<usize> {
        Some(self.before(order, order.place_of(slot)?.0))
    }

    /// The placeholders to which an element was moved, with the winner last. There are none if it was not moved.
    pub(super) fn moved_to(&self, element: Dot) -> SmallVec<Dot, 1> {
        let Some(register) = self.slots.get(&element) else { return SmallVec::new() };
        register.losers().map(|(_, slot)| slot).chain(register.get()).copied().collect()
    }

    /// Updates the move index for an element that had been [moved to](Self::moved_to) `before`. An element that does not
    /// exist was removed while another replica moved it, and is at no placeholder.
    pub(super) fn settle(&mut self, element: Dot, before: &[Dot], exists: bool) {
        let now = self.moved_to(element);
        for slot in before.iter().filter(|slot| !now.contains(slot)) {
            self.index.set(*slot, element, None);
        }
        for slot in &now {
            let stands = exists && now.last() == Some(slot) && !self.away.contains(&element);
            self.index.set(*slot, element, Some(stands));
        }
    }

    /// [Settles](Self::settle) all elements of a list that has just been decoded.
    pub(super) fn settle_all(&mut self, exists: impl Fn(Dot) -> bool) {
        let mut all = Vec::new();
        for (element, register) in self.slots.iter() {
            let winner = register.get().filter(|_| exists(*element));
            for slot in register.losers().map(|(_, slot)| slot).chain(register.get()) {
                all.push(((*slot, *element), winner == Some(slot)));
            }
        }
        self.index = MoveIndex::new(all);
    }

    /// Hides an element that is shown elsewhere, or shows it again. The caller must [settle](Self::settle) it.
    pub(super) fn set_away(&mut self, element: Dot, is_away: bool) {
        if is_away {
            self.away.insert(element);
        } else {
            self.away.remove(&element);
        }
        self.index.set(element, element, is_away.then_some(false));
    }

    /// Adds a record from elsewhere, or removes it. The caller must [settle](Self::settle_guest) it.
    pub(super) fn set_guest(&mut self, element: Dot, placeholder: Dot, is_here: bool) {
        if is_here {
            self.guests.insert((element, placeholder));
        } else {
            self.guests.remove(&(element, placeholder));
        }
    }

    /// Updates the move index for a placeholder that a record from elsewhere has, has had or may take.
    pub(super) fn settle_guest(&mut self, element: Dot, placeholder: Dot, is_reserved: bool) {
        let stands = self.guests.contains(&(element, placeholder));
        self.index.set(placeholder, element, (stands || is_reserved).then_some(stands));
    }
}

impl DotStore for List {
    fn is_bottom(&self) -> bool {
        self.slots.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.slots.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.slots.join(ours, &other.slots, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        List { slots: self.slots.part(wanted), ..List::default() }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        for (element, register) in self.slots.iter() {
            for (.., slot) in register.candidates() {
                self.index.set(*slot, *element, None);
            }
        }
        self.slots.end(cx)
    }
}

impl Encode for List {
    fn encode(&self, w: &mut Writer) {
        self.slots.encode(w);
    }
}

impl Decode for List {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(List { slots: OrMap::decode(r)?, ..List::default() })
    }
}

#[cfg(test)]
mod tests;
