//! The documents, texts and event graph of the `crdt` crate. The module `crdt::doc` introduces them.
//!
//! Depend on `crdt`, which re-exports the public interface. Everything else here may change in any release.

// Where things are:
//
// state/      the replicated state: containers, lists, trees, marks, texts
// edit/       transactions and the handles that edit each container type
// transaction/  transactions that can fail, and the backup from which they are rolled back
// convert/    serde types and JSON to values, and back
// reconcile/  the edits that turn a document into a given value
// utf16/      positions in UTF-16 code units, and Quill deltas that use them
// buffer/     deltas that arrive before their dependencies
// read/       reading by JSON pointer, typed references, cursors, rich-text spans
// merge/      computing, validating and applying deltas
// encoding/   the bytes of deltas, snapshots, files and incremental saves
// events/     observers, and the patches that they receive
// conflicts/  reports of concurrent edits
// history/    past versions and their replication, garbage collection, rebasing
// undo/       the undo manager and inverse edits
// schema/     typed access through derived structs
// hosting/    what `AnyDoc` needs in order to host a document in a sync node
// path.rs, value.rs, patch.rs: paths, plain values, and applying patches to them

#[cfg(feature = "arbitrary")]
mod arbitrary;
#[cfg(feature = "automerge")]
mod automerge;
mod buffer;
mod compress;
mod conflicts;
mod convert;
mod edit;
mod encoding;
mod events;
pub mod graph;
mod history;
#[doc(hidden)]
pub mod hosting;
mod merge;
mod patch;
mod path;
#[cfg(feature = "serde")]
pub mod plain;
mod read;
mod reconcile;
pub mod schema;
mod state;
#[cfg(feature = "proptest")]
pub mod strategy;
pub mod text;
mod transaction;
mod undo;
mod utf16;
mod value;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crdt_core::authors::Authors;
use crdt_core::codec::Reader;
use crdt_core::dots::RemovalLog;
use crdt_core::{Applied, ApplyError, Delta, Dot, Hlc, ReplicaId, Replicated, VersionVector};

use crate::graph::{Ancestry, EventGraph};

pub use buffer::{BufferError, Delivery, DeltaBuffer};
#[cfg(feature = "serde")]
pub use convert::{ValueError, ValueErrorKind};
pub use edit::{
    CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, RichTextError, SetMut, TextMut, TreeMut, Tx,
};
pub use encoding::incremental::Loaded;
pub use events::{Candidate, Change, Conflict, MarkedRange, Origin, Patch, Rule, Subscription, TreePatch};
pub use history::rebase::{
    Rescue, Rescue as Rebase, Rescued, Rescued as RebasedChange, RescuedEdit, RescuedEdit as RebasedEdit,
};
pub use history::{HistoryError, Past};
pub use patch::PatchError;
pub use read::cursor::Cursor;
pub use read::refs::{Ref, Segment};
pub use read::spans::{Attributes, Spans, TextSpan};
pub use read::tree::TreeView;
pub use reconcile::diff_text;
#[cfg(feature = "serde")]
pub use reconcile::{ElementMatch, Excerpt, Shape, match_elements};
pub use state::marks::Expand;
pub use transaction::open::OpenTransaction;
pub use undo::{UndoManager, UndoOptions};
pub use utf16::patches_to_delta_utf16;
pub use value::{Scalar, Value};

use encoding::history::without_history;
use events::observers::Observers;
use events::recorder::Recorder;
use history::History;
use hosting::Lineage;
use merge::validate::Source;
use state::container::Children;
use state::marks::Indexes;
use state::texts::Texts;
use transaction::backup::BackupSlot;
use undo::Inverses;

/// One replica of a collaborative document.
///
/// Each replica is edited on its own, and exchanges deltas with others through the [`Replicated`] trait.
/// Replicas that have received the same edits have the same content, whatever the order of delivery.
///
/// | to | use |
/// |---|---|
/// | edit | [`transact`](Self::transact), [`try_transact`](Self::try_transact) |
/// | read | [`get`](Self::get), [`value`](Self::value), [`text`](Self::text), [`read_as`](Self::read_as) |
/// | sync | [`delta_since`](Replicated::delta_since), [`apply`](Replicated::apply), [`merge`](Self::merge) |
/// | observe changes | [`subscribe`](Self::subscribe), [`conflicts`](Self::conflicts) |
/// | save and load | [`save`](Self::save), [`load`](Self::load), [`save_incremental`](Self::save_incremental) |
/// | read past versions | [`keep_history`](Self::keep_history), [`at`](Self::at), [`diff`](Self::diff), [`trim_history`](Self::trim_history) |
/// | limit growth | [`collect_garbage`](Self::collect_garbage), [`rebase`](Self::rebase) |
///
/// A clone has the same author as the original, so only one of the two may be edited. Use
/// [`fork`](Self::fork) for a copy that can be edited independently.
///
/// ```
/// use crdt::{Doc, ReplicaId, Replicated};
///
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(1_000, |tx| {
///     tx.text("note").insert(0, "buy milk");
///     tx.map("form").put("name", "Alice");
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
/// bob.transact(1_001, |tx| tx.text("note").insert(8, "!"));
/// alice.apply(&bob.delta_since(alice.version()))?;
///
/// assert_eq!(alice.value().to_string(), r#"{"form":{"name":"Alice"},"note":"buy milk!"}"#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Doc {
    author: ReplicaId,
    graph: EventGraph,
    /// Caches which events the authors of recent deltas had seen, for the causality check.
    ancestry: Ancestry,
    /// The root map, and through it all containers except texts.
    root: Children,
    /// Records which event removed which values, so that deltas can carry removals.
    removals: RemovalLog,
    /// The next transaction expires the tombstones of removals up to this version.
    expiring: VersionVector,
    /// The texts, and the placeholder texts that give lists their order.
    texts: Texts,
    /// An index of the marks of each rich text, derived from `root` and `texts`.
    marks: Indexes,
    observers: Observers,
    /// The steps since some replica called [`keep_history`](Self::keep_history), if one did.
    history: Option<Box<History>>,
    /// What [`try_transact`](Self::try_transact) needs for a rollback, once it has been called.
    backup: BackupSlot,
    lineage: Lineage,
    authors: Authors,
}

impl Doc {
    /// Creates an empty document whose edits are made under the id `author`. No other replica may ever use
    /// that id, or replicas can diverge.
    pub fn new(author: ReplicaId) -> Self {
        Doc {
            author,
            graph: EventGraph::new(),
            ancestry: Ancestry::default(),
            root: Children::default(),
            removals: RemovalLog::default(),
            expiring: VersionVector::new(),
            texts: Texts::default(),
            marks: Indexes::new(),
            observers: Observers::default(),
            history: None,
            backup: BackupSlot::default(),
            lineage: Lineage::default(),
            authors: Authors::default(),
        }
    }

    /// The replica id under which this document makes its edits.
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// Whether the document has local state that reloading it would lose: observers, or a history that the store
    /// does not know of.
    #[doc(hidden)]
    pub fn is_watched(&self) -> bool {
        self.has_unannounced_history() || !self.observers.is_empty()
    }

    /// The event graph, which records the causal order of the document's edits.
    pub fn graph(&self) -> &EventGraph {
        &self.graph
    }

    /// Runs `edit` as one transaction, and returns its result.
    ///
    /// `now_ms` is the wall clock time in milliseconds since the Unix epoch. It decides which of two
    /// concurrent writes or moves wins, and orders log entries. Convergence does not depend on it.
    ///
    /// Edits take effect at once. If `edit` panics, those that it has already made are kept. Use
    /// [`try_transact`](Self::try_transact) for a transaction that can fail and leave nothing behind.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(1_000, |tx| {
    ///     tx.counter("votes").add(2);
    ///     tx.map("places").map("office").put("city", "Lund");
    /// });
    /// assert_eq!(doc.get("/places/office/city"), Some("Lund".into()));
    /// ```
    pub fn transact<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> R {
        self.transact_with_origin("", now_ms, edit)
    }

    /// Runs a transaction like [`transact`](Self::transact), and labels it with an origin. Subscribers
    /// receive the label in [`Origin::Local`], and an [`UndoManager`] can use it to choose which transactions
    /// to track.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Origin};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let subscription = doc.subscribe(move |change| sender.send(change.clone()).unwrap());
    /// doc.transact_with_origin("import", 1_000, |tx| tx.put("title", "hello"));
    /// drop(subscription);
    /// doc.transact(2_000, |tx| tx.put("title", "nobody hears of this"));
    /// let all: Vec<_> = changes.iter().collect();
    /// assert_eq!((all.len(), &all[0].origin), (1, &Origin::Local("import".into())));
    /// assert_eq!(all[0].patches[0].path(), "/title");
    /// ```
    pub fn transact_with_origin<R>(
        &mut self,
        origin: &str,
        now_ms: u64,
        edit: impl FnOnce(&mut Tx<'_>) -> R,
    ) -> R {
        self.observers.begin_transaction(origin, now_ms);
        let result = self.run(now_ms, edit);
        self.report_transaction(origin, now_ms);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Passes a finished transaction to the undo log and the subscribers.
    #[inline]
    fn report_transaction(&mut self, origin: &str, now_ms: u64) {
        if let Some(recorder) = self.observers.end_transaction(now_ms) {
            self.notify(Origin::Local(origin.into()), &recorder);
            self.observers.recycle(recorder);
        }
    }

    /// Runs a transaction that bypasses the undo log, such as an undo or a redo. Returns its inverse.
    fn transact_with_inverses(
        &mut self,
        now_ms: u64,
        origin: Origin,
        edit: impl FnOnce(&mut Tx<'_>),
    ) -> Inverses {
        self.observers.begin_undo();
        let result = self.run(now_ms, edit);
        let mut recorder = self.observers.take_recorder().unwrap_or_default();
        self.notify(origin, &recorder);
        result.unwrap_or_else(|panic| resume_unwind(panic));
        recorder.take_inverses().unwrap_or_default()
    }

    /// Runs the closure of a transaction. A panic is caught if there is a recorder or a history, because the
    /// edits made before it are kept and must be reported.
    fn run<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> std::thread::Result<R> {
        let before = self.history.is_some().then(|| self.version().clone());
        let last = (!self.expiring.is_empty()).then(|| self.next_event(0));
        let followed = self.observers.recorder().is_some() || before.is_some();
        let mut tx = Tx::new(self, Hlc::new(now_ms, 0));
        let result =
            if followed { catch_unwind(AssertUnwindSafe(|| edit(&mut tx))) } else { Ok(edit(&mut tx)) };
        if last.is_some_and(|last| last != self.next_event(0)) {
            self.write_expiry();
        }
        self.add_to_history(before);
        result
    }

    /// Merges the edits of `other` that this document lacks. This is short for [`apply`](Replicated::apply)
    /// with a delta of `other`, so subscribers see it as a remote change. The two documents must not have
    /// made different edits under the same author; see [`fork`](Self::fork).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let mut draft = doc.fork(ReplicaId::from_u128(2));
    /// doc.transact(1_000, |tx| tx.put("title", "Trip"));
    /// draft.transact(1_000, |tx| tx.put("days", 3));
    /// doc.merge(&draft)?;
    /// assert_eq!(doc.value().to_string(), r#"{"days":3,"title":"Trip"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    ///
    /// # Errors
    /// [`ApplyError::Behind`] or [`ApplyError::Late`] if one document has
    /// [garbage-collected](Self::collect_garbage) history that the other one's edits need, and
    /// [`ApplyError::Refused`] if `other` has new edits under this document's author. The document is
    /// unchanged.
    pub fn merge(&mut self, other: &Doc) -> Result<Applied, ApplyError> {
        self.apply(&other.delta_since(self.version()))
    }

    /// Calls `listener` after each transaction or merge that changes the visible content or creates a
    /// conflict, until the returned [`Subscription`] is dropped. A clone of the document has no subscribers.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let subscription = doc.subscribe(move |change| sender.send(change.patches.len()).unwrap());
    /// doc.transact(0, |tx| tx.put("x", 1));
    /// doc.transact(1, |tx| tx.put("x", 1)); // the same value: nothing visible changes
    /// assert_eq!(changes.try_iter().collect::<Vec<_>>(), [1]);
    /// drop(subscription); // ends it
    /// ```
    pub fn subscribe(&mut self, listener: impl FnMut(&Change) + Send + 'static) -> Subscription {
        self.observers.subscribe(Box::new(listener))
    }

    /// Makes the patches for a set of more than 64 members describe only what changed, as [`Patch::List`] splices
    /// of its sorted members. By default, a [`Patch::Value`] has the whole set, which takes time for each member.
    /// A change that replaces all members is still reported whole.
    ///
    /// ```
    /// use crdt::doc::Patch;
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| (0..100).for_each(|n| tx.set("ids").insert(n)));
    /// doc.report_sets_as_splices();
    /// let _subscription = doc.subscribe(|change| assert!(matches!(change.patches[..], [Patch::List { index: 100, .. }])));
    /// doc.transact(1, |tx| tx.set("ids").insert(500));
    /// ```
    pub fn report_sets_as_splices(&mut self) {
        self.observers.report_sets_as_splices();
    }

    /// Reports a finished transaction or merge to the observers.
    fn notify(&mut self, origin: Origin, recorder: &Recorder) {
        if !self.observers.wants_change(&origin) {
            return;
        }
        let mut sets = self.observers.take_sets();
        let patches = recorder.patches(self, &mut sets);
        let contested = self.contested_in(recorder);
        let (conflicts, unsettled) = self.new_conflicts(recorder, &contested);
        self.observers.settle_contested(&contested, unsettled);
        let mut authors: Vec<ReplicaId> = match origin {
            Origin::Remote => recorder.new_events.iter_ranges().map(|span| span.replica).collect(),
            _ => vec![self.author],
        };
        authors.dedup();
        self.observers.publish(Change { origin, authors, patches, conflicts }, sets);
    }

    /// The id of the `n`-th next local event. For 0, it is the id of the latest one.
    fn next_event(&self, n: u64) -> Dot {
        Dot::new(self.author, self.version().get(self.author) + n)
    }

    /// Starts buffering a [`Patch`] for each change that [`apply`](Replicated::apply) makes. Collect them
    /// with [`take_patches`](Self::take_patches).
    pub fn record_patches(&mut self) {
        self.observers.record_patches();
    }

    /// Removes and returns the buffered patches, oldest first. There are none unless
    /// [`record_patches`](Self::record_patches) was called.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, doc::Patch};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// bob.record_patches();
    /// alice.transact(1_000, |tx| tx.map("form").put("name", "Alice"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// let path = "/form/name".to_string();
    /// assert_eq!(bob.take_patches(), [Patch::Value { path, value: Some("Alice".into()) }]);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take_patches(&mut self) -> Vec<Patch> {
        self.observers.take_patches()
    }

    /// Makes all further edits under the id `author`. As for [`Doc::new`], no other replica may use that id.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [mine, yours] = [1, 2].map(ReplicaId::from_u128);
    /// let mut template = Doc::new(mine);
    /// template.transact(0, |tx| tx.put("title", "Untitled"));
    /// let mut copy = template.clone();
    /// copy.set_author(yours); // before the copy writes
    /// copy.transact(1, |tx| tx.put("title", "Plan"));
    /// template.apply(&copy.delta_since(template.version()))?;
    /// assert_eq!(template.get("/title"), Some("Plan".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// The maximum nesting depth of containers.
    pub const MAX_DEPTH: usize = Reader::MAX_DEPTH;
}

impl Replicated for Doc {
    fn version(&self) -> &VersionVector {
        self.graph.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.with_history(self.delta_or_snapshot(since, until), since)
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        !since.covers(self.forgotten())
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.split_point(since, events, false)
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.split_point(since, events, true)
    }

    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        self.verify_snapshot(&without_history(delta))
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        buffer::dependencies::of(&without_history(delta))
    }

    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_with_history(delta, u64::MAX, Source::Storage)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_until(delta, u64::MAX)
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        self.part_with_history(delta, latest_ms)
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        self.apply_with_history(delta, latest_ms, Source::Peer)
    }
}
