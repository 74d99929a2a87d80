//! Rebasing: replays the unsent edits of a replica that has fallen behind the garbage collection horizon.
//!
//! Such edits cannot be merged, because the history that they depend on is gone. [`Finder`] compares the two
//! documents and turns each unsent edit into an [`Inverse`], the form in which undo stores edits.
//! [`Rebase::apply`](crate::Rebase::apply) then runs the approved ones as a new transaction.

mod existence;
pub(crate) mod moves;

use std::fmt;
use std::ops::Range;

use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Dot, Span, VersionVector};

use crate::changes::undo::inverse::{Existence, Inverse};
use crate::state::State;
use crate::state::container::Container;
use crate::state::gc::can_reference;
use crate::state::leaf::LeafWrite;
use crate::state::marks::{Index, Mark, MarkEntry, Placed};
use crate::state::nodes::NodeRef;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::tree::{Spot, TreeState};
use crate::text::{Cursor, Side, Text};
use crate::value::{Scalar, Value};

/// Describes what a [rebased](crate::Doc::rebase) edit does, so that a user can review it.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub enum RebasedChange {
    /// Inserts this text.
    Inserted(String),
    /// Deletes this text, which the target document still has.
    Deleted(String),
    /// Sets or removes an attribute on a range of text.
    Marked {
        /// The text in the range.
        text: String,
        /// The attribute.
        key: String,
        /// Its value; `None` if it was removed.
        value: Option<Scalar>,
    },
    /// Writes a register.
    Put {
        /// The value to write.
        value: Value,
        /// The value that the target document has now.
        now: Option<Value>,
    },
    /// Removes this value, which the target document still has.
    Removed(Value),
    /// Adds this member to a set.
    Added(Value),
    /// Removes this member from a set.
    Taken(Value),
    /// Adds this amount to a counter.
    Counted(i64),
    /// Enables (`true`) or disables a flag.
    Flagged(bool),
    /// Appends this entry to a log.
    Appended(Value),
    /// Creates a list element or a tree node with this content, or this empty container.
    Made(Value),
    /// Moves the list element, container or tree node that has this content.
    Moved(Value),
    /// Removes the list element or tree node that has this content.
    Dropped(Value),
}

/// One unsent edit that [`Doc::rebase`](crate::Doc::rebase) found.
#[derive(Clone, PartialEq, Debug)]
pub struct RebasedEdit {
    pointer: String,
    what: RebasedChange,
    has_place: bool,
    redo: Inverse,
}

impl RebasedEdit {
    /// The JSON pointer of the edited text, list, tree or value, in the document that fell behind.
    pub fn path(&self) -> &str {
        &self.pointer
    }

    /// Describes the edit.
    pub fn what(&self) -> &RebasedChange {
        &self.what
    }

    /// Whether the edit can be replayed. It cannot if it lies inside a list element or tree node that others
    /// have removed, or under a key that they have deleted, because replaying it would bring that back.
    #[doc(alias = "is_applicable")]
    pub fn has_place(&self) -> bool {
        self.has_place
    }

    /// The edit in the form in which it can be run.
    pub(crate) fn into_inverse(self) -> Inverse {
        self.redo
    }
}

impl fmt::Display for RebasedEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.pointer)?;
        match &self.what {
            RebasedChange::Inserted(text) => write!(f, "insert {text:?}"),
            RebasedChange::Deleted(text) => write!(f, "delete {text:?}"),
            RebasedChange::Marked { text, key, value: Some(value) } => {
                write!(f, "mark {text:?} {key} {value}")
            }
            RebasedChange::Marked { text, key, value: None } => write!(f, "unmark {text:?} {key}"),
            RebasedChange::Put { value, now: Some(now) } => write!(f, "put {value} for {now}"),
            RebasedChange::Put { value, now: None } => write!(f, "put {value}"),
            RebasedChange::Removed(value) => write!(f, "remove {value}"),
            RebasedChange::Added(member) => write!(f, "add {member}"),
            RebasedChange::Taken(member) => write!(f, "take out {member}"),
            RebasedChange::Counted(n) => write!(f, "count {n:+}"),
            RebasedChange::Flagged(raised) => f.write_str(if *raised { "raise" } else { "lower" }),
            RebasedChange::Appended(entry) => write!(f, "append {entry}"),
            RebasedChange::Made(value) => write!(f, "make {value}"),
            RebasedChange::Moved(value) => write!(f, "move {value}"),
            RebasedChange::Dropped(value) => write!(f, "drop {value}"),
        }?;
        if self.has_place { Ok(()) } else { f.write_str(" (its place is gone)") }
    }
}

/// The edits that `stale` has and `onto` lacks, in the order in which they can be replayed.
pub(crate) fn unsent_edits(stale: &State, onto: &State) -> Vec<RebasedEdit> {
    let spans: Vec<Span> = stale.version().since(onto.version()).collect();
    let mut finder = Finder { stale, onto, edits: Vec::new(), deleted: SortedSet::new() };
    if !spans.is_empty() {
        finder.all(&spans);
        finder.records();
        finder.deleted_before_moves();
    }
    finder.edits
}

/// Finds the edits of one document that another lacks.
struct Finder<'a> {
    /// The document that fell behind.
    stale: &'a State,
    onto: &'a State,
    /// The generation registers of the keys with unsent deletions.
    deleted: SortedSet<Path>,
    edits: Vec<RebasedEdit>,
}

impl Finder<'_> {
    fn all(&mut self, spans: &[Span]) {
        let unsent: DotRanges = spans.iter().copied().collect();
        let (stale, onto) = (self.stale, self.onto);
        let written = stale.nodes().fragment(&unsent);
        self.values(&Path::default(), written.root());
        let ended = stale.removals().part(&unsent);
        self.removals(&Path::default(), onto.nodes().fragment(ended.removed()).root());
        for (path, text) in stale.texts().iter() {
            if self.is_part_of_another_edit(&path) {
                continue;
            }
            let gone = text.deleted_by(spans);
            if path.is_list() {
                self.elements(&path, text, &gone);
            } else {
                self.deletions(&path, &gone);
                self.insertions(&path, text);
                self.marks(&path, text, &unsent);
            }
        }
    }

    /// Finds the unsent marks, lowest priority first.
    fn marks(&mut self, path: &Path, text: &Text, unsent: &DotRanges) {
        let onto = self.onto;
        // Text that was typed and deleted again no longer exists; nor may that which others deleted.
        let will_exist = |dot: &Dot| has_place(onto, path, *dot) || !onto.version().contains(*dot);
        let beside = |end: Cursor| match (end.anchor(), text.position(&end)) {
            (Some(dot), Some(pos)) if !has_place(onto, path, dot) => {
                let nearest = match end.side() {
                    Side::Before => (pos..).map_while(|pos| text.dot_at(pos)).find(will_exist),
                    Side::After => (0..pos).rev().filter_map(|pos| text.dot_at(pos)).find(will_exist),
                };
                Cursor::new(nearest, end.side())
            }
            _ => end,
        };
        let all = self.stale.marks_of(path).into_iter().flat_map(Index::iter);
        let mut made: Vec<&MarkEntry> = all.filter(|(dot, _)| unsent.contains(*dot)).collect();
        made.lean_sort_unstable_by_key(|(dot, mark)| (mark.stamp, *dot));
        for placed in made.into_iter().filter_map(|made| Placed::new(made, text)) {
            let Mark { key, value, start, end, .. } = &**placed.mark;
            let what = RebasedChange::Marked {
                text: text.slice(placed.start.pos..placed.end.pos),
                key: key.to_string(),
                value: placed.mark.shown().cloned(),
            };
            let marks = vec![(key.clone(), value.clone(), beside(*start), beside(*end))];
            self.note(path, what, Inverse::Marks { path: path.clone(), marks });
        }
    }

    fn knows(&self) -> &VersionVector {
        self.onto.version()
    }

    /// Whether a path lies inside an unsent list element or tree node, or inside an unsent deletion. The
    /// edit that creates or deletes it includes its content.
    fn is_part_of_another_edit(&self, path: &Path) -> bool {
        let is_in_new_record = self
            .stale
            .nodes()
            .record_on(path)
            .is_some_and(|(record, _)| self.is_unsent_record(&self.stale.nodes().path(record)));
        path.items().any(|item| !self.knows().contains(item))
            || is_in_new_record
            || self.is_inside_deletion(path)
    }

    fn note(&mut self, path: &Path, what: RebasedChange, redo: Inverse) {
        let pointer = self.stale.pointer(path).or_else(|| self.onto.pointer(path)).unwrap_or_default();
        let has_place = self.onto.pointer(path).is_some();
        self.edits.push(RebasedEdit { pointer, what, has_place, redo });
    }

    /// Finds the unsent writes in the container at `path` and its descendants.
    fn values(&mut self, path: &Path, written: NodeRef<'_>) {
        self.deleted_keys(path, written);
        for child in written.children() {
            let Some(container) = child.peek() else { continue };
            let below = path.child(child.key().into_owned());
            if self.is_part_of_another_edit(&below) {
                self.values_of_absentees(&below, child);
                continue;
            }
            if let Container::Tree(tree_state) = &*container {
                self.nodes(&below, tree_state);
            }
            if child.ty().nests() {
                self.values(&below, child);
            } else {
                self.value(&below, &container);
            }
        }
    }

    /// Finds the unsent writes in the records that were moved out of a deleted container, and are still stored in it.
    fn values_of_absentees(&mut self, path: &Path, written: NodeRef<'_>) {
        for child in written.children().filter(|child| child.ty().nests() && self.stale.nodes().has_moves()) {
            let below = path.child(child.key().into_owned());
            if self.is_part_of_another_edit(&below) {
                self.values_of_absentees(&below, child);
            } else {
                self.values(&below, child);
            }
        }
    }

    fn value(&mut self, path: &Path, written: &Container) {
        if self.empty_container(path, written) {
            return;
        }
        let ours = self.stale.container(path.keys()).unwrap_or(&Container::Empty);
        let mut theirs = self.onto.container(path.keys()).unwrap_or(&Container::Empty);
        let mut now = self.onto.value_of(path);
        if ours.was_reset(theirs, self.stale.version())
            && let Some(gone) = now.take()
        {
            self.note(path, RebasedChange::Removed(gone), Inverse::Clear { path: path.clone() });
            theirs = &Container::Empty;
        }
        written.replay(ours, theirs, &mut |write| self.note_write(path, write, now.as_ref()));
    }

    /// Adds the edit that makes a write to a leaf, which shows `now` in `onto`.
    fn note_write(&mut self, path: &Path, write: LeafWrite, now: Option<&Value>) {
        let put = |value: Scalar| RebasedChange::Put { value: value.into(), now: now.cloned() };
        let what = match write.clone() {
            LeafWrite::Put(value) => put(value),
            LeafWrite::Offer(value) => put(value.into()),
            LeafWrite::Number(n) => put(n.into()),
            LeafWrite::Add(n) => RebasedChange::Counted(n),
            LeafWrite::Member { member, put_in: true } => RebasedChange::Added(member.into()),
            LeafWrite::Member { member, put_in: false } => RebasedChange::Taken(member.into()),
            LeafWrite::Flag(enable) => RebasedChange::Flagged(enable),
            LeafWrite::Append(entry, _) => RebasedChange::Appended(entry.into()),
        };
        self.note(path, what, Inverse::Leaf(path.clone(), write));
    }

    /// Finds the unsent removals below `path`. `still` is the removed content that `onto` still has.
    fn removals(&mut self, path: &Path, still: NodeRef<'_>) {
        for child in still.children() {
            let below = path.child(child.key().into_owned());
            if matches!(child.ty(), ContainerType::Present | ContainerType::Marks) {
                continue; // removed with its element or its text
            }
            // A record that was moved out of a deleted container is still stored in it.
            if !child.ty().nests() && self.is_inside_deletion(&below) {
                continue;
            }
            match child.peek() {
                _ if child.ty().nests() => self.removals(&below, child),
                Some(container) if container.shows() => self.removal(&below, &container),
                _ => {} // removed earlier; only the record of that is gone
            }
        }
    }

    fn removal(&mut self, path: &Path, still: &Container) {
        let here = self.stale.container(path.keys());
        if let Some(members) = still.members_removed_in(here) {
            for member in members {
                self.note_write(path, LeafWrite::Member { member: member.clone(), put_in: false }, None);
            }
        } else if here.is_none() && self.stale.pointer(path).is_some() {
            let value = self.onto.value_of(path).unwrap_or_else(|| Scalar::Null.into());
            self.note(path, RebasedChange::Removed(value), Inverse::Clear { path: path.clone() });
        }
    }

    fn deletions(&mut self, path: &Path, gone: &[Span]) {
        let Some(text) = self.onto.texts().get(path) else { return };
        for span in gone {
            let first = Dot::new(span.replica, span.after + 1);
            let dots = (first.seq..=span.to).map(|seq| Dot::new(span.replica, seq));
            let still: String =
                dots.filter_map(|dot| text.position_of(dot)).map(|pos| text.slice(pos..pos + 1)).collect();
            if !still.is_empty() {
                let redo = Inverse::Delete { path: path.clone(), first, len: span.len() };
                self.note(path, RebasedChange::Deleted(still), redo);
            }
        }
    }

    /// Finds the unsent insertions, last first, because several may be replayed after the same character.
    fn insertions(&mut self, path: &Path, text: &Text) {
        let mut typed: Vec<(Range<usize>, Option<Dot>)> = Vec::new();
        for (pos, _) in text.dots().enumerate().filter(|(_, dot)| !self.knows().contains(*dot)) {
            match typed.last_mut() {
                Some((run, _)) if run.end == pos => run.end += 1,
                last => {
                    let (from, earlier) = last.map_or((0, None), |(run, left)| (run.end, *left));
                    let mut before = (from..pos).rev().filter_map(|pos| text.dot_at(pos));
                    typed.push((
                        pos..pos + 1,
                        before.find(|dot| has_place(self.onto, path, *dot)).or(earlier),
                    ));
                }
            }
        }
        for (run, left) in typed.into_iter().rev() {
            let mut redo = Inverse::All(Inverse::reinsert(text, None, path, run.clone()).collect());
            redo.stand_after(left);
            self.note(path, RebasedChange::Inserted(text.slice(run)), redo);
        }
    }

    /// Finds the list elements that were created, moved or removed. Created and moved ones come last first.
    fn elements(&mut self, path: &Path, order: &Text, gone: &[Span]) {
        let (stale, onto) = (self.stale, self.onto);
        let slot = |state: &State, element| state.list(path).map_or(element, |list| list.slot(element));
        let elements = stale.elements(path);
        let mut left = None;
        let lefts: Vec<Option<Dot>> = elements
            .iter()
            .map(|element| {
                let before = left;
                left = Some(slot(stale, *element)).filter(|slot| has_place(onto, path, *slot)).or(left);
                before
            })
            .collect();
        for (element, left) in elements.iter().zip(lefts).rev() {
            let (slot, list) = (slot(stale, *element), path.clone());
            if stale.has_guest(path, &Name::Item(*element)) {
                continue;
            }
            let value = stale.element_value(path, *element);
            if !onto.version().contains(*element) {
                let Some(mut redo) = Inverse::restore_element(stale, path, *element) else { continue };
                redo.stand_after(left);
                self.note(path, RebasedChange::Made(value), redo);
            } else if !onto.version().contains(slot)
                && onto.place_of(path, *element).is_some_and(|(_, here)| here)
            {
                let redo = Inverse::MoveBack { list, element: *element, slot, left };
                self.note(path, RebasedChange::Moved(value), redo);
            }
        }
        let here: SortedSet<Dot> = elements.into_iter().collect();
        for element in onto.elements(path).into_iter().filter(|element| !here.contains(element)) {
            if self.has_left(path, &Name::Item(element)) {
                continue;
            }
            let slot = slot(onto, element);
            let dropped = gone
                .iter()
                .any(|span| span.replica == slot.replica && span.after < slot.seq && slot.seq <= span.to);
            let redo = if stale.has_tombstone(path, element) {
                Existence::DeleteElement.at(path.child(Key::item(element, ContainerType::Deleted)))
            } else if dropped && order.place_of(slot).is_some() {
                Inverse::RemoveElement { list: path.clone(), element }
            } else {
                continue;
            };
            self.note(path, RebasedChange::Dropped(onto.element_value(path, element)), redo);
        }
    }

    /// Finds the tree nodes that were created, moved or removed. Created siblings come last first.
    fn nodes(&mut self, path: &Path, written: &TreeState) {
        let (stale, onto) = (self.stale, self.onto);
        let Some(Container::Tree(tree)) = stale.container(path.keys()) else { return };
        let nothing = TreeState::default();
        let now = onto.container(path.keys()).and_then(Container::tree).unwrap_or(&nothing);
        let known = |node: Dot| onto.version().contains(node);
        let placed: SortedSet<Dot> = written.placed().collect();
        let walk: Vec<Dot> = tree.walk().map(|(_, node)| node).filter(|node| placed.contains(node)).collect();
        // A new node includes everything created below it, so only the topmost one is an edit.
        let (made, moved): (Vec<Dot>, Vec<Dot>) = walk.into_iter().partition(|node| !known(*node));
        let tops = made.iter().filter(|node| tree.spot(**node).parent.is_none_or(known));
        let value = |state: &State, node| state.node_data(path, node);
        for node in tops.rev() {
            let mut spot = tree.spot(*node);
            spot.left = tree.known_before(*node, known);
            let mut redo = Vec::new();
            create_node((stale, path, tree), &known, *node, spot, &mut redo);
            self.note(path, RebasedChange::Made(value(stale, *node)), Inverse::All(redo));
        }
        for node in moved {
            let spot = tree.spot(node);
            let at = Spot { left: tree.known_before(node, known), ..spot };
            if now.shows(node) {
                let redo = Inverse::Stand { tree: path.clone(), node, at: Some(at) };
                self.note(path, RebasedChange::Moved(value(stale, node)), redo);
            }
        }
        for node in tree.trash().filter(|node| placed.contains(node) && now.shows(*node)) {
            let redo = Inverse::Stand { tree: path.clone(), node, at: None };
            self.note(path, RebasedChange::Dropped(value(onto, node)), redo);
        }
    }
}

/// Whether an edit of the text or list at `path` may refer to a character or placeholder.
fn has_place(state: &State, path: &Path, dot: Dot) -> bool {
    state.texts().get(path).is_some_and(|text| can_reference(state.lazy_removals(), text, dot))
}

/// Appends the edits that create a node, its content and its new descendants.
fn create_node(
    (stale, path, tree): (&State, &Path, &TreeState),
    known: &impl Fn(Dot) -> bool,
    node: Dot,
    at: Spot,
    redo: &mut Vec<Inverse>,
) {
    redo.push(Inverse::RestoreNode { tree: path.clone(), node, at });
    redo.extend(Inverse::restore(stale, &path.child(Key::item(node, ContainerType::Map))));
    let mut left = None;
    // Older nodes that were moved below it are moved by edits of their own.
    for child in tree.children(node).filter(|child| !known(*child)) {
        create_node((stale, path, tree), known, child, Spot { parent: Some(node), left }, redo);
        left = Some(child);
    }
}
