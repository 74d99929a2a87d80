//! [`IdIndex`]: maps the sequence numbers of one replica's characters to the chunks that hold them.

use smallvec::SmallVec;

use super::chunk::small;

/// A page with more entries than this is split, just when its lists are full, at a power of two.
const MAX_PAGE: usize = small(63, 3);

/// Ranges of numbers, each in one chunk. Short pages need no allocation.
#[derive(Clone, Debug, Default)]
struct Page {
    /// The first number of each range, which ends before the next one.
    starts: SmallVec<u64, 2>,
    chunks: SmallVec<u32, 4>,
}

/// For each number of one replica's characters, the chunk that contains it. Neighbouring numbers in one chunk share
/// an entry; numbers that are not characters may be in any. `O(log n)`, in two flat levels.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct IdIndex {
    /// The first start of each page.
    firsts: SmallVec<u64, 2>,
    pages: Vec<Page>,
    /// The last number that is in any chunk.
    last: u64,
}

impl IdIndex {
    /// The last entry that starts at `seq` or before: its page and its place there.
    fn entry(&self, seq: u64) -> Option<(usize, usize)> {
        let page = self.firsts.partition_point(|first| *first <= seq).checked_sub(1)?;
        Some((page, self.pages[page].starts.partition_point(|start| *start <= seq).checked_sub(1)?))
    }

    /// The chunk that holds a character, if any does.
    pub(in crate::text) fn get(&self, seq: u64) -> Option<usize> {
        if seq > self.last {
            return None;
        }
        let (page, i) = self.entry(seq)?;
        Some(self.pages[page].chunks[i] as usize)
    }

    /// Records that the characters from `from` up to `last` are in a chunk.
    #[inline]
    pub(in crate::text) fn set(&mut self, from: u64, last: u64, chunk: usize) {
        if from > self.last {
            self.append(from, last, chunk as u32);
        } else {
            self.overwrite(from, last, chunk as u32);
        }
    }

    /// Like [`set`](Self::set), for characters that are numbered after all others.
    fn append(&mut self, from: u64, last: u64, chunk: u32) {
        self.last = last;
        match self.pages.last_mut() {
            Some(page) if page.chunks.last() == Some(&chunk) => {}
            Some(page) if page.starts.len() < MAX_PAGE => {
                page.starts.push(from);
                page.chunks.push(chunk);
            }
            _ => _ = self.insert(self.pages.len(), 0, from, chunk),
        }
    }

    fn overwrite(&mut self, from: u64, last: u64, chunk: u32) {
        let entry = self.entry(from);
        let after = if last < self.last { self.after(entry, last) } else { None };
        self.last = self.last.max(last);
        let mut at = match entry {
            Some((page, i)) if self.pages[page].chunks[i] == chunk => (page, i + 1),
            Some((page, i)) if self.pages[page].starts[i] == from => {
                let entries = &mut self.pages[page];
                entries.chunks[i] = chunk;
                if entries.starts.get(i + 1) == Some(&(last + 1)) {
                    return; // just this entry
                }
                (page, i + 1)
            }
            Some((page, i)) => self.insert(page, i + 1, from, chunk),
            None => self.insert(0, 0, from, chunk),
        };
        let ends_here = self.remove_until(&mut at, last);
        if let Some(after) = after.filter(|after| *after != chunk && !ends_here) {
            self.insert(at.0, at.1, last + 1, after);
        }
    }

    /// The chunk of the number after `last`, found from an earlier entry, which usually covers it. `None` if an entry
    /// starts there.
    fn after(&self, entry: Option<(usize, usize)>, last: u64) -> Option<u32> {
        let next = entry.and_then(|(page, i)| Some((self.pages[page].starts.get(i + 1)?, page, i)));
        match next {
            Some((next, page, i)) if *next > last + 1 => Some(self.pages[page].chunks[i]),
            Some((next, ..)) if *next == last + 1 => None,
            _ => self.get(last + 1).map(|chunk| chunk as u32),
        }
    }

    /// Inserts an entry; returns the place after it.
    fn insert(&mut self, page: usize, i: usize, start: u64, chunk: u32) -> (usize, usize) {
        if page == self.pages.len() {
            if page == 0 {
                self.pages.reserve_exact(1); // many replicas write only one run
            }
            let mut new = Page::default();
            if page > 0 {
                // A replica that has filled one page will probably fill the next.
                new.starts.reserve_exact(MAX_PAGE);
                new.chunks.reserve_exact(MAX_PAGE);
            }
            self.pages.push(new);
            self.firsts.push(start);
        }
        let entries = &mut self.pages[page];
        entries.starts.insert(i, start);
        entries.chunks.insert(i, chunk);
        if i == 0 {
            self.firsts[page] = start;
        }
        if entries.starts.len() <= MAX_PAGE {
            return (page, i + 1);
        }
        // Numbers usually grow, so a full page can stay full.
        let half = if i + 1 == entries.starts.len() { i } else { MAX_PAGE / 2 };
        let rest = Page {
            starts: entries.starts.drain(half..).collect(),
            chunks: entries.chunks.drain(half..).collect(),
        };
        self.firsts.insert(page + 1, rest.starts[0]);
        self.pages.insert(page + 1, rest);
        if i >= half { (page + 1, i + 1 - half) } else { (page, i + 1) }
    }

    /// Removes the entries from a place on that start at or before `last`. Returns whether the next one starts right
    /// after it.
    fn remove_until(&mut self, at: &mut (usize, usize), last: u64) -> bool {
        loop {
            let Some(page) = self.pages.get_mut(at.0) else { return false };
            let n = page.starts.iter().skip(at.1).take_while(|start| **start <= last).count();
            if n > 0 {
                page.starts.drain(at.1..at.1 + n);
                page.chunks.drain(at.1..at.1 + n);
            }
            if let Some(next) = page.starts.get(at.1) {
                self.firsts[at.0] = page.starts[0];
                return *next == last + 1;
            }
            if page.starts.is_empty() {
                self.pages.remove(at.0);
                self.firsts.remove(at.0);
            } else if at.0 + 1 < self.pages.len() && self.firsts[at.0 + 1] <= last {
                *at = (at.0 + 1, 0);
            } else {
                return self.firsts.get(at.0 + 1) == Some(&(last + 1));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_id_index_returns_the_latest_chunk(sets in prop::collection::vec((1u64..2000, 0u64..60, 0usize..9), 1..400)) {
            let (mut index, mut plain) = (IdIndex::default(), vec![None; 2100]);
            for (from, more, chunk) in sets {
                index.set(from, from + more, chunk);
                plain[from as usize..=(from + more) as usize].fill(Some(chunk));
            }
            for (seq, chunk) in plain.into_iter().enumerate().filter(|(_, chunk)| chunk.is_some()) {
                prop_assert_eq!(index.get(seq as u64), chunk);
            }
        }
    }
}
