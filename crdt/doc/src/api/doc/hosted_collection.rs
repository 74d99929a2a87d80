//! [`HostedCollection`]: what garbage collection means for a document that a peer syncs.

use crdt_core::VersionVector;

/// A peer never knows all devices that may still write, so no version is stable for it. A collection therefore only
/// erases deleted text there, with which every late edit still merges.
#[derive(Debug, Default)]
pub(crate) enum HostedCollection {
    /// The app owns the document, and decides what is stable.
    #[default]
    NotHosted,
    /// A peer has the document. Its store has yet to erase the text that was deleted up to this version.
    Hosted(VersionVector),
}

/// A copy belongs to the app.
impl Clone for HostedCollection {
    fn clone(&self) -> Self {
        HostedCollection::NotHosted
    }
}
