//! [`Cadence`]: the moments at which a link between daemons sends what nobody waits for.
//!
//! A packet costs several times as much as the announcement in it. The lanes of a link are separate nodes, whose timers would
//! each cause a packet. So they derive the same moments from the ids of the two daemons, and a shell whose lanes share a
//! clock can put their messages into one packet.

use crdt_core::ReplicaId;

use crate::Millis;
use crate::doc_id::fold;
use crate::jitter::Jitter;

/// The default is for links with a client, whose timers are only spread at random.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cadence {
    phase: Option<u64>,
}

impl Cadence {
    /// The two directions get different moments, so that the first announcement can make the second needless.
    pub(crate) fn between_daemons(ours: ReplicaId, theirs: ReplicaId) -> Self {
        Cadence { phase: Some(fold(hash(ours), hash(theirs).rotate_left(1))) }
    }

    /// When a timer that starts now is to fire. That is between a quarter and five quarters of `interval` away.
    pub(crate) fn next(self, now: Millis, interval: Millis, rng: &mut Jitter) -> Millis {
        let Some(phase) = self.phase.filter(|_| interval > 0) else {
            return now.saturating_add(rng.jitter(interval));
        };
        let earliest = now.saturating_add((interval / 4).max(1));
        let (offset, passed) = (phase % interval, earliest % interval);
        let wait = if offset >= passed { offset - passed } else { interval - (passed - offset) };
        earliest.saturating_add(wait)
    }
}

fn hash(id: ReplicaId) -> u64 {
    let id = u128::from_be_bytes(*id.as_bytes());
    fold(id as u64, (id >> 64) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_of_all_lanes_fire_together_and_in_time() {
        let [ours, theirs] = [1, 2].map(ReplicaId::from_u128);
        let cadence = Cadence::between_daemons(ours, theirs);
        let first = cadence.next(0, 500, &mut Jitter::new(0));
        for now in 0..2_000 {
            let at = cadence.next(now, 500, &mut Jitter::new(now));
            assert!((now + 125..now + 625).contains(&at), "{now}: {at}");
            assert_eq!(at % 500, first % 500);
        }
        assert_eq!(cadence.next(7, Millis::MAX, &mut Jitter::new(0)).min(1 << 60), 1 << 60);
    }
}
