//! The undo history of a [`Handle`], as an edit menu needs it.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use crdt::Doc;
use crdt::doc::UndoManager;

use super::Handle;
use crate::error::HandleError;
use crate::options::Content;

/// Whether the edits of a handle become undo steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recording {
    On,
    Off,
}

impl Recording {
    pub(super) fn run<R>(self, doc: &mut Doc, undo: &mut UndoManager, edit: impl FnOnce(&mut Doc) -> R) -> R {
        if self == Recording::On {
            return edit(doc);
        }
        undo.pause(doc);
        // After a panic, the user's further edits must be recorded again.
        let result = catch_unwind(AssertUnwindSafe(|| edit(doc)));
        undo.resume(doc);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl<T: Content> Handle<T> {
    /// Undoes this device's last step, and returns whether there was one.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.update(|note| Ok(note.title = "Trip".into())).await?;
    /// assert!(note.undo().await?);
    /// assert_eq!(note.get()?.title, "");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn undo(&self) -> Result<bool, HandleError> {
        let binding = Arc::clone(self.binding());
        self.binding().edit(move |doc, undo, now| binding.count_reversal(undo.undo(doc, now))).await
    }

    /// Redoes the last undone step, and returns whether there was one.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.update(|note| Ok(note.title = "Trip".into())).await?;
    /// note.undo().await?;
    /// assert!(note.redo().await?);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn redo(&self) -> Result<bool, HandleError> {
        let binding = Arc::clone(self.binding());
        self.binding().edit(move |doc, undo, now| binding.count_reversal(undo.redo(doc, now))).await
    }

    /// Whether there is a step to undo. It is `false` whenever [`Immediate::undo`](super::Immediate::undo) could not run, as
    /// after a deletion.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// assert!(!note.can_undo());
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// assert!(note.can_undo());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn can_undo(&self) -> bool {
        self.binding().read_now(|doc, undo| undo.undo_steps(doc) > 0).unwrap_or(false)
    }

    /// Like [`can_undo`](Self::can_undo), for a step to redo.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// note.now().undo()?;
    /// assert!(note.can_redo());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn can_redo(&self) -> bool {
        self.binding().read_now(|doc, undo| undo.redo_steps(doc) > 0).unwrap_or(false)
    }

    /// Ends the undo step, so that the next edit begins another however soon it follows. Call it before and after a command,
    /// which would otherwise join the typing around it.
    ///
    /// # Errors
    /// Those of [`Immediate::read`](super::Immediate::read).
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.now().update(|note| Ok(note.body.push_str("tent")))?;
    /// note.stop_capturing()?;
    /// note.now().update(|note| Ok(note.body.make_ascii_uppercase()))?;
    /// note.now().undo()?;
    /// assert_eq!(note.get()?.body, "tent");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn stop_capturing(&self) -> Result<(), HandleError> {
        self.binding().read_now(|doc, undo| undo.stop_capturing(doc))
    }

    /// A clone whose edits undo skips, for what the app writes by itself. The steps to redo stay too.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.without_undo().now().update(|note| Ok(note.title = "Imported".into()))?;
    /// assert!(!note.can_undo());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn without_undo(&self) -> Self {
        Handle { shared: Arc::clone(&self.shared), recording: Recording::Off }
    }
}
