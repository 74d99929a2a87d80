//! Deleting documents. A deleted document leaves a tombstone: a document of [`Kind::DELETED`], which replaces
//! every other kind.
//!
//! A deletion therefore replicates like any edit. It is stored, relayed and found by anti-entropy, so it also
//! reaches peers that were offline. It has no content, so a peer can apply it whatever version it has.
//!
//! | A | B, concurrently | both have |
//! |---|---|---|
//! | deletes the document | writes in it | a deleted document |
//! | deletes the document | deletes it | a deleted document |
//! | deletes the document | has created another one with that name | what they had, and a report of the conflict |
//!
//! A tombstone keeps the version of its document, and so its writers. These tell which copies it [covers]. Its *flags*
//! are entries of that version too, so every release stores and relays them.

use std::collections::VecDeque;

use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, Span, VersionVector};

use crate::docs::DocSlot;
use crate::{DocId, Document, Kind, Role};

/// The flag that says that the name has gone to the document's [successor](DocId::successor).
pub(crate) const REUSED: ReplicaId = ReplicaId::from_u128(0xded1 << 96);
/// The flag of a part of an attachment that a daemon has removed as garbage. Each daemon has to judge that for itself.
pub(crate) const SWEPT: ReplicaId = ReplicaId::from_u128(0xded2 << 96);
/// The flag of an app's tombstone for a document under a [deleted prefix](crate::deleted_prefixes). No daemon needs that tombstone.
pub(crate) const GONE: ReplicaId = ReplicaId::from_u128(0xded5 << 96);
/// The client 0 of Yjs, under which apps write their templates.
const YJS_TEMPLATE: ReplicaId = ReplicaId::from_u128(0x3ad1_5f26_9c0e_4b77 << 64);

/// Whether unrelated documents may both have events of this id. That is true of derived ids, such as those of initial
/// content and of flags, and of the ids that describe the type of a typed document.
pub(crate) fn is_common(writer: ReplicaId) -> bool {
    let bytes = writer.as_bytes();
    bytes.starts_with(&[0, 0, 0xde]) || bytes.starts_with(b"\xfftyp") || writer == YJS_TEMPLATE
}

/// Whether a tombstone deletes the local copy of a document, which has the version `copy` on a node with this role.
pub(crate) fn covers(tombstone: &VersionVector, doc: &DocId, copy: &VersionVector, role: Role) -> bool {
    // The name of a part includes the id of its file, so no other document ever has it.
    if doc.as_str().starts_with(DocId::PART_MARK) {
        return role == Role::Client || tombstone.get(SWEPT) == 0;
    }
    let mut has_edits = false;
    for writer in Deleted::identifying_writers(copy) {
        if tombstone.get(writer) > 0 {
            return true;
        }
        has_edits = true;
    }
    // An app can write its initial content again, but a daemon may have the only copy of some.
    !has_edits && (role == Role::Client || tombstone.covers(copy))
}

/// Whether the author of a tombstone had nothing of the document, and so means whichever document has that id.
pub(crate) fn is_by_id(tombstone: &VersionVector) -> bool {
    tombstone.get(GONE) == 0 && tombstone.total() - tombstone.get(REUSED) == 1
}

/// The span that sets a flag.
pub(crate) fn flag(replica: ReplicaId) -> Span {
    Span { replica, after: 0, to: 1 }
}

/// The tombstone of a deleted document. It keeps the version, but none of the content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Deleted {
    version: VersionVector,
}

impl Deleted {
    /// Whether a tombstone with this version says that its name is [used again](crate::Node::reuse_name).
    pub fn is_name_reused(version: &VersionVector) -> bool {
        version.get(REUSED) > 0
    }

    /// Makes the version of a tombstone say so.
    #[doc(hidden)]
    pub fn mark_name_reused(version: &mut VersionVector) {
        version.advance(REUSED, 1);
    }

    /// Whether a tombstone with this version stands for a document whose whole prefix was deleted, and has not been reused.
    #[doc(hidden)]
    pub fn is_gone(version: &VersionVector) -> bool {
        version.get(GONE) > 0 && !Self::is_name_reused(version)
    }

    /// The writers in a version that tell its document from others of the same name. Those of initial content do not.
    pub fn identifying_writers(version: &VersionVector) -> impl Iterator<Item = ReplicaId> + '_ {
        version.iter().map(|(writer, _)| writer).filter(|writer| !is_common(*writer))
    }
}

impl Replicated for Deleted {
    fn version(&self) -> &VersionVector {
        &self.version
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let mut spans: Vec<Span> = until.meet(&self.version).since(since).collect();
        // A peer that got the other events without this flag would pass them on as a user's deletion.
        let needs_flag = !spans.is_empty() && self.version.get(SWEPT) > 0;
        if needs_flag && spans.iter().all(|span| span.replica != SWEPT) {
            let place = spans.iter().take_while(|span| span.replica < SWEPT).count();
            spans.insert(place, flag(SWEPT));
        }
        Delta { spans, ..Delta::default() }
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        if !delta.body.is_empty() {
            return Err(ApplyError::Refused("a deleted document cannot receive content"));
        }
        let before = self.version.clone();
        for span in &delta.spans {
            self.version.advance(span.replica, span.to);
        }
        Ok(Applied { novel: self.version.since(&before).collect() })
    }
}

/// A peer's deletion of another document than the one that has the same id here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletionConflict {
    /// Whether the peer has [reused](crate::Node::reuse_name) the name since.
    pub is_name_reused: bool,
}

/// How many deleted documents a client keeps for its app.
const MAX_RECENTLY_DELETED: usize = 16;

/// The last contents of the documents that were most recently deleted. They may hold edits that no peer has.
#[derive(Clone, Debug)]
pub(crate) struct RecentlyDeleted<D>(VecDeque<(DocId, D)>);

impl<D> Default for RecentlyDeleted<D> {
    fn default() -> Self {
        RecentlyDeleted(VecDeque::new())
    }
}

impl<D> RecentlyDeleted<D> {
    pub(crate) fn push(&mut self, id: &DocId, doc: D) {
        self.0.push_back((id.clone(), doc));
        if self.0.len() > MAX_RECENTLY_DELETED {
            self.0.pop_front();
        }
    }

    pub(crate) fn take(&mut self, id: &DocId) -> Option<D> {
        let at = self.0.iter().rposition(|(doc, _)| doc == id)?;
        self.0.remove(at).map(|(_, doc)| doc)
    }
}

impl<D: Document> DocSlot<D> {
    /// The tombstone for the document, and the delta that brings an empty tombstone to the document's version.
    pub(crate) fn tombstone(&self, flag: Option<ReplicaId>) -> Option<(Delta, DocSlot<D>)> {
        let mut version = self.version().clone();
        if let Some(flag) = flag {
            version.advance(flag, 1);
        }
        let spans = version.since(&VersionVector::new()).collect();
        let seen = Delta { spans, ..Delta::default() };
        let mut tombstone = D::create(Kind::DELETED, ReplicaId::MIN)?;
        tombstone.apply(&seen).ok()?;
        Some((seen, DocSlot::new(tombstone, 0)))
    }
}
