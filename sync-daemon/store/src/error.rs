//! The errors of a peer.

use std::net::SocketAddr;
use std::path::PathBuf;

use thiserror::Error;

/// A peer could not be started. Nothing is left running, and nothing on disk was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The address cannot be listened on.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// Other machines can reach the address, directly or through the public URL. The peer has no authentication, and
    /// `AuthOptions::no_auth` is not set.
    #[error(
        "{address} can be reached from other machines{}, and anyone there could read and write everything: add --keys, --issuer, \
         --jwks or --auth-url, or allow it with --no-auth (--insecure waives only TLS)",
        if .address.ip().is_loopback() { " through --public-url" } else { "" }
    )]
    Exposed {
        /// The address.
        address: SocketAddr,
    },
    /// Other machines can reach the address. The peer has no certificate, and `PeerConfig::insecure` is not set.
    #[error(
        "{address} can be reached from other machines, and others could read the traffic: add --tls-cert and --tls-key, or \
         allow it with --insecure, for example behind a proxy that has TLS"
    )]
    Unencrypted {
        /// The address.
        address: SocketAddr,
    },
    /// The data directory cannot be created or written to.
    #[error("cannot use the data directory {}", path.display())]
    DataDir {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A client cannot tell who its user is, or its token is another user's.
    #[error(transparent)]
    User(UserError),
    /// Another process has the store open.
    #[error("another process is using {}: each daemon needs its own data directory", path.display())]
    InUse {
        /// The store's file.
        path: PathBuf,
    },
    /// The store cannot be opened: it is damaged, it has a newer format, or it contains Yjs or Automerge
    /// documents and the `gateways` feature is off. Its file was not changed.
    #[error("cannot open the store {}: {reason}; the file was not changed", path.display())]
    Store {
        /// The store's file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A certificate or its key cannot be used.
    #[error("cannot use the certificate {}: {reason}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The interest exceeds the limit on names and prefixes.
    #[error(
        "too many names and prefixes in the interest: use one prefix for many documents instead of their names"
    )]
    TooManyInterests,
    /// A peer's address is not of the form `ws://host:port` or `wss://host`.
    #[error("{address:?} is not a valid peer address: expected ws://host:port or wss://host")]
    Address {
        /// The invalid address.
        address: String,
    },
    /// A retention period is set, but there is no store to trim.
    #[error("a retention period needs a data directory or a database")]
    RetentionWithoutStore,
    /// A rule for deleting old folders cannot be used.
    #[error("cannot expire {pattern:?}: {reason}")]
    Expiry {
        /// The pattern of the rule.
        pattern: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A setting for authentication, a key set, or the list of revocations cannot be used.
    #[error("{reason}")]
    Auth {
        /// What cannot be used, and why.
        reason: String,
    },
    /// A webhook is set, but there is no store, and so no change feed to send from.
    #[error("a webhook needs a data directory")]
    WebhookWithoutStore,
    /// Periodic versions are configured, but there is no store to keep them.
    #[error("periodic versions need a data directory")]
    VersionsWithoutStore,
    /// The database or the bus of a fleet cannot be used, or the other settings do not fit them.
    #[error("{reason}")]
    Fleet {
        /// What is wrong. It never contains a password.
        reason: String,
    },
    /// A setting for the links to other daemons, or the file of paired devices, cannot be used.
    #[error("{reason}")]
    Links {
        /// What cannot be used, and why.
        reason: String,
    },
    /// A setting of the HTTP server cannot be used.
    #[error("{reason}")]
    Http {
        /// What cannot be used, and why.
        reason: String,
    },
    /// The decider is not valid, or does not fit the other settings.
    #[error("{reason}")]
    Decider {
        /// What is wrong.
        reason: String,
    },
}

/// Local data cannot be used for the user that the app or its access token names.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum UserError {
    /// Nothing says who the user is. Nothing has changed.
    #[error(
        "cannot tell who the user is, because {reason}; pass the user's id as `user` when you start the client"
    )]
    Unknown {
        /// What is missing.
        reason: &'static str,
    },
    /// The token is another user's. It has not been used, and a running client has stopped. Its edits stay in its data directory.
    #[error("the access token is that of another user than the local data; start a new client for that user")]
    Other,
    /// The user has logged out, or the client has got another user's token before.
    #[error("the user has logged out or changed; start a new client")]
    Ended,
    /// The owners cannot be read or written, or a user's files cannot be removed.
    #[error("cannot use the data directory {}", path.display())]
    DataDir {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
}

impl From<UserError> for StartError {
    fn from(error: UserError) -> Self {
        match error {
            UserError::DataDir { path, source } => StartError::DataDir { path, source },
            error => StartError::User(error),
        }
    }
}

/// A call on a peer failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PeerError {
    /// The peer has been shut down.
    #[error("the peer has been shut down; nothing was done")]
    Stopped,
    /// The document cannot be opened; nothing changed.
    #[error(transparent)]
    Open(#[from] crdt::sync::OpenError),
    /// The delta was not applied; nothing changed.
    #[error(transparent)]
    Apply(#[from] crdt::ApplyError),
    /// The edit could not be synced, so it was refused; nothing changed.
    #[error(transparent)]
    Edit(#[from] crdt::doc::EditError),
    /// No daemon that this peer is linked to carries the document. Edits stay here and count as
    /// unsynced until one does.
    #[error("no linked daemon carries this document (they carry {carried}); edits to it stay on this peer")]
    NotCarried {
        /// What these daemons carry.
        carried: String,
    },
    /// This peer may read the document but not write to it. Edits stay here and count as unsynced
    /// until it may.
    #[error(
        "this peer may not write to this document (it may write to {writable}), because its access token does not allow it or the daemon is read-only; its edits stay on this peer"
    )]
    ReadOnly {
        /// What this peer may write to.
        writable: String,
    },
    /// This daemon has the document from a paired device that lets it only read; nothing changed.
    #[error("this device is paired to only read the document; change it on the other device")]
    Mirrored,
    /// The name is under a prefix that was deleted as a whole; nothing changed.
    #[error("the prefix {prefix} was deleted with all its documents, and has not been reused")]
    PrefixDeleted {
        /// The outermost deleted prefix of the name.
        prefix: String,
    },
    /// The prefix was reused, but this daemon has yet to remove the old document of that name; nothing changed.
    #[error("this daemon is still removing the old documents of the reused prefix; try again later")]
    PrefixInRemoval,
    /// The text cannot be deleted or reused as a prefix; nothing changed.
    #[error("cannot delete or reuse the prefix {prefix:?}: {reason}")]
    InvalidPrefix {
        /// The text that was given.
        prefix: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The app's closure panicked. What it had written before is kept and replicated, except in a typed
    /// document, which is unchanged.
    #[error(
        "the closure panicked; the changes that it made before the panic are kept, except in a typed document"
    )]
    Panicked,
    /// The document is not of the kind that this call needs.
    #[error("the document is of a different kind; it was not changed")]
    OtherKind,
    /// The interest has reached its limit of a few thousand names and prefixes. Give the documents a common
    /// prefix, and subscribe to that.
    #[error(
        "too many names and prefixes in the interest: subscribe to one prefix for many documents instead of their names"
    )]
    TooManyInterests,
    /// This daemon has no data directory: edits are in memory and replicated, but never durable here.
    #[error("this daemon has no data directory, so it cannot make edits durable; edits are in memory only")]
    NoStore,
    /// The store has failed, and edits are no longer saved to disk. The peer keeps running in memory.
    #[error("the store has failed: {0}")]
    Store(String),
    /// A typed document cannot be read or edited as this type; nothing changed.
    #[error(transparent)]
    Type(#[from] crdt::typed::TypeError),
    /// The linked daemons have a document of this name with another kind or type, which
    /// `Event::Refused` names. The local document and its edits stay here.
    #[error("the daemon has a document of this name with another type; the local edits stay on this peer")]
    Incompatible,
    /// The linked daemons have deleted a document of this name, which shares no history with the local one. The local
    /// document stays here. `copy_to_reused_name` gives it the name, and `delete` gives it up.
    #[error("the daemon has deleted another document of this name; the local one stays on this peer")]
    DeletionConflict,
    /// A name cannot be reused, because its document has not been deleted.
    #[error("a document of this name exists; delete it before you reuse its name")]
    NameInUse,
    /// A name cannot be reused, because it leaves no room for the few bytes that tell its documents apart.
    #[error("the name is too long to be reused; names of up to 627 bytes can be")]
    NameTooLong,
    /// The linked daemons do not accept this app's edits, because of a quota, their authors or their timestamps.
    /// The edits stay here, and are sent again when a daemon can take them.
    #[error("{reason}")]
    Refused {
        /// What a daemon has said.
        reason: String,
    },
    /// The database cannot be reached. The peer recovers by itself when it is back.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
    /// A conditional edit was refused, because another daemon of the fleet changed the document first.
    #[error("another daemon has changed the document in the meantime; nothing was written")]
    Conflict,
    /// An edit was refused, because its lease is not held under its fencing number.
    #[error("the lease has expired or has another fencing number; nothing was written")]
    Fenced,
    /// An edit was refused, because the document does not have the version in its `Condition`.
    #[error("the document does not have the required version; nothing was written")]
    OtherVersion,
    /// The call needs a peer that decides; nothing was done.
    #[error(
        "this peer does not decide conditional writes and linearizable reads: use the HTTP API of a member of a fleet, \
         of a single daemon, or of the decider of a mesh"
    )]
    NotDecider,
    /// The local copy of a document or an attachment cannot be dropped.
    #[error(transparent)]
    Forget(#[from] crdt::sync::ForgetError),
}
