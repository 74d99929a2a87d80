//! [`Address`]: names a part of a document in a way that the edits of others do not outdate.

use std::fmt;
use std::sync::Arc;

use crdt::doc::Value;
use crdt::internal::unescape_key;
use parking_lot::Mutex;
use sync_daemon_client::records_with;

use crate::error::RawErrorKind::{Invalid, NotFound};
use crate::error::Result;

/// The way from the root to a part. It has keys and the ids of records, but no positions in lists.
#[derive(Clone, Debug, Default)]
pub(crate) struct Address(Vec<Step>);

#[derive(Clone, Debug)]
enum Step {
    /// A key of a map, escaped as in a JSON pointer.
    Key(String),
    Record(Arc<Record>),
}

/// The record at any depth that has this id under this key.
#[derive(Debug)]
struct Record {
    key: String,
    id: Value,
    /// The same id in upper case, if it is a UUID. The layers read both cases as one value, and write the lower one.
    other_spelling: Option<Value>,
    last_place: Mutex<Option<String>>,
}

impl Address {
    pub(crate) fn at(&self, path: &str) -> Result<Address> {
        if !path.is_empty() && !path.starts_with('/') {
            return Err(Invalid.because(format_args!("the path {path:?} must start with a slash")));
        }
        let mut steps = self.0.clone();
        steps.extend(path.split('/').skip(1).map(|key| Step::Key(key.to_owned())));
        Ok(Address(steps))
    }

    pub(crate) fn record(&self, key: String, id: Value) -> Address {
        let mut steps = self.0.clone();
        let other_spelling = id.as_str().filter(|id| is_uuid(id)).map(|id| id.to_ascii_uppercase().into());
        steps.push(Step::Record(Arc::new(Record { key, id, other_spelling, last_place: Mutex::default() })));
        Address(steps)
    }

    /// The address of the map that the part is in, and the part's key there. `None` for the root and for a record.
    pub(crate) fn split_key(&self) -> Option<(Address, String)> {
        let (Step::Key(key), parent) = self.0.split_last()? else { return None };
        Some((Address(parent.to_vec()), unescape_key(key).into_owned()))
    }

    /// Whether the part's map is there, and lacks its key.
    pub(crate) fn is_absent(&self, root: &Value) -> Result<bool> {
        Ok(root.pointer(&self.pointer(root)?).is_none())
    }

    /// The JSON pointer that leads to the part now. Its last key may have no value.
    pub(crate) fn pointer(&self, root: &Value) -> Result<String> {
        let mut pointer = String::new();
        for step in &self.0 {
            let parent = self.value_at(root, &pointer)?;
            match step {
                Step::Key(_) if parent.as_list().is_some() => {
                    return Err(Invalid.because(format_args!(
                        "{self} has a position in a list, which changes when others edit; name the record by its id"
                    )));
                }
                Step::Key(key) => {
                    pointer.push('/');
                    pointer.push_str(key);
                }
                Step::Record(record) => pointer.push_str(&self.locate(record, parent)?),
            }
        }
        Ok(pointer)
    }

    /// The pointer of the part, and its value.
    pub(crate) fn find<'a>(&self, root: &'a Value) -> Result<(String, &'a Value)> {
        let pointer = self.pointer(root)?;
        let value = self.value_at(root, &pointer)?;
        Ok((pointer, value))
    }

    fn value_at<'a>(&self, root: &'a Value, pointer: &str) -> Result<&'a Value> {
        root.pointer(pointer).ok_or_else(|| {
            NotFound.because(format_args!(
                "the document has nothing at {self}; give the part a default, or update its parent"
            ))
        })
    }

    /// The pointer of a record below its parent.
    fn locate(&self, record: &Record, parent: &Value) -> Result<String> {
        let Record { key, id, other_spelling, last_place } = record;
        let mut last_place = last_place.lock();
        // A search costs more than the rest of an update, and most records are where they were.
        let id_at = |place: &str| parent.pointer(place)?.as_map()?.get(key);
        let is_wanted = |found: &Value| found == id || Some(found) == other_spelling.as_ref();
        if let Some(place) = last_place.as_deref().filter(|place| id_at(place).is_some_and(is_wanted)) {
            return Ok(place.to_owned());
        }

        let mut found = records_with(parent, key, id);
        if found.is_empty()
            && let Some(other) = other_spelling
        {
            found = records_with(parent, key, other);
        }
        let Some(place) = found.pop() else {
            return Err(NotFound.because(format_args!("the document has no record at {self}")));
        };
        if !found.is_empty() {
            return Err(Invalid.because(format_args!("several records are at {self}; name their list first")));
        }
        *last_place = Some(place.clone());
        Ok(place)
    }
}

fn is_uuid(id: &str) -> bool {
    let has_groups = id.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    has_groups && id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

/// As in `/board/[id = "c1"]/notes`.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.0 {
            match step {
                Step::Key(key) => write!(f, "/{key}")?,
                Step::Record(record) => write!(f, "/[{} = {}]", record.key, record.id)?,
            }
        }
        Ok(())
    }
}
