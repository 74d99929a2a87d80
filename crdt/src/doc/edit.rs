//! The open transaction, [`Tx`], and the handles through which it edits.

mod list;
mod map;
mod marks;
mod text;

use std::ops::{Deref, DerefMut};

use crate::clock::context::CausalContext;
use crate::clock::hlc::Hlc;
use crate::clock::id::{Dot, ReplicaId, Span};
use crate::dots::{Changes, Cx, DotStore, RemovalLog};
use crate::graph::EventGraph;
use crate::text::Text;

use super::events::recorder::Record;
use super::path::{Key, Path, Shape};
use super::state::container::{Node, Places};
use super::state::marks::Index;
use super::undo::Inverse;
use super::{Doc, Scalar, read};

pub use list::ListMut;
pub(super) use list::Spot;
pub use map::{CounterMut, ExtremeMut, FlagMut, LogMut, MapMut, SetMut};
pub use marks::RichTextError;
pub use text::TextMut;

/// An open transaction of a [`Doc`]; see [`Doc::transact`]. It is the map of the document's roots: it has all methods
/// of [`MapMut`], and can be passed wherever a `&mut MapMut` is expected.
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
    pub(super) fn new(doc: &'a mut Doc, stamp: Hlc) -> Self {
        Tx(MapMut(Place { doc, stamp, path: Path::default() }))
    }

    /// The text at a root.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "hello"));
    /// assert_eq!(doc.text("note").unwrap().to_string(), "hello");
    /// ```
    #[inline]
    pub fn text(&mut self, root: &str) -> TextMut<'_> {
        // Directly to the text: every keystroke takes this path.
        let Place { doc, stamp, .. } = &mut self.0.0;
        TextMut::open_root(doc, *stamp, root)
    }

    pub(super) fn place(&mut self, path: &Path) -> Place<'_> {
        Place { path: path.clone(), ..self.0.0.here() }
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

/// A place in the tree of a document under edit.
#[derive(Debug)]
pub(super) struct Place<'a> {
    doc: &'a mut Doc,
    stamp: Hlc,
    path: Path,
}

impl<'a> Place<'a> {
    pub(super) fn here(&mut self) -> Place<'_> {
        Place { doc: self.doc, stamp: self.stamp, path: self.path.clone() }
    }

    /// The place `key` below this one, borrowing it for one edit.
    pub(super) fn child(&mut self, key: Key) -> Place<'_> {
        // A deeper place could be made here, but no replica could decode it.
        assert!(self.path.depth() < Doc::MAX_DEPTH, "a document nests at most {} levels", Doc::MAX_DEPTH);
        Place { doc: self.doc, stamp: self.stamp, path: self.path.child(key) }
    }

    /// The place `key` below this one, for a value that replaces whatever is shown under that name.
    fn in_place_of_all(&mut self, key: Key) -> Place<'_> {
        let (shape, mut place) = (key.shape, self.child(key));
        if place.doc.has_in_front(&place.path) {
            for front in shape.in_front() {
                place.path = place.path.beside(*front);
                place.clear();
            }
            place.path = place.path.beside(shape);
        }
        place
    }

    pub(super) fn doc(&self) -> &Doc {
        self.doc
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn node(&self) -> Option<&Node> {
        self.doc.node(self.path.keys())
    }

    /// Runs a mutator on the node at this place; its dots become events, and its removals are recorded.
    pub(super) fn mutate(&mut self, mutate: impl FnOnce(&mut Node, &mut Cx)) {
        self.touch_moved();
        let Doc { author, graph, tree, removals, record, .. } = &mut *self.doc;
        let record = record.as_deref_mut();
        let mut edit = Edit { author: *author, stamp: self.stamp, graph, tree, removals, record };
        edit.mutate(&self.path, mutate);
    }

    /// Records where the moved elements are that this place is within. One that was removed meanwhile is only there as long
    /// as it holds something, so an edit within it may change its list.
    fn touch_moved(&mut self) {
        let Doc { record: Some(record), tree, texts, .. } = &mut *self.doc else { return };
        let keys = self.path.keys();
        for (depth, key) in keys.iter().enumerate() {
            if let Some(element) = key.item_name()
                && let Some(list) = read::node(tree, &keys[..depth]).and_then(Node::list)
                && list.moves(element).is_some()
            {
                record.list(&Path::from(&keys[..depth]), tree, texts, [list.slot(element)].into_iter());
            }
        }
    }

    /// Records how to undo what is about to be done; costs nothing if nobody can undo.
    pub(super) fn undoable(&mut self, inverse: impl FnOnce(&Self) -> Option<Inverse>) {
        if self.doc.record.as_deref().is_some_and(Record::wants_inverses)
            && let Some(inverse) = inverse(self)
            && let Some(record) = &mut self.doc.record
        {
            record.inverse(inverse);
        }
    }

    /// Removes everything visible at this place and below it.
    pub(super) fn clear(&mut self) {
        if self.node().is_none() && self.doc.texts_below(&self.path).next().is_none() {
            return;
        }
        self.undoable(|place| Inverse::restore(place.doc, &place.path));
        self.touch_moved(); // the marks of a text may be all that such an element holds
        let path = self.path.clone();
        self.clear_texts(&path);
        let tree = self.node().and_then(Node::tree);
        let nodes = tree.map_or_else(Vec::new, |tree| tree.nodes().placed().collect());
        self.note_nodes(nodes);
        self.touch_log();
        self.mutate(|node, cx| node.clear(cx));
    }

    /// Deletes all texts at a path and below it, and ends their marks. Empties the lists there.
    pub(super) fn clear_texts(&mut self, path: &Path) {
        let below: Vec<Path> = self.doc.texts_below(path).cloned().collect();
        for path in below {
            let Doc { record, tree, texts, .. } = &mut *self.doc;
            let text = texts.get(&path).filter(|text| !text.is_empty());
            let len = text.map_or(0, Text::len);
            match (record, text) {
                (Some(record), _) if path.is_list() => record.whole_list(&path, tree, texts),
                (Some(record), Some(text)) => record.text(&path, text.deletion(0..len)),
                _ => {}
            }
            let mut text = Place { doc: self.doc, stamp: self.stamp, path }.into_text();
            text.delete_unrecorded(0..len);
            text.end_marks();
        }
    }

    pub(super) fn into_text(self) -> TextMut<'a> {
        TextMut::open(self.doc, self.stamp, &self.path)
    }
}

/// What an edit changes in a document besides its texts.
#[derive(Debug)]
struct Edit<'a> {
    author: ReplicaId,
    stamp: Hlc,
    graph: &'a mut EventGraph,
    tree: &'a mut Places,
    removals: &'a mut RemovalLog,
    /// What the transaction has done so far, if anybody wants to know.
    record: Option<&'a mut Record>,
}

impl Edit<'_> {
    /// Runs a mutator on the node at a path; its dots become events, and its removals are recorded.
    fn mutate(&mut self, path: &Path, mutate: impl FnOnce(&mut Node, &mut Cx)) {
        let Some((above, key)) = path.parent() else { return };
        let before = self.record.as_ref().and_then(|record| record.before(path, self.tree));
        let last = self.graph.version().get(self.author);
        if key.shape == Shape::Log
            && let Some(record) = &mut self.record
        {
            // One event appends one entry.
            record.log(path, self.tree, core::iter::once(Dot::new(self.author, last + 1)));
        }
        let mut cx = Cx::new(self.author, last, self.stamp);
        at(self.tree, above, key, &mut cx, mutate);
        let (used, removed) = (cx.used(), cx.removed());
        if let Some(span) = cx.span() {
            self.graph.append(self.author, used);
            self.removals.record_after(Dot::new(self.author, span.to), removed, self.graph.forgotten());
            if let Some(record) = &mut self.record {
                record.touch(path, before);
            }
        }
    }

    /// The marks of the text at a path, in the order of the text.
    fn index(&self, path: &Path, text: &Text) -> Index {
        Index::new(read::marks_at(self.tree, path), text)
    }
}

/// Runs a mutator on the node at a path, creating what is missing on the way.
fn at(places: &mut Places, above: &[Key], key: &Key, cx: &mut Cx, mutate: impl FnOnce(&mut Node, &mut Cx)) {
    let Some((first, rest)) = above.split_first() else {
        return places.update(key.clone(), cx, |node, cx| mutate(node.shaped(key.shape), cx));
    };
    places.update(first.clone(), cx, |node, cx| below(node.shaped(first.shape), rest, key, cx, mutate));
}

fn below(node: &mut Node, above: &[Key], key: &Key, cx: &mut Cx, mutate: impl FnOnce(&mut Node, &mut Cx)) {
    match (node, above.split_first()) {
        (Node::Map(places), _) => at(places, above, key, cx, mutate),
        (Node::List(list), None) => {
            list.update(key.clone(), cx, |node, cx| mutate(node.shaped(key.shape), cx));
        }
        (Node::List(list), Some((first, rest))) => {
            list.update(first.clone(), cx, |node, cx| below(node.shaped(first.shape), rest, key, cx, mutate));
        }
        (Node::Tree(tree), _) => at(tree.items_mut(), above, key, cx, mutate),
        _ => {}
    }
}

impl Place<'_> {
    /// Restores a greatest or least number to what it was before a removal.
    fn put_extreme(&mut self, value: Scalar) {
        let retraction = self.retraction();
        let before = self.node().and_then(|node| Inverse::rewrite(node, &self.path));
        let last = self.doc.next_event(0);
        self.put_unrecorded(value);
        // Nothing was written if the current number is better.
        if self.doc.next_event(0) != last {
            self.undoable(|_| Some(Inverse::All([retraction].into_iter().chain(before).collect())));
        }
    }

    /// Writes a register in which the later stamp wins. A greatest or least number is restored to what it was before
    /// a removal.
    pub(super) fn put(&mut self, value: Scalar) {
        if !self.path.is_register() {
            return self.put_extreme(value);
        }
        self.undoable(|place| {
            let before = match place.node() {
                Some(Node::Register(register)) => register.get().cloned(),
                _ => None,
            };
            Some(Inverse::Put { path: place.path.clone(), value: before })
        });
        self.put_unrecorded(value);
    }

    /// Writes a register that keeps concurrent values.
    pub(super) fn offer(&mut self, value: Scalar) {
        self.undoable(|place| {
            let before = match place.node() {
                Some(Node::Values(register)) => register.iter().next().cloned(),
                _ => None,
            };
            Some(Inverse::Offer { path: place.path.clone(), value: before })
        });
        self.mutate(|node, cx| {
            if let Node::Values(register) = node {
                register.set(value, cx);
            }
        });
    }

    pub(super) fn add(&mut self, n: i64) {
        self.undoable(|place| Some(Inverse::Add { path: place.path.clone(), n: n.checked_neg()? }));
        self.mutate(|node, cx| {
            if let Node::Counter(counter) = node {
                counter.add(n, cx);
            }
        });
    }

    pub(super) fn member(&mut self, member: Scalar, put_in: bool) {
        self.undoable(|place| {
            let was_in = match place.node() {
                Some(Node::Set(set)) => set.contains(&member),
                Some(Node::RwSet(set)) => set.contains(&member),
                _ => false,
            };
            let (path, member) = (place.path.clone(), member.clone());
            (was_in != put_in).then_some(Inverse::Member { path, member, put_in: was_in })
        });
        self.mutate(|node, cx| match node {
            Node::Set(set) if put_in => set.insert(member, cx),
            Node::Set(set) => drop(set.remove(&member, cx)),
            Node::RwSet(set) if put_in => set.insert(member, cx),
            Node::RwSet(set) => drop(set.remove(&member, cx)),
            _ => {}
        });
    }

    pub(super) fn flag(&mut self, enable: bool) {
        self.undoable(|place| {
            let was = match place.node() {
                Some(Node::Flag(flag)) => flag.is_enabled(),
                Some(Node::DwFlag(flag)) => flag.is_enabled(),
                _ => false,
            };
            (was != enable).then_some(Inverse::Flag { path: place.path.clone(), enable: was })
        });
        self.mutate(|node, cx| match node {
            Node::Flag(flag) if enable => flag.enable(cx),
            Node::Flag(flag) => flag.disable(cx),
            Node::DwFlag(flag) if enable => flag.enable(cx),
            Node::DwFlag(flag) => flag.disable(cx),
            _ => {}
        });
    }

    /// Whether another replica removed this member, or lowered the flag here (for `None`), where removing wins.
    pub(super) fn is_held_back(&self, member: Option<&Scalar>) -> bool {
        let removed = match (self.node(), member) {
            (Some(Node::RwSet(set)), Some(member)) => set.0.get(member).map(|is_in| &is_in.0.1),
            (Some(Node::DwFlag(flag)), None) => Some(&flag.0.1),
            _ => None,
        };
        removed.is_some_and(|removed| removed.iter().any(|(dot, ())| dot.replica != self.doc.author))
    }

    pub(super) fn append(&mut self, entry: Scalar) {
        self.mutate(|node, cx| {
            if let Node::Log(log) = node {
                log.append(entry, cx);
            }
        });
    }

    /// Appends an entry that was here before, or comes from elsewhere.
    pub(super) fn append_at(&mut self, stamp: Hlc, entry: Scalar) {
        self.undoable(|place| Some(place.retraction()));
        self.mutate(|node, cx| {
            if let Node::Log(log) = node {
                log.append_at(stamp, entry, cx);
            }
        });
    }

    /// What reverts what the next event writes here.
    fn retraction(&self) -> Inverse {
        Inverse::Retract { path: self.path.clone(), event: self.doc.next_event(1) }
    }

    /// Ends what an event wrote here, if it is still there.
    pub(super) fn retract(&mut self, event: Dot) {
        let only = Span { replica: event.replica, after: event.seq - 1, to: event.seq };
        let written = self.node().map(|node| node.part(&[only].into_iter().collect()));
        let Some(written) = written.filter(|written| !written.is_bottom()) else { return };
        self.undoable(|place| Inverse::rewrite(&written, &place.path));
        let Doc { record, tree, .. } = &mut *self.doc;
        if let (Some(record), Node::Log(_)) = (record, &written) {
            record.log(&self.path, tree, core::iter::once(event));
        }
        self.mutate(|node, cx| {
            let seen = [only].into_iter().collect();
            node.join(&CausalContext::default(), &Node::Empty, &seen, &mut Changes::default());
            cx.remove(event);
            cx.event();
        });
    }
}

impl Place<'_> {
    pub(super) fn put_unrecorded(&mut self, value: Scalar) {
        self.mutate(|node, cx| match (node, value) {
            (Node::Register(register), value) => register.set(value, cx),
            (Node::Max(register), Scalar::Int(n)) => register.set(n, cx),
            (Node::Min(register), Scalar::Int(n)) => register.set(n, cx),
            _ => {}
        });
    }

    /// Records where nodes of this tree are before they are moved.
    pub(super) fn note_nodes(&mut self, nodes: impl IntoIterator<Item = Dot>) {
        let Doc { record, tree, .. } = &mut *self.doc;
        if let Some(record) = record
            && self.path.is_tree()
        {
            record.tree(&self.path, tree, nodes.into_iter());
        }
    }

    /// Records all entries of this log, if there is one, before they are removed.
    fn touch_log(&mut self) {
        let Doc { record, tree, .. } = &mut *self.doc;
        if let (Some(record), Some(log)) = (record, read::node(tree, self.path.keys()).and_then(Node::log)) {
            record.log(&self.path, tree, log.stamped().map(|(_, entry, _)| entry));
        }
    }

    /// Records what is at placeholders of this list before that changes.
    fn touch_list(&mut self, placeholders: impl Iterator<Item = Dot>) {
        let Doc { record, tree, texts, .. } = &mut *self.doc;
        if let Some(record) = record {
            record.list(&self.path, tree, texts, placeholders);
        }
    }
}
