//! [`File`]: what all blocks of one file are checked against.

use std::sync::Arc;

use crdt_core::codec::DecodeError;
use crdt_core::{Span, VersionVector};

use super::damage::Damage;
use super::file_block::FileBlock;

#[derive(Debug)]
pub(crate) struct File {
    version: VersionVector,
    horizon: VersionVector,
    damage: Damage,
}

impl File {
    pub(crate) fn new(version: VersionVector, horizon: VersionVector, damage: Damage) -> Arc<File> {
        Arc::new(File { version, horizon, damage })
    }

    pub(crate) fn version(&self) -> &VersionVector {
        &self.version
    }

    pub(crate) fn horizon(&self) -> &VersionVector {
        &self.horizon
    }

    /// Whether some of these events are in the file.
    pub(crate) fn has_some_of(&self, span: Span) -> bool {
        span.after < self.version.get(span.replica)
    }

    pub(crate) fn damage(&self) -> &Damage {
        &self.damage
    }

    /// The content of a block. A malformed one is recorded as damage.
    pub(crate) fn or_empty<T: Default>(&self, decoded: Result<T, DecodeError>, block: &FileBlock) -> T {
        self.damage.or_empty(decoded, &|w| block.encode(w))
    }
}
