//! The binary forms that the library of each kind of document reads and writes.
//!
//! | kind | [`encode`] writes | [`apply`] also reads |
//! |---|---|---|
//! | `Doc` | what `Doc::save` writes | the output of `Doc::save_incremental`, and `Delta::to_bytes` |
//! | typed | `Delta::to_bytes` of all its events | any other delta |
//! | Yjs | a version 1 update with the whole document | any other version 1 update |
//! | automerge | a saved document | changes and incremental saves, also one after another |

#[cfg(feature = "gateways")]
mod automerge;
mod doc;
mod rules;
#[cfg(feature = "gateways")]
mod yjs;

use crdt::codec::DecodeError;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind};
use crdt::{ApplyError, ReplicaId, Replicated, VersionVector};
use sync_daemon_store::storage::kind_name;

pub use rules::Doubts;
pub use rules::Rules;

/// The refusal of an update that has other edits than the document under the same event ids.
const REUSED_IDS: ApplyError = ApplyError::Refused(
    "it has different edits under ids that this document already uses, so it comes from another document or from \
     a copy that was edited separately; PUT its JSON instead, or use a new name",
);

/// Why a document could not be encoded, or an update not be applied. The document is unchanged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NativeError {
    /// The document is deleted, or this build does not support its kind.
    #[error("a document of the kind {:?} has no binary form", kind_name(*.0))]
    UnsupportedKind(Kind),
    /// The bytes are not an update for this kind of document, or contain something that no correct writer makes.
    #[error("not a valid {format}: {reason}")]
    Invalid {
        /// What was expected, such as "Yjs update".
        format: &'static str,
        /// What is wrong with the bytes.
        reason: String,
    },
    /// The update exceeds one of the limits on nesting, decompression and the number of writers.
    #[error("the update is over a limit: {0}")]
    OverLimit(&'static str),
    /// The update builds on edits that the document lacks.
    #[error("the update depends on edits that the document lacks; send those first, or the whole document")]
    MissingDependencies,
    /// The update is valid, but cannot be merged with this document.
    #[error("the update cannot be merged: {}", conflict_reason(.0))]
    Conflict(ApplyError),
    /// The update has timestamps that are too far ahead of the daemon's clock.
    #[error("the update has timestamps in the future; check the clock of its writer, or send it again later")]
    ClockSkew,
    /// The update has new edits under an id that belongs to another subject or to a daemon.
    #[error("the update has edits under the id {0}, which belongs to someone else")]
    ForeignAuthor(ReplicaId),
}

impl NativeError {
    /// Classifies the refusal of an update for a document of `kind`.
    fn new(kind: Kind, error: ApplyError) -> Self {
        let invalid = |reason: String| NativeError::Invalid { format: format_name(kind), reason };
        match error {
            error if error == REUSED_IDS => NativeError::Conflict(error),
            ApplyError::Missing => NativeError::MissingDependencies,
            ApplyError::Early(_) => NativeError::ClockSkew,
            ApplyError::Invalid(DecodeError::Limit { what, .. }) if !is_truncation(what) => {
                NativeError::OverLimit(what)
            }
            ApplyError::Invalid(error) => invalid(error.to_string()),
            ApplyError::Refused(reason) => invalid(reason.to_owned()),
            ApplyError::Engine(reason) => invalid(reason),
            error => NativeError::Conflict(error),
        }
    }
}

fn conflict_reason(error: &ApplyError) -> String {
    if let ApplyError::Refused(reason) = error { (*reason).to_owned() } else { error.to_string() }
}

/// Whether a decoder's limit is only the end of its input, which truncated bytes and those of another format run into.
fn is_truncation(limit: &str) -> bool {
    limit.ends_with("exceeds the remaining input") || limit.ends_with("longer than its chunk")
}

fn format_name(kind: Kind) -> &'static str {
    match kind {
        Kind::YJS => "Yjs update",
        Kind::AUTOMERGE => "automerge document or change",
        Kind::TYPED => "delta of a typed document",
        _ => "Doc file or delta",
    }
}

/// The kind that a new document with this name gets: the one that the gateways open under it, and otherwise `Doc`.
pub fn kind_for(name: &DocId) -> Kind {
    match name.as_str() {
        name if name.starts_with("yjs/") => Kind::YJS,
        name if name.starts_with("automerge:") => Kind::AUTOMERGE,
        _ => Kind::DOC,
    }
}

/// The whole document in the form that its library loads, without the records of its authors. It has only the length
/// of deleted content, unless it is a `Doc` that keeps its history, or a Yjs document and `keep_deleted` is set.
#[cfg_attr(not(feature = "gateways"), allow(unused_variables))]
pub fn encode(doc: &mut AnyDoc, keep_deleted: bool) -> Result<Vec<u8>, NativeError> {
    match doc {
        AnyDoc::Doc(doc) => Ok(doc.save_concealed()),
        AnyDoc::Typed(doc) => Ok(doc.delta_since(&VersionVector::new()).to_bytes()),
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => Ok(doc.export(keep_deleted)),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => Ok(doc.save().unwrap_or_else(|_| doc.save_changes())),
        other => Err(NativeError::UnsupportedKind(other.kind())),
    }
}

/// Loads a whole document, such as the output of [`encode`]. It writes under a new id.
pub fn decode(kind: Kind, bytes: &[u8]) -> Result<AnyDoc, NativeError> {
    let author = sync_daemon_store::platform::new_identity();
    let mut doc = AnyDoc::create(kind, author).ok_or(NativeError::UnsupportedKind(kind))?;
    match &mut doc {
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => yjs::load(doc, bytes)?,
        doc => apply(doc, bytes, &Rules::trusted())?,
    }
    Ok(doc)
}

/// Applies all of an update or none of it, and attributes its new events. Applying it again changes nothing.
pub fn apply(doc: &mut AnyDoc, update: &[u8], rules: &Rules) -> Result<(), NativeError> {
    match doc {
        AnyDoc::Doc(_) | AnyDoc::Typed(_) => doc::apply(doc, update, rules),
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => yjs::apply(doc, update, rules),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => automerge::apply(doc, update, rules),
        other => Err(NativeError::UnsupportedKind(other.kind())),
    }
}

/// Whether an update can take long to apply even if it is small, because it is a whole file or is compressed.
pub fn may_be_slow(update: &[u8]) -> bool {
    #[cfg(feature = "gateways")]
    if automerge::has_compressed_chunk(update) == Ok(true) {
        return true;
    }
    doc::may_be_slow(update)
}

/// A short version that another replica covers only if it has `update`, which `doc` has already.
#[cfg_attr(not(feature = "gateways"), allow(unused_variables))]
pub fn version_with(doc: &mut AnyDoc, update: &[u8]) -> VersionVector {
    match doc {
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => doc.version_with(update).unwrap_or_else(|_| doc.version().clone()),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => doc.heads(),
        doc => doc.version_with_heads(&VersionVector::new()).heads(),
    }
}

#[cfg(test)]
mod tests {
    use crdt::Doc;

    use super::*;

    #[test]
    fn files_and_long_deltas_of_a_doc_may_be_slow() {
        for (length, is_slow) in [(1, false), (50_000, true)] {
            let (mut doc, nothing) = (Doc::new(ReplicaId::from_u128(1)), VersionVector::new());
            doc.transact(0, |tx| tx.text("t").insert(0, &"a".repeat(length)));
            assert!(may_be_slow(&doc.save()));
            assert_eq!(may_be_slow(&doc.save_incremental(&nothing)), is_slow);
            assert_eq!(may_be_slow(&doc.delta_since(&nothing).to_bytes()), is_slow);
        }
    }

    #[cfg(feature = "gateways")]
    #[test]
    fn a_saved_automerge_document_may_be_slow_wherever_it_is_in_the_update() {
        use ::automerge::transaction::Transactable;

        let mut doc = ::automerge::AutoCommit::new();
        assert!(doc.put(::automerge::ROOT, "n", 1).is_ok());
        let (change, file) = (doc.save_after(&[]), doc.save());
        assert!(!may_be_slow(&change));
        assert!(may_be_slow(&[change, file].concat()));
    }
}
