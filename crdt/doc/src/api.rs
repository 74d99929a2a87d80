//! [`Doc`](doc::Doc), and the handles that borrow or own one. They form one layer, because a document hands out
//! transactions and a transaction shows its document.
//!
//! | module | contents |
//! |---|---|
//! | `doc` | the document and its methods |
//! | `edit` | `Tx`, and the handles that edit each container type |
//! | `read`, `plain` | typed references, trees, cursors and spans; the content for serde |
//! | `schema` | typed access through derived structs |
//! | `undo`, `rebase` | running recorded edits again |
//! | `utf16` | positions in UTF-16 code units, and Quill deltas that use them |

pub(crate) mod doc;
pub(crate) mod edit;
#[cfg(feature = "serde")]
pub mod plain;
pub(crate) mod read;
pub(crate) mod rebase;
pub mod schema;
pub(crate) mod undo;
pub(crate) mod utf16;
