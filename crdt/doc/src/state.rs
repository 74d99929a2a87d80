//! [`State`]: the replicated state of a document.
//!
//! A document is a tree of containers below a root map. Each container is a dot store: it tags every value
//! with the event that wrote it, so one causal join merges them all. Texts are kept outside that tree, by
//! path, because they merge by operations.
//!
//! | file | holds |
//! |---|---|
//! | `container.rs` | `Container`, an enum of all container types |
//! | `children.rs` | `Children`, the entries of a map, list or tree, and their compact storage |
//! | `generation.rs` | the generations of deleted and replaced keys |
//! | `list.rs` | the elements of a list, and where they were moved |
//! | `tree.rs` | the nodes of a movable tree, and their data |
//! | `marks.rs` | the rich-text marks of a text |
//! | `texts.rs` | all texts, including those that order lists |
//! | `removals.rs` | the removal log |
//! | `blocks.rs`, `dot_column.rs`, `finger.rs` | the blocks in which children and texts are loaded, searched and saved |
//! | `path.rs` | the address of a container |
//!
//! | file | does with the whole state |
//! |---|---|
//! | `lookup.rs`, `names.rs` | finds what is at a path, and the current names of keys |
//! | `values.rs`, `pointers.rs` | reads it as plain data, and by JSON pointer |
//! | `plain.rs` | finds the plain value from which a text, counter, flag or set continues |
//! | `initial.rs` | finds the initial content that other content supersedes |
//! | `authorship.rs` | finds the events that wrote a value |
//! | `write.rs` | turns a local edit into events |
//! | `gc.rs` | collects garbage |

pub(crate) mod authorship;
pub(crate) mod blocks;
mod children;
pub(crate) mod container;
mod dot_column;
mod finger;
pub(crate) mod gc;
pub(crate) mod generation;
pub(crate) mod initial;
pub(crate) mod list;
mod lookup;
pub(crate) mod marks;
mod names;
pub(crate) mod path;
mod plain;
pub(crate) mod pointers;
pub(crate) mod removals;
pub(crate) mod texts;
pub(crate) mod tree;
mod values;
pub(crate) mod write;

use std::sync::OnceLock;

use crdt_core::context::CausalContext;
use crdt_core::dots::{Changes, DotStore, RemovalLog};
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use crate::damage::{Damage, Damaged};
use crate::graph::{EventGraph, GraphError, Parents, Sightings};
use crate::text::{Ops, Text};
use container::{Children, Container};
use list::List;
use marks::{Indexes, MarkChanges};
use path::Path;
use removals::Removals;
use texts::Texts;
use write::StateMut;

/// The content of one replica, and the events that wrote it.
#[derive(Clone, Debug)]
pub(crate) struct State {
    /// The replica id of local edits.
    author: ReplicaId,
    graph: EventGraph,
    /// The root map, and through it all containers except texts.
    root: Children,
    /// Records which event removed which values, so that deltas can carry removals.
    removals: Removals,
    /// The next transaction expires the tombstones of removals up to this version.
    expiring: VersionVector,
    /// The texts, and the placeholder texts that give lists their order.
    texts: Texts,
    /// An index of the marks of each rich text, derived from `root` and `texts`.
    marks: Indexes,
    /// What is wrong with the file or snapshot that the state was loaded from, if there was one.
    damage: Option<Damage>,
}

impl State {
    pub(crate) fn new(author: ReplicaId) -> Self {
        State::restored(
            author,
            EventGraph::new(),
            Children::default(),
            Removals::default(),
            Texts::default(),
            Indexes::new(),
            None,
        )
    }

    /// A state without content, whose first edit depends on the last events of `parents`.
    pub(crate) fn after(author: ReplicaId, parents: VersionVector) -> Self {
        State { graph: EventGraph::after(parents), ..State::new(author) }
    }

    /// The state that consists of these parts of a file or snapshot.
    pub(crate) fn restored(
        author: ReplicaId,
        graph: EventGraph,
        root: Children,
        removals: Removals,
        texts: Texts,
        marks: Indexes,
        damage: Option<Damage>,
    ) -> Self {
        // It may have been saved after a garbage collection but before its tombstones expired.
        let expiring = graph.forgotten().clone();
        State { author, graph, root, removals, expiring, texts, marks, damage }
    }

    /// A copy whose edits are made under `author`.
    pub(crate) fn fork(&self, author: ReplicaId) -> Self {
        State { author, ..self.clone() }
    }

    #[inline]
    pub(crate) fn author(&self) -> ReplicaId {
        self.author
    }

    pub(crate) fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    #[inline]
    pub(crate) fn graph(&self) -> &EventGraph {
        &self.graph
    }

    #[inline]
    pub(crate) fn root(&self) -> &Children {
        &self.root
    }

    pub(crate) fn removals(&self) -> &RemovalLog {
        self.removals.get()
    }

    /// The removal log, for the uses that may not need to decode it.
    #[inline]
    pub(crate) fn lazy_removals(&self) -> &Removals {
        &self.removals
    }

    pub(crate) fn texts(&self) -> &Texts {
        &self.texts
    }

    #[inline]
    pub(crate) fn version(&self) -> &VersionVector {
        self.graph.version()
    }

    #[inline]
    pub(crate) fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// Fails if a part that has been decoded so far was malformed.
    #[inline]
    pub(crate) fn check(&self) -> Result<(), Damaged> {
        self.damage().map_or(Ok(()), Damage::check)
    }

    /// The garbage collection horizon.
    pub(crate) fn forgotten(&self) -> &VersionVector {
        self.graph.forgotten()
    }

    /// Whether a replica at `version` lacks events that were garbage-collected here.
    pub(crate) fn is_behind(&self, version: &VersionVector) -> bool {
        !version.covers(self.forgotten())
    }

    /// The id of the `n`-th next local event. For 0, it is the id of the latest one.
    pub(crate) fn next_event(&self, n: u64) -> Dot {
        Dot::new(self.author, self.version().get(self.author) + n)
    }

    /// The paths of the texts that have marks.
    pub(crate) fn marked_texts(&self) -> impl Iterator<Item = &Path> {
        // An edit that has written no mark may have built an empty index.
        let has_marks = |(path, index): &(&Path, &OnceLock<_>)| {
            index.get().is_none() || self.root.marks_at(path).is_some()
        };
        self.marks.iter().filter(has_marks).map(|(path, _)| path)
    }

    pub(crate) fn has_marks(&self, text: &Path) -> bool {
        self.marks.contains_key(text)
    }
}

/// A text that is open for local edits: the rest of the state, the text with its path, and the mark indexes.
pub(crate) type OpenText<'a> = (StateMut<'a>, &'a Path, &'a mut Text, &'a mut Indexes);

/// Local edits.
impl State {
    /// Opens the containers for an edit.
    #[inline]
    pub(crate) fn open(&mut self) -> StateMut<'_> {
        let State { author, graph, root, removals, .. } = self;
        StateMut { author: *author, graph, root, removals }
    }

    /// Opens the text at a path, and creates it if there is none.
    pub(crate) fn open_text(&mut self, path: &Path) -> OpenText<'_> {
        self.texts.select(path);
        self.open_selected_text()
    }

    /// Whether the text at a root has characters. It selects that text, so opening it next needs no search.
    #[inline]
    pub(crate) fn has_root_text(&mut self, root: &str) -> bool {
        self.texts.select_root(root);
        !self.texts.is_selected_empty()
    }

    /// Opens the text that was selected last.
    #[inline]
    pub(crate) fn open_selected_text(&mut self) -> OpenText<'_> {
        let State { author, graph, root, removals, texts, marks, .. } = self;
        let (path, text) = texts.edit_selected(*author, graph.version());
        (StateMut { author: *author, graph, root, removals }, path, text, marks)
    }

    /// The list at a path, for changes that add and remove no dots.
    pub(crate) fn list_mut(&mut self, path: &Path) -> Option<&mut List> {
        let (first, rest) = path.keys().split_first()?;
        let first = self.root.get_mut(first)?;
        match rest.iter().try_fold(first, |container, key| container.children_mut()?.get_mut(key))? {
            Container::List(list) => Some(list),
            _ => None,
        }
    }

    /// Goes back to a copy from before the latest local edits.
    pub(crate) fn roll_back_to(&mut self, earlier: State) {
        *self = State { author: self.author, expiring: std::mem::take(&mut self.expiring), ..earlier };
    }
}

/// The steps of a merge, in their order.
impl State {
    /// Checks that new events descend from the garbage collection horizon.
    #[inline]
    pub(crate) fn check_horizon(
        &mut self,
        ordered: &[Span],
        parents: &Parents,
    ) -> Result<Sightings, GraphError> {
        self.graph.check_horizon(ordered, parents)
    }

    /// Joins the containers and removals of a delta. `ours` and `theirs` are the dots that each side has seen.
    pub(crate) fn join_containers(
        &mut self,
        ours: &CausalContext,
        fragment: &Children,
        theirs: &CausalContext,
        removals: &RemovalLog,
    ) {
        self.root.join(ours, fragment, theirs, &mut Changes::default());
        if !removals.is_empty() {
            self.removals.merge(removals, self.graph.forgotten());
        }
    }

    /// The text at a path, for applying the operations of a delta; a new one if there was none.
    #[inline]
    pub(crate) fn text_to_join(&mut self, path: &Path) -> &mut Text {
        self.texts.edit(path).1
    }

    /// Records which texts the operations of a delta were applied to.
    #[inline]
    pub(crate) fn note_joined_texts(&mut self, texts: &[(Path, Ops<'_>)]) {
        self.texts.note_merge(self.graph.version(), texts);
    }

    /// Updates the mark index of a text. This must follow the join of the texts, as marks may be anchored to new
    /// characters.
    pub(crate) fn index_marks(&mut self, path: &Path, changes: &MarkChanges) {
        // The anchors of marks decide which expired characters are saved, so the saved text is out of date.
        if !self.forgotten().is_empty() && self.texts.contains(path) {
            self.texts.select(path);
        }
        if self.root.marks_at(path).is_none() {
            self.marks.remove(path);
        } else if let Some(index) = self.marks.entry(path.clone()).or_default().get_mut() {
            let empty = Text::default(); // marks may arrive before any text
            let text = self.texts.get(path).unwrap_or(&empty);
            for mark in &changes.added {
                index.insert(mark.clone(), text);
            }
            for mark in &changes.removed {
                index.remove(mark, text);
            }
        }
    }

    /// Adds the events of a delta whose effects have been joined.
    #[inline]
    pub(crate) fn add_events(&mut self, ordered: &[Span], parents: &Parents, seen: Sightings) {
        self.graph.extend(ordered, parents, seen);
    }

    /// Takes the content of a snapshot that includes all local events, instead of merging it.
    pub(crate) fn replace_with(&mut self, snapshot: State) {
        self.expiring.merge(snapshot.forgotten());
        *self = State { author: self.author, expiring: std::mem::take(&mut self.expiring), ..snapshot };
    }
}
