//! [`Request`]: what devices ask of each other on their link.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sync_daemon_engine::neighbours::Topic;

use super::hello::Hello;
use super::key::DeviceId;

/// A request to join holds the secret of a ticket.
pub(super) const REQUEST: Topic<Request, Value> = Topic::secret("device");

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Request {
    Ping,
    /// Asks which documents the receiver syncs with this third device.
    Relayed(DeviceId),
    /// Says that the answers to `Relayed` may have changed.
    Changed,
    /// Redeems a ticket whose maker cannot be dialed.
    Join(Box<Hello>),
}
