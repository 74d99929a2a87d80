//! The part of the status that only a daemon with a PostgreSQL store has.

use serde::{Deserialize, Serialize};

/// The part that a daemon plays among those on its database.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FleetStatus {
    /// Whether another daemon is active, so that this one serves no clients.
    pub standby: bool,
    /// `None` without a bus.
    pub bus: Option<BusStatus>,
}

/// The state of the bus, and the daemon's traffic on it since its start.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BusStatus {
    /// Why messages do not get through. Edits then arrive through the database, and presence does not arrive.
    pub outage: Option<String>,
    /// How many channels the daemon subscribes to.
    pub channels: u64,
    /// Messages received, including the daemon's own on those channels.
    pub messages_in: u64,
    /// Messages published.
    pub messages_out: u64,
    /// The size of the messages received.
    pub bytes_in: u64,
    /// The size of the messages published.
    pub bytes_out: u64,
    /// Messages that were not published, because the bus was down or too slow.
    pub dropped: u64,
}
