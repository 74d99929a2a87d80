//! Reconciling a document with a new value.
