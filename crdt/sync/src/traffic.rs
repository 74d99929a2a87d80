//! [`Traffic`]: how much was sent and received over links.

use std::ops::AddAssign;

use crate::Role;

/// The traffic of one link, or the sum over all links that a node ever had.
///
/// ```
/// use crdt::sync::Traffic;
/// let mut sum = Traffic { bytes_out: 20, ..Traffic::default() };
/// sum += Traffic { bytes_out: 22, ..Traffic::default() };
/// assert_eq!(sum.bytes_out, 42);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Traffic {
    /// Content frames (deltas) sent.
    pub deltas_out: u64,
    /// Content frames received.
    pub deltas_in: u64,
    /// Events in them that were new here.
    pub events_in: u64,
    /// Events in them that were known already. Serde leaves this out.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub events_again: u64,
    /// Content frames received in which every event was known already.
    pub duplicates_in: u64,
    /// All other frames sent.
    pub control_out: u64,
    /// All other frames received.
    pub control_in: u64,
    /// Bytes of all messages sent.
    pub bytes_out: u64,
    /// Bytes of all messages received.
    pub bytes_in: u64,
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Traffic) {
        self.deltas_out += other.deltas_out;
        self.deltas_in += other.deltas_in;
        self.events_in = self.events_in.saturating_add(other.events_in);
        self.events_again = self.events_again.saturating_add(other.events_again);
        self.duplicates_in += other.duplicates_in;
        self.control_out += other.control_out;
        self.control_in += other.control_in;
        self.bytes_out += other.bytes_out;
        self.bytes_in += other.bytes_in;
    }
}

/// Traffic totals for each role of peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrafficByRole([Traffic; 2]);

impl TrafficByRole {
    pub(crate) fn get(&self, role: Role) -> Traffic {
        self.0[usize::from(role == Role::Client)]
    }

    pub(crate) fn add(&mut self, role: Role, traffic: Traffic) {
        self.0[usize::from(role == Role::Client)] += traffic;
    }
}
