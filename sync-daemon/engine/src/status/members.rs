//! [`MemberStatus`]: the state of a daemon that is remembered because it has been linked.

use serde::{Deserialize, Serialize};

/// A daemon with a store that has been linked to this one, and is neither a configured peer nor a paired device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The id of its data directory, or of its fleet's database. Its replica ids start with the same digits.
    pub id: String,
    /// The name that it last gave.
    pub name: String,
    /// Its replica id when it was last linked.
    pub replica: String,
    /// The address that it last gave; empty if it does not listen.
    pub address: String,
    /// The user that its access token names.
    pub user: Option<String>,
    /// Whether it is linked to this daemon, or to another one of this daemon's fleet.
    pub connected: bool,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    pub since_ms: u64,
    /// When it was last linked, in milliseconds since 1970. This can be a minute early.
    pub last_seen_ms: u64,
}
