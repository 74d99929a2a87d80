//! [`File`]: the table of members in a data directory.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use super::{Loaded, Row, Scope};
use crate::members::offers::Offer;

const NAME: &str = "mesh.json";

#[derive(Default, Serialize, Deserialize)]
struct Content {
    cluster: Option<String>,
    /// Release 0.5.0 has no such field, and writes the file only with `--mesh`.
    #[serde(default)]
    without_mesh: bool,
    #[serde(default)]
    table: Vec<Row>,
    /// What release 0.5.0 has in the place of the table.
    #[serde(default)]
    members: Vec<Offer>,
}

/// Its time of modification is the daemon's heartbeat.
#[derive(Debug)]
pub(super) struct File {
    path: PathBuf,
    scope: Scope,
    /// What this run has written last.
    written: Vec<u8>,
    /// Whether that has a connected member besides the daemon itself.
    has_connected: bool,
}

impl File {
    pub(super) fn new(dir: &Path, scope: Scope) -> Self {
        File { path: dir.join(NAME), scope, written: Vec::new(), has_connected: false }
    }

    /// A damaged file does not stop the start, because the members that are running are learned again.
    pub(super) fn load(&self) -> (Option<Scope>, Loaded) {
        match self.read() {
            Ok((Content { cluster, without_mesh, table, members }, modified_ms)) => {
                let rows = table.into_iter().map(|row| row.remembered(modified_ms)).collect();
                let loaded = Loaded { rows, offers: members, ..Loaded::default() };
                (Some(Scope { is_mesh: !without_mesh, cluster }), loaded)
            }
            Err(error) => {
                if error.kind() != io::ErrorKind::NotFound {
                    tracing::warn!(%error, "cannot read {NAME}; the list of members starts empty");
                }
                (None, Loaded::default())
            }
        }
    }

    fn read(&self) -> io::Result<(Content, u64)> {
        let content = serde_json::from_str(&crdt_input::read_file(&self.path)?)?;
        let modified = std::fs::metadata(&self.path)?.modified()?;
        Ok((content, modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64))
    }

    pub(super) async fn save(&mut self, table: Vec<Row>) -> Result<(), PeerError> {
        let has_connected = table.iter().filter(|row| row.is_connected).count() > 1;
        let Scope { is_mesh, cluster } = self.scope.clone();
        let content = Content { cluster, without_mesh: !is_mesh, table, members: Vec::new() };
        let bytes = serde_json::to_vec(&content).unwrap_or_default();
        if bytes != self.written {
            self.written =
                self.write(move |path| platform::fs::replace(path, &bytes).map(|()| bytes)).await?;
            self.has_connected = has_connected;
        }
        Ok(())
    }

    /// This is not made durable. After a power failure, members only seem to have been away for longer.
    pub(super) async fn touch(&self, now: u64) -> Result<(), PeerError> {
        if !self.has_connected {
            return Ok(());
        }
        let time = UNIX_EPOCH + Duration::from_millis(now);
        self.write(move |path| std::fs::File::options().write(true).open(path)?.set_modified(time)).await
    }

    async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, PeerError> {
        let path = self.path.clone();
        let result =
            tokio::task::spawn_blocking(move || work(&path)).await.map_err(|_| PeerError::Stopped)?;
        result.map_err(|error| PeerError::Store(format!("cannot write {NAME}: {error}")))
    }
}

/// Empties the table of members in the data directory of a stopped daemon. Returns whether it had one.
pub(crate) fn forget(data_dir: &Path) -> io::Result<bool> {
    let path = data_dir.join(NAME);
    if !path.try_exists()? {
        return Ok(false);
    }
    platform::fs::replace(&path, &serde_json::to_vec(&Content::default())?)?;
    Ok(true)
}
