//! The file that records which subject's quota each document is charged to.
//!
//! Each line is a JSON array of a document's name and its owner. Appended lines are not synced: a document whose
//! line is lost is charged to the next subject that writes to it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crdt::sync::DocId;
use sync_daemon_store::platform::{self, private};

#[derive(Clone, Debug)]
pub(super) struct OwnersFile(PathBuf);

impl OwnersFile {
    pub(super) fn in_directory(dir: &Path) -> Self {
        OwnersFile(dir.join("quota-owners.jsonl"))
    }

    /// Passes each entry to `restore`, and keeps only those for which it returns `true`. Skips damaged lines.
    pub(super) fn load(&self, mut restore: impl FnMut(&DocId, &Arc<str>) -> bool) -> io::Result<()> {
        let file = match File::open(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        let mut kept = Vec::new();
        for line in BufReader::new(file).split(b'\n') {
            let Ok((name, owner)) = serde_json::from_slice::<(String, String)>(&line?) else { continue };
            let entry = name.parse().ok().map(|doc| (doc, owner.into()));
            kept.extend(entry.filter(|(doc, owner)| restore(doc, owner)));
        }
        platform::fs::replace(&self.0, &encode(&kept)?)
    }

    pub(super) fn append(&self, owners: &[(DocId, Arc<str>)]) -> io::Result<()> {
        private::append(&self.0)?.write_all(&encode(owners)?)
    }
}

fn encode(owners: &[(DocId, Arc<str>)]) -> io::Result<Vec<u8>> {
    let mut lines = Vec::new();
    for (doc, owner) in owners {
        serde_json::to_writer(&mut lines, &(doc.as_str(), &**owner))?;
        lines.push(b'\n');
    }
    Ok(lines)
}
