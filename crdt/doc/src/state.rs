//! [`State`]: the replicated state of a document.
//!
//! A document is a tree of containers below a root map. Each container but a text is a dot store: it tags every value
//! with the event that wrote it, so one causal join merges them all. Texts merge by operations.
//!
//! | file | holds |
//! |---|---|
//! | `nodes.rs` | the table in which each container is a numbered node, and their moves to other lists and keys |
//! | `container.rs` | `Container`, an enum of all container types |
//! | `leaf.rs` | the behaviour of registers, counters, flags, sets and logs, and how to add such a type |
//! | `generation.rs` | the generations of deleted and replaced keys |
//! | `list.rs` | where the elements of a list were moved |
//! | `tree.rs` | the positions in a movable tree |
//! | `marks.rs` | the rich-text marks of a text |
//! | `removals.rs` | the removal log |
//! | `variants.rs` | the notes of which fields the variants of a record have |
//! | `path.rs` | the address of a container, which is the same on all replicas |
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
pub(crate) mod container;
pub(crate) mod container_id;
pub(crate) mod gc;
pub(crate) mod generation;
pub(crate) mod initial;
pub(crate) mod leaf;
pub(crate) mod list;
mod listed;
mod lookup;
pub(crate) mod marks;
mod names;
pub(crate) mod nodes;
pub(crate) mod path;
mod plain;
pub(crate) mod pointers;
pub(crate) mod removals;
pub(crate) mod tree;
pub(crate) mod values;
pub(crate) mod variants;
mod write;

use std::sync::OnceLock;

use crdt_core::dots::RemovalLog;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use crate::compress::damage::{Damage, Damaged};
use crate::graph::{EventGraph, GraphError, Parents, Sightings};
use crate::text::Text;
use marks::{Indexes, MarkChanges};
use nodes::{Join, NodeRef, Nodes, Texts, WrittenNodes};
use path::Path;
use removals::Removals;

/// The content of one replica, and the events that wrote it.
#[derive(Clone, Debug)]
pub(crate) struct State {
    /// The replica id of local edits.
    author: ReplicaId,
    graph: EventGraph,
    nodes: Nodes,
    /// Records which event removed which values, so that deltas can carry removals.
    removals: Removals,
    /// The next transaction expires the tombstones of removals up to this version.
    expiring: VersionVector,
    /// An index of the marks of each rich text, derived from `nodes`.
    marks: Indexes,
    /// What is wrong with the file or snapshot that the state was loaded from, if there was one.
    damage: Option<Damage>,
}

impl State {
    pub(crate) fn new(author: ReplicaId) -> Self {
        State::restored(
            author,
            EventGraph::new(),
            Nodes::default(),
            Removals::default(),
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
        mut nodes: Nodes,
        removals: Removals,
        marks: Indexes,
        damage: Option<Damage>,
    ) -> Self {
        nodes.load_links();
        // It may have been saved after a garbage collection but before its tombstones expired.
        let expiring = graph.forgotten().clone();
        State { author, graph, nodes, removals, expiring, marks, damage }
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
    pub(crate) fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// The nodes, for finding or creating one. Changes of their content need events.
    #[inline]
    pub(crate) fn nodes_mut(&mut self) -> &mut Nodes {
        &mut self.nodes
    }

    #[inline]
    pub(crate) fn root(&self) -> NodeRef<'_> {
        self.nodes.root()
    }

    pub(crate) fn removals(&self) -> &RemovalLog {
        self.removals.get()
    }

    /// The removal log, for the uses that may not need to decode it.
    #[inline]
    pub(crate) fn lazy_removals(&self) -> &Removals {
        &self.removals
    }

    #[inline]
    pub(crate) fn texts(&self) -> Texts<'_> {
        self.nodes.texts()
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

    /// Whether any text has or had marks.
    pub(crate) fn may_have_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// The paths of the texts that have marks.
    pub(crate) fn marked_texts(&self) -> impl Iterator<Item = &Path> {
        // An edit that has written no mark may have built an empty index.
        let has_marks = |(path, index): &(&Path, &OnceLock<_>)| {
            index.get().is_none() || self.root().marks_at(path).is_some()
        };
        self.marks.iter().filter(has_marks).map(|(path, _)| path)
    }

    pub(crate) fn has_marks(&self, text: &Path) -> bool {
        self.marks.contains_key(text)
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

    /// Finds the nodes that a join will change.
    #[inline]
    pub(crate) fn prepare_join(&mut self, join: &mut Join<'_>) {
        join.find_targets(&mut self.nodes, self.graph.version());
    }

    /// Joins the containers and removals of a delta.
    #[inline]
    pub(crate) fn join_containers(
        &mut self,
        join: &Join<'_>,
        removals: &RemovalLog,
        written: &mut WrittenNodes,
    ) {
        join.apply(&mut self.nodes, self.graph.version(), written);
        if !removals.is_empty() {
            self.removals.merge(removals, self.graph.forgotten());
        }
    }

    /// Updates the mark index of a text. This must follow the join of the texts, as marks may be anchored to new
    /// characters.
    pub(crate) fn index_marks(&mut self, path: &Path, changes: &MarkChanges) {
        if self.root().marks_at(path).is_none() {
            self.marks.remove(path);
        } else if let Some(index) = self.marks.entry(path.clone()).or_default().get_mut() {
            let empty = Text::default(); // marks may arrive before any text
            let text = self.nodes.texts().get(path).unwrap_or(&empty);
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
