//! [`Wants`]: the documents of which a peer has something that is missing here, and when to request it. During a
//! first sync there are very many of them, and the next deadline is needed after every event.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::version::VersionVector;
use crate::sync::{DocId, Millis};

/// How many documents are requested on one link before others have their turn.
pub(crate) const AT_ONCE: usize = 256;

/// When to request a document of which the peer has something that we lack.
#[derive(Clone, Debug)]
pub(crate) struct Want {
    pub(crate) at: Millis,
    /// Since when something is missing that the peer already had then.
    pub(crate) since: Millis,
    /// How often it was requested.
    pub(crate) tries: u32,
    /// What the peer had when the time was set: if that has arrived, nothing is stuck, however much is new.
    pub(crate) claim: VersionVector,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Wants {
    docs: BTreeMap<DocId, Want>,
    /// The same, ordered by time.
    order: BTreeSet<(Millis, DocId)>,
}

impl Wants {
    pub(crate) fn is_empty(&self) -> bool {
        self.docs.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.docs.len()
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        self.docs.contains_key(doc)
    }

    /// When the next is due.
    pub(crate) fn next(&self) -> Option<Millis> {
        self.order.first().map(|(at, _)| *at)
    }

    /// Those that are due, limited to as many as are requested at once: a peer may have announced very many and send
    /// none.
    pub(crate) fn due(&self, now: Millis) -> Vec<DocId> {
        let due = self.order.iter().take_while(|(at, _)| *at <= now);
        due.take(AT_ONCE).map(|(_, doc)| doc.clone()).collect()
    }

    pub(crate) fn set(&mut self, doc: &DocId, want: Want) {
        self.remove(doc);
        self.order.insert((want.at, doc.clone()));
        self.docs.insert(doc.clone(), want);
    }

    /// Schedules a request for a document of which the peer has this version, in case it does not arrive in time. A
    /// time that is already set stays: one author's steady events must not delay another's. But if earlier requests
    /// were in vain and that content is now `here`, the wait starts again; otherwise, after some lost packets, later
    /// content was not requested for minutes.
    pub(crate) fn begin(
        &mut self,
        doc: &DocId,
        now: Millis,
        after: Millis,
        claim: &VersionVector,
        here: &VersionVector,
    ) {
        let has_come = |want: &Want| want.tries > 0 && here.covers(&want.claim);
        if self.docs.get(doc).is_none_or(has_come) {
            let at = now.saturating_add(after);
            self.set(doc, Want { at, since: now, tries: 0, claim: claim.clone() });
        }
    }

    pub(crate) fn remove(&mut self, doc: &DocId) -> Option<Want> {
        let want = self.docs.remove(doc)?;
        self.order.remove(&(want.at, doc.clone()));
        Some(want)
    }

    /// Delays the request for a document, unless something of it has been missing for `longest`: if many peers have
    /// announced it, perhaps only one has it.
    pub(crate) fn put_off(&mut self, doc: &DocId, until: Millis, longest: Millis) {
        if let Some(want) = self.remove(doc) {
            let until = until.min(want.since.saturating_add(longest));
            self.set(doc, Want { at: want.at.max(until), ..want });
        }
    }

    /// Changes all times.
    pub(crate) fn retime(&mut self, change: impl Fn(&mut Millis)) {
        self.docs.values_mut().for_each(|want| [&mut want.at, &mut want.since].into_iter().for_each(&change));
        self.order = self.docs.iter().map(|(doc, want)| (want.at, doc.clone())).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ReplicaId;

    #[test]
    fn what_was_asked_for_in_vain_and_came_puts_nothing_off() {
        let (doc, mut wants) = ("doc".parse().unwrap(), Wants::default());
        let version = |seq| -> VersionVector { [(ReplicaId::from_u128(1), seq)].into_iter().collect() };
        wants.set(&doc, Want { at: 200_000, since: 0, tries: 5, claim: version(3) });
        wants.begin(&doc, 1_000, 200, &version(4), &version(2));
        assert_eq!(wants.next(), Some(200_000));
        wants.begin(&doc, 1_000, 200, &version(4), &version(3));
        assert_eq!(wants.next(), Some(1_200));
    }

    /// Regression test: the peer that had it was never asked while many others kept announcing it, too.
    #[test]
    fn others_put_it_off_for_so_long_and_no_longer() {
        let (doc, mut wants, none) = ("doc".parse().unwrap(), Wants::default(), VersionVector::new());
        wants.begin(&doc, 1_000, 200, &none, &none);
        (1_000..9_000).step_by(100).for_each(|now| wants.put_off(&doc, now + 200, 3_200));
        assert_eq!(wants.next(), Some(4_200));
    }
}
