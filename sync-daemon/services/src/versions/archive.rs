//! Versions on their way into and out of a backup.

use std::collections::VecDeque;

use crdt::Replicated;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Interest, Kind};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{Selection, SideWrite};

use super::history::Entry;
use super::records::{self, Scan, Section};
use super::{VersionError, Versions, snapshot};

/// A version as a backup has it.
#[derive(Debug)]
pub(crate) struct Archived {
    pub(crate) doc: DocId,
    /// Its description, as JSON.
    pub(crate) entry: Vec<u8>,
    /// Empty if it shares the snapshot of an earlier version in the backup.
    pub(crate) snapshot: Vec<u8>,
}

/// The snapshots that a backup has so far of the document whose versions it is at.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    doc: Option<DocId>,
    states: SortedSet<String>,
}

impl Shared {
    fn states_of(&mut self, doc: &DocId) -> &mut SortedSet<String> {
        if self.doc.as_ref() != Some(doc) {
            *self = Shared { doc: Some(doc.clone()), states: SortedSet::new() };
        }
        &mut self.states
    }

    /// Checks the next version of a backup, and returns the writes that add it to a store.
    pub(crate) fn unpack(
        &mut self,
        Archived { doc, entry, snapshot }: Archived,
    ) -> Result<Vec<SideWrite>, String> {
        let entry =
            Entry::from_json(&entry).ok_or_else(|| format!("{doc}: a version has an invalid description"))?;
        let fault = |what: &str| format!("{doc}: version {} {what}", entry.info.id);
        let (states, mut writes) = (self.states_of(&doc), vec![records::put_entry(&doc, &entry)]);
        if !snapshot.is_empty() {
            if !snapshot::load(&snapshot)
                .is_ok_and(|loaded| snapshot::digest(loaded.version()) == entry.state)
            {
                return Err(fault("cannot be loaded"));
            }
            states.insert(entry.state.clone());
            writes.push(records::put_snapshot(&doc, &entry.state, snapshot));
        }
        if states.contains(&entry.state) { Ok(writes) } else { Err(fault("has no snapshot")) }
    }
}

/// Why a version was not read.
#[derive(Debug)]
pub(crate) enum Fault {
    /// A line that says what is damaged. The other versions can still be read.
    Damaged(String),
    /// The database is away.
    Unavailable(PeerError),
}

impl Fault {
    fn new(what: &str, error: VersionError) -> Self {
        match error {
            VersionError::Peer(error @ PeerError::Unavailable(_)) => Fault::Unavailable(error),
            error => Fault::Damaged(format!("{what}: {error}")),
        }
    }
}

/// Reads all versions of a peer, one at a time.
#[derive(Debug)]
pub(crate) struct Export {
    scans: VecDeque<Scan>,
    page: VecDeque<(DocId, Entry)>,
    shared: Shared,
}

impl Export {
    pub(crate) fn new(versions: &Versions) -> Self {
        let sections = Section::OF_ENTRIES.into_iter().filter(|_| versions.store().exists());
        let scans = sections.map(|section| Scan::new(section, "")).collect();
        Export { scans, page: VecDeque::new(), shared: Shared::default() }
    }

    /// The next version. Returns `None` after the last one.
    pub(crate) async fn next(&mut self, versions: &Versions) -> Option<Result<Archived, Fault>> {
        loop {
            if let Some((doc, entry)) = self.page.pop_front() {
                let read = self.read(versions, &doc, &entry).await;
                match read
                    .map_err(|error| Fault::new(&format!("{doc}: version {}", entry.info.id), error))
                    .transpose()
                {
                    Some(read) => return Some(read),
                    None => continue,
                }
            }
            match self.scans.front_mut()?.next_page(versions.store()).await {
                Ok(Some(page)) => self.page = page.into(),
                Ok(None) => drop(self.scans.pop_front()),
                Err(error) => {
                    self.scans.pop_front();
                    return Some(Err(Fault::new("versions", error)));
                }
            }
        }
    }

    /// Returns `None` if the version is due for removal, or was removed after it had been listed.
    async fn read(
        &mut self,
        versions: &Versions,
        doc: &DocId,
        entry: &Entry,
    ) -> Result<Option<Archived>, VersionError> {
        if versions.has_expired(doc, entry) || is_deleted(versions, doc).await? {
            return Ok(None);
        }
        // The uptime of this store means nothing in the one that is restored.
        let description = Entry { uptime_ms: None, ..entry.clone() }.to_json();
        let mut archived = Archived { doc: doc.clone(), entry: description, snapshot: Vec::new() };
        let states = self.shared.states_of(doc);
        if !states.contains(&entry.state) {
            archived.snapshot = match records::snapshot(versions.store(), doc, entry).await {
                Err(_) if !versions.history(doc).await?.contains(entry) => return Ok(None),
                snapshot => snapshot?,
            };
            states.insert(entry.state.clone());
        }
        Ok(Some(archived))
    }
}

/// A member of a fleet asks the database, because asking the lane would make it follow the document.
async fn is_deleted(versions: &Versions, doc: &DocId) -> Result<bool, PeerError> {
    let Some(database) = versions.store().shared() else {
        return Ok(versions.documents().is_deleted(doc).await);
    };
    let (found, _) = database.list(Selection::new(Interest::one(doc.clone()), "", ""), 1).await?;
    Ok(found.iter().any(|stored| stored.kind == Kind::DELETED))
}
