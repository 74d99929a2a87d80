//! What a model checker needs from a [`Node`]: forgetting state that decides nothing, and planting bugs on purpose to
//! check the checker.

use crate::clock::version::VersionVector;
use crate::sync::docs::delta_cache::Made;
use crate::sync::docs::slot::Held;
use crate::sync::link::Fault;
use crate::sync::{DocId, Document, Kind, LAST_RESORT, LinkId, MAX_DOC_DEFS, Millis, Node, Traffic};

/// For a checker, a deadline further away than this never comes.
const NEVER: Millis = 1 << 30;

/// A bug that an early draft of the protocol had; feature `testkit`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Planted {
    /// A Want is answered with what is here now; later events are neither sent nor announced.
    ClosedWant,
    /// A link that brings only known events is pruned even if nothing else feeds this node, and what is withheld from
    /// a peer is not announced to it.
    PrunedSource,
}

impl<D: Document> Node<D> {
    /// Plants a bug.
    pub fn plant(&mut self, mistake: Planted) {
        self.planted = Some(mistake);
    }

    /// Limits how many documents have names on a link at once (at least one), so that names start again often enough
    /// for a short test. It also makes the node keep as little as possible about other documents.
    pub fn name_at_once(&mut self, docs: usize) {
        self.names_at_once = docs.clamp(1, MAX_DOC_DEFS);
    }

    /// Moves the node's clock from `now` to zero and forgets state that decides nothing: counters, random numbers,
    /// cached differences. Two nodes that will behave alike then look the same in `Debug`. Presences are left
    /// unchanged.
    pub fn normalize(&mut self, now: Millis) {
        (self.rng, self.past) = (0, Default::default());
        let earlier = |at: &mut Millis| *at = at.saturating_sub(now);
        for live in self.docs.here_mut().filter_map(Held::live) {
            live.made = Made::default();
            live.retime(earlier);
        }
        self.parents.retime(earlier);
        let ranks = self.links.values().flat_map(|link| link.pruned_by_us.values().map(|spare| spare.rank));
        let ranks: std::collections::BTreeSet<u64> = ranks.filter(|rank| *rank < LAST_RESORT).collect();
        for spare in self.links.values_mut().flat_map(|link| link.pruned_by_us.values_mut()) {
            if let Some(place) = ranks.iter().position(|other| *other == spare.rank) {
                spare.rank = place as u64;
            }
        }
        self.prunes = ranks.len() as u64;
        for link in self.links.values_mut() {
            link.traffic = Traffic::default();
            link.digest_at = link.digest_at.filter(|at| *at < NEVER);
            link.have_at.iter_mut().chain(&mut link.digest_at).chain(&mut link.name_at).for_each(earlier);
            link.wants.retime(earlier);
            earlier(&mut link.presence_at);
            (link.small_bytes, link.presence_bytes) = (0, 0);
            link.reassembly.iter_mut().for_each(|part| earlier(&mut part.grew));
            link.owed.forget_bytes();
            if self.planted == Some(Planted::PrunedSource) {
                (link.have_at, link.lazy) = Default::default();
            }
        }
        self.feed.look_at.iter_mut().for_each(earlier);
        self.links.normalize();
    }

    /// Answers a Want with the bug [`Planted::ClosedWant`].
    pub(crate) fn answer_closed(
        &mut self,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        wanted: &VersionVector,
    ) -> Result<(), Fault> {
        let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get(doc).and_then(Held::doc))
        else {
            return Ok(());
        };
        let delta = held.delta_since(wanted);
        if !delta.is_empty() {
            let ix = link.doc_ix(doc, kind)?;
            let frame = link.delta_ix(ix, &delta)?;
            link.stage(&frame);
        }
        let peered = link.docs.entry(doc.clone()).or_default();
        for span in &delta.spans {
            peered.known.advance(span.replica, u64::MAX);
        }
        Ok(())
    }
}
