//! Checks that text edits refer only to characters that their author had seen.
//!
//! A file stores operations in a causal order. An edit that refers to a character without depending on it
//! could be stored before that character, and the history of the text could then not be loaded.

use crdt_core::internal::sort::LeanSort;
use crdt_core::{ApplyError, Delta, Dot, Span, VersionVector};

use super::run_index::RunIndex;
use crate::encoding::delta::{in_order, is_one_run};
use crate::encoding::snapshot::{decode_snapshot, is_snapshot};
use crate::graph::{Ancestry, EventGraph, Parents};
use crate::state::State;
use crate::state::path::Path;
use crate::text::{Op, Ops};

const HIDDEN_DEPENDENCY: ApplyError =
    ApplyError::Refused("a text edit refers to a character that its author claims not to have seen");
const UNREADABLE_HISTORY: ApplyError = ApplyError::Refused("the history in the snapshot cannot be decoded");

/// Checks the operations of the `ordered` runs of new events, whose parents are `parents`. If there are several
/// runs, validation must have found each character that they refer to in the document or earlier in the runs.
#[inline]
pub(super) fn check(
    graph: &EventGraph,
    ancestry: &mut Ancestry,
    ordered: &[Span],
    parents: &Parents,
    texts: &[(Path, Ops<'_>)],
) -> Result<(), ApplyError> {
    // The usual case: nothing was written concurrently.
    if let [run] = ordered
        && graph.is_seen_by(run, parents)
    {
        ancestry.note(run, parents);
        return Ok(());
    }
    // An author who had seen all earlier events had seen those characters. Finding that out costs a pass over the heads.
    let is_long = ordered.len() > graph.heads().len().max(1) && !texts.is_empty();
    let concurrent = is_long.then(|| graph.concurrent_runs(ordered, parents));
    check_runs(graph, ancestry, ordered, concurrent.as_deref().unwrap_or(ordered), parents, texts)
}

/// Checks the operations of the `doubtful` runs among the `ordered` ones.
fn check_runs(
    graph: &EventGraph,
    ancestry: &mut Ancestry,
    ordered: &[Span],
    doubtful: &[Span],
    parents: &Parents,
    texts: &[(Path, Ops<'_>)],
) -> Result<(), ApplyError> {
    let (mut unnoted, mut noted) = (ordered.iter(), None::<&Span>);
    let mut saw = |event: Dot, named: Dot| {
        while noted.is_none_or(|run| run.replica != event.replica || run.to < event.seq)
            && let Some(run) = unnoted.next()
        {
            ancestry.note(noted.insert(run), parents);
        }
        ancestry.saw(graph, parents, event, named)
    };
    let all_seen = if let [(_, ops)] = texts {
        let mut saw_names = |at: Dot, op: &Op<'_>| {
            let [first, second] = foreign_references(at, op);
            first.is_none_or(|named| saw(at, named)) && second.is_none_or(|named| saw(at, named))
        };
        if is_one_run(ordered, ops) {
            ops.iter().all(|(at, op)| saw_names(*at, op))
        } else {
            in_order(doubtful, ops).all(|(at, op)| saw_names(at, &op))
        }
    } else {
        let runs = RunIndex::new(doubtful, texts.len());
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
        doubtful.iter().flat_map(of_run).all(|(event, named)| saw(event, named))
    };
    unnoted.for_each(|run| ancestry.note(run, parents));
    if all_seen { Ok(()) } else { Err(HIDDEN_DEPENDENCY) }
}

/// The characters of other replicas that an operation refers to; `at` is its first event.
#[inline]
fn foreign_references(at: Dot, op: &Op<'_>) -> [Option<Dot>; 2] {
    let [first, second] = op.references();
    let is_foreign = |named: &Dot| named.replica != at.replica;
    [first.filter(is_foreign), second.filter(is_foreign)]
}

/// Decodes and checks the history in a snapshot, which applying it leaves packed. `version` is that of the receiver.
pub(crate) fn verify_snapshot(version: &VersionVector, delta: &Delta) -> Result<(), ApplyError> {
    if !is_snapshot(delta) || delta.is_known_to(version) {
        return Ok(());
    }
    verify_state(&decode_snapshot(delta)?)
}

/// Decodes and checks the history of a state that has just been loaded.
pub(crate) fn verify_state(snapshot: &State) -> Result<(), ApplyError> {
    let (start, ordered, parents) = snapshot.graph().replay().ok_or(UNREADABLE_HISTORY)?;
    if !snapshot.texts().iter().all(|(_, text)| text.has_readable_history()) {
        return Err(UNREADABLE_HISTORY);
    }
    let texts = snapshot.texts().iter().map(|(path, text)| (path, text.all_ops().collect()));
    let texts: Vec<(Path, Ops<'_>)> = texts.collect();
    let ancestry = &mut Ancestry::default();
    match ordered.as_slice() {
        [_] => check(&start, ancestry, &ordered, &parents, &texts),
        // These runs have not been validated.
        all => check_runs(&start, ancestry, all, all, &parents, &texts),
    }
}
