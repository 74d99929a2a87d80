//! The methods of [`Versions`] that save, list, read, compare and delete a version.

use std::time::Duration;

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind};
use futures_util::future::BoxFuture;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::write_concern::WriteConcern;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use super::diff::diff_documents;
use super::history::{History, valid_name};
use super::keeper::{offload, update};
use super::snapshot::{self, Snapshot};
use super::{Patch, Reason, VersionError, VersionInfo, VersionPage, VersionQuery, Versions, View, records};
use crate::content::deep::on_large_stack;

/// How long to wait for the latest edits to a document to reach the disk.
const DURABLE_WITHIN: Duration = Duration::from_secs(60);

impl Versions {
    /// Saves the present state of a document under a name, and returns once that version is durable. It includes
    /// every edit that this peer had when the call began. If the name has this state already, that version is
    /// returned.
    pub async fn create(&self, doc: &DocId, name: &str) -> Result<VersionInfo, VersionError> {
        let unlimited = |_: &VersionVector, _| Ok::<_, VersionError>(());
        Ok(self.create_for(doc, name, None, &unlimited).await?.0)
    }

    /// Saves a version for a subject, if `admit` accepts its state and the number of bytes that it adds. Also
    /// returns whether the version is new.
    pub async fn create_for<E: From<VersionError>>(
        &self,
        doc: &DocId,
        name: &str,
        subject: Option<&str>,
        admit: &(dyn Fn(&VersionVector, u64) -> Result<(), E> + Sync),
    ) -> Result<(VersionInfo, bool), E> {
        let name = valid_name(name)?;
        let snapshot = self.snapshot_present(doc).await?;
        let info = VersionInfo { name: Some(name.to_owned()), ..snapshot.describe(Reason::Named, subject) };
        let mut is_admitted = false;
        let add = |history: &mut History| {
            if let Some(same) = history.check_name(name, &snapshot.state())? {
                return Ok((same.info.clone(), false));
            }
            let before = history.named_bytes();
            let info = history.add(snapshot.state(), info.clone(), platform::new_number);
            if !std::mem::replace(&mut is_admitted, true) {
                admit(snapshot.version(), history.named_bytes().saturating_sub(before))?;
            }
            Ok::<_, E>((info, true))
        };
        let (info, is_new) = update(self, doc, Some(&snapshot), add).await?;
        if !is_new {
            // The call that saved it may have ended before it was durable.
            self.store().side_write(Vec::new()).await.map_err(VersionError::from)?;
        }
        Ok((info, is_new))
    }

    /// Lists one page of the versions that this peer has of a document, newest first.
    pub async fn list(&self, doc: &DocId, query: &VersionQuery) -> Result<VersionPage, VersionError> {
        let present = self.present(doc).await;
        let history = self.history(doc).await?;
        match present {
            // The versions of a document in quarantine may be all that is left of it.
            Err(VersionError::NoDocument | VersionError::Unreadable(_)) if !history.entries().is_empty() => {}
            present => drop(present?),
        }
        history.page(query)
    }

    /// Loads a copy of the document as it was in the version with this id or name. The copy is for reading; to
    /// return to its content, use [`restore`](Self::restore).
    pub async fn read(&self, doc: &DocId, id_or_name: &str) -> Result<AnyDoc, VersionError> {
        self.with_version(doc, id_or_name, |old, _| old).await
    }

    /// Calls `read` on another thread with a copy of a version, and with its description.
    pub async fn with_version<R: Send + 'static>(
        &self,
        doc: &DocId,
        id_or_name: &str,
        read: impl FnOnce(AnyDoc, VersionInfo) -> R + Send + 'static,
    ) -> Result<R, VersionError> {
        let _slot = self.slot().await?;
        let (bytes, info) = self.stored_snapshot(doc, id_or_name).await?;
        offload(move || Ok(read(snapshot::load(&bytes)?, info))).await
    }

    /// Returns a JSON patch (RFC 6902) from one version of a document to another, or to its present state if `to`
    /// is `None`. Each version is given by its id or name.
    pub fn compare<'a>(
        &'a self,
        doc: &'a DocId,
        from: &'a str,
        to: Option<&'a str>,
        view: View,
    ) -> BoxFuture<'a, Result<Patch, VersionError>> {
        Box::pin(async move {
            if to.is_none() {
                self.wait_until_stored(doc, &self.present(doc).await?).await?;
            }
            let _slot = self.slot().await?;
            let (old, _) = self.stored_snapshot(doc, from).await?;
            let new = match to {
                Some(to) => {
                    let (bytes, _) = self.stored_snapshot(doc, to).await?;
                    offload(move || snapshot::load(&bytes)).await?
                }
                None => self.load_stored(doc).await?,
            };
            let compare = move || Ok(diff_documents(&snapshot::load(&old)?, &new, view));
            offload(|| on_large_stack(compare).map_err(|_| PeerError::Panicked)?).await
        })
    }

    /// Deletes the version with this id or name, and returns once that is durable.
    pub async fn delete(&self, doc: &DocId, id_or_name: &str) -> Result<(), VersionError> {
        let remove = |history: &mut History| {
            let id = history.find(id_or_name)?.info.id.clone();
            history.remove_if(|entry| entry.info.id == id);
            Ok(())
        };
        update(self, doc, None, remove).await
    }

    async fn stored_snapshot(
        &self,
        doc: &DocId,
        id_or_name: &str,
    ) -> Result<(Vec<u8>, VersionInfo), VersionError> {
        if self.documents().is_deleted(doc).await {
            return Err(VersionError::Deleted);
        }
        let _lock = self.lock(doc).await;
        loop {
            let history = self.history(doc).await?;
            let entry = history.find(id_or_name)?;
            match records::snapshot(self.store(), doc, entry).await {
                // Another daemon has removed or replaced the version since it was listed.
                Err(VersionError::Unreadable(_)) if !self.history(doc).await?.contains(entry) => {}
                snapshot => return Ok((snapshot?, entry.info.clone())),
            }
        }
    }

    /// The version vector that the document has in its lane, if the document can have versions.
    pub async fn present(&self, doc: &DocId) -> Result<VersionVector, VersionError> {
        self.documents().refresh(doc).await?;
        let id = doc.clone();
        let read = move |driver: &mut Driver, _| {
            if !driver.has_store() {
                return Err(VersionError::NoStore);
            } else if driver.is_lost(&id) {
                return Err(VersionError::Unreadable("the document is damaged, and is in quarantine".into()));
            }
            let version = driver.node.version(&id).filter(|version| !version.is_empty());
            let (kind, version) = driver.node.kind(&id).zip(version).ok_or(VersionError::NoDocument)?;
            check_kind(kind).map(|()| version.clone())
        };
        self.documents().with(doc, read).await?
    }

    pub(super) async fn wait_until_stored(
        &self,
        doc: &DocId,
        version: &VersionVector,
    ) -> Result<(), VersionError> {
        let outcome = self.documents().wait_for(doc, version, WriteConcern::Local, DURABLE_WITHIN).await?;
        if outcome.is_acked() { Ok(()) } else { Err(VersionError::NotDurable) }
    }

    /// A snapshot with every edit that the peer has now.
    pub(super) async fn snapshot_present(&self, doc: &DocId) -> Result<Snapshot, VersionError> {
        self.wait_until_stored(doc, &self.present(doc).await?).await?;
        self.snapshot_stored(doc).await
    }

    /// A snapshot of what is durable of a document. The store must have the document.
    pub(super) async fn snapshot_stored(&self, doc: &DocId) -> Result<Snapshot, VersionError> {
        let _slot = self.slot().await?;
        let taken_ms = platform::wall_clock_ms();
        let stored = self.load_stored(doc).await?;
        offload(move || Snapshot::of(stored, taken_ms)).await
    }

    /// Loads a private copy from the store, which neither occupies the document's lane nor evicts other documents.
    async fn load_stored(&self, doc: &DocId) -> Result<AnyDoc, VersionError> {
        let stored = self.store().storage()?.load(doc).await.map_err(|error| match error {
            PeerError::Store(reason) => VersionError::Unreadable(reason),
            error => error.into(),
        })?;
        let stored = stored.ok_or(VersionError::NoDocument)?;
        check_kind(stored.kind()).map(|()| stored)
    }
}

fn check_kind(kind: Kind) -> Result<(), VersionError> {
    match kind {
        Kind::DOC | Kind::AUTOMERGE | Kind::YJS => Ok(()),
        Kind::DELETED => Err(VersionError::Deleted),
        _ => Err(VersionError::UnsupportedKind),
    }
}
