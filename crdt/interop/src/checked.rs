//! Checked edits: an edit that could not be synced is refused, and the document is rolled back.
//!
//! Nothing is copied beforehand. A refused edit is undone by rebuilding the document from the store and from
//! the deltas that the store does not have yet. A [`Savepoint`] preserves the local state that deltas
//! do not carry, and a [`Lineage`] detects an edit that replaces the whole document.

use std::panic::resume_unwind;
use std::sync::Arc;

use crdt_core::{ApplyError, Delta, ReplicaId, Replicated, VersionVector, messages};
use crdt_doc::Doc;
use crdt_doc::internal::{Lineage, Savepoint};
use crdt_sync::internal::CheckedEdits;
use crdt_sync::{Document, Kind, MAX_TRANSFER, Offloaded};

use crate::any::AnyDoc;

/// Why an edit was refused. The document is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EditError {
    /// A part of the edit that cannot be divided, such as one value, is larger than [`MAX_TRANSFER`].
    TooLarge {
        /// The size of that part as a delta.
        bytes: usize,
    },
    /// The edit put another document in the place of the one that it was given.
    Replaced,
    /// Peers would refuse the delta of the edit with this error.
    Unacceptable(ApplyError),
    /// The edit was [revoked](TentativeEdit::revoke).
    Revoked,
}

messages! { EditError from ApplyError as Unacceptable {
    Self::TooLarge { bytes } => "an indivisible part of the edit takes {bytes} bytes, over the limit of {} MiB: \
        split it into smaller values or edits; the document is unchanged" with MAX_TRANSFER >> 20,
    Self::Replaced => "the edit replaced the document, which peers cannot follow: to go back to a backup, write its values \
        in a transaction; the document is unchanged",
    Self::Unacceptable(error) => "peers would not accept the edit: {error}",
    Self::Revoked => "the edit was taken back; the document is unchanged",
} }

/// A refused edit that is still in the document; see `Offloaded::try_edit`.
///
/// ```
/// # use crdt::doc::{AnyDoc, EditError};
/// # use crdt::sync::{Config, DocId, Document, Kind, Node, Role};
/// # use crdt::ReplicaId;
/// # let (note, id): (DocId, _) = ("notes/a".parse()?, ReplicaId::from_u128(1));
/// # let mut node: Node<AnyDoc> = Node::new(Config::new(id, "n1", Role::Daemon), 1);
/// node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
/// let mut offloaded = node.offload(&note).unwrap();
/// let rollback = offloaded.try_edit(false, |doc| *doc = AnyDoc::create(Kind::DOC, id).unwrap()).unwrap_err();
/// assert!(!rollback.needs_stored());
/// assert_eq!(rollback.finish(&mut offloaded, None), Some(EditError::Replaced));
/// node.give_back(0, offloaded);
/// assert_eq!(node.doc(&note).unwrap().value().to_string(), r#"{"x":1}"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "the document is lost to its node unless the rollback is finished"]
pub struct Rollback {
    error: EditError,
    needs_stored: bool,
    before: Box<Before>,
}

/// What is known about a document before an edit.
#[derive(Debug)]
struct Before {
    kind: Kind,
    author: ReplicaId,
    is_empty: bool,
    lineage: Option<Lineage>,
    savepoint: Option<Savepoint>,
}

impl CheckedEdits for AnyDoc {
    type Tentative = TentativeEdit;
    type Rollback = Rollback;

    fn try_edit<R>(
        offloaded: &mut Offloaded<AnyDoc>,
        has_store: bool,
        f: impl FnOnce(&mut AnyDoc) -> R,
    ) -> Result<(R, TentativeEdit), Rollback> {
        let (author, earlier_edits) = (offloaded.author(), offloaded.edit_count());
        offloaded.prepare_rollback(has_store);
        let before = Before::of(offloaded.doc_mut(), author);
        match offloaded.edit_if(f, |doc| before.check_same(doc), check_delta) {
            Ok(Ok(result)) => Ok((result, TentativeEdit { before, earlier_edits })),
            Ok(Err(panic)) => {
                TentativeEdit { before, earlier_edits }.confirm(offloaded);
                resume_unwind(panic)
            }
            Err(error) => {
                Err(Rollback { error, needs_stored: offloaded.needs_stored(), before: Box::new(before) })
            }
        }
    }

    fn confirm(offloaded: &mut Offloaded<AnyDoc>, edit: TentativeEdit) {
        edit.confirm(offloaded);
    }
}

/// An edit that has passed the checks, and is either confirmed or revoked before anything else is done with the
/// document.
///
/// ```
/// # use crdt::doc::AnyDoc;
/// # use crdt::sync::{Config, DocId, Kind, Node, Role};
/// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
/// # let note: DocId = "notes/a".parse()?;
/// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
/// # let mut node = new_node(1);
/// node.open(&note, Kind::DOC)?;
/// let mut offloaded = node.offload(&note).unwrap();
/// let write = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
/// let (_, edit) = offloaded.try_edit_tentatively(false, write).unwrap();
/// assert_eq!(edit.revoke(&mut offloaded).finish(&mut offloaded, None), Some(crdt::doc::EditError::Revoked));
/// node.give_back(0, offloaded);
/// assert!(node.version(&note).unwrap().is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "the subscribers of the document hear nothing until the edit is confirmed or revoked"]
pub struct TentativeEdit {
    before: Before,
    earlier_edits: usize,
}

impl TentativeEdit {
    /// Keeps the edit, and tells the subscribers of the document.
    pub fn confirm(self, offloaded: &mut Offloaded<AnyDoc>) {
        if let (Some(savepoint), Some(doc)) = (self.before.savepoint, offloaded.doc_mut().as_doc_mut()) {
            savepoint.commit(doc);
        }
    }

    /// Takes the edit back. No store may have it.
    pub fn revoke(self, offloaded: &mut Offloaded<AnyDoc>) -> Rollback {
        offloaded.revoke_edits(self.earlier_edits);
        Rollback {
            error: EditError::Revoked,
            needs_stored: offloaded.needs_stored(),
            before: Box::new(self.before),
        }
    }
}

impl Rollback {
    /// Whether [`finish`](Self::finish) needs the document as the store has it.
    pub fn needs_stored(&self) -> bool {
        self.needs_stored
    }

    /// Why the edit was refused.
    pub fn error(&self) -> &EditError {
        &self.error
    }

    /// Rebuilds the document as it was before the edit, and returns why the edit was refused. This costs as much as
    /// loading it. `None` if `stored` is needed but missing or incomplete: the node then treats the document as one
    /// that [could not be read](crdt_sync::Node::loaded).
    pub fn finish(self, offloaded: &mut Offloaded<AnyDoc>, stored: Option<AnyDoc>) -> Option<EditError> {
        let Before { kind, author, savepoint, .. } = *self.before;
        let stored = stored.filter(|doc| doc.kind() == kind);
        let mut doc = if self.needs_stored { stored } else { AnyDoc::create(kind, author) }?;
        // A document does not accept events of its own author.
        doc.set_author(ReplicaId::MIN);
        offloaded.rebuild(doc)?.set_author(author);
        if let (Some(savepoint), Some(doc)) = (savepoint, offloaded.doc_mut().as_doc_mut()) {
            savepoint.restore(doc);
        }
        Some(self.error)
    }
}

impl Before {
    fn of(doc: &mut AnyDoc, node: ReplicaId) -> Self {
        Before {
            kind: doc.kind(),
            author: doc.as_doc().map_or(node, Doc::author),
            is_empty: doc.version().is_empty(),
            lineage: lineage(doc).map(Lineage::renew),
            savepoint: doc.as_doc_mut().map(Savepoint::before_edit),
        }
    }

    /// Checks that this is the document from before the edit, or a clone that the edit made of it. An empty document
    /// may be replaced by any of its kind, which is an import.
    fn check_same(&self, doc: &mut AnyDoc) -> Result<(), EditError> {
        if doc.kind() != self.kind {
            return Err(EditError::Replaced);
        }
        match (&self.lineage, lineage(doc)) {
            (Some(Lineage::Marked(before)), Some(Lineage::Marked(now))) if Arc::ptr_eq(before, now) => Ok(()),
            (_, None | Some(Lineage::Unmarked | Lineage::Marked(_))) if self.is_empty => {
                doc.set_author(self.author);
                Ok(())
            }
            _ => Err(EditError::Replaced),
        }
    }
}

fn lineage(doc: &mut AnyDoc) -> Option<&mut Lineage> {
    match doc {
        AnyDoc::Doc(doc) => Some(doc.lineage()),
        #[cfg(feature = "automerge")]
        AnyDoc::Automerge(doc) => Some(doc.lineage()),
        #[cfg(feature = "yjs")]
        AnyDoc::Yjs(doc) => Some(&mut doc.lineage),
        AnyDoc::Deleted(_) => None,
        AnyDoc::Typed(doc) => Some(doc.lineage()),
    }
}

/// Checks that peers will accept the delta of an edit.
fn check_delta(doc: &AnyDoc, before: &VersionVector, delta: &Delta) -> Result<(), EditError> {
    if delta.is_larger_than(MAX_TRANSFER) {
        // Peers already have the history that an imported document has garbage-collected, as after a rebase.
        let imported = doc.as_doc().filter(|_| before.is_empty());
        check_steps(doc, imported.map_or(before, Doc::gc_horizon))?;
    }
    match doc {
        AnyDoc::Doc(_) | AnyDoc::Typed(_) => Doc::validate_authors(&delta.spans)?,
        #[cfg(feature = "automerge")]
        AnyDoc::Automerge(_) => crate::automerge::check_limits(delta).map_err(ApplyError::from)?,
        _ => {}
    }
    Ok(())
}

/// Checks that the delta from `since` can be divided into [steps](Replicated::step) that every link carries.
fn check_steps(doc: &AnyDoc, since: &VersionVector) -> Result<(), EditError> {
    // A link leaves out a history that does not fit.
    let delta_between = |since: &VersionVector, until: &VersionVector| match doc.as_doc() {
        Some(doc) => doc.delta_or_snapshot(since, until),
        None => doc.delta_between(since, until),
    };
    let mut reached = since.clone();
    let mut events = doc.version().total().saturating_sub(since.total()).div_ceil(2);
    while !reached.covers(doc.version()) {
        let mut until = doc.step(&reached, events);
        let mut step = delta_between(&reached, &until);
        while step.is_larger_than(MAX_TRANSFER) || step.is_empty() {
            if events <= 1 {
                return Err(EditError::TooLarge { bytes: step.encoded_len() });
            }
            events = events.min(step.events()).div_ceil(2);
            let shorter = doc.step(&reached, events);
            if shorter != until {
                step = delta_between(&reached, &shorter);
                until = shorter;
            }
        }
        reached.merge(&until);
        // One event may have been large while those after it are small.
        if step.body.len() < MAX_TRANSFER / 4 {
            events = events.saturating_mul(2);
        }
    }
    Ok(())
}
