//! Merging: validating another replica's delta and joining it into a document.

pub(super) mod causality;
pub(super) mod clock_skew;
pub(super) mod split;
pub(super) mod validate;
