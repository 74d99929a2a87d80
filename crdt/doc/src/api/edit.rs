//! Transactions: [`Tx`], and the plumbing that the editing handles share.
//!
//! Each handle wraps a [`Place`], which is a path in a mutably borrowed document. Every change to a container
//! goes through [`Place::mutate`], which adds its events to the graph, logs its removals and informs the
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
//! | `conversion.rs` | how a text, counter, flag or set continues from a plain value |
//! | `derived.rs` | how events that several replicas share join a transaction |
//! | `withdrawal.rs` | how initial content gives way to other content |
//! | `reset.rs` | what resetting a counter writes |
//! | `revert.rs` | what an undo writes in a container that others may have edited too |
//! | `unused.rs` | the shortcuts for keys that were never used |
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
mod reset;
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
use crate::recorder::Recorder;
use crate::state::State;
use crate::state::container::Container;
use crate::state::generation::has_deleted_keys;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::write::StateMut;
use crate::text::Text;
use crate::undo::inverse::{Inverse, Write};
use crate::value::Scalar;

pub(crate) use existence::Restored;
pub use list::ListMut;
pub(crate) use list::Spot;
pub use map::{CounterMut, ExtremeMut, FlagMut, LogMut, MapMut, SetMut};
pub(crate) use marks::Priority;
pub use marks::RichTextError;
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
        Tx(MapMut(Place { doc, stamp, path: Path::default() }))
    }

    /// The text at a root.
    #[inline]
    pub fn text(&mut self, root: &str) -> TextMut<'_> {
        let (state, _) = self.0.0.doc.editing();
        // The key of an empty text may show a plain string.
        if has_deleted_keys(state.root()) || !state.has_root_text(root) {
            return self.0.text(root);
        }
        // Directly to the text: every keystroke takes this path.
        let Place { doc, stamp, .. } = &mut self.0.0;
        TextMut::open_selected(doc, *stamp)
    }

    /// The place of an earlier edit, which follows keys that were deleted and restored since.
    pub(crate) fn place(&mut self, path: &Path) -> Place<'_> {
        // An undo may restore a container next to a plain value that overrides a concurrent replacement. The key
        // then shows that replacement, which needs a patch.
        if let Some((recorder, state)) = self.0.0.doc.recording() {
            for depth in 1..=path.depth() {
                recorder.generation(&Path::from(&path.keys()[..depth]), state.root());
            }
        }
        Place { path: self.0.0.state().current_path(path), ..self.0.0.here() }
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

/// A path in a document that is being edited, with the timestamp of the transaction.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    doc: &'a mut Doc,
    stamp: Hlc,
    path: Path,
}

impl<'a> Place<'a> {
    pub(crate) fn here(&mut self) -> Place<'_> {
        Place { doc: self.doc, stamp: self.stamp, path: self.path.clone() }
    }

    /// Another place in the same document. The names in `path` are taken as they are.
    fn at(&mut self, path: Path) -> Place<'_> {
        Place { doc: self.doc, stamp: self.stamp, path }
    }

    /// The place with the same name and another type.
    fn beside(&mut self, ty: ContainerType) -> Place<'_> {
        self.at(self.path.beside(ty))
    }

    fn is(&self, ty: ContainerType) -> bool {
        self.path.keys().last().is_some_and(|key| key.ty == ty)
    }

    /// This place, for writes that lose against every concurrent one.
    #[cfg(feature = "serde")]
    pub(crate) fn yielding(&mut self) -> Place<'_> {
        Place { stamp: Hlc::ZERO, ..self.here() }
    }

    /// The child `key` of this place. Panics beyond [`Doc::MAX_DEPTH`].
    pub(crate) fn child(&mut self, key: Key) -> Place<'_> {
        self.at(self.path.with_room()).into_child(key)
    }

    /// Like [`child`](Self::child), but the result borrows the document for as long as this place did.
    pub(crate) fn into_child(mut self, key: Key) -> Place<'a> {
        self.assert_room_for_children();
        if let (Name::Str(name), ContainerType::Map | ContainerType::List) = (&key.name, key.ty) {
            self.settle(name);
        }
        self.path.push(self.state().current_key(&self.path, key));
        self
    }

    /// A deeper container could be created, but no replica could decode it.
    fn assert_room_for_children(&self) {
        assert!(self.path.depth() < Doc::MAX_DEPTH, "a document nests at most {} levels", Doc::MAX_DEPTH);
    }

    /// Like [`child`](Self::child), but first clears the containers of the same name that would hide the new
    /// value.
    fn child_replacing(&mut self, key: Key) -> Place<'_> {
        if let Name::Str(name) = &key.name {
            self.drop_losers(name);
        }
        let (ty, mut place) = (key.ty, self.child(key));
        if place.state().may_be_hidden(&place.path) {
            for front in ty.higher_precedence() {
                place.path = place.path.beside(*front);
                place.clear();
            }
            place.path = place.path.beside(ty);
        }
        place
    }

    pub(crate) fn state(&self) -> &State {
        self.doc.state()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn container(&self) -> Option<&Container> {
        self.state().container(self.path.keys())
    }

    /// Runs `mutate` on the container at this path, creating it if necessary. See [`Edit::mutate`].
    pub(crate) fn mutate(&mut self, mutate: impl FnOnce(&mut Container, &mut Cx)) {
        self.touch_moved();
        let (state, recorder) = self.doc.editing();
        Edit { state: state.open(), stamp: self.stamp, recorder }.mutate(&self.path, mutate);
    }

    /// Records the positions of the moved list elements that contain this path. If such an element was
    /// removed concurrently, it exists only while it has content, so an edit inside it can change its list.
    fn touch_moved(&mut self) {
        let Some((recorder, state)) = self.doc.recording() else { return };
        let keys = self.path.keys();
        for (depth, key) in keys.iter().enumerate() {
            if let Some(element) = key.item_name()
                && let Some(list) = state.container(&keys[..depth]).and_then(Container::list)
                && list.moves(element).is_some()
            {
                recorder.list(&Path::from(&keys[..depth]), state, [list.slot(element)].into_iter());
            }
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
        if self.container().is_none() && self.state().texts_below(&self.path).next().is_none() {
            return;
        }
        self.undoable(|place| Inverse::restore(place.state(), &place.path));
        self.touch_moved(); // the marks of a text may be all that such an element holds
        self.touch_generation();
        let path = self.path.clone();
        self.clear_texts(&path);
        let tree = self.container().and_then(Container::tree);
        let nodes = tree.map_or_else(Vec::new, |tree| tree.nodes().placed().collect());
        self.note_nodes(nodes);
        self.touch_log();
        self.mutate(Container::clear_content);
    }

    /// Deletes the texts, their marks and the list placeholders at a path and below it.
    pub(crate) fn clear_texts(&mut self, path: &Path) {
        let below: Vec<Path> = self.state().texts_below(path).cloned().collect();
        let depth = path.depth();
        for path in below {
            let (state, recorder) = self.doc.editing();
            // A generation that a plain value overrides was never shown, although it is current once that is cleared.
            let recorder =
                recorder.filter(|_| state.deleted_on(&path).is_none_or(|(map, _)| map.depth() < depth));
            let text = state.texts().get(&path).filter(|text| !text.is_empty());
            let len = text.map_or(0, Text::len);
            match (recorder, text) {
                (Some(recorder), _) if path.is_list() => recorder.whole_list(&path, state),
                (Some(recorder), Some(text)) => recorder.text(&path, text.deletion(0..len)),
                _ => {}
            }
            let mut text = Place { doc: self.doc, stamp: self.stamp, path }.into_text();
            text.delete_unrecorded(0..len);
            text.end_marks();
        }
    }

    pub(crate) fn into_text(self) -> TextMut<'a> {
        TextMut::open(self.doc, self.stamp, &self.path)
    }
}

/// An edit of the parts of a state other than its texts.
#[derive(Debug)]
struct Edit<'a> {
    state: StateMut<'a>,
    stamp: Hlc,
    /// The recorder of the transaction, if it is observed.
    recorder: Option<&'a mut Recorder>,
}

impl Edit<'_> {
    /// Runs `mutate` on the container at a path, and records what it changes.
    fn mutate(&mut self, path: &Path, mutate: impl FnOnce(&mut Container, &mut Cx)) {
        let before = self.recorder.as_ref().and_then(|recorder| recorder.before(path, self.state.root()));
        if let Some(recorder) = &mut self.recorder
            && path.keys().last().is_some_and(|key| key.ty == ContainerType::Log)
        {
            // One event appends one entry.
            recorder.log(path, self.state.root(), core::iter::once(self.state.next_event()));
        }
        if self.state.mutate(path, self.stamp, mutate)
            && let Some(recorder) = &mut self.recorder
        {
            recorder.touch(path, before);
        }
    }
}

impl Place<'_> {
    /// Writes a max or min register on behalf of an undo or a rebase.
    fn put_extreme(&mut self, value: Scalar) {
        let retraction = self.retraction();
        let before = self.container().and_then(|container| Inverse::rewrite(container, &self.path));
        let last = self.state().next_event(0);
        self.put_unrecorded(value);
        // Nothing was written if the current number is better.
        if self.state().next_event(0) != last {
            self.undoable(|_| Some(Inverse::All([retraction].into_iter().chain(before).collect())));
        }
    }

    /// Writes a last-writer-wins register. Undo and rebase also use it for max and min registers.
    pub(crate) fn put(&mut self, value: Scalar) {
        if !self.path.is_register() {
            return self.put_extreme(value);
        }
        let now = self.stamp;
        // The zero timestamp marks a write that is not meant to win any conflict.
        if let Some(key) = self.path.keys().last().filter(|_| now != Hlc::ZERO) {
            self.stamp = key.name.generation().time_of_edit(now);
        }
        let is_tracked = self.doc.recorder().is_some_and(Recorder::wants_inverses);
        let old = is_tracked.then(|| self.container().and_then(Write::shown_by)).flatten();
        self.put_unrecorded(value);
        self.stamp = now;
        self.undoable(|place| {
            Some(Inverse::Overwrite {
                path: place.path.clone(),
                old,
                new: Write::shown_by(place.container()?),
            })
        });
    }

    /// Writes a register that keeps concurrent values.
    pub(crate) fn offer(&mut self, value: Scalar) {
        self.undoable(|place| {
            let before = match place.container() {
                Some(Container::Values(register)) => register.iter().next().cloned(),
                _ => None,
            };
            Some(Inverse::Offer { path: place.path.clone(), value: before })
        });
        self.mutate(|container, cx| {
            if let Container::Values(register) = container {
                register.set(value, cx);
            }
        });
    }

    pub(crate) fn add(&mut self, n: i64) {
        self.undoable(|place| Some(Inverse::subtract(place.state(), &place.path, n)));
        self.mutate(|container, cx| {
            if let Container::Counter(counter) = container {
                counter.add(n, cx);
            }
        });
    }

    pub(crate) fn member(&mut self, member: Scalar, put_in: bool) {
        self.undoable(|place| {
            let was_in = place.container().is_some_and(|set| set.has_member(&member));
            let (path, member) = (place.path.clone(), member.clone());
            (was_in != put_in).then_some(Inverse::Member { path, member, put_in: was_in })
        });
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.set(&self.path, state.root(), &[&member]);
        }
        self.mutate(|container, cx| match container {
            Container::Set(set) if put_in => set.insert(member, cx),
            Container::Set(set) => drop(set.remove(&member, cx)),
            Container::RwSet(set) if put_in => set.insert(member, cx),
            Container::RwSet(set) => drop(set.remove(&member, cx)),
            _ => {}
        });
    }

    pub(crate) fn flag(&mut self, enable: bool) {
        self.undoable(|place| {
            let was = match place.container() {
                Some(Container::Flag(flag)) => flag.is_enabled(),
                Some(Container::DwFlag(flag)) => flag.is_enabled(),
                _ => false,
            };
            (was != enable).then_some(Inverse::Flag { path: place.path.clone(), enable: was })
        });
        self.mutate(|container, cx| match container {
            Container::Flag(flag) if enable => flag.enable(cx),
            Container::Flag(flag) => flag.disable(cx),
            Container::DwFlag(flag) if enable => flag.enable(cx),
            Container::DwFlag(flag) => flag.disable(cx),
            _ => {}
        });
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
        Inverse::Retract { path: self.path.clone(), event: self.state().next_event(1) }
    }
}

impl Place<'_> {
    pub(crate) fn put_unrecorded(&mut self, value: Scalar) {
        self.mutate(|container, cx| match (container, value) {
            (Container::Register(register), value) => register.set(value, cx),
            (Container::Max(register), Scalar::Int(n)) => register.set(n, cx),
            (Container::Min(register), Scalar::Int(n)) => register.set(n, cx),
            _ => {}
        });
    }

    /// Records where nodes of this tree are before they are moved.
    pub(crate) fn note_nodes(&mut self, nodes: impl IntoIterator<Item = Dot>) {
        if let Some((recorder, state)) = self.doc.recording()
            && self.path.is_tree()
        {
            recorder.tree(&self.path, state.root(), nodes.into_iter());
        }
    }

    /// Records all entries of this log, if there is one, before they are removed.
    fn touch_log(&mut self) {
        if let Some((recorder, state)) = self.doc.recording()
            && let Some(log) = state.container(self.path.keys()).and_then(Container::log)
        {
            recorder.log(&self.path, state.root(), log.stamped().map(|(_, entry, _)| entry));
        }
    }

    /// Records the elements at these placeholders of this list, before they change.
    fn touch_list(&mut self, placeholders: impl Iterator<Item = Dot>) {
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.list(&self.path, state, placeholders);
        }
    }
}
