//! Replaces deleted content by its length, as Yjs's garbage collection does, in the blocks of an update for a client.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::block::{Block, Content, Kind, Parent};
use super::update::Blocks;
use crate::clock::context::DotRanges;
use crate::clock::id::{Dot, ReplicaId, Span};

/// Removes the content of `deleted` events and of everything inside a deleted type, and joins blocks that follow each other.
pub(super) fn redact<'a>(mut blocks: Blocks<'a>, deleted: &DotRanges) -> Blocks<'a> {
    for (client, index) in orphans(&blocks, deleted) {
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

fn join<'a>(blocks: &mut Vec<Cow<'a, Block>>, client: ReplicaId, next: Cow<'a, Block>) {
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
    let is_deleted_type = |client: ReplicaId, block: &Block| {
        matches!(block.content, Content::Whole(Kind::Type, _)) && deleted.contains(Dot::new(client, block.to))
    };
    if !blocks.iter().any(|(client, blocks)| blocks.iter().any(|block| is_deleted_type(*client, block))) {
        return Vec::new();
    }
    let find = |dot: Dot| -> Option<(Position, &Block)> {
        let blocks = blocks.get(&dot.replica)?;
        let index = blocks.partition_point(|block| block.to < dot.seq);
        let block = blocks.get(index).filter(|block| block.after < dot.seq)?;
        Some(((dot.replica, index), block))
    };
    let mut is_orphan: BTreeMap<Position, bool> = BTreeMap::new();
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
