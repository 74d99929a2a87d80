//! Forgetting: dropping what only replicas behind a version would need, once everybody has that version.

use crate::clock::context::DotRanges;
use crate::clock::hlc::Hlc;
use crate::clock::id::Dot;
use crate::clock::version::VersionVector;
use crate::delta::Replicated;
use crate::dots::{Cx, DotStore, RemovalLog};
use crate::text::Text;

use crate::doc::path::Path;
use crate::doc::state::container::Places;
use crate::doc::{Doc, read};

impl Doc {
    /// Drops what only a replica behind `stable` would still need: which event ended what, the operations of texts
    /// and lists, deleted text, and what events build on. The document shows the same as before, and merges the same
    /// with every replica that has seen what is [forgotten](Self::forgotten), whether or not that replica has
    /// forgotten it too.
    ///
    /// `stable` must be **causally stable**: every replica that may still write has seen it, and everything that they
    /// wrote before seeing it is here. [`Leases::stable`](crate::lease::Leases::stable) computes it from what
    /// replicas report, and says which ones not to wait for any longer; if the members never change,
    /// [`MatrixClock::stable`](crate::matrix::MatrixClock::stable) does. Events of `stable` that are not here are
    /// ignored.
    ///
    /// A replica that returns after the others stopped waiting for it has its edits rejected with
    /// [`ApplyError::Late`](crate::ApplyError::Late), and receives the whole document instead of a difference. If it
    /// has edits that nobody has seen, [`rescue`](Self::rescue) makes them again. The history that
    /// [`keep_history`](Self::keep_history) keeps is not forgotten.
    ///
    /// The places of deleted characters and elements take a second round, and so do the records of removals that win:
    /// the next transaction here lets them [expire](Self::expire).
    ///
    /// Costs what is dropped, and the runs of all texts.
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
        let cut = self.graph.forget(stable);
        if cut.is_empty() {
            return;
        }
        let events: DotRanges = cut.since(&VersionVector::new()).collect();
        let forgotten = self.removals.part(&events);
        self.texts.each(|path, text| text.forget(&cut, forgotten.removed(), &anchors(&self.tree, path)));
        if self.removals.forget_events(&cut) || !self.texts.is_empty() {
            self.expiring.merge(&stable.meet(self.version()));
        }
    }

    /// Ends what [forgotten](Self::forget) removals have left, with one event, if there is anything. The first
    /// transaction after forgetting does this by itself; a replica that only reads, or is about to save, can call it.
    /// Nothing that is shown or reported changes.
    ///
    /// - **Deleted characters and elements** keep their places at first, since their deletion may still be undone
    ///   there. Replicas that have seen this event no longer insert among them, and every replica that forgets it
    ///   drops them. Of adjoining ones the first stays, and so do those at which a mark starts or ends. So a text or
    ///   list takes space for what it shows, however much was deleted.
    /// - **Removals that win**, in a [`dw_flag`](crate::doc::MapMut::dw_flag) or an [`rw_set`](crate::doc::MapMut::rw_set), leave
    ///   a record, which is dropped at once.
    ///
    /// A [cursor](Self::cursor) beside a dropped character has no position. Undo puts expired text back behind its
    /// former left neighbour; if that is dropped too, behind what its author had typed before. To keep both exact for
    /// longer, forget an older version.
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
        self.end_leftovers();
        self.add_to_history(before);
    }

    /// Writes the event of [`expire`](Self::expire).
    pub(in crate::doc) fn end_leftovers(&mut self) {
        let stable = std::mem::take(&mut self.expiring);
        let mut cx = Cx::new(self.author, self.version().get(self.author), Hlc::ZERO);
        self.tree.expire(&VersionVector::new(), &stable, &mut cx);
        let mut expired = cx.removed();
        let deleted =
            self.texts.iter().map(|(path, text)| text.expirable().without(&anchors(&self.tree, path)));
        let deleted: DotRanges = deleted.flat_map(|dots| dots.iter_ranges().collect::<Vec<_>>()).collect();
        expired.extend(&deleted.without(self.removals.removed()));
        if !expired.is_empty() {
            self.graph.append(self.author, 1);
            self.removals.record_expired(cx.event(), expired);
        }
    }

    /// The events that this document has forgotten. Replicas that have not seen them all cannot merge with it.
    pub fn forgotten(&self) -> &VersionVector {
        self.graph.forgotten()
    }

    /// Whether a text still has characters that a forgotten event has ended.
    pub(in crate::doc) fn has_expired(&self) -> bool {
        !self.forgotten().is_empty() && self.texts.iter().any(|(_, text)| text.has_expired())
    }
}

/// The characters at which the marks of a text start and end.
pub(in crate::doc) fn anchors(tree: &Places, text: &Path) -> DotRanges {
    read::marks_at(tree, text).into_iter().flat_map(|marks| marks.anchors()).collect()
}

/// Whether a character has expired, as far as a replica knows. Then it must not be named in an edit.
pub(in crate::doc) fn is_expired(removals: &RemovalLog, text: &Text, dot: Dot) -> bool {
    removals.removed().contains(dot) || text.is_expired(dot)
}

/// Whether an edit may name a character: it is here, and has not expired.
pub(in crate::doc) fn can_name(removals: &RemovalLog, text: &Text, dot: Dot) -> bool {
    text.place_of(dot).is_some() && !is_expired(removals, text, dot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::id::ReplicaId;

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
