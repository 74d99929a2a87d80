//! Named and periodic versions of documents.
