//! The files of a vault beside its two stores.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crdt::codec::{DecodeError, Reader, Writer};
use crdt_vault::{Keyring, VaultError};
use sync_daemon_store::platform;
use zeroize::Zeroizing;

use crate::error::Error;

/// The secret of the device, and then each record, all with their lengths.
const DEVICE: &str = "device";
const MARKS: &str = "marks";

/// For each carrier, the fingerprints of its version and of its document's when the two last agreed. A start skips
/// those that have not changed since. The marks are only a cache.
pub(crate) type Marks = BTreeMap<String, (u128, u128)>;

#[derive(Clone, Debug)]
pub(crate) struct Saved(PathBuf);

impl Saved {
    pub(crate) fn new(dir: &Path) -> Self {
        Saved(dir.to_owned())
    }

    pub(crate) async fn keyring(&self) -> Result<Option<Keyring>, Error> {
        let Some(bytes) = self.read(DEVICE).await? else { return Ok(None) };
        let mut reader = Reader::new(&bytes, &[]);
        let parts = std::iter::from_fn(|| (reader.remaining() > 0).then(|| reader.bytes()));
        let parts = parts.collect::<Result<Vec<_>, DecodeError>>().map_err(|_| VaultError::BadDevice)?;
        let (secret, records) = parts.split_first().ok_or(VaultError::BadDevice)?;
        let mut keyring = Keyring::load(secret)?;
        keyring.add_records(records.iter().copied());
        Ok(Some(keyring))
    }

    pub(crate) async fn save_keyring(&self, keyring: &Keyring) -> io::Result<()> {
        let mut out = Writer::new();
        out.bytes(&keyring.secret());
        keyring.records().for_each(|(_, record)| out.bytes(record));
        self.write(DEVICE, out.into_body().into()).await
    }

    pub(crate) async fn marks(&self) -> Marks {
        let bytes = self.read(MARKS).await.ok().flatten().unwrap_or_default();
        postcard::from_bytes(&bytes).unwrap_or_default()
    }

    pub(crate) async fn save_marks(&self, marks: &Marks) {
        // Without them, the next start only takes longer.
        let _ = self.write(MARKS, postcard::to_allocvec(marks).unwrap_or_default().into()).await;
    }

    async fn read(&self, file: &str) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        let path = self.0.join(file);
        match platform::offload(move || std::fs::read(path)).await.ok_or(ErrorKind::Interrupted)? {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            result => result.map(|bytes| Some(bytes.into())),
        }
    }

    async fn write(&self, file: &str, bytes: Zeroizing<Vec<u8>>) -> io::Result<()> {
        let path = self.0.join(file);
        platform::offload(move || platform::fs::replace(&path, &bytes)).await.ok_or(ErrorKind::Interrupted)?
    }
}
