//! Conversions between documents, values, JSON and serde types.
//!
//! | file | contents |
//! |---|---|
//! | `serialize.rs` | turns a `Serialize` type into a `Node` |
//! | `node.rs` | a value that is about to be written |
//! | `hydrate.rs` | reads a `Deserialize` type from a value |
//! | `retry.rs` | reads it again in another way, where serde hides what the type expects |
//! | `unfit.rs` | reads it without the parts that the type cannot read |
//! | `probe.rs` | finds out which fields a `Deserialize` type has |
//! | `json.rs` | the lossless JSON form of a value |
//! | `error.rs` | the error of all these conversions |

#[cfg(feature = "serde")]
mod error;
#[cfg(feature = "serde")]
pub(crate) mod hydrate;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "serde")]
pub(crate) mod node;
#[cfg(feature = "serde")]
pub(crate) mod probe;
#[cfg(feature = "serde")]
pub(crate) mod retry;
#[cfg(feature = "serde")]
pub(crate) mod serialize;
#[cfg(feature = "serde")]
mod unfit;

#[cfg(feature = "serde")]
pub use error::{ValueError, ValueErrorKind};
#[cfg(feature = "serde")]
pub use unfit::Unfit;

/// The deepest nesting of lists and maps that a conversion follows. It exceeds `Doc::MAX_DEPTH` because a tree
/// takes two levels in a document, but three in a value.
#[cfg(feature = "serde")]
const MAX_DEPTH: usize = 100;
