//! [`Place`]: where the text of a field is, however its record moves.

use crdt::Doc;
use crdt::doc::{ContainerId, ListMut, MapMut, Scalar, TextMut, Value};
use crdt::internal::{escape_key, unescape_key};
use crdt::text::Text;

use crate::error::HandleError;

/// What a document has in the place of a text.
pub(super) enum Stored<'a> {
    Text(&'a Text),
    /// A text can start as a plain string, until its first edit.
    Plain(&'a str),
}

/// A text under a key is named by its map, because it may not exist yet, and another one may replace it. A text that is an
/// element of a list names itself.
pub(crate) struct Place {
    /// `None` stands for the root.
    container: Option<ContainerId>,
    /// The keys from the container to the text, each with its slash. There are several if the maps between them were absent
    /// when the field was opened, and none if the container is the text.
    rest: String,
}

impl Place {
    /// The error says why there can be no text at the pointer. `has_default` tells whether the app's type shows one there.
    pub(crate) fn of(
        doc: &Doc,
        pointer: &str,
        has_default: impl FnOnce() -> bool,
    ) -> Result<Place, &'static str> {
        let (parent, rest) = pointer.split_at(nearest_stored(doc, pointer).len());
        if parent != parent_of(pointer) {
            // A struct that a later release has added is absent until it is written. An element of an absent list has no
            // identity that the field could follow.
            let has_index = rest.split('/').any(|key| key.parse::<usize>().is_ok());
            if has_index || !has_default() {
                return Err("its record does not exist");
            }
        }
        let place = if parent.is_empty() {
            Place { container: None, rest: rest.to_owned() }
        } else if doc.at_pointer(parent).list_len().is_some() {
            let text = doc.container_id(pointer).ok_or("the list has no text at this index")?;
            Place { container: Some(text), rest: String::new() }
        } else {
            let record = doc.container_id(parent).filter(|_| doc.at_pointer(parent).is_map());
            Place { container: Some(record.ok_or("its record does not exist")?), rest: rest.to_owned() }
        };
        if place.read(doc).is_err() {
            return Err("the value there is not a string");
        }
        Ok(place)
    }

    /// `None` while the record is deleted.
    pub(super) fn pointer(&self, doc: &Doc) -> Option<String> {
        let Some(container) = &self.container else { return Some(self.rest.clone()) };
        Some(doc.locate(container)? + &self.rest)
    }

    /// `None` if the key is absent. It fails while the record is deleted, or has a value of another type there.
    pub(super) fn read<'a>(&self, doc: &'a Doc) -> Result<Option<Stored<'a>>, HandleError> {
        stored_at(doc, &self.pointer(doc).ok_or(HandleError::FieldGone)?)
    }

    /// Runs `edit` in a transaction. Returns `None` if [`read`](Self::read) fails, or if the map around the text is absent.
    pub(super) fn edit<R>(
        &self,
        doc: &mut Doc,
        now: u64,
        edit: impl FnOnce(&mut TextMut<'_>) -> R,
    ) -> Option<R> {
        let pointer = self.pointer(doc)?;
        stored_at(doc, &pointer).ok()?;
        // A map with only this text might lack fields that the app's type needs.
        if nearest_stored(doc, &pointer) != parent_of(&pointer) {
            return None;
        }
        let steps = steps_to(doc, &pointer);
        doc.transact(now, |tx| in_map(tx, &steps, edit))
    }
}

fn parent_of(pointer: &str) -> &str {
    &pointer[..pointer.rfind('/').unwrap_or(0)]
}

/// The pointer of the innermost map or list above a place that the document has.
fn nearest_stored<'a>(doc: &Doc, pointer: &'a str) -> &'a str {
    let mut above = parent_of(pointer);
    while !above.is_empty() {
        let found = doc.at_pointer(above);
        if found.is_map() || found.list_len().is_some() {
            break;
        }
        above = parent_of(above);
    }
    above
}

fn stored_at<'a>(doc: &'a Doc, pointer: &str) -> Result<Option<Stored<'a>>, HandleError> {
    let found = doc.at_pointer(pointer);
    if let Some(string) = found.plain_string() {
        return Ok(Some(Stored::Plain(string)));
    }
    // A text with characters is shown. An emptied one may be hidden by another value.
    if let Some(text) = found.text().filter(|text| !text.is_empty()) {
        return Ok(Some(Stored::Text(text)));
    }
    match found.value() {
        // Null is how an optional text is stored before it has been written.
        None | Some(Value::Scalar(Scalar::Null)) => Ok(None),
        Some(value) if value.as_str().is_some() => {
            Ok(Some(found.text().map_or(Stored::Plain(""), Stored::Text)))
        }
        Some(_) => Err(HandleError::FieldGone),
    }
}

/// A key or an index, and whether it leads to a list.
struct Step {
    key: String,
    is_list: bool,
}

fn steps_to(doc: &Doc, pointer: &str) -> Vec<Step> {
    let (mut steps, mut end) = (Vec::new(), 0);
    for key in pointer.split('/').skip(1) {
        end += 1 + key.len();
        let is_list = end < pointer.len() && doc.at_pointer(&pointer[..end]).list_len().is_some();
        steps.push(Step { key: unescape_key(key).into_owned(), is_list });
    }
    steps
}

fn in_map<R>(map: &mut MapMut<'_>, steps: &[Step], edit: impl FnOnce(&mut TextMut<'_>) -> R) -> Option<R> {
    match steps.split_first()? {
        // A text that was merely written to would take its key along when it is emptied.
        (step, []) => Some(edit(&mut map.create_text(&step.key))),
        (step, rest) if step.is_list => in_list(&mut map.list(&step.key), rest, edit),
        (step, rest) => in_map(&mut map.map(&step.key), rest, edit),
    }
}

fn in_list<R>(list: &mut ListMut<'_>, steps: &[Step], edit: impl FnOnce(&mut TextMut<'_>) -> R) -> Option<R> {
    let (step, rest) = steps.split_first()?;
    let index = step.key.parse().ok()?;
    match rest {
        [] => Some(edit(&mut list.text(index)?)),
        _ if step.is_list => in_list(&mut list.list(index)?, rest, edit),
        _ => in_map(&mut list.map(index)?, rest, edit),
    }
}

/// The pointers of all maps that have `id` under `key`.
pub fn records_with(value: &Value, key: &str, id: &Value) -> Vec<String> {
    // Only the pointers of the few matches are built, on the way back from them.
    let mut found = Vec::new();
    match value {
        Value::Map(entries) => {
            if entries.get(key) == Some(id) {
                found.push(String::new());
            }
            for (name, entry) in entries {
                for below in records_with(entry, key, id) {
                    found.push(format!("/{}{below}", escape_key(name)));
                }
            }
        }
        Value::List(elements) => {
            for (index, element) in elements.iter().enumerate() {
                for below in records_with(element, key, id) {
                    found.push(format!("/{index}{below}"));
                }
            }
        }
        _ => {}
    }
    found
}
