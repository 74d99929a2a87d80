//! Applying the files and deltas of a `Doc`, and the deltas of a typed document.

use crdt::codec::DecodeError;
use crdt::doc::AnyDoc;
use crdt::sync::{Authors, Document, MAX_TRANSFER};
use crdt::{ApplyError, Delta, Doc, ReplicaId, Replicated, Span};

use super::{NativeError, Rules};

/// The first bytes of what `Doc::save` and `Doc::save_since` write.
const FILE_MAGIC: &[u8] = b"CRDT";
const INCREMENTAL_MAGIC: &[u8] = b"CRDP";
/// The [weight](Document::weight) that a delta of any size may have, as on a link. It stops decompression bombs.
const FREE_WEIGHT: usize = MAX_TRANSFER / 8;

pub(super) fn apply(doc: &mut AnyDoc, update: &[u8], rules: &Rules) -> Result<(), NativeError> {
    let kind = doc.kind();
    let refused = |error| NativeError::new(kind, error);
    let mut delta = read(doc, update).map_err(refused)?;
    let unseen = |span: &Span| Span { after: span.after.max(doc.version().get(span.replica)), ..*span };
    let new: Vec<Span> = delta.spans.iter().map(unseen).filter(|span| span.after < span.to).collect();
    let Some(authors) = doc.authors_mut().filter(|_| !new.is_empty()) else { return Ok(()) };
    let attributed = rules.admit(authors, &new)?;
    if !rules.may_relay() {
        let screened = doc.screen(&delta, rules.subject().map(|subject| &**subject));
        delta = screened.map_err(NativeError::Conflict)?.unwrap_or(delta);
    }
    doc.verify(&delta).and_then(|()| doc.apply_until(&delta, rules.latest_ms())).map_err(refused)?;
    for (events, attribution) in attributed {
        doc.authors_mut().into_iter().for_each(|authors| authors.attribute(events, &attribution));
    }
    Ok(())
}

/// The update as one delta. For a `Doc`, it repeats no event that the document has, unless it is a snapshot.
fn read(doc: &AnyDoc, update: &[u8]) -> Result<Delta, ApplyError> {
    let Some(here) = doc.as_doc() else { return screen_delta(doc, Delta::from_bytes(update)?) };
    let deltas = if update.starts_with(FILE_MAGIC) {
        return screen_delta(doc, Doc::load(update, ReplicaId::MIN)?.delta_since(here.version()));
    } else if update.is_empty() || update.starts_with(INCREMENTAL_MAGIC) {
        Doc::read_incremental(update)?
    } else {
        vec![Delta::from_bytes(update)?]
    };
    let new = deltas.into_iter().filter(|delta| !delta.is_known_to(here.version()));
    let mut deltas = new.map(|delta| screen_delta(doc, delta)).collect::<Result<Vec<_>, _>>()?;
    let repeats =
        |delta: &Delta| delta.spans.iter().any(|span| span.after < here.version().get(span.replica));
    if deltas.len() <= 1 && !deltas.iter().any(repeats) {
        return Ok(deltas.pop().unwrap_or_default());
    }
    // On a copy, a later delta can fail without harm, and repeated events cannot change those of the document.
    let mut copy = here.fork(ReplicaId::MIN);
    for delta in &deltas {
        copy.verify(delta)?;
        copy.apply(delta)?;
    }
    Ok(copy.delta_since(here.version()))
}

/// Refuses a delta that would decompress to too much, and removes what it claims about its authors.
fn screen_delta(doc: &AnyDoc, delta: Delta) -> Result<Delta, ApplyError> {
    if doc.weight(&delta) > delta.body.len().max(FREE_WEIGHT) {
        return Err(DecodeError::Limit { at: 0, what: "decompressed bytes for a delta of this size" }.into());
    }
    Ok(Authors::remove_from(delta)?)
}
