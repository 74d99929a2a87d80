//! Files that one process leaves for later ones: a workload, and a peer's states and messages.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A folder with such files.
#[derive(Clone, Debug)]
pub(crate) struct Kept(PathBuf);

impl Kept {
    /// Opens the folder, and creates it if it does not exist.
    pub(crate) fn open(folder: PathBuf) -> anyhow::Result<Self> {
        std::fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
        Ok(Kept(folder))
    }

    /// A subfolder.
    pub(crate) fn inner(&self, name: &str) -> anyhow::Result<Self> {
        Self::open(self.0.join(name))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        let path = self.0.join(name);
        std::fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))
    }

    pub(crate) fn read(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        let path = self.0.join(name);
        std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))
    }

    pub(crate) fn put(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        self.write(name, &postcard::to_vec(value)?)
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        Ok(postcard::from_bytes(&self.read(name)?)?)
    }
}

/// A folder that is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Scratch(pub(crate) Kept);

impl Scratch {
    pub(crate) fn new(name: &str) -> anyhow::Result<Self> {
        let folder = format!("crdt-bench-{}-{name}", std::process::id());
        Ok(Scratch(Kept::open(std::env::temp_dir().join(folder))?))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(self.0.path()); // a failure only costs disk space
    }
}
