//! Lists, reads, writes and deletes the documents that attachments consist of.

use std::collections::VecDeque;
use std::time::Duration;

use crdt::doc::{AnyDoc, Scalar, Value};
use crdt::sync::{DocId, Interest, Kind, Millis, OpenError, Role};
use crdt::{Replicated, VersionVector};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::Selection;

use super::layout::{self, BYTES_KEY, FileCopy, FileHash, Listed, TYPE_KEY, is_media_type};
use super::{Attachment, AttachmentError, Attachments, UNKNOWN_TYPE};
use crate::documents::Documents;
use crate::lane::driver::Driver;

/// How many names are read from the store at once.
const PAGE: usize = 4096;
/// How many pieces of one file may be on their way to the disk.
const MAX_UNSAVED: usize = 4;
/// How long the store may take for one part.
const SAVE_WITHIN: Duration = Duration::from_secs(60);

impl Documents {
    /// Whether parts are found in the store, and not in the lanes. A daemon's lanes need not know all names, and the
    /// pieces that it serves should not displace documents. An app's lanes have parts that are not saved yet.
    fn finds_parts_in_store(&self) -> bool {
        self.config().role == Role::Daemon && self.store().exists()
    }

    /// The parts whose names start with a reserved prefix.
    pub(crate) fn list_parts<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Result<Listed, PeerError>> {
        Box::pin(async move {
            let scope = Interest { prefixes: vec![prefix.to_owned()], names: Vec::new() };
            if !self.finds_parts_in_store() {
                let list = move |driver: &mut Driver| {
                    let written =
                        driver.node.versions_within(&scope).filter(|(.., version)| !version.is_empty());
                    Vec::from_iter(written.map(|(name, kind, _)| (name.clone(), kind == Kind::DELETED)))
                };
                return Ok(self.lanes().with_each(list).await?.into_iter().flatten().collect());
            }
            let (mut listed, mut after) = (Listed::new(), Some(String::new()));
            while let Some(start) = after {
                let page;
                (page, after) =
                    self.store().storage()?.list(Selection::new(scope.clone(), &start, ""), PAGE).await?;
                listed.extend(page.into_iter().map(|part| (part.doc, part.kind == Kind::DELETED)));
            }
            Ok(listed)
        })
    }

    /// The value of a part; `None` if it has none, or is deleted.
    fn read_part<'a>(
        &'a self,
        part: &'a DocId,
        key: &'static str,
    ) -> BoxFuture<'a, Result<Option<Value>, PeerError>> {
        Box::pin(async move {
            let value = move |doc: &AnyDoc| doc.as_doc()?.get(&format!("/{key}"));
            if self.finds_parts_in_store() {
                return Ok(self.store().storage()?.load(part).await?.as_ref().and_then(value));
            }
            let id = part.clone();
            self.with_doc(part, move |driver, _| driver.node.doc(&id).and_then(value)).await
        })
    }

    /// Creates a part with one value, unless it exists. Returns its version.
    async fn write_part(
        &self,
        part: &DocId,
        key: &'static str,
        value: Scalar,
    ) -> Result<VersionVector, PeerError> {
        let id = part.clone();
        let write = move |driver: &mut Driver, now| {
            driver.node.edit(now, &id, Kind::DOC, |doc| {
                // Nothing competes with the value, and without a timestamp no wrong clock can hold it back.
                if let Some(doc) = doc.as_doc_mut().filter(|doc| doc.version().is_empty()) {
                    doc.transact(0, |tx| tx.put(key, value));
                }
                doc.version().clone()
            })
        };
        Ok(self.with_doc(part, write).await??)
    }

    /// Deletes parts, also those that have not arrived, and waits until that is on this peer's disk.
    pub(super) fn delete_parts(&self, parts: Vec<DocId>) -> BoxFuture<'_, Result<(), PeerError>> {
        self.remove_parts(parts, bury)
    }

    /// Like [`delete_parts`](Self::delete_parts), for garbage. Other daemons keep the parts unless they find the same.
    pub(super) fn sweep_parts(&self, parts: Vec<DocId>) -> BoxFuture<'_, Result<(), PeerError>> {
        self.remove_parts(parts, |driver, now, part| {
            driver.node.sweep(now, part);
            Ok(driver.node.version(part).cloned().unwrap_or_default())
        })
    }

    fn remove_parts(
        &self,
        parts: Vec<DocId>,
        remove: fn(&mut Driver, Millis, &DocId) -> Result<VersionVector, OpenError>,
    ) -> BoxFuture<'_, Result<(), PeerError>> {
        Box::pin(async move {
            let mut deletions = Vec::new();
            for part in parts {
                let delete = |id: DocId| move |driver: &mut Driver, now| remove(driver, now, &id);
                let version = match self.with(&part, delete(part.clone())).await? {
                    Err(OpenError::Parked) => self.with_doc(&part, delete(part.clone())).await?,
                    deleted => deleted,
                };
                deletions.push((part, version?));
            }
            for (part, version) in deletions {
                self.wait_part_saved(&part, &version).await?;
            }
            Ok(())
        })
    }

    fn wait_part_saved<'a>(
        &'a self,
        part: &'a DocId,
        version: &'a VersionVector,
    ) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            let is_saved = self.wait_saved(part, version, SAVE_WITHIN).await?;
            is_saved.then_some(()).ok_or_else(|| self.store().no_answer())
        })
    }
}

/// Leaves a tombstone under a name, and returns its version.
fn bury(driver: &mut Driver, now: Millis, part: &DocId) -> Result<VersionVector, OpenError> {
    let node = &mut driver.node;
    if node.kind(part) != Some(Kind::DELETED) && !node.delete(now, part) {
        // Only a document that has an event can be deleted.
        node.edit(now, part, Kind::DOC, |doc| {
            doc.as_doc_mut().map(|doc| doc.transact(0, |tx| tx.put(BYTES_KEY, Scalar::Null)))
        })?;
        node.delete(now, part);
    }
    Ok(node.version(part).cloned().unwrap_or_default())
}

impl Attachments {
    /// Fails if the document cannot have attachments here, or is deleted.
    pub(super) async fn check_document(&self) -> Result<(), AttachmentError> {
        if !self.documents.config().carries(&self.any_part()?) {
            return Err(PeerError::Open(OpenError::NotCarried).into());
        }
        let id = self.doc.clone();
        let kind = self.documents.with(&self.doc, move |driver, _| driver.node.kind(&id)).await?;
        if kind == Some(Kind::DELETED) { Err(AttachmentError::DocumentDeleted) } else { Ok(()) }
    }

    /// Fails if an app knows that its daemons would not take the parts.
    pub(super) async fn check_writable(&self) -> Result<(), AttachmentError> {
        self.documents.check_writable(&self.doc)?;
        let part = self.any_part()?;
        let stranded = move |driver: &mut Driver, _| driver.stranded(&part, true);
        // The first lane is the one that is always linked.
        self.documents.lanes().run(0, stranded).await?.map_or(Ok(()), |error| Err(error.into()))
    }

    /// A name that has the same permissions as the parts.
    pub(super) fn any_part(&self) -> Result<DocId, AttachmentError> {
        self.prefix()?.parse().map_err(|_| AttachmentError::Name)
    }

    /// The copies of one file, or of all, whose heads are here.
    pub(super) fn copies<'a>(
        &'a self,
        hash: Option<&'a FileHash>,
    ) -> BoxFuture<'a, Result<Vec<FileCopy>, AttachmentError>> {
        Box::pin(async move {
            let prefix = self.prefix()?;
            let wanted = hash.map_or(prefix.clone(), |hash| layout::heads(&prefix, Some(hash)));
            let listed = self.documents.list_parts(&wanted).await?;
            let heads =
                listed.iter().map(|(name, is_dead)| FileCopy::of_head(&prefix, name.clone(), *is_dead));
            let is_selected = |copy: &FileCopy| self.only.is_none_or(|number| copy.has_number(number));
            let mut copies = Vec::from_iter(heads.flatten().filter(is_selected));
            for copy in copies.iter_mut().filter(|copy| copy.is_live()) {
                match hash {
                    Some(_) => copy.add_pieces(&self.documents.list_parts(copy.pieces_prefix()).await?),
                    None => copy.add_pieces(&listed),
                }
            }
            Ok(copies)
        })
    }

    pub(super) async fn describe(&self, copy: &FileCopy) -> Result<Attachment, AttachmentError> {
        let stated = self.documents.read_part(copy.head(), TYPE_KEY).await?;
        let media_type = stated.as_ref().and_then(Value::as_str).filter(|it| is_media_type(it));
        Ok(Attachment {
            hash: copy.hash(),
            size: copy.size(),
            media_type: media_type.unwrap_or(UNKNOWN_TYPE).to_owned(),
            stored: copy.stored(),
            confirmed: self.confirmed(copy).await?,
        })
    }

    /// How many bytes of a copy are on the disk of a daemon.
    pub(super) fn confirmed<'a>(&'a self, copy: &'a FileCopy) -> BoxFuture<'a, Result<u64, AttachmentError>> {
        Box::pin(async move {
            if !self.is_app() {
                return Ok(if self.documents.store().exists() { copy.stored() } else { 0 });
            }
            let copy = copy.clone();
            let count = move |driver: &mut Driver| {
                let is_durable =
                    |index: &u64| copy.piece(*index).is_ok_and(|piece| driver.is_replicated(&piece));
                (0..copy.piece_count())
                    .filter(is_durable)
                    .map(|index| copy.piece_len(index) as u64)
                    .sum::<u64>()
            };
            Ok(self.documents.lanes().with_each(count).await?.into_iter().sum())
        })
    }

    /// Waits until a part is on the disk of a daemon. Returns `false` if it is deleted or gone instead.
    pub(super) async fn wait_confirmed(&self, part: &DocId) -> Result<bool, PeerError> {
        let is_live = |driver: &Driver, part: &DocId| driver.node.kind(part) == Some(Kind::DOC);
        let id = part.clone();
        if self.is_app() {
            let is_over = move |driver: &Driver| driver.is_replicated(&id) || !is_live(driver, &id);
            self.documents.when_carried(part, true, is_over).await?;
        } else if !self.documents.store().exists() {
            return Err(PeerError::NoStore);
        } else {
            return Ok(true); // a daemon finds only the parts that are saved
        }
        let id = part.clone();
        self.documents.with(part, move |driver, _| is_live(driver, &id)).await
    }

    pub(super) async fn read_piece(&self, copy: &FileCopy, index: u64) -> Result<Vec<u8>, AttachmentError> {
        let piece = copy.piece(index)?;
        match self.documents.read_part(&piece, BYTES_KEY).await? {
            Some(Value::Scalar(Scalar::Bytes(bytes))) if bytes.len() == copy.piece_len(index) => Ok(bytes),
            None if self.documents.is_deleted(&piece).await => Err(AttachmentError::Deleted),
            None if self.documents.version(&piece).await?.is_empty() => {
                Err(AttachmentError::Incomplete { stored: index * layout::PIECE_BYTES, size: copy.size() })
            }
            _ => Err(AttachmentError::Damaged),
        }
    }
}

/// Writes the parts of a copy, and keeps only a few of them ahead of the disk.
pub(super) struct Writer {
    documents: Documents,
    unsaved: VecDeque<(DocId, VersionVector)>,
}

impl Writer {
    pub(super) fn new(documents: Documents) -> Self {
        Writer { documents, unsaved: VecDeque::new() }
    }

    /// Returns once the head is saved, so that no piece is ever stored without it.
    pub(super) async fn write_head(
        &mut self,
        copy: &FileCopy,
        media_type: &str,
    ) -> Result<(), AttachmentError> {
        self.write(copy.head().clone(), TYPE_KEY, Scalar::Str(media_type.to_owned()), 0).await
    }

    pub(super) async fn write_piece(&mut self, piece: DocId, bytes: Vec<u8>) -> Result<(), AttachmentError> {
        self.write(piece, BYTES_KEY, Scalar::Bytes(bytes), MAX_UNSAVED).await
    }

    /// Waits until all parts are saved.
    pub(super) async fn flush(&mut self) -> Result<(), AttachmentError> {
        self.wait_for_all_but(0).await
    }

    async fn write(
        &mut self,
        part: DocId,
        key: &'static str,
        value: Scalar,
        ahead: usize,
    ) -> Result<(), AttachmentError> {
        match self.documents.write_part(&part, key, value).await {
            Err(PeerError::Open(OpenError::Deleted)) => return Err(AttachmentError::Deleted),
            version => self.unsaved.push_back((part, version?)),
        }
        self.wait_for_all_but(ahead).await
    }

    async fn wait_for_all_but(&mut self, count: usize) -> Result<(), AttachmentError> {
        while self.unsaved.len() > count
            && let Some((part, version)) = self.unsaved.pop_front()
        {
            self.documents.wait_part_saved(&part, &version).await?;
        }
        Ok(())
    }
}
