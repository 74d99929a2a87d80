//! [`Recorder`]: records what one transaction or merge changes, for patches, conflict reports and undo.
//!
//! Before an edit first changes a node, it gives the recorder the old state of the affected part. Afterwards,
//! [`Recorder::patches`] compares each record with its node, so the cost depends only on the size of the change.
//!
//! | file | purpose |
//! |---|---|
//! | `merges.rs`, `replacement.rs` | record what a delta changes, and what a snapshot changes |
//! | `patches.rs` | turns the records into patches |
//! | `list_diff.rs`, `set_diff.rs`, `tree_diff.rs`, `marks_diff.rs` | compute the patches of lists and logs, sets, trees, and marks |
//! | `set_values.rs` | turns the splices of a set into its whole value |
//! | `visibility.rs`, `before.rs` | adjust the patches where a name now shows a container of another type |
//! | `changes/moves/recording.rs` | records the containers that move to other lists and keys |
//! | `deleted_keys.rs` | reports a deleted or replaced key by its whole new value |

mod before;
mod deleted_keys;
mod list_diff;
mod marks_diff;
mod merges;
mod patches;
mod replacement;
mod set_diff;
pub(crate) mod set_values;
mod tree_diff;
mod visibility;

use std::collections::BTreeMap;

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, Span};

use crate::changes::moves::recording::Relocations;
use crate::changes::undo::inverse::{Inverse, Inverses};
use crate::state::State;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::leaf::Set;
use crate::state::marks::MarkChanges;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Name};
use crate::state::tree::TreeState;
use crate::text::TextPatch;
use crate::value::{Scalar, Value};
use list_diff::{ListDiff, LogDiff};
use merges::Merged;
use set_diff::SetDiff;
use tree_diff::TreeDiff;

pub(crate) use crate::changes::moves::recording::settle_links;
pub(crate) use list_diff::common;
pub(crate) use merges::Moved;
pub(crate) use visibility::Visibility;

/// A recorder that has held more records than this gives their memory back.
const KEPT_RECORDS: usize = 16;

/// The changes made so far by the running transaction or merge.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorder {
    /// Whether there is a listener, so that patches are needed.
    watched: bool,
    records: SortedMap<NodeIdx, Record>,
    /// The keys whose current generation may have changed, each with the node of its map, and the old generation.
    generations: SortedMap<(NodeIdx, Name), Generation>,
    /// The edits of texts, in the order in which they were made.
    texts: Vec<(NodeIdx, TextPatch)>,
    /// For texts that had marks before: the spans that were inserted, each in one place.
    inserted: SortedMap<NodeIdx, Vec<Span>>,
    /// The marks that were added to texts and removed from them.
    marks: SortedMap<NodeIdx, MarkChanges>,
    /// How to undo it, if that is wanted.
    inverses: Option<Inverses>,
    merged: Merged,
    pub(super) relocations: Option<Box<Relocations>>,
}

/// What a change has done at one node.
#[derive(Clone, Debug, Default)]
struct Record {
    /// Whether an event has changed the container.
    is_touched: bool,
    /// The value that it had before that; see [`Recorder::old_value`].
    old_value: Option<Value>,
    diff: Diff,
}

/// The old state of those parts of a container that have changed.
#[derive(Clone, Debug, Default)]
enum Diff {
    #[default]
    None,
    /// How many characters a text has gained.
    Text(isize),
    List(ListDiff),
    Log(LogDiff),
    Set(SetDiff),
    Tree(TreeDiff),
}

/// A node that is about to change, and what is there now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject<'a> {
    pub(crate) node: NodeIdx,
    /// If a snapshot replaces a document, this is in the old state and `node` is in the new one.
    pub(crate) old: View<'a>,
    /// The nodes that `old` is among.
    pub(super) nodes: &'a Nodes,
}

impl<'a> Subject<'a> {
    #[inline]
    pub(crate) fn of(state: &'a State, node: NodeIdx) -> Self {
        let nodes = state.nodes();
        Subject { node, old: View::of(nodes.get(node)), nodes }
    }
}

/// Starts and ends a recording.
impl Recorder {
    /// Makes an empty recorder ready for a change.
    #[inline]
    pub(crate) fn start(&mut self, watched: bool, inverses: Option<Inverses>) {
        self.watched = watched;
        self.inverses = inverses;
    }

    /// Forgets a change. The room of a small one is kept, so that a keystroke needs no allocation here.
    pub(crate) fn clear(&mut self) {
        let is_small = self.records.len() <= KEPT_RECORDS && self.texts.len() <= KEPT_RECORDS;
        let is_plain = self.generations.is_empty() && self.inserted.is_empty() && self.marks.is_empty();
        if !is_small || !is_plain || self.relocations.is_some() {
            *self = Recorder::default();
            return;
        }
        self.records.clear_and_keep_room();
        self.texts.clear();
        self.inverses = None;
        self.merged.clear();
    }

    #[inline]
    pub(crate) fn wants_patches(&self) -> bool {
        self.watched
    }

    #[inline]
    pub(crate) fn wants_inverses(&self) -> bool {
        self.inverses.is_some()
    }
}

/// Records edits.
impl Recorder {
    /// Records that a container has changed. `old_value` is from [before](Self::old_value) that.
    #[inline]
    pub(crate) fn touch(&mut self, node: NodeIdx, old_value: Option<Value>) {
        let record = self.records.entry(node).or_default();
        if !record.is_touched {
            record.is_touched = true;
            record.old_value = old_value;
        }
    }

    /// Reads the value of a container that is about to change, unless patches are not needed or it has changed
    /// already. A map or a large set is returned empty, because its entries are recorded separately.
    #[inline]
    pub(crate) fn old_value(&self, subject: Subject<'_>) -> Option<Value> {
        // Lists, logs and trees are recorded by their entries.
        let has_entries =
            matches!(subject.old.ty(), ContainerType::List | ContainerType::Log | ContainerType::Tree);
        if self.watched && !has_entries { self.read_old_value(subject) } else { None }
    }

    fn read_old_value(&self, Subject { node, old, nodes }: Subject<'_>) -> Option<Value> {
        let here = old.node().filter(|here| here.has_dots())?;
        let record = self.records.get(&node);
        match (old.ty(), record) {
            (_, Some(record)) if record.is_touched => None,
            (ContainerType::Map, _) => self.had_values(here, nodes).then(|| Value::Map(BTreeMap::new())),
            (_, Some(Record { diff: Diff::Set(set), .. })) if set.was_large() => {
                Some(Value::List(Vec::new()))
            }
            _ => here.leaf(),
        }
    }

    /// The part of a node's record that depends on its type. `start` makes it at the first change.
    #[inline]
    fn diff(&mut self, node: NodeIdx, start: impl FnOnce() -> Diff) -> Option<&mut Diff> {
        if !self.watched {
            return None;
        }
        let diff = &mut self.records.entry(node).or_default().diff;
        if let Diff::None = diff {
            *diff = start();
        }
        Some(diff)
    }

    #[inline]
    fn list_diff(&mut self, list: Subject<'_>) -> Option<&mut ListDiff> {
        match self.diff(list.node, || Diff::List(ListDiff::new(&list.old)))? {
            Diff::List(diff) => Some(diff),
            _ => None,
        }
    }

    /// Records what is at placeholders of a list before they change.
    pub(crate) fn list(&mut self, list: Subject<'_>, placeholders: impl Iterator<Item = Dot>) {
        if let Some(diff) = self.list_diff(list) {
            for placeholder in placeholders {
                diff.note(&list.old, placeholder);
            }
        }
    }

    /// Records the placeholders of the moved list elements that contain a node.
    #[inline]
    pub(crate) fn moved_elements_above(&mut self, state: &State, node: NodeIdx) {
        for (node, list) in state.nodes().upwards(node) {
            if let Some(element) = state.nodes().key(node).item_name()
                && let Some(moves) = state.nodes().get(list).moves()
                && moves.moves(element).is_some()
            {
                self.list(Subject::of(state, list), std::iter::once(moves.slot(element)));
            }
        }
    }

    /// Like [`list`](Self::list), for placeholders that are about to be inserted.
    pub(crate) fn new_placeholders(&mut self, list: Subject<'_>, placeholders: Span) {
        if let Some(diff) = self.list_diff(list) {
            diff.note_new(placeholders);
        }
    }

    /// Records entries of a log before they are added or removed.
    pub(crate) fn log(&mut self, log: Subject<'_>, entries: impl Iterator<Item = Dot>) {
        let old = log.old.container().and_then(Container::log);
        if let Some(Diff::Log(diff)) = self.diff(log.node, || Diff::Log(LogDiff::new(old))) {
            diff.note(old, entries);
        }
    }

    /// Records members of a set before they are added or removed.
    pub(crate) fn set(&mut self, set: Subject<'_>, members: &[&Scalar]) {
        let old = set.old.container().and_then(Set::of);
        if let Some(Diff::Set(diff)) = self.diff(set.node, || Diff::Set(SetDiff::new(old))) {
            diff.note(old, members);
        }
    }

    /// Records where nodes of a tree are before they are created, moved or removed.
    pub(crate) fn tree(&mut self, tree: Subject<'_>, nodes: impl Iterator<Item = Dot>) {
        let old = tree.old.container().and_then(Container::tree).map(TreeState::nodes);
        if let Some(Diff::Tree(diff)) = self.diff(tree.node, || Diff::Tree(TreeDiff::new(old))) {
            diff.note(old, nodes);
        }
    }

    /// Records a change of a text; one that continues the last change is merged with it.
    pub(crate) fn text(&mut self, text: NodeIdx, patch: TextPatch) {
        let Some(Diff::Text(growth)) = self.diff(text, || Diff::Text(0)) else { return };
        match &patch {
            TextPatch::Insert { text, .. } => *growth += text.chars().count() as isize,
            TextPatch::Delete { len, .. } => *growth -= len.chars() as isize,
        }
        match self.texts.last_mut() {
            Some((last_text, last)) if *last_text == text && last.goes_on(&patch) => last.extend(patch),
            _ => self.texts.push((text, patch)),
        }
    }

    /// Records what was inserted in a text that has marks.
    pub(crate) fn inserted(&mut self, text: NodeIdx, spans: impl IntoIterator<Item = Span>) {
        self.inserted.entry(text).or_default().extend(spans);
    }

    /// Records which marks of a text were added and removed.
    pub(crate) fn marks(&mut self, text: NodeIdx, changes: MarkChanges) {
        self.marks.entry(text).or_default().extend(changes);
    }

    pub(crate) fn inverse(&mut self, inverse: Inverse) {
        if let Some(inverses) = &mut self.inverses {
            inverses.note(inverse);
        }
    }

    #[inline]
    pub(crate) fn inverses(&mut self) -> Option<&mut Inverses> {
        self.inverses.as_mut()
    }

    #[inline]
    pub(crate) fn take_inverses(&mut self) -> Option<Inverses> {
        self.inverses.take()
    }

    /// Goes on recording inverses after [`take_inverses`](Self::take_inverses).
    pub(crate) fn resume_inverses(&mut self, inverses: Inverses) {
        self.inverses = Some(inverses);
    }
}

/// Reads what has been recorded. The nodes come in no particular order.
impl Recorder {
    pub(crate) fn has_touched(&self, node: NodeIdx) -> bool {
        self.records.get(&node).is_some_and(|record| record.is_touched)
    }

    /// The containers other than texts that events have changed.
    pub(crate) fn touched(&self) -> impl Iterator<Item = NodeIdx> {
        self.records.iter().filter(|(_, record)| record.is_touched).map(|(node, _)| *node)
    }

    /// The containers that events have changed, including texts.
    pub(crate) fn written(&self) -> impl Iterator<Item = NodeIdx> {
        let is_written = |record: &Record| record.is_touched || matches!(record.diff, Diff::Text(_));
        self.records.iter().filter(move |(_, record)| is_written(record)).map(|(node, _)| *node)
    }

    /// Like [`written`](Self::written), and also the lists, logs and trees whose order may have changed.
    pub(crate) fn changed(&self) -> impl Iterator<Item = NodeIdx> {
        self.records.iter().filter(|(_, record)| record.is_changed()).map(|(node, _)| *node)
    }

    /// The members of a set that may have changed.
    pub(crate) fn members(&self, set: NodeIdx) -> impl Iterator<Item = &Scalar> {
        let diff = match self.records.get(&set) {
            Some(Record { diff: Diff::Set(diff), .. }) => Some(diff),
            _ => None,
        };
        diff.into_iter().flat_map(SetDiff::members)
    }

    /// Calls `f` with each list element that was at a touched placeholder, and its list.
    pub(crate) fn for_each_element(&self, mut f: impl FnMut(NodeIdx, Dot)) {
        for (list, record) in self.records.iter() {
            if let Diff::List(diff) = &record.diff {
                diff.elements().for_each(|element| f(*list, element));
            }
        }
    }

    /// The marks that were added and removed, by text.
    pub(crate) fn new_marks(&self) -> impl Iterator<Item = (NodeIdx, &MarkChanges)> {
        self.marks.iter().map(|(text, changes)| (*text, changes))
    }
}

impl Record {
    /// Members of a set are recorded before an edit that may turn out to write nothing.
    fn is_changed(&self) -> bool {
        self.is_touched || !matches!(self.diff, Diff::None | Diff::Set(_))
    }
}
