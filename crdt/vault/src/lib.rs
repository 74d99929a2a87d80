//! End-to-end encryption, signatures and membership for documents. This crate is experimental, and has not been audited.
//!
//! It does no I/O. Apps use it through `sync-daemon-vault`, or through `@sync-daemon/crdt/vault` in JavaScript.
//!
//! A vault's documents never leave the devices of its members. What syncs in their place are *carriers*: ordinary
//! documents with one map of keys to bytes, which daemons store and relay like any other. Nothing in a carrier is trusted.
//!
//! ```
//! # let random = &mut |bytes: &mut [u8]| fastrand::fill(bytes);
//! // `random` must fill its buffer from a secure generator.
//! let (keyring, phrase) = crdt_vault::Keyring::create("Ada", random)?;
//! let records = keyring.records().map(|(_, bytes)| bytes);
//! let recovered = crdt_vault::Keyring::recover(&phrase, records, "new laptop", random)?;
//! assert_eq!(recovered.carrier("diary"), keyring.carrier("diary"));
//! # Ok::<(), crdt_vault::VaultError>(())
//! ```
//!
//! | type | job |
//! |---|---|
//! | [`Keyring`] | One device's view of who the members are, and the keys that it holds. Its records sync in one carrier. |
//! | [`Log`] | Turns the edits of one document into the entries of its carrier, and back. |
//! | [`bridge::Pair`] | Decides what a client does next to keep one document and its carrier in sync. |
//! | [`Invitation`], [`Phrase`] | The secrets with which a device joins, and with which the owner recovers. |
//! | [`FileKey`], [`Presences`] | Encrypt attachments and presence. |
//!
//! `docs/internals/vault-format.md` has all formats.

pub mod bridge;
mod crypto;
mod deletion;
mod entry;
mod epochs;
mod error;
mod file;
mod history;
mod id;
mod invitation;
mod keyring;
mod log;
mod phrase;
mod presence;
mod record;
mod role;
mod roster;

pub use crypto::Random;
pub use error::{Access, Fault, VaultError};
pub use file::FileKey;
pub use id::{CarrierId, Id, VaultId};
pub use invitation::Invitation;
pub use keyring::{Device, INVITATION_LIFETIME_MS, Keyring, MAX_DEVICES, Member, Standing};
pub use log::{Log, Problem, Write};
pub use phrase::Phrase;
pub use presence::Presences;
pub use role::Role;

/// The key of the map with the entries, in each carrier.
///
/// To remove entries, a transaction removes this map and puts the others back. That leaves one tombstone for all.
pub const ENTRIES: &str = "log";
/// The name of the carrier with the records of the membership, after the vault's prefix.
pub const MEMBERS: &str = "members";
/// The key of the map with the signed deletions, in the carrier of the members.
///
/// Earlier releases keep them in a carrier with this name, after the vault's prefix.
pub const DELETIONS: &str = "deletions";
/// How long a device collects its edits into one entry, in milliseconds. A signature is larger than a keystroke.
pub const BATCH_MS: u64 = 500;
/// How long after its last entry a device looks whether a snapshot would be much smaller, in milliseconds.
pub const QUIET_MS: u64 = 2_000;
/// How long an entry may wait for its key or for earlier entries before that is reported, in milliseconds.
pub const PATIENCE_MS: u64 = 5_000;
