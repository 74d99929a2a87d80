//! [`Mirrored`]: the documents that a daemon receives from devices that do not accept its edits.

use crdt::sync::{DocId, Interest};
use sync_daemon_store::reserved;

/// The documents that only their sources may change here. Any other change would look saved but stay on this daemon, and
/// take effect whenever a later pairing allows it.
#[derive(Debug, Default)]
pub struct Mirrored {
    sources: Vec<Source>,
    /// The subjects of other devices, and the documents that each syncs with their source.
    relays: Vec<(String, Interest)>,
}

#[derive(Debug)]
struct Source {
    subject: String,
    read: Interest,
    written: Interest,
}

impl Mirrored {
    /// Adds a device, by the subject of its links, that lets this daemon read `read` but write only `written`.
    pub fn add(&mut self, subject: String, read: Interest, written: Interest) {
        self.sources.push(Source { subject, read, written });
    }

    /// Adds a device that syncs these documents with their source. What it delivers is at the source too, or will be.
    pub fn add_relay(&mut self, subject: String, docs: Interest) {
        self.relays.push((subject, docs));
    }

    pub(super) fn allows(&self, subject: Option<&str>, doc: &DocId) -> bool {
        if self.sources.is_empty() {
            return true;
        }
        let owner = reserved::owner(doc);
        let doc = &owner.as_ref().unwrap_or(doc).name();
        if self.relays.iter().any(|(relay, docs)| Some(relay.as_str()) == subject && docs.includes(doc)) {
            return true;
        }
        let mut sources =
            self.sources.iter().filter(|it| it.read.includes(doc) && !it.written.includes(doc)).peekable();
        sources.peek().is_none() || sources.any(|source| Some(source.subject.as_str()) == subject)
    }
}
