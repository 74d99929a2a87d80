//! [`Copies`]: the other running daemons whose data directory is a copy of this one's, so that they have the same
//! store id. This is the logic; `engine/copies.rs` of the engine drives it.
//!
//! A linked daemon with this store id is a copy. To find those further away, daemons broadcast *beacons*. A beacon
//! with this store id might also be a late one from before a restart. So a daemon answers it with the sender's
//! replica id, which is new at each start: only one that has run at the same time can know that id.

use std::sync::Mutex;
use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{Broadcast, DocId};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::state::lock;
use crate::platform::store_of;

/// The start of a beacon, which tells it from other broadcasts. JSON follows.
const MAGIC: &[u8] = b"\0store beacon\0";
/// A daemon that has not been heard of for this long has stopped.
const FORGET_AFTER: Duration = Duration::from_secs(15);
/// How many daemons with this store id are remembered.
const MAX_OTHERS: usize = 64;
const MAX_MET: usize = 10_000;
/// How many characters of another daemon's name and address are shown.
const MAX_SHOWN: usize = 200;

const REMEDY: &str =
    "stop the daemon that runs on the copy, and run `sync-daemon new-identity --data-dir DIR` there";

#[derive(Debug, Serialize, Deserialize)]
struct Beacon {
    name: String,
    address: String,
    /// The replica ids with the sender's store id that it has heard of.
    heard: Vec<[u8; 16]>,
}

/// The other running daemons whose data directory is a copy of this one's.
#[derive(Debug, Default)]
pub struct Copies {
    others: Mutex<SortedMap<ReplicaId, Other>>,
    /// The daemons that have been linked since the start.
    met: Mutex<SortedSet<ReplicaId>>,
    news: Notify,
    beacons: Notify,
}

/// A daemon with this store id.
#[derive(Debug)]
struct Other {
    /// Its name and address.
    shown: String,
    heard_at: Instant,
    /// Whether it is known to run at the same time as this one.
    is_copy: bool,
}

impl Copies {
    /// Notes a new link of the daemon `own` to another.
    pub fn mark_linked(&self, own: ReplicaId, other: ReplicaId) {
        let mut met = lock(&self.met);
        if met.len() >= MAX_MET {
            met.clear();
        }
        // A site whose line drops all day must not send the whole network a beacon each time.
        if met.insert(other) || store_of(own) == store_of(other) {
            self.news.notify_one();
        }
    }

    /// Waits until a beacon is called for.
    pub async fn news(&self) {
        self.news.notified().await;
    }

    /// Waits for a beacon of any other daemon.
    pub async fn next_beacon(&self) {
        self.beacons.notified().await;
    }

    /// Notes a daemon to which the daemon `own` has a link.
    pub fn see_link(&self, now: Instant, own: ReplicaId, id: ReplicaId, name: &str, address: &str) {
        self.see(now, own, id, name, address, true);
    }

    /// Handles a broadcast that the daemon `own` has received. Returns whether it is a beacon.
    pub fn receive(&self, now: Instant, own: ReplicaId, broadcast: &Broadcast) -> bool {
        let Some(json) = broadcast.data.strip_prefix(MAGIC) else { return false };
        self.beacons.notify_one();
        if let Ok(Beacon { name, address, heard }) = serde_json::from_slice(json)
            && self.see(now, own, broadcast.author, &name, &address, heard.contains(own.as_bytes()))
        {
            self.news.notify_one();
        }
        true
    }

    /// Returns whether this is news about a daemon with the same store id.
    fn see(
        &self,
        now: Instant,
        own: ReplicaId,
        id: ReplicaId,
        name: &str,
        address: &str,
        is_copy: bool,
    ) -> bool {
        if id == own || store_of(id) != store_of(own) {
            return false;
        }
        let mut others = lock(&self.others);
        let was_copy = others.get(&id).map(|other| other.is_copy);
        if was_copy.is_none() && others.len() >= MAX_OTHERS {
            return false;
        }
        let is_copy = is_copy || was_copy == Some(true);
        let other = Other { shown: shown(name, address), heard_at: now, is_copy };
        if is_copy && was_copy != Some(true) {
            tracing::warn!("{}", other.warning());
        }
        others.insert(id, other);
        was_copy != Some(is_copy)
    }

    /// Forgets the daemons that have gone. Returns whether any are left.
    pub fn expire(&self, now: Instant) -> bool {
        let mut others = lock(&self.others);
        others.retain(|_, other| {
            let is_gone = now.saturating_duration_since(other.heard_at) >= FORGET_AFTER;
            if is_gone && other.is_copy {
                tracing::info!("the daemon {} with the same store id has gone", other.shown);
            }
            !is_gone
        });
        !others.is_empty()
    }

    /// The beacon of the daemon `own`, for the daemons that carry `doc`.
    pub fn beacon(&self, own: &crdt::sync::Config, doc: DocId, number: u64) -> Broadcast {
        let heard = lock(&self.others).keys().map(|id| *id.as_bytes()).collect();
        let beacon = Beacon { name: own.name.clone(), address: own.address.clone(), heard };
        Broadcast::new(
            doc,
            own.id,
            number,
            [MAGIC, &serde_json::to_vec(&beacon).unwrap_or_default()].concat(),
        )
    }

    /// One sentence for each copy, with the remedy.
    pub fn warnings(&self) -> Vec<String> {
        lock(&self.others).values().filter(|other| other.is_copy).map(Other::warning).collect()
    }
}

impl Other {
    fn warning(&self) -> String {
        let daemon = &self.shown;
        format!(
            "the daemon {daemon} has the same store id as this one, because a data directory was copied, \
             so the two count as one disk; {REMEDY}"
        )
    }
}

/// Another daemon's name and address, shortened and without control characters.
fn shown(name: &str, address: &str) -> String {
    let [name, address] = [name, address].map(|text| text.chars().take(MAX_SHOWN).collect::<String>());
    if address.is_empty() { format!("{name:?}") } else { format!("{name:?} at {}", address.escape_debug()) }
}

#[cfg(test)]
mod tests {
    use crdt::sync::{Config, Role};

    use super::*;
    use crate::platform::new_daemon;

    fn daemon(store: u64, name: &str) -> (Copies, Config) {
        (Copies::default(), Config::new(new_daemon(store), name, Role::Daemon))
    }

    fn send(now: Instant, from: &(Copies, Config), to: &(Copies, Config)) {
        assert!(to.0.receive(now, to.1.id, &from.0.beacon(&from.1, "d".parse().unwrap(), 1)));
    }

    #[test]
    fn copies_name_each_other_until_one_has_gone() {
        let (a, b, other, now) = (daemon(1, "a"), daemon(1, "b\n"), daemon(2, "other"), Instant::now());
        for (from, to) in [(&a, &b), (&b, &a), (&a, &b), (&a, &other), (&other, &a), (&a, &a)] {
            send(now, from, to);
        }
        assert!(matches!(&a.0.warnings()[..], [warning] if warning.contains(r#""b\n""#)));
        assert!(matches!(&b.0.warnings()[..], [warning] if warning.contains(r#""a""#)));
        assert!(other.0.warnings().is_empty());
        assert!(a.0.expire(now + FORGET_AFTER / 2) && !a.0.expire(now + FORGET_AFTER));
        assert!(a.0.warnings().is_empty());
    }

    #[test]
    fn a_late_beacon_from_before_a_restart_is_no_copy() {
        let (before, after) = (daemon(1, "a"), daemon(1, "a"));
        send(Instant::now(), &before, &after);
        send(Instant::now(), &before, &after);
        assert!(after.0.warnings().is_empty());
    }
}
