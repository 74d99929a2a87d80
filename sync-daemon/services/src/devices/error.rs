//! [`PairError`]: why pairing or unpairing has failed.

use std::io;
use std::net::SocketAddr;

use thiserror::Error;

use crate::auth::BadGrant;

/// Pairing, joining or unpairing has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PairError {
    /// This peer cannot pair, or cannot do so with these arguments.
    #[error("{0}")]
    Invalid(&'static str),
    /// The documents of the ticket are not valid.
    #[error(transparent)]
    Grant(#[from] BadGrant),
    /// The port for devices cannot be opened.
    #[error("cannot listen for devices on {address}: {cause}; choose another address with --pair-listen")]
    Listen {
        /// The address that was tried last.
        address: SocketAddr,
        /// Why it cannot be used.
        cause: io::Error,
    },
    /// The device that has made the ticket was not found at any of its addresses.
    #[error(
        "cannot reach the device that made the ticket: {0}; if it has another address, pass that with --address; \
         if it can only dial out, swap the sides: run `pair` here, and `join` there"
    )]
    Unreachable(String),
    /// That device has refused the ticket or this daemon.
    #[error("the other device has refused: {0}")]
    Refused(String),
    /// No paired device has this name or id.
    #[error("no paired device has that name or id; `sync-daemon status` lists them")]
    Unknown,
    /// The device might go on syncing through the daemons that the text names. It was not unpaired, but a change to what is
    /// shared with it has been made.
    #[error("{0}")]
    Remains(String),
    /// No open ticket has this id.
    #[error("no open ticket has that id; `sync-daemon pair --list` lists them")]
    UnknownTicket,
    /// The key or the list of devices cannot be written to the data directory. Nothing has changed.
    #[error("cannot save the paired devices: {0}")]
    Save(io::Error),
    /// The peer has been shut down.
    #[error("the peer has been shut down")]
    Stopped,
}
