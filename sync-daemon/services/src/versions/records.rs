//! How versions are kept in the store's side records.
//!
//! | key | value |
//! |---|---|
//! | `n DOC 0 ID` | the [`Entry`] of a named version, as JSON |
//! | `a DOC 0 ID` | the same for an automatic version |
//! | `s DOC 0 STATE` | a snapshot |
//! | `r DOC 0` | in a shared store, a random number that changes with the other records of the document |
//!
//! Quotas scan only the first section, retention only the second, and no scan reads a snapshot.
//! The fleet's `services.sql` reads the state and the size in the first section.

use crdt::internal::sorted::SortedSet;
use crdt::sync::DocId;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{SideScan, SideWrite, Space};

use super::history::{Entry, History};
use super::{Reason, VersionError};

/// How many entries a [`Scan`] reads at once.
const PAGE: usize = 256;

/// The first byte of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Section {
    Named = b'n',
    Automatic = b'a',
    Snapshots = b's',
    Revision = b'r',
}

impl Section {
    pub(super) const OF_ENTRIES: [Section; 2] = [Section::Named, Section::Automatic];

    /// A document's name has no control characters, so the zero ends it.
    fn key(self, doc: &DocId, rest: &str) -> Vec<u8> {
        [&[self as u8], doc.as_str().as_bytes(), &[0], rest.as_bytes()].concat()
    }
}

fn entry_key(doc: &DocId, entry: &Entry) -> Vec<u8> {
    let section = if entry.info.reason == Reason::Named { Section::Named } else { Section::Automatic };
    section.key(doc, &entry.info.id)
}

pub(super) fn put_entry(doc: &DocId, entry: &Entry) -> SideWrite {
    SideWrite::Put(Space::Versions, entry_key(doc, entry), entry.to_json())
}

pub(super) fn put_snapshot(doc: &DocId, state: &str, bytes: Vec<u8>) -> SideWrite {
    SideWrite::Put(Space::Versions, Section::Snapshots.key(doc, state), bytes)
}

pub(super) fn revision_key(doc: &DocId) -> Vec<u8> {
    Section::Revision.key(doc, "")
}

/// The writes that turn one history into another, apart from adding snapshots.
pub(super) fn changes(doc: &DocId, before: &History, after: &History) -> Vec<SideWrite> {
    let delete = |key| SideWrite::Delete(Space::Versions, key);
    let (old_states, states) = (before.states(), after.states());
    let unused = old_states.difference(&states).map(|state| delete(Section::Snapshots.key(doc, state)));
    let ids = SortedSet::from_iter(after.entries().iter().map(|entry| &entry.info.id));
    let removed = before.entries().iter().filter(|old| !ids.contains(&old.info.id));
    let added = after.entries().iter().filter(|new| !before.contains(new));
    let removed = removed.map(|old| delete(entry_key(doc, old)));
    unused.chain(removed).chain(added.map(|new| put_entry(doc, new))).collect()
}

/// The writes that remove all records of a document.
pub(super) async fn removal(store: &StoreHandle, doc: &DocId) -> Result<Vec<SideWrite>, VersionError> {
    let mut writes = Vec::new();
    for section in [Section::Named, Section::Automatic, Section::Snapshots, Section::Revision] {
        let prefix = section.key(doc, "");
        let keys = store.side_keys(Space::Versions, &prefix, usize::MAX).await;
        writes
            .extend(keys.map_err(read_error)?.into_iter().map(|key| SideWrite::Delete(Space::Versions, key)));
    }
    Ok(writes)
}

/// Removes the records of the documents under a prefix that `is_dead` selects.
pub(super) async fn remove_under(
    store: &StoreHandle,
    prefix: &str,
    is_dead: impl Fn(&DocId) -> bool,
) -> Result<(), PeerError> {
    // The entries go first, so that none is left without its snapshot.
    for section in [Section::Named, Section::Automatic, Section::Snapshots, Section::Revision] {
        let prefix = [&[section as u8], prefix.as_bytes()].concat();
        let mut after = None;
        loop {
            let scan = SideScan {
                space: Space::Versions,
                prefix: prefix.clone(),
                after,
                limit: PAGE,
                with_values: false,
            };
            let page = store.storage()?.side_scan(scan).await?;
            after = page.get(PAGE - 1).map(|(key, _)| key.clone());
            let dead = page.into_iter().filter(|(key, _)| doc_of(key).is_some_and(|doc| is_dead(&doc)));
            let writes = Vec::from_iter(dead.map(|(key, _)| SideWrite::Delete(Space::Versions, key)));
            if !writes.is_empty() {
                store.side_write(writes).await?;
            }
            if after.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// The versions of a document in these sections, including those that have expired.
pub(super) async fn history(
    store: &StoreHandle,
    doc: &DocId,
    sections: &[Section],
) -> Result<History, VersionError> {
    let mut entries = Vec::new();
    for section in sections {
        let mut scan = Scan { prefix: section.key(doc, ""), after: None, is_finished: false };
        while let Some(page) = scan.next_page(store).await? {
            entries.extend(page.into_iter().map(|(_, entry)| entry));
        }
    }
    Ok(History::new(entries))
}

pub(super) async fn snapshot(
    store: &StoreHandle,
    doc: &DocId,
    entry: &Entry,
) -> Result<Vec<u8>, VersionError> {
    let found = store.side_get(Space::Versions, &Section::Snapshots.key(doc, &entry.state)).await;
    let missing =
        || VersionError::Unreadable(format!("the snapshot of version {} is missing", entry.info.id));
    found.map_err(read_error)?.ok_or_else(missing)
}

/// Whether any document has a version.
pub(super) async fn any(store: &StoreHandle) -> Result<bool, VersionError> {
    let keys = store.side_keys(Space::Versions, &[], 1).await;
    Ok(!keys.map_err(read_error)?.is_empty())
}

/// Goes through the entries of a section, in the order of their documents' names.
#[derive(Debug)]
pub(super) struct Scan {
    prefix: Vec<u8>,
    after: Option<Vec<u8>>,
    is_finished: bool,
}

impl Scan {
    /// A scan of the documents whose names start with `prefix`.
    pub(super) fn new(section: Section, prefix: &str) -> Self {
        Scan { prefix: [&[section as u8], prefix.as_bytes()].concat(), after: None, is_finished: false }
    }

    pub(super) async fn next_page(
        &mut self,
        store: &StoreHandle,
    ) -> Result<Option<Vec<(DocId, Entry)>>, VersionError> {
        if self.is_finished {
            return Ok(None);
        }
        let page = store.side_scan(Space::Versions, &self.prefix, self.after.as_deref(), PAGE).await;
        let page = page.map_err(read_error)?;
        (self.is_finished, self.after) = (page.len() < PAGE, page.last().map(|(key, _)| key.clone()));
        let entries: Option<_> = page.iter().map(|(key, value)| parse(key, value)).collect();
        entries.map(Some).ok_or_else(|| VersionError::Unreadable("the list of versions is damaged".into()))
    }
}

fn parse(key: &[u8], value: &[u8]) -> Option<(DocId, Entry)> {
    Some((doc_of(key)?, Entry::from_json(value)?))
}

fn doc_of(key: &[u8]) -> Option<DocId> {
    let (doc, _) = str::from_utf8(key.get(1..)?).ok()?.split_once('\0')?;
    doc.parse().ok()
}

fn read_error(error: PeerError) -> VersionError {
    match error {
        PeerError::NoStore => VersionError::NoStore,
        PeerError::Store(reason) => VersionError::Unreadable(reason),
        error => error.into(),
    }
}
