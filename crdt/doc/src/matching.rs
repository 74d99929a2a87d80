//! Decides whether two values are the same record or block. It knows no document.

pub(crate) mod diff;
#[cfg(feature = "serde")]
pub(crate) mod elements;
#[cfg(feature = "serde")]
pub(crate) mod identity;
#[cfg(feature = "serde")]
pub(crate) mod likeness;
pub(crate) mod long_diff;
