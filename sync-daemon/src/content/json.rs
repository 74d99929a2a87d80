//! Writing JSON values and patches to a document.
