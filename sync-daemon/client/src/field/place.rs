//! [`Place`]: where the text of a field is, however its record moves.

use crdt::Doc;
use crdt::doc::{ContainerId, ListMut, MapMut, Scalar, TextMut, Value};
use crdt::text::Text;

/// What a document has in the place of a text.
pub(super) enum Stored<'a> {
    Text(&'a Text),
    /// A text starts as a plain string or as nothing, until its first edit.
    Plain(&'a str),
}

/// A text under a key is named by its map, because it may not exist yet, and another one may replace it. A text that is an
/// element of a list names itself.
pub(crate) struct Place {
    /// `None` stands for the root.
    container: Option<ContainerId>,
    /// The last step of the pointer with its slash, or nothing if the container is the text.
    rest: String,
}

impl Place {
    /// The error says why there can be no text at the pointer.
    pub(crate) fn of(doc: &Doc, pointer: &str) -> Result<Place, &'static str> {
        let (parent, rest) = pointer.split_at(pointer.rfind('/').unwrap_or(0));
        let place = if parent.is_empty() {
            Place { container: None, rest: rest.to_owned() }
        } else if doc.at_pointer(parent).list_len().is_some() {
            let text = doc.container_id(pointer).ok_or("the list has no text at this index")?;
            Place { container: Some(text), rest: String::new() }
        } else {
            let record = doc.container_id(parent).filter(|_| doc.at_pointer(parent).is_map());
            Place { container: Some(record.ok_or("its record does not exist")?), rest: rest.to_owned() }
        };
        if place.read(doc).is_none() {
            return Err("the value there is not a string");
        }
        Ok(place)
    }

    /// `None` while the record is deleted.
    pub(super) fn pointer(&self, doc: &Doc) -> Option<String> {
        let Some(container) = &self.container else { return Some(self.rest.clone()) };
        Some(doc.locate(container)? + &self.rest)
    }

    /// `None` while the record is deleted, or has a value of another type there.
    pub(super) fn read<'a>(&self, doc: &'a Doc) -> Option<Stored<'a>> {
        stored_at(doc, &self.pointer(doc)?)
    }

    /// Runs `edit` in a transaction. Returns `None` if [`read`](Self::read) does.
    pub(super) fn edit<R>(
        &self,
        doc: &mut Doc,
        now: u64,
        edit: impl FnOnce(&mut TextMut<'_>) -> R,
    ) -> Option<R> {
        let pointer = self.pointer(doc)?;
        stored_at(doc, &pointer)?;
        let steps = steps_to(doc, &pointer);
        doc.transact(now, |tx| in_map(tx, &steps, edit))
    }
}

fn stored_at<'a>(doc: &'a Doc, pointer: &str) -> Option<Stored<'a>> {
    let found = doc.at_pointer(pointer);
    if let Some(string) = found.plain_string() {
        return Some(Stored::Plain(string));
    }
    match found.text() {
        // A text with characters is shown. An emptied one may be hidden by another value.
        Some(text) if !text.is_empty() => Some(Stored::Text(text)),
        _ if found.value().is_some_and(|value| !can_become_text(&value)) => None,
        Some(text) => Some(Stored::Text(text)),
        None => Some(Stored::Plain("")),
    }
}

/// Null is how an optional text is stored before it has been written.
fn can_become_text(value: &Value) -> bool {
    matches!(value, Value::Scalar(Scalar::Null)) || value.as_str().is_some()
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
        steps.push(Step { key: key.replace("~1", "/").replace("~0", "~"), is_list });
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
                    found.push(format!("/{}{below}", name.replace('~', "~0").replace('/', "~1")));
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
