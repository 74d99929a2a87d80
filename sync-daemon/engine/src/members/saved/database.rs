//! [`Database`]: the table of members in the database of a fleet, through which its daemons also share it.
//!
//! Each entry is a record. A write may overwrite a newer entry, whose writer then finds that at its next load, and mends it.

use crdt::internal::sorted::SortedMap;
use serde::Serialize;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{SideWrite, Space};

use super::{HEARTBEAT_LASTS_MS, Loaded, PATIENCE, Row, Scope};
use crate::members::entry::{Links, PARTS};
use crate::members::table::MAX_MEMBERS;
use crate::store_handle::StoreHandle;

/// The starts of the keys.
const ROW: &str = "member/";
const LINKS: &str = "links/";
const HEARTBEAT: &str = "heartbeat/";
const SCOPE: &str = "scope";
/// Each member can have a row, a heartbeat and its links.
const MAX_RECORDS: usize = MAX_MEMBERS * (2 + PARTS as usize) + 1;

#[derive(Debug)]
pub(super) struct Database {
    store: StoreHandle,
    scope: Scope,
    own_heartbeat: String,
    /// The records as this daemon has last read or written them, without the heartbeats.
    known: SortedMap<String, Vec<u8>>,
    /// The keys of the heartbeats that have run out.
    expired: Vec<String>,
    /// Whether this daemon has saved anything. A fleet without members writes nothing at all.
    is_beating: bool,
}

impl Database {
    pub(super) fn new(store: StoreHandle, scope: Scope, replica: &str) -> Self {
        let own_heartbeat = format!("{HEARTBEAT}{replica}");
        Database {
            store,
            scope,
            own_heartbeat,
            known: SortedMap::new(),
            expired: Vec::new(),
            is_beating: false,
        }
    }

    pub(super) async fn load(&mut self, now: u64) -> Result<(Option<Scope>, Loaded), PeerError> {
        let scan = self.store.side_scan(Space::MemberTable, &[], None, MAX_RECORDS);
        let records = self.store.ask(PATIENCE, scan).await?;
        self.known.clear();
        self.expired.clear();
        let mut loaded = Loaded::default();
        let mut latest_beat = 0;
        for (key, value) in records {
            let key = String::from_utf8_lossy(&key).into_owned();
            let Some(replica) = key.strip_prefix(HEARTBEAT) else {
                self.known.insert(key, value);
                continue;
            };
            let beat = serde_json::from_slice(&value).unwrap_or(0);
            if now.saturating_sub(beat) >= HEARTBEAT_LASTS_MS {
                // Only the members of a daemon that has died need this as the time when they were last seen.
                latest_beat = latest_beat.max(beat);
                self.expired.push(key);
            } else if key != self.own_heartbeat {
                loaded.siblings.push(replica.to_owned());
            }
        }

        for (key, value) in &self.known {
            if key.starts_with(ROW) {
                let row = serde_json::from_slice::<Row>(value).ok();
                loaded.rows.extend(row.map(|row| row.remembered(latest_beat)));
            } else if key.starts_with(LINKS) {
                loaded.links.extend(serde_json::from_slice::<Links>(value).ok());
            }
        }
        let scope = self.known.get(SCOPE).and_then(|value| serde_json::from_slice(value).ok());
        Ok((scope, loaded))
    }

    pub(super) async fn save(
        &mut self,
        now: u64,
        rows: Vec<Row>,
        links: Vec<Links>,
    ) -> Result<(), PeerError> {
        let mut records = SortedMap::from([(SCOPE.to_owned(), json(&self.scope))]);
        for row in rows {
            // This differs between the daemons, which would keep correcting each other.
            let row = Row { is_neighbour: false, ..row };
            records.insert(format!("{ROW}{}", row.member.id), json(&row));
        }
        for links in links {
            records.insert(format!("{LINKS}{}/{}", links.id, links.part), json(&links));
        }

        let changed = records.iter().filter(|(key, value)| self.known.get(*key) != Some(value));
        let mut writes = Vec::from_iter(changed.map(|(key, value)| put(key, value.clone())));
        let dropped = self.known.keys().filter(|key| !records.contains_key(*key));
        writes.extend(dropped.chain(&self.expired).map(|key| delete(key)));
        if !self.is_beating {
            writes.push(put(&self.own_heartbeat, json(&now)));
        }
        self.write(writes).await?;
        self.known = records;
        self.expired.clear();
        self.is_beating = true;
        Ok(())
    }

    pub(super) async fn beat(&self, now: u64) -> Result<(), PeerError> {
        self.write(Vec::from_iter(self.is_beating.then(|| put(&self.own_heartbeat, json(&now))))).await
    }

    pub(super) async fn leave(&mut self) -> Result<(), PeerError> {
        self.write(Vec::from_iter(self.is_beating.then(|| delete(&self.own_heartbeat)))).await
    }

    async fn write(&self, writes: Vec<SideWrite>) -> Result<(), PeerError> {
        if writes.is_empty() {
            return Ok(());
        }
        let written = self.store.await_decision(PATIENCE, self.store.side_write(writes)).await;
        written.ok_or_else(|| self.store.no_answer())?
    }
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

fn put(key: &str, value: Vec<u8>) -> SideWrite {
    SideWrite::Put(Space::MemberTable, key.into(), value)
}

fn delete(key: &str) -> SideWrite {
    SideWrite::Delete(Space::MemberTable, key.into())
}
