//! [`OpenOptions`]: what an app says once about a document.

use crdt::Doc;
use crdt::doc::{Shape, UndoManager, UndoOptions, ValueError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A type that a document can be opened as. Derive `Serialize` and `Deserialize` to get it.
pub trait Content: Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Content for T {}

/// The initial content, shape and undo settings with which [`Client::open`](crate::Client::open) opens a document.
#[derive(Clone, Debug)]
pub struct OpenOptions<T> {
    initial: T,
    shape: Shape,
    undo: UndoOptions,
}

impl<T: Content> OpenOptions<T> {
    /// Options with this [initial content](Doc::initialize), and a [declared](Shape::declared) shape without rules.
    ///
    /// The content must be the same on all devices. To start one document with content of its own, use
    /// [`Client::create`](crate::Client::create).
    pub fn new(initial: T) -> Self {
        OpenOptions { initial, shape: Shape::new().declared(), undo: UndoOptions::default() }
    }

    /// Sets the shape, and declares it. Its patterns start at the root.
    #[must_use]
    pub fn shape(self, shape: Shape) -> Self {
        self.shape_as_is(shape.declared())
    }

    /// Sets the shape without declaring it, so that the document gets neither moves nor a trash from it.
    #[must_use]
    pub fn shape_as_is(self, shape: Shape) -> Self {
        OpenOptions { shape, ..self }
    }

    /// Sets which edits form one undo step, and how many steps are kept.
    #[must_use]
    pub fn undo(self, undo: UndoOptions) -> Self {
        OpenOptions { undo, ..self }
    }

    pub(crate) fn shape_at(&self, path: &str) -> Shape {
        self.shape.at(path).hide_unfit().within::<T>()
    }

    pub(crate) fn is_text(&self, path: &str) -> bool {
        self.shape.is_text(path)
    }

    pub(crate) fn check(&self) -> Result<(), ValueError> {
        self.shape.check_type::<T>()
    }

    pub(crate) fn initialize(&self, doc: &mut Doc) -> Result<bool, ValueError> {
        doc.initialize_with(&self.initial, &self.shape)
    }

    pub(crate) fn start_undo(&self, doc: &mut Doc) -> UndoManager {
        UndoManager::new(doc, self.undo.clone())
    }
}
