//! [`Notice`]: what the hubs of daemons tell each other about a room.

use serde::{Deserialize, Serialize};

/// The start of these broadcasts. A line of JSON follows, and then the payload.
const MAGIC: &[u8] = b"\xffrooms\x01";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Notice {
    /// The payload is a backend's message.
    ToClients(Recipients),
    /// The payload is a client's message. `version` is a token for the room at that time, unless it was empty.
    FromClient { sender: Connection, version: Option<String> },
    /// Asks who is connected to the room.
    RollCall(u64),
    /// One of a daemon's answers to the roll call with this number.
    Here { call: u64, connections: Vec<Connection> },
}

impl Notice {
    pub(super) fn encode(&self, payload: &str) -> Vec<u8> {
        let json = serde_json::to_vec(self).unwrap_or_default();
        [MAGIC, &json, b"\n", payload.as_bytes()].concat()
    }

    /// A notice and its payload; `None` for a broadcast of another kind.
    pub(super) fn decode(data: &[u8]) -> Option<(Notice, &str)> {
        let text = std::str::from_utf8(data.strip_prefix(MAGIC)?).ok()?;
        let (json, payload) = text.split_once('\n')?;
        Some((serde_json::from_str(json).ok()?, payload))
    }
}

/// A client's connection to one room.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Connection {
    /// Unique among all daemons, and new whenever the client opens the room.
    pub(super) id: String,
    pub(super) protocol: String,
    pub(super) subject: Option<String>,
    pub(super) read_only: bool,
}

/// The connections of a room that get a message. Each field that is set narrows them down.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Recipients {
    /// The id of the only connection.
    pub(crate) connection: Option<String>,
    pub(crate) subject: Option<String>,
    /// The id of a connection to leave out.
    pub(crate) except: Option<String>,
}

impl Recipients {
    pub(super) fn includes(&self, id: &str, subject: Option<&str>) -> bool {
        self.connection.as_deref().is_none_or(|wanted| wanted == id)
            && self.subject.as_deref().is_none_or(|wanted| Some(wanted) == subject)
            && self.except.as_deref() != Some(id)
    }
}
