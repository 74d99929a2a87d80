//! [`Reports`]: how the members of a fleet tell each other of their connections and edits. It does no I/O.
//!
//! In each round, a member that has any writes them to its own side record, and every member reads all records. A record
//! that stops changing is from a dead member.

use std::collections::VecDeque;

use crdt::internal::sorted::SortedMap;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::quota::Counts;
use sync_daemon_store::storage::{SideRecord, SideWrite, Space};

/// The start of the key of each record.
pub(super) const PREFIX: &[u8] = b"member/";
/// For how many rounds edits stay in a record, so that a member that reads late still gets them.
const EDIT_ROUNDS: usize = 3;
/// After how many rounds without a change a record is removed.
const EXPIRY_ROUNDS: u64 = 8;

#[derive(Default, Debug, Serialize, Deserialize)]
struct Report {
    round: u64,
    connections: Counts,
    /// The edits of this round and of those before it, newest first.
    edits: VecDeque<Counts>,
}

/// What was last read of another member.
#[derive(Clone, Copy, Debug)]
struct Seen {
    its_round: u64,
    /// This member's round when it first read that.
    own_round: u64,
}

/// What the other members have reported.
#[derive(Default, Debug)]
pub(super) struct Others {
    pub(super) connections: Counts,
    /// The edits that were not returned before.
    pub(super) edits: Counts,
    /// The writes that remove the records of dead members.
    pub(super) removals: Vec<SideWrite>,
}

#[derive(Debug)]
pub(super) struct Reports {
    key: Vec<u8>,
    own: Report,
    /// Whether the store may have a record of this member.
    has_record: bool,
    seen: SortedMap<Vec<u8>, Seen>,
}

impl Reports {
    pub(super) fn new(member: u64) -> Self {
        let key = [PREFIX, format!("{member:016x}").as_bytes()].concat();
        Reports { key, own: Report::default(), has_record: false, seen: SortedMap::new() }
    }

    /// Begins a round. Returns the write that brings this member's record up to date, if one is needed.
    pub(super) fn begin_round(&mut self, connections: Counts, edits: Counts) -> Option<SideWrite> {
        self.own.round += 1;
        self.own.connections = connections;
        self.own.edits.push_front(edits);
        self.own.edits.truncate(EDIT_ROUNDS);
        if self.own.connections.is_empty() && self.own.edits.iter().all(Vec::is_empty) {
            return self.withdraw();
        }
        self.has_record = true;
        Some(SideWrite::Put(
            Space::Quotas,
            self.key.clone(),
            serde_json::to_vec(&self.own).unwrap_or_default(),
        ))
    }

    /// The write that removes this member's record, if it has one.
    pub(super) fn withdraw(&mut self) -> Option<SideWrite> {
        std::mem::take(&mut self.has_record).then(|| SideWrite::Delete(Space::Quotas, self.key.clone()))
    }

    /// Takes all records of this round.
    pub(super) fn read(&mut self, records: Vec<SideRecord>) -> Others {
        let (before, mut others) = (std::mem::take(&mut self.seen), Others::default());
        for (key, value) in records.into_iter().filter(|(key, _)| *key != self.key) {
            let report: Report = serde_json::from_slice(&value).unwrap_or_default();
            let last = before.get(&key).copied();
            let unchanged = last.filter(|last| last.its_round == report.round);
            let seen = unchanged.unwrap_or(Seen { its_round: report.round, own_round: self.own.round });
            if self.own.round - seen.own_round >= EXPIRY_ROUNDS {
                others.removals.push(SideWrite::Delete(Space::Quotas, key.clone()));
            } else {
                let new_rounds = report.round.saturating_sub(last.map_or(0, |last| last.its_round));
                others.edits.extend(report.edits.into_iter().zip(0..new_rounds).flat_map(|(edits, _)| edits));
                others.connections.extend(report.connections);
            }
            self.seen.insert(key, seen);
        }
        others
    }
}

#[cfg(test)]
mod tests {
    use sync_daemon_store::storage::accounts::Account;

    use super::*;

    #[test]
    fn edits_arrive_once_and_the_connections_of_a_silent_member_expire() {
        let (mut busy, mut reader) = (Reports::new(1), Reports::new(2));
        let count = |n| vec![(Account::Subject("ada".into()), n)];
        let mut write = |edits| match busy.begin_round(count(1), count(edits)) {
            Some(SideWrite::Put(_, key, value)) => vec![(key, value)],
            other => panic!("{other:?}"),
        };
        let mut read = |records: &Vec<SideRecord>| {
            assert_eq!(reader.begin_round(Vec::new(), Vec::new()), None);
            reader.read(records.clone())
        };
        assert_eq!(read(&write(10)).edits, count(10));
        write(20);
        let last = write(30);
        assert_eq!(read(&last).edits, [count(30), count(20)].concat());
        for _ in 1..EXPIRY_ROUNDS {
            let others = read(&last);
            assert_eq!((others.connections, others.edits), (count(1), Vec::new()));
        }
        let others = read(&last);
        assert_eq!((others.connections.len(), others.removals.len()), (0, 1));
    }
}
