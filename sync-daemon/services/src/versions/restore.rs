//! Restoring a version so that the restore can be undone.
//!
//! The present state is saved as a version before the edit is made, so no crash leaves a restore without it.
//! Clients may write between these two steps. The edit therefore also collects what they wrote, and the saved
//! version is then brought up to the exact state that the restore has replaced.

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document};
use crdt::{Delta, Replicated, VersionVector};
use futures_util::future::BoxFuture;
use sync_daemon_engine::documents::Written;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::history::History;
use super::keeper::update;
use super::snapshot::Snapshot;
use super::{MAX_BEFORE_RESTORE, Reason, VersionError, VersionInfo, Versions};
use crate::content;

/// A restore whose edit has yet to be made. Dropping it withdraws the version that was saved for it.
pub struct PendingRestore {
    old: AnyDoc,
    bytes: u64,
    /// The state that was saved for undoing the restore.
    saved: VersionVector,
    /// Takes the edits that came after that state, if the restore has changed the document.
    restored: oneshot::Sender<Option<Delta>>,
    /// What `restored` gets if the last try is confirmed.
    outcome: Option<Option<Delta>>,
}

impl PendingRestore {
    /// The size of the version's snapshot, as an estimate of the size of the edit.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Makes the edit. `now` is the time in milliseconds.
    pub(crate) fn apply(mut self, doc: &mut AnyDoc, now: u64) -> Result<(), VersionError> {
        self.try_apply(doc, now).map(|()| self.confirm())
    }

    /// Makes an edit that the store may still refuse.
    pub fn try_apply(&mut self, doc: &mut AnyDoc, now: u64) -> Result<(), VersionError> {
        let before = doc.version().clone();
        let late = (!self.saved.covers(&before)).then(|| doc.delta_since(&self.saved));
        content::restore::restore(doc, now, &self.old)
            .map_err(|error| VersionError::NotRestorable(error.to_string()))?;
        self.outcome = (*doc.version() != before).then_some(late);
        Ok(())
    }

    /// Reports that the last try stands.
    pub fn confirm(self) {
        if let Some(late) = self.outcome {
            let _ = self.restored.send(late);
        }
    }
}

/// The task that keeps the version from before a restore. It finishes even if the caller has gone away.
pub struct Undo(JoinHandle<Option<VersionInfo>>);

impl Undo {
    /// The version that undoes the restore; `None` if nothing was changed. This waits until the [`PendingRestore`]
    /// has been applied or dropped.
    pub async fn version(self) -> Option<VersionInfo> {
        self.0.await.ok().flatten()
    }
}

impl Versions {
    /// Edits a document so that it has the content of the version with this id or name. The edit replicates and
    /// merges like any other, and concurrent edits are kept.
    pub async fn restore(
        &self,
        doc: &DocId,
        id_or_name: &str,
    ) -> Result<Written<Option<VersionInfo>>, VersionError> {
        let (pending, undo) = self.begin_restore(doc, id_or_name, None).await?;
        let written =
            self.documents().edit_any(doc, pending.old.kind(), |doc, now| pending.apply(doc, now)).await;
        let undo = undo.version().await;
        let Written { value, version } = written?;
        value.map(|()| Written { value: undo, version })
    }

    /// Loads a version, and saves the present state for a subject that is about to restore it.
    pub fn begin_restore<'a>(
        &'a self,
        doc: &'a DocId,
        id_or_name: &'a str,
        subject: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(PendingRestore, Undo), VersionError>> {
        Box::pin(async move {
            let (old, bytes) = self.with_version(doc, id_or_name, |old, info| (old, info.bytes)).await?;
            let snapshot = self.snapshot_present(doc).await?;
            let (saved, info) =
                (snapshot.version().clone(), snapshot.describe(Reason::BeforeRestore, subject));
            let ((ready, is_ready), (restored, outcome)) = (oneshot::channel(), oneshot::channel());
            let (versions, doc) = (self.clone(), doc.clone());
            let undo = tokio::spawn(async move {
                let added = add(&versions, &doc, snapshot, info).await;
                let info = added.as_ref().ok().cloned();
                let _ = ready.send(added.map(drop));
                settle(&versions, &doc, info?, outcome.await.ok()).await
            });
            is_ready.await.map_err(|_| PeerError::Stopped)??;
            Ok((PendingRestore { old, bytes, saved, restored, outcome: None }, Undo(undo)))
        })
    }
}

/// Older versions are not pruned yet, because the restore may still be refused.
async fn add(
    versions: &Versions,
    doc: &DocId,
    snapshot: Snapshot,
    info: VersionInfo,
) -> Result<VersionInfo, VersionError> {
    let add = |history: &mut History| Ok(history.add(snapshot.state(), info.clone(), platform::new_number));
    update(versions, doc, Some(&snapshot), add).await
}

/// Keeps the version `info` if the restore has an `outcome`, and otherwise withdraws it.
async fn settle(
    versions: &Versions,
    doc: &DocId,
    info: VersionInfo,
    outcome: Option<Option<Delta>>,
) -> Option<VersionInfo> {
    let report = |error: &VersionError| {
        if !matches!(error, VersionError::Deleted | VersionError::NotFound(_)) {
            warn_throttled!(%doc, %error, "cannot update the version that was saved before a restore");
        }
    };
    let Some(late) = outcome else {
        let _ = versions.delete(doc, &info.id).await.inspect_err(report);
        return None;
    };
    let exact = match late {
        Some(late) => catch_up(versions, doc, &info, late).await.inspect_err(report).ok(),
        None => None,
    };
    Some(keep(versions, doc, info.clone(), exact).await.inspect_err(report).unwrap_or(info))
}

/// The snapshot of a version with later edits added to it, once these are durable.
async fn catch_up(
    versions: &Versions,
    doc: &DocId,
    info: &VersionInfo,
    late: Delta,
) -> Result<Snapshot, VersionError> {
    let taken_ms = info.created_ms;
    let extend = move |mut saved: AnyDoc, _| {
        saved.apply_stored(&late).map_err(PeerError::from)?;
        Snapshot::of(saved, taken_ms)
    };
    let snapshot = versions.with_version(doc, &info.id, extend).await??;
    versions.wait_until_stored(doc, snapshot.version()).await?;
    Ok(snapshot)
}

async fn keep(
    versions: &Versions,
    doc: &DocId,
    mut info: VersionInfo,
    exact: Option<Snapshot>,
) -> Result<VersionInfo, VersionError> {
    if let Some(exact) = &exact {
        info = VersionInfo { id: info.id, ..exact.describe(info.reason, info.subject.as_deref()) };
    }
    let settle = |history: &mut History| {
        exact.iter().for_each(|exact| history.replace(exact.state(), info.clone()));
        history.prune(Reason::BeforeRestore, MAX_BEFORE_RESTORE);
        Ok(info.clone())
    };
    update(versions, doc, exact.as_ref(), settle).await
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crdt::sync::Kind;

    use crate::versions::VersionQuery;
    use crate::versions::testing::start;

    #[tokio::test]
    async fn edits_that_arrive_during_a_restore_are_in_the_version_that_undoes_it() {
        let dir = tempfile::tempdir().unwrap();
        let (peer, versions) = start(dir.path(), []).await;
        let note = "notes/a".parse().unwrap();
        let append = async |text: &'static str| {
            let push = move |tx: &mut crdt::doc::Tx<'_>| {
                let end = tx.text("body").len();
                tx.text("body").insert(end, text);
            };
            peer.transact(&note, push).await.unwrap().into_value();
        };
        append("one").await;
        versions.create(&note, "first").await.unwrap();
        append(" two").await;

        let (refused, undo) = versions.begin_restore(&note, "first", None).await.unwrap();
        drop(refused);
        assert_eq!(undo.version().await, None);

        let (pending, undo) = versions.begin_restore(&note, "first", None).await.unwrap();
        append(" three").await;
        peer.edit_any(&note, Kind::DOC, |doc, now| pending.apply(doc, now)).await.unwrap().value.unwrap();
        let undo = undo.version().await.unwrap();
        let saved = versions.read(&note, &undo.id).await.unwrap();
        assert_eq!(saved.value().to_string(), r#"{"body":"one two three"}"#);
        let listed = versions.list(&note, &VersionQuery::default()).await.unwrap().versions;
        assert_eq!((listed.len(), &listed[0]), (2, &undo));
        // Two entries and two snapshots: that of "one two" is gone.
        assert_eq!(crate::versions::records::removal(peer.store(), &note).await.unwrap().len(), 4);
    }
}
