//! Values, JSON and serde types in and out of documents.
