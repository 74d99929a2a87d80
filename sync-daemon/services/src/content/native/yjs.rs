//! Applying Yjs updates.

use crdt::codec::{DecodeError, Reader};
use crdt::sync::Kind;
use crdt::yjs::YjsDoc;
use crdt::{ApplyError, Replicated};
use sync_daemon_engine::authors::attribute_yjs_update;

use super::{NativeError, Rules, format_name};

/// How many length-prefixed columns follow the first byte of a version 2 update.
const V2_COLUMNS: usize = 9;

pub(super) fn apply(doc: &mut YjsDoc, update: &[u8], rules: &Rules) -> Result<(), NativeError> {
    let new = doc.new_events(update).map_err(|error| explain(update, error))?;
    let (attributed, before) = (rules.admit(doc.authors_mut(), &new)?, doc.version().clone());
    if !doc.take_whole_or_export(update).map_err(|error| explain(update, error))? {
        return Err(NativeError::MissingDependencies);
    }
    attribute_yjs_update(doc, &before, attributed, rules.subject());
    Ok(())
}

/// Fills an empty document. Unlike [`apply`], this accepts items whose neighbours are missing from any source: a
/// client may have left such items in a stored document, and Yjs ignores them until the neighbours arrive.
pub(super) fn load(doc: &mut YjsDoc, update: &[u8]) -> Result<(), NativeError> {
    let is_whole = doc.take(update).map_err(|error| explain(update, error))?;
    if is_whole { Ok(()) } else { Err(NativeError::MissingDependencies) }
}

fn explain(update: &[u8], error: ApplyError) -> NativeError {
    let reason = match error {
        ApplyError::Invalid(_) if update.is_empty() => "it has no bytes",
        ApplyError::Invalid(_) if has_v2_layout(update) == Ok(true) => {
            "it has the version 2 encoding; convert it with Y.convertUpdateFormatV2ToV1"
        }
        ApplyError::Refused(limit) => return NativeError::OverLimit(limit),
        error => return NativeError::new(Kind::YJS, error),
    };
    NativeError::Invalid { format: format_name(Kind::YJS), reason: reason.to_owned() }
}

/// Whether the bytes are laid out like the output of `Y.encodeStateAsUpdateV2`: a zero, the columns, and the rest.
fn has_v2_layout(update: &[u8]) -> Result<bool, DecodeError> {
    let mut r = Reader::new(update, &[]);
    let flags = r.u8()?;
    (0..V2_COLUMNS).try_for_each(|_| r.bytes().map(drop))?;
    Ok(flags == 0 && r.remaining() > 0)
}
