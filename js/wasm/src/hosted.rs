//! [`Hosted`]: lets a sync node hold a document that also gets edits from the store and from tabs.

use std::cell::RefCell;
use std::rc::Rc;

use crdt::codec::DecodeError;
use crdt::doc::AnyDoc;
use crdt::sync::{Deleted, Document, Kind};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, Span, VersionVector};

pub(crate) enum Hosted {
    /// The version is the one that the node knows of. [`reveal`](Self::reveal) advances it after such edits. It stays
    /// behind that of a document with initial content that waits for a first edit.
    Doc(Rc<RefCell<Doc>>, VersionVector),
    Deleted(Deleted),
}

impl Hosted {
    pub(crate) fn shared(&self) -> Option<Rc<RefCell<Doc>>> {
        match self {
            Hosted::Doc(doc, _) => Some(Rc::clone(doc)),
            Hosted::Deleted(_) => None,
        }
    }

    /// Whether the document has events of this version that the node does not know of.
    pub(crate) fn hides_some_of(&self, version: &VersionVector) -> bool {
        matches!(self, Hosted::Doc(_, known) if !known.covers(version))
    }

    /// Lets the node know of the document's events in this version, and returns those that are new to it.
    pub(crate) fn reveal(&mut self, version: &VersionVector) -> Vec<Span> {
        let Hosted::Doc(doc, known) = self else { return Vec::new() };
        let present = version.meet(doc.borrow().version());
        let novel = present.since(known).collect();
        known.merge(&present);
        novel
    }
}

/// Calls a method of the document or its tombstone. A trait object would keep all their methods in the module.
macro_rules! forward {
    ($hosted:ident.$method:ident($($argument:ident),*)) => {
        match $hosted {
            Hosted::Doc(doc, _) => doc.borrow().$method($($argument),*),
            Hosted::Deleted(tombstone) => tombstone.$method($($argument),*),
        }
    };
}

/// A session neither verifies the daemon's deltas nor limits their timestamps, so it needs no methods for that.
impl Replicated for Hosted {
    fn version(&self) -> &VersionVector {
        match self {
            Hosted::Doc(_, version) => version,
            Hosted::Deleted(tombstone) => tombstone.version(),
        }
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        forward!(self.delta_between(since, until))
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        forward!(self.is_behind(since))
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        forward!(self.step(since, events))
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        forward!(self.whole_step(since, events))
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        forward!(self.dependencies(delta))
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        let applied = match self {
            // Only the daemon's deltas come this way, and `apply_stored` defaults to this method.
            Hosted::Doc(doc, _) if Self::is_compact(Kind::DOC, delta) => {
                doc.borrow_mut().apply_stored(delta)?
            }
            Hosted::Doc(doc, _) => doc.borrow_mut().apply(delta)?,
            Hosted::Deleted(tombstone) => return tombstone.apply(delta),
        };
        // Initial content that the document already had is still new to the node.
        let mut arrived = VersionVector::new();
        for span in delta.spans.iter().chain(&applied.novel) {
            arrived.advance(span.replica, span.to);
        }
        Ok(Applied { novel: self.reveal(&arrived) })
    }
}

impl Document for Hosted {
    const IS_CLIENT_ONLY: bool = true;
    const HAS_RUNS: bool = true;
    const READS_COMPACT: bool = true;

    /// The document never writes. With the session's id, it would refuse the edits that the app makes under that id.
    fn create(kind: Kind, _: ReplicaId) -> Option<Self> {
        match kind {
            Kind::DOC => {
                Some(Hosted::Doc(Rc::new(RefCell::new(Doc::new(ReplicaId::MIN))), VersionVector::new()))
            }
            Kind::DELETED => Some(Hosted::Deleted(Deleted::default())),
            _ => None,
        }
    }

    fn kind(&self) -> Kind {
        match self {
            Hosted::Doc(..) => Kind::DOC,
            Hosted::Deleted(_) => Kind::DELETED,
        }
    }

    fn without_history(kind: Kind, delta: &Delta) -> Option<Delta> {
        AnyDoc::without_history(kind, delta)
    }

    fn is_compact(kind: Kind, delta: &Delta) -> bool {
        AnyDoc::is_compact(kind, delta)
    }

    /// A client is sent no attributions.
    fn expand_compact(delta: &Delta) -> Result<Delta, ApplyError> {
        Doc::checked_snapshot(delta)
    }

    fn with_runs(kind: Kind, delta: &Delta) -> Option<Delta> {
        AnyDoc::with_runs(kind, delta)
    }

    fn without_runs(kind: Kind, delta: &mut Delta) -> Result<(), DecodeError> {
        AnyDoc::without_runs(kind, delta)
    }
}
