//! Makes an [`Action`] on a document, and saves and loads one.

use crdt_core::{ApplyError, ReplicaId, Replicated, VersionVector};
use crdt_doc::{Doc, MapMut, Scalar, Shape};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::action::{Action, Edit, Path, Way, pointer};
use super::schema::{FIELDS, read};

type Failure = Box<dyn std::error::Error>;

/// The app that makes the calls.
pub(super) struct App {
    pub(super) shape: Shape,
    pub(super) has_structs: bool,
}

impl App {
    pub(super) fn initialize(&self, doc: &mut Doc, content: &Value) -> Result<(), Failure> {
        doc.initialize_with(&self.typed(content), &self.shape)?;
        Ok(())
    }

    pub(super) fn reconcile(&self, tx: &mut MapMut<'_>, path: &str, value: &Value) -> Result<(), Failure> {
        Ok(tx.reconcile_with(path, &self.typed(value), &self.shape.at(path))?)
    }

    /// `after` is the whole value that the app wants, and `written` the path of the changed part in it.
    pub(super) fn make(
        &self,
        doc: &mut Doc,
        open: &crdt_doc::OpenTransaction,
        action: &Action,
        (after, written): (&Value, &Path),
    ) -> Result<(), Failure> {
        let wanted = |path: &str| after.pointer(path).unwrap_or(&Value::Null);
        if let Way::Reconcile(depth) | Way::Update(depth) = action.way {
            let path = pointer(&action.path[..depth]);
            let tx = &mut open.edit(doc);
            if action.way == Way::Reconcile(depth) {
                return self.reconcile(tx, &path, wanted(&path));
            }
            let shape = self.shape.at(&path);
            if self.has_structs {
                return Ok(
                    tx.update_with(&path, &shape, |old: &mut Structs| old.0.clone_from(wanted(&path)))?
                );
            }
            return Ok(tx.update_with(&path, &shape, |old: &mut Value| old.clone_from(wanted(&path)))?);
        }

        let path = pointer(&action.path);
        let shape = self.shape.at(&path);
        let value = wanted(&pointer(written));
        if let Edit::Copy(from, suffix) = &action.edit {
            let excerpt = doc.excerpt(&pointer(from)).ok_or("the original is missing")?;
            let mut new_id =
                |id: &Scalar| format!("{}{suffix}", json!(id).as_str().unwrap_or_default()).into();
            return Ok(open.edit(doc).insert_copy(&path, &excerpt, &mut new_id)?);
        }
        let tx = &mut open.edit(doc);
        match &action.edit {
            Edit::Set(Value::String(string)) if action.way == Way::Handle => put(tx, &action.path, string)?,
            Edit::Set(_) => tx.put_value_with(&path, &self.typed(value), &shape)?,
            Edit::Cut => tx.delete_value_with(&path, &shape)?,
            Edit::Move(from) => tx.move_value(&pointer(from), &path)?,
            Edit::Add(_) | Edit::Take | Edit::Convert(..) => self.reconcile(tx, &path, value)?,
            _ => tx.insert_value_with(&path, &self.typed(value), &shape)?,
        }
        Ok(())
    }

    fn typed<'v>(&self, value: &'v Value) -> Typed<'v> {
        Typed { value, has_structs: self.has_structs }
    }
}

/// Writes a plain string through the handle of its map.
fn put(map: &mut MapMut<'_>, path: &[String], string: &str) -> Result<(), Failure> {
    match path {
        [key] => map.put(key, string),
        [key, index, rest @ ..] if index.parse::<usize>().is_ok() => {
            let mut list = map.list(key);
            match list.map(index.parse()?).filter(|_| !rest.is_empty()) {
                Some(mut element) => put(&mut element, rest, string)?,
                None => return Err("the element is missing".into()),
            }
        }
        [key, rest @ ..] => put(&mut map.map(key), rest, string)?,
        [] => return Err("the path is empty".into()),
    }
    Ok(())
}

/// Presents the objects of a value to serde as structs, if the app has those.
struct Typed<'v> {
    value: &'v Value,
    has_structs: bool,
}

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let part = |value| Typed { value, ..*self };
        match self.value {
            Value::Array(elements) => serializer.collect_seq(elements.iter().map(part)),
            Value::Object(entries)
                if self.has_structs && FIELDS.iter().any(|name| entries.contains_key(*name)) =>
            {
                let mut fields = serializer.serialize_struct("Object", entries.len())?;
                for name in FIELDS.into_iter().filter(|name| entries.contains_key(*name)) {
                    fields.serialize_field(name, &part(&entries[name]))?;
                }
                fields.end()
            }
            Value::Object(entries) => {
                serializer.collect_map(entries.iter().map(|(key, entry)| (key, part(entry))))
            }
            scalar => scalar.serialize(serializer),
        }
    }
}

/// A value that is read and written as structs and enums would be.
struct Structs(Value);

impl Serialize for Structs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Typed { value: &self.0, has_structs: true }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Structs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(read).map(Structs)
    }
}

/// A way to store a document.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Form {
    File,
    Increment,
    /// What the stores write.
    Stored,
    Compact,
}

impl Form {
    pub(super) const ALL: [Form; 4] = [Form::File, Form::Increment, Form::Stored, Form::Compact];

    pub(super) fn reload(self, doc: &Doc, author: ReplicaId) -> Result<Doc, ApplyError> {
        let delta = match self {
            Form::File => return Doc::load(&doc.save(), author),
            Form::Increment => {
                return Ok(Doc::load_incremental(&doc.save_incremental(&VersionVector::new()), author)?.doc);
            }
            Form::Stored => doc.stored_delta(),
            Form::Compact => doc.compact_delta(false),
        };
        let mut loaded = Doc::new(ReplicaId::from_u128(99));
        loaded.apply_stored(&delta)?;
        loaded.set_author(author);
        Ok(loaded)
    }
}
