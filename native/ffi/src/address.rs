//! [`Address`]: names a part of a document in a way that the edits of others do not outdate.

use std::fmt;

use crdt::doc::Value;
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
    /// The record at any depth that has this id under this key.
    Record { key: String, id: Value },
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
        steps.push(Step::Record { key, id });
        Address(steps)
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
                Step::Record { key, id } => pointer.push_str(&self.only_record(parent, key, id)?),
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
        root.pointer(pointer)
            .ok_or_else(|| NotFound.because(format_args!("the document has nothing at {self}")))
    }

    fn only_record(&self, parent: &Value, key: &str, id: &Value) -> Result<String> {
        let mut found = records_with(parent, key, id);
        let Some(record) = found.pop() else {
            return Err(NotFound.because(format_args!("the document has no record at {self}")));
        };
        if !found.is_empty() {
            return Err(Invalid.because(format_args!("several records are at {self}; name their list first")));
        }
        Ok(record)
    }
}

/// As in `/board/[id = "c1"]/notes`.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.0 {
            match step {
                Step::Key(key) => write!(f, "/{key}")?,
                Step::Record { key, id } => write!(f, "/[{key} = {id}]")?,
            }
        }
        Ok(())
    }
}
