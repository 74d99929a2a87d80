//! [`RawDocument`]: an open document, with all its calls but those on its content.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Weak};

use crdt::doc::{ContainerId, MapMut, Trashed};
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use sync_daemon_client::{AttachmentRef, Handle};

use crate::changes::RawChanges;
use crate::closable::Closable;
use crate::content::Content;
use crate::error::RawErrorKind::{Closed, Invalid};
use crate::error::Result;
use crate::field::RawField;
use crate::opened::Opened;
use crate::part::RawPart;
use crate::tasks::{RawStop, stoppable, whole};

/// One opening of a document. Closing it leaves the other openings as they are.
#[derive(Debug, uniffi::Object)]
pub struct RawDocument {
    opened: Closable<Arc<Opened>>,
    closing: Arc<RawStop>,
    /// They keep the document open, so they close with it.
    fields: Mutex<Vec<Weak<RawField>>>,
}

impl RawDocument {
    pub(crate) fn new(opened: Arc<Opened>) -> Self {
        let opened = Closable::new("document", opened);
        RawDocument { opened, closing: Arc::default(), fields: Mutex::default() }
    }

    pub(crate) fn opened(&self) -> Result<Arc<Opened>> {
        self.opened.get()
    }

    pub(crate) fn closing(&self) -> Arc<RawStop> {
        Arc::clone(&self.closing)
    }

    pub(crate) fn close_along(&self, field: &Arc<RawField>) {
        let mut fields = self.fields.lock();
        fields.retain(|other| other.strong_count() > 0);
        fields.push(Arc::downgrade(field));
    }

    fn handle(&self) -> Result<Handle<Content>> {
        self.opened.with(|opened| Ok(opened.handle().clone()))
    }

    /// Runs a wait, which also ends when the document is closed.
    async fn wait<T: Send + 'static>(
        &self,
        stop: Option<Arc<RawStop>>,
        call: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let closed = self.closing.stopped();
        let wait = async move {
            tokio::select! {
                biased;
                result = call => result,
                () = closed => Err(Closed.because("the document has been closed")),
            }
        };
        stoppable(stop, wait).await
    }

    fn transact<R>(&self, edit: impl FnOnce(&mut MapMut<'_>) -> R) -> Result<R> {
        Ok(self.handle()?.now().edit(|doc, now| doc.transact(now, |tx| edit(tx)))?)
    }
}

#[uniffi::export]
impl RawDocument {
    /// The whole content.
    pub fn root(self: Arc<Self>) -> Result<Arc<RawPart>> {
        Ok(Arc::new(RawPart::root(self)))
    }

    /// Ends this opening's streams, waits and fields. Its edits are still saved and sent.
    pub fn release(&self) -> Result<()> {
        self.opened.close()?;
        self.closing.stop();
        let fields = std::mem::take(&mut *self.fields.lock());
        for field in fields.iter().filter_map(Weak::upgrade) {
            field.release()?;
        }
        Ok(())
    }

    /// The JSON of `{isStored, isUnsent, isSynced, isDeleted, needsToken, canWrite, refusal, storeFailure}`.
    pub fn status(&self) -> Result<String> {
        let status = self.handle()?.status();
        let status = json!({
            "isStored": status.is_stored(),
            "isUnsent": status.is_unsent(),
            "isSynced": status.is_synced(),
            "isDeleted": status.is_deleted(),
            "needsToken": status.needs_token(),
            "canWrite": status.can_write(),
            "refusal": status.refusal(),
            "storeFailure": status.store_failure(),
        });
        Ok(status.to_string())
    }

    /// The stream of `status`.
    pub fn watch_status(self: Arc<Self>) -> Result<Arc<RawChanges>> {
        Ok(RawChanges::new(self.handle()?.watch_status(), self.closing(), move || self.status()))
    }

    /// Waits until the edits so far are on this device's disk.
    pub async fn wait_stored(&self, stop: Option<Arc<RawStop>>) -> Result<()> {
        let handle = self.handle()?;
        self.wait(stop, async move { Ok(handle.wait_stored().await?) }).await
    }

    /// Waits until the document has caught up with the daemon, and that has the edits so far on its disk.
    pub async fn wait_synced(&self, stop: Option<Arc<RawStop>>) -> Result<()> {
        let handle = self.handle()?;
        self.wait(stop, async move { Ok(handle.wait_synced().await?) }).await
    }

    /// Undoes this device's last step, and returns whether there was one.
    pub fn undo(&self) -> Result<bool> {
        Ok(self.handle()?.now().undo()?)
    }

    /// Redoes the last undone step, and returns whether there was one.
    pub fn redo(&self) -> Result<bool> {
        Ok(self.handle()?.now().redo()?)
    }

    /// Whether there is a step to undo.
    pub fn can_undo(&self) -> Result<bool> {
        Ok(self.handle()?.can_undo())
    }

    /// Whether there is a step to redo.
    pub fn can_redo(&self) -> Result<bool> {
        Ok(self.handle()?.can_redo())
    }

    /// Ends the undo step.
    pub fn stop_capturing(&self) -> Result<()> {
        Ok(self.handle()?.stop_capturing()?)
    }

    /// Shows a JSON object to the others who have the document open. `null` ends the presence.
    pub fn set_presence(&self, state: String) -> Result<()> {
        let state: Json = serde_json::from_str(&state)?;
        Ok(self.handle()?.set_presence(&state)?)
    }

    /// The JSON of the states of the others, by their ids.
    pub fn peers(&self) -> Result<String> {
        let peers: BTreeMap<String, Json> = self.handle()?.peers();
        Ok(serde_json::to_string(&peers)?)
    }

    /// The stream of `peers`.
    pub fn watch_peers(self: Arc<Self>) -> Result<Arc<RawChanges>> {
        Ok(RawChanges::new(self.handle()?.watch_peers(), self.closing(), move || self.peers()))
    }

    /// The deleted records, the latest first, as the JSON of `[{id, value, origin, deletedAt}]`.
    pub fn trash(&self) -> Result<String> {
        let records = self.handle()?.now().edit(|doc, _| {
            doc.load_trash();
            doc.trash()
        })?;
        let mut listed = Vec::new();
        for Trashed { id, value, from, deleted_at_ms, .. } in records {
            let id = HEXLOWER.encode(&id.to_bytes());
            listed.push(
                json!({"id": id, "value": value.to_json()?, "origin": from, "deletedAt": deleted_at_ms}),
            );
        }
        Ok(Json::Array(listed).to_string())
    }

    /// Moves a record from the trash to where it was.
    pub fn restore(&self, id: String) -> Result<()> {
        let record = trash_id(&id)?;
        Ok(self.transact(|tx| tx.restore_from_trash(&record))??)
    }

    /// Deletes a record in the trash for good.
    pub fn delete_from_trash(&self, id: String) -> Result<()> {
        let record = trash_id(&id)?;
        Ok(self.transact(|tx| tx.delete_from_trash(&record))??)
    }

    /// Deletes the records that were moved to the trash before a time in milliseconds, or all. Returns their number.
    pub fn empty_trash(&self, before: Option<i64>) -> Result<i64> {
        let before = before.map_or(u64::MAX, |time| time.max(0).unsigned_abs());
        Ok(self.transact(|tx| tx.empty_trash(before))? as i64)
    }

    /// Attaches bytes, and returns the JSON of their reference once they are on this device's disk.
    pub async fn attach(&self, bytes: Vec<u8>, media_type: String) -> Result<String> {
        let handle = self.handle()?;
        let reference = whole(async move { Ok(handle.attach(&bytes, &media_type).await?) }).await?;
        Ok(serde_json::to_string(&reference)?)
    }

    /// Like `attach`, for a file.
    pub async fn attach_file(&self, path: String, media_type: String) -> Result<String> {
        let handle = self.handle()?;
        let attach = async move { Ok(handle.attach_file(Path::new(&path), &media_type).await?) };
        Ok(serde_json::to_string(&whole(attach).await?)?)
    }

    /// The bytes of an attachment. It waits while they have not arrived.
    pub async fn attachment(&self, reference: String, stop: Option<Arc<RawStop>>) -> Result<Vec<u8>> {
        let handle = self.handle()?;
        let reference: AttachmentRef = serde_json::from_str(&reference)?;
        self.wait(stop, async move { Ok(handle.attachment(&reference).await?) }).await
    }

    /// Like `attachment`, but writes a file, which appears only when it is complete.
    pub async fn download(&self, reference: String, path: String, stop: Option<Arc<RawStop>>) -> Result<()> {
        let handle = self.handle()?;
        let reference: AttachmentRef = serde_json::from_str(&reference)?;
        self.wait(stop, async move { Ok(handle.download(&reference, Path::new(&path)).await?) }).await
    }

    /// Deletes an attachment on all devices.
    pub async fn delete_attachment(&self, reference: String) -> Result<()> {
        let attachments = self.handle()?.attachments();
        let reference: AttachmentRef = serde_json::from_str(&reference)?;
        let delete = async move {
            attachments.delete(&reference.hash).await?;
            Ok(())
        };
        whole(delete).await
    }
}

fn trash_id(text: &str) -> Result<ContainerId> {
    let bytes = HEXLOWER.decode(text.as_bytes()).ok();
    let id = bytes.and_then(|bytes| ContainerId::from_bytes(&bytes).ok());
    id.ok_or_else(|| Invalid.because(format_args!("{text:?} is not the id of an entry of the trash")))
}
