//! What an app is told of an edit: a [`Change`] with its [`Patch`]es and [`Conflict`]s.

use std::fmt;
use std::ops::Range;

use crdt_core::tree::NodeId;
use crdt_core::{Dot, Hlc, ReplicaId};
use smol_str::SmolStr;

use crate::state::container_id::ContainerId;
use crate::text::{Extent, TextPatch};
use crate::value::{Scalar, Value};

/// One visible change to a document. Paths are JSON pointers (RFC 6901), as in [`Doc::get`](crate::Doc::get).
/// Applied in order, the patches of a change turn the old content into the new; [`Value::apply_patch`] does that
/// for plain data. Text positions are [`Extent`]s, which count characters, UTF-8 bytes and UTF-16 code units.
///
/// ```
/// use crdt::doc::Patch;
/// use crdt::text::TextPatch;
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// # let mut bob = Doc::new(ReplicaId::from_u128(2));
/// bob.record_patches();
/// alice.transact(0, |tx| {
///     tx.text("note").insert(0, "hel");
///     tx.text("note").insert(3, "lo");
///     tx.list("days").push("Monday");
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
/// let mut screen = String::new();
/// for patch in bob.take_patches() {
///     match patch {
///         Patch::Text { path, patch: TextPatch::Insert { text, .. } } => screen += &format!("{path} {text}; "),
///         Patch::List { path, inserted, .. } => screen += &format!("{path} {}; ", inserted[0]),
///         other => unreachable!("{other:?}"),
///     }
/// }
/// // One merge; text that was typed in one piece is one patch.
/// assert_eq!(screen, r#"/days "Monday"; /note hello; "#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Patch {
    /// A text changed. Positions refer to the text at the time of this patch.
    Text {
        /// Where the text is.
        path: String,
        /// What was inserted or deleted.
        patch: TextPatch,
    },
    /// Characters of a text gained, changed or lost an attribute. Inserted text has no attributes at first; those
    /// that it takes from its surroundings follow as patches like this.
    Mark {
        /// Where the text is.
        path: String,
        /// Which characters: how much of the text precedes their start and their end.
        range: Range<Extent>,
        /// The attribute.
        key: String,
        /// The new value; `None` if they have lost the attribute.
        value: Option<Scalar>,
    },
    /// Elements of a list, or entries of a log, were replaced by others. A moved element is removed and inserted.
    ///
    /// Changes of sets are reported by [`Patch::Value`], unless the app has
    /// [asked for splices](crate::Doc::report_sets_as_splices).
    List {
        /// Where the list, log or set is.
        path: String,
        /// The index of the first element that was removed or inserted.
        index: usize,
        /// How many were removed.
        removed: usize,
        /// What was inserted.
        inserted: Vec<Value>,
    },
    /// A node of a tree was created, moved or removed.
    Tree {
        /// Where the tree is.
        path: String,
        /// What happened to which node.
        patch: TreePatch,
    },
    /// The value at a path changed. A write that loses to a concurrent one changes nothing; it is reported in
    /// [`Change::conflicts`].
    Value {
        /// Where the value is.
        path: String,
        /// The new value; `None` if there is none any more.
        value: Option<Value>,
    },
}

impl Patch {
    /// The JSON pointer of the value that the patch changes.
    pub fn path(&self) -> &str {
        match self {
            Patch::Text { path, .. }
            | Patch::Mark { path, .. }
            | Patch::List { path, .. }
            | Patch::Tree { path, .. }
            | Patch::Value { path, .. } => path,
        }
    }

    /// Whether the patch may have changed the value at a JSON pointer, because its path is that pointer, a
    /// descendant or an ancestor.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, patches) = std::sync::mpsc::channel();
    /// let _subscription = doc.subscribe(move |change| sender.send(change.patches[0].clone()).unwrap());
    /// doc.transact(0, |tx| tx.map("form").put("name", "Ada"));
    /// let patch = patches.recv().unwrap();
    /// assert!(patch.touches("/form/name") && patch.touches("/form") && patch.touches(""));
    /// assert!(!patch.touches("/form/n"));
    /// ```
    pub fn touches(&self, pointer: &str) -> bool {
        let [short, long] =
            if self.path().len() < pointer.len() { [self.path(), pointer] } else { [pointer, self.path()] };
        long.strip_prefix(short).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

/// What happened to a node of a tree. Patches apply one after the other.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TreePatch {
    /// A node was created.
    Create {
        /// The node.
        node: NodeId,
        /// Its parent; `None` for the top.
        parent: Option<NodeId>,
        /// Its index among the children there.
        index: usize,
        /// Its content, as a map.
        data: Value,
    },
    /// A node moved, with everything below it.
    Move {
        /// The node.
        node: NodeId,
        /// Its new parent; `None` for the top.
        parent: Option<NodeId>,
        /// Its index among the other children there.
        index: usize,
    },
    /// A node was removed, with everything below it.
    Remove {
        /// The node.
        node: NodeId,
    },
}

/// What kind of edit made a change.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Origin {
    /// A local transaction, with the name of its origin; empty for [`Doc::transact`](crate::Doc::transact).
    Local(SmolStr),
    /// A delta from other replicas.
    Remote,
    /// [`UndoManager::undo`](crate::UndoManager::undo) or `redo`.
    Undo,
}

/// One transaction or one merge, as subscribers see it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Change {
    /// How the change was made.
    pub origin: Origin,
    /// The replicas whose events it brought, by id; for a transaction or an undo, only the document's own author.
    pub authors: Vec<ReplicaId>,
    /// What changed, in order.
    pub patches: Vec<Patch>,
    /// The maps, lists and texts that have [moved](crate::MapMut::move_value) to another list or key, in no particular
    /// order. The patches remove each of them at its old place, and insert it at its new one.
    pub moves: Vec<Move>,
    /// The conflicts that this change created. Finding them takes time proportional to the change. The
    /// first merge after subscribing also scans the removal log, and the first concurrent edit of one value
    /// builds an index of it.
    pub conflicts: Vec<Conflict>,
}

/// A map, list or text that a [`Change`] has moved. Both pointers refer to the document after that change.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Move {
    /// The JSON pointer of the list or the key that it has left; `None` if that list or map is gone.
    pub from: Option<String>,
    /// Its JSON pointer now.
    pub to: String,
}

/// A conflict between concurrent edits, with its winner and the rule that decided it.
///
/// | concurrent edits | reported values | winner |
/// |---|---|---|
/// | writes to one register | the written values | [the later write](Rule::Later) |
/// | marks on the same characters | the marks' values; null for a mark that removes its key | the later mark |
/// | moves of one list element | the index that each move gives it | the later move |
/// | [moves](crate::MapMut::move_value) of one container to other lists or keys | the pointer of each list or key | the later move |
/// | such a move, and deleting the container or its destination | null; the pointer of the destination, if there still is one | the deletion |
/// | moves of one tree node | the [id](crate::TreeView) of each parent, `"top"`, or null for a removal | the later move |
/// | removing a node, and editing it or adding a child | null; the written value, the current text, or the child's id | [the removal](Rule::RemovalWins), until the node is moved back |
/// | removing a list element, and editing it | null; the written value, or the remaining text | the removal |
/// | [deleting](crate::MapMut::delete) a key, and editing inside its value | null; the written value, or the remaining text | the deletion |
/// | moves that would form a cycle | the node's actual parent; the one that it was moved to | [the earlier move](Rule::Circle) |
/// | enabling and disabling an enabled flag | true; false | [enabling](Rule::EditStays) |
/// | writing and removing a key | the written value; null | the write |
/// | adding and removing an existing member | the member; null | adding |
/// | adding to a counter, and removing it | the sum; null | adding |
/// | enabling and disabling a [`dw_flag`](crate::MapMut::dw_flag) | true; false | [disabling](Rule::RemovalWins) |
/// | writes of different types under one name, concurrent or not | the values | [the first type](Rule::OtherType) |
/// | adding and removing a member of an [`rw_set`](crate::MapMut::rw_set) | the member; null | removing |
///
/// A [declared](crate::Doc::is_declared) document also reports these:
///
/// | concurrent edits | reported values | winner |
/// |---|---|---|
/// | moving a record to the trash, and editing it | null; the written value, or the current text | the deletion, whose entry is in [`trashed`](Self::trashed) |
/// | changing a record's variant, and editing a field that the new one lacks | the tag; the written value, or the current text | [the variant](Rule::OtherVariant) |
/// | creating list elements with one id | their pointers | [all stay](Rule::SameId) |
/// | starting a text or list with the same content | the part of each replica | [all stay](Rule::StartedTwice) |
/// | initializing a key with different content | the present value; the one that users had | [either](Rule::OtherInitialContent) |
///
/// Max registers, min registers and logs never conflict. An edit of [initial content](crate::Doc::initialize) wins
/// without a conflict.
///
/// The losing values are kept until the next write to the same value (for a counter, the next by the same
/// author), so an app can show them. All replicas report the same conflicts, whatever the order of their
/// merges.
///
/// An edit that survives a concurrent removal is reported only if both replaced the same value. A new key in
/// a concurrently removed map is not reported, because a removal records which events it removed but not
/// their paths. Edits inside a removed tree node are reported, as the node stays in the trash. Edits inside a
/// removed list element are reported too, but a move of that element is not. A removal is no longer reported
/// once it has been [garbage-collected](crate::Doc::collect_garbage).
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// # let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(1_000, |tx| tx.put("title", "Launch"));
/// bob.transact(2_000, |tx| tx.put("title", "Ship it"));
/// alice.apply(&bob.delta_since(alice.version()))?;
/// let conflict = &alice.conflicts()[0];
/// assert!(!conflict.is_tie());
/// let said = r#"/title: "Ship it" of 00000002 at 2000 ms beats "Launch" of 00000001 at 1000 ms (later)"#;
/// assert_eq!(conflict.to_string(), said);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Conflict {
    /// The JSON pointer of the value, the marked text, the list or the tree. It is empty for a deleted record.
    pub path: String,
    /// Which characters of the text, and which attribute; `None` for everything but marks.
    pub mark: Option<MarkedRange>,
    /// The element of the list, or node of the tree, that was moved or removed; `None` for everything else.
    pub item: Option<Dot>,
    /// The [entry of the trash](crate::Doc::trash) that holds the record; `None` unless the conflict is about a record
    /// in the trash, or about something inside one.
    pub trashed: Option<ContainerId>,
    /// The rule by which the winner won.
    pub rule: Rule,
    /// The value that is shown.
    pub winner: Candidate,
    /// The others, latest first.
    pub losers: Vec<Candidate>,
}

/// The rule by which one of several concurrent edits wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Rule {
    /// Last writer wins: the later timestamp, or for equal timestamps the greater replica id.
    #[doc(alias = "LastWriterWins")]
    Later,
    /// Concurrent moves would have formed a cycle, so the last one is ignored. That move is the loser, and
    /// [`item`](Conflict::item) is its node. The winner gives the node's actual parent, and the author of the
    /// move that took effect.
    #[doc(alias = "Cycle")]
    Circle,
    /// Add wins: a write survives the concurrent removal of the value that it replaced.
    #[doc(alias = "AddWins")]
    EditStays,
    /// Remove wins: a removal overrides a concurrent addition in a remove-wins set or disable-wins flag, or a
    /// concurrent edit inside a tree node, a list element or the value of a deleted or replaced key.
    RemovalWins,
    /// Values of different types have one name, and the one that comes first in the order of
    /// [`Doc::value`](crate::Doc::value) hides the others. Writing or removing the key resolves this.
    OtherType,
    /// Concurrent [resets](crate::CounterMut::reset) of a counter had seen different additions, and each has
    /// subtracted what it had seen. The winner is the counter's value, and the losers are the subtractions.
    ResetTwice,
    /// A key holds its initial content in addition to content that was written without it. The next call of
    /// `Doc::initialize` withdraws the initial content, which resolves this. The winner is the present value.
    /// For a rich text, that call is `Doc::initialize_blocks`.
    InitialContent,
    /// In a declared document, replicas have concurrently created elements with one id, in one list or in lists with the
    /// same keys. All are shown, and the values are their pointers in order. Deleting all but one resolves this. Only
    /// [`Doc::conflicts`](crate::Doc::conflicts) lists it.
    SameId,
    /// In a declared document, a record has changed to a variant without a field that was edited concurrently. The path
    /// is that field, where the edits are still stored. The winner is the record's tag. Another change of the variant,
    /// such as an undo, resolves this.
    OtherVariant,
    /// In a declared document, replicas have concurrently started the text or list under a key with the same content,
    /// so it appears several times. The values are the parts of each replica. Deleting all but one resolves this. Only
    /// [`Doc::conflicts`](crate::Doc::conflicts) lists it.
    ///
    /// The copies may have been edited since. Texts count as the same if one starts with the other, or if they agree up
    /// to a colon or a line break. Lists do if they have an equal element, or maps with equal strings, at one index.
    StartedTwice,
    /// In a declared document, users have worked with the initial content of one version of an app, and the key now
    /// shows that of another. The winner is the present value. A loser is the earlier value if that was a plain one,
    /// and otherwise null. Writing the value resolves this. For a list, so does inserting, moving or deleting an
    /// element, or editing each record that it has gained.
    ///
    /// If users have edited initial records or their list, differences between those records are listed only from the
    /// first edit after the merge on.
    OtherInitialContent,
}

impl Conflict {
    pub(crate) fn new(path: String, rule: Rule, winner: Candidate, losers: Vec<Candidate>) -> Self {
        Conflict { path, mark: None, item: None, trashed: None, rule, winner, losers }
    }

    /// Whether the stamps were equal, so that the replica ids decided.
    pub fn is_tie(&self) -> bool {
        self.rule == Rule::Later && self.losers.first().is_some_and(|loser| loser.stamp == self.winner.stamp)
    }
}

/// For people: `/title: "x" of … at 5 beats "y" of … at 4 (later)`.
impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)?;
        if let Some(MarkedRange { key, range }) = &self.mark {
            write!(f, ", {key} of {}..{}", range.start, range.end)?;
        }
        if let Some(item) = self.item {
            let what = if self.rule == Rule::RemovalWins { "removed" } else { "moved" };
            write!(f, ", {item:?} {what}")?;
        }
        write!(f, ": {} beats ", self.winner)?;
        for (i, loser) in self.losers.iter().enumerate() {
            write!(f, "{}{loser}", if i > 0 { ", " } else { "" })?;
        }
        f.write_str(match self.rule {
            Rule::Later if self.is_tie() => " (same time, greater replica id)",
            Rule::Later => " (later)",
            Rule::Circle => " (it would form a cycle)",
            Rule::EditStays => " (an edit stays)",
            Rule::RemovalWins => " (a removal wins)",
            Rule::OtherType => " (another type)",
            Rule::ResetTwice => " (reset twice)",
            Rule::InitialContent => " (initial content)",
            Rule::SameId => " (same id)",
            Rule::OtherVariant => " (another variant)",
            Rule::StartedTwice => " (started twice)",
            Rule::OtherInitialContent => " (other initial content)",
        })
    }
}

/// An attribute of some characters.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct MarkedRange {
    /// The attribute.
    pub key: String,
    /// Which characters.
    pub range: Range<usize>,
}

/// One of several concurrent values.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Candidate {
    /// The value. A map or list that replaced the value of a key is given as a string of JSON.
    pub value: Scalar,
    /// Who wrote it.
    pub author: ReplicaId,
    /// When, by the author's clock; `None` if time does not decide.
    pub stamp: Option<Hlc>,
}

impl fmt::Display for Candidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.value, self.author.short())?;
        self.stamp.map_or(Ok(()), |stamp| write!(f, " at {} ms", stamp.millis()))
    }
}
