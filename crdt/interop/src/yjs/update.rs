//! Parses and writes a Yjs [`Update`]: the blocks and deletions of one message.

use std::borrow::Cow;

use crdt_core::codec::{Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{ApplyError, ReplicaId, Span, VersionVector};
use crdt_sync::MAX_CLIENTS;
use smallvec::SmallVec;

use super::block::{Block, IdFormat, client, further, read_client, read_clock};

/// The blocks of an update to be written: for each client, a range of its events without gaps.
pub(super) type Blocks<'a> = SortedMap<ReplicaId, Vec<Cow<'a, Block>>>;

/// An update of Yjs, in its first version.
#[derive(Debug, Default)]
pub(super) struct Update {
    /// What clients wrote.
    pub(super) written: Vec<(ReplicaId, Vec<Block>)>,
    pub(super) deleted: DotRanges,
}

impl Update {
    pub(super) fn read(bytes: &[u8]) -> Result<Self, ApplyError> {
        let mut r = Reader::new(bytes, &[]);
        let mut update = Update::default();
        for _ in 0..clients(&mut r)? {
            let blocks = r.count(2)?;
            let (client, mut at) = (read_client(&mut r)?, read_clock(&mut r)?);
            let mut written = Vec::new();
            for _ in 0..blocks {
                match Block::read(&mut r, at, IdFormat::Yjs)? {
                    Some(block) if !block.is_readable(client) => {
                        return Err(r.invalid("an item that Yjs cannot read").into());
                    }
                    Some(block) => {
                        at = block.to;
                        Block::push(&mut written, client, block);
                    }
                    None => {
                        let left_out = read_clock(&mut r)?;
                        at = further(&r, at, left_out)?;
                    }
                }
            }
            update.written.push((client, written));
        }
        let mut deleted = Vec::new();
        for _ in 0..clients(&mut r)? {
            let replica = read_client(&mut r)?;
            for _ in 0..r.count(2)? {
                let (after, len) = (read_clock(&mut r)?, read_clock(&mut r)?);
                deleted.push(Span { replica, after, to: after + len });
            }
        }
        update.deleted = deleted.into_iter().collect();
        r.end()?;
        Ok(update)
    }

    /// Whether a document at `version` has everything that the update builds on or deletes, so that all of it takes effect,
    /// and then has everything in `target`.
    pub(super) fn leads(&self, version: &VersionVector, target: &VersionVector) -> bool {
        // Most updates have one client. Yjs names none twice, so each is checked by itself.
        let mut ends: SmallVec<(ReplicaId, u64), 2> = SmallVec::new();
        for (client, blocks) in &self.written {
            let follow = |end: u64, block: &Block| (block.after <= end).then_some(end.max(block.to));
            let Some(end) = blocks.iter().try_fold(version.get(*client), follow) else { return false };
            ends.push((*client, end));
        }
        ends.sort_unstable();
        let end = |client| {
            let written = ends.binary_search_by_key(&client, |(client, _)| *client).ok();
            written.and_then(|at| ends.get(at)).map_or_else(|| version.get(client), |(_, end)| *end)
        };
        let mut new = self.written.iter().flat_map(|(client, blocks)| {
            let known = version.get(*client);
            blocks.iter().filter(move |block| block.to > known)
        });
        new.all(|block| block.dependencies().all(|dot| dot.seq <= end(dot.replica)))
            && self.deleted.iter_ranges().all(|range| range.to <= end(range.replica))
            && target.iter().all(|(client, seq)| seq <= end(client))
    }

    /// The events of each client from `version` up to its last item here, sorted by replica.
    pub(super) fn new_events(&self, version: &VersionVector) -> Vec<Span> {
        let mut ends = SortedMap::new();
        for (client, blocks) in &self.written {
            let end = ends.entry(*client).or_insert(0);
            *end = blocks.last().map_or(0, |block| block.to).max(*end);
        }
        let spans = ends.into_iter().map(|(replica, to)| Span { replica, after: version.get(replica), to });
        spans.filter(|span| span.after < span.to).collect()
    }

    /// The bytes of an update. An empty span among the deleted ones only lists its client.
    pub(super) fn write(written: &Blocks<'_>, deleted: impl Iterator<Item = Span>) -> Vec<u8> {
        let mut w = Writer::new();
        w.u64(written.len() as u64);
        // Yjs has an easier time with the greatest client first.
        for (replica, blocks) in written.iter().rev() {
            w.u64(blocks.len() as u64);
            w.u64(client(*replica).unwrap_or_default());
            w.u64(blocks.first().map_or(0, |block| block.after));
            blocks.iter().for_each(|block| block.write(&mut w, IdFormat::Yjs));
        }
        let deleted: Vec<Span> = deleted.collect();
        let by_client = || deleted.chunk_by(|a, b| a.replica == b.replica);
        w.u64(by_client().count() as u64);
        for spans in by_client() {
            w.u64(spans.first().and_then(|span| client(span.replica)).unwrap_or_default());
            let spans = spans.iter().filter(|span| span.after < span.to);
            w.u64(spans.clone().count() as u64);
            for span in spans {
                w.u64(span.after);
                w.u64(span.len());
            }
        }
        w.into_body()
    }
}

/// Of how many clients an update tells. Each takes some hundred bytes, and may take four there.
fn clients(r: &mut Reader<'_>) -> Result<usize, ApplyError> {
    match r.count(2)? {
        clients if clients <= MAX_CLIENTS => Ok(clients),
        _ => Err(ApplyError::Refused("the document has too many clients")),
    }
}
