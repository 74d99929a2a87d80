//! Reading a document as JSON, and editing it with a JSON value or patch.
//!
//! An edit is first applied to a draft, which reads only the parts of the document that the edit names. Every
//! check happens there, so a refused edit has written nothing. The draft then becomes ordinary edits.
//!
//! | file | contents |
//! |---|---|
//! | `parse.rs` | JSON text, and the checks of a new value |
//! | `mistakes.rs`, `nesting.rs` | JSON that its writer cannot have meant |
//! | `patch.rs` | what PUT, a merge patch and a JSON patch do to a draft |
//! | `initial.rs` | initial content, which needs no draft |
//! | `pieces.rs` | a large PUT, which is never parsed as a whole |
//! | `draft.rs`, `commit.rs` | the draft, and how it is written |
//! | `rich.rs` | the formatted texts in a new value |
//! | `offline.rs`, `three_way.rs` | an edit of an earlier version, and what of it can be merged |
//! | `convert.rs` | JSON to a document's values and back |
//! | `options.rs` | which new values become texts, counters and sets, and the keys of lists |
//! | `target.rs`, `automerge.rs` | the edits of a `Doc` and of an automerge document |
//! | `yjs.rs` | the edits of a Yjs document, which are made from its whole rich view |

#[cfg(feature = "gateways")]
mod automerge;
mod commit;
mod convert;
mod draft;
mod error;
mod initial;
mod mistakes;
mod nesting;
mod offline;
mod options;
mod parse;
mod patch;
mod pieces;
mod rich;
mod target;
mod three_way;
#[cfg(feature = "gateways")]
mod yjs;

use crdt::Replicated;
use crdt::doc::{AnyDoc, Value};
use json_patch::PatchOperation;
use serde_json::Value as Json;

use super::deep::on_large_stack;
pub use convert::to_json as from_value;
pub(crate) use convert::to_value;
pub use error::{JsonError, JsonErrorKind};
#[doc(hidden)]
pub use offline::write_on;
pub use options::JsonOptions;
use pieces::LongObject;
#[cfg(feature = "gateways")]
pub(super) use rich::Run;
use target::{InView, Target};
#[doc(hidden)]
pub use three_way::Conflict;

/// Decides whether an edit may copy JSON text of this length.
type Admit<'a> = &'a mut dyn FnMut(usize) -> bool;

/// A change to a document, given as JSON.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum JsonEdit {
    /// The new content.
    Put(Json),
    /// A merge patch (RFC 7386).
    MergePatch(Json),
    /// A JSON patch (RFC 6902).
    JsonPatch(json_patch::Patch),
    /// The [initial content](crdt::Doc::initialize) of a `Doc`.
    Initial(Json),
    /// The new content, which is parsed while it is written.
    #[doc(hidden)]
    LongPut(LongObject),
}

impl JsonEdit {
    /// Parses the new content of a document. The text may start with a byte order mark.
    ///
    /// # Errors
    /// The text is not JSON, is nested too deeply, or has an integer that would be rounded.
    pub fn parse_put(text: &[u8]) -> Result<Self, JsonError> {
        parse::json(text).map(JsonEdit::Put)
    }

    /// Like [`parse_put`](Self::parse_put), but keeps a long text as it is, so that writing it takes far less memory.
    /// Some of its errors are then left to [`write()`].
    #[doc(hidden)]
    pub fn parse_put_lazily(text: &[u8]) -> Result<Self, JsonError> {
        LongObject::new(text).map_or_else(|| Self::parse_put(text), |object| Ok(JsonEdit::LongPut(object)))
    }

    /// Parses the initial content of a document.
    ///
    /// # Errors
    /// Those of [`parse_put`](Self::parse_put).
    pub fn parse_initial(text: &[u8]) -> Result<Self, JsonError> {
        parse::json(text).map(JsonEdit::Initial)
    }

    /// Parses a merge patch.
    ///
    /// # Errors
    /// Those of [`parse_put`](Self::parse_put).
    pub fn parse_merge_patch(text: &[u8]) -> Result<Self, JsonError> {
        parse::json(text).map(JsonEdit::MergePatch)
    }

    /// Parses a JSON patch.
    ///
    /// # Errors
    /// Those of [`parse_put`](Self::parse_put), and JSON that is not an array of operations or has too many.
    pub fn parse_json_patch(text: &[u8]) -> Result<Self, JsonError> {
        parse::operations(parse::json(text)?).map(JsonEdit::JsonPatch)
    }

    /// Whether the edit is a JSON patch with `test` operations.
    pub fn has_tests(&self) -> bool {
        let is_test = |operation| matches!(operation, &PatchOperation::Test(_));
        matches!(self, JsonEdit::JsonPatch(operations) if operations.iter().any(is_test))
    }

    /// Whether the edit may copy values, and so write much more than its own size.
    pub fn may_copy(&self) -> bool {
        let copies = |operation| matches!(operation, &PatchOperation::Copy(_) | &PatchOperation::Move(_));
        matches!(self, JsonEdit::JsonPatch(operations) if operations.iter().any(copies))
    }
}

/// The content of a document, as `GET /v1/doc/NAME` shows it. It is null for a deleted or typed document.
pub fn read(doc: &AnyDoc) -> Json {
    convert::to_json(doc.value())
}

/// Applies an edit, all of it or nothing. `now` is the time in milliseconds.
///
/// # Errors
/// See [`JsonErrorKind`]. The document is unchanged.
pub fn write(doc: &mut AnyDoc, now: u64, edit: &JsonEdit, options: &JsonOptions) -> Result<(), JsonError> {
    write_if(doc, now, edit, options, &mut |_| true)
}

/// The typed view of a document. Only a Yjs document has labels in it. This takes a [large stack](on_large_stack).
#[doc(hidden)]
pub fn typed_value(doc: &AnyDoc) -> Value {
    match doc {
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => doc.typed_value(),
        _ => doc.rich_value(),
    }
}

/// Like [`write()`], but writes nothing unless `admit` accepts the length of the JSON text that the edit copies.
pub fn write_if(
    doc: &mut AnyDoc,
    now: u64,
    edit: &JsonEdit,
    options: &JsonOptions,
    admit: &mut dyn FnMut(usize) -> bool,
) -> Result<(), JsonError> {
    options.check()?;
    #[cfg(feature = "gateways")]
    if let (AnyDoc::Yjs(_) | AnyDoc::Automerge(_), Some(name)) = (&*doc, options.only_for_docs()) {
        return Err(target::invalid(format!("`{name}` applies only to a Doc")));
    }
    let is_new = doc.version().is_empty();
    let mut apply = |target: &mut dyn Target| {
        let is_written = matches!(edit, JsonEdit::LongPut(object) if object.put(target, options)?);
        if !is_written {
            let (draft, copied) = patch::draft(&InView::new(target, options), edit, options)?;
            if !admit(copied) {
                return Ok(());
            }
            commit::commit(&draft, target, options)?;
        }
        if let (Some(cutoff), Some(mover)) = (options.trash_cutoff(now), target.mover()) {
            mover.empty_trash(cutoff);
        }
        if is_new && !matches!(edit, JsonEdit::JsonPatch(_)) {
            target.create_if_empty();
        }
        Ok(())
    };
    let unsupported = |reason| Err(JsonError::new(JsonErrorKind::UnsupportedKind, reason));
    let result = match (&mut *doc, edit) {
        (AnyDoc::Deleted(_), _) => unsupported("the document was deleted"),
        (AnyDoc::Doc(doc), JsonEdit::Initial(json)) => initial::write(doc, json, options),
        (_, JsonEdit::Initial(_)) => unsupported(
            "only a Doc takes initial content; create other documents at /v1/doc/NAME with `If-None-Match: *`",
        ),
        #[cfg(feature = "gateways")]
        (AnyDoc::Yjs(doc), _) => yjs::write(doc, edit, options, admit),
        (AnyDoc::Doc(doc), _) => doc.transact(now, |tx| apply(&mut target::DocTarget::new(tx, options))),
        #[cfg(feature = "gateways")]
        (AnyDoc::Automerge(doc), _) => super::automerge::transact(doc, now, |doc| {
            apply(&mut automerge::AutomergeTarget::new(doc, now, options))
        }),
        _ => unsupported("a typed document cannot be edited as JSON; use the commands add and rm, or an app"),
    };
    let views: [fn(&AnyDoc) -> Value; 3] = [AnyDoc::value, AnyDoc::rich_value, typed_value];
    let shows = |json: &Json| views.iter().any(|view| convert::to_json(view(doc)) == *json);
    let is_put_back = || match edit {
        JsonEdit::Put(json) => shows(json),
        JsonEdit::LongPut(object) => parse::json(object.text()).is_ok_and(|json| shows(&json)),
        _ => false,
    };
    match result {
        // Clients can nest a document more deeply, or make it larger, than JSON may. What was read can always be put back.
        Err(error)
            if matches!(error.kind(), JsonErrorKind::TooDeep | JsonErrorKind::TooLarge)
                && on_large_stack(is_put_back) == Ok(true) =>
        {
            Ok(())
        }
        result => result,
    }
}
