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

    /// When to announce a change that is made now. That is between a quarter and five quarters of `interval` away.
    pub(crate) fn next_announcement(self, now: Millis, interval: Millis, rng: &mut Jitter) -> Millis {
        let wait = self.wait(now, interval / 4, interval).unwrap_or_else(|| rng.jitter(interval));
        now.saturating_add(wait)
    }

    /// When to begin the next round of anti-entropy. That is within a quarter of `interval` either way.
    pub(crate) fn next_round(self, now: Millis, interval: Millis, rng: &mut Jitter) -> Millis {
        let wait =
            self.wait(now, interval - interval / 4, interval / 2).unwrap_or_else(|| rng.jitter(interval));
        now.saturating_add(wait)
    }

    /// The time until the first of the moments, `apart` from each other, that is at least `least` away.
    fn wait(self, now: Millis, least: Millis, apart: Millis) -> Option<Millis> {
        let least = least.max(1);
        let offset = self.phase?.checked_rem(apart)?;
        let passed = now.saturating_add(least) % apart;
        let rest = if offset >= passed { offset - passed } else { apart - (passed - offset) };
        Some(least.saturating_add(rest))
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
        let first = cadence.next_announcement(0, 500, &mut Jitter::new(0));
        for now in 0..2_000 {
            let at = cadence.next_announcement(now, 500, &mut Jitter::new(now));
            assert!((now + 125..now + 625).contains(&at), "{now}: {at}");
            assert_eq!(at % 500, first % 500);
            assert!((now + 375..now + 625).contains(&cadence.next_round(now, 500, &mut Jitter::new(now))));
        }
    }
}
