//! [`List`]: the elements of a list, and the positions of those that were moved.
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
use crdt_core::dots::{Changes, Cx, DotStore, is_within};
use crdt_core::map::OrMap;
use crdt_core::register::LwwRegister;
use crdt_core::util::sorted::SortedSet;
use crdt_core::{Dot, Hlc, Span, VersionVector};
use smallvec::SmallVec;

use super::container::{Children, Container, decode_children};
use super::path::{ContainerType, Key, Name};
use crate::text::Text;
use move_index::MoveIndex;

/// The character that stands for an element in the text that orders a list.
pub(crate) const PLACEHOLDER: &str = "-";

/// The contents of a list's elements, and the slots of those that were moved.
#[derive(Clone, Debug, Default)]
pub(crate) struct List {
    items: Children,
    /// For each element that was ever moved: its slot.
    slots: OrMap<Dot, LwwRegister<Dot>>,
    /// Maps placeholders to moved elements; derived from the two fields above. An element without content was
    /// removed while another replica moved it, and is at no placeholder.
    index: MoveIndex,
}

impl PartialEq for List {
    fn eq(&self, other: &Self) -> bool {
        self.items == other.items && self.slots == other.slots
    }
}

/// The placeholders of a moved element, each with whether the element is at it.
type Slots = SmallVec<[(Dot, bool); 1]>;

impl List {
    pub(super) fn new(items: Children, slots: OrMap<Dot, LwwRegister<Dot>>) -> Self {
        let mut list = List { items, slots, index: MoveIndex::default() };
        let moved: Vec<Dot> = list.moved().collect();
        moved.into_iter().for_each(|element| list.settle(element, Slots::new()));
        list
    }

    pub(super) fn slots(&self) -> &OrMap<Dot, LwwRegister<Dot>> {
        &self.slots
    }

    /// What the elements hold.
    pub(crate) fn items(&self) -> &Children {
        &self.items
    }

    /// The contents of the elements, for changes that neither empty nor fill a moved element.
    pub(crate) fn items_mut(&mut self) -> &mut Children {
        &mut self.items
    }

    /// The element at a placeholder, if there is one.
    pub(crate) fn element(&self, placeholder: Dot) -> Option<Dot> {
        self.index.at(placeholder)
    }

    /// The placeholder where an element is.
    pub(crate) fn slot(&self, element: Dot) -> Dot {
        self.slots.get(&element).and_then(LwwRegister::get).copied().unwrap_or(element)
    }

    /// All placeholders of an element that may still be visible: its slot, and those of concurrent moves that lost.
    pub(crate) fn all_slots(&self, element: Dot) -> Vec<Dot> {
        let lost = self.slots.get(&element).into_iter().flat_map(LwwRegister::losers);
        lost.map(|(_, slot)| *slot).chain([self.slot(element)]).collect()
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

    /// The ids of all elements and slots that the list refers to. The document must have these events.
    pub(crate) fn placeholders(&self) -> impl Iterator<Item = Dot> + '_ {
        let elements = self.items.keys().filter_map(|key| key.item_name());
        let moved = self.slots.iter().flat_map(|(element, register)| {
            register.candidates().map(|(_, _, slot)| *slot).chain([*element])
        });
        elements.chain(moved)
    }

    /// Edits what an element holds.
    pub(crate) fn update<R>(
        &mut self,
        key: Key,
        cx: &mut Cx,
        edit: impl FnOnce(&mut Container, &mut Cx) -> R,
    ) -> R {
        match key.item_name() {
            Some(element) => self.settled_after(element, |list| list.items.update(key, cx, edit)),
            None => self.items.update(key, cx, edit),
        }
    }

    /// Writes where an element is.
    pub(crate) fn set_slot(&mut self, element: Dot, slot: Dot, cx: &mut Cx) {
        self.settled_after(element, |list| {
            list.slots.update(element, cx, |register, cx| register.set(slot, cx));
        });
    }

    /// Removes what an element holds, and its slot, by one event.
    pub(crate) fn clear_element(&mut self, element: Dot, cx: &mut Cx) {
        self.settled_after(element, |list| {
            let mut any = false;
            let name = Name::Item(element);
            let types: SmallVec<[ContainerType; 4]> = list.items.types_of(&name).collect();
            for ty in types.into_iter().filter(|ty| *ty != ContainerType::Deleted) {
                any |= list.items.update(Key::item(element, ty), cx, Container::end);
            }
            any |= list.slots.get(&element).is_some() && list.slots.update(element, cx, LwwRegister::end);
            if any {
                cx.event();
            }
        });
    }

    /// Whether an element has a tombstone.
    pub(crate) fn is_deleted(&self, element: Dot) -> bool {
        self.items.contains(&Key::item(element, ContainerType::Deleted))
    }

    fn has_content(&self, element: Dot) -> bool {
        self.items.types_of(&Name::Item(element)).any(|ty| ty != ContainerType::Deleted)
    }

    /// Whether one of these events has a live dot in the list.
    pub(super) fn holds_any(&self, events: &DotRanges) -> bool {
        self.items.holds_any(events) || !self.slots.keys_within(events).is_empty()
    }

    /// Drops the tombstones within `stable`, except those that hide an element. No concurrent move or edit can
    /// arrive any more.
    fn expire_tombstones(&mut self, stable: &VersionVector, cx: &mut Cx) {
        let hides = |element: Dot| self.moves(element).is_some() && self.has_content(element);
        let is_needless = |key: &Key| {
            key.ty == ContainerType::Deleted
                && self.items.peek(key).is_some_and(|tombstone| is_within(&*tombstone, stable))
                && !key.item_name().is_some_and(hides)
        };
        let needless: Vec<Key> = self.items.keys().filter(is_needless).collect();
        for key in needless {
            self.items.update(key, cx, Container::end);
        }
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

    /// The elements whose position may change in a join with `other`, which has seen the `ended` dots.
    fn unsettled_by(&self, other: &List, ended: &DotRanges) -> SortedSet<Dot> {
        if self.slots.is_empty() && other.slots.is_empty() {
            return SortedSet::new();
        }
        let mut moved = self.slots.keys_within(ended);
        moved.extend(other.moved());
        let held = self.items.keys_within(ended).into_iter();
        let held = held.chain(other.items.keys());
        moved.extend(held.filter_map(|key| key.item_name()));
        moved
    }

    /// The placeholders whose elements may change in that join.
    pub(crate) fn slots_changed_by(&self, other: &List, ended: &DotRanges) -> impl Iterator<Item = Dot> {
        let unsettled = self.unsettled_by(other, ended).into_iter();
        unsettled.flat_map(move |element| [self, other].map(|list| list.all_slots(element))).flatten()
    }

    /// Changes the content or slot of an element, and then updates the move index.
    fn settled_after<R>(&mut self, element: Dot, change: impl FnOnce(&mut Self) -> R) -> R {
        let before = self.stands(element);
        let result = change(self);
        self.settle(element, before);
        result
    }

    /// The placeholders of a moved element.
    fn stands(&self, element: Dot) -> Slots {
        let Some(register) = self.slots.get(&element) else { return Slots::new() };
        let exists = || self.has_content(element) && !self.is_deleted(element);
        let lost = register.losers().map(|(_, slot)| (*slot, false));
        lost.chain(register.get().map(|slot| (*slot, exists()))).collect()
    }

    /// Updates the move index for an element whose placeholders were `before`.
    fn settle(&mut self, element: Dot, before: Slots) {
        let now = self.stands(element);
        if now != before {
            before.into_iter().for_each(|(slot, _)| self.index.set(slot, element, None));
            now.into_iter().for_each(|(slot, stands)| self.index.set(slot, element, Some(stands)));
        }
    }
}

impl DotStore for List {
    fn is_bottom(&self) -> bool {
        self.items.is_bottom() && self.slots.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.items.for_each_dot(f);
        self.slots.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let unsettled = self.unsettled_by(other, &theirs.iter_ranges().collect());
        let before: Vec<(Dot, Slots)> =
            unsettled.into_iter().map(|element| (element, self.stands(element))).collect();
        self.items.join(ours, &other.items, theirs, changes);
        self.slots.join(ours, &other.slots, theirs, changes);
        before.into_iter().for_each(|(element, before)| self.settle(element, before));
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        List::new(self.items.part(wanted), self.slots.part(wanted))
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.index = MoveIndex::default();
        self.items.end(cx) | self.slots.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        let before: Vec<(Dot, Slots)> = self.moved().map(|element| (element, self.stands(element))).collect();
        self.items.expire(since, stable, cx);
        self.expire_tombstones(stable, cx);
        before.into_iter().for_each(|(element, before)| self.settle(element, before));
    }
}

impl Encode for List {
    fn encode(&self, w: &mut Writer) {
        self.items.encode(w);
        self.slots.encode(w);
    }
}

impl Decode for List {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(List::new(decode_children(Some(ContainerType::List), r)?, OrMap::decode(r)?))
    }
}

#[cfg(test)]
mod tests;
