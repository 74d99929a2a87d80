//! The file in the data directory that keeps the device key and the paired devices. Backups leave it out.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;

use super::key::DeviceKey;
use super::record::Record;

const FILE: &str = "devices.json";
const FORMAT: u32 = 1;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Content {
    format: u32,
    /// The private key, in PKCS #8 and base64.
    key: String,
    /// The port at which other devices and firewalls expect this one.
    pub(super) port: u16,
    pub(super) devices: Vec<Record>,
}

impl Content {
    pub(super) fn with_new_key() -> io::Result<Self> {
        Ok(Content {
            format: FORMAT,
            key: BASE64.encode(&DeviceKey::generate()?),
            port: 0,
            devices: Vec::new(),
        })
    }

    pub(super) fn key(&self) -> io::Result<DeviceKey> {
        DeviceKey::parse(&BASE64.decode(self.key.as_bytes()).unwrap_or_default())
    }
}

/// The file, and what it holds. A daemon without a data directory keeps that in memory.
pub(super) struct Saved {
    path: Option<PathBuf>,
    content: Option<Content>,
}

impl Saved {
    pub(super) fn load(data_dir: Option<&Path>) -> Result<Saved, StartError> {
        let path = data_dir.map(|dir| dir.join(FILE));
        let content = path.as_deref().map(|path| {
            read(path).map_err(|error| StartError::Links {
                reason: format!(
                    "cannot use {}: {error}; mend it, or delete it and pair again",
                    path.display()
                ),
            })
        });
        Ok(Saved { content: content.transpose()?.flatten(), path })
    }

    pub(super) fn content(&self) -> Option<&Content> {
        self.content.as_ref()
    }

    /// Lets go of the file.
    pub(super) fn close(&mut self) {
        self.path = None;
        self.content = None;
    }

    /// Replaces the file atomically and durably. Only its owner can read it.
    pub(super) async fn replace(&mut self, content: Content) -> io::Result<()> {
        if let Some(path) = self.path.clone() {
            let json = serde_json::to_vec_pretty(&content)?;
            platform::offload(move || platform::fs::replace(&path, &json))
                .await
                .ok_or(ErrorKind::Interrupted)??;
        }
        self.content = Some(content);
        Ok(())
    }
}

fn read(path: &Path) -> io::Result<Option<Content>> {
    #[derive(Deserialize)]
    struct Head {
        format: u32,
    }
    let text = match crdt_input::read_file(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        text => text?,
    };
    if serde_json::from_str::<Head>(&text)?.format != FORMAT {
        return Err(io::Error::other("a later version has written it"));
    }
    let mut content: Content = serde_json::from_str(&text)?;
    content.key()?;
    content.devices.iter().try_for_each(|record| record.grant().check()).map_err(io::Error::other)?;
    for record in &mut content.devices {
        record.infer_ticket_maker();
    }
    Ok(Some(content))
}

/// Removes the device key and the pairings from the data directory of a stopped daemon. Returns whether it had any.
///
/// # Errors
/// If the file cannot be removed.
pub fn forget(data_dir: &Path) -> io::Result<bool> {
    match std::fs::remove_file(data_dir.join(FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        result => result.map(|()| true),
    }
}
