//! [`Variant`]: the note of which fields a variant of a record has.
//!
//! A record with a tag and an id keeps its old fields when its variant changes, and only the app's types hide them. So
//! the change notes both variants in the record. Each note is a removed member of a remove-wins set, which no release
//! shows, and which an undo leaves in place.

use crdt_core::codec::from_bytes;
#[cfg(feature = "serde")]
use crdt_core::codec::to_bytes;

use super::State;
use super::leaf::Set;
use super::path::{ContainerType, Key, Path};
use crate::value::Scalar;

/// The key of that set, which no app uses.
const NOTES: &str = "\0variants";

#[derive(Clone, Debug)]
pub(crate) struct Variant {
    /// The field that names the variant.
    pub(crate) tag: String,
    pub(crate) name: Scalar,
    pub(crate) fields: Vec<String>,
    /// Whether a type has listed the fields. Otherwise they are the keys of one value, which may lack optional ones.
    pub(crate) is_complete: bool,
}

impl Variant {
    /// The key of the notes in a record.
    pub(crate) fn key() -> Key {
        Key::new(NOTES, ContainerType::RwSet)
    }

    pub(crate) fn is_key(key: &Key) -> bool {
        key.ty == ContainerType::RwSet && key.name.as_str() == Some(NOTES)
    }

    #[cfg(feature = "serde")]
    pub(crate) fn into_member(self) -> Scalar {
        to_bytes(&((self.tag, self.name), (self.fields, self.is_complete))).into()
    }

    fn from_member(member: &Scalar) -> Option<Variant> {
        let Scalar::Bytes(bytes) = member else { return None };
        let ((tag, name), (fields, is_complete)) = from_bytes(bytes).ok()?;
        Some(Variant { tag, name, fields, is_complete })
    }
}

impl State {
    /// The variants that are noted in a record. A complete note overrides the others of its variant.
    pub(crate) fn variants(&self, record: &Path) -> Vec<Variant> {
        let notes = self.container(self.child_path(record, Variant::key()).keys());
        let members = notes.and_then(Set::of).map(Set::written).unwrap_or_default();
        let notes = members.into_iter().filter_map(Variant::from_member);
        let (mut complete, mut partial): (Vec<_>, Vec<_>) = notes.partition(|note| note.is_complete);
        partial.retain(|note| complete.iter().all(|other| other.name != note.name));
        complete.append(&mut partial);
        complete
    }
}
