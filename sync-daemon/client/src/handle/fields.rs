//! Opens the text fields of a [`Handle`].

use std::sync::Arc;

use crdt::Doc;
use crdt::doc::{Scalar, Value};
use crdt::internal::unescape_key;

use super::Handle;
use crate::error::HandleError;
use crate::field::{Place, Source, TextField, records_with};
use crate::options::Content;

impl<T: Content> Handle<T> {
    /// Opens the text at a JSON pointer for a text box. The shape must declare it as a text. The field stays with that text,
    /// wherever its record moves. While its key is absent, it shows the serde default.
    ///
    /// An index means the element that is there now, which may not be the one that the user has clicked. For a text in a list,
    /// prefer [`record_field`](Self::record_field).
    ///
    /// # Errors
    /// [`HandleError::NoField`], and those of [`Immediate::read`](super::Immediate::read).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "Bring a tent.")?;
    /// assert_eq!(note.get()?.body, "Bring a tent.");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn field(&self, path: &str) -> Result<TextField, HandleError> {
        self.open_field(path, || Ok(self.binding().view().stored_path(path)))
    }

    /// Like [`field`](Self::field), for the text at `path` inside the record that has `id` under `key`.
    ///
    /// # Errors
    /// Those of [`field`](Self::field). It is also an error if several records have the id and such a text.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update(|note| Ok(note.items.push(Item { id: "i1".into(), text: "Tent".into() })))?;
    /// assert_eq!(note.record_field("id", "i1", "/text")?.text(), "Tent");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn record_field(
        &self,
        key: &str,
        id: impl Into<Scalar>,
        path: &str,
    ) -> Result<TextField, HandleError> {
        let id = Value::Scalar(id.into());
        let no_field = |reason| HandleError::NoField { path: path.to_owned(), reason };
        self.open_field(path, || {
            let records = self.with_value(|value| records_with(value, key, &id))?;
            let mut pointers = Vec::from_iter(records.into_iter().map(|record| record + path));
            // Records of other types may have the same id.
            if pointers.len() > 1 {
                pointers.retain(|pointer| self.binding().options().is_text(pointer));
            }
            let pointer = pointers.pop().ok_or_else(|| no_field("no record has this id and such a text"))?;
            if pointers.is_empty() { Ok(pointer) } else { Err(no_field("several records have this id")) }
        })
    }

    /// `find` returns the stored pointer. It runs while nothing can change the document. `path` is for the errors.
    #[doc(hidden)]
    pub fn open_field<E: From<HandleError>>(
        &self,
        path: &str,
        find: impl FnOnce() -> Result<String, E>,
    ) -> Result<TextField, E> {
        let no_field = |reason| E::from(HandleError::NoField { path: path.to_owned(), reason });
        let place = self.now().read(|doc| {
            if !path.starts_with('/') {
                return Err(no_field("a path starts with a slash"));
            }
            let pointer = find()?;
            // Otherwise another device would write the whole string over what is typed here.
            if !self.binding().options().is_text(&pointer) && doc.text(&pointer).is_none() {
                return Err(no_field("the shape does not declare a text there"));
            }
            Place::of(doc, &pointer, || self.default_at(&pointer).is_some()).map_err(no_field)
        })??;
        Ok(TextField::open(Arc::new(self.clone()), place, self.watch())?)
    }
}

impl<T: Content> Source for Handle<T> {
    fn generation(&self) -> u64 {
        self.binding().generation()
    }

    fn reversals(&self) -> u64 {
        self.binding().reversals()
    }

    fn read(&self, read: &mut dyn FnMut(&Doc) -> Result<(), HandleError>) -> Result<(), HandleError> {
        self.now().read(read)?
    }

    fn edit(
        &self,
        edit: &mut dyn FnMut(&mut Doc, u64) -> Result<(), HandleError>,
    ) -> Result<(), HandleError> {
        self.now().edit(edit)?
    }

    fn default_at(&self, pointer: &str) -> Option<String> {
        let path = self.binding().view().seen_path(pointer)?;
        let mut seen = Value::of(&*self.get().ok()?).ok()?;
        Some(part_at(&mut seen, &path)?.as_str()?.to_owned())
    }

    fn write_over_default(
        &self,
        doc: &mut Doc,
        now: u64,
        pointer: &str,
        text: &str,
    ) -> Result<(), HandleError> {
        let path = self.binding().view().seen_path(pointer).ok_or(HandleError::FieldGone)?;
        // Only serde knows which field of the app's type a path leads to.
        let change = |content: &mut T| {
            let mut seen = Value::of(content)?;
            *part_at(&mut seen, &path).ok_or(HandleError::FieldGone)? = text.into();
            *content = seen.hydrate()?;
            Ok(())
        };
        self.binding().write_at(doc, now, "", |map, root, shape| map.try_update_with(root, shape, change))
    }
}

fn part_at<'a>(mut value: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    for key in path.split('/').skip(1) {
        value = match value {
            Value::Map(entries) => entries.get_mut(&*unescape_key(key))?,
            Value::List(elements) => elements.get_mut(key.parse::<usize>().ok()?)?,
            Value::Scalar(_) => return None,
        };
    }
    Some(value)
}
