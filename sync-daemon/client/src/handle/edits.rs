//! The edits of a [`Handle`] that are awaited. They run on the client's tasks.

use std::sync::Arc;

use crdt::doc::{MapMut, Overlap, Shape, Trashed};
use crdt::sync::Deleted;
use crdt::{Doc, Replicated};

use super::Handle;
use crate::error::{Abort, HandleError};
use crate::options::Content;

/// Unicode sets this character aside for internal use, so no key of an app has it. The npm package uses the same key.
const CREATION: &str = "\u{fdd0}create";

impl<T: Content> Handle<T> {
    /// Lets `change` edit the content, and writes the difference. The cost grows with the document.
    ///
    /// `change` gets the content as it is then. To write a value that the user has been looking at, use
    /// [`update_from`](Self::update_from), because assigning it here would erase what others have written since.
    ///
    /// # Errors
    /// [`HandleError::Aborted`] if `change` fails; see [`HandleError`] for the others. Nothing is written.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let item = Item { id: "i1".into(), text: "Tent".into() };
    /// note.update(|note| Ok(note.items.push(item))).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn update<R: Send + 'static>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, Abort> + Send + 'static,
    ) -> Result<R, HandleError> {
        self.update_at::<T, R>("", change).await
    }

    /// Like [`update`](Self::update), but reads and compares only the part at a JSON pointer. A list index means the
    /// element that is there when `change` runs, so check its id if others may have moved it.
    ///
    /// # Errors
    /// Those of [`update`](Self::update). If the path leads into a record that is gone, the error has the kind `NotFound`,
    /// unless the part alone makes a readable record.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.update_at("/title", |title: &mut String| Ok(title.push_str("Trip"))).await?;
    /// assert_eq!(note.get()?.title, "Trip");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn update_at<P: Content, R: Send + 'static>(
        &self,
        path: &str,
        change: impl FnOnce(&mut P) -> Result<R, Abort> + Send + 'static,
    ) -> Result<R, HandleError> {
        let change = move |part: &mut P| change(part).map_err(HandleError::Aborted);
        self.write_at(path, move |map, path, shape| map.try_update_with(path, shape, change)).await
    }

    /// Saves a form: writes what has changed between `base`, which [`get`](Self::get) returned when the form was opened,
    /// and `edited`. The edits that have arrived since then stay. Returns the parts that both sides have changed.
    ///
    /// # Errors
    /// Those of [`MapMut::update_from`](crdt::doc::MapMut::update_from) and of [`edit`](Self::edit). Nothing is written.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let base = note.get()?;
    /// let edited = Note { title: "Trip".into(), ..Note::clone(&base) };
    /// note.update(|note| Ok(note.body.push_str("Written meanwhile."))).await?;
    /// assert!(note.update_from(base, edited).await?.is_empty());
    /// assert_eq!(note.get()?.body, "Written meanwhile.");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn update_from(&self, base: impl Into<Arc<T>>, edited: T) -> Result<Vec<Overlap>, HandleError> {
        self.update_from_at("", base, edited).await
    }

    /// Like [`update_from`](Self::update_from), for the part at a JSON pointer. The paths of the overlaps start there.
    ///
    /// # Errors
    /// Those of [`update_from`](Self::update_from).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.update(|note| Ok(note.body = "tents".into())).await?;
    /// note.update_from_at("/body", String::from("tent"), String::from("2 tent")).await?;
    /// assert_eq!(note.get()?.body, "2 tents");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn update_from_at<P: Content>(
        &self,
        path: &str,
        base: impl Into<Arc<P>>,
        edited: P,
    ) -> Result<Vec<Overlap>, HandleError> {
        let base = base.into();
        self.write_at(path, move |map, path, shape| Ok(map.update_from(path, shape, &*base, &edited)?)).await
    }

    /// The deleted records, the latest first. An update that writes one of them again restores it.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.update(|note| Ok(note.items.push(Item { id: "i1".into(), text: "Tent".into() }))).await?;
    /// note.update(|note| Ok(note.items.clear())).await?;
    /// assert_eq!(note.trash().await?.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn trash(&self) -> Result<Vec<Trashed>, HandleError> {
        self.edit(|doc, _| {
            doc.load_trash();
            doc.trash()
        })
        .await
    }

    /// Calls `edit` with the raw document and the time in milliseconds, as for rich text or to empty the trash.
    ///
    /// # Errors
    /// Those of [`Documents::edit`](crate::Documents::edit).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.edit(|doc, now| doc.transact(now, |tx| tx.text("body").insert(0, "Bring a tent."))).await?;
    /// assert_eq!(note.get()?.body, "Bring a tent.");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn edit<R: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> Result<R, HandleError> {
        let recording = self.recording;
        self.binding().edit(move |doc, undo, now| recording.run(doc, undo, |doc| edit(doc, now))).await
    }

    async fn write_at<R: Send + 'static>(
        &self,
        path: &str,
        write: impl FnOnce(&mut MapMut<'_>, &str, &Shape) -> Result<R, HandleError> + Send + 'static,
    ) -> Result<R, HandleError> {
        let (binding, path) = (Arc::clone(self.binding()), path.to_owned());
        self.edit(move |doc, now| binding.write_at(doc, now, &path, write)).await?
    }

    /// Writes the content of a new document over its initial content.
    pub(crate) async fn create(&self, content: T) -> Result<(), HandleError> {
        let binding = Arc::clone(self.binding());
        let create = move |doc: &mut Doc, now| {
            if Deleted::identifying_writers(doc.version()).next().is_some() {
                return Err(HandleError::Exists);
            }
            binding.write_at(doc, now, "", |map, path, shape| {
                map.update_with(path, shape, |initial: &mut T| *initial = content)?;
                // Content that equals the initial one is no edit, and only an edit makes a document that must be synced.
                map.put(CREATION, true);
                map.remove(CREATION);
                Ok(())
            })
        };
        self.without_undo().edit(create).await?
    }
}
