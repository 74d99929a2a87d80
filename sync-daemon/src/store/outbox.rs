//! [`OutboxState`]: which of an app's edits to a document have not been replicated yet, and the tables that
//! keep this across restarts.

use std::collections::{BTreeMap, VecDeque};

use crdt::codec::{DecodeError, Reader, Writer};
use crdt::{Delta, Dot, ReplicaId, Span, VersionVector};
use redb::{ReadTransaction, WriteTransaction};

use super::Error;
use super::tables::checksum::{Definition, Writable};
use super::tables::{version_of, without_content};

/// By name: the version of a document that other peers have.
pub(super) const ELSEWHERE: Definition<&str, &[u8]> = Definition::new("elsewhere.checked");
/// By name, author and last event: the final event of each edit that other peers do not have yet.
pub(super) const EDITS: Definition<Key<'static>, &[u8]> = Definition::new("edits.checked");

type Key<'a> = (&'a str, [u8; 16], u64);

/// The version of a document that other peers have, and how the remaining events divide into edits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OutboxState {
    /// Events that came from others, or that a daemon has ever confirmed to be on its disk.
    remote_version: VersionVector,
    /// By author: the last event of each edit beyond these, in order.
    edits: BTreeMap<ReplicaId, VecDeque<u64>>,
}

impl OutboxState {
    pub(crate) fn remote_version(&self) -> &VersionVector {
        &self.remote_version
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.remote_version.is_empty() && self.edits.is_empty()
    }

    /// Records that other peers have this version.
    pub(crate) fn mark_replicated(&mut self, version: &VersionVector) {
        self.remote_version.merge(version);
        self.edits.retain(|author, ends| {
            ends.drain(..ends.partition_point(|end| *end <= self.remote_version.get(*author)));
            !ends.is_empty()
        });
    }

    /// Records a local edit that ends with this event.
    pub(crate) fn record_edit(&mut self, last: Dot) {
        if last.seq > self.remote_version.get(last.replica) {
            let ends = self.edits.entry(last.replica).or_default();
            ends.extend(Some(last.seq).filter(|_| ends.back().is_none_or(|end| *end < last.seq)));
        }
    }

    /// How many edits these events belong to. Those after the last known edit count as one. `O(log edits)`.
    pub(crate) fn edits_in(&self, events: &Span) -> u64 {
        let before = |ends: &VecDeque<u64>, seq| ends.partition_point(|end| *end < seq) as u64;
        let inside = |ends| before(ends, events.to) - before(ends, events.after + 1);
        1 + self.edits.get(&events.replica).map_or(0, inside)
    }

    /// Encodes the state as a log record. The spans are the remote version, and the body has each author's id
    /// and the ends of its edits.
    pub(super) fn to_delta(&self) -> Delta {
        let mut w = Writer::new();
        for (author, ends) in &self.edits {
            w.raw(author.as_bytes());
            write_ends(&mut w, ends);
        }
        Delta { body: w.into_body(), ..without_content(&self.remote_version) }
    }

    /// Merges a log record. The state only serves to count edits, so a damaged remainder is skipped.
    pub(super) fn add(&mut self, delta: &Delta) {
        self.mark_replicated(&delta.spans.iter().map(|span| (span.replica, span.to)).collect());
        let mut r = Reader::new(&delta.body, &[]);
        while let Some(author) = r.raw(16).ok().and_then(<[u8]>::first_chunk)
            && self.read_ends(&mut r, *author).is_ok()
        {}
    }

    fn read_ends(&mut self, r: &mut Reader<'_>, author: [u8; 16]) -> Result<(), DecodeError> {
        let mut seq = 0_u64;
        for _ in 0..r.count(1)? {
            seq = seq.saturating_add(r.u64()?);
            self.record_edit(Dot { replica: ReplicaId::from_bytes(author), seq });
        }
        Ok(())
    }
}

/// Writes the number of ends, and then the distance of each from the previous one.
fn write_ends(w: &mut Writer, ends: &VecDeque<u64>) {
    w.u64(ends.len() as u64);
    let mut before = 0;
    ends.iter().for_each(|end| w.u64(end - std::mem::replace(&mut before, *end)));
}

/// The outbox tables in a write transaction.
pub(super) struct Tables<'tx> {
    remote_version: Writable<'tx, &'static str, &'static [u8]>,
    edits: Writable<'tx, Key<'static>, &'static [u8]>,
}

impl<'tx> Tables<'tx> {
    pub(super) fn open(tx: &'tx WriteTransaction) -> Result<Self, Error> {
        Ok(Tables { remote_version: ELSEWHERE.write(tx)?, edits: EDITS.write(tx)? })
    }

    /// Merges new state into that of a document, and removes the rows of replicated edits.
    pub(super) fn add(&mut self, name: &str, mut state: OutboxState) -> Result<(), Error> {
        for (author, seq) in state.remote_version.iter() {
            let author = *author.as_bytes();
            self.edits.remove_range((name, author, 0)..=(name, author, seq))?;
        }
        if let Some(before) = self.remote_version.get(name)? {
            state.mark_replicated(&version_of(before.value()).unwrap_or_default());
        }
        self.remote_version.insert(name, &without_content(&state.remote_version).to_bytes()[..])?;
        for (author, ends) in &state.edits {
            let mut w = Writer::new();
            write_ends(&mut w, ends);
            let last = ends.back().copied().unwrap_or_default();
            self.edits.insert((name, *author.as_bytes(), last), &w.into_body()[..])?;
        }
        Ok(())
    }
}

/// The outbox state of all documents, by name.
pub(super) fn all(tx: &ReadTransaction) -> Result<BTreeMap<String, OutboxState>, Error> {
    let mut all: BTreeMap<String, OutboxState> = BTreeMap::new();
    for entry in ELSEWHERE.read(tx)?.iter()? {
        let (name, version) = entry?;
        all.entry(name.value().to_owned()).or_default().remote_version =
            version_of(version.value()).unwrap_or_default();
    }
    for entry in EDITS.read(tx)?.iter()? {
        let (key, ends) = entry?;
        let (name, author, _) = key.value();
        // What cannot be read counts as one edit.
        let _ =
            all.entry(name.to_owned()).or_default().read_ends(&mut Reader::new(ends.value(), &[]), author);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;
    use redb::{Database, ReadableDatabase};

    use super::*;

    const AUTHOR: ReplicaId = ReplicaId::from_u128(7);

    fn state(remote_version: u64, ends: &[u64]) -> OutboxState {
        let mut state = OutboxState::default();
        ends.iter().for_each(|end| state.record_edit(Dot::new(AUTHOR, *end)));
        state.mark_replicated(&[(AUTHOR, remote_version)].into_iter().collect());
        state
    }

    #[test]
    fn an_edit_counts_while_any_of_its_events_waits() {
        let edits = |after, to| state(0, &[3, 4, 9]).edits_in(&Span { replica: AUTHOR, after, to });
        assert_eq!([edits(0, 9), edits(2, 9), edits(3, 9), edits(8, 9), edits(0, 2)], [3, 3, 2, 1, 1]);
        assert_eq!(edits(4, 20), 2, "where edits end was not noted before the program was killed");
    }

    #[test]
    fn rows_stay_until_others_have_all_their_edits() {
        let db = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
        let add = |more: OutboxState| {
            let (tx, mut read) = (db.begin_write().unwrap(), OutboxState::default());
            read.add(&Delta::from_bytes(&more.to_delta().to_bytes()).unwrap());
            Tables::open(&tx).unwrap().add("d", read).unwrap();
            tx.commit().unwrap();
            let tx = db.begin_read().unwrap();
            (all(&tx).unwrap().remove("d").unwrap(), EDITS.read(&tx).unwrap().len().unwrap())
        };
        assert_eq!(add(state(0, &[3, 4, 300])), (state(0, &[3, 4, 300]), 1));
        assert_eq!(add(state(3, &[301])), (state(3, &[4, 300, 301]), 2));
        assert_eq!(add(state(300, &[])), (state(300, &[301]), 1));
        assert_eq!(add(state(301, &[])), (state(301, &[]), 0));
    }
}
