//! [`FileKey`]: encrypts one attachment in chunks, with the STREAM construction.

use std::fmt;
use std::str::FromStr;

use aead_stream::{NewStream, StreamBE32, StreamPrimitive};
use chacha20poly1305::XChaCha20Poly1305;

use crate::crypto::{Random, Secret};
use crate::error::VaultError;
use crate::id::{hex, unhex};

/// The key of one attachment. It is kept in the document, together with the hash of the encrypted file.
#[derive(Clone)]
pub struct FileKey(Secret);

impl FileKey {
    /// The size of each chunk but the last, which is shorter and may be empty.
    pub const CHUNK_BYTES: usize = 64 << 10;
    /// How many bytes encryption adds to a chunk.
    pub const TAG_BYTES: usize = 16;

    /// A new key. It must not encrypt two files.
    pub fn generate(random: Random<'_>) -> Self {
        FileKey(Secret::generate(random))
    }

    /// The key in hexadecimal.
    pub fn reveal(&self) -> String {
        hex(self.0.expose())
    }

    /// Encrypts the chunk at a position, counted from zero.
    pub fn seal_chunk(&self, position: u32, chunk: &[u8]) -> Vec<u8> {
        // This fails only for hundreds of gigabytes.
        self.stream().encrypt(position, chunk.len() < Self::CHUNK_BYTES, chunk).unwrap_or_default()
    }

    /// Decrypts the chunk at a position. The file is complete only after a short chunk.
    ///
    /// # Errors
    /// [`VaultError::BadFile`].
    pub fn open_chunk(&self, position: u32, chunk: &[u8]) -> Result<Vec<u8>, VaultError> {
        let is_last = chunk.len() < Self::CHUNK_BYTES + Self::TAG_BYTES;
        self.stream().decrypt(position, is_last, chunk).map_err(|_| VaultError::BadFile)
    }

    /// Encrypts a whole file.
    pub fn seal(&self, file: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::new();
        for (position, chunk) in (0..).zip(chunks(file, Self::CHUNK_BYTES)) {
            sealed.extend(self.seal_chunk(position, chunk));
        }
        sealed
    }

    /// Decrypts a whole file.
    ///
    /// # Errors
    /// [`VaultError::BadFile`].
    pub fn open(&self, sealed: &[u8]) -> Result<Vec<u8>, VaultError> {
        let mut file = Vec::with_capacity(sealed.len());
        for (position, chunk) in (0..).zip(chunks(sealed, Self::CHUNK_BYTES + Self::TAG_BYTES)) {
            file.extend(self.open_chunk(position, chunk)?);
        }
        Ok(file)
    }

    fn stream(&self) -> StreamBE32<XChaCha20Poly1305> {
        // The key is used once, so the prefix of the nonces can be zeros.
        StreamBE32::from_aead(self.0.cipher(), &Default::default())
    }
}

/// The whole chunks, and then the rest, even if that is empty.
fn chunks(bytes: &[u8], size: usize) -> impl Iterator<Item = &[u8]> {
    let whole = bytes.chunks_exact(size);
    let rest = whole.remainder();
    whole.chain([rest])
}

impl FromStr for FileKey {
    type Err = VaultError;

    fn from_str(text: &str) -> Result<Self, VaultError> {
        unhex(text).map(|key| FileKey(key.into())).ok_or(VaultError::BadFile)
    }
}

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileKey").finish_non_exhaustive()
    }
}
