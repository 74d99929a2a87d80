//! Applying saved automerge documents and changes.

use crdt::Replicated;
use crdt::automerge::AutomergeDoc;
use crdt::sync::Kind;

use super::{NativeError, Rules};

pub(super) fn apply(doc: &mut AutomergeDoc, update: &[u8], rules: &Rules) -> Result<(), NativeError> {
    let refused = |error| NativeError::new(Kind::AUTOMERGE, error);
    let delta = doc.new_changes(update).map_err(refused)?;
    let attributed = rules.admit(doc.authors_mut(), &delta.spans)?;
    doc.apply(&delta).map_err(refused)?;
    for (events, attribution) in attributed {
        doc.authors_mut().attribute(events, &attribution);
    }
    Ok(())
}
