//! [`Sightings`]: when this daemon has seen each member. They are not part of the table, so time alone changes nothing.

use crdt::internal::sorted::SortedMap;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Sighting {
    /// Whether a path of links leads to the member.
    pub(super) is_connected: bool,
    /// When that last changed, in milliseconds since 1970; 0 for a member that was never seen.
    pub(super) since_ms: u64,
    /// Whether it is linked to this daemon itself, or was when it went missing.
    pub(super) is_neighbour: bool,
}

impl Sighting {
    pub(super) fn last_seen_ms(&self, now: u64) -> u64 {
        if self.is_connected { now } else { self.since_ms }
    }
}

#[derive(Debug, Default)]
pub(super) struct Sightings(SortedMap<String, Sighting>);

impl Sightings {
    pub(super) fn of(&self, id: &str) -> Sighting {
        self.0.get(id).copied().unwrap_or_default()
    }

    pub(super) fn observe(&mut self, now: u64, id: &str, is_connected: bool, is_linked: bool) {
        let before = self.of(id);
        let since_ms = if is_connected == before.is_connected { before.since_ms } else { now };
        // When a member dies, its other neighbours vouch for it a moment longer than its link lasts here. So the end of
        // the link does not clear this; only a link that ends on purpose does.
        let is_neighbour = is_linked || before.is_neighbour && (before.is_connected || !is_connected);
        let after = Sighting { is_connected, since_ms, is_neighbour };
        if after != before {
            self.0.insert(id.to_owned(), after);
        }
    }

    /// Notes that a member has closed its link to this daemon on purpose.
    pub(super) fn part(&mut self, id: &str) {
        if let Some(sighting) = self.0.get_mut(id) {
            sighting.is_neighbour = false;
        }
    }

    /// Takes the word of another daemon, or of an earlier run, for a member that this one does not see.
    pub(super) fn hear(&mut self, id: &str, last_seen_ms: u64, was_neighbour: bool) {
        let sighting = self.0.entry(id.to_owned()).or_default();
        if !sighting.is_connected {
            sighting.since_ms = sighting.since_ms.max(last_seen_ms);
            sighting.is_neighbour |= was_neighbour;
        }
    }

    pub(super) fn retain(&mut self, is_known: impl Fn(&str) -> bool) {
        self.0.retain(|id, _| is_known(id));
    }
}
