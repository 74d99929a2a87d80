//! [`Backlog`]: the edits of one lane that another daemon has not confirmed, without I/O.
//!
//! What a link has sent may still sit in a socket's buffer, and the protocol acknowledges only edits that came over that
//! link and reached a disk. So edits are counted here, and confirmed in batches by probes: pings that join the link's
//! next packet once it has nothing more to send. The state has a constant size, however long a peer is down.

use std::collections::VecDeque;
use std::ops::AddAssign;

use crdt::sync::Millis;

/// The least time between two probes.
pub(crate) const PROBE_EVERY: Millis = 100;
/// The most probes without an answer. A probe and its answer may each wait for a packet, which takes over a second.
const MAX_PROBES: usize = 16;
/// A new link has caught up after this many probes in a row before which it sent only new edits. Equal digests show that
/// sooner, but they are compared rarely, and under load they may never be equal.
const CALM_PROBES: u32 = 5;

/// How far a peer is behind.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Lag {
    /// How many events it has not confirmed.
    pub events: u64,
    /// The age of the oldest of them.
    pub ms: Millis,
}

impl AddAssign for Lag {
    fn add_assign(&mut self, other: Lag) {
        *self = Lag { events: self.events.saturating_add(other.events), ms: self.ms.max(other.ms) };
    }
}

/// Some edits.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Batch {
    events: u64,
    /// When the first was made.
    since: Option<Millis>,
}

impl Batch {
    pub(crate) fn add(&mut self, now: Millis, events: u64) {
        *self = self.join(Batch { events, since: Some(now) });
    }

    /// This batch and a later one.
    fn join(self, later: Batch) -> Batch {
        Batch { events: self.events.saturating_add(later.events), since: self.since.or(later.since) }
    }

    pub(crate) fn lag(self, now: Millis) -> Lag {
        Lag { events: self.events, ms: self.since.map_or(0, |since| now.saturating_sub(since)) }
    }
}

/// The time after a link has come up, in which the two sides find and send what the other lacks.
#[derive(Debug)]
struct CatchUp {
    since: Millis,
    /// The edits since the last probe, and the deltas that had been sent at that time.
    edits: u64,
    deltas: u64,
    calm_probes: u32,
}

/// The edits that a daemon has not confirmed, from oldest to newest.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Those from before the current link. They count until it has caught up.
    missed: Batch,
    /// Those before each unanswered probe.
    probed: VecDeque<Batch>,
    waiting: Batch,
    last_probe: Option<Millis>,
    catch_up: Option<CatchUp>,
}

impl Backlog {
    /// The backlog of a daemon that has not confirmed these edits.
    pub(crate) fn new(missed: Batch) -> Self {
        Backlog { missed, ..Backlog::default() }
    }

    pub(crate) fn unconfirmed(&self) -> Batch {
        self.probed.iter().fold(self.missed, |sum, batch| sum.join(*batch)).join(self.waiting)
    }

    /// Records an edit.
    pub(crate) fn add(&mut self, now: Millis, events: u64) {
        self.waiting.add(now, events);
        if let Some(catch_up) = &mut self.catch_up {
            catch_up.edits += 1;
        }
    }

    /// Records that a link to the daemon has come up or gone down. Whatever was in transit may be lost.
    pub(crate) fn restart(&mut self, now: Millis) {
        let catch_up = Some(CatchUp { since: now, edits: 0, deltas: 0, calm_probes: 0 });
        *self = Backlog { catch_up, ..Backlog::new(self.unconfirmed()) };
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        self.catch_up.is_some()
    }

    /// Records that the daemon has everything from before the current link.
    pub(crate) fn mark_caught_up(&mut self) {
        (self.catch_up, self.missed) = (None, Batch::default());
    }

    /// Whether another probe will be needed even if there are no more edits.
    pub(crate) fn needs_probe(&self) -> bool {
        self.waiting.since.is_some() || self.is_catching_up()
    }

    /// Whether a probe may be sent now.
    pub(crate) fn may_probe(&self, now: Millis) -> bool {
        // A calm probe means something only if the peer has had the time to ask for more since the last one.
        let most = if self.is_catching_up() { 1 } else { MAX_PROBES };
        self.probed.len() < most && self.last_probe.is_none_or(|last| now >= last + PROBE_EVERY)
    }

    /// Records that a probe follows everything so far. `deltas` returns how many the daemon's links have sent.
    pub(crate) fn begin_probe(&mut self, now: Millis, deltas: impl FnOnce() -> u64) {
        self.probed.push_back(std::mem::take(&mut self.waiting));
        self.last_probe = Some(now);
        if let Some(catch_up) = &mut self.catch_up {
            let before = std::mem::replace(&mut catch_up.deltas, deltas());
            let is_calm = catch_up.deltas.saturating_sub(before) <= std::mem::take(&mut catch_up.edits);
            catch_up.calm_probes = if is_calm { catch_up.calm_probes + 1 } else { 0 };
        }
    }

    /// Records the answer to the oldest probe.
    pub(crate) fn end_probe(&mut self) {
        self.probed.pop_front();
        if self.catch_up.as_ref().is_some_and(|catch_up| catch_up.calm_probes >= CALM_PROBES) {
            self.mark_caught_up();
        }
    }

    /// The daemon's lag. `unsent` is what the link has found it to lack, which includes edits from before this run.
    pub(crate) fn lag(&self, now: Millis, unsent: u64) -> Lag {
        let counted = self.unconfirmed().lag(now);
        match &self.catch_up {
            Some(CatchUp { since, .. }) if unsent > 0 => {
                Lag { events: counted.events.max(unsent), ms: counted.ms.max(now.saturating_sub(*since)) }
            }
            // Later, `unsent` also has what the daemon gets from others without telling this one.
            _ => counted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_confirms_only_what_came_before_its_probe() {
        let mut backlog = Backlog::default();
        backlog.add(10, 3);
        backlog.begin_probe(10, || 1);
        backlog.add(50, 2);
        assert!(!backlog.may_probe(50));
        backlog.begin_probe(200, || 2);
        assert_eq!(backlog.lag(1_000, 0), Lag { events: 5, ms: 990 });
        backlog.end_probe();
        assert_eq!(backlog.lag(1_000, 0), Lag { events: 2, ms: 950 });
    }

    #[test]
    fn missed_edits_count_until_a_new_link_sends_only_new_ones() {
        let mut backlog = Backlog::default();
        backlog.add(0, 7);
        backlog.restart(100);
        let mut deltas = 0;
        for sent in [50; 20].into_iter().chain([1; CALM_PROBES as usize]) {
            assert_eq!(backlog.lag(1_000, 0), Lag { events: 7, ms: 1_000 });
            deltas += sent;
            backlog.add(500, 1);
            backlog.begin_probe(500, || deltas);
            backlog.end_probe();
        }
        assert_eq!(backlog.lag(1_000, 9), Lag::default());
        assert!(!backlog.needs_probe());
    }
}
