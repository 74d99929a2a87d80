//! [`Target`]: what a JSON edit needs from a document, and how a `Doc` provides it.

use crdt::Replicated;
use crdt::doc::{Excerpt, Scalar, Shape, Tx, Value, ValueError};
use crdt::sorted::SortedMap;
use json_patch::jsonptr::{Pointer, PointerBuf};

use super::{JsonError, JsonErrorKind, JsonOptions};

/// What a document has at a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outline {
    Absent,
    Map,
    /// A list of this length.
    List(usize),
    /// A plain value, or a container that is read and written as a whole, such as a text, a set or a tree.
    Other,
}

/// A document to read. Every path leads through existing maps and lists.
pub(super) trait Source {
    /// Does not read the content of a map or list.
    fn outline(&self, path: &Pointer) -> Outline;

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError>;
}

/// A document in a transaction. The patterns of `options` start at its root.
pub(super) trait Target: Source {
    /// Refuses a new value to which a rule cannot apply. The other methods pass over such a rule.
    fn check(
        &self,
        path: &Pointer,
        value: &Value,
        is_element: bool,
        options: &JsonOptions,
    ) -> Result<(), JsonError>;

    /// Makes the fewest edits that give a key or an existing element this value.
    fn set(&mut self, path: &Pointer, value: &Value, options: &JsonOptions) -> Result<(), JsonError>;

    /// Inserts a list element.
    fn insert(&mut self, path: &Pointer, value: &Value, options: &JsonOptions) -> Result<(), JsonError>;

    /// Adds elements to a list, entries with new keys to a map, or characters to a text. The earlier edits may be
    /// committed, so nothing may refuse the edit after this.
    fn append(&mut self, path: &Pointer, more: &Value, options: &JsonOptions) -> Result<(), JsonError>;

    /// Whether a long new string takes less memory if it starts empty, and gets its characters from [`append`](Self::append).
    fn wants_string_appended(&self, path: &Pointer, options: &JsonOptions) -> bool;

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError>;

    /// Moves a list element, so that it has the index `to` afterwards.
    fn move_element(&mut self, path: &Pointer, to: usize) -> Result<(), JsonError>;

    /// Remembers a value with its types and marks, for [`paste`](Self::paste).
    fn copy(&mut self, path: &Pointer) -> Result<(), JsonError>;

    /// Like [`set`](Self::set), with the value that was copied at `from`.
    fn paste(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError>;

    /// Gives a document without any edit one that changes no content, so that it is stored and synced.
    fn create_if_empty(&mut self);
}

pub(super) fn not_found(path: &Pointer) -> JsonError {
    JsonError::new(JsonErrorKind::PathNotFound, "there is no such value").at(path)
}

pub(super) struct DocTarget<'a, 'b> {
    tx: &'a mut Tx<'b>,
    copies: SortedMap<PointerBuf, Excerpt>,
}

impl<'a, 'b> DocTarget<'a, 'b> {
    pub(super) fn new(tx: &'a mut Tx<'b>) -> Self {
        DocTarget { tx, copies: SortedMap::new() }
    }
}

impl Source for DocTarget<'_, '_> {
    fn outline(&self, path: &Pointer) -> Outline {
        let Some((root, rest)) = path.split_front() else { return Outline::Map };
        let place = rest.tokens().fold(self.tx.root(&root.decoded()), |place, key| place.at(&*key.decoded()));
        match place.list_len() {
            Some(len) => Outline::List(len),
            None if place.is_map() => Outline::Map,
            None if place.exists() => Outline::Other,
            None => Outline::Absent,
        }
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        Ok(self.tx.doc().get(path.as_str()))
    }
}

impl Target for DocTarget<'_, '_> {
    fn check(
        &self,
        path: &Pointer,
        value: &Value,
        is_element: bool,
        options: &JsonOptions,
    ) -> Result<(), JsonError> {
        check_shape(path, value, is_element, options)
    }

    fn set(&mut self, path: &Pointer, value: &Value, options: &JsonOptions) -> Result<(), JsonError> {
        self.tx.reconcile_with(path.as_str(), value, &shape_at(path, options)).map_err(invalid)
    }

    fn insert(&mut self, path: &Pointer, value: &Value, options: &JsonOptions) -> Result<(), JsonError> {
        self.tx.insert_value_with(path.as_str(), value, &shape_at(path, options)).map_err(invalid)
    }

    fn append(&mut self, path: &Pointer, more: &Value, options: &JsonOptions) -> Result<(), JsonError> {
        match (more, self.outline(path)) {
            (Value::List(items), Outline::List(len)) => (len..)
                .zip(items)
                .try_for_each(|(index, item)| self.insert(&path.with_trailing_token(index), item, options)),
            (Value::Map(entries), _) => entries
                .iter()
                .try_for_each(|(key, entry)| self.set(&path.with_trailing_token(key), entry, options)),
            _ => Err(not_found(path)),
        }
    }

    fn wants_string_appended(&self, _: &Pointer, _: &JsonOptions) -> bool {
        false
    }

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError> {
        self.tx.delete_value(path.as_str()).map_err(invalid)
    }

    fn move_element(&mut self, path: &Pointer, to: usize) -> Result<(), JsonError> {
        self.tx.move_element(path.as_str(), to).map_err(invalid)
    }

    fn copy(&mut self, path: &Pointer) -> Result<(), JsonError> {
        if self.copies.contains_key(path) {
            return Ok(());
        }
        let excerpt = self.tx.doc().excerpt(path.as_str()).ok_or_else(|| not_found(path))?;
        self.copies.insert(path.to_buf(), excerpt);
        Ok(())
    }

    fn paste(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError> {
        let excerpt = self.copies.get(from).ok_or_else(|| not_found(from))?;
        self.tx.restore(path.as_str(), excerpt).map_err(invalid)
    }

    fn create_if_empty(&mut self) {
        if self.tx.doc().version().is_empty() {
            self.tx.put("", Scalar::Null);
            self.tx.remove("");
        }
    }
}

pub(super) fn check_shape(
    path: &Pointer,
    value: &Value,
    is_element: bool,
    options: &JsonOptions,
) -> Result<(), JsonError> {
    options.shape().at(path.as_str()).check(value, is_element).map_err(|error| {
        let inner = Pointer::parse(error.path()).unwrap_or(Pointer::root());
        JsonError::new(JsonErrorKind::InvalidValue, error.kind().to_string()).at(&path.concat(inner))
    })
}

fn shape_at(path: &Pointer, options: &JsonOptions) -> Shape {
    options.shape().at(path.as_str()).lenient()
}

pub(super) fn invalid(error: ValueError) -> JsonError {
    JsonError::new(JsonErrorKind::InvalidValue, error.to_string())
}
