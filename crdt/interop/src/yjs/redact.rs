//! Replaces deleted content by its length, as Yjs's garbage collection does, in the blocks of an update for a client
//! or in the document itself.

use std::borrow::Cow;

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, Dot, ReplicaId, Span, VersionVector};

use super::YjsDoc;
use super::block::{Block, Content, IdFormat, Kind, Parent};
use super::update::Blocks;

/// How many bytes of deleted content make erasing worth its time.
const MIN_GARBAGE: u64 = 256 << 10;

/// About how many bytes a document takes, and how many of them erasing would free.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Weight {
    total: u64,
    garbage: u64,
}

impl Weight {
    pub(super) fn add(&mut self, block: &Block) {
        // A block takes a few bytes in an update even without content.
        self.total = self.total.saturating_add(block.cost()).saturating_add(8);
    }
}

impl YjsDoc {
    /// Whether deleted content makes up over half of the document, and over 256 KiB. To [erase](Self::erase_deleted)
    /// it whenever this holds takes amortized constant time for each byte.
    ///
    /// ```
    /// # use crdt::yjs::YjsDoc;
    /// # use crdt::{ReplicaId, Replicated};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// // Client 7 pastes 512 KiB of text, and deletes it.
    /// doc.take(&[&b"\x01\x01\x07\x00\x04\x01\x01t\x80\x80\x20"[..], &vec![b'x'; 1 << 19], &[0]].concat())?;
    /// doc.take(b"\x00\x01\x07\x01\x00\x80\x80\x20")?;
    /// assert!(doc.is_worth_erasing());
    /// doc.erase_deleted(&doc.version().clone());
    /// assert!(!doc.is_worth_erasing());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn is_worth_erasing(&self) -> bool {
        self.weight.garbage > MIN_GARBAGE.max(self.weight.total / 2)
    }

    /// Whether any of these events is deleted content.
    pub(crate) fn has_deleted_among(&self, spans: &[Span]) -> bool {
        spans.iter().any(|span| self.deleted.overlaps(*span))
    }

    /// The delta between two versions, with only the length of deleted content.
    pub(crate) fn concealed_delta(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let spans: Vec<Span> = until.meet(&self.version).since(since).collect();
        let blocks = spans.iter().map(|span| (span.replica, self.blocks(*span).collect())).collect();
        let blocks = redact(blocks, &self.deleted);
        self.delta_of(spans, |span, w| {
            blocks.get(&span.replica).into_iter().flatten().for_each(|block| block.write(w, IdFormat::Table));
        })
    }

    /// Counts the content in these ranges as garbage, as far as it is not deleted already.
    pub(super) fn weigh_deletions(&mut self, ranges: &DotRanges) {
        let mut bytes = 0;
        for span in ranges.iter_ranges() {
            let mut after = span.after;
            for known in self.deleted.parts(span) {
                bytes += self.content_bytes(Span { after, to: known.after, ..span });
                after = known.to;
            }
            bytes += self.content_bytes(Span { after, ..span });
        }
        self.weight.garbage += bytes;
    }

    /// About how many bytes the content of these events takes. The events of one block count as equally large.
    fn content_bytes(&self, span: Span) -> u64 {
        let all = self.written.get(&span.replica).map_or(&[][..], Vec::as_slice);
        let from = all.partition_point(|block| block.to <= span.after);
        let within = all[from..].iter().take_while(|block| block.after < span.to);
        let share = |block: &Block| {
            let events = block.to.min(span.to).saturating_sub(block.after.max(span.after));
            block.cost().saturating_mul(events) / (block.to - block.after).max(1)
        };
        within.filter(|block| has_content(block)).map(share).sum()
    }

    /// Erases the content that events in `before` deleted, and everything inside the types that they deleted.
    /// Returns the length of what was newly erased, in Yjs clock ticks.
    ///
    /// Only lengths and ids stay, as after the garbage collection of Yjs. The document still merges with every
    /// client and replica, but a client can no longer show a snapshot from before those deletions.
    ///
    /// The time taken is proportional to the size of the document.
    ///
    /// ```
    /// # use crdt::yjs::YjsDoc;
    /// # use crdt::{ReplicaId, Replicated, VersionVector};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// doc.take(b"\x01\x01\x07\x00\x04\x01\x01t\x06secret\x00")?; // client 7 types into the text "t"
    /// doc.take(b"\x00\x01\x07\x01\x00\x06")?; // and deletes all of it
    /// assert_eq!(doc.erase_deleted(&doc.version().clone()), 6);
    /// assert!(!doc.update_since(&VersionVector::new()).windows(6).any(|bytes| bytes == b"secret"));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn erase_deleted(&mut self, before: &VersionVector) -> u64 {
        let deletions = self.heard.iter().flat_map(|(by, spans)| spans.iter().zip(0..before.get(*by)));
        let deleted: DotRanges = deletions.map(|(span, _)| *span).collect();
        if deleted.is_empty() {
            return 0;
        }
        let had = self.content_len();
        let borrowed =
            self.written.iter().map(|(client, all)| (*client, all.iter().map(Cow::Borrowed).collect()));
        for (client, index) in orphans(&borrowed.collect(), &deleted) {
            if let Some(block) = self.written.get_mut(&client).and_then(|blocks| blocks.get_mut(index)) {
                *block = Block::nothing(block.after, block.to);
            }
        }
        for (client, blocks) in &mut self.written {
            for block in std::mem::take(blocks) {
                let mut gaps =
                    deleted.parts(Span { replica: *client, after: block.after, to: block.to }).peekable();
                if gaps.peek().is_none() || !has_content(&block) {
                    Block::push(blocks, *client, block);
                } else {
                    for part in block.without(*client, gaps) {
                        Block::push(blocks, *client, part);
                    }
                }
            }
        }
        let garbage = self.deleted.iter_ranges().map(|span| self.content_bytes(span)).sum();
        self.weight = Weight { total: 0, garbage };
        self.written.values().flatten().for_each(|block| self.weight.add(block));
        had - self.content_len()
    }

    /// The total length of the blocks that have content.
    fn content_len(&self) -> u64 {
        self.written
            .values()
            .flatten()
            .filter(|block| has_content(block))
            .map(|block| block.to - block.after)
            .sum()
    }
}

fn has_content(block: &Block) -> bool {
    !matches!(block.content, Content::Nothing | Content::Deleted)
}

/// Removes the content of `deleted` events and of everything inside a deleted type, and joins blocks that follow each other.
pub(super) fn redact<'a>(mut blocks: Blocks<'a>, deleted: &DotRanges) -> Blocks<'a> {
    let is_deleted_type = |client: ReplicaId, block: &Block| {
        matches!(block.content, Content::Whole(Kind::Type, _)) && deleted.contains(Dot::new(client, block.to))
    };
    let has_deleted_type =
        blocks.iter().any(|(client, blocks)| blocks.iter().any(|block| is_deleted_type(*client, block)));
    for (client, index) in if has_deleted_type { orphans(&blocks, deleted) } else { Vec::new() } {
        if let Some(block) = blocks.get_mut(&client).and_then(|blocks| blocks.get_mut(index)) {
            *block = Cow::Owned(Block::nothing(block.after, block.to));
        }
    }
    for (client, blocks) in &mut blocks {
        let mut joined = Vec::with_capacity(blocks.len());
        for block in blocks.drain(..) {
            let events = Span { replica: *client, after: block.after, to: block.to };
            let mut gaps = deleted.parts(events).peekable();
            if gaps.peek().is_none() || block.content == Content::Nothing {
                join(&mut joined, *client, block);
            } else {
                for part in block.without(*client, gaps) {
                    join(&mut joined, *client, Cow::Owned(part));
                }
            }
        }
        *blocks = joined;
    }
    blocks
}

/// Appends a block, as part of the last one if it continues that.
pub(super) fn join<'a>(blocks: &mut Vec<Cow<'a, Block>>, client: ReplicaId, next: Cow<'a, Block>) {
    match blocks.last_mut() {
        Some(last) if last.is_continued_by(client, &next) => last.to_mut().extend(&next),
        _ => blocks.push(next),
    }
}

/// A block's client, and its index among the blocks of that client.
type Position = (ReplicaId, usize);

/// The blocks inside a deleted type. Yjs keeps only their lengths, not even their places.
///
/// Most blocks do not name their type but a neighbour, so this follows neighbours to a block that does. The search stays within
/// the update, which keeps its cost proportional to the update; a block that it misses is only sent in a longer form.
fn orphans(blocks: &Blocks<'_>, deleted: &DotRanges) -> Vec<Position> {
    let find = |dot: Dot| -> Option<(Position, &Block)> {
        let blocks = blocks.get(&dot.replica)?;
        let index = blocks.partition_point(|block| block.to < dot.seq);
        let block = blocks.get(index).filter(|block| block.after < dot.seq)?;
        Some(((dot.replica, index), block))
    };
    let mut is_orphan: SortedMap<Position, bool> = SortedMap::new();
    let mut path = Vec::new();
    for (client, blocks) in blocks {
        for (index, block) in blocks.iter().enumerate() {
            let mut next = Some(((*client, index), &**block));
            let verdict = loop {
                let Some((position, block)) = next else { break false };
                if let Some(known) = is_orphan.get(&position) {
                    break *known;
                }
                is_orphan.insert(position, false); // ends the search if blocks name each other in a cycle
                path.push(position);
                next = match block.place.as_ref().map(|place| &place.within) {
                    _ if block.content == Content::Nothing => break true,
                    Some(Parent::Item(parent)) if deleted.contains(*parent) => break true,
                    Some(Parent::Item(parent)) => find(*parent),
                    Some(Parent::Root(_)) => None,
                    None => block.origin.and_then(find).or_else(|| block.right.and_then(find)),
                };
            };
            is_orphan.extend(path.drain(..).map(|position| (position, verdict)));
        }
    }
    is_orphan.into_iter().filter_map(|(position, is_orphan)| is_orphan.then_some(position)).collect()
}
