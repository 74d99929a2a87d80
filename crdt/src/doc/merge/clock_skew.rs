//! Events with stamps in the future: [`Doc::apply_until`](crate::Replicated::apply_until) rejects them.

use std::collections::BTreeMap;

use crate::clock::context::DotRanges;
use crate::clock::hlc::Hlc;
use crate::clock::id::{Dot, ReplicaId, Span};
use crate::delta::{ApplyError, Delta, Replicated};

use crate::doc::Doc;
use crate::doc::state::container::{Node, Places};

/// Each event that overwrites something is stamped at least one step after it, so a difference may be ahead of
/// everything here by as many steps as it has events. It is capped, because a forger can claim any number of events.
const MOST_STEPS: u64 = 1 << 16;

/// How many times the acceptable part of a difference is reduced until it shows only states that really existed.
const MOST_ROUNDS: usize = 64;

impl Doc {
    /// Checks that no new event of a delta that wrote something in `places` is stamped later than allowed.
    pub(in crate::doc) fn admit_stamps(
        &self,
        delta: &Delta,
        places: &Places,
        latest_ms: u64,
    ) -> Result<(), ApplyError> {
        let early = self.early(delta.events(), places, latest_ms);
        if early.is_empty() {
            return Ok(());
        }
        let mut stamps: BTreeMap<ReplicaId, Hlc> = BTreeMap::new();
        early.into_iter().for_each(|(dot, stamp)| stamps.entry(dot.replica).or_default().observe(stamp));
        Err(ApplyError::Early(stamps))
    }

    /// The new events that are stamped later than allowed, in a delta of so many events.
    fn early(&self, events: u64, places: &Places, latest_ms: u64) -> Vec<(Dot, Hlc)> {
        let mut early = Vec::new();
        if latest_ms < u64::MAX {
            each_stamp(places, &mut |dot, stamp| {
                if stamp.millis() > latest_ms && !self.graph.version().contains(dot) {
                    early.push((dot, stamp));
                }
            });
        }
        if !early.is_empty() {
            let mut here = Hlc::ZERO;
            each_stamp(&self.tree, &mut |_, stamp| here.observe(stamp));
            let follows = Hlc::from_bits(here.to_bits().saturating_add(events.min(MOST_STEPS)));
            early.retain(|(_, stamp)| here.millis() <= latest_ms || *stamp > follows);
        }
        early
    }

    /// A delta without the events that are early, and without those written together with them or after seeing them.
    /// An author's events are left out in whole stretches, so that no transaction is applied in part.
    pub(in crate::doc) fn part_in_time(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        if delta.events() < 2 {
            return None;
        }
        let mut all = Doc { history: None, undo_log: None, patches: None, ..self.clone() };
        all.apply(delta).ok()?;
        let here = self.version();
        if all.is_behind(here) {
            return None;
        }
        let spans: Vec<Span> = all.version().since(here).collect();
        let parents = all.graph.parents_in(&spans);
        let ordered = self.graph.order(&spans, &parents).ok()?;
        let early = self.early(delta.events(), &all.tree, latest_ms);
        let mut out: DotRanges = early.into_iter().map(|(dot, _)| Span::from(dot)).collect();
        for _ in 0..MOST_ROUNDS {
            let until = parents.without(here, &ordered, &out);
            let spans: Vec<Span> = until.since(here).collect();
            let tree = all.tree_between(&spans, &until, here);
            if spans.is_empty() || !tree.placeholders().iter().all(|dot| until.contains(*dot)) {
                return None;
            }
            if tree.needed.is_empty() {
                return Some(all.plain_delta(here, &until));
            }
            // What a left-out event removed must not be shown without that event.
            let wanted: DotRanges = spans.into_iter().collect();
            for by in tree.needed {
                out.extend(&all.removals.of(by)?.meet(&wanted));
            }
        }
        None
    }
}

/// Calls `f` with each stamped event whose effect is shown, or lost to another.
fn each_stamp(places: &Places, f: &mut dyn FnMut(Dot, Hlc)) {
    let mut open = vec![places];
    while let Some(places) = open.pop() {
        for (_, node) in places.iter() {
            open.extend(node.places());
            match node {
                Node::Register(register) => register.each_stamp(f),
                Node::Present(register) => register.each_stamp(f),
                Node::List(list) => list.each_stamp(f),
                Node::Tree(tree) => tree.each_stamp(f),
                Node::Marks(marks) => marks.iter().for_each(|(dot, mark)| f(dot, mark.stamp)),
                Node::Log(log) => log.stamped().for_each(|(stamp, dot, _)| f(dot, stamp)),
                // Time decides nothing for these.
                Node::Empty
                | Node::Map(_)
                | Node::Set(_)
                | Node::Counter(_)
                | Node::Flag(_)
                | Node::Values(_)
                | Node::Max(_)
                | Node::Min(_)
                | Node::DwFlag(_)
                | Node::RwSet(_) => {}
            }
        }
    }
}
