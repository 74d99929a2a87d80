//! What is public only for the other crates of this project. Any of it can change in any release.

#[cfg(feature = "json")]
#[doc(no_inline)]
pub use crate::blocks::{CELL_TYPES, Outline, Runs, Splice};
#[doc(no_inline)]
pub use crate::encoding::stored::is_compact;
#[doc(no_inline)]
pub use crate::graph::derived::Purpose as DerivedPurpose;
#[doc(no_inline)]
pub use crate::hosting::*;
#[cfg(feature = "serde")]
#[doc(no_inline)]
pub use crate::reconcile::{Reader as ValueReader, Reading, change_structs, merge_readings};
#[doc(no_inline)]
pub use crate::state::nodes::{NodeNumber, ShownNode};
#[doc(no_inline)]
pub use crate::state::values::lazy::{BorrowedValue, LazyValue};
#[doc(no_inline)]
pub use crate::value::pointer::{escape_key, unescape_key};
