//! Tests of versions of documents.
