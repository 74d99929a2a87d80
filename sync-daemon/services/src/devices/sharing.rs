//! [`Sharing`]: what one device lets another do. Each side decides that for itself, and a document syncs if both share it.

use crdt::sync::Interest;
use serde::{Deserialize, Serialize};

use super::PairError;
use crate::auth::interest;

/// The most bytes in all patterns for one device. They must fit into a greeting.
const MAX_BYTES: usize = 8 << 10;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sharing {
    pub(super) read: Vec<String>,
    pub(super) write: Vec<String>,
}

/// A change to what a daemon shares with a paired device. Its patterns are those of a [`Grant`](crate::auth::Grant).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SharingChange {
    /// The documents that are no longer shared. They are withdrawn before the others are added.
    pub withdraw: Vec<String>,
    /// The documents that the device may read, but not change.
    pub read: Vec<String>,
    /// The documents that the device may read, change and delete.
    pub write: Vec<String>,
    /// Whether to succeed even if the device may still get withdrawn documents through other daemons.
    pub here_only: bool,
}

impl Sharing {
    /// The documents that may be read, which include those that may be written.
    pub(super) fn readable(&self) -> Interest {
        documents(&self.read).join(&documents(&self.write))
    }

    /// The patterns that `other` does not have in full.
    pub(super) fn beyond(&self, other: &Sharing) -> Vec<String> {
        let mut all = [&self.write[..], &self.read].concat();
        remove(&mut all, &other.readable());
        all
    }

    pub(super) fn changed(mut self, change: &SharingChange) -> Result<Sharing, PairError> {
        let too_wide = || {
            PairError::Invalid(
                "a wider pattern still allows that; withdraw the wider one, and add what should stay",
            )
        };
        let shared = self.readable();
        let withdrawn = interest(&change.withdraw)?;
        if !change.withdraw.iter().all(|pattern| overlap(&matching(pattern), &shared)) {
            return Err(PairError::Invalid(
                "that is not shared with the device; `sync-daemon status` shows what is",
            ));
        }
        remove(&mut self.read, &withdrawn);
        remove(&mut self.write, &withdrawn);
        if overlap(&self.readable(), &withdrawn) {
            return Err(too_wide());
        }

        let read = interest(&change.read)?;
        remove(&mut self.read, &read);
        remove(&mut self.write, &read);
        if overlap(&documents(&self.write), &read) {
            return Err(too_wide());
        }
        self.read.extend(patterns(&read));

        let write = interest(&change.write)?;
        remove(&mut self.read, &write);
        remove(&mut self.write, &write);
        self.write.extend(patterns(&write));

        let bytes: usize = self.read.iter().chain(&self.write).map(String::len).sum();
        if bytes > MAX_BYTES {
            return Err(PairError::Invalid(
                "a device's patterns may have 8 KiB; use prefixes instead of many names",
            ));
        }
        Ok(self)
    }
}

/// The documents that match any of the patterns. Invalid patterns, which only another device can bring, match nothing.
pub(super) fn documents(patterns: &[String]) -> Interest {
    interest(patterns).unwrap_or_default()
}

pub(super) fn matching(pattern: &str) -> Interest {
    documents(&[pattern.to_owned()])
}

/// The reverse of [`documents`].
pub(super) fn patterns(docs: &Interest) -> Vec<String> {
    let prefixes = docs.prefixes.iter().map(|prefix| format!("{prefix}*"));
    prefixes.chain(docs.names.iter().map(ToString::to_string)).collect()
}

pub(super) fn overlap(one: &Interest, other: &Interest) -> bool {
    one.meet(other) != Interest::default()
}

/// Removes the patterns that match nothing beyond `docs`.
fn remove(patterns: &mut Vec<String>, docs: &Interest) {
    patterns.retain(|pattern| !docs.includes_all(&matching(pattern)));
}
