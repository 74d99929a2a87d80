//! [`Schemas`]: the versions of a type that a log describes, and how the reader's version relates to each.

use crdt_core::ReplicaId;
use crdt_core::codec::{from_bytes, to_bytes};
use crdt_core::internal::sorted::SortedMap;
use crdt_core::internal::{Description, Layout};

use super::log::Form;
use super::payload::{Fingerprint, Header, fingerprint};
use super::{TypeError, marks, name};

/// A difference between another version and the reader's, in the words for each.
type Conflict = [String; 2];

/// One version of a type.
struct Schema {
    description: Description,
    encoded: Vec<u8>,
    conflict: Option<Conflict>,
}

pub(super) struct Schemas {
    /// The name of the reader's type, with all fields.
    wanted: String,
    own: Schema,
    own_fingerprint: Fingerprint,
    /// The name that the log had when the reader began.
    recorded: Option<String>,
    /// The layout of payloads without a header, as far as the recorded name gives it.
    named_layout: Option<Layout>,
    /// The same, completed by the marked versions.
    headerless: Option<Layout>,
    described: SortedMap<Fingerprint, Schema>,
    /// The versions that marks describe, with the layout of their payloads without a header.
    marked: SortedMap<Fingerprint, Result<Layout, Conflict>>,
    /// Whether some entries have no header.
    has_headerless: bool,
}

impl Schemas {
    /// Fails unless the type `wanted` can read a log with the `recorded` name.
    pub(super) fn new(
        wanted: String,
        description: Description,
        recorded: Option<&str>,
    ) -> Result<Self, TypeError> {
        let named_layout = match recorded {
            None => None,
            Some(found) if found == wanted => Some(Layout::Positional),
            Some(found) if description.has_derived_types() && found == name::without_fields(&wanted) => None,
            Some(found) => match description.layout_of(found) {
                None => return Err(TypeError::OtherType { found: found.to_owned(), wanted }),
                layout => layout,
            },
        };
        let encoded = to_bytes(&description);
        Ok(Schemas {
            wanted,
            own_fingerprint: fingerprint(&encoded),
            own: Schema { description, encoded, conflict: None },
            recorded: recorded.map(str::to_owned),
            headerless: named_layout.clone(),
            named_layout,
            described: SortedMap::new(),
            marked: SortedMap::new(),
            has_headerless: false,
        })
    }

    pub(super) fn are_for(&self, wanted: &str, recorded: Option<&str>) -> bool {
        self.wanted == wanted && self.recorded.as_deref() == recorded
    }

    /// Adds the versions that an entry describes. `replicas` are the ids in its payload.
    pub(super) fn learn(&mut self, header: Option<&Header<'_>>, replicas: &[[u8; 16]]) {
        self.has_headerless |= header.is_none() && self.named_layout.is_some();
        header.iter().flat_map(|header| &header.descriptions).for_each(|encoded| self.describe(encoded));
        for (id, encoded) in self.marks_in(replicas) {
            let Some(encoded) = encoded.filter(|_| !self.marked.contains_key(&id)) else { continue };
            self.describe(&encoded);
            let (Some(writer), Some(named), Some(all)) =
                (self.described.get(&id), &self.named_layout, &self.headerless)
            else {
                continue;
            };
            let complete = |layout| self.own.description.layout_within_enums(&writer.description, layout);
            self.marked.insert(id, complete(named));
            if let Ok(layout) = complete(all) {
                self.headerless = Some(layout);
            }
        }
    }

    fn marks_in(&self, replicas: &[[u8; 16]]) -> SortedMap<Fingerprint, Option<Vec<u8>>> {
        marks::find(if self.own.description.has_derived_types() { replicas } else { &[] })
    }

    fn describe(&mut self, encoded: &[u8]) {
        let id = fingerprint(encoded);
        if !self.described.contains_key(&id)
            && let Ok(description) = from_bytes::<Description>(encoded)
        {
            let conflict = description.conflict_with(&self.own.description);
            self.described.insert(id, Schema { description, encoded: encoded.to_vec(), conflict });
        }
    }

    /// Fails if the reader's version does not belong among the others.
    pub(super) fn check(&self) -> Result<(), TypeError> {
        // Entries with neither a header nor a mark count as written by a marked version.
        let fits_marks = self.marked.values().any(Result::is_ok);
        let by_marks = self.marked.values().filter(|_| !fits_marks).find_map(|layout| layout.as_ref().err());
        let conflict = by_marks.or_else(|| {
            let mut all = self.described.values();
            all.find_map(|schema| {
                schema.conflict.as_ref().filter(|_| !self.is_contested(&schema.description))
            })
        });
        conflict.cloned().map_or(Ok(()), |[found, wanted]| Err(TypeError::OtherType { found, wanted }))
    }

    /// Whether a version conflicts with one that is in the document too, and that the reader agrees with. That
    /// happens if two apps wrote while they were apart. Each then skips the other's entries, so that a single
    /// wrong build cannot lock everybody out.
    fn is_contested(&self, description: &Description) -> bool {
        let listed = self.recorded.as_deref().filter(|name| name::without_fields(name) != *name);
        let mut agreeing = self.described.values().filter(|schema| schema.conflict.is_none());
        listed.is_some_and(|name| description.layout_of(name).is_none())
            || agreeing.any(|schema| schema.description.conflict_with(description).is_some())
    }

    /// The layout of the payloads that do not tell which version wrote them.
    pub(super) fn headerless(&self) -> Option<&Layout> {
        self.headerless.as_ref()
    }

    pub(super) fn has_enums(&self) -> bool {
        self.own.description.has_enums()
    }

    /// The layout of a payload, or why the reader must not decode it.
    pub(super) fn layout_of(
        &self,
        header: Option<&Header<'_>>,
        replicas: &[[u8; 16]],
    ) -> Result<&Layout, &'static str> {
        const CONFLICT: &str = "the entry was written with a conflicting version of the type";
        if let Some(header) = header {
            let writer =
                self.described.get(&header.writer).ok_or("the type of the entry is not described")?;
            return if writer.conflict.is_none() { Ok(&Layout::Framed) } else { Err(CONFLICT) };
        }
        let writers = self.marks_in(replicas).into_keys().filter_map(|id| self.marked.get(&id));
        let layouts: Result<Vec<_>, _> = writers.map(Result::as_ref).collect();
        match layouts.map_err(|_| CONFLICT)?[..] {
            [layout] => Ok(layout),
            _ => self.headerless().ok_or("the entry has no header"),
        }
    }

    /// Whether the reader's entries have a header. Only a derived type can change, so no other needs one.
    fn writes_header(&self) -> bool {
        self.own.description.has_derived_types()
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
        let repeated = self.described.values().filter(|_| form == Form::Snapshot);
        let own = (!self.described.contains_key(&self.own_fingerprint)).then_some(&self.own);
        let descriptions = repeated.chain(own).map(|schema| &schema.encoded[..]).collect();
        Header { writer: self.own_fingerprint, descriptions }.to_bytes()
    }

    /// Whether the log has entries without a header, and no marks that describe their type.
    pub(super) fn lacks_marks(&self) -> bool {
        self.own.description.has_derived_types() && self.has_headerless && self.marked.is_empty()
    }

    /// The marks that describe the reader's version of the type.
    pub(super) fn marks(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        marks::of(&self.own.encoded)
    }
}
