//! Transactions: [`Tx`], and the plumbing that the editing handles share.
//!
//! Each handle wraps a [`Place`], which is a node of a mutably borrowed document. Every change to a container
//! goes through [`Edit::write`], which adds its events to the graph, logs its removals and informs the
//! recorder.
//!
//! | file | handles |
//! |---|---|
//! | `map.rs` | `MapMut`, and those of counters, sets, flags, max and min registers and logs |
//! | `list.rs` | `ListMut` |
//! | `tree.rs` | `TreeMut` |
//! | `text.rs` | `TextMut` |
//! | `marks.rs` | the rich-text methods of `TextMut` |
//! | `anchored.rs` | the edits at exact places among deleted characters that blocks need |
//! | `existence.rs` | what `delete`, a replacement and the `create_` methods write |
//! | `moves.rs`, `moves/` | the moves to other lists and keys, and how other edits treat the moved records |
//! | `conversion.rs` | how a text, counter, flag or set continues from a plain value |
//! | `derived.rs` | how events that several replicas share join a transaction |
//! | `withdrawal.rs` | how initial content gives way to other content |
//! | `reset.rs` | what resetting a counter writes |
//! | `restored.rs` | how an undo restores a text or counter of a deleted record |
//! | `revert.rs` | what an undo writes in a container that others may have edited too |
//! | `unused.rs` | the shortcuts for keys that were never used |
//! | `numbered.rs` | how the bindings of other languages open a container by the number of its node |
//! | `getters.rs` | the methods that read through `Tx` and the handles |
//! | `chain.rs` | the `into_` methods, which consume a handle |

#[cfg(feature = "json")]
mod anchored;
mod chain;
mod conversion;
mod derived;
mod existence;
mod getters;
mod list;
mod map;
mod marks;
pub(crate) mod moves;
mod numbered;
mod reset;
mod restored;
mod revert;
mod text;
mod tree;
mod unused;
#[cfg(feature = "serde")]
mod withdrawal;

use std::ops::{Deref, DerefMut};

use crdt_core::dots::Cx;
use crdt_core::{Dot, Hlc};

use super::doc::Doc;
use crate::changes::recorder::{Recorder, Subject};
use crate::changes::undo::inverse::{Inverse, Write};
use crate::state::State;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::leaf::LeafWrite;
use crate::state::nodes::{Bounds, NodeIdx, NodeRef, Nodes, View};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Scalar;

pub(crate) use existence::Restored;
pub use list::ListMut;
pub(crate) use list::Spot;
pub use map::{CounterMut, ExtremeMut, FlagMut, LogMut, MapMut, SetMut};
pub(crate) use marks::Priority;
pub use marks::RichTextError;
pub(crate) use moves::Destination;
pub use text::TextMut;
pub use tree::TreeMut;

/// An open transaction of a [`Doc`]; see [`Doc::transact`]. It is the map of the document's roots: it has all methods
/// of [`MapMut`], and can be passed wherever a `&mut MapMut` is expected. Reading through it, as with
/// [`get`](Self::get), shows the edits that it has made so far.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(1_000, |tx| {
///     tx.text("note").insert(0, "helo");
///     tx.text("note").replace(3..4, "lo");
///     tx.put("title", "greeting"); // the later write wins
///     tx.offer("colour", "red"); // concurrent writes all stay
///     tx.counter("votes").add(2);
///     tx.set("tags").insert("draft");
///     tx.set("tags").remove("draft");
///     tx.flag("done").enable();
///     tx.map("people").map("ada").put("born", 1815);
///     tx.map("people").remove("bob"); // not there: no event
///     tx.list("days").push("Monday");
///     tx.max("best").set(7); // keeps the greatest number; `min` the least
///     tx.dw_flag("open").enable(); // a concurrent disabling wins
///     tx.rw_set("admins").insert("ada"); // a concurrent removal wins
///     tx.log("events").append("opened"); // ordered by time
/// });
/// let json = r#"{"admins":["ada"],"best":7,"colour":["red"],"days":["Monday"],"done":true,"events":["opened"],"note":"hello","open":true,"people":{"ada":{"born":1815}},"title":"greeting","votes":2}"#;
/// assert_eq!(doc.value().to_string(), json);
/// ```
#[derive(Debug)]
pub struct Tx<'a>(MapMut<'a>);

impl<'a> Tx<'a> {
    pub(crate) fn new(doc: &'a mut Doc, stamp: Hlc) -> Self {
        Tx(MapMut(Place { doc, stamp, node: NodeIdx::ROOT }))
    }

    /// The text at a root.
    #[inline]
    pub fn text(&mut self, root: &str) -> TextMut<'_> {
        let root_map = &mut self.0.0;
        // Every keystroke comes here, and usually goes to the same text as the one before it.
        if !root_map.node().has_generations()
            && !root_map.nodes().has_moves()
            && let Some(node) = root_map.nodes_mut().typed_root(root)
        {
            return self.0.0.at_node(node).into_text();
        }
        self.0.text(root)
    }

    /// The place of an earlier edit, which follows keys that were deleted and restored since.
    pub(crate) fn place(&mut self, path: &Path) -> Place<'_> {
        let root_map = &mut self.0.0;
        // An undo may restore a container next to a plain value that overrides a concurrent replacement. The key
        // then shows that replacement, which needs a patch.
        if root_map.doc.recorder().is_some_and(Recorder::wants_patches) {
            for depth in 1..=path.depth() {
                root_map.at(&Path::from(&path.keys()[..depth])).touch_generation();
            }
        }
        let current = root_map.state().current_path(path);
        root_map.at(&current)
    }
}

impl<'a> Deref for Tx<'a> {
    type Target = MapMut<'a>;

    fn deref(&self) -> &MapMut<'a> {
        &self.0
    }
}

impl DerefMut for Tx<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

/// A node of a document that is being edited, with the timestamp of the transaction.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    doc: &'a mut Doc,
    stamp: Hlc,
    node: NodeIdx,
}

impl<'a> Place<'a> {
    #[inline]
    pub(crate) fn here(&mut self) -> Place<'_> {
        self.at_node(self.node)
    }

    #[inline]
    pub(crate) fn at_node(&mut self, node: NodeIdx) -> Place<'_> {
        Place { doc: self.doc, stamp: self.stamp, node }
    }

    /// Another place in the same document. The names in `path` are taken as they are.
    pub(crate) fn at(&mut self, path: &Path) -> Place<'_> {
        let node = self.nodes_mut().node_at(path);
        self.at_node(node)
    }

    /// The child of this place with exactly this key, whichever generation is current.
    fn at_key(&mut self, key: Key) -> Place<'_> {
        let parent = self.node;
        let node = self.nodes_mut().child(parent, key);
        self.at_node(node)
    }

    /// The place with the same name and another type.
    fn beside(&mut self, ty: ContainerType) -> Place<'_> {
        let own = self.node;
        let node = self.nodes_mut().beside(own, ty);
        self.at_node(node)
    }

    /// The map, list or tree that contains this place; `None` for the root.
    fn parent(&mut self) -> Option<Place<'_>> {
        let parent = self.nodes().parent(self.node)?;
        Some(self.at_node(parent))
    }

    /// The number of the node of this place.
    pub(crate) fn number(&self) -> NodeIdx {
        self.node
    }

    /// The key of this place in its parent.
    #[inline]
    fn key(&self) -> &Key {
        self.nodes().key(self.node)
    }

    #[inline]
    fn is(&self, ty: ContainerType) -> bool {
        self.key().ty == ty
    }

    /// Whether the name of this place may also have a container of this type.
    #[inline]
    fn may_share_name_with(&self, ty: ContainerType) -> bool {
        self.nodes().namesakes(self.node).contains(ty)
    }

    /// This place, for writes that lose against every concurrent one.
    #[cfg(feature = "serde")]
    pub(crate) fn yielding(&mut self) -> Place<'_> {
        Place { stamp: Hlc::ZERO, ..self.here() }
    }

    /// The child `key` of this place. A string stands for the current generation of that key. Panics beyond
    /// [`Doc::MAX_DEPTH`].
    #[inline]
    pub(crate) fn child(&mut self, key: Key) -> Place<'_> {
        self.here().into_child(key)
    }

    /// Like [`child`](Self::child), but the result borrows the document for as long as this place did.
    #[inline]
    pub(crate) fn into_child(mut self, key: Key) -> Place<'a> {
        self.assert_room_for_children();
        self.node = if self.nodes().has_moves() { self.shown_child(key) } else { self.stored_child(key) };
        self
    }

    /// The node that this place stores under a key. A string stands for the current generation of that key.
    #[inline]
    fn stored_child(&mut self, key: Key) -> NodeIdx {
        match &key.name {
            Name::Str(name) if self.node().has_generations() => self.current_child(name, key.ty),
            _ => self.at_key(key).node,
        }
    }

    /// The node of a container in the current generation of a key of this map.
    fn current_child(&mut self, key: &str, ty: ContainerType) -> NodeIdx {
        /// The usual key has its register and the containers of one generation. Among more, a search is faster.
        const FEW: usize = 6;
        let renewed = self.node().children_in(Bounds::Renewed(key));
        let (mut current, greatest) = Generation::among(self.node(), key, renewed.clone());
        if current != greatest && matches!(ty, ContainerType::Map | ContainerType::List) {
            self.settle(key);
            current = Generation::current(Some(self.node()), key);
        } else if let Some(child) =
            renewed.take(FEW).find(|child| child.ty() == ty && child.name().generation() == current)
            && let Some(node) = self.nodes().resolved(child)
        {
            return node;
        }
        self.at_key(Key::new(Name::in_generation(key, current), ty)).node
    }

    /// The number of containers around this place, which counts towards [`Doc::MAX_DEPTH`].
    #[inline]
    pub(crate) fn depth(&self) -> usize {
        let stored = self.nodes().upwards(self.node).count();
        // A record that has moved up is still stored further down, where `moves/guests.rs` leaves room for its content.
        if self.nodes().has_moves() && stored < Doc::MAX_DEPTH {
            self.nodes().shown_depth(self.node)
        } else {
            stored
        }
    }

    /// A deeper container could be created, but no replica could decode it.
    #[inline]
    fn assert_room_for_children(&self) {
        assert!(self.depth() < Doc::MAX_DEPTH, "a document nests at most {} levels", Doc::MAX_DEPTH);
    }

    /// Like [`child`](Self::child), but first clears the containers of the same name that would hide the new
    /// value.
    fn child_replacing(&mut self, key: Key) -> Place<'_> {
        if let Name::Str(name) = &key.name {
            self.drop_losers(name);
        }
        let ty = key.ty;
        let mut place = self.child(key);
        for in_front in place.nodes().namesakes(place.node).before(ty).iter() {
            let mut other = place.beside(in_front);
            if !other.nodes().has_left(other.node) {
                other.clear();
            }
        }
        place
    }

    #[inline]
    pub(crate) fn state(&self) -> &State {
        self.doc.state()
    }

    #[inline]
    fn nodes(&self) -> &Nodes {
        self.state().nodes()
    }

    #[inline]
    fn nodes_mut(&mut self) -> &mut Nodes {
        self.doc.editing().0.nodes_mut()
    }

    #[inline]
    fn node(&self) -> NodeRef<'_> {
        self.nodes().get(self.node)
    }

    /// All that is here and below, for reading.
    #[inline]
    pub(crate) fn view(&self) -> View<'_> {
        self.nodes().view(self.node)
    }

    /// The address of this place, which stays valid after the transaction.
    pub(crate) fn path(&self) -> Path {
        self.nodes().path(self.node)
    }

    #[inline]
    pub(crate) fn container(&self) -> Option<&Container> {
        self.node().container()
    }

    /// Runs `mutate` on the container at this place. See [`Edit::write`].
    #[inline]
    pub(crate) fn mutate(&mut self, mutate: impl FnOnce(&mut Container, &mut Cx)) {
        self.write(|nodes, node, cx| nodes.edit(node, cx, mutate));
    }

    /// Runs an edit of the node at this place, or of those below it. See [`Edit::write`].
    #[inline]
    fn write(&mut self, edit: impl FnOnce(&mut Nodes, NodeIdx, &mut Cx)) {
        self.touch_moved();
        let (state, recorder) = self.doc.editing();
        Edit { state, stamp: self.stamp, recorder }.write(self.node, edit);
        if self.nodes().has_moves() {
            self.settle_links();
        }
    }

    /// Records the positions of the moved list elements that contain this place. If such an element was
    /// removed concurrently, it exists only while it has content, so an edit inside it can change its list.
    #[inline]
    fn touch_moved(&mut self) {
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.moved_elements_above(state, self.node);
        }
    }

    /// Records the inverse of the edit that is about to be made. `inverse` is only called if undo is tracked.
    pub(crate) fn undoable(&mut self, inverse: impl FnOnce(&Self) -> Option<Inverse>) {
        if self.doc.recorder().is_some_and(Recorder::wants_inverses)
            && let Some(inverse) = inverse(self)
            && let Some((recorder, _)) = self.doc.recording()
        {
            recorder.inverse(inverse);
        }
    }

    /// Removes everything visible at this place and below it.
    pub(crate) fn clear(&mut self) {
        if !self.view().has_content() {
            return;
        }
        self.evict_all();
        self.undoable(|place| Inverse::restore(place.state(), &place.path()));
        self.touch_moved(); // the marks of a text may be all that such an element holds
        self.touch_generation();
        self.clear_texts();
        let tree = self.container().and_then(Container::tree);
        let nodes = tree.map_or_else(Vec::new, |tree| tree.nodes().placed().collect());
        self.note_nodes(nodes);
        self.touch_log();
        self.write(Nodes::clear_content);
        self.bury_homes();
    }

    /// Deletes the texts, their marks and the list placeholders at this place and below it.
    fn clear_texts(&mut self) {
        if !self.key().ty.holds_texts() {
            return;
        }
        let top = self.path();
        let below: Vec<Path> = self.state().texts_within(&top).map(|(path, _)| path).collect();
        for path in below {
            let node = self.nodes_mut().node_at(&path);
            if let Some((recorder, state)) = self.doc.recording()
                // A generation that a plain value overrides was never shown, although it is current once that is cleared.
                && state.deleted_on(&path).is_none_or(|(map, _)| map.depth() < top.depth())
            {
                let text = state.nodes().text(node);
                if path.is_list() {
                    recorder.list(Subject::of(state, node), text.dots());
                } else if !text.is_empty() {
                    recorder.text(node, text.deletion(0..text.len()));
                }
            }
            if path.is_list() && self.nodes().has_moves() {
                let order = self.nodes().text(node);
                for placeholders in Vec::from_iter(order.stretches(0..order.len())) {
                    self.nodes_mut().note_deleted_placeholders(node, placeholders);
                }
            }
            let mut text = self.at_node(node).into_text();
            text.delete_unrecorded(0..text.len());
            text.end_marks();
        }
    }

    #[inline]
    pub(crate) fn into_text(self) -> TextMut<'a> {
        let (state, recorder) = self.doc.editing();
        TextMut { edit: Edit { state, stamp: self.stamp, recorder }, node: self.node }
    }
}

/// What an edit changes, and who hears of it.
#[derive(Debug)]
struct Edit<'a> {
    state: &'a mut State,
    stamp: Hlc,
    /// The recorder of the transaction, if it is observed.
    recorder: Option<&'a mut Recorder>,
}

impl Edit<'_> {
    /// Runs an edit of the containers at a node, and records what it changes.
    #[inline]
    fn write(&mut self, node: NodeIdx, edit: impl FnOnce(&mut Nodes, NodeIdx, &mut Cx)) {
        // All edits share one copy of the rest, which keeps the code small.
        let mut edit = Some(edit);
        self.write_dyn(node, &mut |nodes, cx| {
            if let Some(edit) = edit.take() {
                edit(nodes, node, cx);
            }
        });
    }

    fn write_dyn(&mut self, node: NodeIdx, edit: &mut dyn FnMut(&mut Nodes, &mut Cx)) {
        let Some(recorder) = self.recorder.as_mut().filter(|recorder| recorder.wants_patches()) else {
            self.state.write(self.stamp, edit);
            return;
        };
        let subject = Subject::of(self.state, node);
        let old_value = recorder.old_value(subject);
        if subject.old.ty() == ContainerType::Log {
            // One event appends one entry.
            recorder.log(subject, core::iter::once(self.state.next_event(1)));
        }
        if self.state.write(self.stamp, edit) {
            recorder.touch(node, old_value);
        }
    }
}

impl Place<'_> {
    /// Writes a max or min register on behalf of an undo or a rebase.
    pub(super) fn put_extreme(&mut self, value: Scalar) {
        let retraction = self.retraction();
        let before = self.container().and_then(|container| Inverse::rewrite(container, &self.path()));
        let last = self.state().next_event(0);
        self.put_unrecorded(value);
        // Nothing was written if the current number is better.
        if self.state().next_event(0) != last {
            self.undoable(|_| Some(Inverse::All([retraction].into_iter().chain(before).collect())));
        }
    }

    /// Writes a last-writer-wins register.
    pub(crate) fn put(&mut self, value: Scalar) {
        let now = self.stamp;
        // The zero timestamp marks a write that is not meant to win any conflict.
        if now != Hlc::ZERO {
            self.stamp = self.key().name.generation().time_of_edit(now);
        }
        let is_tracked = self.doc.recorder().is_some_and(Recorder::wants_inverses);
        let old = is_tracked.then(|| self.container().and_then(Write::shown_by)).flatten();
        self.put_unrecorded(value);
        self.stamp = now;
        self.undoable(|place| {
            Some(Inverse::Overwrite { path: place.path(), old, new: Write::shown_by(place.container()?) })
        });
    }

    /// Writes a register that keeps concurrent values.
    pub(crate) fn offer(&mut self, value: Scalar) {
        self.undoable(|place| {
            let before = match place.container() {
                Some(Container::Values(register)) => register.iter().next().cloned(),
                _ => None,
            };
            Some(Inverse::Leaf(place.path(), LeafWrite::Offer(before)))
        });
        self.mutate(|container, cx| {
            if let Container::Values(register) = container {
                register.set(value, cx);
            }
        });
    }

    pub(crate) fn add(&mut self, n: i64) {
        self.undoable(|place| Some(Inverse::subtract(place.state(), &place.path(), n)));
        self.mutate(|container, cx| {
            if let Container::Counter(counter) = container {
                counter.add(n, cx);
            }
        });
    }

    pub(crate) fn member(&mut self, member: Scalar, put_in: bool) {
        self.undoable(|place| {
            let was_in = place.container().is_some_and(|set| set.has_member(&member));
            let write = LeafWrite::Member { member: member.clone(), put_in: was_in };
            (was_in != put_in).then(|| Inverse::Leaf(place.path(), write))
        });
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.set(Subject::of(state, self.node), &[&member]);
        }
        self.mutate(|container, cx| container.set_member(member, put_in, cx));
    }

    pub(crate) fn flag(&mut self, enable: bool) {
        self.undoable(|place| {
            let was = place.container().is_some_and(Container::shows);
            (was != enable).then(|| Inverse::Leaf(place.path(), LeafWrite::Flag(was)))
        });
        self.mutate(|container, cx| container.set_flag(enable, cx));
    }

    pub(crate) fn append(&mut self, entry: Scalar) {
        self.mutate(|container, cx| {
            if let Container::Log(log) = container {
                log.append(entry, cx);
            }
        });
    }

    /// Appends a log entry with its original timestamp, for an undo or a rebase.
    pub(crate) fn append_at(&mut self, stamp: Hlc, entry: Scalar) {
        self.undoable(|place| Some(place.retraction()));
        self.mutate(|container, cx| {
            if let Container::Log(log) = container {
                log.append_at(stamp, entry, cx);
            }
        });
    }

    /// The inverse of whatever the next event writes here.
    fn retraction(&self) -> Inverse {
        Inverse::Retract { path: self.path(), event: self.state().next_event(1) }
    }

    pub(crate) fn put_unrecorded(&mut self, value: Scalar) {
        self.mutate(|container, cx| container.put(value, cx));
    }

    /// Records where nodes of this tree are before they are moved.
    pub(crate) fn note_nodes(&mut self, nodes: impl IntoIterator<Item = Dot>) {
        if self.is(ContainerType::Tree)
            && let Some((recorder, state)) = self.doc.recording()
        {
            recorder.tree(Subject::of(state, self.node), nodes.into_iter());
        }
    }

    /// Records all entries of this log, if there is one, before they are removed.
    fn touch_log(&mut self) {
        if let Some((recorder, state)) = self.doc.recording()
            && let Some(log) = state.nodes().get(self.node).container().and_then(Container::log)
        {
            recorder.log(Subject::of(state, self.node), log.stamped().map(|(_, entry, _)| entry));
        }
    }

    /// Records the elements at these placeholders of this list, before they change.
    fn touch_list(&mut self, placeholders: impl Iterator<Item = Dot>) {
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.list(Subject::of(state, self.node), placeholders);
        }
    }
}
