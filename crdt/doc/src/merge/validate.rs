//! Validates a delta against a document before anything is joined, so that the join cannot fail halfway.

use std::cell::{Cell, OnceCell};

use crdt_core::context::DotRanges;
use crdt_core::{ApplyError, Delta, Dot, ReplicaId, Span};

use super::run_index::RunIndex;
use crate::encoding::delta::{Body, deletes, in_order};
use crate::state::State;
use crate::state::marks::Marks;
use crate::state::path::Path;
use crate::text::{Op, Text};

pub(super) const UNKNOWN_ANCHOR: ApplyError =
    ApplyError::Refused("a text edit refers to an unknown character");

/// Checks that these events can have come from another replica. Unknown events under the local id cannot.
#[inline]
pub(crate) fn validate_spans(state: &State, spans: &[Span]) -> Result<(), ApplyError> {
    validate_authors(spans)?;
    if spans
        .iter()
        .any(|span| span.replica == state.author() && span.to > state.version().get(state.author()))
    {
        return Err(ApplyError::Refused(
            "the delta has events under this replica's id that it did not write",
        ));
    }
    Ok(())
}

/// Checks that the spans are not empty, are in range, and have valid authors.
#[inline]
pub(crate) fn validate_authors(spans: &[Span]) -> Result<(), ApplyError> {
    if spans.iter().any(|span| span.after >= span.to || span.to > Dot::MAX_SEQ) {
        return Err(ApplyError::Refused("a span of events is empty or exceeds the maximum sequence number"));
    }
    if spans.iter().any(|span| span.replica == ReplicaId::MIN) {
        return Err(ApplyError::Refused("the nil replica id cannot be the author of events"));
    }
    Ok(())
}

/// A decoded delta, with the state that it is about to be joined into.
#[derive(Debug)]
pub(super) struct Validator<'a, 'b> {
    state: &'a State,
    delta: &'a Delta,
    /// The new events, as runs in causal order.
    ordered: &'a [Span],
    body: &'a Body<'b>,
}

impl<'a, 'b> Validator<'a, 'b> {
    pub(super) fn new(state: &'a State, delta: &'a Delta, ordered: &'a [Span], body: &'a Body<'b>) -> Self {
        Validator { state, delta, ordered, body }
    }

    /// Checks that the delta fits the state, so that applying it cannot fail. `marks` are those in the delta.
    pub(super) fn check(&self, marks: &[(Path, &Marks)]) -> Result<(), ApplyError> {
        let Validator { state, delta, ordered, body } = *self;
        if !body.is_text_only() {
            self.check_containers(marks)?;
        }
        // For events that are here already, an operation no longer says what it was, so its new part is checked on
        // its own.
        let is_new = |span: &Span| state.version().get(span.replica) <= span.after;
        let runs = RunIndex::new(ordered, body.texts.len());
        for (path, ops) in &body.texts {
            // A single operation in one piece, such as a keystroke, is checked when it is applied.
            if body.is_one_op() && ordered.len() == 1 && state.texts().contains(path) {
                break;
            }
            let text = state.texts().get(path);
            // Many operations may delete the same characters, so look them up only once.
            let gone = deletes(ops, state.version());
            if !gone.iter_ranges().all(|span| Text::has_all(text, span, &DotRanges::new())) {
                return Err(UNKNOWN_ANCHOR);
            }
            if delta.spans.iter().all(is_new) && references_are_known(ops, text, &gone) {
                continue;
            }
            let mut come = gone;
            in_order(&runs.of(ops), ops).try_for_each(|(at, op)| {
                let is_known = op.all_references(|span| Text::has_all(text, span, &come));
                if let Some(span) = op.inserted(at) {
                    come.insert_span(span);
                }
                is_known.then_some(()).ok_or(UNKNOWN_ANCHOR)
            })?;
        }
        Ok(())
    }

    fn check_containers(&self, marks: &[(Path, &Marks)]) -> Result<(), ApplyError> {
        let Validator { state, delta, ordered, body } = *self;
        let coming = |dot: &Dot| delta.spans.iter().any(|s| s.replica == dot.replica && dot.seq <= s.to);
        let here = |dot: &Dot| state.version().contains(*dot) || coming(dot);
        // The content of an element is written just before its placeholder, and must not arrive without it.
        if !body.state.needed.iter().all(here)
            || !body.state.placeholders().iter().all(here)
            || !marks.iter().flat_map(|(_, marks)| marks.anchors()).all(|dot| here(&dot))
        {
            return Err(ApplyError::Missing);
        }
        let coming = body.inserted();
        let come =
            |path: &Path| coming.binary_search_by(|(at, _)| (*at).cmp(path)).ok().map(|i| &coming[i].1);
        // Only new marks are checked: a known one may have been removed, and its anchors dropped.
        let is_placed = |path: &Path, marks: &Marks| {
            let new = marks.iter().filter(|(dot, _)| !state.version().contains(*dot));
            new.flat_map(|(_, mark)| mark.anchors())
                .all(|dot| Text::has(state.texts().get(path), dot, come(path)))
        };
        if !marks.iter().all(|(path, marks)| is_placed(path, marks)) {
            return Err(ApplyError::Refused("a mark is anchored to an unknown character"));
        }
        let known = delta.spans.iter().fold(state.version().clone(), |mut version, span| {
            version.advance(span.replica, span.to);
            version
        });
        if !body.state.removals.removed().within(&known) {
            return Err(ApplyError::Refused("a removal refers to an unknown event"));
        }
        // Only new events are checked: the removals of known ones may have been garbage-collected.
        let none = DotRanges::new();
        if !body.accounts_for(ordered, state.lazy_removals().recent().map_or(&none, |log| log.removed())) {
            return Err(ApplyError::Refused("the delta lists events that have no effect"));
        }
        Ok(())
    }
}

/// Whether each operation refers only to existing characters or to its author's earlier insertions. This is
/// the usual case, and can be checked without sorting the operations. The characters in `gone` are known to
/// exist.
fn references_are_known(ops: &[(Dot, Op<'_>)], text: Option<&Text>, gone: &DotRanges) -> bool {
    let (own, named_last) = (OnceCell::new(), Cell::new(None));
    (0..).zip(ops).all(|(i, (at, op)): (usize, _)| {
        let before = i.checked_sub(1).and_then(|before| ops.get(before));
        let just_written = before.filter(|(before, _)| before.replica == at.replica);
        let just_written = just_written.and_then(|(at, op)| op.inserted(*at));
        op.all_references(|span| {
            // Typing backwards names the same neighbours, and the characters typed last, again and again.
            if just_written.is_some_and(|written| written.includes(&span)) || named_last.get() == Some(span) {
                return true;
            }
            if span.replica == at.replica {
                let own = own.get_or_init(|| Body::characters(ops).united(gone.clone()));
                return span.to < at.seq && Text::has_all(text, span, own);
            }
            let is_here = Text::has_all(text, span, gone);
            named_last.set(is_here.then_some(span));
            is_here
        })
    })
}
