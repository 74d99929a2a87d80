//! [`ListMut`]: inserts, moves and removes the elements of a list in a transaction.

use std::iter::once;

use crdt_core::dots::DotStore;
use crdt_core::{Dot, Hlc, Span};

use super::{MapMut, Place, TextMut};
use crate::state::container::Container;
use crate::state::list::List;
use crate::state::path::{ContainerType, Key, Name};
use crate::text::Text;
use crate::undo::inverse::{ElementContent, Existence, Inverse};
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
        self.view(|list, order| list.len(order))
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
        if let Some(element) = element {
            self.0.child_replacing(Key::item(element, ContainerType::Register)).put(value.into());
        }
        element.is_some()
    }

    /// The map that the element at `index` holds; `None` if there is no such element.
    pub fn map(&mut self, index: usize) -> Option<MapMut<'_>> {
        let element = self.element(index)?;
        Some(MapMut(self.item(element, ContainerType::Map)))
    }

    /// The text that the element at `index` holds; `None` if there is no such element. If the element is a plain
    /// string, this call turns it into the text.
    pub fn text(&mut self, index: usize) -> Option<TextMut<'_>> {
        let element = self.element(index)?;
        Some(self.item(element, ContainerType::Text).into_edited_text())
    }

    /// The list that the element at `index` holds; `None` if there is no such element.
    pub fn list(&mut self, index: usize) -> Option<ListMut<'_>> {
        let element = self.element(index)?;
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
        if self.0.state().shown(&self.0.path, &Name::Item(element)).is_none_or(|key| key.ty.is_plain()) {
            self.remove_element(element);
        } else {
            self.delete_element(element);
        }
        true
    }

    /// Moves the element at `from` to the index `to`; past the end, to the end. Returns whether there was one.
    pub fn move_to(&mut self, from: usize, to: usize) -> bool {
        let Some(element) = self.element(from) else { return false };
        // Counted without the element itself, which is still at its old place.
        let before = if to < from { to } else { to.saturating_add(1) };
        let pos = self.position(before);
        if from != to {
            self.move_element(element, Spot::At(pos));
        }
        true
    }

    fn view<R>(&self, read: impl FnOnce(&List, &Text) -> R) -> R {
        let (mut nothing, mut no_text) = (None, None);
        let list =
            self.0.container().and_then(Container::list).unwrap_or_else(|| nothing.insert(List::default()));
        read(
            list,
            self.0.state().texts().get(&self.0.path).unwrap_or_else(|| no_text.insert(Text::default())),
        )
    }

    fn position(&self, index: usize) -> usize {
        self.view(|list, order| list.position(order, index))
    }

    pub(crate) fn element(&self, index: usize) -> Option<Dot> {
        self.view(|list, order| list.element(order.dot_at(list.position(order, index))?))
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
        self.fill_new(element.into(), &mut once(holds));
        let at = self.order().put_placeholder(spot);
        debug_assert_eq!(at, element, "the id of an element is the event that inserts its placeholder");
        self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path.clone(), element }));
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
            self.fill_new(elements, &mut run.into_iter().map(ElementContent::Plain));
            self.order().put_placeholders(pos, len);
            for element in elements.dots() {
                self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path.clone(), element }));
            }
            index = index.saturating_add(len);
        }
    }

    /// Writes the first contents of new elements, with one event for each. The patch that inserts an element has its
    /// content, so nothing but the list is recorded.
    fn fill_new(&mut self, elements: Span, contents: &mut dyn Iterator<Item = ElementContent>) {
        self.0.assert_room_for_children();
        self.0.touch_list(elements.dots());
        self.0.mutate(|container, cx| {
            let Container::List(list) = container else { return };
            for (element, holds) in elements.dots().zip(contents) {
                let ty = match holds {
                    ElementContent::Plain(_) => ContainerType::Register,
                    ElementContent::Container(_) => ContainerType::Present,
                };
                list.items_mut().update(Key::item(element, ty), cx, |new, cx| {
                    match (new.or_init(ty), holds) {
                        (Container::Register(register), ElementContent::Plain(value)) => {
                            register.set(value, cx)
                        }
                        (Container::Present(marker), ElementContent::Container(kind)) => {
                            marker.set(kind as u64, cx)
                        }
                        _ => {}
                    }
                });
            }
        });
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
        let slots = self.view(|list, _| list.all_slots(element));
        self.0.touch_list(slots.iter().copied());
        slots.into_iter().for_each(|slot| self.delete_placeholder(slot));
        self.item(element, ContainerType::Deleted).mutate(|tombstone, cx| tombstone.clear(cx));
        // A concurrent write of a plain element wins, whether it is here already or arrives later.
        if self.item(element, ContainerType::Register).container().is_none() {
            ListMut(Place { stamp: Hlc::ZERO, ..self.0.here() }).fill(element, holds);
        }
        // The slot precedes its placeholder, so that a delta cannot be split between them.
        let slot = self.0.state().next_event(2);
        self.0.touch_list(once(slot));
        self.set_slot(element, slot);
        self.order().put_placeholder(spot);
        self.0.undoable(|place| Some(Inverse::RemoveElement { list: place.path.clone(), element }));
        slot
    }

    pub(crate) fn insert_container(&mut self, index: usize, kind: ContainerType) -> Dot {
        self.insert_at(Spot::At(self.position(index)), ElementContent::Container(kind))
    }

    /// Whether an element is in the list.
    pub(crate) fn has(&self, element: Dot) -> bool {
        self.view(|list, order| list.place(order, element).is_some_and(|(_, here)| here))
    }

    /// Removes an element, and leaves a tombstone.
    pub(super) fn delete_element(&mut self, element: Dot) {
        let tombstone = self.0.path.child(Key::item(element, ContainerType::Deleted));
        self.0.undoable(|place| {
            let restore = Inverse::restore_element(place.state(), &place.path, element)?;
            Some(Inverse::All(vec![restore, Existence::ElementRestored.at(tombstone)]))
        });
        self.delete_placeholders(element);
        self.item(element, ContainerType::Deleted).mutate(Container::mark);
        self.clear_element(element);
    }

    pub(crate) fn remove_element(&mut self, element: Dot) {
        self.0.undoable(|place| Inverse::restore_element(place.state(), &place.path, element));
        self.delete_placeholders(element);
        self.clear_element(element);
    }

    fn delete_placeholders(&mut self, element: Dot) {
        let slots = self.view(|list, _| list.all_slots(element));
        self.0.touch_list(slots.iter().copied());
        for slot in slots {
            self.delete_placeholder(slot);
        }
    }

    fn clear_element(&mut self, element: Dot) {
        for key in self
            .0
            .state()
            .keys_named(&self.0.path, &Name::Item(element))
            .filter(|key| key.ty.nests() || key.is_text())
        {
            let below = self.0.path.child(key);
            self.0.clear_texts(&below);
        }
        self.0.here().mutate(|container, cx| {
            if let Container::List(list) = container {
                list.clear_element(element, cx);
            }
        });
    }

    pub(crate) fn move_element(&mut self, element: Dot, spot: Spot) {
        let (old, slots) = self.view(|list, _| (list.slot(element), list.all_slots(element)));
        let new = self.0.state().next_event(1);
        self.0.touch_list(slots.iter().copied().chain([new]));
        self.0.undoable(|place| {
            let (list, slot) = (place.path.clone(), old);
            Some(Inverse::MoveBack { left: place.state().left_of(&list, slot), list, element, slot })
        });
        let slot = self.order().put_placeholder(spot);
        slots.into_iter().for_each(|old| self.delete_placeholder(old));
        self.set_slot(element, slot);
    }

    fn set_slot(&mut self, element: Dot, slot: Dot) {
        self.0.here().mutate(|container, cx| {
            if let Container::List(list) = container {
                list.set_slot(element, slot, cx);
            }
        });
    }

    pub(super) fn delete_placeholder(&mut self, slot: Dot) {
        let mut order = self.order();
        if let Some((pos, true)) = order.text.place_of(slot) {
            order.delete_unrecorded(pos..pos + 1);
            let span = Span::from(slot);
            let (state, _) = self.0.doc.editing();
            if let Some(list) = state.list_mut(&self.0.path) {
                list.deleted(span);
            }
        }
    }
}

impl Place<'_> {
    /// Writes the marker that says which kind of container a list element holds.
    pub(super) fn hold(&mut self, kind: ContainerType) {
        self.mutate(|container, cx| {
            if let Container::Present(present) = container {
                present.set(kind as u64, cx);
            }
        });
    }
}
