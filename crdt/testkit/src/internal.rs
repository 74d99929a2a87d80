//! What is public only for the other crates of this project. Any of it can change in any release.

#[doc(no_inline)]
pub use crate::raised::Raised;
#[doc(no_inline)]
pub use crate::rng::{Rng, mix};
#[doc(no_inline)]
pub use crate::semantics::{Action, Palette, Shown};
