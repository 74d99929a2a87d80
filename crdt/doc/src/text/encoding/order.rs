//! Orders the operations of a text without the event graph of its document.
//!
//! An operation needs only the characters that it refers to, and the earlier operations of its author. Every order
//! that respects this gives the same text. This one lets each author go on for as long as possible.

use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use crate::text::core::Core;

/// The spans of events in which the operations are to be replayed. Equal texts give equal spans.
pub(super) fn turns(core: &Core) -> Vec<Span> {
    let mut authors: Vec<ReplicaId> = core.replicas.iter().map(|(_, author)| author).collect();
    authors.lean_sort_unstable();
    let ops_of =
        |replica: &ReplicaId| core.ops(Span { replica: *replica, after: 0, to: Dot::MAX_SEQ }).peekable();
    let mut ops: Vec<_> = authors.iter().map(ops_of).collect();
    // For each author, the first event that is not in a turn yet.
    let mut next: Vec<u64> =
        ops.iter_mut().map(|ops| ops.peek().map_or(u64::MAX, |(at, _)| at.seq)).collect();
    let (mut turns, mut waiting) = (Vec::<Span>::new(), (0..authors.len()).rev().collect::<Vec<_>>());
    let mut waits = 0;
    while let Some(author) = waiting.last().copied() {
        let Some((at, op)) = ops[author].peek().copied() else {
            waiting.pop();
            continue;
        };
        let owner = |needed: Dot| {
            let owner = authors.binary_search(&needed.replica).ok()?;
            (owner != author && next[owner] <= needed.seq).then_some(owner)
        };
        // Only a forged file has operations that wait for each other.
        if let Some(owner) =
            op.references().into_iter().flatten().find_map(owner).filter(|_| waits < authors.len())
        {
            waiting.push(owner);
            waits += 1;
            continue;
        }
        match turns.last_mut().filter(|last| last.replica == at.replica) {
            Some(last) => last.to = op.events(at).to,
            None => turns.push(op.events(at)),
        }
        ops[author].next();
        (next[author], waits) = (ops[author].peek().map_or(u64::MAX, |(at, _)| at.seq), 0);
    }
    turns
}
