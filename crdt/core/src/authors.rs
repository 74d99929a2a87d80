//! [`Authors`]: which subject each event of a document came from, and whom each replica id belongs to.

pub mod section;

use std::sync::Arc;

use crate::clock::version::VersionVector;
use crate::id::{ReplicaId, Span};
use crate::util::sorted::{SortedMap, SortedSet};

/// Why events are attributed to a subject.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Basis {
    /// The subject wrote them under an id that belongs to it.
    Owner,
    /// The subject delivered them, but someone else may have written them. That does not make the id its own.
    Sender,
    /// A daemon wrote them under its own id, at the subject's request.
    Caller,
}

/// The subject that events came from.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct Attribution {
    /// The user, as the shell has authenticated it.
    pub subject: Arc<str>,
    /// How the events relate to that user.
    pub basis: Basis,
}

impl Attribution {
    /// An attribution to `subject`.
    pub fn new(subject: Arc<str>, basis: Basis) -> Self {
        Attribution { subject, basis }
    }
}

/// The attributions of a document's events. Without any, this takes one word of memory.
///
/// Consecutive events with the same attribution share an entry, and each operation costs `O(log n)` in the
/// number of entries. The deltas of an `AnyDoc` carry the attributions of their events.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Attribution, Basis, Document, Kind};
/// use crdt::{ReplicaId, Replicated, Span, VersionVector};
/// let [mut doc, mut copy] = [1, 2].map(|n| AnyDoc::create(Kind::DOC, ReplicaId::from_u128(n)).unwrap());
/// doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
/// let events = Span { replica: ReplicaId::from_u128(1), after: 0, to: 1 };
/// let ada = Attribution::new("ada".into(), Basis::Caller);
/// doc.authors_mut().unwrap().attribute(events, &ada);
/// copy.apply(&doc.delta_since(&VersionVector::new()))?;
/// assert!(copy.authors().unwrap().within(events).eq([(events, &ada)]));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Authors(Option<Box<Records>>);

#[derive(Clone, Debug, Default)]
struct Records {
    /// Runs of events that do not overlap, by replica and last event.
    runs: SortedMap<(ReplicaId, u64), Run>,
    /// An id has several owners only if daemons that were out of touch gave it to different subjects.
    owners: SortedSet<(ReplicaId, Arc<str>)>,
    /// All subjects, so that their entries share one string.
    subjects: SortedSet<Arc<str>>,
    /// The events that their owners have offered in deltas that could not be accepted. This is not stored.
    offered: VersionVector,
}

#[derive(Clone, Debug)]
struct Run {
    after: u64,
    attribution: Attribution,
}

impl Authors {
    /// The attributed parts of a span, in order. See [`Authors`] for an example.
    pub fn within(&self, span: Span) -> impl Iterator<Item = (Span, &Attribution)> {
        let from = (span.replica, span.after.saturating_add(1));
        let runs = self.0.iter().flat_map(move |records| records.runs.range(from..));
        runs.take_while(move |((replica, _), run)| *replica == span.replica && run.after < span.to).map(
            move |((_, to), run)| {
                (Span { after: run.after.max(span.after), to: span.to.min(*to), ..span }, &run.attribution)
            },
        )
    }

    /// Attributes events. Those that have an attribution keep it, unless it names only their sender and the new
    /// one says more.
    pub fn attribute(&mut self, events: Span, attribution: &Attribution) {
        if events.after >= events.to {
            return;
        }
        let known: Vec<(Span, Basis)> = self.within(events).map(|(span, old)| (span, old.basis)).collect();
        let records = self.0.get_or_insert_default();
        let attribution = Attribution::new(records.intern(&attribution.subject), attribution.basis);
        if attribution.basis == Basis::Owner {
            records.owners.insert((events.replica, Arc::clone(&attribution.subject)));
        }
        let mut after = events.after;
        for (span, basis) in known {
            if basis == Basis::Sender && attribution.basis != Basis::Sender {
                records.cut(span);
            } else {
                records.fill(Span { after, to: span.after, ..events }, &attribution);
                after = span.to;
            }
        }
        records.fill(Span { after, ..events }, &attribution);
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The subjects that an id belongs to.
    #[doc(hidden)]
    pub fn owners(&self, replica: ReplicaId) -> impl Iterator<Item = &Arc<str>> {
        let from = self.0.iter().flat_map(move |records| records.owners.range((replica, Arc::default())..));
        from.take_while(move |(of, _)| *of == replica).map(|(_, subject)| subject)
    }

    /// A copy that knows only whom the ids belong to.
    #[doc(hidden)]
    pub fn owners_only(&self) -> Authors {
        let copy = |records: &Records| Records { owners: records.owners.clone(), ..Records::default() };
        Authors(self.0.as_deref().map(copy).map(Box::new))
    }

    /// Some id that belongs to another subject than this one.
    #[doc(hidden)]
    pub fn owned_by_other(&self, subject: Option<&str>) -> Option<ReplicaId> {
        let mut owners = self.0.iter().flat_map(|records| &records.owners);
        owners.find(|(_, owner)| Some(&**owner) != subject).map(|(replica, _)| *replica)
    }

    /// Whether a daemon is known to write under this id.
    #[doc(hidden)]
    pub fn is_daemon(&self, replica: ReplicaId) -> bool {
        let first = self.within(Span { replica, after: 0, to: u64::MAX }).next();
        first.is_some_and(|(_, attribution)| attribution.basis == Basis::Caller)
    }

    /// Records that the owner of these events has tried to deliver them.
    #[doc(hidden)]
    pub fn record_offer(&mut self, events: Span) {
        self.0.get_or_insert_default().offered.advance(events.replica, events.to);
    }

    #[doc(hidden)]
    pub fn is_offered(&self, events: Span) -> bool {
        self.0.as_ref().is_some_and(|records| records.offered.get(events.replica) >= events.to)
    }
}

impl Records {
    fn intern(&mut self, subject: &Arc<str>) -> Arc<str> {
        self.subjects.get(subject).cloned().unwrap_or_else(|| {
            self.subjects.insert(Arc::clone(subject));
            Arc::clone(subject)
        })
    }

    /// Adds a run where there is none, and joins it to the previous one if they agree.
    fn fill(&mut self, Span { replica, mut after, to }: Span, attribution: &Attribution) {
        if after >= to {
            return;
        }
        if self.runs.get(&(replica, after)).is_some_and(|previous| previous.attribution == *attribution) {
            after = self.runs.remove(&(replica, after)).map_or(after, |previous| previous.after);
        }
        self.runs.insert((replica, to), Run { after, attribution: attribution.clone() });
    }

    /// Removes a part of one run.
    fn cut(&mut self, part: Span) {
        let Some((key, run)) = self.runs.range((part.replica, part.to)..).next() else { return };
        let (key, run) = (*key, run.clone());
        self.runs.remove(&key);
        self.fill(Span { after: run.after, to: part.after, ..part }, &run.attribution);
        self.fill(Span { after: part.to, to: key.1, ..part }, &run.attribution);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_event_keeps_its_first_attribution_that_names_more_than_a_sender(
            steps in proptest::collection::vec((0..2_u128, 0..12_u64, 1..6_u64, 0..2_usize, 0..3_usize), 0..12)
        ) {
            let (mut authors, mut model) = (Authors::default(), SortedMap::new());
            for (replica, after, len, subject, basis) in steps {
                let basis = [Basis::Owner, Basis::Sender, Basis::Caller][basis];
                let new = Attribution::new(["ada", "bob"][subject].into(), basis);
                let events = Span { replica: ReplicaId::from_u128(replica), after, to: after + len };
                authors.attribute(events, &new);
                for dot in events.dots() {
                    let old = model.entry(dot).or_insert_with(|| new.clone());
                    if old.basis == Basis::Sender && basis != Basis::Sender {
                        *old = new.clone();
                    }
                }
            }
            let all = [0, 1].map(|n| Span { replica: ReplicaId::from_u128(n), after: 0, to: 99 });
            let runs = all.into_iter().flat_map(|span| authors.within(span));
            let found: Vec<_> = runs.flat_map(|(span, of)| span.dots().map(|dot| (dot, of.clone()))).collect();
            prop_assert_eq!(found, model.into_iter().collect::<Vec<_>>());
        }
    }
}
