//! [`Decoder`]: reads the entries of a log as one version of a type, whichever versions wrote them.

use std::collections::BTreeMap;

use crdt_core::codec::{DecodeError, Description, Layout, from_bytes, to_bytes};
use crdt_core::typed::State;
use crdt_core::{ReplicaId, Replicated, VersionVector};

use super::log::{Entry, Form, OpaqueLog};
use super::payload::{Fingerprint, Header, fingerprint};
use super::{TypeError, name};

/// An entry of a typed document that a type cannot decode, or only in part.
/// [`TypedDoc::skipped`](super::TypedDoc::skipped) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Skipped {
    /// The author of the entry.
    pub author: ReplicaId,
    /// Whether the value has the rest of the entry, and lacks only the fields, variants or values that are unknown.
    pub is_partial: bool,
    /// Why the entry, or the first such part, cannot be decoded.
    pub error: DecodeError,
}

/// One version of a type.
#[derive(Clone)]
struct Schema {
    description: Description,
    encoded: Vec<u8>,
    /// How it conflicts with the reader's version, if it does: in the words for this one, and for the reader's.
    conflict: Option<[String; 2]>,
}

pub(super) struct Decoder {
    /// The name of the reader's type, with all fields.
    wanted: String,
    own: Schema,
    own_fingerprint: Fingerprint,
    /// The name that the log had when the decoder was made.
    recorded: Option<String>,
    /// The layout of payloads without a header; `None` if the recorded name does not give it.
    headerless: Option<Layout>,
    /// The versions that the entries have described.
    schemas: BTreeMap<Fingerprint, Schema>,
    /// The entries up to here have been applied or skipped.
    version: VersionVector,
    skipped: Vec<Skipped>,
}

impl Decoder {
    /// Fails unless the type `wanted` can read a log with the `recorded` name.
    pub(super) fn new(
        wanted: String,
        description: Description,
        recorded: Option<&str>,
    ) -> Result<Self, TypeError> {
        let headerless = match recorded {
            None => None,
            Some(found) if found == wanted => Some(Layout::Positional),
            Some(found) if description.has_derived_types() && found == name::without_fields(&wanted) => None,
            Some(found) => match description.layout_of(found) {
                None => return Err(TypeError::OtherType { found: found.to_owned(), wanted }),
                layout => layout,
            },
        };
        let encoded = to_bytes(&description);
        Ok(Decoder {
            wanted,
            own_fingerprint: fingerprint(&encoded),
            own: Schema { description, encoded, conflict: None },
            recorded: recorded.map(str::to_owned),
            headerless,
            schemas: BTreeMap::new(),
            version: VersionVector::new(),
            skipped: Vec::new(),
        })
    }

    /// Whether catching up gives what a new decoder would. One Rust type may stand for several names, and a
    /// snapshot may replace entries that were skipped.
    pub(super) fn can_continue(&self, wanted: &str, log: &OpaqueLog) -> bool {
        self.wanted == wanted
            && self.recorded.as_deref() == log.type_name()
            && (self.skipped.is_empty() || !log.has_snapshot_since(&self.version))
    }

    /// Applies the entries that `state` lacks. After an error, the decoder and the state must be discarded.
    pub(super) fn catch_up(&mut self, state: &mut impl State, log: &OpaqueLog) -> Result<(), TypeError> {
        let entries = log.entries_since(&self.version);
        self.learn_schemas(entries.iter().map(|(_, entry)| *entry))?;
        for (dot, entry) in entries {
            let author = dot.replica;
            match self.apply(state, entry) {
                Ok(skipped) => {
                    self.skipped.extend(skipped.map(|error| Skipped { author, is_partial: true, error }))
                }
                // Without a snapshot, the value would lack all that it has replaced.
                Err(error) if entry.form == Form::Snapshot => {
                    return Err(TypeError::Undecodable { author, error });
                }
                Err(error) => self.skipped.push(Skipped { author, is_partial: false, error }),
            }
        }
        self.version = log.version().clone();
        Ok(())
    }

    /// Adds the versions that these entries describe, and fails if the reader's version does not belong among them.
    fn learn_schemas<'a>(&mut self, entries: impl Iterator<Item = &'a Entry>) -> Result<(), TypeError> {
        let mut new = Vec::new();
        let headers = entries.filter_map(|entry| Header::split(&entry.payload).ok()?.0);
        for encoded in headers.flat_map(|header| header.descriptions) {
            let id = fingerprint(encoded);
            if !self.schemas.contains_key(&id)
                && let Ok(description) = from_bytes::<Description>(encoded)
            {
                let conflict = description.conflict_with(&self.own.description);
                self.schemas.insert(id, Schema { description, encoded: encoded.to_vec(), conflict });
                new.push(id);
            }
        }
        for schema in new.iter().filter_map(|id| self.schemas.get(id)) {
            if let Some([found, wanted]) = schema.conflict.clone()
                && !self.is_contested(&schema.description)
            {
                return Err(TypeError::OtherType { found, wanted });
            }
        }
        Ok(())
    }

    /// Whether a version conflicts with one that is in the document too, and that the reader agrees with. That
    /// happens if two apps wrote while they were apart. Each then skips the other's entries, so that a single
    /// wrong build cannot lock everybody out.
    fn is_contested(&self, description: &Description) -> bool {
        let listed = self.recorded.as_deref().filter(|name| name::without_fields(name) != *name);
        let mut agreeing = self.schemas.values().filter(|schema| schema.conflict.is_none());
        listed.is_some_and(|name| description.layout_of(name).is_none())
            || agreeing.any(|schema| schema.description.conflict_with(description).is_some())
    }

    /// Applies an entry, and returns why a part of it was skipped. After an error, the state is unchanged.
    fn apply<S: State>(&self, state: &mut S, entry: &Entry) -> Result<Option<DecodeError>, DecodeError> {
        let (header, body) = Header::split(&entry.payload)?;
        let layout = self.layout_of(header).map_err(|what| DecodeError::Invalid { at: 0, what })?;
        Ok(match entry.form {
            Form::Edit => {
                let edit = S::decode_edit(body, layout)?;
                state.apply_edit(edit.value);
                edit.skipped
            }
            Form::Snapshot => {
                let snapshot = S::decode_snapshot(body, layout)?;
                state.join_snapshot(snapshot.value);
                snapshot.skipped
            }
        })
    }

    fn layout_of(&self, header: Option<Header<'_>>) -> Result<&Layout, &'static str> {
        let Some(header) = header else { return self.headerless.as_ref().ok_or("the entry has no header") };
        match self.schemas.get(&header.writer) {
            Some(Schema { conflict: None, .. }) => Ok(&Layout::Framed),
            Some(_) => Err("the entry was written with a conflicting version of the type"),
            None => Err("the type of the entry is not described"),
        }
    }

    pub(super) fn skipped(&self) -> &[Skipped] {
        &self.skipped
    }

    /// Fails if a whole entry by one of these authors was skipped.
    pub(super) fn require_entries(&self, is_needed: impl Fn(ReplicaId) -> bool) -> Result<(), TypeError> {
        match self.skipped.iter().find(|skipped| !skipped.is_partial && is_needed(skipped.author)) {
            Some(Skipped { author, error, .. }) => {
                Err(TypeError::Undecodable { author: *author, error: error.clone() })
            }
            None => Ok(()),
        }
    }

    /// Whether the reader's entries have a header. A document that has none so far gets none while the type has the
    /// recorded name, so that it stays readable for releases that do not know headers.
    fn writes_header(&self) -> bool {
        self.own.description.has_derived_types()
            && match &self.recorded {
                Some(recorded) => *recorded != self.wanted || !self.schemas.is_empty(),
                None => !self.own.description.is_legacy(),
            }
    }

    /// The name that the log has after an entry of the reader.
    pub(super) fn type_name(&self) -> String {
        match &self.recorded {
            Some(recorded) => recorded.clone(),
            None if self.writes_header() => name::without_fields(&self.wanted),
            None => self.wanted.clone(),
        }
    }

    pub(super) fn layout_to_write(&self) -> Layout {
        if self.writes_header() { Layout::Framed } else { Layout::Positional }
    }

    /// The header for the reader's next entry, which may be empty. A snapshot repeats all descriptions, because
    /// concurrent edits may refer to those in the entries that it replaces.
    pub(super) fn header(&self, form: Form) -> Vec<u8> {
        if !self.writes_header() {
            return Vec::new();
        }
        let repeated = self.schemas.values().filter(|_| form == Form::Snapshot);
        let own = (!self.schemas.contains_key(&self.own_fingerprint)).then_some(&self.own);
        let descriptions = repeated.chain(own).map(|schema| &schema.encoded[..]).collect();
        Header { writer: self.own_fingerprint, descriptions }.to_bytes()
    }

    /// Notes that the reader has appended an entry, whose effect its state has already.
    pub(super) fn pass_own_entry(&mut self, log: &OpaqueLog) {
        if self.writes_header() {
            self.schemas.entry(self.own_fingerprint).or_insert_with(|| self.own.clone());
        }
        self.version = log.version().clone();
    }
}
