//! Editing a document so that it has the content of an earlier version.
