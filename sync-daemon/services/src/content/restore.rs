//! Restoring an old version of a document by new edits.
#[cfg(feature = "gateways")]
mod yjs;

use crdt::doc::AnyDoc;

/// A version could not be restored. The document is unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The version is of another kind than the document, or of a kind that cannot be restored.
    #[error("only a version of the same Doc, automerge or Yjs document can be restored")]
    UnsupportedKind,
    /// The edits could not be made, for this reason.
    #[error("the version cannot be restored: {0}")]
    Failed(String),
}

/// Edits `doc` so that it has the content of `old`, an earlier state of it. `now` is the time in milliseconds.
pub fn restore(doc: &mut AnyDoc, now: u64, old: &AnyDoc) -> Result<(), RestoreError> {
    match (doc, old) {
        (AnyDoc::Doc(doc), AnyDoc::Doc(old)) => {
            let Some(excerpt) = old.excerpt("") else { return Ok(()) };
            let restored = doc.transact(now, |tx| tx.restore("", &excerpt));
            restored.map_err(|error| RestoreError::Failed(error.to_string()))
        }
        #[cfg(feature = "gateways")]
        (AnyDoc::Automerge(doc), AnyDoc::Automerge(old)) => {
            super::automerge::restore(doc, now, old).map_err(|error| RestoreError::Failed(error.to_string()))
        }
        #[cfg(feature = "gateways")]
        (AnyDoc::Yjs(doc), AnyDoc::Yjs(old)) => yjs::restore(doc, old),
        _ => Err(RestoreError::UnsupportedKind),
    }
}
