//! [`ListMut`]: inserts, moves and removes the elements of a list in a transaction.

use std::iter::once;

use crdt_core::dots::Cx;
use crdt_core::{Dot, Hlc, Span};

use super::{Destination, MapMut, Place, TextMut};
use crate::changes::recorder::Subject;
use crate::changes::undo::inverse::{ElementContent, Existence, Inverse, Write};
use crate::state::container::Container;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key, Name};
use crate::value::Scalar;

/// A run of elements ends at this many values, or bytes of values, because a transfer cannot be divided within one.
const MAX_RUN: usize = 1024;
const MAX_RUN_BYTES: usize = 64 << 10;

/// Where an element of a list goes in its order.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Spot {
    /// Before the placeholder at this position.
    At(usize),
    /// Where a placeholder was, with its left neighbour at that time.
    Again { slot: Dot, left: Option<Dot> },
}

/// A list under edit. Its elements are plain values, texts, maps and lists; each can be moved.
///
/// | A | B, concurrently | both |
/// |---|---|---|
/// | insert at a place | insert at that place | both are there; what one replica inserted stays together |
/// | move an element | move it elsewhere | it appears once, where the later stamp put it |
/// | remove an element | edit it, or below it | it is removed, and [what B wrote is reported](crate::Conflict) |
/// | remove an element | move it | it is removed, unless B also put something into its map or list |
/// | [delete](Self::delete) an element | edit it, move it, or both | it is removed, and what B wrote is reported |
/// | move an element | edit it, or below it | both take effect |
///
/// `O(log n)` for each edit; `O(log n · log g)` after `g` moves lost to concurrent ones. The order is that of a
/// [text](TextMut); moves follow Kleppmann, "Moving elements in list CRDTs", 2020.
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(1_000, |tx| {
///     let mut todo = tx.list("todo");
///     todo.push("milk");
///     todo.push_map().put("what", "bread");
///     todo.push("tea");
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
/// alice.transact(2_000, |tx| tx.list("todo").move_to(2, 0)); // tea first
/// bob.transact(2_000, |tx| tx.list("todo").map(1).unwrap().put("done", true));
/// alice.apply(&bob.delta_since(alice.version()))?;
/// assert_eq!(alice.value().to_string(), r#"{"todo":["tea","milk",{"done":true,"what":"bread"}]}"#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Debug)]
#[doc(alias = "List", alias = "MovableList")]
pub struct ListMut<'a>(pub(crate) Place<'a>);

impl ListMut<'_> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.list_view().list_len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Inserts a plain value before the element at `index`; past the end, appends it.
    pub fn insert(&mut self, index: usize, value: impl Into<Scalar>) {
        self.insert_at(Spot::At(self.position(index)), ElementContent::Plain(value.into()));
    }

    /// Appends a plain value.
    pub fn push(&mut self, value: impl Into<Scalar>) {
        self.insert(usize::MAX, value);
    }

    /// Inserts plain values before the element at `index`; past the end, appends them. This is several times as fast
    /// as inserting them one by one, and takes less memory.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.list("readings").push_all([1, 4]);
    ///     tx.list("readings").insert_all(1, [2, 3]);
    /// });
    /// assert_eq!(doc.to_string(), r#"{"readings":[1,2,3,4]}"#);
    /// ```
    pub fn insert_all(&mut self, index: usize, values: impl IntoIterator<Item: Into<Scalar>>) {
        self.insert_runs(index, &mut values.into_iter().map(Into::into));
    }

    /// Appends plain values, as [`insert_all`](Self::insert_all) does.
    pub fn push_all(&mut self, values: impl IntoIterator<Item: Into<Scalar>>) {
        self.insert_all(usize::MAX, values);
    }

    /// Inserts an empty map before the element at `index`; past the end, appends it.
    pub fn insert_map(&mut self, index: usize) -> MapMut<'_> {
        let element = self.insert_container(index, ContainerType::Map);
        MapMut(self.item(element, ContainerType::Map))
    }

    /// Appends an empty map.
    pub fn push_map(&mut self) -> MapMut<'_> {
        self.insert_map(usize::MAX)
    }

    /// Inserts an empty text before the element at `index`; past the end, appends it.
    pub fn insert_text(&mut self, index: usize) -> TextMut<'_> {
        let element = self.insert_container(index, ContainerType::Text);
        self.item(element, ContainerType::Text).into_text()
    }

    /// Appends an empty text.
    pub fn push_text(&mut self) -> TextMut<'_> {
        self.insert_text(usize::MAX)
    }

    /// Inserts an empty list before the element at `index`; past the end, appends it.
    pub fn insert_list(&mut self, index: usize) -> ListMut<'_> {
        let element = self.insert_container(index, ContainerType::List);
        ListMut(self.item(element, ContainerType::List))
    }

    /// Appends an empty list.
    pub fn push_list(&mut self) -> ListMut<'_> {
        self.insert_list(usize::MAX)
    }

    /// Replaces the plain value of the element at `index`. Returns whether there is such an element.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.list("days").push("Mnday");
    ///     assert!(tx.list("days").put(0, "Monday")); // the element stays, so a concurrent move still applies
    ///     assert!(!tx.list("days").put(7, "nowhere"));
    /// });
    /// assert_eq!(doc.get("/days/0"), Some("Monday".into()));
    /// ```
    pub fn put(&mut self, index: usize, value: impl Into<Scalar>) -> bool {
        let element = self.element(index);
        match element {
            // A record from elsewhere has no element here that could take the value.
            Some(element) if self.0.delete_guest(&Name::Item(element)) => self.insert(index, value),
            Some(element) => {
                self.0.child_replacing(Key::item(element, ContainerType::Register)).put(value.into())
            }
            None => {}
        }
        element.is_some()
    }

    /// The map that the element at `index` holds; `None` if there is no such element.
    pub fn map(&mut self, index: usize) -> Option<MapMut<'_>> {
        let element = self.element_for(index, ContainerType::Map)?;
        Some(MapMut(self.item(element, ContainerType::Map)))
    }

    /// The text that the element at `index` holds; `None` if there is no such element. If the element is a plain
    /// string, this call turns it into the text.
    pub fn text(&mut self, index: usize) -> Option<TextMut<'_>> {
        let element = self.element_for(index, ContainerType::Text)?;
        Some(self.item(element, ContainerType::Text).into_edited_text())
    }

    /// The list that the element at `index` holds; `None` if there is no such element.
    pub fn list(&mut self, index: usize) -> Option<ListMut<'_>> {
        let element = self.element_for(index, ContainerType::List)?;
        Some(ListMut(self.item(element, ContainerType::List)))
    }

    /// Removes the element at `index`, with everything below it. Returns whether there was one.
    pub fn remove(&mut self, index: usize) -> bool {
        let element = self.element(index);
        if let Some(element) = element {
            self.remove_element(element);
        }
        element.is_some()
    }

    /// Deletes the element at `index`. Returns whether there was one.
    ///
    /// After [`remove`](Self::remove), a map, list or text that others concurrently both move and edit comes back
    /// with only their edits. After `delete` it stays deleted. For that it leaves a tombstone of a few bytes until
    /// garbage collection, and programs that predate this method refuse a document with such a tombstone. A plain
    /// value is only removed, so one that is concurrently moved and replaced stays.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| {
    ///     tx.list("todo").push_map().put("what", "milk");
    ///     tx.list("todo").push_map().put("what", "tea");
    /// });
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// alice.transact(1, |tx| tx.list("todo").delete(0));
    /// bob.transact(2, |tx| {
    ///     tx.list("todo").map(0).unwrap().put("done", true); // concurrently
    ///     tx.list("todo").move_to(0, 1);
    /// });
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.value().to_string(), r#"{"todo":[{"what":"tea"}]}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn delete(&mut self, index: usize) -> bool {
        let Some(element) = self.element(index) else { return false };
        if self.0.view().shown(&Name::Item(element)).is_none_or(|key| key.ty.is_plain()) {
            self.remove_element(element);
        } else {
            self.delete_element(element);
        }
        true
    }

    /// Moves the element at `from` to the index `to`; past the end, to the end. Returns whether there was one.
    pub fn move_to(&mut self, from: usize, to: usize) -> bool {
        let Some(element) = self.element(from) else { return false };
        if let Some(guest) = self.0.nodes().guest(self.0.node, &Name::Item(element)) {
            if from != to {
                self.0.at_node(guest).lift();
                self.0.put_record(guest, Destination::Index(to));
            }
            return true;
        }
        // Counted without the element itself, which is still at its old place.
        let before = if to < from { to } else { to.saturating_add(1) };
        let pos = self.position(before);
        if from != to {
            self.move_element(element, Spot::At(pos));
        }
        true
    }

    /// The order and the moves, which are in the node of the list.
    #[inline]
    fn list_view(&self) -> View<'_> {
        View::of(self.0.node())
    }

    /// The position in the order of the element at an index. It may be past the end.
    #[inline]
    pub(super) fn position(&self, index: usize) -> usize {
        if self.0.node().moves().is_some() { self.list_view().position_at(index) } else { index }
    }

    pub(crate) fn element(&self, index: usize) -> Option<Dot> {
        self.list_view().element_at(index)
    }

    /// The element at an index, if it can hold a container of a type. A record from elsewhere has only its own type.
    pub(crate) fn element_for(&self, index: usize, ty: ContainerType) -> Option<Dot> {
        let element = self.element(index)?;
        let guest = self.0.nodes().guest(self.0.node, &Name::Item(element));
        guest.is_none_or(|guest| self.0.nodes().key(guest).ty == ty).then_some(element)
    }

    fn item(&mut self, element: Dot, ty: ContainerType) -> Place<'_> {
        self.0.child(Key::item(element, ty))
    }

    fn order(&mut self) -> TextMut<'_> {
        self.0.here().into_text()
    }

    /// Inserts an element. The first event writes its content and the second its placeholder, so that a delta
    /// never shows an element without content, wherever it is split.
    pub(crate) fn insert_at(&mut self, spot: Spot, holds: ElementContent) -> Dot {
        let element = self.0.state().next_event(2);
        self.fill_new(element.into(), |nodes, list, cx| write_content(nodes, (list, element), holds, cx));
        let at = self.order().put_placeholder(spot);
        debug_assert_eq!(at, element, "the id of an element is the event that inserts its placeholder");
        self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path(), element }));
        element
    }

    /// Inserts plain values in runs. All values of a run precede its placeholders, which are thus one text operation.
    fn insert_runs(&mut self, mut index: usize, values: &mut dyn Iterator<Item = Scalar>) {
        loop {
            let (mut run, mut bytes) = (Vec::new(), 0);
            while run.len() < MAX_RUN
                && bytes < MAX_RUN_BYTES
                && let Some(value) = values.next()
            {
                bytes += value.content_len();
                run.push(value);
            }
            if run.is_empty() {
                return;
            }
            let (len, pos) = (run.len(), self.position(index));
            let Dot { replica, seq: after } = self.0.state().next_event(len as u64);
            let elements = Span { replica, after, to: after + len as u64 };
            self.fill_new(elements, |nodes, list, cx| {
                for (element, value) in elements.dots().zip(run) {
                    nodes.add_element(list, element, value, cx);
                }
            });
            self.order().put_placeholders(pos, len);
            for element in elements.dots() {
                self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path(), element }));
            }
            index = index.saturating_add(len);
        }
    }

    /// Writes the first contents of new elements, with one event for each. The patch that inserts an element has its
    /// content, so nothing but the list is recorded.
    #[inline]
    fn fill_new(&mut self, elements: Span, fill: impl FnOnce(&mut Nodes, NodeIdx, &mut Cx)) {
        self.0.assert_room_for_children();
        if let Some((recorder, state)) = self.0.doc.recording() {
            recorder.new_placeholders(Subject::of(state, self.0.node), elements);
        }
        self.0.write(fill);
    }

    /// Writes the first content of an element that is brought back.
    fn fill(&mut self, element: Dot, holds: ElementContent) {
        match holds {
            ElementContent::Plain(value) => self.item(element, ContainerType::Register).put_unrecorded(value),
            ElementContent::Container(kind) => self.item(element, ContainerType::Present).hold(kind),
        }
    }

    /// Brings back a removed element under its own id, and returns its new placeholder.
    ///
    /// To other replicas this is a move. Concurrent edits of the element therefore show again, and an element that
    /// several replicas bring back appears once.
    pub(crate) fn revive(&mut self, element: Dot, spot: Spot, holds: ElementContent) -> Dot {
        if let ElementContent::Container(kind) = holds {
            self.0.at_key(Key::item(element, kind)).forget_moves();
        }
        let slots = self.list_view().slots_of(element);
        self.0.touch_list(slots.iter().copied());
        slots.into_iter().for_each(|slot| self.delete_placeholder(slot));
        self.item(element, ContainerType::Deleted).write(Nodes::clear);
        // A concurrent write of a plain element wins, whether it is here already or arrives later.
        if self.item(element, ContainerType::Register).container().is_none() {
            ListMut(Place { stamp: Hlc::ZERO, ..self.0.here() }).fill(element, holds);
        } else if let ElementContent::Plain(value) = holds {
            // That write may yet be removed, and the element must not be empty then.
            let old = Write { event: element, stamp: Hlc::ZERO, value };
            self.item(element, ContainerType::Register).revert_overwrite(Some(old), None, &[]);
        }
        // The slot precedes its placeholder, so that a delta cannot be split between them.
        let slot = self.0.state().next_event(2);
        self.0.touch_list(once(slot));
        self.set_slot(element, slot);
        self.order().put_placeholder(spot);
        self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path(), element }));
        slot
    }

    pub(crate) fn insert_container(&mut self, index: usize, kind: ContainerType) -> Dot {
        if self.0.nodes().has_moves() {
            self.0.pin_initial_records();
        }
        if let Some(element) = self.0.insert_stored_apart(index, kind) {
            return element;
        }
        self.insert_at(Spot::At(self.position(index)), ElementContent::Container(kind))
    }

    /// Whether an element is in the list.
    pub(crate) fn has(&self, element: Dot) -> bool {
        self.list_view().index_of(element).is_some()
    }

    /// Removes an element, and leaves a tombstone.
    pub(super) fn delete_element(&mut self, element: Dot) {
        if self.0.evict(&Name::Item(element)) {
            return;
        }
        self.0.undoable(|place| {
            let list = place.path();
            let tombstone = list.child(Key::item(element, ContainerType::Deleted));
            let restore = Inverse::restore_element(place.state(), &list, element)?;
            Some(Inverse::All(vec![restore, Existence::ElementRestored.at(tombstone)]))
        });
        self.delete_placeholders(element);
        self.item(element, ContainerType::Deleted).mutate(Container::mark);
        self.clear_element(element);
    }

    pub(crate) fn remove_element(&mut self, element: Dot) {
        if self.0.evict(&Name::Item(element)) {
            return;
        }
        self.0.undoable(|place| Inverse::restore_element(place.state(), &place.path(), element));
        self.delete_placeholders(element);
        self.clear_element(element);
        // What is left belongs to records that were moved out. With that, a concurrent move would bring the element back.
        if self.0.nodes().has_moves() && !self.0.node().types_of(&Name::Item(element)).is_empty() {
            self.item(element, ContainerType::Deleted).mutate(Container::mark);
        }
    }

    pub(super) fn delete_placeholders(&mut self, element: Dot) {
        let slots = self.list_view().slots_of(element);
        self.0.touch_list(slots.iter().copied());
        for slot in slots {
            self.delete_placeholder(slot);
        }
    }

    fn clear_element(&mut self, element: Dot) {
        let name = Name::Item(element);
        for key in self.0.view().keys_named(&name).filter(|key| key.ty.holds_texts()) {
            self.0.at_key(key).clear_texts();
        }
        self.0.write(|nodes, list, cx| nodes.clear_element(list, element, cx));
    }

    /// Returns the element's new placeholder.
    pub(crate) fn move_element(&mut self, element: Dot, spot: Spot) -> Dot {
        if let Some(guest) = self.0.nodes().guest(self.0.node, &Name::Item(element)) {
            self.0.at_node(guest).lift();
            self.0.put_record(guest, Destination::Spot(spot));
            return self.list_view().moves().map_or(element, |moves| moves.slot(element));
        }
        let old = self.0.node().moves().map_or(element, |moves| moves.slot(element));
        let slots = self.list_view().slots_of(element);
        let new = self.0.state().next_event(1);
        self.0.touch_list(slots.iter().copied().chain([new]));
        self.0.undoable(|place| {
            let (list, slot) = (place.path(), old);
            Some(Inverse::MoveBack { left: place.state().left_of(&list, slot), list, element, slot })
        });
        let slot = self.order().put_placeholder(spot);
        slots.into_iter().for_each(|old| self.delete_placeholder(old));
        self.set_slot(element, slot);
        slot
    }

    fn set_slot(&mut self, element: Dot, slot: Dot) {
        self.0.write(|nodes, list, cx| nodes.set_slot(list, element, slot, cx));
    }

    pub(super) fn delete_placeholder(&mut self, slot: Dot) {
        let list = self.0.node;
        let mut order = self.order();
        if let Some(pos) = order.position_of(slot) {
            order.delete_unrecorded(pos..pos + 1);
            self.0.nodes_mut().note_deleted_placeholders(list, slot.into());
        }
    }
}

/// Writes the first content of a new element of a list, with one event.
#[inline]
fn write_content(nodes: &mut Nodes, (list, element): (NodeIdx, Dot), holds: ElementContent, cx: &mut Cx) {
    match holds {
        ElementContent::Plain(value) => nodes.add_element(list, element, value, cx),
        ElementContent::Container(kind) => {
            let marker = nodes.child(list, Key::item(element, ContainerType::Present));
            nodes.edit(marker, cx, |marker, cx| marker.hold(kind, cx));
        }
    }
}

impl Place<'_> {
    /// Writes the marker that says which kind of container a list element holds.
    pub(super) fn hold(&mut self, kind: ContainerType) {
        self.mutate(|marker, cx| marker.hold(kind, cx));
    }
}
