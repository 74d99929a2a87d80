//! Garbage collection for documents.
//!
//! It takes two rounds. [`Doc::forget`] drops the history up to a causally stable version, called the
//! horizon, but keeps tombstones. [`Doc::expire`] then writes an event after which no edit may refer to those
//! tombstones. When the horizon passes that event too, the tombstones are dropped. `text/gc/tombstones.rs`
//! explains why one round is not enough.
//!
//! `gc/erase.rs` drops only the content of deleted text, which needs no stable version.

mod erase;

use crdt_core::context::DotRanges;
use crdt_core::dots::{Cx, DotStore, RemovalLog};
use crdt_core::{Dot, Hlc, Replicated, VersionVector};

use crate::text::Text;

use crate::path::Path;
use crate::state::container::Children;
use crate::{Doc, read};

impl Doc {
    /// Garbage-collects the history up to the version `stable`. Also available as
    /// [`collect_garbage`](Self::collect_garbage).
    ///
    /// This drops what only a replica behind `stable` would need: entries of the removal log, text and list
    /// operations, deleted text, and the parents of events. The content of the document does not change. It
    /// still merges with every replica that has reached the [horizon](Self::gc_horizon), whether or not that
    /// replica has collected garbage itself.
    ///
    /// `stable` must be **causally stable**: every replica that may still write has seen it, and this
    /// document has everything that they wrote before they saw it.
    /// [`MatrixClock::stable`](crdt_core::matrix::MatrixClock::stable) computes such a version for a fixed group
    /// of replicas. [`Leases::stable`](crdt_core::lease::Leases::stable) does so for a changing group, and stops
    /// waiting for replicas that stay away too long. Events in `stable` that this document lacks are ignored.
    ///
    /// A replica that is behind the horizon is sent a snapshot instead of a delta, and its own edits are
    /// rejected with [`ApplyError::Late`](crdt_core::ApplyError::Late). It can replay them on the snapshot with
    /// [`rebase`](Self::rebase).
    ///
    /// Tombstones are dropped by a later collection, after they have [expired](Self::expire). The history
    /// kept by [`keep_history`](Self::keep_history) is not collected.
    ///
    /// The time taken is proportional to the amount dropped plus the number of character runs in all texts.
    ///
    /// ```
    /// # use crdt::matrix::MatrixClock;
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [a, b] = [1, 2].map(ReplicaId::from_u128);
    /// let (mut alice, mut bob) = (Doc::new(a), Doc::new(b));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "a very long draft"));
    /// alice.transact(0, |tx| tx.text("note").delete(2..12));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    ///
    /// let mut seen = MatrixClock::new([a, b]);
    /// seen.saw(a, alice.version());
    /// seen.saw(b, bob.version());
    /// alice.forget(&seen.stable(alice.version()));
    /// assert_eq!(alice.forgotten(), bob.version());
    ///
    /// bob.transact(0, |tx| tx.text("note").insert(2, "short ")); // Bob has not forgotten
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.text("note").unwrap().to_string(), "a short draft");
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn forget(&mut self, stable: &VersionVector) {
        if self.forgotten().covers(&stable.meet(self.version())) {
            return;
        }
        self.backup.clear();
        let cut = self.graph.forget(stable);
        if cut.is_empty() {
            return;
        }
        let events: DotRanges = cut.since(&VersionVector::new()).collect();
        let forgotten = self.removals.part(&events);
        self.texts.each(|path, text| text.forget(&cut, forgotten.removed(), &anchors(&self.root, path)));
        if self.removals.forget_events(&cut) || self.texts.iter().any(|(_, text)| text.is_written()) {
            self.expiring.merge(&stable.meet(self.version()));
        }
    }

    /// Garbage-collects the history up to a causally stable version. This is another name for
    /// [`forget`](Self::forget), which describes the requirements.
    pub fn collect_garbage(&mut self, stable: &VersionVector) {
        self.forget(stable);
    }

    /// Expires the tombstones of deletions that have been [garbage-collected](Self::forget), so that a later
    /// collection can drop them. Also available as [`expire_tombstones`](Self::expire_tombstones).
    ///
    /// The first transaction that edits the document after a collection does this automatically. Call it
    /// yourself on a replica that only reads, or before saving. It writes one event if there is anything to
    /// expire, and changes neither the content nor the reported conflicts.
    ///
    /// - **Deleted characters and list elements** leave tombstones, because an undo may restore them in
    ///   place. A replica that has seen the expiry event no longer inserts between them, and drops them when
    ///   it garbage-collects that event. It keeps the first of each run of adjacent tombstones, and those at
    ///   which a mark starts or ends. The size of a text or list then depends on its content, not on how much
    ///   was deleted.
    /// - **Removals from a [`dw_flag`](crate::MapMut::dw_flag) or an
    ///   [`rw_set`](crate::MapMut::rw_set)** also leave tombstones. These are dropped at once.
    ///
    /// A [cursor](Self::cursor) that is anchored to a dropped character has no position. Undo restores
    /// expired text after its former left neighbour or, if that was dropped too, after the character that the
    /// neighbour's author had typed before it. To keep cursors and undo exact for longer, collect only up to
    /// an older version.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1)); // the only replica, so everything is stable
    /// for job in 0..500 {
    ///     doc.transact(job, |tx| tx.list("queue").push(job as i64));
    ///     doc.transact(job, |tx| tx.list("queue").remove(0));
    /// }
    /// doc.forget(&doc.version().clone());
    /// let with_places = doc.save().len();
    /// doc.expire();
    /// doc.forget(&doc.version().clone());
    /// assert!(doc.save().len() < with_places);
    /// ```
    pub fn expire(&mut self) {
        let before = self.history.is_some().then(|| self.version().clone());
        self.write_expiry();
        self.add_to_history(before);
    }

    /// Marks old tombstones for removal by the next garbage collection. This is another name for
    /// [`expire`](Self::expire).
    pub fn expire_tombstones(&mut self) {
        self.expire();
    }

    /// Writes the event of [`expire`](Self::expire).
    pub(crate) fn write_expiry(&mut self) {
        let stable = std::mem::take(&mut self.expiring);
        let mut cx = Cx::new(self.author, self.version().get(self.author), Hlc::ZERO);
        self.root.expire(&VersionVector::new(), &stable, &mut cx);
        let mut expired = cx.removed();
        let deleted =
            self.texts.iter().map(|(path, text)| text.expirable().without(&anchors(&self.root, path)));
        let deleted: DotRanges = deleted.flat_map(|dots| dots.iter_ranges().collect::<Vec<_>>()).collect();
        expired.extend(&deleted.without(self.removals.removed()));
        if !expired.is_empty() {
            self.graph.append(self.author, 1);
            self.removals.record_expired(cx.event(), expired);
        }
    }

    /// The garbage collection horizon: the version up to which history has been [collected](Self::forget). A
    /// replica that has not reached this version cannot merge its edits into the document. Also available as
    /// [`gc_horizon`](Self::gc_horizon).
    pub fn forgotten(&self) -> &VersionVector {
        self.graph.forgotten()
    }

    /// The version up to which history has been garbage-collected. This is another name for
    /// [`forgotten`](Self::forgotten).
    pub fn gc_horizon(&self) -> &VersionVector {
        self.forgotten()
    }

    /// Whether any text still holds tombstones whose expiry event has been garbage-collected.
    pub(crate) fn has_expired(&self) -> bool {
        !self.forgotten().is_empty() && self.texts.iter().any(|(_, text)| text.has_expired())
    }
}

/// The characters to which the marks of a text are anchored. Their tombstones must be kept.
pub(crate) fn anchors(root: &Children, text: &Path) -> DotRanges {
    read::marks_at(root, text).into_iter().flat_map(|marks| marks.anchors()).collect()
}

/// Whether this replica knows that a tombstone has expired. New edits must not refer to it.
pub(crate) fn is_expired(removals: &RemovalLog, text: &Text, dot: Dot) -> bool {
    removals.removed().contains(dot) || text.is_expired(dot)
}

/// Whether a new edit may refer to a character: it exists here and has not expired.
pub(crate) fn can_reference(removals: &RemovalLog, text: &Text, dot: Dot) -> bool {
    text.place_of(dot).is_some() && !is_expired(removals, text, dot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crdt_core::ReplicaId;

    /// A member can say that it ended an event which it had not seen, and which is not stable yet.
    #[test]
    fn a_forged_removal_can_be_forgotten_and_loaded() {
        let [c, e, a] = [1, 2, 3].map(ReplicaId::from_u128);
        let (mut carol, mut eve, mut alice) = (Doc::new(c), Doc::new(e), Doc::new(a));
        carol.transact(0, |tx| tx.put("x", 1));
        let first = carol.delta_since(&VersionVector::new());
        eve.apply(&first).unwrap();
        eve.transact(1, |tx| tx.put("x", 2));
        let mut forged = eve.delta_since(carol.version());
        assert_eq!(forged.body[1..6], [1, 1, 1, 1, 1], "it builds on Carol's event");
        forged.body.splice(1..6, [0]); // on nothing
        alice.apply(&first).unwrap();
        alice.apply(&forged).unwrap();
        alice.forget(&[(e, 1)].into_iter().collect());
        assert_eq!(Doc::load(&alice.save(), a).unwrap().value(), alice.value());
    }
}
