//! [`Invitation`]: the secret with which one device asks to join.

use std::fmt;
use std::str::FromStr;

use zeroize::Zeroizing;

use crate::crypto::{PrivateKeys, Secret, hash};
use crate::error::VaultError;
use crate::id::{Id, VaultId, hex, unhex};

/// The text before the digits. Its number is the format.
const MARK: &str = "vault1-";
/// The ids of the vault and of the record, the seed, and a checksum.
const BYTES: usize = 16 + 32 + 32 + CHECKSUM_BYTES;
const CHECKSUM_BYTES: usize = 4;

/// Lets one device join a vault. It opens nothing by itself, and is worthless once a device has been admitted with it.
///
/// It parses from its [code](Self::reveal), or from a link or any other text that contains the code.
#[derive(Clone)]
pub struct Invitation {
    vault: VaultId,
    id: Id,
    seed: Secret,
}

impl Invitation {
    pub(crate) fn new(vault: VaultId, id: Id, seed: Secret) -> Self {
        Invitation { vault, id, seed }
    }

    /// The vault that it is for.
    pub fn vault(&self) -> VaultId {
        self.vault
    }

    /// The id with which it can be cancelled. A new member keeps this id.
    pub fn id(&self) -> Id {
        self.id
    }

    /// The code to send to the invited person. In a link, it belongs after the `#`, which browsers do not send.
    pub fn reveal(&self) -> String {
        let bytes = Zeroizing::new([&self.vault.0[..], &self.id.0, self.seed.expose()].concat());
        [MARK, &hex(&bytes), &hex(&hash(&bytes)[..CHECKSUM_BYTES])].concat()
    }

    pub(crate) fn keys(&self) -> PrivateKeys {
        PrivateKeys::of(&self.seed)
    }

    fn parse(text: &str) -> Option<Self> {
        // A mail program may have wrapped the line.
        let mut text = Zeroizing::new(text.to_ascii_lowercase());
        text.retain(|character| character.is_ascii_graphic());
        let bytes = Zeroizing::new(unhex::<BYTES>(text.rsplit_once(MARK)?.1.get(..2 * BYTES)?)?);
        let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        let (vault, rest) = content.split_first_chunk().filter(|_| hash(content).starts_with(checksum))?;
        Some(Invitation::new(VaultId(*vault), Id(*rest.first_chunk()?), Secret::from(*rest.last_chunk()?)))
    }
}

impl FromStr for Invitation {
    type Err = VaultError;

    fn from_str(text: &str) -> Result<Self, VaultError> {
        Invitation::parse(text).ok_or(VaultError::BadInvitation)
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation").field("id", &self.id).finish_non_exhaustive()
    }
}
