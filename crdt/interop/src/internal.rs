//! What is public only for the other crates of this project. Any of it can change in any release.

#[cfg(feature = "automerge")]
#[doc(no_inline)]
pub use crate::automerge::{SHARED_ACTOR_ID, with_formatting};
#[cfg(feature = "yjs")]
#[doc(no_inline)]
pub use crate::yjs::edit;
