//! The messages on the bus: the id of the sender and a list of items, in the postcard format, and then their HMAC.
//!
//! The key is in the database, and is new in each epoch. So a message proves that its commits are in this database.
//! A daemon ignores a message that it cannot verify or read.

use crdt::ReplicaId;
use crdt::sync::{Broadcast, Kind, RelayedPresence};
use ring::hmac;
use serde::{Deserialize, Serialize};
use sync_daemon_store::storage::shared::{Signal, Topic, Update};

use super::database::{decode_deltas, decode_version};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Item<'a> {
    /// A row of `sync_deltas`. Large deltas are left out, and are read from the database.
    Committed {
        doc: &'a str,
        seq: u64,
        kind: u8,
        version: &'a [u8],
        deltas: Option<&'a [u8]>,
    },
    Presence {
        doc: &'a str,
        replica: [u8; 16],
        clock: u64,
        age: u64,
        value: Option<&'a [u8]>,
        subject: Option<&'a str>,
    },
    Broadcast {
        doc: &'a str,
        author: [u8; 16],
        number: u64,
        data: &'a [u8],
    },
    Joined {
        lane: u8,
        name: &'a str,
        is_prefix: bool,
    },
}

impl<'a> Item<'a> {
    /// `None` for a commit, which only the writer announces.
    pub(super) fn of(signal: &'a Signal) -> Option<Self> {
        Some(match signal {
            Signal::Committed(..) => return None,
            Signal::Presence(RelayedPresence { doc, replica, clock, age, value, subject }) => {
                Item::Presence {
                    doc: doc.as_str(),
                    replica: *replica.as_bytes(),
                    clock: *clock,
                    age: *age,
                    value: value.as_deref(),
                    subject: subject.as_deref(),
                }
            }
            Signal::Broadcast(Broadcast { doc, author, number, data, .. }) => {
                Item::Broadcast { doc: doc.as_str(), author: *author.as_bytes(), number: *number, data }
            }
            Signal::Joined(lane, Topic::Doc(doc)) => {
                Item::Joined { lane: *lane as u8, name: doc.as_str(), is_prefix: false }
            }
            Signal::Joined(lane, Topic::Prefix(name)) => {
                Item::Joined { lane: *lane as u8, name, is_prefix: true }
            }
        })
    }

    /// The document or the prefix that it is about, and whether that is a prefix.
    pub(super) fn subject(&self) -> (&'a str, bool) {
        match *self {
            Item::Committed { doc, .. } | Item::Presence { doc, .. } | Item::Broadcast { doc, .. } => {
                (doc, false)
            }
            Item::Joined { name, is_prefix, .. } => (name, is_prefix),
        }
    }

    /// The size of its payload.
    pub(super) fn bytes(&self) -> usize {
        match *self {
            Item::Committed { version, deltas, .. } => version.len() + deltas.map_or(0, <[u8]>::len),
            Item::Presence { value, .. } => value.map_or(0, <[u8]>::len),
            Item::Broadcast { data, .. } => data.len(),
            Item::Joined { .. } => 0,
        }
    }

    /// `None` if the item is not valid.
    pub(super) fn into_signal(self) -> Option<Signal> {
        let id = |bytes| ReplicaId::from_u128(u128::from_be_bytes(bytes));
        Some(match self {
            Item::Committed { doc, seq, kind, version, deltas } => {
                let (after, version) = (seq.checked_sub(1)?, decode_version(version)?);
                let deltas = deltas.and_then(decode_deltas);
                Signal::Committed(doc.parse().ok()?, Update { after, seq, kind: Kind(kind), version, deltas })
            }
            Item::Presence { doc, replica, clock, age, value, subject } => {
                Signal::Presence(RelayedPresence {
                    doc: doc.parse().ok()?,
                    replica: id(replica),
                    clock,
                    age,
                    value: value.map(<[u8]>::to_vec),
                    subject: subject.map(Into::into),
                })
            }
            Item::Broadcast { doc, author, number, data } => {
                Signal::Broadcast(Broadcast::new(doc.parse().ok()?, id(author), number, data.to_vec()))
            }
            Item::Joined { lane, name, is_prefix: true } => {
                Signal::Joined(lane.into(), Topic::Prefix(name.to_owned()))
            }
            Item::Joined { lane, name, .. } => Signal::Joined(lane.into(), Topic::Doc(name.parse().ok()?)),
        })
    }
}

pub(super) fn encode(key: &hmac::Key, sender: u64, items: &[&Item<'_>]) -> Vec<u8> {
    let mut message = postcard::to_vec(&(sender, items)).unwrap_or_default();
    let tag = hmac::sign(key, &message);
    message.extend_from_slice(tag.as_ref());
    message
}

/// The items of a message, unless it is from `receiver` itself, has another key, or cannot be read.
pub(super) fn decode<'a>(key: &hmac::Key, receiver: u64, message: &'a [u8]) -> Option<Vec<Item<'a>>> {
    let (body, tag) = message.split_last_chunk::<{ ring::digest::SHA256_OUTPUT_LEN }>()?;
    let (sender, items) = postcard::take_from_bytes::<u64>(body).ok()?;
    (sender != receiver && hmac::verify(key, body, tag).is_ok()).then(|| postcard::from_bytes(items).ok())?
}
