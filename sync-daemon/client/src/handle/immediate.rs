//! [`Immediate`]: the edits of a handle, made at once on the caller's thread.

use crdt::Doc;
use crdt::doc::{MapMut, Overlap, Shape};

use super::Handle;
use crate::error::{Abort, HandleError};
use crate::options::Content;

/// The edits of a [`Handle`] for the thread of a window, from [`Handle::now`].
///
/// Each call has applied its edit when it returns, so edits keep their order and the next read shows them. The edit is saved and
/// sent in the background. A call never waits for the network or for the disk to write. It can wait for the client's present
/// turn, which takes a few milliseconds at most unless a large change of the same document is being merged.
///
/// Closures run on the caller's thread, and may borrow from it. Inside one, reading with [`Handle::get`] works, and a further
/// edit fails with [`HandleError::Nested`]. A panic goes on in the caller, and leaves the handle usable.
#[derive(Debug)]
pub struct Immediate<'a, T>(&'a Handle<T>);

impl<T: Content> Handle<T> {
    /// The edits that need no `await`.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// for key in "Trip".chars() {
    ///     note.now().update(|note| Ok(note.title.push(key)))?;
    /// }
    /// assert_eq!(note.get()?.title, "Trip");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn now(&self) -> Immediate<'_, T> {
        Immediate(self)
    }
}

impl<T: Content> Immediate<'_, T> {
    /// Like [`Handle::update`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let clicked = "i1";
    /// note.now().update(|note| Ok(note.items.retain(|item| item.id != clicked)))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn update<R>(&self, change: impl FnOnce(&mut T) -> Result<R, Abort>) -> Result<R, HandleError> {
        self.update_at("", change)
    }

    /// Like [`Handle::update_at`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update_at("/items", |items: &mut Vec<Item>| Ok(items.reverse()))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn update_at<P: Content, R>(
        &self,
        path: &str,
        change: impl FnOnce(&mut P) -> Result<R, Abort>,
    ) -> Result<R, HandleError> {
        let change = |part: &mut P| change(part).map_err(HandleError::Aborted);
        self.write_at(path, |map, path, shape| map.try_update_with(path, shape, change))
    }

    /// Like [`Handle::update_from`]. A toolkit that lets widgets change a value calls this at the end of a frame, with the value
    /// that the frame began with. What has arrived during the frame stays.
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let shown = note.get()?;
    /// let mut edited = Note::clone(&shown);
    /// edited.title.push('T'); // as a widget does
    /// note.now().update_from(&shown, &edited)?;
    /// assert_eq!(note.get()?.title, "T");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn update_from(&self, base: &T, edited: &T) -> Result<Vec<Overlap>, HandleError> {
        self.update_from_at("", base, edited)
    }

    /// Like [`Handle::update_from_at`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let shown = note.get()?.body.clone();
    /// note.now().update_from_at("/body", &shown, &format!("{shown}!"))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn update_from_at<P: Content>(
        &self,
        path: &str,
        base: &P,
        edited: &P,
    ) -> Result<Vec<Overlap>, HandleError> {
        self.write_at(path, |map, path, shape| Ok(map.update_from(path, shape, base, edited)?))
    }

    /// Like [`Handle::undo`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// assert!(note.now().undo()?);
    /// assert_eq!(note.get()?.title, "");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn undo(&self) -> Result<bool, HandleError> {
        let binding = self.0.binding();
        binding.edit_now(|doc, undo, now| binding.count_reversal(undo.undo(doc, now)))
    }

    /// Like [`Handle::redo`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// note.now().undo()?;
    /// assert!(note.now().redo()?);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn redo(&self) -> Result<bool, HandleError> {
        let binding = self.0.binding();
        binding.edit_now(|doc, undo, now| binding.count_reversal(undo.redo(doc, now)))
    }

    /// Like [`Handle::edit`].
    ///
    /// # Errors
    /// Those of that call.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().edit(|doc, now| doc.transact(now, |tx| tx.put("title", "Trip")))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn edit<R>(&self, edit: impl FnOnce(&mut Doc, u64) -> R) -> Result<R, HandleError> {
        let recording = self.0.recording;
        self.0.binding().edit_now(|doc, undo, now| recording.run(doc, undo, |doc| edit(doc, now)))
    }

    /// Calls `read` with the raw document, as for its conflicts or its trash.
    ///
    /// # Errors
    /// [`HandleError::Peer`] if the document is deleted or the client has stopped.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// assert!(note.now().read(|doc| doc.conflicts())?.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn read<R>(&self, read: impl FnOnce(&Doc) -> R) -> Result<R, HandleError> {
        self.0.binding().read_now(|doc, _| read(doc))
    }

    fn write_at<R>(
        &self,
        path: &str,
        write: impl FnOnce(&mut MapMut<'_>, &str, &Shape) -> Result<R, HandleError>,
    ) -> Result<R, HandleError> {
        self.edit(|doc, now| self.0.binding().write_at(doc, now, path, write))?
    }
}
