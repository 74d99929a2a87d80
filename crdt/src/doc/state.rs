//! The replicated state of a document: its containers, and the texts that order its lists.

pub(super) mod container;
pub(super) mod list;
pub(super) mod marks;
pub(super) mod texts;
pub(super) mod tree;
