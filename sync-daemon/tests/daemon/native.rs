//! Tests of the native forms of documents.
