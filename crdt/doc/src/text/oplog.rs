//! [`OpLog`]: the operations on one text, by replica and sequence number. Deltas are built from it.
//!
//! | file | purpose |
//! |---|---|
//! | `op.rs` | an operation as it is sent, and its encoding |
//! | `replica_table.rs` | small indexes that stand for replica ids |
//! | `segmented_vec.rs` | the vector that stores the log's entries |
//! | `checkout.rs` | the text at a past version |

pub(super) mod checkout;
pub(super) mod op;
pub(super) mod replica_table;
pub(super) mod segmented_vec;

use std::sync::LazyLock;

use crdt_core::Dot;
use smallvec::SmallVec;

use super::rope::metrics::{Cutter, byte_of_char};
use super::sequence::chunk::Id;
use op::Op;
use segmented_vec::{SegmentedVec, growth};

/// The kind of an operation, and the characters that it refers to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OpKind {
    /// Inserts characters, from left to right, between these two, as the author saw them.
    Insert { left: Option<Id>, right: Option<Id> },
    /// Deletes characters of one replica: `target` and those numbered after it, or before it if `back`.
    Delete { target: Id, back: bool },
}

impl OpKind {
    /// The operation in the form for transfer. `dot` converts the ids.
    #[inline]
    pub(super) fn op(self, len: u64, text: &str, dot: impl Fn(Id) -> Dot) -> Op<'_> {
        match self {
            OpKind::Insert { left, right } => {
                Op::Insert { left: left.map(&dot), right: right.map(&dot), text, len }
            }
            OpKind::Delete { target, back } => Op::Delete { target: dot(target), len, back },
        }
    }
}

/// One operation; it takes one event for each of its characters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) first: u64,
    pub(super) len: u64,
    /// The byte offset of its inserted text in [`ReplicaLog::text`].
    text: usize,
    pub(super) kind: OpKind,
}

impl Entry {
    pub(super) fn last(&self) -> u64 {
        self.first + self.len - 1
    }

    /// The first of the characters that it inserts or deletes, by number. `replica` is its author.
    pub(super) fn subject(&self, replica: u32) -> Id {
        match self.kind {
            OpKind::Insert { .. } => Id::new(replica, self.first),
            OpKind::Delete { target, back: false } => target,
            OpKind::Delete { target, back: true } => {
                Id { seq: target.seq.saturating_sub(self.len - 1), ..target }
            }
        }
    }

    /// The part of it up to one of its events.
    fn until(mut self, to: u64) -> Entry {
        self.len = to + 1 - self.first;
        if let OpKind::Delete { back, .. } = &mut self.kind {
            *back &= self.len > 1;
        }
        self
    }

    /// The rest of it behind one of its events, without the text.
    fn after(self, replica: u32, to: u64) -> Entry {
        let skip = to + 1 - self.first;
        let len = self.len - skip;
        let kind = match self.kind {
            OpKind::Insert { right, .. } => OpKind::Insert { left: Some(Id::new(replica, to)), right },
            OpKind::Delete { target, back } => {
                let seq = if back { target.seq - skip } else { target.seq + skip };
                OpKind::Delete { target: Id { seq, ..target }, back: back && len > 1 }
            }
        };
        Entry { first: to + 1, len, kind, ..self }
    }

    /// One entry that replaces this one and the one that directly follows it, if they can be joined.
    fn joined(mut self, replica: u32, first: u64, len: u64, kind: OpKind) -> Option<Entry> {
        match (&mut self.kind, kind) {
            (OpKind::Insert { right, .. }, OpKind::Insert { left, right: next_right }) => {
                let goes_on = left == Some(Id::new(replica, first - 1)) && *right == next_right;
                goes_on.then_some(())?;
            }
            (OpKind::Delete { target, back }, OpKind::Delete { target: next, back: next_back }) => {
                let can =
                    |backwards| (self.len == 1 || *back == backwards) && (len == 1 || next_back == backwards);
                let forward = next.seq == target.seq + self.len && can(false);
                let backward = next.seq + self.len == target.seq && can(true);
                (target.replica == next.replica && (forward || backward)).then_some(())?;
                *back = backward;
            }
            _ => return None,
        }
        self.len += len;
        Some(self)
    }
}

/// From this many bytes on, a replica's text buffer grows by an eighth instead of doubling.
const LONG: usize = 1 << 10;

/// Stands for "no character".
const NONE: u32 = 0;

/// It is a deletion.
const DELETE: u64 = 1 << 63;
/// The deletion runs backwards.
const BACK: u64 = 1 << 62;
/// The bits for the length, below the flags; the remaining ones say where the text begins.
const LEN_BITS: u32 = 26;
/// The longest entry; longer operations are split into entries of this length.
pub(super) const MAX_ENTRY_LEN: u64 = (1 << LEN_BITS) - 1;
const TEXT_BITS: u32 = 62 - LEN_BITS;

/// The replica index that marks an id as stored in [`OverflowIds`]. The sequence number is then its position
/// there, counted from 1.
const OVERFLOW: u16 = u16::MAX;

/// Character ids that do not fit in a [`PackedEntry`], because the replica index or sequence number is too
/// large.
#[derive(Clone, Debug, Default)]
struct OverflowIds(Vec<Id>);

impl OverflowIds {
    /// Stores an id, and returns its packed form. The last entry is often rewritten with the same ids, so the
    /// last two are reused.
    #[cold]
    fn pack(overflow: &mut Option<Box<OverflowIds>>, id: Id) -> (u32, u16) {
        let ids = &mut overflow.get_or_insert_default().0;
        let last = ids.len().saturating_sub(2);
        let known = ids[last..].iter().position(|known| *known == id);
        let at = known.map_or(ids.len(), |at| last + at);
        if known.is_none() {
            ids.push(id);
        }
        (at as u32 + 1, OVERFLOW)
    }
}

/// An entry in 20 bytes, without its first event. Characters are numbered from 1.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
struct PackedEntry {
    /// From the highest bit: two flags, the length, where its text begins.
    bits: u64,
    seqs: [u32; 2],
    replicas: [u16; 2],
}

const _: () = assert!(size_of::<PackedEntry>() == 20);

impl PackedEntry {
    #[inline]
    fn new(entry: &Entry, overflow: &mut Option<Box<OverflowIds>>) -> PackedEntry {
        let (flags, first, second) = match entry.kind {
            OpKind::Insert { left, right } => (0, left, right),
            OpKind::Delete { target, back } => {
                (if back { DELETE | BACK } else { DELETE }, Some(target), None)
            }
        };
        let mut pack = |id: Option<Id>| {
            let Some(id) = id else { return (NONE, 0) };
            match (u32::try_from(id.seq), u16::try_from(id.replica)) {
                (Ok(seq), Ok(replica)) if replica != OVERFLOW => (seq, replica),
                _ => OverflowIds::pack(overflow, id),
            }
        };
        let (first, second) = (pack(first), pack(second));
        let bits = flags | entry.len << TEXT_BITS | entry.text as u64;
        PackedEntry { bits, seqs: [first.0, second.0], replicas: [first.1, second.1] }
    }

    // Inlined, a pass over the log unpacks only the fields that it uses.
    #[cfg_attr(not(target_family = "wasm"), inline(always))]
    fn entry(&self, first: u64, overflow: Option<&OverflowIds>) -> Entry {
        let (seqs, replicas) = (self.seqs, self.replicas);
        let id = |i: usize| match overflow {
            Some(overflow) if replicas[i] == OVERFLOW => overflow.0[seqs[i] as usize - 1],
            _ => Id::new(replicas[i].into(), seqs[i].into()),
        };
        let some = |i: usize| (seqs[i] != NONE).then(|| id(i));
        let kind = match self.is_insertion() {
            true => OpKind::Insert { left: some(0), right: some(1) },
            false => OpKind::Delete { target: id(0), back: self.bits & BACK != 0 },
        };
        Entry { first, len: self.len(), text: self.text(), kind }
    }

    fn len(&self) -> u64 {
        self.bits >> TEXT_BITS & MAX_ENTRY_LEN
    }

    fn text(&self) -> usize {
        (self.bits & ((1 << TEXT_BITS) - 1)) as usize
    }

    fn set_text(&mut self, text: usize) {
        self.bits = self.bits >> TEXT_BITS << TEXT_BITS | text as u64;
    }

    fn is_insertion(&self) -> bool {
        self.bits & DELETE == 0
    }
}

/// The operations of one replica.
#[derive(Clone, Debug, Default)]
struct ReplicaLog {
    /// The first event of each entry: only these are searched.
    firsts: SmallVec<u64, 2>,
    entries: SegmentedVec<PackedEntry>,
    overflow: Option<Box<OverflowIds>>,
    /// All text that the replica has inserted.
    text: String,
}

/// The log of a replica without operations.
static EMPTY: LazyLock<ReplicaLog> = LazyLock::new(ReplicaLog::default);

impl ReplicaLog {
    /// How many entries start at an event or before it.
    #[inline]
    fn started(&self, seq: u64) -> usize {
        // Usually all do.
        match self.firsts.last() {
            Some(last) if *last <= seq => self.firsts.len(),
            _ => self.firsts.partition_point(|first| *first <= seq),
        }
    }

    /// The entry at a place and its first event, if it lasts until `seq`. It must not start after `seq`.
    #[inline]
    fn reaching(&self, at: usize, seq: u64) -> Option<(&PackedEntry, u64)> {
        let (entry, first) = (self.entries.get(at)?, *self.firsts.get(at)?);
        (seq - first < entry.len()).then_some((entry, first))
    }

    /// The place of the entry that holds an event, or of the next one.
    fn at(&self, seq: u64) -> usize {
        let next = self.started(seq);
        next.checked_sub(1).filter(|last| self.reaching(*last, seq).is_some()).unwrap_or(next)
    }

    #[inline]
    fn entry(&self, at: usize) -> Option<Entry> {
        let entry = self.entries.get(at).zip(self.firsts.get(at));
        entry.map(|(entry, first)| entry.entry(*first, self.overflow.as_deref()))
    }

    /// The entry that holds an event, and its first event.
    #[inline]
    fn of(&self, seq: u64) -> Option<(&PackedEntry, u64)> {
        self.reaching(self.started(seq).checked_sub(1)?, seq)
    }

    /// The last entry, if an operation that starts at this event directly follows it, and it has room to grow.
    #[inline]
    fn open_before(&self, seq: u64) -> Option<Entry> {
        let (last, first) = (self.entries.last()?, *self.firsts.last()?);
        let is_open = first + last.len() == seq && last.len() < MAX_ENTRY_LEN;
        is_open.then(|| last.entry(first, self.overflow.as_deref()))
    }

    /// The entries from a place on, each with its first event.
    #[inline]
    fn from(&self, at: usize) -> impl Iterator<Item = (u64, &PackedEntry)> {
        self.firsts.get(at..).unwrap_or_default().iter().copied().zip(self.entries.from(at))
    }

    /// Appends text. Long text grows by an eighth, not by doubling.
    #[inline]
    fn write(&mut self, text: &str) {
        if self.text.len() >= LONG && self.text.capacity() - self.text.len() < text.len() {
            self.text.reserve_exact(text.len() + self.text.len() / 8);
        }
        self.text.push_str(text);
    }

    #[inline]
    fn text_of(&self, at: usize) -> &str {
        let from = self.entries.get(at).map_or(self.text.len(), PackedEntry::text);
        let to = self.entries.get(at + 1).map_or(self.text.len(), PackedEntry::text);
        self.text.get(from..to).unwrap_or_default()
    }
}

/// The operations on one text, by replica and number; consecutive operations are merged.
#[derive(Clone, Debug, Default)]
pub(super) struct OpLog {
    by_replica: Vec<ReplicaLog>,
}

impl OpLog {
    fn replica_log(&mut self, replica: u32) -> &mut ReplicaLog {
        let replica = replica as usize;
        if replica >= self.by_replica.len() {
            self.by_replica.resize_with(replica + 1, ReplicaLog::default);
        }
        &mut self.by_replica[replica]
    }

    /// Appends an operation; the operations of a replica come in the order of their numbers.
    pub(super) fn push(&mut self, at: Id, len: u64, kind: OpKind, text: &str) {
        let replica_log = self.replica_log(at.replica);
        let joined =
            replica_log.open_before(at.seq).and_then(|last| last.joined(at.replica, at.seq, len, kind));
        let most = MAX_ENTRY_LEN - joined.map_or(0, |joined| joined.len - len);
        if len > most {
            let (head, tail) = text.split_at(byte_of_char(text, most as usize));
            let rest = Entry { first: at.seq, len, text: 0, kind }.after(at.replica, at.seq + most - 1);
            self.push(at, most, kind, head);
            return self.push(at.plus(most), rest.len, rest.kind, tail);
        }
        if let (Some(joined), Some(packed)) = (joined, replica_log.entries.last_mut()) {
            *packed = PackedEntry::new(&joined, &mut replica_log.overflow);
        } else {
            if replica_log.firsts.len() == replica_log.firsts.capacity() {
                replica_log.firsts.reserve_exact(growth(replica_log.firsts.len()));
            }
            replica_log.firsts.push(at.seq);
            let entry = Entry { first: at.seq, len, text: replica_log.text.len(), kind };
            replica_log.entries.push(PackedEntry::new(&entry, &mut replica_log.overflow));
        }
        replica_log.write(text);
    }

    /// Whether there are at most this many operations.
    pub(super) fn is_of(&self, most: usize) -> bool {
        let lens = self.by_replica.iter().map(|replica_log| replica_log.entries.len());
        lens.scan(0, |sum, len| {
            *sum += len;
            Some(*sum)
        })
        .all(|sum| sum <= most)
    }

    /// Makes the last insertion of a replica longer.
    #[inline]
    pub(super) fn extend(&mut self, replica: u32, len: u64, text: &str) {
        let replica_log = self.replica_log(replica);
        match replica_log.entries.last_mut() {
            Some(last) if last.len() + len <= MAX_ENTRY_LEN => {
                last.bits += len << TEXT_BITS;
                replica_log.write(text);
            }
            last => {
                let last = last.is_some().then(|| replica_log.entry(replica_log.entries.len() - 1)).flatten();
                let Some(last) = last else { return };
                let rest = last.after(replica, last.last());
                self.push(Id::new(replica, last.last() + 1), len, rest.kind, text);
            }
        }
    }

    /// Drops the operations of a replica up to an event.
    pub(super) fn forget(&mut self, replica: u32, to: u64) {
        let Some(replica_log) = self.by_replica.get_mut(replica as usize) else { return };
        let at = replica_log.at(to + 1);
        let mut text = replica_log.entries.get(at).map_or(replica_log.text.len(), PackedEntry::text);
        let rest = replica_log.entry(at).filter(|entry| entry.first <= to).map(|entry| {
            let skip = (to + 1 - entry.first) as usize;
            let inserted = matches!(entry.kind, OpKind::Insert { .. });
            text += if inserted { byte_of_char(replica_log.text_of(at), skip) } else { 0 };
            Entry { text, ..entry.after(replica, to) }
        });
        if let (Some(rest), Some(packed), Some(first)) =
            (rest, replica_log.entries.get_mut(at), replica_log.firsts.get_mut(at))
        {
            (*packed, *first) = (PackedEntry::new(&rest, &mut replica_log.overflow), rest.first);
        }
        replica_log.firsts.drain(..at);
        replica_log.entries.forget(at);
        if let Some(overflow) = replica_log.overflow.take() {
            for entry in replica_log.entries.iter_mut() {
                *entry = PackedEntry::new(&entry.entry(0, Some(&overflow)), &mut replica_log.overflow);
            }
        }
        replica_log.entries.iter_mut().for_each(|entry| entry.set_text(entry.text() - text));
        replica_log.text.drain(..text);
        replica_log.firsts.shrink_to_fit();
        replica_log.entries.shrink();
        replica_log.text.shrink_to_fit();
    }

    /// Everything a replica inserted that is not forgotten.
    pub(super) fn text(&self, replica: u32) -> &str {
        self.by_replica.get(replica as usize).map_or("", |replica_log| replica_log.text.as_str())
    }

    /// Appends the text of characters of one replica.
    pub(super) fn read(&self, first: Id, len: usize, out: &mut String) {
        let to = first.seq + len as u64 - 1;
        for (entry, text) in self.entries(Some(first.replica), first.seq - 1, to) {
            let skip = first.seq.saturating_sub(entry.first);
            let rest = &text[byte_of_char(text, skip as usize)..];
            let take = (to + 1 - entry.first).min(entry.len) - skip;
            out.push_str(&rest[..byte_of_char(rest, take as usize)]);
        }
    }

    /// Fills in the text of all insertions, which is sorted by replica and number.
    pub(super) fn fill(&mut self, inserted: &str) {
        let (mut rest, mut end) = (Cutter::new(inserted), 0);
        for replica_log in &mut self.by_replica {
            let start = end;
            for entry in replica_log.entries.iter_mut() {
                entry.set_text(end - start);
                if entry.is_insertion() {
                    end += rest.take(entry.len() as usize).len();
                }
            }
            replica_log.text = inserted[start..end].to_owned();
            replica_log.firsts.shrink_to_fit();
            replica_log.entries.shrink();
        }
    }

    /// The neighbours of a character as its author saw them.
    pub(super) fn origins(&self, id: Id) -> (Option<Id>, Option<Id>) {
        let entry = self.by_replica.get(id.replica as usize).and_then(|replica_log| {
            let (entry, first) = replica_log.of(id.seq)?;
            Some(entry.entry(first, replica_log.overflow.as_deref()))
        });
        match entry {
            Some(Entry { first, kind: OpKind::Insert { left, right }, .. }) if first == id.seq => {
                (left, right)
            }
            Some(Entry { kind: OpKind::Insert { right, .. }, .. }) => (Some(id.before()), right),
            _ => (None, None),
        }
    }

    /// The insertion of a character: its place among the operations of its author, and its first character.
    pub(super) fn insertion(&self, id: Id) -> Option<(usize, Id)> {
        let replica_log = self.by_replica.get(id.replica as usize)?;
        let at = replica_log.at(id.seq);
        let entry = replica_log.entry(at).filter(|entry| entry.first <= id.seq)?;
        matches!(entry.kind, OpKind::Insert { .. }).then_some((at, Id { seq: entry.first, ..id }))
    }

    /// The last number of the insertion that contains an event; `None` if none does.
    pub(super) fn inserted_until(&self, id: Id) -> Option<u64> {
        let (entry, first) = self.by_replica.get(id.replica as usize)?.of(id.seq)?;
        entry.is_insertion().then(|| first + entry.len() - 1)
    }

    pub(super) fn touches(&self, replica: u32, after: u64, to: u64) -> bool {
        self.by_replica.get(replica as usize).is_some_and(|replica_log| {
            replica_log.firsts.get(replica_log.at(after + 1)).is_some_and(|first| *first <= to)
        })
    }

    /// The event before a replica's first operation, and the last event of its last one.
    pub(super) fn bounds(&self, replica: u32) -> Option<(u64, u64)> {
        let ReplicaLog { firsts, entries, .. } = self.by_replica.get(replica as usize)?;
        Some((firsts.first()? - 1, firsts.last()? + entries.last()?.len() - 1))
    }

    /// The events of a replica's operations in the longest possible ranges: the event before each, and its last.
    pub(super) fn events(&self, replica: u32) -> impl Iterator<Item = (u64, u64)> {
        let mut entries = self.by_replica.get(replica as usize).unwrap_or_else(|| &EMPTY).from(0);
        let mut next = entries.next();
        std::iter::from_fn(move || {
            let (first, _) = next?;
            let mut end = first;
            while let Some((_, entry)) = next.filter(|(first, _)| *first == end) {
                end += entry.len();
                next = entries.next();
            }
            Some((first - 1, end - 1))
        })
    }

    /// The operations of a replica, cut to the events after `after` and up to `to`, without their text.
    #[inline]
    pub(super) fn within(&self, replica: u32, after: u64, to: u64) -> impl Iterator<Item = Entry> {
        let replica_log =
            self.by_replica.get(replica as usize).filter(|_| after < to).unwrap_or_else(|| &EMPTY);
        let mut entries = replica_log.from(replica_log.at(after + 1));
        std::iter::from_fn(
            #[cfg_attr(not(target_family = "wasm"), inline(always))]
            move || {
                let (first, packed) = entries.next().filter(|(first, _)| *first <= to)?;
                let mut entry = packed.entry(first, replica_log.overflow.as_deref());
                if first <= after {
                    entry = entry.after(replica, after);
                }
                Some(if entry.last() > to { entry.until(to) } else { entry })
            },
        )
    }

    /// The operations of a replica with events after `after` and up to `to`, uncut, each with its text.
    pub(super) fn entries(
        &self,
        replica: Option<u32>,
        after: u64,
        to: u64,
    ) -> impl Iterator<Item = (Entry, &str)> + Clone {
        let replica_log = replica.and_then(|replica| self.by_replica.get(replica as usize));
        let all =
            replica_log.map_or(0..0, |replica_log| replica_log.at(after + 1)..replica_log.entries.len());
        all.map_while(move |i| {
            let replica_log = replica_log?;
            let entry = replica_log.entry(i).filter(|entry| entry.first <= to)?;
            Some((entry, replica_log.text_of(i)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ids that do not fit in an entry are stored once for each entry, and garbage-collected with it.
    #[test]
    fn overflow_ids_are_stored_and_collected_with_their_entries() {
        let ids =
            [(0, 1 << 40), (70_000, 7), (u32::from(OVERFLOW), 1), (3, u64::from(u32::MAX)), (65_534, 5)];
        let ids = ids.map(|(replica, seq)| Id::new(replica, seq));
        let mut log = OpLog::default();
        for (at, id) in (1..).zip(ids) {
            log.push(Id::new(0, at), 1, OpKind::Insert { left: Some(id), right: Some(ids[0]) }, "x");
        }
        // Deleted backwards, one by one: the last entry is written again and again.
        for n in 0..9 {
            let target = Id::new(70_000, (1 << 50) - n);
            log.push(Id::new(0, 6 + n), 1, OpKind::Delete { target, back: false }, "");
        }
        let overflow =
            |log: &OpLog| log.by_replica[0].overflow.as_ref().map_or(0, |overflow| overflow.0.len());
        assert!(overflow(&log) <= 7, "{}", overflow(&log));
        for forgotten in [0, 2] {
            log.forget(0, forgotten);
            for (at, id) in (1..).zip(ids).skip(forgotten as usize) {
                assert_eq!(log.origins(Id::new(0, at)), (Some(id), Some(ids[0])));
            }
            let last = log.entries(Some(0), 5, u64::MAX).map(|(entry, _)| (entry.len, entry.kind));
            let kind = OpKind::Delete { target: Id::new(70_000, 1 << 50), back: true };
            assert!(last.eq([(9, kind)]));
        }
        log.forget(0, 5);
        assert_eq!(overflow(&log), 1);
    }

    /// The length of an entry has 26 bits; longer operations are split into several.
    #[test]
    fn a_long_operation_is_split_into_several_entries() {
        let id = |seq| Id::new(0, seq);
        let all = |log: &OpLog| {
            log.entries(Some(0), 0, u64::MAX)
                .map(|(entry, _)| (entry.first, entry.len, entry.kind))
                .collect::<Vec<_>>()
        };
        let insert = |left, right| OpKind::Insert { left, right };
        let delete = |seq, back| OpKind::Delete { target: id(seq), back };
        let mut log = OpLog::default();
        log.push(id(1), 5, insert(None, None), "");
        log.extend(0, MAX_ENTRY_LEN, "");
        log.push(id(MAX_ENTRY_LEN + 6), 2 * MAX_ENTRY_LEN, delete(1, false), "");
        log.push(id(3 * MAX_ENTRY_LEN + 6), 2 * MAX_ENTRY_LEN, delete(9 * MAX_ENTRY_LEN, true), "");
        let expected = [
            (1, MAX_ENTRY_LEN, insert(None, None)),
            (MAX_ENTRY_LEN + 1, 5, insert(Some(id(MAX_ENTRY_LEN)), None)),
            (MAX_ENTRY_LEN + 6, MAX_ENTRY_LEN, delete(1, false)),
            (2 * MAX_ENTRY_LEN + 6, MAX_ENTRY_LEN, delete(MAX_ENTRY_LEN + 1, false)),
            (3 * MAX_ENTRY_LEN + 6, MAX_ENTRY_LEN, delete(9 * MAX_ENTRY_LEN, true)),
            (4 * MAX_ENTRY_LEN + 6, MAX_ENTRY_LEN, delete(8 * MAX_ENTRY_LEN, true)),
        ];
        assert_eq!(all(&log), expected);
    }
}
