//! [`DocStatus`]: where the edits of one document of an app are.

use crdt::VersionVector;
use crdt::sync::{Deleted, DocId, Kind};
use sync_daemon_store::internal::error::PeerError;
use tokio::sync::watch;

use super::Documents;
use crate::lane::driver::Driver;

/// Where the edits of an open document are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocStatus {
    generation: u64,
    is_stored: bool,
    is_unsent: bool,
    is_caught_up: bool,
    is_deleted: bool,
    refusal: Option<String>,
    /// Whether the name is passing to another document. The deletion or refusal of this one is then no failure.
    is_moving: bool,
}

impl DocStatus {
    /// Whether the whole document is in the data directory. Without one, it never is.
    pub fn is_stored(&self) -> bool {
        self.is_stored
    }

    /// Whether there are edits that no daemon has confirmed to be on its disk. Initial content does not count.
    pub fn is_unsent(&self) -> bool {
        self.is_unsent
    }

    /// Whether the app has caught up with a connected daemon, and nothing is unsent, refused or deleted.
    pub fn is_synced(&self) -> bool {
        self.is_caught_up && !self.is_unsent && !self.is_deleted && self.refusal.is_none()
    }

    /// The reason why the connected daemons do not sync the document, if they do not.
    pub fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref().filter(|_| !self.is_moving)
    }

    /// Whether the document is deleted, and its name has not been reused.
    pub fn is_deleted(&self) -> bool {
        self.is_deleted && !self.is_moving
    }

    /// How often the name has been reused. When this grows, [`Documents::take_deleted`] may have unsent work.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    fn of(driver: &Driver, doc: &DocId, has_store: bool, is_moving: bool) -> Self {
        let node = &driver.node;
        let version = node.version(doc).cloned().unwrap_or_default();
        // An app that may only read has initial content too.
        let mut edits = VersionVector::new();
        for writer in Deleted::identifying_writers(&version) {
            edits.advance(writer, version.get(writer));
        }
        let is_unsent = !driver.is_replicated(doc) && !driver.is_confirmed(doc, &edits);
        let refusal = match node.refused_snapshot(doc) {
            Some(_) => {
                Some("others have dropped the history that these edits need; call `rebase`".to_owned())
            }
            None => driver.stranded(doc, is_unsent).map(|error| error.to_string()),
        };
        DocStatus {
            generation: doc.generation().into(),
            is_stored: has_store && driver.is_saved(doc, &version),
            is_unsent,
            is_caught_up: node.links().any(|(link, ..)| node.is_synced(link, doc)),
            is_deleted: node.kind(doc) == Some(Kind::DELETED),
            refusal,
            is_moving: is_moving || node.is_name_reused(doc),
        }
    }
}

#[doc(hidden)]
impl Documents {
    /// Publishes the status of the document with this id, and returns whether that has passed its name on.
    pub async fn publish_status(
        &self,
        doc: &DocId,
        to: &watch::Sender<DocStatus>,
    ) -> Result<bool, PeerError> {
        let (id, to, has_store) = (doc.clone(), to.clone(), self.store().exists());
        // The lane publishes, so that an older status cannot overtake a newer one.
        let publish = move |driver: &mut Driver, _| {
            let is_moving = driver.is_misplaced(&id);
            let status = DocStatus::of(driver, &id, has_store, is_moving);
            to.send_if_modified(|published| {
                let is_news = status.generation >= published.generation && status != *published;
                if is_news {
                    *published = status;
                }
                is_news
            });
            driver.node.is_name_reused(&id)
        };
        self.with(doc, publish).await
    }

    /// Publishes each new status of a document, until that has passed its name on.
    pub async fn keep_publishing_status(
        &self,
        doc: &DocId,
        to: &watch::Sender<DocStatus>,
    ) -> Result<(), PeerError> {
        let has_store = self.store().exists();
        let publishing = async {
            while !self.publish_status(doc, to).await? {
                let (id, published) = (doc.clone(), to.subscribe());
                let is_outdated = move |driver: &Driver| {
                    let published = published.borrow();
                    let status = DocStatus::of(driver, &id, has_store, published.is_moving);
                    status != *published || driver.node.is_name_reused(&id)
                };
                self.when(doc, is_outdated).await?;
            }
            Ok::<(), PeerError>(())
        };
        let result = publishing.await;
        if result.is_err() {
            to.send_modify(|status| status.is_caught_up = false);
        }
        result
    }
}
