//! [`Inverse`]: an edit that reverts another one. [`Inverses`] collects those of a transaction.

use std::ops::Range;

use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Hlc, Span};
use smol_str::SmolStr;

use super::reformat::Reformat;
use crate::state::State;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::marks::{Index, Rank, Style};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::tree::Spot as NodeSpot;
use crate::text::{Cursor, Text};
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
    /// Adds marks, for a rebase.
    Marks { path: Path, marks: Vec<(SmolStr, Scalar, Cursor, Cursor)> },
    /// Gives an attribute its earlier values.
    Reformat { path: Path, before: Box<Reformat> },
    /// Writes a register, or clears it.
    Put { path: Path, value: Option<Scalar> },
    /// Writes a register of several values, or clears it.
    Offer { path: Path, value: Option<Scalar> },
    /// Adds to a counter.
    Add { path: Path, n: i64 },
    /// Removes a counter that is back at zero, unless another replica has added to it.
    RemoveZero { path: Path },
    /// Adds a member to a set, or removes it.
    Member { path: Path, member: Scalar, put_in: bool },
    /// Raises or lowers a flag.
    Flag { path: Path, enable: bool },
    /// Appends an entry with its old time to a log.
    Append { path: Path, stamp: Hlc, entry: Scalar },
    /// Ends what one event wrote, but nothing that others wrote there.
    Retract { path: Path, event: Dot },
    /// Keeps an empty container, or deletes a key or an element.
    Existence { path: Path, edit: Existence },
    /// Removes an element from a list.
    RemoveElement { list: Path, element: Dot },
    /// Inserts an element again at its old place; it counts as the same from then on. What was below it follows.
    RestoreElement { list: Path, element: Dot, slot: Dot, left: Option<Dot>, holds: ElementContent },
    /// Moves an element back to its old place.
    MoveBack { list: Path, element: Dot, slot: Dot, left: Option<Dot> },
    /// Puts a node of a tree at its old place, or in the trash.
    Stand { tree: Path, node: Dot, at: Option<NodeSpot> },
    /// Creates a node again at its old place; it counts as the same from then on. Its content follows.
    RestoreNode { tree: Path, node: Dot, at: NodeSpot },
    /// Several, in order.
    All(Vec<Inverse>),
}

/// The positions within a range at which marks start or end, sorted.
fn ends_within(text: &Text, index: Option<&Index>, range: Range<usize>) -> Vec<usize> {
    let (from, to) = (Rank::before(range.start), Rank::behind(range.end));
    let marks = index.into_iter().flat_map(|index| index.between(from, to, text));
    let ends = marks.flat_map(|placed| [placed.start.pos, placed.end.pos]);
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
    /// Deletes a key, and prepares it for the restored value of this generation. The path leads to the key's
    /// generation register.
    Renew(Generation),
    /// Gives a key of a restored map its former generation, unless it has one. The path is as for `Renew`.
    Resume(Generation),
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

    /// The inverse that puts the value of `name` in the map at `map` back under its key, in place of whatever
    /// is there by then.
    pub(crate) fn restore_key(state: &State, map: &Path, name: &Name) -> Option<Inverse> {
        let renew = Existence::Renew(name.generation()).at(map.child(Key::generation_of(name.as_str()?)));
        let content = Key::all_named(name).filter_map(|key| Inverse::restore(state, &map.child(key)));
        Some(Inverse::All([renew].into_iter().chain(content).collect()))
    }
}

impl Inverse {
    /// The inverse of adding `n` to a counter, which may not exist yet.
    pub(crate) fn subtract(counter: Option<&Container>, path: &Path, n: i64) -> Option<Inverse> {
        let subtract = Inverse::Add { path: path.clone(), n: n.checked_neg()? };
        Some(match counter {
            Some(_) => subtract,
            None => Inverse::All(vec![subtract, Inverse::RemoveZero { path: path.clone() }]),
        })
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
        let mut chars = whole.chars();
        let mut left = range.start.checked_sub(1).and_then(|pos| text.dot_at(pos));
        let mut pos = range.start;
        let spans = cut(text.stretches(range.clone()), ends_within(text, index, range));
        let pieces = spans.into_iter().map(|span| {
            let first = Dot::new(span.replica, span.after + 1);
            let before = left.replace(Dot::new(span.replica, span.to));
            let style = Style::of(index.into_iter().flat_map(|index| index.at(pos, text)));
            let text = chars.by_ref().take(span.len() as usize).collect();
            pos += span.len() as usize;
            Inverse::Insert { path: path.clone(), first, left: before, text, style }
        });
        pieces.collect::<Vec<_>>().into_iter()
    }

    /// The inverse that restores all visible content at a path and below it; `None` if there is none.
    pub(crate) fn restore(state: &State, path: &Path) -> Option<Inverse> {
        let mut all = Vec::new();
        restore_into(state, path, &mut all);
        (!all.is_empty()).then_some(Inverse::All(all))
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

fn restore_into(state: &State, path: &Path, all: &mut Vec<Inverse>) {
    let Some((above, key)) = path.parent() else { return };
    if state.is_kept_text(path) {
        all.push(Existence::Keep.at(path.clone()));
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
        (ContainerType::Map, container) => {
            for key in state.keys_below(path, container.and_then(Container::children)) {
                restore_into(state, &path.child(key), all);
            }
        }
        (ContainerType::Tree, Some(Container::Tree(tree))) => {
            // The trash, too: an earlier step may restore it.
            for node in tree.all() {
                let at = tree.spot(node);
                all.push(Inverse::RestoreNode { tree: path.clone(), node, at });
                restore_into(state, &path.child(Key::item(node, ContainerType::Map)), all);
            }
            let removed = tree.trash().map(|node| Inverse::Stand { tree: path.clone(), node, at: None });
            all.extend(removed);
        }
        // Resuming the greatest generation would hide the value that overrides it.
        (ContainerType::Generation, _) if state.is_overridden(path) => {
            let (map, key) = (Path::from(above), key.name.as_str().unwrap_or_default());
            all.extend(Existence::restore_key(state, &map, &state.current_name(&map, key)));
        }
        (_, Some(container)) => restore_leaf(container, path, all),
        (_, None) => {}
    }
}

fn restore_leaf(container: &Container, path: &Path, all: &mut Vec<Inverse>) {
    let path = || path.clone();
    let member = |member: &Scalar| Inverse::Member { path: path(), member: member.clone(), put_in: true };
    let put = |value: Scalar| Inverse::Put { path: path(), value: Some(value) };
    match container {
        Container::Set(set) => all.extend(set.iter().map(member)),
        Container::RwSet(set) => all.extend(set.iter().map(member)),
        // Adding zero writes nothing.
        Container::Counter(counter) if counter.get() == 0 => {
            all.extend([1, -1].map(|n| Inverse::Add { path: path(), n }));
        }
        Container::Counter(counter) => all.push(Inverse::Add { path: path(), n: counter.get() }),
        Container::Flag(flag) => all.push(Inverse::Flag { path: path(), enable: flag.is_enabled() }),
        Container::Values(register) => {
            all.extend(
                register.iter().next().map(|v| Inverse::Offer { path: path(), value: Some(v.clone()) }),
            );
        }
        Container::Register(register) => all.extend(register.get().cloned().map(put)),
        Container::DwFlag(flag) if flag.is_enabled() => {
            all.push(Inverse::Flag { path: path(), enable: true })
        }
        Container::Max(register) => all.extend(register.get().map(|n| put((*n).into()))),
        Container::Min(register) => all.extend(register.get().map(|n| put((*n).into()))),
        Container::Log(log) => all.extend(log.stamped().map(|(stamp, _, entry)| Inverse::Append {
            path: path(),
            stamp,
            entry: entry.clone(),
        })),
        Container::EmptyList(_) | Container::EmptyMap(_) => all.push(Existence::Keep.at(path())),
        Container::Generation(register) => {
            all.extend(register.get().map(|generation| Existence::Resume(*generation).at(path())));
        }
        Container::Empty
        | Container::Deleted(_)
        | Container::List(_)
        | Container::Map(_)
        | Container::Present(_)
        | Container::Tree(_)
        | Container::Marks(_)
        | Container::DwFlag(_) => {}
    }
}

fn restore_element_into(state: &State, list: &Path, element: Dot, all: &mut Vec<Inverse>) {
    let name = Name::Item(element);
    let slot = state.list(list).map_or(element, |list| list.slot(element));
    let (left, holds) = (state.left_of(list, slot), held(state, list, element));
    let plain = matches!(holds, ElementContent::Plain(_));
    all.push(Inverse::RestoreElement { list: list.clone(), element, slot, left, holds });
    for key in Key::all_named(&name).filter(|key| !plain || key.ty != ContainerType::Register) {
        restore_into(state, &list.child(key), all);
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
