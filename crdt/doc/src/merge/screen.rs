//! Keeps the delta of an untrusted client from changing events that a document already has.
//!
//! Whose new events a delta may have is decided by its spans. But a delta can also repeat known events with
//! other effects, a snapshot can replace the whole document, and a kept history can tell another past.

use crdt_core::authors::Authors;
use crdt_core::codec::Reader;
use crdt_core::{ApplyError, Delta, Span, VersionVector};

use crate::encoding::delta::{SHALLOW, Source};
use crate::encoding::file::read_forgotten;
use crate::encoding::history::{attach, split};
use crate::encoding::snapshot::is_snapshot;
use crate::encoding::stored::is_stored;

/// Screens a delta from `subject` for a document at `version`. Returns the delta to apply instead, if any. What is
/// malformed passes, and is refused when it is applied.
pub(crate) fn screen(
    version: &VersionVector,
    authors: &Authors,
    delta: &Delta,
    subject: Option<&str>,
) -> Result<Option<Delta>, ApplyError> {
    let repeats = |spans: &[Span]| spans.iter().any(|span| span.after < version.get(span.replica));
    let Some((events, history)) = split(delta).ok().filter(|_| !version.is_empty() && !is_stored(delta))
    else {
        return Ok(None);
    };
    // Only the new events are taken out of a snapshot, unless it replaces the document.
    if !is_snapshot(&events) && repeats(&events.spans) {
        return Err(ApplyError::Missing);
    }
    if replaces(version, &events) && authors.owned_by_other(subject).is_some() {
        return Err(ApplyError::Refused(
            "a snapshot with garbage-collected history would replace the edits of other subjects",
        ));
    }
    let Ok(steps) = history.steps(delta, Source::Peer) else { return Ok(None) };
    // A step without new events is ignored anyway.
    let mut is_suspect = false;
    steps.for_each(|step| is_suspect |= repeats(&step.delta.spans) && !step.delta.is_known_to(version));
    if !is_suspect {
        return Ok(None);
    }
    let mut kept = Vec::new();
    steps.for_each(|step| kept.extend((!repeats(&step.delta.spans)).then(|| step.clone())));
    Ok(Some(attach(&events, kept.into_iter())))
}

/// Whether a delta is a snapshot that has garbage-collected events which `version` lacks.
fn replaces(version: &VersionVector, delta: &Delta) -> bool {
    let mut r = Reader::new(&delta.body, &[]);
    let is_shallow = is_snapshot(delta) && r.u8().is_ok_and(|flags| flags & SHALLOW != 0);
    let is_ahead =
        |span: &Span| read_forgotten(&mut r, span).is_ok_and(|last| last > version.get(span.replica));
    is_shallow && delta.spans.iter().any(is_ahead)
}
