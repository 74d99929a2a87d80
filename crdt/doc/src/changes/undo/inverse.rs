//! [`Inverse`]: an edit that reverts another one. [`Inverses`] collects those of a transaction.

use std::ops::Range;

use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Hlc, Span};
use smol_str::SmolStr;

use super::field::Field;
use super::reformat::Reformat;
use crate::changes::moves::inverse::RecordEdit;
use crate::state::State;
use crate::state::authorship::is_foreign;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::leaf::LeafWrite;
use crate::state::marks::{Index, Placed, Rank, Style};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::tree::Spot as NodeSpot;
use crate::text::{Cursor, Text, byte_of_char};
use crate::value::Scalar;

/// An edit that reverts another one. It refers to ids instead of positions, so it stays valid whatever other
/// replicas do in the meantime.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Inverse {
    /// Deletes those characters that are still there.
    Delete { path: Path, first: Dot, len: u64 },
    /// Inserts deleted text again at its old place; it counts as the same characters from then on. An undo gives
    /// it `style`, which it had when it was deleted.
    Insert { path: Path, first: Dot, left: Option<Dot>, text: String, style: Style },
    /// Adds marks, for a rebase or for a block whose marker is about to be deleted.
    Marks { path: Path, marks: Vec<(SmolStr, Scalar, Cursor, Cursor)> },
    /// Gives an attribute its earlier values.
    Reformat { path: Path, before: Box<Reformat> },
    /// Writes to a leaf.
    Leaf(Path, LeafWrite),
    /// Clears a container.
    Clear { path: Path },
    /// Takes back the write `new` of a last-writer-wins register and restores `old`, unless others have written it.
    Overwrite { path: Path, old: Option<Write>, new: Option<Write> },
    /// Takes back the addition or reset that `event` has made, unless its counter has been removed or reset since.
    Subtract { path: Path, n: i64, event: Dot },
    /// Removes a counter that is back at zero, unless another replica has added to it.
    RemoveZero { path: Path },
    /// Ends what one event wrote, but nothing that others wrote there.
    Retract { path: Path, event: Dot },
    /// Gives a key the value that it had in a generation. The path leads to the key's generation register.
    /// `is_own` says that no other replica has written a part of that value.
    RestoreKey { path: Path, generation: Generation, is_own: bool, content: Vec<Inverse> },
    /// Restores a text or counter of a key or list element that has just been restored.
    RestoreField(Box<Field>),
    /// Keeps an empty container, or deletes an element.
    Existence { path: Path, edit: Existence },
    /// Removes an element from a list.
    RemoveElement { list: Path, element: Dot },
    /// Inserts an element again at its old place; it counts as the same from then on. What was below it follows.
    RestoreElement { list: Path, element: Dot, slot: Dot, left: Option<Dot>, holds: ElementContent },
    /// Moves an element back to its old place.
    MoveBack { list: Path, element: Dot, slot: Dot, left: Option<Dot> },
    /// Moves, restores or deletes a container that has been in another list or under another key.
    Record { home: Path, edit: Box<RecordEdit> },
    /// Puts a node of a tree at its old place, or in the trash.
    Stand { tree: Path, node: Dot, at: Option<NodeSpot> },
    /// Creates a node again at its old place; it counts as the same from then on. Its content follows.
    RestoreNode { tree: Path, node: Dot, at: NodeSpot },
    /// Turns a container back into the plain value that it has continued from; see `conversions.rs`.
    Conversion { path: Path, reverts: Vec<Inverse> },
    /// Several, in order.
    All(Vec<Inverse>),
}

/// A value of a last-writer-wins register.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Write {
    pub(crate) event: Dot,
    pub(crate) stamp: Hlc,
    pub(crate) value: Scalar,
}

impl Write {
    /// The write that a container shows, if it is a register.
    pub(crate) fn shown_by(container: &Container) -> Option<Write> {
        let Container::Register(register) = container else { return None };
        register.latest().map(|(event, stamp, value)| Write { event, stamp, value: value.clone() })
    }
}

/// The positions within a range at which marks start or end, sorted.
fn ends_within(marks: &[Placed<'_>], range: Range<usize>) -> Vec<usize> {
    let ends = marks.iter().flat_map(|placed| [placed.start.pos, placed.end.pos]);
    let mut ends: Vec<usize> =
        ends.filter(|pos| range.start < *pos && *pos < range.end).map(|pos| pos - range.start).collect();
    ends.lean_sort_unstable();
    ends.dedup();
    ends
}

/// Splits runs of characters at the given offsets, counted over all runs.
fn cut(runs: impl IntoIterator<Item = Span>, at: Vec<usize>) -> Vec<Span> {
    let (mut out, mut done, mut at) = (Vec::new(), 0, at.into_iter().peekable());
    for mut run in runs {
        while let Some(cut) = at.next_if(|cut| (*cut as u64) < done + run.len()) {
            let middle = run.after + (cut as u64 - done);
            if middle > run.after {
                out.push(Span { to: middle, ..run });
            }
            (done, run.after) = (cut as u64, middle);
        }
        done += run.len();
        out.push(run);
    }
    out
}

/// What an element of a list holds from its first event on.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum ElementContent {
    Plain(Scalar),
    Container(ContainerType),
}

/// The part of an [`Inverse`] that reverts the creation or deletion of a container. Each variant says what its path
/// leads to.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Existence {
    /// Keeps a container while it is empty. The path leads to a text, or to the placeholder of a list or map.
    Keep,
    /// Records that a list or map was removed while it had no placeholder. It may get one after a redo, which the next undo
    /// has to remove. The path leads to the placeholder.
    Unkept,
    /// Gives a key of a restored map its former generation, unless it has one. The path leads to the key's generation
    /// register.
    Resume(Generation),
    /// Deletes a key whose value was created in this generation. The path is as for `Resume`.
    #[cfg_attr(not(feature = "serde"), expect(dead_code, reason = "only structs need it"))]
    DeleteKey(Generation),
    /// Records that a whole map was written under a key. An undo leaves all of it if others have written into it.
    /// The path is as for `Resume`.
    Created,
    /// Records that such a map was removed again, so that its redo records `Created`.
    Uncreated,
    /// Deletes a list element. The path leads to its tombstone.
    DeleteElement,
    /// Records that a deleted element was restored, so that a redo deletes it instead of removing it. The path
    /// is as for `DeleteElement`.
    ElementRestored,
}

impl Existence {
    pub(crate) fn at(self, path: Path) -> Inverse {
        Inverse::Existence { path, edit: self }
    }
}

impl Inverse {
    /// The inverse that puts the value of `name` in the map at `map` back under its key.
    pub(crate) fn restore_key(state: &State, map: &Path, name: &Name) -> Option<Inverse> {
        let mut content = Vec::new();
        for key in state.keys_named(map, name) {
            restore_in_record(state, &map.child(key), &mut content);
        }
        let path = map.child(Key::generation_of(name.as_str()?));
        let is_own = !state.any_event_under(map, name, &|event| is_foreign(event, &[state.author()]));
        Some(Inverse::RestoreKey { path, generation: name.generation(), is_own, content })
    }

    /// The path of the container that the inverse edits, and the element or node in it, if it names one.
    pub(crate) fn target(&self) -> Option<(&Path, Option<Dot>)> {
        use Inverse::*;
        match self {
            Delete { path, .. }
            | Insert { path, .. }
            | Marks { path, .. }
            | Reformat { path, .. }
            | Leaf(path, _)
            | Clear { path }
            | Overwrite { path, .. }
            | Subtract { path, .. }
            | RemoveZero { path }
            | Retract { path, .. }
            | RestoreKey { path, .. }
            | Conversion { path, .. }
            | Existence { path, .. } => Some((path, None)),
            RemoveElement { list, element } | RestoreElement { list, element, .. } => {
                Some((list, Some(*element)))
            }
            Record { home, .. } => Some((home, None)),
            MoveBack { list, .. } => Some((list, None)),
            Stand { tree, node, .. } | RestoreNode { tree, node, .. } => Some((tree, Some(*node))),
            RestoreField(field) => Some((&field.path, None)),
            All(_) => None,
        }
    }

    /// The event that wrote the value, text or element that this inverse restores.
    pub(crate) fn restored_event(&self) -> Option<Dot> {
        match self {
            Inverse::Overwrite { old, .. } => old.as_ref().map(|old| old.event),
            Inverse::Insert { first: event, .. } | Inverse::RestoreElement { element: event, .. } => {
                Some(*event)
            }
            _ => None,
        }
    }

    /// The inverse of the next event, which adds `n` to a counter that may not exist yet.
    pub(crate) fn subtract(state: &State, path: &Path, n: i64) -> Inverse {
        let subtract = Inverse::Subtract { path: path.clone(), n, event: state.next_event(1) };
        match state.container(path.keys()) {
            Some(_) => subtract,
            None => Inverse::All(vec![subtract, Inverse::RemoveZero { path: path.clone() }]),
        }
    }

    /// The inverses that restore a range of text that is about to be deleted, to be run in this order. The range
    /// is split at mark boundaries, so that each part has one style.
    pub(crate) fn reinsert(
        text: &Text,
        index: Option<&Index>,
        path: &Path,
        range: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Inverse> + use<> {
        let whole = text.slice(range.clone());
        let mut rest = whole.as_str();
        let mut left = range.start.checked_sub(1).and_then(|pos| text.dot_at(pos));
        let mut pos = range.start;
        let (from, to) = (Rank::before(range.start), Rank::behind(range.end));
        let marks: Vec<Placed<'_>> =
            index.map(|index| index.between(from, to, text).collect()).unwrap_or_default();
        let spans = cut(text.stretches(range.clone()), ends_within(&marks, range));
        let mut waiting = marks.iter().peekable();
        let mut covering: Vec<&Placed<'_>> = Vec::new();
        let mut pieces = Vec::with_capacity(spans.len());
        for span in spans {
            while let Some(placed) = waiting.next_if(|placed| placed.start.pos <= pos) {
                covering.push(placed);
            }
            covering.retain(|placed| placed.end.pos > pos);
            let mut style = Style::default();
            for placed in &covering {
                style.add(placed);
            }
            let (own, later) = rest.split_at(byte_of_char(rest, span.len() as usize));
            let first = Dot::new(span.replica, span.after + 1);
            pieces.push(Inverse::Insert { path: path.clone(), first, left, text: own.into(), style });
            left = Some(Dot::new(span.replica, span.to));
            pos += span.len() as usize;
            rest = later;
        }
        pieces.into_iter()
    }

    /// The inverse that restores all visible content at a path and below it; `None` if there is none.
    pub(crate) fn restore(state: &State, path: &Path) -> Option<Inverse> {
        let mut all = Vec::new();
        restore_into(state, path, false, &mut all);
        (!all.is_empty()).then_some(Inverse::All(all))
    }

    /// The inverses that write the content of a moved record again.
    pub(crate) fn content_of(state: &State, home: &Path) -> Vec<Inverse> {
        let mut content = Vec::new();
        restore_into(state, home, true, &mut content);
        content
    }

    /// The inverse that writes the current value of a leaf container again.
    pub(crate) fn rewrite(leaf: &Container, path: &Path) -> Option<Inverse> {
        let mut all = Vec::new();
        restore_leaf(leaf, path, &mut all);
        (!all.is_empty()).then_some(Inverse::All(all))
    }

    /// Sets the placeholder or character behind which the first restored element or text goes.
    pub(crate) fn stand_after(&mut self, placeholder: Option<Dot>) {
        match self {
            Inverse::All(all) => all.iter_mut().take(1).for_each(|first| first.stand_after(placeholder)),
            Inverse::RestoreElement { left, .. } | Inverse::Insert { left, .. } => *left = placeholder,
            _ => {}
        }
    }

    /// What restores an element of a list with all its content.
    pub(crate) fn restore_element(state: &State, list: &Path, element: Dot) -> Option<Inverse> {
        let mut all = Vec::new();
        restore_element_into(state, list, element, &mut all);
        Some(Inverse::All(all))
    }
}

/// Like [`restore_into`], for a part of a key or list element that is removed as a whole.
fn restore_in_record(state: &State, path: &Path, all: &mut Vec<Inverse>) {
    let start = all.len();
    restore_into(state, path, true, all);
    let is_field = path.parent().is_some_and(|(_, key)| is_field(key));
    if is_field && all.len() > start {
        let content = all.split_off(start);
        all.push(Field::inverse(state, path, content));
    }
}

fn is_field(key: &Key) -> bool {
    matches!(key.ty, ContainerType::Text | ContainerType::Counter)
}

fn restore_into(state: &State, path: &Path, is_in_record: bool, all: &mut Vec<Inverse>) {
    let Some((above, key)) = path.parent() else { return };
    if state.is_kept_text(path) {
        all.push(Existence::Keep.at(path.clone()));
    }
    // Others may have moved the records in a list or map elsewhere, and it has to return without them.
    if let Some(placeholder) = key.ty.placeholder().filter(|_| key.ty.nests() && key.item_name().is_none())
        && is_in_record
        && state.nodes().has_moves()
        && !state.view_at(path).is_away()
        && state.view_at(path).has_visible_content()
    {
        all.push(Existence::Keep.at(path.beside(placeholder)));
    }
    match (key.ty, state.container(path.keys())) {
        (ContainerType::Text, _) => {
            let Some(text) = state.texts().get(path) else { return };
            all.extend(Inverse::reinsert(text, None, path, 0..text.len()));
            if let Some(index) = state.marks_of(path) {
                let reformat = |before| Inverse::Reformat { path: path.clone(), before: Box::new(before) };
                all.extend(Reformat::whole_text(text, index, state.next_event(1)).into_iter().map(reformat));
            }
        }
        (ContainerType::List, _) => {
            let elements = state.elements(path);
            elements.into_iter().for_each(|element| restore_element_into(state, path, element, all));
        }
        (ContainerType::Map, _) => {
            let keys = state.keys_below(path);
            for keys in keys.chunk_by(|a, b| a.name == b.name) {
                let mut unguarded = keys.iter().filter(|key| !is_in_record || !is_field(key));
                if unguarded.any(|key| would_double(state, &path.child(key.clone()))) {
                    all.extend(Inverse::restore_key(state, path, &keys[0].name));
                    continue;
                }
                for key in keys {
                    let child = path.child(key.clone());
                    if is_in_record {
                        restore_in_record(state, &child, all);
                    } else {
                        restore_into(state, &child, false, all);
                    }
                }
            }
        }
        (ContainerType::Tree, Some(Container::Tree(tree))) => {
            // The trash, too: an earlier step may restore it.
            for node in tree.all() {
                let at = tree.spot(node);
                all.push(Inverse::RestoreNode { tree: path.clone(), node, at });
                restore_into(state, &path.child(Key::item(node, ContainerType::Map)), is_in_record, all);
            }
            let removed = tree.trash().map(|node| Inverse::Stand { tree: path.clone(), node, at: None });
            all.extend(removed);
        }
        // Resuming the greatest generation would hide the value that overrides it.
        (ContainerType::Generation, _) if state.is_overridden(path) => {
            let (map, key) = (Path::from(above), key.name.as_str().unwrap_or_default());
            all.extend(Inverse::restore_key(state, &map, &state.current_name(&map, key)));
        }
        (_, Some(container)) => restore_leaf(container, path, all),
        (_, None) => {}
    }
}

/// Whether the container at a path needs a new generation when it is restored, because another replica may restore it in
/// the same list element, and the two copies would add up. The only author of its content can restore it in place.
fn would_double(state: &State, path: &Path) -> bool {
    use ContainerType::{Counter, Log, Text, Tree};
    path.parent().is_some_and(|(_, key)| matches!(key.ty, Text | Counter | Log | Tree))
        && path.items().next().is_some()
        && state.is_shared(path, &[state.author()])
}

fn restore_leaf(container: &Container, path: &Path, all: &mut Vec<Inverse>) {
    let path = || path.clone();
    match container {
        // The restored value keeps its timestamp, so that it still loses against later writes.
        Container::Register(_) => {
            all.push(Inverse::Overwrite { path: path(), old: Write::shown_by(container), new: None });
        }
        Container::EmptyList(_) | Container::EmptyMap(_) => all.push(Existence::Keep.at(path())),
        Container::Generation(register) => {
            all.extend(register.get().map(|generation| Existence::Resume(*generation).at(path())));
        }
        _ => container.rewrite(&mut |write| all.push(Inverse::Leaf(path(), write))),
    }
}

fn restore_element_into(state: &State, list: &Path, element: Dot, all: &mut Vec<Inverse>) {
    let name = Name::Item(element);
    // A record from elsewhere has an inverse of its own.
    if state.has_guest(list, &name) {
        return;
    }
    let slot = state.list(list).map_or(element, |list| list.slot(element));
    let (left, holds) = (state.left_of(list, slot), held(state, list, element));
    let plain = matches!(holds, ElementContent::Plain(_));
    all.push(Inverse::RestoreElement { list: list.clone(), element, slot, left, holds });
    for key in Key::all_named(&name).filter(|key| !plain || key.ty != ContainerType::Register) {
        restore_in_record(state, &list.child(key), all);
    }
}

fn held(state: &State, list: &Path, element: Dot) -> ElementContent {
    if let Some(kind) = state.container_kind(list, element) {
        return ElementContent::Container(kind);
    }
    match state.container(list.child(Key::item(element, ContainerType::Register)).keys()) {
        Some(Container::Register(register)) => {
            ElementContent::Plain(register.get().cloned().unwrap_or_default())
        }
        _ => ElementContent::Plain(Scalar::Null),
    }
}

/// The inverses of one undo step, oldest first. Edits that continue each other share one inverse, so
/// continuous typing takes no extra memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inverses {
    pub(super) all: Vec<Inverse>,
    /// Whether the transaction has added anything.
    pub(super) grown: bool,
}

/// The end of some [`Inverses`] before a transaction that may fail. Of the inverses that are already there,
/// a transaction changes only the last one.
#[derive(Debug)]
pub(crate) struct InversesEnd {
    len: usize,
    last: Option<Inverse>,
}

impl Inverses {
    pub(crate) fn end(&self) -> InversesEnd {
        InversesEnd { len: self.all.len(), last: self.all.last().cloned() }
    }

    /// The inverses in the order in which they must run.
    pub(crate) fn into_reverts(self) -> Vec<Inverse> {
        self.all.into_iter().rev().collect()
    }

    /// Drops all that was noted since `end` was taken.
    pub(crate) fn truncate(&mut self, end: InversesEnd) {
        self.all.truncate(end.len.saturating_sub(1));
        self.all.extend(end.last);
        self.grown = false;
    }
}

/// How many bytes of deleted text an inverse may have while it grows character by character: each new one may move
/// the rest.
const MAX_GROWN: usize = 4096;

impl Inverses {
    /// Makes the undo of the mark that an event has just written leave this value.
    #[cfg(feature = "json")]
    pub(crate) fn revert_mark_to(&mut self, event: Dot, value: &str) {
        if let Some(Inverse::Reformat { before, .. }) = self.all.last_mut()
            && before.event == event
        {
            for run in &mut before.runs {
                run.value = value.into();
            }
        }
    }

    /// Lets the last insertion include the events from `from` up to `next`, which have left no visible character. The
    /// next insertion then continues it, and an undo deletes both at once.
    #[cfg(feature = "json")]
    pub(crate) fn pass_over(&mut self, from: Dot, next: Dot) {
        if let Some(Inverse::Delete { first, len, .. }) = self.all.last_mut()
            && (first.replica, first.seq + *len) == (from.replica, from.seq)
        {
            *len += next.seq - from.seq;
        }
    }

    pub(crate) fn note(&mut self, inverse: Inverse) {
        self.grown = true;
        if let (
            Some(Inverse::Delete { path, first, len }),
            Inverse::Delete { path: on, first: next, len: more },
        ) = (self.all.last_mut(), &inverse)
            && (first.replica, first.seq + *len) == (next.replica, next.seq)
            && path == on
        {
            *len += more;
        } else {
            self.all.push(inverse);
        }
    }

    /// Records what restores the characters of a range that is about to be deleted.
    pub(crate) fn note_deletion(
        &mut self,
        text: &Text,
        index: Option<&Index>,
        path: &Path,
        range: Range<usize>,
    ) {
        self.grown = true;
        if range.len() != 1 || self.reinsert_more(text, index, path, range.start).is_none() {
            // An undo runs the last inverse first, and each part needs its left neighbour.
            self.all.extend(Inverse::reinsert(text, index, path, range).rev());
        }
    }

    /// Extends the last inverse to also restore the character at `pos`, if that is right beside what it restores, and
    /// no mark starts or ends there.
    fn reinsert_more(&mut self, text: &Text, index: Option<&Index>, path: &Path, pos: usize) -> Option<()> {
        let Inverse::Insert { path: at, first, left, text: back, .. } = self.all.last_mut()? else {
            return None;
        };
        let dot = text.dot_at(pos).filter(|_| at == path && back.len() < MAX_GROWN)?;
        let is_before = text.adjoin(dot, *first);
        if !is_before {
            let last = Dot::new(first.replica, first.seq + back.chars().count() as u64 - 1);
            text.adjoin(last, dot).then_some(())?;
        }
        let (from, to) = (Rank::behind(pos), Rank::before(pos + 1));
        let mut marks = index.into_iter().flat_map(|index| index.touching(from, to, text));
        if marks.any(|placed| placed.start.pos >= pos || placed.end.pos <= pos + 1) {
            return None;
        }
        let character = text.char_at(pos)?;
        if is_before {
            back.insert(0, character);
            (*first, *left) = (dot, pos.checked_sub(1).and_then(|pos| text.dot_at(pos)));
        } else {
            back.push(character);
        }
        Some(())
    }
}
