//! What the test programs of this crate share. Each of them includes this module.
#![allow(dead_code, reason = "no program uses all of it")]

use std::sync::mpsc::{Receiver, channel};

use crdt::doc::{Change, Conflict, Subscription, Tx, Value};
use crdt::{Delta, Doc, Dot, ReplicaId, Replicated, VersionVector};

/// The id of replica `n`, counted from zero. Ids sort like their numbers.
pub(crate) fn id(n: usize) -> ReplicaId {
    ReplicaId::from_u128(n as u128 + 1)
}

pub(crate) fn dot(n: usize, seq: u64) -> Dot {
    Dot::new(id(n), seq)
}

/// An empty document of replica `n`.
pub(crate) fn doc(n: usize) -> Doc {
    Doc::new(id(n))
}

/// Replicas 1 and 2, which share one transaction.
pub(crate) fn pair(edit: impl FnOnce(&mut Tx<'_>)) -> (Doc, Doc) {
    let mut a = doc(1);
    a.transact(0, edit);
    let b = a.fork(id(2));
    (a, b)
}

/// The content of a text, which is empty if the text is missing.
pub(crate) fn text_at(doc: &Doc, pointer: &str) -> String {
    doc.text(pointer).map(ToString::to_string).unwrap_or_default()
}

/// All events of a document.
pub(crate) fn whole(doc: &impl Replicated) -> Delta {
    doc.delta_since(&VersionVector::new())
}

/// Applies what `to` lacks, after encoding and decoding it.
pub(crate) fn pull<D: Replicated>(to: &mut D, from: &D) {
    to.apply(&Delta::from_bytes(&from.delta_since(to.version()).to_bytes()).unwrap()).unwrap();
}

pub(crate) fn sync(a: &mut Doc, b: &mut Doc) {
    pull(a, b);
    pull(b, a);
}

/// Follows a document by the changes that it reports.
pub(crate) struct Watcher {
    mirror: Value,
    changes: Receiver<Change>,
    _subscription: Subscription,
}

impl Watcher {
    pub(crate) fn new(doc: &mut Doc) -> Self {
        let (sender, changes) = channel();
        let _subscription = doc.subscribe(move |change| sender.send(change.clone()).unwrap());
        Watcher { mirror: doc.value(), changes, _subscription }
    }

    /// Checks that the patches since the last call lead to the value of the document. Returns their conflicts.
    pub(crate) fn check(&mut self, doc: &Doc) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for change in self.changes.try_iter() {
            change.patches.iter().for_each(|patch| self.mirror.apply_patch(patch).unwrap());
            conflicts.extend(change.conflicts);
        }
        assert_eq!(self.mirror, doc.value());
        conflicts
    }
}

/// Pseudorandom numbers from a seed.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % n
    }
}
