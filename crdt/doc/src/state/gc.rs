//! Garbage collection for documents.
//!
//! It takes two rounds. [`Doc::collect_garbage`](crate::Doc::collect_garbage) drops the history up to a causally stable version,
//! called the horizon, but keeps tombstones. [`Doc::expire_tombstones`](crate::Doc::expire_tombstones) then writes an event after which
//! no edit may refer to those tombstones. When the horizon passes that event too, the tombstones are dropped.
//! `text/gc/tombstones.rs` explains why one round is not enough.
//!
//! [`Doc::erase_deleted`](crate::Doc::erase_deleted) drops only the content of deleted text, which needs no stable
//! version.

use crdt_core::context::DotRanges;
use crdt_core::dots::Cx;
use crdt_core::{Dot, Hlc, VersionVector};

use super::State;
use super::nodes::{NodeIdx, NodeRef};
use super::path::Path;
use super::removals::Removals;
use crate::text::{Op, Ops, Text};

impl State {
    /// Whether any text still holds tombstones whose expiry event has been garbage-collected.
    pub(crate) fn has_expired(&self) -> bool {
        !self.forgotten().is_empty() && self.texts().iter().any(|(_, text)| text.has_expired())
    }

    /// Garbage-collects the history up to `stable`. Returns `false` if the horizon has reached it already,
    /// or if the state is damaged.
    pub(crate) fn forget(&mut self, stable: &VersionVector) -> bool {
        if self.forgotten().covers(&stable.meet(self.version())) || self.check().is_err() {
            return false;
        }
        let cut = self.graph.forget(stable);
        if cut.is_empty() {
            return true;
        }
        let events: DotRanges = cut.since(&VersionVector::new()).collect();
        let forgotten = self.removals.part(&events);
        let texts = self.nodes.claim_all_texts();
        for node in &texts {
            let anchors = if self.has_any_marks() {
                anchors(self.root(), &self.nodes.path(*node))
            } else {
                DotRanges::new()
            };
            self.nodes.rewrite_text(*node, |text| text.forget(&cut, forgotten.removed(), &anchors));
        }
        self.drop_texts_of_expired_elements(&texts);
        self.nodes.trim_index();
        let has_forgotten_removals = self.removals.get_mut().forget_events(&cut);
        if has_forgotten_removals || !texts.is_empty() {
            self.expiring.merge(&stable.meet(self.version()));
        }
        true
    }

    /// An emptied text keeps one tombstone, which the next insertion names as its neighbour. Inside a list element
    /// that is gone for good, there is no next insertion.
    fn drop_texts_of_expired_elements(&mut self, texts: &[NodeIdx]) {
        // A record that has moved is still stored in its first element.
        if self.nodes.has_moves() {
            return;
        }
        let mut settled = texts.to_vec();
        settled.retain(|node| self.nodes.text(*node).is_settled());
        let is_settled = |node: NodeIdx| settled.binary_search(&node).is_ok();
        let mut dropped = Vec::new();
        for &node in &settled {
            if !self.nodes.text(node).is_empty() || self.root().marks_at(&self.nodes.path(node)).is_some() {
                continue;
            }
            // Nothing says which tombstone of a list was the last place of an element, so all of them must have expired.
            let is_gone =
                |(list, element)| is_settled(list) && self.pointer(&self.nodes.path(element)).is_none();
            if self.nodes.empty_elements_above(node).any(is_gone) {
                dropped.push(node);
            }
        }
        self.nodes.drop_texts(texts, &dropped);
    }

    /// An earlier release undoes the removal of an element in place, even after that has expired. If a text of the
    /// element was dropped here, this gives it back the tombstone that such operations name.
    pub(crate) fn restore_dropped_text(&mut self, node: NodeIdx, ops: &Ops<'_>) {
        if self.nodes.text(node).is_written() {
            return;
        }
        for (_, op) in ops {
            if let Op::Insert { left: None, right: Some(tombstone), .. } = op
                && self.forgotten().contains(*tombstone)
            {
                let text = Text::of_expired_tombstone(*tombstone, self.forgotten());
                self.nodes.restore_text(node, text);
                return;
            }
        }
    }

    /// Whether tombstones may be waiting to [expire](Self::expire).
    #[inline]
    pub(crate) fn is_expiring(&self) -> bool {
        !self.expiring.is_empty()
    }

    /// Writes the event that expires the tombstones below the horizon, if there are any.
    pub(crate) fn expire(&mut self) {
        let stable = std::mem::take(&mut self.expiring);
        let mut cx = Cx::new(self.author, self.version().get(self.author), Hlc::ZERO);
        // This visits all nodes, and opens all blocks.
        if !stable.is_empty() {
            self.nodes.expire(NodeIdx::ROOT, &stable, &mut cx);
            self.nodes.settle_links(&mut |_, _, _| {});
        }
        let mut expired = cx.removed();
        let deleted =
            self.texts().iter().map(|(path, text)| text.expirable().without(&anchors(self.root(), &path)));
        let deleted: DotRanges = deleted.flat_map(|dots| dots.iter_ranges().collect::<Vec<_>>()).collect();
        expired.extend(&deleted.without(self.removals().removed()));
        // A damaged state may not know of a mark that still needs a tombstone.
        if !expired.is_empty() && self.check().is_ok() {
            self.graph.append(self.author, 1);
            self.removals.get_mut().record_expired(cx.event(), expired);
        }
    }

    /// Writes an event without any effect. It is an expiry that expires nothing, which every release can read.
    pub(crate) fn write_empty_event(&mut self) {
        let event = self.next_event(1);
        self.removals.get_mut().record_expired(event, DotRanges::new());
        self.graph.append(self.author, 1);
    }

    /// Erases the text that events in `before` deleted, and returns the number of newly erased characters.
    ///
    /// With a period of 30 days, a card that goes to the trash on day 1 is deleted from there on day 31. That deletion is
    /// a new event, by whose age the card's text would stay until day 61. So the text of a deleted record counts as old.
    pub(crate) fn erase_deleted(&mut self, before: &VersionVector) -> u64 {
        let has_trash = self.is_declared();
        let everything = self.version().clone();
        let mut erased = 0;
        for node in self.nodes.claim_all_texts() {
            // The text of a list consists of placeholders.
            if !self.nodes.is_list(node) {
                let is_emptied = has_trash && self.is_in_deleted_record(node);
                let before = if is_emptied { &everything } else { before };
                erased += self.nodes.rewrite_text(node, |text| text.erase_deleted(before));
            }
        }
        erased
    }

    fn is_in_deleted_record(&self, text: NodeIdx) -> bool {
        let innermost = self.nodes.upwards(text).find(|(node, _)| self.nodes.is_record(*node));
        innermost.is_some_and(|(record, _)| self.nodes.is_deleted_record(record))
    }
}

/// The characters to which the marks of a text are anchored. Their tombstones must be kept.
pub(crate) fn anchors(root: NodeRef<'_>, text: &Path) -> DotRanges {
    root.marks_at(text).into_iter().flat_map(|marks| marks.anchors()).collect()
}

/// Whether this replica knows that a tombstone has expired. New edits must not refer to it.
pub(crate) fn is_expired(removals: &Removals, text: &Text, dot: Dot) -> bool {
    if removals.is_in_blocks() && text.position_of(dot).is_some() {
        return false;
    }
    removals.get().removed().contains(dot) || text.is_expired(dot)
}

/// Whether a new edit may refer to a character: it exists here and has not expired.
pub(crate) fn can_reference(removals: &Removals, text: &Text, dot: Dot) -> bool {
    text.place_of(dot).is_some() && !is_expired(removals, text, dot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::ReplicaId;
    use crdt_core::Replicated;

    fn collect(doc: &mut Doc) {
        for _ in 0..3 {
            doc.collect_garbage(&doc.version().clone());
            doc.expire_tombstones();
        }
    }

    /// An earlier release does that when it undoes the removal of the element.
    #[test]
    fn a_dropped_text_takes_the_edits_of_a_replica_that_still_has_it() {
        let [mut ada, mut bob] = [1, 2].map(|id| Doc::new(ReplicaId::from_u128(id)));
        ada.transact(0, |tx| tx.list("cards").push_map().text("notes").insert(0, "tent"));
        let path = ada.state().texts().paths().find(Path::is_text).unwrap();
        ada.transact(1, |tx| tx.list("cards").delete(0));
        bob.merge(&ada).unwrap();
        ada.collect_garbage(&ada.version().clone());
        ada.expire_tombstones();
        bob.merge(&ada).unwrap();
        collect(&mut ada);
        assert!(!ada.state().texts().contains(&path));

        bob.transact(2, |tx| tx.place(&path).into_text().insert(0, "rope"));
        ada.apply(&bob.delta_since(ada.version())).unwrap();
        let loaded = Doc::load(&ada.save(), ReplicaId::from_u128(3)).unwrap();
        assert_eq!(loaded.state().texts().get(&path).unwrap().to_string(), "rope");
    }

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
        alice.collect_garbage(&[(e, 1)].into_iter().collect());
        assert_eq!(Doc::load(&alice.save(), a).unwrap().value(), alice.value());
    }
}
