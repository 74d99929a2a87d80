//! Finds the concurrent [resets](crate::CounterMut::reset) of a counter that have both subtracted from it.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::counter::PnCounter;
use crdt_core::dots::DotStore;

use super::ConflictFinder;
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::graph::derived::{Family, Purpose};
use crate::state::path::Path;

impl ConflictFinder<'_> {
    /// The conflict of the latest resets of a counter; with `new_events`, only if one of them is new.
    pub(super) fn reset_conflict(
        &self,
        path: &Path,
        counter: &PnCounter,
        new_events: Option<&DotRanges>,
    ) -> Option<Conflict> {
        let family = |event: &Dot| Family::of(event.replica, Purpose::Reset);
        let mut resets = Vec::new();
        match new_events {
            Some(new) if !new.iter_ranges().any(|span| Purpose::of(span.replica) == Some(Purpose::Reset)) => {
            }
            _ => counter.for_each_dot(&mut |event| resets.extend(family(&event).map(|_| event))),
        }
        let is_latest = |concurrent: &&[Dot]| {
            let earlier: Vec<Dot> =
                resets.iter().filter(|reset| !concurrent.contains(reset)).copied().collect();
            family(&concurrent[0]) == Some(Family::of_reset(&path.to_bytes(), &earlier))
        };
        let concurrent =
            resets.chunk_by(|a, b| family(a) == family(b)).filter(|same| same.len() > 1).find(is_latest)?;
        let subtractions =
            counter.by_replica().filter(|(author, _)| concurrent.iter().any(|at| at.replica == *author));
        let losers =
            subtractions.map(|(author, n)| Candidate { value: n.into(), author, stamp: None }).collect();
        let winner =
            Candidate { value: counter.get().into(), author: self.last_event(path)?.replica, stamp: None };
        Some(Conflict {
            path: self.state.pointer(path)?,
            mark: None,
            item: None,
            trashed: None,
            rule: Rule::ResetTwice,
            winner,
            losers,
        })
    }
}
