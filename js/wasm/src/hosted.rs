//! [`Hosted`]: lets a sync node hold a document that the app edits directly.

use std::cell::RefCell;
use std::rc::Rc;

use crdt::doc::AnyDoc;
use crdt::sync::{Deleted, Document, Kind};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};

pub(crate) enum Hosted {
    /// The version is the one that the node knows of. [`catch_up`](Self::catch_up) advances it after the app's edits.
    Doc(Rc<RefCell<Doc>>, VersionVector),
    Deleted(Deleted),
}

impl Hosted {
    pub(crate) fn new(doc: Rc<RefCell<Doc>>) -> Self {
        let version = doc.borrow().version().clone();
        Hosted::Doc(doc, version)
    }

    pub(crate) fn is_stale(&self) -> bool {
        matches!(self, Hosted::Doc(doc, known) if doc.borrow().version() != known)
    }

    pub(crate) fn catch_up(&mut self) {
        if let Hosted::Doc(doc, known) = self {
            known.clone_from(doc.borrow().version());
        }
    }

    fn read<R>(&self, read: impl FnOnce(&dyn Replicated) -> R) -> R {
        match self {
            Hosted::Doc(doc, _) => read(&*doc.borrow()),
            Hosted::Deleted(tombstone) => read(tombstone),
        }
    }
}

impl Replicated for Hosted {
    fn version(&self) -> &VersionVector {
        match self {
            Hosted::Doc(_, version) => version,
            Hosted::Deleted(tombstone) => tombstone.version(),
        }
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.read(|doc| doc.delta_between(since, until))
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        self.read(|doc| doc.is_behind(since))
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.read(|doc| doc.step(since, events))
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.read(|doc| doc.whole_step(since, events))
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        self.read(|doc| doc.dependencies(delta))
    }

    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        self.read(|doc| doc.verify(delta))
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        self.read(|doc| doc.part_until(delta, latest_ms))
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_until(delta, u64::MAX)
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        let applied = match self {
            Hosted::Doc(doc, _) => doc.borrow_mut().apply_until(delta, latest_ms),
            Hosted::Deleted(tombstone) => tombstone.apply(delta),
        };
        self.catch_up();
        applied
    }
}

impl Document for Hosted {
    /// A session has only the document that it was given, and perhaps its tombstone.
    fn create(kind: Kind, _: ReplicaId) -> Option<Self> {
        (kind == Kind::DELETED).then(|| Hosted::Deleted(Deleted::default()))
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
}
