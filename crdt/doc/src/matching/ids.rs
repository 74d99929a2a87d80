//! The fields that identify a record or a block.

#[cfg(feature = "serde")]
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

/// The fields that identify a record if no key is named, best first.
pub const ID_FIELDS: [&str; 7] = ["id", "_id", "ID", "Id", "uuid", "guid", WEAK_ID_FIELD];

/// This field may also be a setting, a hotkey or the key of a song. It counts only in a list in which it is unique.
pub(crate) const WEAK_ID_FIELD: &str = "key";

/// The attributes in which editors keep the id of a block.
pub(crate) const BLOCK_ID_ATTRIBUTES: [&str; 6] = ["id", "uid", "uuid", "blockId", "block_id", "data-id"];

/// The id in the `attrs` of a block.
pub fn block_id(block: &Value) -> Option<&Value> {
    let attrs = block.as_map()?.get("attrs")?.as_map()?;
    let mut ids = BLOCK_ID_ATTRIBUTES.iter().filter_map(|name| attrs.get(*name));
    ids.find(|id| !matches!(id, Value::Scalar(Scalar::Null)) && id.as_str() != Some(""))
}

/// The name and value of the field that identifies a record.
#[cfg(feature = "serde")]
pub(crate) fn id_of(record: &Node) -> Option<(&'static str, &Scalar)> {
    let Node::Map(entries, ..) = record else { return None };
    ID_FIELDS.iter().find_map(|field| Some((*field, entries.get(*field)?.as_scalar()?)))
}

/// The field that shows `update` that a key holds another record now. A blank id has not been assigned yet.
#[cfg(feature = "serde")]
pub(crate) fn changed_id(before: &Node, after: &Node) -> Option<&'static str> {
    let ((field, old), (other, new)) = id_of(before).zip(id_of(after))?;
    (field == other && field != WEAK_ID_FIELD && old != new && !old.is_blank()).then_some(field)
}

/// Whether two elements are equal, or are records with one id or with the same values in the plain fields that both have.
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

/// The first of some fields in which a record has an id, and that id. Null and the empty string are no ids.
#[cfg(feature = "serde")]
pub(crate) fn record_id<'f, 'v>(
    record: &'v Value,
    fields: impl IntoIterator<Item = &'f str>,
) -> Option<(&'f str, &'v Value)> {
    let entries = record.as_map()?;
    let mut ids = fields.into_iter().filter_map(|field| Some((field, entries.get(field)?)));
    ids.find(|(_, id)| !matches!(id, Value::Scalar(Scalar::Null)) && id.as_str() != Some(""))
}

/// Whether a record under this key is a member of a collection: the key is an index, or the record's id.
#[cfg(feature = "serde")]
pub(crate) fn is_stored_by_id(key: &str, id: &Value) -> bool {
    key.parse::<i64>().is_ok() || id.as_str() == Some(key)
}
