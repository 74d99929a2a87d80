//! [`Error`]: why a call on a vault has failed.

use crdt::sync::BadDocId;
use crdt_vault::VaultError;
use sync_daemon_client::{AttachmentError, DroppedEdits, LogOutError, PeerError, StartError};

use crate::event::Problem;

/// A call on a vault has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The rules of the vault do not allow the call.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// The data directory has no vault.
    #[error("the data directory has no vault; create, join or recover one first")]
    NoVault,
    /// The data directory is taken.
    #[error("the data directory has a vault already; open that, or use another directory")]
    Occupied,
    /// The file with the key of the device is gone or is another vault's, but the documents are still there.
    #[error(
        "the data directory has the documents of a vault, but not its key; recover or join that vault, or use another directory"
    )]
    KeyMissing,
    /// No daemon lets this device connect, usually because of its token.
    #[error("the daemon has refused the connection: {0}")]
    TurnedAway(String),
    /// The device that would join is a member already.
    #[error("this device is a member of the vault already; open the invitation on the device that it is for")]
    AlreadyMember,
    /// The prefix of the configuration cannot start a name.
    #[error("the prefix is not valid: {0}")]
    Prefix(#[from] BadDocId),
    /// The key of the device or the list of members cannot be read or written.
    #[error("cannot use the file of this device: {0}")]
    Io(#[from] std::io::Error),
    /// A store or a connection cannot be started.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A store or a daemon has refused the call.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// An attachment cannot be stored or read.
    #[error(transparent)]
    Attachment(#[from] AttachmentError),
    /// The reference to an attachment has been copied from another document.
    #[error("the attachment belongs to another document; read it there, and attach it to this one")]
    ForeignAttachment,
    /// A presence value is too large.
    #[error("a presence value in a vault may have at most 8 KiB")]
    LargePresence,
    /// A document cannot be synced.
    #[error("{0}")]
    Unsynced(Problem),
    /// A log-out would destroy what may exist only on this device. Nothing was removed from it.
    #[error(
        "this device may have the member's only key to the vault, or the last copy of a document; wait until the vault is synced and the member has another device, or force the log-out"
    )]
    LastKey,
    /// The data of the vault cannot be removed.
    #[error(transparent)]
    LogOut(#[from] LogOutError),
    /// Edits were not saved.
    #[error(transparent)]
    Dropped(#[from] DroppedEdits),
}
