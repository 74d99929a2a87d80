//! Reads the id of a record or a block. Every form of a record goes through [`read_id`].

use crdt_core::internal::sorted::SortedSet;

#[cfg(feature = "serde")]
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

/// The fields that identify a record if no key is named, best first.
pub(super) const ID_FIELDS: [&str; 7] = ["id", "_id", "ID", "Id", "uuid", "guid", WEAK_ID_FIELD];

/// This field may also be a setting, a hotkey or the key of a song. It counts only in a list in which it is unique.
pub(super) const WEAK_ID_FIELD: &str = "key";

/// What an id field holds until the app assigns an id.
pub static UNASSIGNED_IDS: [Scalar; 2] = [Scalar::Null, Scalar::Str(String::new())];

/// Among which records an id has to tell one from the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IdScope {
    /// All records of a document.
    Document,
    /// The elements of one list, or the records that the rule `movable` selects. Here the field `key` counts too.
    Collection,
}

impl IdScope {
    /// The scope for the elements of some versions of one list. It depends on whether `key` is unique in each.
    pub fn of_lists(versions: &[&[Value]]) -> Self {
        let has_unique_keys = |list: &&[Value]| {
            let mut seen = SortedSet::new();
            let mut keys = list.iter().filter_map(|element| record_id(element, [WEAK_ID_FIELD]));
            keys.all(|(_, key)| seen.insert(key.to_string()))
        };
        if versions.iter().all(has_unique_keys) { IdScope::Collection } else { IdScope::Document }
    }

    /// The fields that may hold the id, best first.
    pub fn fields<'f>(self) -> impl Iterator<Item = &'f str> {
        ID_FIELDS.into_iter().filter(move |field| self == IdScope::Collection || *field != WEAK_ID_FIELD)
    }
}

/// The first of some fields in which a record has an id, and that id.
///
/// `entry` looks up a field, and `scalar` gives the plain value of an entry. An entry without one is a compound id.
pub(crate) fn read_id<'f, Entry>(
    fields: impl IntoIterator<Item = &'f str>,
    entry: impl Fn(&str) -> Option<Entry>,
    scalar: impl Fn(&Entry) -> Option<&Scalar>,
) -> Option<(&'f str, Entry)> {
    let mut present = fields.into_iter().filter_map(|field| Some((field, entry(field)?)));
    present.find(|(_, id)| scalar(id).is_none_or(|id| !UNASSIGNED_IDS.contains(id)))
}

/// The first of some fields in which a value has an id, and that id.
pub fn record_id<'f, 'v>(
    record: &'v Value,
    fields: impl IntoIterator<Item = &'f str>,
) -> Option<(&'f str, &'v Value)> {
    let entries = record.as_map()?;
    read_id(fields, |field| entries.get(field), |id| id.as_scalar())
}

/// The least length of a key that is taken for a random id.
#[cfg(feature = "serde")]
const MIN_RANDOM_KEY: usize = 20;

/// Whether a key looks like a UUID or another id that no second replica would choose.
#[cfg(feature = "serde")]
pub(crate) fn is_random(key: &str) -> bool {
    key.len() >= MIN_RANDOM_KEY
        && key.bytes().any(|byte| byte.is_ascii_digit())
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_')
}

/// The attributes in which editors keep the id of a block.
pub(crate) const BLOCK_ID_ATTRIBUTES: [&str; 6] = ["id", "uid", "uuid", "blockId", "block_id", "data-id"];

/// The id in the `attrs` of a block.
pub fn block_id(block: &Value) -> Option<&Value> {
    let attrs = block.as_map()?.get("attrs")?;
    record_id(attrs, BLOCK_ID_ATTRIBUTES).map(|(_, id)| id)
}

/// The name and value of the field that identifies a record that is being written.
#[cfg(feature = "serde")]
pub(crate) fn id_of(record: &Node) -> Option<(&'static str, &Scalar)> {
    let Node::Map(entries, ..) = record else { return None };
    read_id(IdScope::Collection.fields(), |field| entries.get(field)?.as_scalar(), |id| Some(id))
}

/// The first id field that a record has, even if no id has been assigned to it.
///
/// Initial content derives its events from this, so every release has to choose the same field.
#[cfg(feature = "serde")]
pub(crate) fn first_id_field(record: &Node) -> Option<(&'static str, &Scalar)> {
    let Node::Map(entries, ..) = record else { return None };
    ID_FIELDS.iter().find_map(|field| Some((*field, entries.get(*field)?.as_scalar()?)))
}

/// The field that shows `update` that a key holds another record now. A blank id has not been assigned yet.
#[cfg(feature = "serde")]
pub(crate) fn changed_id(before: &Node, after: &Node) -> Option<&'static str> {
    let (field, old) = id_of(before)?;
    // A record that has yet to get its id is another one too.
    let (other, new) = id_of(after).or_else(|| first_id_field(after))?;
    (field == other && field != WEAK_ID_FIELD && old != new && !old.is_blank()).then_some(field)
}

/// The field in which a new value has another id than the stored one in its place. A blank id has not been assigned yet.
#[cfg(feature = "serde")]
pub(crate) fn other_id(stored: &Value, new: &Node) -> Option<&'static str> {
    let (field, old) = record_id(stored, IdScope::Document.fields())?;
    let (other, new) = id_of(new)?;
    let old = old.as_scalar().filter(|old| !old.is_blank())?;
    (field == other && old != new).then_some(field)
}

/// Whether two elements are equal, or are records with one id or with the same values in the plain fields that both have.
///
/// Replicas merge initial content by this, so every release has to give the same answer.
pub(crate) fn is_same(a: &Value, b: &Value) -> bool {
    let (Value::Map(ours), Value::Map(theirs)) = (a, b) else { return a == b };
    if let Some((ours, theirs)) = ID_FIELDS.iter().find_map(|field| ours.get(*field).zip(theirs.get(*field)))
    {
        return ours == theirs;
    }
    let mut plain = ours
        .iter()
        .filter(|(key, value)| value.as_scalar().is_some() && theirs.contains_key(*key))
        .peekable();
    if plain.peek().is_none() { a == b } else { plain.all(|(key, value)| theirs.get(key) == Some(value)) }
}

/// Whether a record under this key is a member of a collection: the key is an index, or the record's id.
#[cfg(feature = "serde")]
pub(crate) fn is_stored_by_id(key: &str, id: &Value) -> bool {
    key.parse::<i64>().is_ok() || id.as_str() == Some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record<const N: usize>(fields: [(&str, Scalar); N]) -> Value {
        Value::Map(fields.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect())
    }

    fn id_field(record: &Value, scope: IdScope) -> Option<&'static str> {
        record_id(record, scope.fields()).map(|(field, _)| field)
    }

    #[test]
    fn an_unassigned_id_gives_way_to_the_next_field() {
        for unassigned in UNASSIGNED_IDS.clone() {
            let card = record([("id", unassigned.clone()), ("uuid", "a".into())]);
            assert_eq!(id_field(&card, IdScope::Document), Some("uuid"));
            assert_eq!(id_field(&record([("id", unassigned)]), IdScope::Document), None);
        }
        assert_eq!(id_field(&record([("id", Scalar::Int(0))]), IdScope::Document), Some("id"));
    }

    #[test]
    fn a_key_counts_only_in_a_list_in_which_it_is_unique() {
        let songs = ["C", "D", "C"].map(|key| record([("key", key.into())]));
        assert_eq!(id_field(&songs[0], IdScope::Document), None);
        assert_eq!(id_field(&songs[0], IdScope::of_lists(&[&songs[..2]])), Some("key"));
        assert_eq!(id_field(&songs[0], IdScope::of_lists(&[&songs[..2], &songs])), None);
    }
}
