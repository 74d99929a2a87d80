//! The types through which an app reads a document.
//!
//! | file | reads |
//! |---|---|
//! | `refs.rs` | a path step by step, with typed results |
//! | `tree.rs` | a movable tree |
//! | `spans.rs` | rich text, as runs with equal attributes |
//! | `rich.rs` | the whole document, with the formatting of its texts |
//! | `cursor.rs` | positions in texts and lists that survive edits |
//! | `display.rs` | the whole document, formatted for people |

#[cfg(feature = "serde")]
pub(crate) mod aliases;
pub(crate) mod cursor;
pub(crate) mod display;
pub(crate) mod refs;
pub(crate) mod rich;
pub(crate) mod spans;
pub(crate) mod tree;

pub(crate) use crate::state::container_id;
