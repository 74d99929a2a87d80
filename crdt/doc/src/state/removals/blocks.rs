//! [`Blocks`]: the removal log of a compact file, of which an edit decodes one block and a save copies the others.
//!
//! ```text
//! body = { first event  last event }*     one pair for each nested block
//! ```

use std::sync::OnceLock;

use crdt_core::codec::DecodeError;
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::entry::{self, Entry};
use crate::compress::file::File;
use crate::compress::file_block::{BlockWriter, FileBlock, SaveMode};
use crate::text::small;

/// On average, a block has the entries of this many writers.
const WRITERS_IN_BLOCK: u128 = small(61, 3) as u128;
/// A block covers at most this many events of one writer.
const EVENTS_IN_BLOCK: u64 = small(8192, 4096) as u64;

#[derive(Debug, Default)]
pub(super) struct Blocks(Vec<Block>);

#[derive(Debug)]
struct Block {
    first: Dot,
    last: Dot,
    stored: FileBlock,
    entries: OnceLock<Vec<Entry>>,
}

impl Block {
    fn entries(&self, file: &File) -> &[Entry] {
        self.entries.get_or_init(|| file.or_empty(self.decode(), &self.stored))
    }

    fn decode(&self) -> Result<Vec<Entry>, DecodeError> {
        let entries = entry::decode(&self.stored)?;
        let ends = [entries.first(), entries.last()].map(|entry| entry.map(Entry::by));
        if ends != [Some(self.first), Some(self.last)] {
            return Err(DecodeError::Invalid { at: 0, what: "a block does not match its directory" });
        }
        Ok(entries)
    }
}

impl Blocks {
    /// Reads the directory, without opening its blocks.
    pub(super) fn load(directory: &FileBlock) -> Result<Blocks, DecodeError> {
        directory.read(|r| {
            let mut blocks: Vec<Block> = Vec::new();
            while r.body.remaining() > 0 {
                let first = r.body.dot()?;
                let last = r.body.dot()?;
                if first > last || blocks.last().is_some_and(|previous| previous.last >= first) {
                    return Err(r.body.invalid("removals must be sorted"));
                }
                blocks.push(Block { first, last, stored: r.nested()?, entries: OnceLock::new() });
            }
            Ok(Blocks(blocks))
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn stored(&self) -> impl Iterator<Item = &FileBlock> {
        self.0.iter().map(|block| &block.stored)
    }

    /// The whole log. This keeps no block decoded.
    pub(super) fn decode(&self) -> Result<RemovalLog, DecodeError> {
        let mut listed = Vec::new();
        for block in &self.0 {
            listed.extend(block.decode()?.iter().map(Entry::listed));
        }
        RemovalLog::from_listed(listed)
    }

    /// The entries of some events.
    pub(super) fn part(&self, events: &DotRanges, file: &File) -> Result<RemovalLog, DecodeError> {
        let mut listed = Vec::new();
        for (_, entries) in self.within(events, file) {
            listed.extend(entries.iter().map(Entry::listed));
        }
        RemovalLog::from_listed(listed)
    }

    /// The entries of some events in order, in slices with their blocks.
    fn within(&self, events: &DotRanges, file: &File) -> Vec<(&Block, &[Entry])> {
        let mut found = Vec::new();
        for Span { replica, after, to } in events.iter_ranges().filter(|span| file.has_some_of(*span)) {
            let first = Dot::new(replica, after + 1);
            let last = Dot::new(replica, to);
            let later = &self.0[self.0.partition_point(|block| block.last < first)..];
            for block in later.iter().take_while(|block| block.first <= last) {
                let entries = block.entries(file);
                let start = entries.partition_point(|entry| entry.by() < first);
                let end = entries.partition_point(|entry| entry.by() <= last);
                if start < end {
                    found.push((block, &entries[start..end]));
                }
            }
        }
        found
    }

    /// Encodes a whole log for a file with this version.
    pub(super) fn encode(log: &RemovalLog, version: &VersionVector) -> FileBlock {
        Cuts::new(version).encode(&Entry::all_of(log), Vec::new())
    }

    /// Like [`encode`](Self::encode), for these blocks with `recent` merged into them.
    pub(super) fn updated(&self, recent: &RemovalLog, file: &File, version: &VersionVector) -> FileBlock {
        let cuts = Cuts::new(version);
        let mut outdated = SortedSet::new();
        for (by, _) in recent.iter() {
            outdated.insert(cuts.before(by));
        }
        for (block, _) in self.within(recent.replaced(), file) {
            outdated.insert(cuts.before(block.first));
        }
        // A new writer may have brought a new cut.
        for block in self.0.iter().filter(|block| cuts.before(block.first) != cuts.before(block.last)) {
            outdated.insert(cuts.before(block.first));
            outdated.insert(cuts.before(block.last));
        }

        let is_current =
            |entry: &&Entry| !recent.replaced().contains(entry.by()) && recent.of(entry.by()).is_none();
        let mut entries = Entry::all_of(recent);
        let mut copied = Vec::new();
        for block in &self.0 {
            if outdated.contains(&cuts.before(block.first)) {
                entries.extend(block.entries(file).iter().filter(is_current).cloned());
            } else {
                copied.push((block.first, block.last, block.stored.clone()));
            }
        }
        entries.lean_sort_by_key(Entry::by);
        cuts.encode(&entries, copied)
    }
}

/// The writers after which blocks end. They follow from the version, so equal documents have equal blocks. A later
/// version only adds cuts, so blocks are split and never joined.
struct Cuts(Vec<ReplicaId>);

impl Cuts {
    fn new(version: &VersionVector) -> Cuts {
        let is_cut = |(writer, events): &(ReplicaId, u64)| {
            *events >= EVENTS_IN_BLOCK
                || u128::from_be_bytes(*writer.as_bytes()).is_multiple_of(WRITERS_IN_BLOCK)
        };
        Cuts(version.iter().filter(is_cut).map(|(writer, _)| writer).collect())
    }

    /// Identifies the block of an event: by the number of writers before it after which there is a cut, and by its
    /// page among the events of its own writer.
    fn before(&self, event: Dot) -> (usize, u64) {
        (self.0.partition_point(|writer| *writer < event.replica), event.seq / EVENTS_IN_BLOCK)
    }

    /// The directory of some finished `blocks`, and of new ones for sorted entries.
    fn encode(&self, entries: &[Entry], mut blocks: Vec<(Dot, Dot, FileBlock)>) -> FileBlock {
        for chunk in entries.chunk_by(|a, b| self.before(a.by()) == self.before(b.by())) {
            blocks.push((chunk[0].by(), chunk[chunk.len() - 1].by(), entry::encode(chunk)));
        }
        blocks.lean_sort_by_key(|(first, ..)| *first);
        let mut out = BlockWriter::new().in_mode(SaveMode::Canonical);
        for (first, last, block) in blocks {
            out.body.dot(first);
            out.body.dot(last);
            out.nest(block);
        }
        out.finish()
    }
}
