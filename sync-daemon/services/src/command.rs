//! [`Command`]: what `put`, `rm`, `add` and `edit` do to a document.
//!
//! A daemon runs a command for the program under its own replica id (`api/command.rs`), so that the document
//! gains no writer and nothing is downloaded. If the daemon cannot be asked to, the program runs the same
//! command on a replica of its own.

mod literal;
mod message;
mod path;

use std::sync::Arc;

use crdt::doc::{AnyDoc, TextMut};
use crdt::sync::{DocId, Document, Kind};
use crdt::typed::TypedDoc;
use crdt::{Doc, Replicated, VersionVector};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::authors::attribute_to_caller;
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use crate::builtin::{self, BuiltinError, Change};
pub use literal::Literal;
pub use message::{
    CommandOutcome, CommandReply, CommandRequest, MAX_DISKS, MAX_REQUEST_BYTES, ROUTE, parse_disks,
};
use path::{check_depth, check_parents, locate, with_parent};
pub use path::{normalize, to_pointer};

/// A change to one document. It is applied as a whole or not at all.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Sets the value at each path.
    Put(Vec<(String, Literal)>),
    /// Removes the values at these paths, or these members of a set.
    Rm(Vec<String>),
    /// Adds to a document that is a counter or a set.
    Add {
        /// Numbers or members, as they are typed on the command line.
        values: Vec<String>,
        /// The name of a built-in type, which is needed to create the document.
        #[serde(rename = "type")]
        type_name: Option<String>,
    },
    /// Changes a text field.
    Edit {
        /// The path of the field.
        path: String,
        /// The change.
        change: TextChange,
    },
}

/// A change to a text. Positions and lengths count Unicode code points, and are clamped to the text.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TextChange {
    /// Appends a string.
    Append(String),
    /// Inserts a string before the character at a position.
    Insert(usize, String),
    /// Deletes, from a position, a number of characters.
    Delete(usize, usize),
}

/// Why a command was not carried out. The document is unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// The name is reserved for the documents of another library, which is the second field.
    #[error("{0} is in {1} format, which this command cannot edit; {ways}", ways = ways_to_edit(.1))]
    OtherLibrary(DocId, &'static str),
    /// The command needs named fields.
    #[error(
        "{0} is a typed document without named fields; a counter or a set is changed with `add` and `rm`"
    )]
    Typed(DocId),
    /// The command needs a counter or a set.
    #[error("{0} has named fields, and is not a counter or a set; write to it with `put` or `edit`")]
    NotTyped(DocId),
    /// The document does not exist, and the command does not name its type.
    #[error("{0} does not exist; to create it, pass --type counter or --type set")]
    NoType(DocId),
    /// The change does not apply to the document's type.
    #[error("cannot change {0}: {1}")]
    Builtin(DocId, BuiltinError),
    /// A path has no key.
    #[error("PATH is empty: expected the name of a {0}")]
    EmptyPath(&'static str),
    /// A path is deeper than a document can be.
    #[error("a path can have at most {} parts; nothing was written", Doc::MAX_DEPTH)]
    TooDeep,
    /// A path leads through a value that is not a map.
    #[error("{0} is not a map and cannot contain keys; remove it with `rm` first")]
    NotAMap(String),
    /// The value to edit is not a text.
    #[error("{0} is not a text field; overwrite it with `put`, or remove it with `rm` first")]
    NotAText(String),
    /// The peer cannot edit the document.
    #[error(transparent)]
    Peer(#[from] PeerError),
}

/// How the documents of a library that [`check_name`] names can be edited.
fn ways_to_edit(library: &str) -> &'static str {
    match library {
        "Yjs" => "use `put --file`, a Yjs client, or PUT, PATCH or POST /v1/doc/NAME",
        _ => "use `put --file`, an Automerge client, or PUT, PATCH or POST /v1/doc/NAME",
    }
}

impl Command {
    /// Runs the command on a peer's copy of a document. Returns the new events, as [`new_events`] does.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn run(self, documents: &Documents, name: &DocId) -> Result<VersionVector, CommandError> {
        self.run_for(documents, name, None).await
    }

    /// Like [`run`](Self::run), and attributes the new events to the subject that sent the command.
    pub fn run_for<'a>(
        self,
        documents: &'a Documents,
        name: &'a DocId,
        subject: Option<Arc<str>>,
    ) -> BoxFuture<'a, Result<VersionVector, CommandError>> {
        Box::pin(async move {
            let found = documents.read_any(name, AnyDoc::kind).await?;
            let kind = self.kind_to_edit(name, found)?;
            // Editing creates the document, so a command that fails or changes nothing must not get that far.
            if found.is_none()
                && let Some(mut trial) = AnyDoc::create(kind, documents.id())
                && self.apply(&mut trial, name, platform::wall_clock_ms())?.is_empty()
            {
                return Ok(VersionVector::new());
            }
            let id = name.clone();
            let edit = move |doc: &mut AnyDoc, now| {
                let before = doc.version().clone();
                let result = self.apply(doc, &id, now);
                if let Some(subject) = subject {
                    attribute_to_caller(doc, &before, subject);
                }
                result
            };
            documents.edit_any(name, kind, edit).await?.value
        })
    }

    /// The kind of document that the command edits, given the kind that exists.
    fn kind_to_edit(&self, name: &DocId, found: Option<Kind>) -> Result<Kind, CommandError> {
        match (self, found) {
            (Command::Add { .. }, Some(Kind::DOC)) => Err(CommandError::NotTyped(name.clone())),
            (Command::Add { .. }, _) | (Command::Rm(_), Some(Kind::TYPED)) => Ok(Kind::TYPED),
            (_, Some(Kind::TYPED)) => Err(CommandError::Typed(name.clone())),
            _ => Ok(Kind::DOC),
        }
    }

    /// Applies the command to a document whose kind has not been checked.
    pub fn apply_to_any(&self, doc: &mut AnyDoc, name: &DocId, now: u64) -> Result<(), CommandError> {
        self.kind_to_edit(name, Some(doc.kind()))?;
        self.apply(doc, name, now).map(drop)
    }

    fn apply(&self, doc: &mut AnyDoc, name: &DocId, now: u64) -> Result<VersionVector, CommandError> {
        let before = doc.version().clone();
        match (self, &mut *doc) {
            (Command::Put(values), AnyDoc::Doc(doc)) => put(doc, now, values)?,
            (Command::Rm(paths), AnyDoc::Doc(doc)) => remove(doc, now, paths)?,
            (Command::Edit { path, change }, AnyDoc::Doc(doc)) => {
                check_text(doc, path)?;
                edit_text(doc, now, path, &|text| change.apply(text));
            }
            (Command::Add { values, type_name }, AnyDoc::Typed(doc)) => {
                change_typed(doc, name, now, type_name.as_deref(), Change::Add, values)?;
            }
            (Command::Rm(members), AnyDoc::Typed(doc)) => {
                change_typed(doc, name, now, None, Change::Remove, members)?;
            }
            _ => return Err(PeerError::OtherKind.into()),
        }
        Ok(new_events(&before, doc.version()))
    }
}

impl TextChange {
    fn apply(&self, text: &mut TextMut<'_>) {
        match self {
            TextChange::Append(string) => text.insert(text.len(), string),
            TextChange::Insert(pos, string) => text.insert(*pos, string),
            TextChange::Delete(pos, len) => text.delete(*pos..pos.saturating_add(*len)),
        }
    }
}

/// The entries of `after` that have advanced since `before`. They identify a write, because a peer that has
/// its events also has their causal history. The result is empty if nothing was written.
pub fn new_events(before: &VersionVector, after: &VersionVector) -> VersionVector {
    after.since(before).map(|span| (span.replica, span.to)).collect()
}

/// Checks that a name is not one of those that the clients of Yjs and Automerge use.
///
/// # Errors
/// [`CommandError::OtherLibrary`].
pub fn check_name(name: &DocId) -> Result<(), CommandError> {
    for (prefix, library) in [("automerge:", "Automerge"), ("yjs/", "Yjs")] {
        if name.as_str().starts_with(prefix) {
            return Err(CommandError::OtherLibrary(name.clone(), library));
        }
    }
    Ok(())
}

/// Checks that editing a text at `path` hides no other value.
///
/// # Errors
/// If the path is invalid, or if it leads to or through a value of another type.
pub fn check_text(doc: &Doc, path: &str) -> Result<(), CommandError> {
    let path = normalize(path);
    if path.is_empty() {
        return Err(CommandError::EmptyPath("text field, such as body"));
    }
    check_depth(path)?;
    check_parents(doc, path)?;
    let field = locate(doc, path);
    if field.text().is_none_or(|text| text.is_empty()) && field.exists() {
        return Err(CommandError::NotAText(path.to_owned()));
    }
    Ok(())
}

/// Applies `change` to the text at `path`, in one transaction. Call [`check_text`] first.
pub fn edit_text(doc: &mut Doc, now: u64, path: &str, change: &dyn Fn(&mut TextMut<'_>)) {
    doc.transact(now, |tx| with_parent(tx, normalize(path), &mut |map, key| change(&mut map.text(key))));
}

fn put(doc: &mut Doc, now: u64, values: &[(String, Literal)]) -> Result<(), CommandError> {
    for (path, _) in values {
        let path = normalize(path);
        if path.is_empty() {
            return Err(CommandError::EmptyPath("field, such as title"));
        }
        check_depth(path)?;
        check_parents(doc, path)?;
    }
    doc.transact(now, |tx| {
        for (path, Literal(value)) in values {
            with_parent(tx, normalize(path), &mut |map, key| map.put(key, value.clone()));
        }
    });
    Ok(())
}

fn remove(doc: &mut Doc, now: u64, paths: &[String]) -> Result<(), CommandError> {
    paths.iter().try_for_each(|path| check_depth(normalize(path)))?;
    doc.transact(now, |tx| {
        for path in paths {
            with_parent(tx, normalize(path), &mut |map, key| map.remove(key));
        }
    });
    Ok(())
}

/// Changes a counter or a set. Without `type_name`, the document must have a type already.
fn change_typed(
    doc: &mut TypedDoc,
    name: &DocId,
    now: u64,
    type_name: Option<&str>,
    change: Change,
    words: &[String],
) -> Result<(), CommandError> {
    let Some(type_name) = type_name.or(doc.type_name()).map(ToOwned::to_owned) else {
        return Err(CommandError::NoType(name.clone()));
    };
    builtin::change(doc, now, &type_name, change, words)
        .map_err(|error| CommandError::Builtin(name.clone(), error))
}
