//! Finds the versions at which a large delta may be split, so that each part can be applied and shows no
//! operation half done.

use std::collections::BTreeSet;

use crdt_core::{Dot, Replicated, Span, VersionVector};

use crate::Doc;

impl Doc {
    /// Implements [`step`](Replicated::step): the version after the next `events` events, or slightly more.
    /// With `whole_runs` it implements [`whole_step`](Replicated::whole_step). Transaction boundaries are not
    /// recorded, but no transaction continues past the end of a run of events.
    pub(crate) fn split_point(&self, since: &VersionVector, events: u64, whole_runs: bool) -> VersionVector {
        // A replica behind the horizon needs a snapshot, which cannot be split.
        if self.is_behind(since) {
            return self.version().clone();
        }
        let mut with = BTreeSet::new();
        loop {
            let until = self.graph.step(since, events, &with, whole_runs);
            let spans: Vec<Span> = until.since(since).collect();
            // A step that depends on a later one would wait for ever; so would the content of an element without the
            // element, which is placed by the event after it.
            let delta = self.state_delta(&spans, &until, since);
            let is_later = |dot: &Dot| !until.contains(*dot) && !since.contains(*dot);
            let needed = delta.needed.iter().copied().chain(delta.placeholders()).filter(is_later);
            let moves = spans.iter().filter_map(|span| self.end_of_move(Dot::new(span.replica, span.to)));
            let before = with.len();
            with.extend(needed.chain(moves));
            if with.len() == before {
                return until;
            }
        }
    }

    /// The event that ends the move of an element, if a move is under way after `last`. A move first inserts a
    /// placeholder, then deletes the old ones, then says which element the new placeholder belongs to: until then it
    /// would show an empty element. A removal is mistaken for a move, which is harmless: the step just ends later.
    fn end_of_move(&self, last: Dot) -> Option<Dot> {
        let Dot { replica, seq } = last;
        let there = self.version().get(replica);
        if seq >= there {
            return None;
        }
        let event = [Span::from(last)];
        let (_, order) = self.texts.touched_by(&event).into_iter().find(|(path, _)| path.is_list())?;
        let mut end = seq;
        for (at, op) in order.ops(Span { replica, after: seq, to: there }) {
            if at.seq != end + 1 || op.inserted(at).is_some() {
                break;
            }
            end += op.len();
        }
        let is_deletion = || !order.deleted_by(&event).is_empty();
        (end < there && (end > seq || is_deletion())).then_some(Dot::new(replica, end + 1))
    }
}
