//! [`Mirrored`]: the documents that a daemon receives from devices that do not accept its edits.

use crdt::sync::{DocId, Interest};
use sync_daemon_store::reserved;

/// The documents that may not be changed here. An edit to one would look saved but stay on this daemon, and take effect
/// whenever a later pairing allows it.
#[derive(Debug, Default)]
pub struct Mirrored {
    read: Interest,
    written: Interest,
}

impl Mirrored {
    /// Some device lets this daemon only read `read`, and some device accepts its edits to `written`.
    pub fn new(read: Interest, written: Interest) -> Self {
        Mirrored { read, written }
    }

    pub(super) fn includes(&self, doc: &DocId) -> bool {
        if self.read.names.is_empty() && self.read.prefixes.is_empty() {
            return false;
        }
        let owner = reserved::owner(doc);
        let doc = owner.as_ref().unwrap_or(doc);
        self.read.includes(doc) && !self.written.includes(doc)
    }
}
