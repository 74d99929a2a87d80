//! [`Phrase`]: the 24 words from which the root key of a vault is derived.

use std::fmt;
use std::str::FromStr;

use bip39::{Language, Mnemonic};
use zeroize::Zeroizing;

use crate::crypto::{PrivateKeys, Random, Secret, hash};
use crate::error::VaultError;
use crate::id::{Id, VaultId, head};
use crate::record::{Body, Record};

const WORDS: usize = 24;

/// The recovery phrase of a vault. Whoever has it can read everything, and become the owner. No device keeps it.
///
/// Parsing ignores case, and everything between the words, such as their numbers.
#[derive(Clone)]
pub struct Phrase(Secret);

impl Phrase {
    pub(crate) fn generate(random: Random<'_>) -> Self {
        Phrase(Secret::generate(random))
    }

    /// The words, to show to the user once.
    pub fn reveal(&self) -> String {
        // Any 32 bytes are valid.
        let words = Mnemonic::from_entropy_in(Language::English, self.0.expose());
        words.map(|words| Vec::from_iter(words.words()).join(" ")).unwrap_or_default()
    }

    /// The vault that it recovers.
    pub fn vault(&self) -> VaultId {
        VaultId(head(&hash(&self.genesis())))
    }

    pub(crate) fn keys(&self) -> PrivateKeys {
        PrivateKeys::of(&self.0)
    }

    pub(crate) fn first_key(&self) -> Secret {
        self.0.derive("genesis", &[])
    }

    /// The first record of the vault, which depends on the phrase alone.
    pub(crate) fn genesis(&self) -> Vec<u8> {
        let keys = self.keys();
        let body = Body::Genesis { keys: keys.public(), commitment: self.first_key().commitment() };
        Record { signer: Id::default(), parents: Vec::new(), body }.sign(&keys)
    }
}

impl FromStr for Phrase {
    type Err = VaultError;

    fn from_str(text: &str) -> Result<Self, VaultError> {
        let text = Zeroizing::new(text.to_ascii_lowercase());
        let words = text.split(|character: char| !character.is_ascii_lowercase());
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        if words.len() != WORDS {
            return Err(VaultError::PhraseLength(words.len()));
        }
        match Mnemonic::parse_in_normalized(Language::English, &Zeroizing::new(words.join(" "))) {
            Ok(words) => {
                let entropy = Zeroizing::new(words.to_entropy_array().0);
                Ok(Phrase(Secret::from(std::array::from_fn(|index| entropy[index]))))
            }
            Err(bip39::Error::UnknownWord(index)) => Err(VaultError::PhraseWord(index + 1)),
            Err(_) => Err(VaultError::PhraseChecksum),
        }
    }
}

impl fmt::Debug for Phrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Phrase").finish_non_exhaustive()
    }
}
