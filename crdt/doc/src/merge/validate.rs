//! Validates a delta against a document before anything is joined, so that the join cannot fail halfway.

use std::cell::{Cell, OnceCell};

use crdt_core::context::DotRanges;
use crdt_core::{ApplyError, Delta, Dot, ReplicaId, Span};

use super::run_index::RunIndex;
use crate::encoding::delta::{Body, deletes, in_order};
use crate::state::State;
use crate::state::marks::Marks;
use crate::state::nodes::NodeIdx;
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
    /// The nodes of the delta's texts.
    texts: &'a [NodeIdx],
}

impl<'a, 'b> Validator<'a, 'b> {
    pub(super) fn new(
        state: &'a State,
        delta: &'a Delta,
        ordered: &'a [Span],
        body: &'a Body<'b>,
        texts: &'a [NodeIdx],
    ) -> Self {
        Validator { state, delta, ordered, body, texts }
    }

    /// Checks that the delta fits the state, so that applying it cannot fail halfway. `marks` are those in the delta.
    #[inline]
    pub(super) fn check(&self, marks: &[(Path, &Marks)]) -> Result<(), ApplyError> {
        if !self.body.is_text_only() {
            self.check_containers(marks)?;
        }
        // A single operation in one piece is applied before anything else, and checks itself.
        let is_written = |text: &NodeIdx| self.state.nodes().text(*text).is_written();
        if self.texts.is_empty()
            || self.body.has_one_op() && self.ordered.len() == 1 && self.texts.iter().all(is_written)
        {
            return Ok(());
        }
        self.check_texts()
    }

    /// The error to report for a delta that has passed [`check`](Self::check) and failed a later test. An unknown
    /// character is the more telling cause.
    #[cold]
    pub(super) fn cause_of(&self, error: ApplyError) -> ApplyError {
        if self.body.is_text_only() { error } else { self.check_texts().err().unwrap_or(error) }
    }

    fn check_texts(&self) -> Result<(), ApplyError> {
        let Validator { state, delta, ordered, body, texts } = *self;
        // For events that are here already, an operation no longer says what it was, so its new part is checked on
        // its own.
        let is_new = |span: &Span| state.version().get(span.replica) <= span.after;
        let runs = RunIndex::new(ordered, body.texts.len());
        for (node, (_, ops)) in texts.iter().zip(&body.texts) {
            let text = Some(state.nodes().text(*node)).filter(|text| text.is_written());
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

    #[inline]
    fn check_containers(&self, marks: &[(Path, &Marks)]) -> Result<(), ApplyError> {
        let Validator { state, delta, ordered, body, .. } = *self;
        let coming = |dot: &Dot| {
            let index = delta.spans.binary_search_by_key(&dot.replica, |span| span.replica).ok();
            index.and_then(|index| delta.spans.get(index)).is_some_and(|span| dot.seq <= span.to)
        };
        let here = |dot: &Dot| coming(dot) || state.version().contains(*dot);
        // The content of an element is written just before its placeholder, and must not arrive without it.
        let mut has_placeholders = true;
        body.state.fragment.for_each_placeholder(|placeholder| has_placeholders &= here(&placeholder));
        if !has_placeholders
            || !body.state.needed.iter().all(here)
            || !marks.is_empty() && !marks.iter().flat_map(|(_, marks)| marks.anchors()).all(|dot| here(&dot))
        {
            return Err(ApplyError::Missing);
        }
        if !marks.is_empty() {
            self.check_anchors(marks)?;
        }
        let removed = body.state.removals.removed();
        if !removed.is_empty() && !removed.iter_ranges().all(|span| here(&Dot::new(span.replica, span.to))) {
            return Err(ApplyError::Refused("a removal refers to an unknown event"));
        }
        // Only new events are checked: the removals of known ones may have been garbage-collected.
        if !body.accounts_for(ordered, state.lazy_removals().recent().map(|log| log.removed())) {
            return Err(ApplyError::Refused("the delta lists events that have no effect"));
        }
        Ok(())
    }

    fn check_anchors(&self, marks: &[(Path, &Marks)]) -> Result<(), ApplyError> {
        let inserted = self.body.inserted();
        for (path, marks) in marks {
            let text = self.state.texts().get(path);
            let coming = inserted.binary_search_by(|(at, _)| (*at).cmp(path)).ok().map(|at| &inserted[at].1);
            // Only new marks are checked: a known one may have been removed, and its anchors dropped.
            let new = marks.iter().filter(|(dot, _)| !self.state.version().contains(*dot));
            if !new.flat_map(|(_, mark)| mark.anchors()).all(|dot| Text::has(text, dot, coming)) {
                return Err(ApplyError::Refused("a mark is anchored to an unknown character"));
            }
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
