//! What is public only for the other crates of this project. Any of it can change in any release.

#[doc(no_inline)]
pub use crate::conceal::{Conceal, ReaderPolicy};
#[doc(no_inline)]
pub use crate::docs::offload::checked::CheckedEdits;
#[cfg(feature = "testkit")]
#[doc(no_inline)]
pub use crate::fuzzing::round_trip_frames;
#[doc(no_inline)]
pub use crate::gate::{LARGE_VALUE, MAX_FREEING_DELTA};
#[doc(no_inline)]
pub use crate::link::parts::{Part, Subject};
