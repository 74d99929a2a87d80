//! Makes an edit on an earlier version of a document, and merges it, as if an offline client had made it.

use crdt::doc::{AnyDoc, Value};
use crdt::sync::{Document, Kind};
use crdt::{ReplicaId, Replicated, VersionVector};
use ring::digest::{SHA256, digest};

use super::super::deep::on_large_stack;
use super::target::invalid;
use super::three_way::{self, Conflict, Proposal, Snapshot, Types};
use super::{Admit, JsonEdit, JsonError, JsonErrorKind, JsonOptions, convert, write, write_if};

/// Applies an edit to `base`, which is an earlier state of `doc`, and then merges that into `doc`. The other arguments
/// are those of [`write_if`]. Returns what it has left out, if the options [allow that](JsonOptions::skip_conflicts).
///
/// # Errors
/// See [`JsonErrorKind`]. `doc` is unchanged, and `base` is of no more use.
pub fn write_on(
    doc: &mut AnyDoc,
    base: &mut AnyDoc,
    now: u64,
    edit: &JsonEdit,
    options: &JsonOptions,
    admit: Admit<'_>,
) -> Result<Vec<Conflict>, JsonError> {
    let before = base.version().clone();
    let is_earlier =
        std::mem::discriminant(doc) == std::mem::discriminant(base) && doc.version().covers(&before);
    let Some(author) = doc.json_author().filter(|_| is_earlier) else {
        return Err(unknown_base("this daemon lacks edits that the base has"));
    };
    base.set_author(free_author(author, [&before, doc.version()], options));

    let options = &options.clone().merging_into_moves(doc.as_doc().is_some_and(crdt::Doc::has_moves));
    let mut original = copy(base)?;
    write_if(base, now, edit, options, admit)?;
    if *base.version() == before {
        return Ok(Vec::new());
    }
    let mut proposal =
        OfflineEdit { original: &mut original, edited: base, doc, now, options, has_own_markers: false };
    let conflicts = on_large_stack(|| proposal.settle()).map_err(invalid)??;
    if !conflicts.is_empty() && !options.skips_conflicts() {
        return Err(JsonError::of_conflicts(conflicts));
    }
    merge(doc, base, &before)?;
    Ok(conflicts)
}

struct OfflineEdit<'e> {
    /// The base without the edit.
    original: &'e mut AnyDoc,
    edited: &'e mut AnyDoc,
    doc: &'e mut AnyDoc,
    now: u64,
    options: &'e JsonOptions,
    has_own_markers: bool,
}

impl OfflineEdit<'_> {
    fn settle(&mut self) -> Result<Vec<Conflict>, JsonError> {
        let base = self.snapshot(self.original);
        let current = self.snapshot(self.doc);
        let options = self.options;
        three_way::settle(self, &base, &current, options)
    }

    fn snapshot(&self, doc: &AnyDoc) -> Snapshot {
        let mut trash = Vec::new();
        if let Some(doc) = doc.as_doc().filter(|_| self.options.is_declared()) {
            trash.extend(doc.trash().into_iter().map(|record| record.value));
        }
        let rich = if self.options.is_typed() { super::typed_value(doc) } else { doc.rich_value() };
        Snapshot::new(&doc.value(), rich, doc, &trash)
    }
}

impl Types for AnyDoc {
    fn is_counter(&self, path: &str) -> bool {
        match self {
            AnyDoc::Doc(doc) => doc.at_pointer(path).is_counter(),
            #[cfg(feature = "gateways")]
            AnyDoc::Automerge(doc) => super::automerge::is_counter(doc.automerge(), path),
            _ => false,
        }
    }

    fn is_unordered(&self, path: &str) -> bool {
        self.as_doc().is_some_and(|doc| doc.at_pointer(path).list_len().is_none())
    }
}

impl Proposal for OfflineEdit<'_> {
    fn edited(&self) -> Snapshot {
        self.snapshot(self.edited)
    }

    fn merge_on_trial(&mut self) -> Result<Snapshot, JsonError> {
        let mut merged = copy(self.doc)?;
        merge(&mut merged, self.edited, self.original.version())?;
        Ok(self.snapshot(&merged))
    }

    fn replace(&mut self, content: Value) -> Result<(), JsonError> {
        *self.edited = copy(self.original)?;
        let edit = JsonEdit::Put(convert::to_json(content));
        write(
            self.edited,
            self.now,
            &edit,
            &self.options.clone().rich().with_own_markers(self.has_own_markers),
        )
    }

    /// A new block of an automerge text takes the marker of the next one, which is wrong if others have deleted that.
    fn change_method(&mut self) -> bool {
        self.doc.kind() == Kind::AUTOMERGE && !std::mem::replace(&mut self.has_own_markers, true)
    }
}

fn copy(doc: &AnyDoc) -> Result<AnyDoc, JsonError> {
    match doc {
        AnyDoc::Doc(doc) => Ok(AnyDoc::Doc(doc.clone())),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => Ok(AnyDoc::Automerge(doc.clone())),
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(doc) => Ok(AnyDoc::Yjs(doc.clone())),
        _ => Err(unknown_base("a document of this kind has no bases")),
    }
}

/// Applies the events that `edited` has gained since `base`.
fn merge(doc: &mut AnyDoc, edited: &AnyDoc, base: &VersionVector) -> Result<(), JsonError> {
    if edited.version() == base {
        return Ok(());
    }
    let merged = doc.apply(&edited.delta_since(base));
    merged.map(drop).map_err(|error| unknown_base(&format!("the edit cannot be merged: {error}")))
}

fn unknown_base(cause: &str) -> JsonError {
    JsonError::new(JsonErrorKind::UnknownBase, format!("{cause}; read the document again"))
}

/// An id for the edit. The events of one id follow each other, so the base must have all that the id has written.
///
/// The candidates are derived from the document's author, which no other daemon uses, and which this one never uses
/// again once it has lost its state. A document thus gains ids only while writers overlap, and not one for each write.
fn free_author(author: ReplicaId, [base, now]: [&VersionVector; 2], options: &JsonOptions) -> ReplicaId {
    let mut candidate = author;
    loop {
        candidate = next_id(candidate);
        if ids_of(candidate, options).into_iter().all(|id| base.get(id) == now.get(id)) {
            return candidate;
        }
    }
}

fn next_id(id: ReplicaId) -> ReplicaId {
    let mut bytes: [u8; 16] =
        digest(&SHA256, id.as_bytes()).as_ref().first_chunk().copied().unwrap_or_default();
    // A low id loses ties, so the daemon's insertion comes behind what a user has typed at the same place in automerge.
    bytes[..3].fill(0);
    // These bits mark a random UUID. Derived ids and Yjs clients have others.
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    ReplicaId::from_bytes(bytes)
}

/// The ids that get events when an author edits. In a Yjs document, the new items belong to a client.
#[cfg_attr(not(feature = "gateways"), allow(unused_variables))]
fn ids_of(author: ReplicaId, options: &JsonOptions) -> Vec<ReplicaId> {
    #[cfg(feature = "gateways")]
    if let Some(name) = options.document() {
        return vec![author, crdt::internal::edit::client(author, name)];
    }
    vec![author]
}
