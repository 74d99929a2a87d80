//! The files of a vault beside its two stores.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crdt::codec::{DecodeError, Reader, Writer};
use crdt_vault::{Keyring, VaultError, VaultId};
use sync_daemon_store::embedded::{USERS, USERS_FILE};
use sync_daemon_store::platform::{self, private};
use zeroize::Zeroizing;

use crate::error::Error;
use crate::marks::Marks;

/// The secret of the device, and then each record, all with their lengths.
const DEVICE: &str = "device";
const MARKS: &str = "marks";
/// The id of the vault, which tells whose the documents are if the key of the device is lost.
const VAULT: &str = "vault";
const DOCUMENTS: &str = "documents";
const CARRIERS: &str = "carriers";

/// Whether an entry of a vault's directory is one that we write. A crash can leave the next version of a file beside it.
pub(crate) fn is_ours(name: &str) -> bool {
    [DEVICE, MARKS, VAULT].contains(&name.trim_suffix(".new"))
        || [DOCUMENTS, CARRIERS, USERS_FILE, USERS].contains(&name)
}

#[derive(Clone, Debug)]
pub(crate) struct Saved(PathBuf);

impl Saved {
    pub(crate) fn new(dir: &Path) -> Self {
        Saved(dir.to_owned())
    }

    pub(crate) fn documents(&self) -> PathBuf {
        self.0.join(DOCUMENTS)
    }

    pub(crate) fn carriers(&self) -> PathBuf {
        self.0.join(CARRIERS)
    }

    /// Makes the directory private, if it existed before. Each store does that for its own.
    pub(crate) async fn tighten(&self) {
        let dir = self.0.clone();
        platform::offload(move || private::tighten_directory(&dir, is_ours)).await;
    }

    /// The device. Fails if the documents are those of another vault, to whose members the device would send them.
    pub(crate) async fn device(&self, wanted: Option<VaultId>) -> Result<Option<Keyring>, Error> {
        let (keyring, documents) = (self.keyring().await?, self.documents());
        let exist = platform::offload(move || documents.try_exists()).await.unwrap_or(Ok(true))?;
        let vault = keyring.as_ref().map(Keyring::vault).or(wanted).map(|id| id.to_string());
        let are_own = match self.read(VAULT).await? {
            Some(id) => vault.is_some_and(|vault| *id == vault.as_bytes()),
            None => keyring.is_some(),
        };
        if exist && !are_own { Err(Error::KeyMissing) } else { Ok(keyring) }
    }

    pub(crate) async fn save_id(&self, vault: VaultId) -> io::Result<()> {
        self.write(VAULT, vault.to_string().into_bytes().into()).await
    }

    async fn keyring(&self) -> Result<Option<Keyring>, Error> {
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
        let _ = self.write(MARKS, postcard::to_vec(marks).unwrap_or_default().into()).await;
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
