//! [`Edits`]: the edits of a draft, stored by position in a few bytes each.

/// What an edit does at its position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::text) enum EditKind {
    /// Inserts characters.
    Insert,
    /// Inserts characters one by one, each before the previous one.
    InsertBack,
    /// Deletes characters.
    Delete,
    /// Deletes characters from there on, backwards.
    DeleteBack,
}

impl EditKind {
    const ALL: [EditKind; 4] =
        [EditKind::Insert, EditKind::InsertBack, EditKind::Delete, EditKind::DeleteBack];
}

/// Consecutive edits in one place; each character is one event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::text) struct Edit {
    pub(in crate::text) kind: EditKind,
    pub(in crate::text) pos: usize,
    pub(in crate::text) len: u64,
}

impl Edit {
    /// The position of the author after it.
    fn end(&self) -> usize {
        if self.kind == EditKind::Insert { self.pos + self.len as usize } else { self.pos }
    }
}

/// The head of an edit contains, below its length, its kind, and this bit if other events come before it.
const GAP: u64 = 4;
const BITS: u32 = 3;

/// All edits but the last are encoded: the head, the number of other events before it, and the distance from the end
/// of the previous edit.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Edits {
    bytes: Vec<u8>,
    last: Option<Edit>,
    /// The first event of the last edit.
    first: u64,
    /// Where the edit before the last ended, and the event after it.
    before: (usize, u64),
}

impl Edits {
    /// The event after the last edit.
    pub(in crate::text) fn next(&self) -> u64 {
        self.first + self.last.map_or(0, |edit| edit.len)
    }

    /// Extends the last edit, an insertion, if one at `pos` continues it.
    pub(in crate::text) fn type_more(&mut self, first: u64, pos: usize, len: u64) -> bool {
        let next = self.next();
        let Some(last) = &mut self.last else { return false };
        let goes_on = next == first && last.kind == EditKind::Insert && last.end() == pos;
        last.len += if goes_on { len } else { 0 };
        goes_on
    }

    /// Extends the last edit, a deletion, if one at `pos` continues it.
    pub(in crate::text) fn delete_more(&mut self, first: u64, pos: usize, len: u64) -> bool {
        if self.next() != first {
            return false;
        }
        let Some(last) = &mut self.last else { return false };
        let back = len == 1 && pos + 1 == last.pos && (last.len == 1 || last.kind == EditKind::DeleteBack);
        let goes_on = back || pos == last.pos && last.kind == EditKind::Delete;
        if goes_on {
            let kind = if back { EditKind::DeleteBack } else { EditKind::Delete };
            *last = Edit { kind, pos, len: last.len + len };
        }
        goes_on
    }

    /// Appends an edit whose first event is `first`.
    pub(in crate::text) fn push(&mut self, first: u64, edit: Edit) {
        if let Some(last) = &mut self.last {
            let types_back = edit.kind == EditKind::Insert
                && (last.kind == EditKind::InsertBack || last.kind == edit.kind && last.len == 1);
            if types_back && edit.len == 1 && edit.pos == last.pos && first == self.first + last.len {
                last.kind = EditKind::InsertBack;
                last.len += 1;
                return;
            }
        }
        if let Some(last) = self.last.replace(edit) {
            let (place, next) = self.before;
            let gap = self.first - next;
            put(&mut self.bytes, last.len << BITS | if gap > 0 { GAP } else { 0 } | last.kind as u64);
            if gap > 0 {
                put(&mut self.bytes, gap);
            }
            let by = last.pos as i64 - place as i64;
            put(&mut self.bytes, (by << 1 ^ by >> 63) as u64);
            self.before = (last.end(), self.first + last.len);
        }
        self.first = first;
    }

    /// All edits, each with its first event.
    pub(in crate::text) fn iter(&self) -> impl Iterator<Item = (u64, Edit)> + '_ {
        let mut bytes = self.bytes.as_slice();
        let (mut place, mut next) = (0_usize, 0);
        let closed = std::iter::from_fn(move || {
            let head = take(&mut bytes)?;
            let gap = if head & GAP != 0 { take(&mut bytes)? } else { 0 };
            let by = take(&mut bytes)?;
            let by = (by >> 1) as i64 ^ -((by & 1) as i64);
            let kind = EditKind::ALL[(head & (GAP - 1)) as usize];
            let edit = Edit { kind, pos: (place as i64 + by) as usize, len: head >> BITS };
            let first = next + gap;
            (place, next) = (edit.end(), first + edit.len);
            Some((first, edit))
        });
        closed.chain(self.last.map(|last| (self.first, last)))
    }
}

/// Appends a variable-length integer.
pub(in crate::text) fn put(bytes: &mut Vec<u8>, mut n: u64) {
    while n >= 0x80 {
        bytes.push(n as u8 | 0x80);
        n >>= 7;
    }
    bytes.push(n as u8);
}

/// Reads what [`put`] wrote; `None` at the end.
pub(in crate::text) fn take(bytes: &mut &[u8]) -> Option<u64> {
    let (mut n, mut shift) = (0, 0);
    loop {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        n |= u64::from(byte & 0x7f) << shift;
        shift += 7;
        if byte & 0x80 == 0 {
            return Some(n);
        }
    }
}
