//! What each replica did to one text, in its own order, to send to replicas that lack it.

pub(super) mod checkout;
pub(super) mod op;
pub(super) mod replica_table;
pub(super) mod segmented_vec;

use smallvec::SmallVec;

use super::rope::metrics::byte_of_char;
use super::sequence::chunk::Id;
use segmented_vec::Pile;

/// What an operation did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum What {
    /// Inserts characters, from left to right, between these two, as the author saw them.
    Insert { left: Option<Id>, right: Option<Id> },
    /// Deletes characters of one replica: `target` and those numbered after it, or before it if `back`.
    Delete { target: Id, back: bool },
}

/// One operation; it takes one event for each of its characters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) first: u64,
    pub(super) len: u64,
    /// Where its inserted text starts in its lane.
    text: usize,
    pub(super) what: What,
}

impl Entry {
    pub(super) fn last(&self) -> u64 {
        self.first + self.len - 1
    }

    /// The rest of it behind one of its events, without the text.
    fn after(self, replica: u32, to: u64) -> Entry {
        let skip = to + 1 - self.first;
        let len = self.len - skip;
        let what = match self.what {
            What::Insert { right, .. } => What::Insert { left: Some(Id::new(replica, to)), right },
            What::Delete { target, back } => {
                let seq = if back { target.seq - skip } else { target.seq + skip };
                What::Delete { target: Id { seq, ..target }, back: back && len > 1 }
            }
        };
        Entry { first: to + 1, len, what, ..self }
    }

    /// One entry that replaces this one and the next one, if they can be joined.
    fn joined(mut self, replica: u32, first: u64, len: u64, what: What) -> Option<Entry> {
        if self.last() + 1 != first {
            return None;
        }
        match (&mut self.what, what) {
            (What::Insert { right, .. }, What::Insert { left, right: next_right }) => {
                let goes_on = left == Some(Id::new(replica, first - 1)) && *right == next_right;
                goes_on.then_some(())?;
            }
            (What::Delete { target, back }, What::Delete { target: next, back: next_back }) => {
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

/// Text is long from this many bytes on.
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
pub(super) const MOST: u64 = (1 << LEN_BITS) - 1;
const TEXT_BITS: u32 = 62 - LEN_BITS;

/// Stands for a replica if a character is in [`Far`]; its number is its place there, counted from 1.
const FAR: u16 = u16::MAX;

/// Characters whose names are too long for an entry: of very many replicas, or with very high numbers.
#[derive(Clone, Debug, Default)]
struct Far(Vec<Id>);

impl Far {
    /// The name of a character in an entry. The last entry is often written again, with the same characters.
    fn name(&mut self, id: Id) -> (u32, u16) {
        let last = self.0.len().saturating_sub(2);
        let known = self.0[last..].iter().position(|known| *known == id);
        let at = known.map_or(self.0.len(), |at| last + at);
        if known.is_none() {
            self.0.push(id);
        }
        (at as u32 + 1, FAR)
    }

    /// The character of such a name, or of one that is short enough for an entry.
    #[cold]
    fn id(&self, seq: u32, replica: u16) -> Id {
        if replica == FAR { self.0[seq as usize - 1] } else { Id::new(replica.into(), seq.into()) }
    }
}

/// An entry in 20 bytes, without its first event. Characters are numbered from 1.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
struct Packed {
    /// From the highest bit: two flags, the length, where its text begins.
    bits: u64,
    seqs: [u32; 2],
    replicas: [u16; 2],
}

const _: () = assert!(size_of::<Packed>() == 20);

impl Packed {
    fn new(entry: &Entry, far: &mut Option<Box<Far>>) -> Packed {
        let (kind, ids) = match entry.what {
            What::Insert { left, right } => (0, [left, right]),
            What::Delete { target, back } => {
                (if back { DELETE | BACK } else { DELETE }, [Some(target), None])
            }
        };
        let names = ids.map(|id| {
            let Some(id) = id else { return (NONE, 0) };
            match (u32::try_from(id.seq), u16::try_from(id.replica)) {
                (Ok(seq), Ok(replica)) if replica != FAR => (seq, replica),
                _ => far.get_or_insert_default().name(id),
            }
        });
        let (seqs, replicas) = (names.map(|name| name.0), names.map(|name| name.1));
        Packed { bits: kind | entry.len << TEXT_BITS | entry.text as u64, seqs, replicas }
    }

    #[inline]
    fn entry(&self, first: u64, far: Option<&Far>) -> Entry {
        let (seqs, replicas) = (self.seqs, self.replicas);
        let id = |i: usize| match far {
            None => Id::new(replicas[i].into(), seqs[i].into()),
            Some(far) => far.id(seqs[i], replicas[i]),
        };
        let some = |i: usize| (seqs[i] != NONE).then(|| id(i));
        let what = match self.is_insertion() {
            true => What::Insert { left: some(0), right: some(1) },
            false => What::Delete { target: id(0), back: self.bits & BACK != 0 },
        };
        Entry { first, len: self.len(), text: self.text(), what }
    }

    fn len(&self) -> u64 {
        self.bits >> TEXT_BITS & MOST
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

/// What one replica did.
#[derive(Clone, Debug, Default)]
struct Lane {
    /// The first event of each entry: only these are searched.
    firsts: SmallVec<[u64; 2]>,
    entries: Pile<Packed>,
    far: Option<Box<Far>>,
    /// Everything it ever inserted.
    text: String,
}

impl Lane {
    /// The place of the entry that holds an event, or of the next one.
    fn at(&self, seq: u64) -> usize {
        // Usually it is the last.
        let next = match self.firsts.last() {
            Some(last) if *last <= seq => self.firsts.len(),
            _ => self.firsts.partition_point(|first| *first <= seq),
        };
        match next.checked_sub(1).and_then(|last| self.entry(last)) {
            Some(entry) if entry.last() >= seq => next - 1,
            _ => next,
        }
    }

    #[inline]
    fn entry(&self, at: usize) -> Option<Entry> {
        let entry = self.entries.get(at).zip(self.firsts.get(at));
        entry.map(|(entry, first)| entry.entry(*first, self.far.as_deref()))
    }

    /// The entry that holds an event.
    fn of(&self, seq: u64) -> Option<Entry> {
        self.entry(self.at(seq)).filter(|entry| entry.first <= seq)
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
        let from = self.entries.get(at).map_or(self.text.len(), Packed::text);
        let to = self.entries.get(at + 1).map_or(self.text.len(), Packed::text);
        self.text.get(from..to).unwrap_or_default()
    }
}

/// The operations on one text, by replica and number; consecutive operations are merged.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    lanes: Vec<Lane>,
}

impl Log {
    fn lane(&mut self, replica: u32) -> &mut Lane {
        let replica = replica as usize;
        if replica >= self.lanes.len() {
            self.lanes.resize_with(replica + 1, Lane::default);
        }
        &mut self.lanes[replica]
    }

    /// Appends an operation; the operations of a replica come in the order of their numbers.
    pub(super) fn push(&mut self, at: Id, len: u64, what: What, text: &str) {
        let lane = self.lane(at.replica);
        let last = lane.entries.len().checked_sub(1).and_then(|last| lane.entry(last));
        let last = last.filter(|last| last.len < MOST);
        let joined = last.and_then(|last| last.joined(at.replica, at.seq, len, what));
        let most = MOST - joined.map_or(0, |joined| joined.len - len);
        if len > most {
            let (head, tail) = text.split_at(byte_of_char(text, most as usize));
            let rest = Entry { first: at.seq, len, text: 0, what }.after(at.replica, at.seq + most - 1);
            self.push(at, most, what, head);
            return self.push(at.plus(most), rest.len, rest.what, tail);
        }
        if let (Some(joined), Some(packed)) = (joined, lane.entries.last_mut()) {
            *packed = Packed::new(&joined, &mut lane.far);
        } else {
            if lane.firsts.len() == lane.firsts.capacity() {
                lane.firsts.reserve_exact(1 + lane.firsts.len() / 8);
            }
            lane.firsts.push(at.seq);
            let entry = Entry { first: at.seq, len, text: lane.text.len(), what };
            lane.entries.push(Packed::new(&entry, &mut lane.far));
        }
        lane.write(text);
    }

    /// Whether there are at most this many operations.
    pub(super) fn is_of(&self, most: usize) -> bool {
        let lens = self.lanes.iter().map(|lane| lane.entries.len());
        lens.scan(0, |sum, len| {
            *sum += len;
            Some(*sum)
        })
        .all(|sum| sum <= most)
    }

    /// Makes the last insertion of a replica longer.
    #[inline]
    pub(super) fn extend(&mut self, replica: u32, len: u64, text: &str) {
        let lane = self.lane(replica);
        match lane.entries.last_mut() {
            Some(last) if last.len() + len <= MOST => {
                last.bits += len << TEXT_BITS;
                lane.write(text);
            }
            last => {
                let last = last.is_some().then(|| lane.entry(lane.entries.len() - 1)).flatten();
                let Some(last) = last else { return };
                let rest = last.after(replica, last.last());
                self.push(Id::new(replica, last.last() + 1), len, rest.what, text);
            }
        }
    }

    /// Drops the operations of a replica up to an event.
    pub(super) fn forget(&mut self, replica: u32, to: u64) {
        let Some(lane) = self.lanes.get_mut(replica as usize) else { return };
        let at = lane.at(to + 1);
        let mut text = lane.entries.get(at).map_or(lane.text.len(), Packed::text);
        let rest = lane.entry(at).filter(|entry| entry.first <= to).map(|entry| {
            let skip = (to + 1 - entry.first) as usize;
            let inserted = matches!(entry.what, What::Insert { .. });
            text += if inserted { byte_of_char(lane.text_of(at), skip) } else { 0 };
            Entry { text, ..entry.after(replica, to) }
        });
        if let (Some(rest), Some(packed), Some(first)) =
            (rest, lane.entries.get_mut(at), lane.firsts.get_mut(at))
        {
            (*packed, *first) = (Packed::new(&rest, &mut lane.far), rest.first);
        }
        lane.firsts.drain(..at);
        lane.entries.forget(at);
        if let Some(far) = lane.far.take() {
            for entry in lane.entries.iter_mut() {
                *entry = Packed::new(&entry.entry(0, Some(&far)), &mut lane.far);
            }
        }
        lane.entries.iter_mut().for_each(|entry| entry.set_text(entry.text() - text));
        lane.text.drain(..text);
        lane.firsts.shrink_to_fit();
        lane.entries.shrink();
        lane.text.shrink_to_fit();
    }

    /// Everything a replica inserted that is not forgotten.
    pub(super) fn text(&self, replica: u32) -> &str {
        self.lanes.get(replica as usize).map_or("", |lane| lane.text.as_str())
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

    /// Fills in the text of all insertions; the pieces are sorted by replica and number, without gaps.
    pub(super) fn fill<'a>(&mut self, mut pieces: impl Iterator<Item = &'a str>) {
        let mut rest = "";
        for lane in &mut self.lanes {
            lane.text.clear();
            for entry in lane.entries.iter_mut() {
                entry.set_text(lane.text.len());
                let mut left = if entry.is_insertion() { entry.len() as usize } else { 0 };
                while left > 0 {
                    if rest.is_empty() {
                        let Some(next) = pieces.next() else { break };
                        rest = next;
                    }
                    let (head, tail) = rest.split_at(byte_of_char(rest, left));
                    left -= head.chars().count();
                    lane.text.push_str(head);
                    rest = tail;
                }
            }
            // Room to grow a little, without doubling.
            lane.firsts.shrink_to_fit();
            lane.entries.shrink();
            lane.text.shrink_to(lane.text.len() * 9 / 8);
        }
    }

    /// The neighbours of a character as its author saw them.
    pub(super) fn origins(&self, id: Id) -> (Option<Id>, Option<Id>) {
        match self.lanes.get(id.replica as usize).and_then(|lane| lane.of(id.seq)) {
            Some(Entry { first, what: What::Insert { left, right }, .. }) if first == id.seq => (left, right),
            Some(Entry { what: What::Insert { right, .. }, .. }) => (Some(id.before()), right),
            _ => (None, None),
        }
    }

    /// The insertion of a character: its place among the operations of its author, and its first character.
    pub(super) fn insertion(&self, id: Id) -> Option<(usize, Id)> {
        let lane = self.lanes.get(id.replica as usize)?;
        let at = lane.at(id.seq);
        let entry = lane.entry(at).filter(|entry| entry.first <= id.seq)?;
        matches!(entry.what, What::Insert { .. }).then_some((at, Id { seq: entry.first, ..id }))
    }

    /// The last number of the insertion that contains an event; `None` if none does.
    pub(super) fn inserted_until(&self, id: Id) -> Option<u64> {
        let entry = self.lanes.get(id.replica as usize)?.of(id.seq)?;
        matches!(entry.what, What::Insert { .. }).then(|| entry.last())
    }

    pub(super) fn touches(&self, replica: u32, after: u64, to: u64) -> bool {
        self.lanes
            .get(replica as usize)
            .is_some_and(|lane| lane.firsts.get(lane.at(after + 1)).is_some_and(|first| *first <= to))
    }

    /// The operations of a replica with events after `after` and up to `to`, uncut, each with its text.
    pub(super) fn entries(
        &self,
        replica: Option<u32>,
        after: u64,
        to: u64,
    ) -> impl Iterator<Item = (Entry, &str)> + Clone {
        let lane = replica.and_then(|replica| self.lanes.get(replica as usize));
        let all = lane.map_or(0..0, |lane| lane.at(after + 1)..lane.entries.len());
        all.map_while(move |i| {
            let lane = lane?;
            let entry = lane.entry(i).filter(|entry| entry.first <= to)?;
            Some((entry, lane.text_of(i)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names that are too long for an entry are kept apart, once for each entry, and forgotten with it.
    #[test]
    fn what_has_a_long_name_is_found() {
        let ids = [(0, 1 << 40), (70_000, 7), (u32::from(FAR), 1), (3, u64::from(u32::MAX)), (65_534, 5)];
        let ids = ids.map(|(replica, seq)| Id::new(replica, seq));
        let mut log = Log::default();
        for (at, id) in (1..).zip(ids) {
            log.push(Id::new(0, at), 1, What::Insert { left: Some(id), right: Some(ids[0]) }, "x");
        }
        // Deleted backwards, one by one: the last entry is written again and again.
        for n in 0..9 {
            let target = Id::new(70_000, (1 << 50) - n);
            log.push(Id::new(0, 6 + n), 1, What::Delete { target, back: false }, "");
        }
        let far = |log: &Log| log.lanes[0].far.as_ref().map_or(0, |far| far.0.len());
        assert!(far(&log) <= 7, "{}", far(&log));
        for forgotten in [0, 2] {
            log.forget(0, forgotten);
            for (at, id) in (1..).zip(ids).skip(forgotten as usize) {
                assert_eq!(log.origins(Id::new(0, at)), (Some(id), Some(ids[0])));
            }
            let last = log.entries(Some(0), 5, u64::MAX).map(|(entry, _)| (entry.len, entry.what));
            let what = What::Delete { target: Id::new(70_000, 1 << 50), back: true };
            assert!(last.eq([(9, what)]));
        }
        log.forget(0, 5);
        assert_eq!(far(&log), 1);
    }

    /// The length of an entry has 26 bits; longer operations are split into several.
    #[test]
    fn what_is_very_long_is_several_entries() {
        let id = |seq| Id::new(0, seq);
        let all = |log: &Log| {
            log.entries(Some(0), 0, u64::MAX)
                .map(|(entry, _)| (entry.first, entry.len, entry.what))
                .collect::<Vec<_>>()
        };
        let insert = |left, right| What::Insert { left, right };
        let delete = |seq, back| What::Delete { target: id(seq), back };
        let mut log = Log::default();
        log.push(id(1), 5, insert(None, None), "");
        log.extend(0, MOST, "");
        log.push(id(MOST + 6), 2 * MOST, delete(1, false), "");
        log.push(id(3 * MOST + 6), 2 * MOST, delete(9 * MOST, true), "");
        let expected = [
            (1, MOST, insert(None, None)),
            (MOST + 1, 5, insert(Some(id(MOST)), None)),
            (MOST + 6, MOST, delete(1, false)),
            (2 * MOST + 6, MOST, delete(MOST + 1, false)),
            (3 * MOST + 6, MOST, delete(9 * MOST, true)),
            (4 * MOST + 6, MOST, delete(8 * MOST, true)),
        ];
        assert_eq!(all(&log), expected);
    }
}
