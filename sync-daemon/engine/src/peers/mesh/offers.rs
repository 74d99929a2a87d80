//! [`Offers`]: the members' addresses as JSON, on a link and in the data directory.

use std::io;
use std::path::{Path, PathBuf};

use crdt::sync::internal::mesh::{Directory, Offer};
use serde::{Deserialize, Serialize};
use sync_daemon_store::internal::platform;

const FILE: &str = "mesh.json";

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Offers {
    cluster: Option<String>,
    members: Vec<Json>,
}

#[derive(Serialize, Deserialize)]
struct Json {
    serial: u64,
    address: String,
    prefixes: Vec<String>,
    seeds: Vec<u64>,
    store: String,
    name: String,
    is_retired: bool,
}

impl Offers {
    pub(super) fn since(cursor: u64, directory: &Directory, cluster: Option<&str>) -> Self {
        let members = directory.since(cursor).map(|offer| {
            let Offer { serial, address, prefixes, seeds, store, name, is_retired } = Offer::clone(offer);
            Json { serial, address, prefixes, seeds, store, name, is_retired }
        });
        Offers { cluster: cluster.map(str::to_owned), members: members.collect() }
    }

    /// The offers, unless they belong to another cluster.
    pub(super) fn within(self, cluster: Option<&str>) -> Vec<Offer> {
        if self.cluster.as_deref() != cluster {
            return Vec::new();
        }
        let offer = |Json { serial, address, prefixes, seeds, store, name, is_retired }| Offer {
            serial,
            address,
            prefixes,
            seeds,
            store,
            name,
            is_retired,
        };
        self.members.into_iter().map(offer).collect()
    }

    /// A damaged file does not stop the start, because any neighbour replaces what it held.
    pub(super) fn load(dir: &Path) -> Self {
        let read = std::fs::read(dir.join(FILE));
        match read.and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::from)) {
            Ok(offers) => offers,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Offers::default(),
            Err(error) => {
                tracing::warn!(%error, "cannot read {FILE}; the mesh starts from the configured peers");
                Offers::default()
            }
        }
    }

    pub(super) async fn save(self, dir: PathBuf) -> io::Result<()> {
        let bytes = serde_json::to_vec(&self)?;
        let written = platform::offload(move || platform::fs::replace(&dir.join(FILE), &bytes)).await;
        written.ok_or(io::ErrorKind::Interrupted)?
    }
}
