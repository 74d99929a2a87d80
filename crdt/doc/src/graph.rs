//! The event graph: the events of a document and their causal order.
//!
//! Every event implicitly depends on the previous event of its replica. If its author had received other
//! events since then, the latest of those are recorded as its parents. Most events have no parents, so the
//! graph is small: it has one entry for each time that an author wrote after receiving something.

// ancestry.rs      cached happened-before queries
// landmarks.rs     past versions at which searches stop early
// past.rs          what the author of one event had seen
// horizon.rs       the boundary of garbage collection
// linear_order.rs  the order of events in files
// depths.rs        a causal order that later events do not change
// draw.rs          Graphviz and Mermaid output

mod ancestry;
mod depths;
pub(crate) mod derived;
mod draw;
mod horizon;
mod landmarks;
mod linear_order;
mod past;

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId, Span, VersionVector, messages};
use smallvec::SmallVec;

use crate::compress::Compressed;
use crate::compress::damage::Damage;

pub(crate) use ancestry::Ancestry;
pub(crate) use depths::Depths;
pub(crate) use horizon::Horizon;
pub(crate) use horizon::Sightings;
use landmarks::Landmarks;
pub(crate) use linear_order::{LinearOrder, Turn};

/// The parents of each event that has any, not counting the previous event of its own replica.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Parents(SortedMap<Dot, ParentList>);

/// The parents of one event. There is usually only one.
type ParentList = SmallVec<Dot, 1>;

/// The event graph as stored in a file. The parents are decoded when first needed.
#[derive(Debug)]
pub(crate) struct StoredGraph {
    /// All events that are not forgotten, by replica; an empty span for a replica that has none.
    all: Vec<Span>,
    stored: Compressed,
    parents: OnceLock<Parents>,
    linear_order: OnceLock<LinearOrder>,
    damage: Damage,
}

impl StoredGraph {
    /// The order of these events; `stored` contains their [`Parents`].
    pub(crate) fn new(all: Vec<Span>, stored: Compressed, damage: Damage) -> StoredGraph {
        StoredGraph { all, stored, parents: OnceLock::new(), linear_order: OnceLock::new(), damage }
    }

    pub(crate) fn damage(&self) -> &Damage {
        &self.damage
    }

    /// All events in an order in which each comes after those it builds on. It depends only on the events; files
    /// contain operations in this order.
    pub(crate) fn of(all: &[Span], parents: &Parents) -> LinearOrder {
        // The events of one document always fit together.
        LinearOrder::new(EventGraph::new().order(all, parents).unwrap_or_default())
    }

    pub(crate) fn replicas(&self) -> Vec<ReplicaId> {
        self.all.iter().map(|span| span.replica).collect()
    }

    /// Whether earlier events have been garbage-collected.
    pub(crate) fn is_cut(&self) -> bool {
        self.all.iter().any(|span| span.after > 0)
    }

    /// The events, by replica.
    pub(crate) fn events(&self) -> &[Span] {
        &self.all
    }

    /// What the events build on; nothing if that part of the file is malformed.
    fn parents(&self) -> &Parents {
        self.parents.get_or_init(|| self.decode_or_empty())
    }

    fn decode_or_empty(&self) -> Parents {
        self.damage.or_empty(self.decode(), &|w| self.stored.encode(w))
    }

    /// Whether some of these events are in the file.
    fn has_some_of(&self, span: &Span) -> bool {
        let at = self.all.binary_search_by_key(&span.replica, |own| own.replica);
        at.is_ok_and(|at| span.after < self.all[at].to)
    }

    fn decode(&self) -> Result<Parents, DecodeError> {
        let (bytes, replicas) = (self.stored.unpack()?, self.replicas());
        let mut r = Reader::new(&bytes, &replicas);
        if self.is_cut() {
            // The heads of what is forgotten, which were read earlier.
            for _ in 0..r.count(2)? {
                r.dot()?;
            }
        }
        let parents = Parents::decode(&self.all, &mut r)?;
        r.end()?;
        Ok(parents)
    }

    /// The events in [the order](Self::of) used by files.
    pub(crate) fn linear_order(&self) -> &LinearOrder {
        self.linear_order.get_or_init(|| Self::of(&self.all, self.parents()))
    }
}

/// The events of a document, and which events each of them depends on.
///
/// ```
/// use crdt::{Doc, ReplicaId, Replicated, Dot};
/// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
/// let (mut alice, mut bob) = (Doc::new(a), Doc::new(b));
/// alice.transact(0, |tx| tx.put("x", 1));
/// bob.apply(&alice.delta_since(bob.version()))?;
/// bob.transact(0, |tx| tx.put("x", 2));
/// assert_eq!(bob.graph().parents(Dot::new(b, 1)), [Dot::new(a, 1)]);
/// assert_eq!(bob.graph().heads(), [Dot::new(b, 1)]);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Default, Debug)]
pub struct EventGraph {
    version: VersionVector,
    /// The events that no other builds on; sorted.
    heads: Vec<Dot>,
    /// While `stored` is set, only those of later events.
    parents: Parents,
    /// The graph as loaded from a file, until it changes after its parents have been needed.
    stored: Option<Arc<StoredGraph>>,
    /// The parents of `stored` and the later ones together, if there are both.
    joined: OnceLock<Box<Parents>>,
    horizon: Horizon,
    /// Which heads of the horizon each event has seen; computed when first needed.
    sightings: Option<Sightings>,
    landmarks: Landmarks,
}

impl PartialEq for EventGraph {
    fn eq(&self, other: &Self) -> bool {
        let state = |graph: &Self| (graph.version.clone(), graph.heads.clone(), graph.horizon.clone());
        state(self) == state(other) && self.all_parents() == other.all_parents()
    }
}

impl Eq for EventGraph {}

/// Why events do not fit a graph; the graph is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum GraphError {
    /// They build on events that are not here.
    Missing,
    /// They form a cycle.
    Cycle,
    /// They are concurrent with events that were garbage-collected here.
    Late,
}

messages! { GraphError {
    Self::Missing => "the events depend on others that have not arrived",
    Self::Cycle => "the dependencies of the events form a cycle",
    Self::Late => "the events are concurrent with history that was garbage-collected here",
} }

impl EventGraph {
    /// No events.
    pub const fn new() -> Self {
        EventGraph {
            version: VersionVector::new(),
            heads: Vec::new(),
            parents: Parents(SortedMap::new()),
            stored: None,
            joined: OnceLock::new(),
            horizon: Horizon::new(VersionVector::new(), Vec::new()),
            sightings: None,
            landmarks: Landmarks::new(),
        }
    }

    /// The graph from a file.
    pub(crate) fn restored(
        version: VersionVector,
        heads: Vec<Dot>,
        stored: Arc<StoredGraph>,
        horizon: Horizon,
    ) -> Self {
        EventGraph { version, heads, stored: Some(stored), horizon, ..EventGraph::new() }
    }

    /// The encoding of the parents in the file that the graph was loaded from, if a new file can have the same.
    pub(crate) fn stored_parents(&self) -> Option<&Compressed> {
        let file = self.stored.as_ref().filter(|_| self.parents.0.is_empty())?;
        (file.all.len() == self.version.len()).then_some(&file.stored)
    }

    /// A graph that knows only the last events of a version, for writing events that depend on exactly those.
    pub(crate) fn after(version: VersionVector) -> Self {
        let heads = version.iter().map(|(replica, seq)| Dot::new(replica, seq)).collect();
        EventGraph { version, heads, ..EventGraph::new() }
    }

    /// The garbage collection horizon: the version up to which the parents of events have been dropped.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// # use crdt::Replicated;
    /// doc.transact(0, |tx| tx.put("x", 1));
    /// assert!(doc.graph().forgotten().is_empty());
    /// let seen_by_all = doc.version().clone();
    /// doc.collect_garbage(&seen_by_all);
    /// assert_eq!(doc.graph().forgotten(), &seen_by_all);
    /// ```
    #[doc(alias = "gc_horizon")]
    pub fn forgotten(&self) -> &VersionVector {
        self.horizon.cut()
    }

    pub(crate) fn horizon(&self) -> &Horizon {
        &self.horizon
    }

    /// For each replica, the span of its events above the horizon, which may be empty.
    pub(crate) fn remembered(&self) -> Vec<Span> {
        let span = |(replica, to)| Span { replica, after: self.horizon.cut().get(replica), to };
        self.version.iter().map(span).collect()
    }

    /// Moves the horizon to the largest causally closed part of `version` that is here, and drops the parents
    /// below it. Returns the new horizon. Takes time proportional to the events above the old one.
    pub(crate) fn forget(&mut self, version: &VersionVector) -> VersionVector {
        self.parents_mut();
        let cut = self.closed(version.meet(&self.version)).merged(self.horizon.cut());
        self.horizon = self.horizon.moved(cut.clone(), &self.parents);
        self.parents.0.retain(|event, _| !cut.contains(*event));
        self.sightings = None;
        cut
    }

    /// The events of a version without those that build on events outside of it.
    fn closed(&self, mut version: VersionVector) -> VersionVector {
        loop {
            let here = |dot: &Dot| version.contains(*dot) || self.horizon.cut().contains(*dot);
            let open =
                self.parents.0.iter().find(|(event, parents)| here(event) && !parents.iter().all(here));
            let Some(event) = open.map(|(event, _)| *event) else { return version };
            let lower =
                |(replica, seq)| (replica, if replica == event.replica { event.seq - 1 } else { seq });
            version = version.iter().map(lower).filter(|(_, seq)| *seq > 0).collect();
        }
    }

    /// Which heads of the forgotten events the events here have seen.
    fn sightings(&self) -> Sightings {
        let (spans, parents) = (self.remembered(), self.all_parents());
        let spans: Vec<Span> = spans.into_iter().filter(|span| span.after < span.to).collect();
        let behind = EventGraph { version: self.horizon.cut().clone(), ..EventGraph::new() };
        let ordered = behind.order(&spans, parents).unwrap_or_default();
        self.horizon.sight(&ordered, parents, &Sightings::new(), false).unwrap_or_default()
    }

    /// Checks that new events, sorted by [`order`](Self::order), depend on everything below the horizon.
    /// Returns their sightings, for [`extend`](Self::extend).
    pub(crate) fn check_horizon(
        &mut self,
        ordered: &[Span],
        parents: &Parents,
    ) -> Result<Sightings, GraphError> {
        if self.horizon.is_none() {
            return Ok(Sightings::new());
        }
        if self.sightings.is_none() {
            self.sightings = Some(self.sightings());
        }
        let known = self.sightings.get_or_insert_default();
        let ordered: Vec<Span> = ordered.iter().copied().filter(|span| span.after < span.to).collect();
        self.horizon.sight(&ordered, parents, known, true).ok_or(GraphError::Late)
    }

    pub(crate) fn all_parents(&self) -> &Parents {
        match &self.stored {
            None => &self.parents,
            Some(stored) if self.parents.0.is_empty() => stored.parents(),
            Some(stored) => self.joined.get_or_init(|| {
                let mut all = stored.parents.get().cloned().unwrap_or_else(|| stored.decode_or_empty());
                all.0.extend_sorted(self.parents.0.clone().into_entries());
                Box::new(all)
            }),
        }
    }

    /// The parents, for changing them. Decodes them first if they are still stored.
    fn parents_mut(&mut self) -> &mut SortedMap<Dot, ParentList> {
        if self.stored.is_some() {
            self.all_parents();
            self.parents = self.joined.take().map_or_else(|| self.all_parents().clone(), |all| *all);
            self.stored = None;
        }
        &mut self.parents.0
    }

    /// The parents, for adding those of new events. This does not decode the stored ones.
    fn parents_to_extend(&mut self) -> &mut SortedMap<Dot, ParentList> {
        let is_decoded = |stored: &StoredGraph| stored.parents.get().is_some() || self.joined.get().is_some();
        if self.stored.as_deref().is_some_and(is_decoded) { self.parents_mut() } else { &mut self.parents.0 }
    }

    /// The version vector of all events in the graph.
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    /// The heads, or frontier: the events on which no other event depends yet.
    pub fn heads(&self) -> &[Dot] {
        &self.heads
    }

    /// The direct dependencies of an event, other than the previous event of its replica.
    pub fn parents(&self, event: Dot) -> &[Dot] {
        self.all_parents().0.get(&event).map_or(&[], SmallVec::as_slice)
    }

    /// The prefix of `span` whose events do not depend on `of`.
    pub(crate) fn unaware(&self, span: Span, of: Dot) -> Span {
        let (mut unaware, mut aware) = (span.after, span.to + 1);
        while unaware + 1 < aware {
            let middle = unaware + (aware - unaware) / 2;
            let saw = self.saw(Dot::new(span.replica, middle), of);
            *(if saw { &mut aware } else { &mut unaware }) = middle;
        }
        Span { to: unaware, ..span }
    }

    /// Whether each of some new runs, which are in causal order, has seen all events here.
    pub(crate) fn is_seen_by_all(&self, ordered: &[Span], parents: &Parents) -> bool {
        ordered.iter().all(|run| {
            let mut named = parents.0.get(&Dot::new(run.replica, run.after + 1)).into_iter().flatten();
            let follows_new_run = run.after > self.version.get(run.replica)
                || named.any(|parent| !self.version.contains(*parent));
            follows_new_run || self.is_seen_by(run, parents)
        })
    }

    /// Offers the current version as a landmark, before events with parents are added.
    fn offer_landmark(&mut self) {
        // Nearly every writer in a file has an event with parents.
        let entries = self.parents.0.len() + self.stored.as_ref().map_or(0, |stored| stored.all.len());
        self.landmarks.offer(entries, &self.heads, &self.version);
    }

    /// Adds `count` new events of `author`, which have seen everything here. Returns the number of the first one.
    #[inline]
    pub(crate) fn append(&mut self, author: ReplicaId, count: u64) -> u64 {
        if !matches!(self.heads.as_slice(), [head] if head.replica == author) {
            self.offer_landmark();
        }
        let last = self.version.take(author, count);
        if let Some(sightings) = &mut self.sightings {
            self.horizon.sight_all(Dot::new(author, last + 1), sightings);
        }
        match self.heads.as_mut_slice() {
            // Usually the same author continues without having received anything.
            [head] if head.replica == author => head.seq = last + count,
            heads => {
                let others: ParentList =
                    heads.iter().filter(|head| head.replica != author).copied().collect();
                if !others.is_empty() {
                    self.parents_to_extend().insert(Dot::new(author, last + 1), others);
                }
                self.heads = vec![Dot::new(author, last + count)];
            }
        }
        last + 1
    }

    /// Sorts the new events of `spans` topologically, as runs: each comes after the events that it depends
    /// on.
    pub(crate) fn order(&self, spans: &[Span], parents: &Parents) -> Result<Vec<Span>, GraphError> {
        if let ([span], true) = (spans, parents.0.is_empty()) {
            let seen = self.version.get(span.replica);
            let novel = Span { after: seen.max(span.after), ..*span };
            return if span.after <= seen { Ok(vec![novel]) } else { Err(GraphError::Missing) };
        }
        let mut sorting = TopologicalSort::new(self, spans, parents)?;
        sorting.run()?;
        Ok(sorting.out)
    }

    /// Chooses the next step of a transfer to a replica at `since`: the version that it reaches with the next
    /// `events` events in causal order, or with more if that is needed to include all of `with`. Returns the
    /// full version if `since` is not causally closed. Takes time proportional to what the replica lacks.
    ///
    /// With `whole_runs`, the step ends only where an author stopped writing or received something, so it
    /// never splits a transaction. It then has at most `events` events, unless its first run or `with` needs
    /// more.
    pub(crate) fn step(
        &self,
        since: &VersionVector,
        mut events: u64,
        with: &SortedSet<Dot>,
        whole_runs: bool,
    ) -> VersionVector {
        let spans: Vec<Span> = self.version.since(since).collect();
        let there = EventGraph { version: since.clone(), ..EventGraph::new() };
        let Ok(order) = there.order(&spans, &self.parents_in(&spans)) else { return self.version.clone() };
        let with_in = |span: &Span| {
            let (first, last) = (Dot::new(span.replica, span.after + 1), Dot::new(span.replica, span.to));
            with.range(first..=last).next_back().map(|dot| dot.seq - span.after)
        };
        let last_with = order.iter().rposition(|span| with_in(span).is_some());
        let mut version = since.meet(&self.version);
        for (i, span) in order.iter().enumerate() {
            let wanted = match last_with {
                Some(last) if i < last => span.len(),
                Some(last) if i == last => with_in(span).unwrap_or(0),
                _ => 0,
            };
            let taken = match whole_runs {
                true if i > 0 && wanted == 0 && events < span.len() => break,
                true => span.len(),
                false => span.len().min(events.max(wanted)),
            };
            version.advance(span.replica, span.after + taken);
            events = events.saturating_sub(taken);
            if events == 0 && last_with.is_none_or(|last| i >= last) {
                break;
            }
        }
        version
    }

    /// Prepares to verify a loaded graph. Returns the graph at the horizon, the later runs in causal order,
    /// and their parents. `None` if these cannot be decoded or do not lead to the stored heads.
    pub(crate) fn replay(&self) -> Option<(EventGraph, Vec<Span>, Parents)> {
        let parents = self.stored.as_ref()?.decode().ok()?;
        let (version, horizon) = (self.forgotten().clone(), self.horizon.clone());
        let start = EventGraph { version, heads: horizon.heads().to_vec(), horizon, ..EventGraph::new() };
        let spans: Vec<Span> = self.version.since(&start.version).collect();
        let ordered = start.order(&spans, &parents).ok()?;
        let mut end = start.clone();
        end.replace_many_heads(&ordered, &parents);
        (end.heads == self.heads || !start.version.is_empty()).then_some((start, ordered, parents))
    }

    /// Adds events that have passed [`order`](Self::order) and [`check_horizon`](Self::check_horizon).
    pub(crate) fn extend(&mut self, ordered: &[Span], parents: &Parents, seen: Sightings) {
        if !parents.0.is_empty() {
            self.offer_landmark();
        }
        if let Some(sightings) = &mut self.sightings {
            sightings.extend(seen.clone());
        }
        if let [span] = ordered {
            self.replace_heads(span, parents.0.get(&Dot::new(span.replica, span.after + 1)));
        } else {
            self.replace_many_heads(ordered, parents);
        }
        if !parents.0.is_empty() {
            self.add_parents(parents);
        }
        if let [span] = ordered {
            self.version.advance(span.replica, span.to);
        } else {
            self.version.merge(&ordered.iter().map(|span| (span.replica, span.to)).collect());
        }
    }

    /// Adds the parents of those events that are new.
    fn add_parents(&mut self, parents: &Parents) {
        let mut new = SmallVec::<(Dot, ParentList), 1>::new();
        for (event, named) in parents.0.iter().filter(|(event, _)| !self.version.contains(**event)) {
            new.push((*event, named.clone()));
        }
        if !new.is_empty() {
            self.parents_to_extend().extend_sorted(new);
        }
    }

    /// Does the same as [`replace_heads`](Self::replace_heads) for many spans at once. An event builds on none after
    /// it in their order, so the new heads are the old ones and the last event of each span, without those that
    /// others build on.
    fn replace_many_heads(&mut self, ordered: &[Span], parents: &Parents) {
        let first = |span: &Span| Dot::new(span.replica, span.after + 1);
        let named = ordered.iter().filter_map(|span| parents.0.get(&first(span))).flatten().copied();
        let before =
            ordered.iter().filter(|span| span.after > 0).map(|span| Dot::new(span.replica, span.after));
        let mut gone: Vec<Dot> = named.chain(before).collect();
        gone.dedup(); // several may build on the same event
        gone.lean_sort_unstable();
        self.heads.extend(ordered.iter().map(|span| Dot::new(span.replica, span.to)));
        self.heads.retain(|head| gone.binary_search(head).is_err());
        self.heads.lean_sort(); // two sorted runs are merged in one pass
    }

    /// Replaces the events that a span builds on by its last event. There is at most one head for each replica, so
    /// they stay sorted if only a number grows.
    fn replace_heads(&mut self, span: &Span, named: Option<&ParentList>) {
        let before = Dot::new(span.replica, span.after);
        if let (Ok(head), None) = (self.heads.binary_search(&before), named) {
            self.heads[head].seq = span.to;
            return;
        }
        let before = (span.after > 0).then_some(&before);
        for gone in named.into_iter().flatten().chain(before) {
            if let Ok(head) = self.heads.binary_search(gone) {
                self.heads.remove(head);
            }
        }
        let last = Dot::new(span.replica, span.to);
        let at = self.heads.partition_point(|head| *head < last);
        self.heads.insert(at, last);
    }

    /// What the events of `spans` build on.
    #[inline]
    pub(crate) fn parents_in(&self, spans: &[Span]) -> Parents {
        let mut found = Parents::default();
        for span in spans {
            let is_stored = self.stored.as_ref().is_some_and(|stored| stored.has_some_of(span));
            let parents = if is_stored && span.after < span.to { self.all_parents() } else { &self.parents };
            let last = Dot::new(span.replica, span.to);
            for (event, its_parents) in
                parents.0.range(Dot::new(span.replica, span.after.saturating_add(1))..)
            {
                if *event > last {
                    break;
                }
                found.0.insert(*event, its_parents.clone());
            }
        }
        found
    }
}

/// The algorithm behind [`EventGraph::order`]. It emits each span up to its first missing dependency, and
/// resumes it when that has been emitted. Takes `O(spans + parents)`, plus one search for each parent.
struct TopologicalSort<'a> {
    graph: &'a EventGraph,
    spans: &'a [Span],
    /// The events with parents, by replica and number.
    named: SmallVec<(Dot, &'a ParentList), 2>,
    /// For each span: its last event that is here or in `out`, the first entry of `named` after it, and how many of
    /// the parents there have been checked.
    next: SmallVec<(u64, usize, usize), 2>,
    /// Spans that wait for an event.
    waiting: SortedMap<Dot, Vec<usize>>,
    out: Vec<Span>,
    #[cfg(test)]
    looked_for: usize,
}

impl<'a> TopologicalSort<'a> {
    /// The spans are sorted.
    fn new(graph: &'a EventGraph, spans: &'a [Span], parents: &'a Parents) -> Result<Self, GraphError> {
        let named: SmallVec<_, _> = parents.0.iter().map(|(event, named)| (*event, named)).collect();
        let (mut next, mut at) = (SmallVec::with_capacity(spans.len()), 0);
        for span in spans {
            let seen = graph.version.get(span.replica);
            if span.after > seen {
                return Err(GraphError::Missing);
            }
            let last = Dot::new(span.replica, seen.max(span.after));
            at += named[at..].iter().take_while(|(event, _): &&(Dot, _)| *event <= last).count();
            next.push((last.seq, at, 0));
        }
        Ok(TopologicalSort {
            graph,
            spans,
            named,
            next,
            waiting: SortedMap::new(),
            out: Vec::with_capacity(spans.len()),
            #[cfg(test)]
            looked_for: 0,
        })
    }

    fn run(&mut self) -> Result<(), GraphError> {
        let mut ready: SmallVec<usize, 2> = (0..self.spans.len()).rev().collect();
        while let Some(i) = ready.pop() {
            let before = self.next[i].0;
            self.advance(i)?;
            let replica = self.spans[i].replica;
            if self.next[i].0 > before && !self.waiting.is_empty() {
                let done = Dot::new(replica, before + 1)..=Dot::new(replica, self.next[i].0);
                let woken: Vec<Dot> = self.waiting.range(done).map(|(dot, _)| *dot).collect();
                ready.extend(woken.iter().filter_map(|dot| self.waiting.remove(dot)).flatten());
            }
        }
        let all_done = self.spans.iter().zip(&self.next).all(|(span, next)| next.0 >= span.to);
        if all_done { Ok(()) } else { Err(GraphError::Cycle) }
    }

    /// Continues one span until it is done or has to wait.
    fn advance(&mut self, i: usize) -> Result<(), GraphError> {
        let span = self.spans[i];
        while self.next[i].0 < span.to {
            let (after, mut at, found) = self.next[i];
            if let Some((event, parents)) = self.named.get(at).copied()
                && event == Dot::new(span.replica, after + 1)
            {
                for (n, parent) in parents.iter().enumerate().skip(found) {
                    if !self.has(*parent)? {
                        self.next[i].2 = n;
                        self.waiting.entry(*parent).or_default().push(i);
                        return Ok(());
                    }
                }
                at += 1;
            }
            let next = self.named.get(at).filter(|(event, _)| *event <= Dot::new(span.replica, span.to));
            let to = next.map_or(span.to, |(event, _)| event.seq - 1);
            self.out.push(Span { replica: span.replica, after, to });
            self.next[i] = (to, at, 0);
        }
        Ok(())
    }

    /// Whether an event is here or ordered already; an error if it will not come at all.
    fn has(&mut self, dot: Dot) -> Result<bool, GraphError> {
        #[cfg(test)]
        {
            self.looked_for += 1;
        }
        if self.graph.version.contains(dot) {
            return Ok(true);
        }
        match self.spans.binary_search_by_key(&dot.replica, |span| span.replica) {
            Ok(i) if dot.seq <= self.spans[i].to => Ok(dot.seq <= self.next[i].0),
            _ => Err(GraphError::Missing),
        }
    }
}

impl Parents {
    /// The parents of all events.
    pub(crate) fn all(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().flat_map(|(_, parents)| parents.iter().copied())
    }

    /// The version that `here` reaches with the ordered runs of events, leaving out those in `out` and all that build
    /// on them.
    pub(crate) fn without(&self, here: &VersionVector, ordered: &[Span], out: &DotRanges) -> VersionVector {
        let mut until = here.clone();
        for run in ordered {
            let named = self.0.get(&Dot::new(run.replica, run.after + 1));
            let builds_on_all = named.is_none_or(|named| named.iter().all(|dot| until.contains(*dot)));
            let holds_one = out.intersects(&core::iter::once(*run).collect());
            if until.get(run.replica) == run.after && builds_on_all && !holds_one {
                until.advance(run.replica, run.to);
            }
        }
        until
    }

    /// For each of the sorted spans: the number of events with parents, then for each the distance from the previous
    /// one, the number of its parents, and these.
    pub(crate) fn encode(&self, spans: &[Span], w: &mut Writer) {
        let mut all = self.0.iter().peekable();
        for span in spans {
            let up_to_last =
                || all.next_if(|(event, _)| (event.replica, event.seq) <= (span.replica, span.to));
            let named: SmallVec<_, 4> = std::iter::from_fn(up_to_last)
                .filter(|(event, _)| event.replica == span.replica && event.seq > span.after)
                .collect();
            w.u64(named.len() as u64);
            let mut at = span.after;
            for (event, parents) in named {
                w.u64(event.seq - at);
                at = event.seq;
                w.u64(parents.len() as u64);
                parents.iter().for_each(|parent| w.dot(*parent));
            }
        }
    }

    /// Reads what [`encode`](Self::encode) wrote for the same spans.
    #[inline]
    pub(crate) fn decode(spans: &[Span], r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut all = Vec::new();
        for span in spans {
            let mut at = span.after;
            for _ in 0..r.count(4)? {
                let step = r.u64()?;
                let event = at.checked_add(step).filter(|event| step > 0 && *event <= span.to);
                at = event.ok_or_else(|| r.invalid("an event with parents lies outside its span"))?;
                all.push((Dot::new(span.replica, at), decode_parents(span.replica, r)?));
            }
        }
        Ok(Parents(SortedMap::from_sorted(all)))
    }
}

fn decode_parents(of: ReplicaId, r: &mut Reader<'_>) -> Result<ParentList, DecodeError> {
    let n = r.count(2)?;
    let mut parents = ParentList::with_capacity(n);
    for _ in 0..n {
        let parent = r.dot()?;
        let sorted = parents.last().is_none_or(|last| last.replica < parent.replica);
        if !sorted || parent.replica == of {
            return Err(r.invalid("parents must be sorted, with at most one for each other replica"));
        }
        parents.push(parent);
    }
    if parents.is_empty() { Err(r.invalid("empty list of parents")) } else { Ok(parents) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::Replicated;
    use proptest::prelude::*;

    /// Regression test: an event that merges the concurrent edits of very many authors was checked again whenever one
    /// of them had been added. Saving a text edited by a thousand people took half a million searches.
    #[test]
    fn sorting_a_merge_of_many_authors_takes_linear_work() {
        const MANY: u128 = 1_000;
        let first = |replica: u128| Dot::new(ReplicaId::from_u128(replica), 1);
        // The merging event comes first, and waits for all of them.
        let spans: Vec<Span> = (0..=MANY).map(|replica| Span::from(first(replica + 1))).collect();
        let joined = (first(1), (1..=MANY).map(|replica| first(replica + 1)).collect());
        let (graph, parents) = (EventGraph::new(), Parents(std::iter::once(joined).collect()));
        let mut sorting = TopologicalSort::new(&graph, &spans, &parents).unwrap();
        sorting.run().unwrap();
        assert_eq!(sorting.out.last(), spans.first());
        assert!(sorting.looked_for <= 2 * MANY as usize, "{}", sorting.looked_for);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        /// Regression test: a cache of what every sixteenth event had seen left out events where histories had
        /// merged, which gave wrong answers to everything that used it (automerge 3df5fb6).
        #[test]
        fn ancestry_queries_match_a_graph_walk(steps in prop::collection::vec((0..4usize, 0..4usize), 0..60)) {
            let mut docs: Vec<Doc> = (1..=4).map(|n| Doc::new(ReplicaId::from_u128(n))).collect();
            let meet = |docs: &mut Vec<Doc>, to: usize, from: usize| {
                let lacks = docs[from].delta_since(docs[to].version());
                docs[to].apply(&lacks).map(|_| ())
            };
            for (to, from) in steps {
                if to == from {
                    docs[to].transact(0, |tx| tx.counter("n").add(1));
                } else {
                    meet(&mut docs, to, from)?;
                }
            }
            for from in 1..4 {
                meet(&mut docs, 0, from)?;
            }
            let graph = docs[0].graph();
            let events = graph.version().iter().flat_map(|(id, last)| (1..=last).map(move |seq| Dot::new(id, seq)));
            let all: Vec<Dot> = events.collect();
            for event in &all {
                let (mut past, mut open) = (SortedSet::new(), vec![*event]);
                while let Some(at) = open.pop() {
                    let before = (at.seq > 1).then(|| Dot::new(at.replica, at.seq - 1));
                    let causes = graph.parents(at).iter().copied().chain(before);
                    open.extend(causes.filter(|cause| past.insert(*cause)));
                }
                for other in all.iter().filter(|other| *other != event) {
                    prop_assert_eq!(graph.saw(*event, *other), past.contains(other), "{} saw {}", event, other);
                }
            }
        }
    }
}
