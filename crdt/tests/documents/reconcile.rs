//! Reconciling a document with a value.
