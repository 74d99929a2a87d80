//! [`DeviceStatus`]: the state of a paired device.

use serde::{Deserialize, Serialize};

/// A paired device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeviceStatus {
    /// The hash of its public key.
    pub id: String,
    /// The name that it last gave.
    pub name: String,
    /// The documents that it may read here, as in a `Grant`.
    pub read: Vec<String>,
    /// The documents that it may read and write here.
    pub write: Vec<String>,
    /// The documents that this daemon may only read there. It refuses changes to them.
    #[serde(default)]
    pub mirrored: Vec<String>,
    /// Whether there is a link to it.
    pub connected: bool,
    /// Where it is looked for, the likeliest address first.
    pub addresses: Vec<String>,
    /// Why the last attempt to connect failed, or why the last link ended. It is `None` while there is a link.
    pub error: Option<String>,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    pub since_ms: u64,
}
