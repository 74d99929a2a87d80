//! Orders the operations of a text.
//!
//! An operation needs only the characters that it refers to, and the earlier operations of its author. Every order
//! that respects this gives the same text. Equal texts give equal orders.

use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use crate::text::core::Core;
use crate::text::oplog::OpKind;
use crate::text::sequence::chunk::Id;

/// The spans of events in which the operations are to be replayed. Each author goes on for as long as possible, which
/// needs no event graph.
pub(super) fn turns(core: &Core) -> Vec<Span> {
    arrange(core, None)
}

/// Like [`turns`], by the `depth` of the events. That is about the order in which they happened, so that more operations
/// can be given by position.
pub(super) fn causal_turns(core: &Core, depth: &dyn Fn(Dot) -> u64) -> Vec<Span> {
    arrange(core, Some(depth))
}

/// The last operation of each run of events, with the earliest at the end.
fn by_depth(core: &Core, depth: &dyn Fn(Dot) -> u64) -> Vec<Id> {
    let mut runs: Vec<(u64, ReplicaId, Id)> = Vec::new();
    for (number, author) in core.replicas.iter() {
        for entry in core.log.within(number, 0, Dot::MAX_SEQ) {
            let depth = depth(Dot::new(author, entry.first));
            runs.pop_if(|(its_depth, its_author, _)| (*its_depth, *its_author) == (depth, author));
            runs.push((depth, author, Id::new(number, entry.first)));
        }
    }
    runs.lean_sort_unstable();
    runs.into_iter().rev().map(|(.., last)| last).collect()
}

fn arrange(core: &Core, depth: Option<&dyn Fn(Dot) -> u64>) -> Vec<Span> {
    let mut authors: Vec<_> = core.replicas.iter().collect();
    // A single author waits for nobody.
    if let [(number, replica)] = authors[..] {
        return core.log.bounds(number).map(|(after, to)| Span { replica, after, to }).into_iter().collect();
    }
    // By the text's number for each author: the operations that are not in a turn yet, and the first of them.
    let mut ops: Vec<_> = authors.iter().map(|(n, _)| core.log.within(*n, 0, Dot::MAX_SEQ)).collect();
    let mut next: Vec<_> = ops.iter_mut().map(Iterator::next).collect();
    authors.lean_sort_unstable_by_key(|(_, author)| *author);
    // The last of these authors goes on up to the given event.
    let mut waiting: Vec<Id> = match depth {
        Some(depth) => by_depth(core, depth),
        None => authors.iter().rev().map(|(n, _)| Id::new(*n, Dot::MAX_SEQ)).collect(),
    };
    let (mut turns, mut waits) = (Vec::<Span>::new(), 0);
    while let Some(Id { replica: author, seq: until }) = waiting.last().copied() {
        let Some(entry) = next[author as usize].filter(|entry| entry.first <= until) else {
            waiting.pop();
            continue;
        };
        let needed = match entry.kind {
            OpKind::Insert { left, right } => [left, right],
            // The last of a deleted range stands for all of it.
            OpKind::Delete { .. } => [Some(entry.subject(author).plus(entry.len - 1)), None],
        };
        let is_missing = |id: &Id| {
            let its_next = next.get(id.replica as usize).and_then(Option::as_ref);
            id.replica != author && its_next.is_some_and(|its_next| its_next.first <= id.seq)
        };
        // Only a forged file has operations that wait for each other.
        if let Some(missing) = needed.into_iter().flatten().find(is_missing).filter(|_| waits < authors.len())
        {
            waiting.push(if depth.is_some() { missing } else { Id::new(missing.replica, Dot::MAX_SEQ) });
            waits += 1;
            continue;
        }
        let replica = core.dot(Id::new(author, entry.first)).replica;
        match turns.last_mut().filter(|last| last.replica == replica) {
            Some(last) => last.to = entry.last(),
            None => turns.push(Span { replica, after: entry.first - 1, to: entry.last() }),
        }
        next[author as usize] = ops[author as usize].next();
        waits = 0;
    }
    turns
}
