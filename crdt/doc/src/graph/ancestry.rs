//! [`Ancestry`]: answers many happened-before queries in a row, by caching searches through the graph.
//!
//! An author's later events have seen everything that its earlier ones had. Each author's backward search is
//! therefore kept and resumed, and a new author takes over the search of an author that it depends on. A long
//! session follows each parent about once for each concurrent author.
//!
//! Most queries need no search, because the previous answer or a recent parent settles them. Once many authors have
//! needed one, the clocks of `ancestry/clocks.rs` settle most of the rest.

mod clocks;

use std::collections::VecDeque;

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId, Span};

use super::{EventGraph, Parents};
use clocks::Clocks;

/// The searches may together name this many replicas before all but the current one are dropped.
const MAX_REACHED: usize = 1 << 16;

/// Before a search, this many recent lists of parents are read for an author, and for each of its newest parents.
const RECENT_LISTS: usize = 8;
/// The number of those newest parents.
const RECENT_PARENTS: usize = 64;

/// With more authors than this, searches use the graph's landmarks.
const FEW_AUTHORS: usize = if cfg!(all(debug_assertions, feature = "small-blocks")) { 1 } else { 128 };

/// Clocks are kept once this many authors have a search. For fewer, the searches cost less.
const CLOCKS_FROM: usize = if cfg!(all(debug_assertions, feature = "small-blocks")) { 1 } else { 6 };

/// A cache of searches, by author. It must be cleared when events that it was asked about are not added to the graph.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ancestry {
    searches: SortedMap<ReplicaId, Search>,
    /// The number of replicas that the searches have reached, added up.
    reached: usize,
    /// The last answer: an event, and the latest event of another replica that it is known to have seen.
    last: Option<(Dot, Dot)>,
    clocks: Option<Box<Clocks>>,
}

/// What an author is known to have seen.
#[derive(Clone, Debug, Default)]
struct Search {
    /// The author's event from which the search runs.
    tip: u64,
    /// For each replica, the events that were seen but whose parents are not followed yet. Earlier ones are followed.
    reached: SortedMap<ReplicaId, Span>,
    /// The replicas that may have such events.
    open: VecDeque<ReplicaId>,
}

impl Ancestry {
    /// Whether the author of `event` had seen `other`, an event of another replica. `new` has the parents of events
    /// that are not in the graph yet. It is fastest to ask about events in causal order.
    #[inline]
    pub(crate) fn saw(&mut self, graph: &EventGraph, new: &Parents, event: Dot, other: Dot) -> bool {
        if self.last.is_some_and(|(asked, seen)| covers(event, asked) && covers(seen, other)) {
            return true;
        }
        if self.clocks.as_ref().is_some_and(|clocks| clocks.confirm(event, other)) {
            return true;
        }
        self.last = self.find(graph, new, event, other).map(|seen| (event, seen));
        self.last.is_some()
    }

    /// Takes note of a run of new events, which speeds up later queries. Runs must come in causal order.
    #[inline]
    pub(crate) fn note(&mut self, run: &Span, new: &Parents) {
        if let Some(clocks) = self.clocks.as_mut().filter(|_| run.after < run.to) {
            let first = Dot::new(run.replica, run.after + 1);
            new.0.get(&first).into_iter().for_each(|parents| clocks.add(first, parents));
        }
    }

    /// An event that the author of `event` had seen, and that is `other` or a later one of its replica.
    fn find(&mut self, graph: &EventGraph, new: &Parents, event: Dot, other: Dot) -> Option<Dot> {
        let from = if let Some(search) = self.searches.get(&event.replica) {
            if let Some(seen) = search.covering(other).filter(|_| search.tip <= event.seq) {
                return Some(seen);
            }
            event
        } else {
            if let Some(seen) = graph.latest_parents(new, event).and_then(|named| covering(named, other)) {
                return Some(seen);
            }
            // Many authors may start from the same event, and share its search.
            graph.only_parent(new, event).filter(|parent| self.can_resume(*parent)).unwrap_or(event)
        };
        // `EventGraph::check_horizon` checks that new events have seen everything that is forgotten.
        if graph.forgotten().contains(other) {
            return Some(other);
        }
        if from.replica == other.replica {
            return covers(from, other).then_some(from);
        }
        let mut search = self.take(from.replica).filter(|search| search.tip <= from.seq).unwrap_or_default();
        search.tip = from.seq;
        search.reach(from);
        if search.covering(other).is_none()
            && let Some(seen) = graph.find_recent(new, from, other)
        {
            search.reach(seen);
        }
        while search.covering(other).is_none()
            && let Some(span) = search.next_open()
        {
            if let Some(seen) = graph.seen_at_landmark(&search, other) {
                search.reopen(span.replica);
                search.reach(seen);
                break;
            }
            let is_ahead = |theirs: &Search| theirs.tip <= span.to && theirs.len() > 2 * search.len();
            if self.searches.get(&span.replica).is_some_and(is_ahead)
                && let Some(theirs) = self.take(span.replica)
            {
                search = search.merged_into(theirs);
                search.reopen(span.replica);
                continue;
            }
            graph.parents_within(new, span).for_each(|parent| search.reach(parent));
            search.reached.insert(span.replica, Span { after: span.to, ..span });
        }
        let seen = search.covering(other);
        if self.reached > MAX_REACHED {
            *self = Ancestry::default();
        }
        self.reached += search.len();
        self.searches.insert(from.replica, search);
        if self.searches.len() >= CLOCKS_FROM {
            self.clocks.get_or_insert_default();
        }
        seen
    }

    fn can_resume(&self, event: Dot) -> bool {
        self.searches.get(&event.replica).is_none_or(|search| search.tip <= event.seq)
    }

    fn take(&mut self, author: ReplicaId) -> Option<Search> {
        let search = self.searches.remove(&author)?;
        self.reached -= search.len();
        Some(search)
    }
}

/// Whether `later` is `event`, or follows it at the same replica.
fn covers(later: Dot, event: Dot) -> bool {
    later.replica == event.replica && later.seq >= event.seq
}

/// The one of some sorted parents that covers `event`.
fn covering(parents: &[Dot], event: Dot) -> Option<Dot> {
    let at = parents.partition_point(|parent| parent.replica < event.replica);
    parents.get(at).copied().filter(|parent| covers(*parent, event))
}

impl Search {
    fn len(&self) -> usize {
        self.reached.len()
    }

    /// The latest event that was reached of the replica of `event`, unless it is earlier than `event`.
    fn covering(&self, event: Dot) -> Option<Dot> {
        let span = self.reached.get(&event.replica)?;
        (span.to >= event.seq).then(|| Dot::new(span.replica, span.to))
    }

    /// Records that an event was seen.
    fn reach(&mut self, event: Dot) {
        let Dot { replica, seq } = event;
        let span = self.reached.entry(replica).or_insert(Span { replica, after: 0, to: 0 });
        if span.to < seq {
            if span.after == span.to {
                self.open.push_back(replica);
            }
            span.to = seq;
        }
    }

    /// The next events whose parents are to be followed.
    fn next_open(&mut self) -> Option<Span> {
        let mut open = std::iter::from_fn(|| self.open.pop_front());
        open.find_map(|replica| self.reached.get(&replica).copied().filter(|span| span.after < span.to))
    }

    /// Puts back a replica that [`next_open`](Self::next_open) returned.
    fn reopen(&mut self, replica: ReplicaId) {
        self.open.push_front(replica);
    }

    /// This search together with that of an event which it has reached. Costs the size of this one.
    fn merged_into(self, mut other: Search) -> Search {
        for span in self.reached.into_values() {
            other.reach(Dot::new(span.replica, span.to));
            other.reached.entry(span.replica).and_modify(|both| both.after = both.after.max(span.after));
        }
        Search { tip: self.tip, ..other }
    }
}

impl EventGraph {
    /// Whether the author of a run of new events had seen every event that is here.
    pub(crate) fn is_seen_by(&self, run: &Span, new: &Parents) -> bool {
        let is_parent = |head: &Dot| {
            let named = new.0.get(&Dot::new(run.replica, run.after + 1));
            named.is_some_and(|named| named.binary_search(head).is_ok())
        };
        self.heads.iter().all(|head| head.replica == run.replica || is_parent(head))
    }

    /// Those of the `ordered` runs of new events whose authors may have missed an event here or in an earlier run.
    pub(crate) fn concurrent_runs(&self, ordered: &[Span], new: &Parents) -> Vec<Span> {
        let mut heads: SortedSet<Dot> = self.heads.iter().copied().collect();
        let mut concurrent = Vec::new();
        for run in ordered {
            heads.remove(&Dot::new(run.replica, run.after));
            for parent in new.0.get(&Dot::new(run.replica, run.after + 1)).into_iter().flatten() {
                heads.remove(parent);
            }
            if !heads.is_empty() {
                concurrent.push(*run);
            }
            heads.insert(Dot::new(run.replica, run.to));
        }
        concurrent
    }

    /// An event that covers `other` in a landmark that the search has passed. Searches through a graph with
    /// few authors are cheap enough without landmarks, because all of them stay in the cache.
    fn seen_at_landmark(&self, search: &Search, other: Dot) -> Option<Dot> {
        if self.version.len() <= FEW_AUTHORS {
            return None;
        }
        let version = self.landmarks.newest_within(0, |head| search.covering(head).is_some())?;
        version.contains(other).then(|| Dot::new(other.replica, version.get(other.replica)))
    }

    /// The parents of some events, which may be in the graph or `new`.
    fn parents_within<'a>(&'a self, new: &'a Parents, span: Span) -> impl Iterator<Item = Dot> + 'a {
        let here = self.version.get(span.replica);
        let old = (span.after < here).then(|| (self.all_parents(), span.after, span.to.min(here)));
        let new = (here < span.to).then(|| (new, span.after.max(here), span.to));
        let within = move |(parents, after, to): (&'a Parents, u64, u64)| {
            parents.0.range(Dot::new(span.replica, after + 1)..=Dot::new(span.replica, to))
        };
        old.into_iter().chain(new).flat_map(within).flat_map(|(_, named)| named.iter().copied())
    }

    /// The parents that an author named last, up to an event.
    fn latest_parents<'a>(&'a self, new: &'a Parents, event: Dot) -> Option<&'a [Dot]> {
        let here = self.version.get(event.replica);
        let latest = |parents: &'a Parents, after: u64| {
            let (at, named) = parents.0.onward(&event).next()?;
            (covers(event, *at) && at.seq > after).then_some(named.as_slice())
        };
        // What a delta claims about events that are here already does not count.
        latest(new, here).or_else(|| latest(self.all_parents(), 0))
    }

    /// The last few lists of parents that an author named up to an event, newest first.
    fn recent_parents<'a>(&'a self, new: &'a Parents, event: Dot) -> impl Iterator<Item = &'a [Dot]> {
        let here = self.version.get(event.replica);
        let lists = [(new, here, event.seq), (self.all_parents(), 0, here.min(event.seq))];
        let lists =
            lists.into_iter().filter(|(_, after, to)| after < to).flat_map(move |(parents, after, to)| {
                parents.0.range(Dot::new(event.replica, after + 1)..=Dot::new(event.replica, to)).rev()
            });
        lists.take(RECENT_LISTS).map(|(_, named)| named.as_slice())
    }

    /// Looks for an event that covers `other` among the recent parents of `event`, and among theirs. While many
    /// authors write at once, they name each other all the time, and a full search would read all of that.
    fn find_recent(&self, new: &Parents, event: Dot, other: Dot) -> Option<Dot> {
        let named_by = |event| self.recent_parents(new, event).find_map(|named| covering(named, other));
        named_by(event).or_else(|| {
            self.recent_parents(new, event).flatten().take(RECENT_PARENTS).copied().find_map(named_by)
        })
    }

    /// The only parent that an author has named up to an event, if there is exactly one.
    fn only_parent(&self, new: &Parents, event: Dot) -> Option<Dot> {
        let mut parents = self.parents_within(new, Span { replica: event.replica, after: 0, to: event.seq });
        parents.next().filter(|_| parents.next().is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::Replicated;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(64))]

        #[test]
        fn cached_answers_equal_those_of_a_fresh_search(
            steps in prop::collection::vec((0..8usize, 0..8usize, any::<bool>()), 1..80),
            questions in prop::collection::vec(any::<[prop::sample::Index; 2]>(), 200),
            in_causal_order: bool,
        ) {
            let mut docs: Vec<Doc> = (1..=8).map(|n| Doc::new(ReplicaId::from_u128(n))).collect();
            let (mut all, mut events) = (Doc::new(ReplicaId::from_u128(9)), Vec::new());
            for (at, from, pulls) in steps {
                if pulls {
                    let delta = docs[from].delta_since(docs[at].version());
                    docs[at].apply(&delta)?;
                }
                docs[at].transact(0, |tx| tx.counter("n").add(1));
                events.push(docs[at].graph().heads()[0]);
                all.apply(&docs[at].delta_since(all.version()))?;
            }
            let mut questions: Vec<_> = questions.iter().map(|pair| pair.map(|i| i.index(events.len()))).collect();
            if in_causal_order {
                questions.sort_by_key(|[event, _]| *event);
            }
            let (graph, mut ancestry) = (all.graph(), Ancestry::default());
            ancestry.clocks = (!in_causal_order).then(Box::default);
            events.iter().for_each(|event| ancestry.note(&Span::from(*event), graph.all_parents()));
            for [event, other] in questions.into_iter().map(|pair| pair.map(|i| events[i])) {
                if event.replica != other.replica {
                    prop_assert_eq!(ancestry.saw(graph, &Parents::default(), event, other), graph.saw(event, other));
                }
            }
        }
    }

    #[test]
    fn clocks_spare_many_concurrent_authors_their_searches() {
        let mut docs: Vec<Doc> = (1..=12).map(|n| Doc::new(ReplicaId::from_u128(n))).collect();
        let mut all = Doc::new(ReplicaId::from_u128(99));
        let (mut ancestry, mut events) =
            (Ancestry { clocks: Some(Box::default()), ..Ancestry::default() }, Vec::new());
        for turn in 0..120 {
            let (at, from) = (turn % 12, (turn * 5 + turn / 12) % 12);
            let delta = docs[from].delta_since(docs[at].version());
            docs[at].apply(&delta).unwrap();
            docs[at].transact(0, |tx| tx.counter("n").add(1));
            all.apply(&docs[at].delta_since(all.version())).unwrap();
            let (event, graph) = (docs[at].graph().heads()[0], all.graph());
            ancestry.note(&Span::from(event), graph.all_parents());
            let is_seen =
                |other: &&Dot| other.replica != event.replica && docs[at].version().contains(**other);
            for other in events.iter().filter(is_seen) {
                assert!(ancestry.saw(graph, &Parents::default(), event, *other));
            }
            events.push(event);
        }
        assert!(ancestry.searches.is_empty());
    }

    /// An app writes under a new id at each start. One search is passed along, and does not start again for each id.
    #[test]
    fn a_chain_of_authors_shares_one_search() {
        let first = |n: u128| Dot::new(ReplicaId::from_u128(n), 1);
        let (mut graph, mut ancestry) = (EventGraph::new(), Ancestry::default());
        for n in 1..=1_000 {
            graph.append(first(n).replica, 1);
            assert!(n == 1 || ancestry.saw(&graph, &Parents::default(), first(n), first(1)));
        }
        assert!(ancestry.reached < 3_000, "{}", ancestry.reached);
    }

    #[test]
    fn a_run_is_concurrent_unless_it_builds_on_all_before_it() {
        let first = |n: u128| Dot::new(ReplicaId::from_u128(n), 1);
        let mut graph = EventGraph::new();
        graph.append(first(1).replica, 1);
        let mut new = Parents::default();
        for (event, parents) in [(2, vec![1]), (3, vec![1]), (4, vec![3]), (5, vec![2, 4])] {
            new.0.insert(first(event), parents.into_iter().map(first).collect());
        }
        let ordered = [2, 3, 4, 5].map(first).map(Span::from);
        assert_eq!(graph.concurrent_runs(&ordered, &new), &ordered[1..3]);
    }
}
