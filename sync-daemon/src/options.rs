//! [`PeerOptions`]: further settings of a peer.

use crdt::sync::DocId;

/// Settings of a [`Peer`](crate::Peer) besides its [`PeerConfig`](crate::PeerConfig), for
/// [`Peer::start_with`](crate::Peer::start_with). More may be added, so start from the default.
///
/// ```
/// let mut options = sync_daemon::PeerOptions::default();
/// options.yjs_keep_deleted.push("yjs/history/".into());
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PeerOptions {
    /// Prefixes of the names of Yjs documents whose clients are also sent deleted content, such as `yjs/history/`. Apps that show
    /// snapshots (`gc: false`) need this. Clients of all other documents get only the length of what was deleted.
    pub yjs_keep_deleted: Vec<String>,
}

impl PeerOptions {
    pub(crate) fn keeps_deleted_in(&self, doc: &DocId) -> bool {
        self.yjs_keep_deleted.iter().any(|prefix| doc.as_str().starts_with(prefix))
    }
}
