//! Checks that text edits refer only to characters that their author had seen.
//!
//! A file stores operations in a causal order. An edit that refers to a character without depending on it
//! could be stored before that character, and the history of the text could then not be loaded.

use crdt_core::{ApplyError, Delta, Dot, Replicated, Span};

use crate::graph::{Ancestry, EventGraph, Parents};
use crate::text::{Op, Ops};

use crdt_core::util::sort::LeanSort;

use super::run_index::RunIndex;
use crate::Doc;
use crate::encoding::delta::in_order;
use crate::encoding::snapshot::is_snapshot;
use crate::path::Path;

const HIDDEN_DEPENDENCY: ApplyError =
    ApplyError::Refused("a text edit refers to a character that its author claims not to have seen");
const UNREADABLE_HISTORY: ApplyError = ApplyError::Refused("the history in the snapshot cannot be decoded");

/// Checks the operations of the `ordered` runs of new events, whose parents are `parents`.
pub(crate) fn check(
    graph: &EventGraph,
    ancestry: &mut Ancestry,
    ordered: &[Span],
    parents: &Parents,
    texts: &[(Path, Ops<'_>)],
) -> Result<(), ApplyError> {
    // The usual case: nothing was written concurrently.
    if matches!(ordered, [run] if graph.is_seen_by(run, parents)) {
        return Ok(());
    }
    let mut saw = |event: Dot, named: Dot| ancestry.saw(graph, parents, event, named);
    let all_seen = if let [(_, ops)] = texts {
        let mut saw_names = |at: Dot, op: &Op<'_>| {
            let [first, second] = foreign_references(at, op);
            first.is_none_or(|named| saw(at, named)) && second.is_none_or(|named| saw(at, named))
        };
        if is_one_run(ordered, ops) {
            ops.iter().all(|(at, op)| saw_names(*at, op))
        } else {
            in_order(ordered, ops).all(|(at, op)| saw_names(at, &op))
        }
    } else {
        let runs = RunIndex::new(ordered, texts.len());
        let mut names: Vec<(Dot, Dot)> = Vec::new();
        for (_, ops) in texts {
            for (at, op) in in_order(&runs.of(ops), ops) {
                names.extend(foreign_references(at, &op).into_iter().flatten().map(|named| (at, named)));
            }
        }
        names.lean_sort_unstable();
        let of_run = |run: &Span| {
            let until = |seq| names.partition_point(|(event, _)| *event <= Dot::new(run.replica, seq));
            names[until(run.after)..until(run.to)].iter().copied()
        };
        ordered.iter().flat_map(of_run).all(|(event, named)| saw(event, named))
    };
    if all_seen { Ok(()) } else { Err(HIDDEN_DEPENDENCY) }
}

/// Whether the new events are one run that contains all of `ops`, which then need not be sorted or cut.
fn is_one_run(ordered: &[Span], ops: &[(Dot, Op<'_>)]) -> bool {
    let ([run], Some((first, _)), Some((last, _))) = (ordered, ops.first(), ops.last()) else { return false };
    first.replica == run.replica && last.replica == run.replica && first.seq > run.after
}

/// The characters of other replicas that an operation refers to; `at` is its first event. The last character
/// of a deleted range stands for the whole range.
#[inline]
fn foreign_references(at: Dot, op: &Op<'_>) -> [Option<Dot>; 2] {
    let [first, second] = match *op {
        Op::Insert { left, right, .. } => [left, right],
        Op::Delete { .. } => [op.targets().map(|span| Dot::new(span.replica, span.to)), None],
    };
    let is_foreign = |named: &Dot| named.replica != at.replica;
    [first.filter(is_foreign), second.filter(is_foreign)]
}

impl Doc {
    /// [`verify`](Replicated::verify): decodes and checks the history in a snapshot, which applying it leaves packed.
    pub(crate) fn verify_snapshot(&self, delta: &Delta) -> Result<(), ApplyError> {
        if !is_snapshot(delta) || delta.is_known_to(self.version()) {
            return Ok(());
        }
        let snapshot = Doc::decode_snapshot(delta)?;
        let (start, ordered, parents) = snapshot.graph.replay().ok_or(UNREADABLE_HISTORY)?;
        if !snapshot.texts.iter().all(|(_, text)| text.has_readable_history()) {
            return Err(UNREADABLE_HISTORY);
        }
        let texts = snapshot.texts.iter().map(|(path, text)| (path.clone(), text.all_ops().collect()));
        let texts: Vec<(Path, Ops<'_>)> = texts.collect();
        check(&start, &mut Ancestry::default(), &ordered, &parents, &texts)
    }
}
