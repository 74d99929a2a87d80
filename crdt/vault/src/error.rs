//! What can go wrong. No message contains a secret or any content.

use crdt_core::codec::DecodeError;
use thiserror::Error;

use crate::role::Role;

/// Whether a device is a member of its vault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Access {
    /// It is a member, and has the keys.
    #[error("this device is a member of the vault")]
    Member(Role),
    /// No device has admitted it yet.
    #[error("this device waits until the one that has invited it, or one of the owner, is online")]
    Waiting,
    /// Its invitation has expired before a device could admit it.
    #[error("the invitation has expired; ask for a new one")]
    Expired,
    /// Its invitation was cancelled, or another device has used it.
    #[error("the invitation was cancelled, or another device has used it; ask for a new one")]
    Refused,
    /// It has been removed. It keeps what it has.
    #[error("this device has been removed from the vault")]
    Removed,
}

/// A call has failed, and nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum VaultError {
    /// The text is not an invitation.
    #[error("the invitation is incomplete or mistyped; copy the whole link again")]
    BadInvitation,
    /// The recovery phrase has another number of words than 24.
    #[error("a recovery phrase has 24 words, and this one has {0}")]
    PhraseLength(usize),
    /// The word at this position of the recovery phrase, counted from one, does not exist.
    #[error("word {0} of the recovery phrase is mistyped")]
    PhraseWord(usize),
    /// The words of the recovery phrase do not belong together.
    #[error("the recovery phrase has a wrong word, or its words are in the wrong order")]
    PhraseChecksum,
    /// The text is not the id of a vault, a member or a device.
    #[error("the id is incomplete or mistyped")]
    BadId,
    /// The saved key of the device cannot be read.
    #[error("the saved key of this device is damaged, or a later version has written it")]
    BadDevice,
    /// None of the records belong to the vault of the recovery phrase.
    #[error("the daemon has no vault for this recovery phrase under this prefix")]
    NotFound,
    /// The device is not a member.
    #[error("{0}")]
    NoAccess(Access),
    /// The member is a reader.
    #[error("this member may only read the vault")]
    ReadOnly,
    /// Only the owner may do this.
    #[error("only the owner of the vault may invite or remove other members")]
    NotOwner,
    /// A vault has exactly one owner.
    #[error("a vault has exactly one owner, who may add and remove devices")]
    OneOwner,
    /// No member, device or invitation has this id.
    #[error("no member, device or invitation of the vault has this id")]
    Unknown,
    /// The vault has [`MAX_DEVICES`](crate::MAX_DEVICES).
    #[error("the vault has 200 devices and open invitations already; remove one first")]
    Full,
    /// The name of a member or a device is too long.
    #[error("the name of a member or a device may have at most 200 bytes")]
    LongName,
    /// An attachment does not belong to its key.
    #[error("the attachment cannot be decrypted with the key in its reference")]
    BadFile,
}

/// Why a record or an entry from a carrier is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Fault {
    /// It cannot be decoded or decrypted.
    #[error("it is damaged")]
    Damaged,
    /// Its signature is wrong.
    #[error("it was altered, moved or forged")]
    Forged,
    /// Its signer had no right to write it.
    #[error("its signer may not write it")]
    Unauthorized,
    /// It has a later format.
    #[error("a later version of the app has written it")]
    TooNew,
    /// This device lacks its key, or the record of that.
    #[error("its key has not arrived")]
    NoKey,
    /// It builds on entries that this device lacks.
    #[error("the entries that it builds on have not arrived")]
    Gap,
}

impl Fault {
    /// Whether nothing that arrives later can make it valid.
    pub fn is_final(self) -> bool {
        !matches!(self, Fault::TooNew | Fault::NoKey | Fault::Gap)
    }
}

impl From<DecodeError> for Fault {
    fn from(_: DecodeError) -> Self {
        Fault::Damaged
    }
}
