//! [`Ancestry`]: answers whether one event had seen another, for many events in a row.
//!
//! The answer takes a search backwards through the graph. An author's later events have seen everything that its
//! earlier ones had, so each author's search is kept and resumed, and a new author takes over the search of an author
//! that it builds on. A long session therefore follows each parent about once for each concurrent author.

use std::collections::{BTreeMap, VecDeque};

use crate::id::{Dot, ReplicaId, Span};

use super::{EventGraph, Parents};

/// The searches may together name this many replicas before all but the current one are dropped.
const MAX_REACHED: usize = 1 << 16;

/// A cache of searches, by author. It must be cleared when events that it was asked about are not added to the graph.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ancestry {
    searches: BTreeMap<ReplicaId, Search>,
    /// The number of replicas that the searches have reached, added up.
    reached: usize,
}

/// What an author is known to have seen.
#[derive(Clone, Debug, Default)]
struct Search {
    /// The author's event from which the search runs.
    tip: u64,
    /// For each replica, the events that were seen but whose parents are not followed yet. Earlier ones are followed.
    reached: BTreeMap<ReplicaId, Span>,
    /// The replicas that may have such events.
    open: VecDeque<ReplicaId>,
}

impl Ancestry {
    /// Whether the author of `event` had seen `other`, an event of another replica. `new` has the parents of events
    /// that are not in the graph yet. It is fastest to ask about events in causal order.
    pub(crate) fn saw(&mut self, graph: &EventGraph, new: &Parents, event: Dot, other: Dot) -> bool {
        let from = match self.searches.get(&event.replica) {
            Some(search) if search.tip <= event.seq && search.contains(other) => return true,
            Some(_) => event,
            // Many authors may start from the same event, and share its search.
            None => graph.only_parent(new, event).filter(|parent| self.can_resume(*parent)).unwrap_or(event),
        };
        // `EventGraph::admit` checks that new events have seen everything that is forgotten.
        if graph.forgotten().contains(other) {
            return true;
        }
        if from.replica == other.replica {
            return from.seq >= other.seq;
        }
        let mut search = self.take(from.replica).filter(|search| search.tip <= from.seq).unwrap_or_default();
        search.tip = from.seq;
        search.reach(from);
        while !search.contains(other)
            && let Some(span) = search.next_open()
        {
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
        let saw = search.contains(other);
        if self.reached > MAX_REACHED {
            *self = Ancestry::default();
        }
        self.reached += search.len();
        self.searches.insert(from.replica, search);
        saw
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

impl Search {
    fn len(&self) -> usize {
        self.reached.len()
    }

    fn contains(&self, event: Dot) -> bool {
        self.reached.get(&event.replica).is_some_and(|span| span.to >= event.seq)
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

    /// The parents of some events, which may be in the graph or `new`.
    fn parents_within<'a>(&'a self, new: &'a Parents, span: Span) -> impl Iterator<Item = Dot> + 'a {
        let here = self.version.get(span.replica);
        let old = (span.after < here).then(|| (self.named(), span.after, span.to.min(here)));
        let new = (here < span.to).then(|| (new, span.after.max(here), span.to));
        let within = move |(parents, after, to): (&'a Parents, u64, u64)| {
            parents.0.range(Dot::new(span.replica, after + 1)..=Dot::new(span.replica, to))
        };
        old.into_iter().chain(new).flat_map(within).flat_map(|(_, named)| named.iter().copied())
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
    use crate::{Doc, Replicated};
    use proptest::prelude::*;

    proptest! {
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
            for [event, other] in questions.into_iter().map(|pair| pair.map(|i| events[i])) {
                if event.replica != other.replica {
                    prop_assert_eq!(ancestry.saw(graph, &Parents::default(), event, other), graph.saw(event, other));
                }
            }
        }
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
}
