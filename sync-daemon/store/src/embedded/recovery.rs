//! Bringing a store back to a usable state: migration from older formats, rebuilding after damage, and quarantine.

pub(super) mod migrate;
pub(super) mod quarantine;
pub(super) mod rebuild;
