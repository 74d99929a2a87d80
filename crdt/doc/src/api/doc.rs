//! [`Doc`]: owns the parts of a document, and orders the steps between them.
//!
//! Its methods are grouped by topic in the files of `doc/`. The work is done by the state, the observers, the history
//! and the other modules that it calls.

pub(crate) mod derived;
mod exchange;
mod gc;
pub(crate) mod history;
pub(crate) mod hosted_collection;
pub(crate) mod lineage;
#[cfg(feature = "serde")]
pub(crate) mod new_records;
mod read;
pub(crate) mod storage;
mod text;
pub(crate) mod transaction;

use crdt_core::ReplicaId;
use crdt_core::authors::Authors;
use crdt_core::codec::Reader;

use crate::api::doc::hosted_collection::HostedCollection;
use crate::api::doc::lineage::Lineage;
use crate::changes::change::{Change, Patch};
use crate::changes::observers::Observers;
use crate::changes::observers::subscribers::Subscription;
use crate::changes::recorder::Recorder;
use crate::changes::undo::subject::UndoIdentity;
use crate::graph::{Ancestry, EventGraph};
use crate::history::History;
use crate::history::backup::BackupSlot;
use crate::state::State;

/// One replica of a collaborative document.
///
/// Each replica is edited on its own, and exchanges deltas with others through the
/// [`Replicated`](crdt_core::Replicated) trait. Replicas that have received the same edits have the same content,
/// whatever the order of delivery.
///
/// | to | use |
/// |---|---|
/// | edit | [`transact`](Self::transact), [`try_transact`](Self::try_transact) |
/// | read | [`get`](Self::get), [`value`](Self::value), [`text`](Self::text), [`read_as`](Self::read_as) |
/// | sync | [`delta_since`](crdt_core::Replicated::delta_since), [`apply`](crdt_core::Replicated::apply), [`merge`](Self::merge) |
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
    state: State,
    /// Caches which events the authors of recent deltas had seen, for the causality check.
    ancestry: Ancestry,
    observers: Observers,
    /// The steps since some replica called [`keep_history`](Self::keep_history), if one did.
    history: Option<Box<History>>,
    /// What [`try_transact`](Self::try_transact) needs for a rollback, once it has been called.
    backup: BackupSlot,
    lineage: Lineage,
    collection: HostedCollection,
    undo_identity: Option<UndoIdentity>,
    authors: Authors,
    #[cfg(feature = "serde")]
    new_records: new_records::NewRecords,
}

impl Doc {
    /// The maximum nesting depth of containers.
    pub const MAX_DEPTH: usize = Reader::MAX_DEPTH;

    /// Creates an empty document whose edits are made under the id `author`. No other replica may ever use
    /// that id, or replicas can diverge.
    pub fn new(author: ReplicaId) -> Self {
        Doc::with_state(State::new(author))
    }

    pub(crate) fn undo_identity(&mut self) -> &mut Option<UndoIdentity> {
        &mut self.undo_identity
    }

    pub(crate) fn with_state(state: State) -> Self {
        Doc {
            state,
            ancestry: Ancestry::default(),
            observers: Observers::default(),
            history: None,
            backup: BackupSlot::default(),
            undo_identity: None,
            lineage: Lineage::default(),
            collection: HostedCollection::default(),
            authors: Authors::default(),
            #[cfg(feature = "serde")]
            new_records: new_records::NewRecords::default(),
        }
    }

    /// Returns a copy that makes its edits under `author`, which must be a new id. The copy can be edited
    /// independently and merged back. It has no subscribers or undo log. If this document
    /// [keeps its history](Self::keep_history), so does the copy.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "shared"));
    /// let mut draft = doc.fork(ReplicaId::from_u128(2));
    /// draft.transact(0, |tx| tx.text("note").insert(6, ", and more"));
    /// doc.apply(&draft.delta_since(doc.version()))?;
    /// assert_eq!(doc.value(), draft.value());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    #[must_use]
    pub fn fork(&self, author: ReplicaId) -> Doc {
        Doc { history: self.history.clone(), ..Doc::with_state(self.state.fork(author)) }
    }

    /// The replica id under which this document makes its edits.
    pub fn author(&self) -> ReplicaId {
        self.state.author()
    }

    /// Makes all further edits under the id `author`. As for [`Doc::new`], no other replica may use that id.
    pub fn set_author(&mut self, author: ReplicaId) {
        self.state.set_author(author);
    }

    /// The event graph, which records the causal order of the document's edits.
    pub fn graph(&self) -> &EventGraph {
        self.state.graph()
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

    /// Starts buffering a [`Patch`] for each change that [`apply`](crdt_core::Replicated::apply) makes. Collect them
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
}

/// What the handles that borrow a document are given.
impl Doc {
    #[inline]
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The state for an edit, and the recorder of the running transaction if that is observed.
    #[inline]
    pub(super) fn editing(&mut self) -> (&mut State, Option<&mut Recorder>) {
        (&mut self.state, self.observers.recorder_mut())
    }

    /// The recorder of the running transaction with the state that it reads; `None` if that is not observed.
    pub(super) fn recording(&mut self) -> Option<(&mut Recorder, &State)> {
        Some((self.observers.recorder_mut()?, &self.state))
    }

    pub(super) fn recorder(&self) -> Option<&Recorder> {
        self.observers.recorder()
    }

    pub(crate) fn observers_mut(&mut self) -> &mut Observers {
        &mut self.observers
    }
}
