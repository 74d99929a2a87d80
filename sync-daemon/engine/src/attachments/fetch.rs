//! Gets parts from other peers. An app subscribes to them for as long as a [`Watch`] exists.

use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::runtime;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::layout::{self, FileCopy, FileHash};
use super::{AttachmentError, Attachments};
use crate::documents::Documents;
use crate::lane::driver::Driver;

/// The first and the longest pause between two looks at the parts that have arrived.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);
/// A link never gets in sync while a document is refused. After this long with nothing to receive, it counts as if it were.
const QUIET_FOR: Duration = Duration::from_secs(5);

/// A subscription to the parts with a prefix. A daemon needs none, and is always current.
pub(super) struct Watch {
    documents: Documents,
    doc: DocId,
    /// A name that has the same permissions as the parts.
    part: DocId,
    /// Dropping this ends the subscription.
    subscription: Option<oneshot::Sender<()>>,
    pauses: Backoff,
    is_linked: bool,
    last_busy: Instant,
}

impl Watch {
    /// Whether everything that a daemon has under the prefix has arrived. Fails if the daemons do not offer it.
    pub(super) async fn is_current(&mut self) -> Result<bool, PeerError> {
        if self.subscription.is_none() {
            return Ok(true);
        }
        let (doc, part) = (self.doc.clone(), self.part.clone());
        let look = move |driver: &mut Driver| {
            let links = Vec::from_iter(driver.node.links().map(|(link, ..)| link));
            let is_in_sync = !driver.has_daemons() || links.iter().any(|link| driver.node.is_in_step(*link));
            let is_busy = links.is_empty() || links.iter().any(|link| driver.node.lacks(*link));
            // An app that may only read is offered just the files that it has asked for, so its document decides.
            let refusal = driver.stranded(&doc, false).and(driver.stranded(&part, false));
            refusal.map_or(Ok((!links.is_empty(), is_in_sync, is_busy)), Err)
        };
        let lanes =
            self.documents.lanes().with_each(look).await?.into_iter().collect::<Result<Vec<_>, _>>()?;
        self.is_linked = lanes.iter().any(|(is_linked, ..)| *is_linked);
        if lanes.iter().any(|(.., is_busy)| *is_busy) {
            self.last_busy = Instant::now();
        }
        Ok(lanes.iter().all(|(_, is_in_sync, _)| *is_in_sync) || self.last_busy.elapsed() > QUIET_FOR)
    }

    /// Whether there was a link at the last look.
    pub(super) fn is_linked(&self) -> bool {
        self.is_linked
    }

    pub(super) async fn pause(&mut self) {
        runtime::sleep(self.pauses.advance()).await;
    }
}

impl Attachments {
    pub(super) async fn watch(&self, prefix: String) -> Result<Watch, AttachmentError> {
        let mut watch = Watch {
            documents: self.documents.clone(),
            doc: self.doc.clone(),
            part: self.any_part()?,
            subscription: None,
            pauses: Backoff::new(FIRST_PAUSE, LONGEST_PAUSE),
            is_linked: false,
            last_busy: Instant::now(),
        };
        if self.is_app() {
            let ((begun, has_begun), (end, has_ended)) = (oneshot::channel(), oneshot::channel());
            // A task of its own completes both steps in all lanes, even if the caller is cancelled.
            runtime::current().spawn(subscribe(self.documents.clone(), prefix, begun, has_ended));
            watch.subscription = Some(end);
            has_begun.await.map_err(|_| PeerError::Stopped)??;
        }
        Ok(watch)
    }

    /// Waits until a copy of a file is here completely.
    pub(super) async fn fetch(&self, hash: &FileHash) -> Result<FileCopy, AttachmentError> {
        self.check_document().await?;
        if let Ok(copy) = layout::complete(&self.copies(Some(hash)).await?) {
            return Ok(copy.clone());
        }
        let mut heads = self.watch(layout::heads(&self.prefix()?, Some(hash))).await?;
        let mut downloads = SortedMap::<DocId, Watch>::new();
        loop {
            self.check_document().await?;
            let (is_current, copies) = (heads.is_current().await?, self.copies(Some(hash)).await?);
            match layout::complete(&copies) {
                Ok(copy) => return Ok(copy.clone()),
                Err(AttachmentError::Deleted) if is_current || self.is_deleting(&copies).await? => {
                    return Err(AttachmentError::Deleted);
                }
                Err(_) => {}
            }
            // A copy may never be completed, so the next one is tried when the daemon has no more of those so far.
            let untried = layout::best(copies.iter().filter(|copy| !downloads.contains_key(copy.head())));
            if let Some(copy) = untried.filter(|_| is_current || downloads.is_empty()) {
                downloads.insert(copy.head().clone(), self.watch(copy.pieces_prefix().to_owned()).await?);
                heads.last_busy = Instant::now();
            }
            heads.pause().await;
        }
    }

    /// Whether this app has deleted one of these copies, and no daemon has confirmed that yet.
    async fn is_deleting(&self, copies: &[FileCopy]) -> Result<bool, PeerError> {
        for head in copies.iter().map(FileCopy::head) {
            let id = head.clone();
            if !self.documents.with(head, move |driver, _| driver.is_replicated(&id)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn subscribe(
    documents: Documents,
    prefix: String,
    begun: oneshot::Sender<Result<(), PeerError>>,
    has_ended: oneshot::Receiver<()>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let wanted = prefix.clone();
        let fits = documents.lanes().with_each(move |driver| driver.hold_prefix(&wanted)).await;
        let all_fit =
            |fits: Vec<bool>| (!fits.contains(&false)).then_some(()).ok_or(PeerError::TooManyInterests);
        let _ = begun.send(fits.and_then(all_fit));
        let _ = has_ended.await;
        let _ = documents.lanes().with_each(move |driver| driver.release_prefix(&prefix)).await;
    })
}
