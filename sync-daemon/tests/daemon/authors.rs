//! Which subject may write under which replica id.
