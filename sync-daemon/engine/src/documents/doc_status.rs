//! [`DocStatus`]: where the edits of one document of an app are.

use std::mem::replace;
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::{Deleted, DocId, Kind};
use sync_daemon_store::error::PeerError;
use tokio::sync::watch;

use super::{Documents, rights};
use crate::event::TurnedAway;
use crate::lane::driver::Driver;
use crate::store_handle::StoreHandle;

/// How often the store is asked for a failure while a document is not stored.
const STORE_CHECK: Duration = Duration::from_secs(1);

/// Where the edits of an open document are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocStatus {
    generation: u64,
    is_stored: bool,
    is_unsent: bool,
    is_caught_up: bool,
    is_deleted: bool,
    refusal: Option<String>,
    can_write: Option<bool>,
    /// Whether the name is passing to another document. The deletion or refusal of this one is then no failure.
    is_moving: bool,
    /// The parts of attachments are documents of their own, in any lane.
    has_unsent_files: bool,
    failures: Failures,
}

/// What keeps all documents of an app from being sent or stored. A lane does not know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Failures {
    turned_away: Option<TurnedAway>,
    store: Option<String>,
}

impl DocStatus {
    /// Whether the whole document is in the data directory. Without one, it never is.
    pub fn is_stored(&self) -> bool {
        self.is_stored
    }

    /// Whether there are edits or attachments that no daemon has confirmed to be on its disk. Initial content does not count.
    pub fn is_unsent(&self) -> bool {
        self.is_unsent || self.has_unsent_files
    }

    /// Whether the app has caught up with a connected daemon, and nothing is unsent, refused or deleted.
    pub fn is_synced(&self) -> bool {
        self.is_caught_up && !self.is_unsent() && !self.is_deleted && self.refusal.is_none()
    }

    /// The reason why the connected daemons do not sync the document, or why a daemon has refused the connection.
    pub fn refusal(&self) -> Option<&str> {
        let turned_away = self.turned_away().map(|refusal| refusal.reason.as_str());
        self.refusal.as_deref().filter(|_| !self.is_moving).or(turned_away)
    }

    /// Whether a daemon refuses the connection because the access token is missing, invalid or expired.
    pub fn needs_token(&self) -> bool {
        self.turned_away().is_some_and(|refusal| refusal.needs_token)
    }

    /// Notes that the app has stopped, and so has no link any more.
    #[doc(hidden)]
    pub fn publish_stop(to: &watch::Sender<Self>) {
        to.send_if_modified(|status| replace(&mut status.is_caught_up, false));
    }

    /// Notes whether the document has attachments that are on no daemon's disk yet.
    #[doc(hidden)]
    pub fn publish_unsent_files(to: &watch::Sender<Self>, has_any: bool) {
        to.send_if_modified(|status| replace(&mut status.has_unsent_files, has_any) != has_any);
    }

    fn turned_away(&self) -> Option<&TurnedAway> {
        self.failures.turned_away.as_ref().filter(|_| !self.is_caught_up)
    }

    /// Whether the app may write the document, as its daemons have last said. It is `None` until they have. A data
    /// directory keeps the answer for an offline start. An edit is made all the same, and stays unsent.
    pub fn can_write(&self) -> Option<bool> {
        self.can_write
    }

    /// The reason why edits are not reaching the data directory, such as a full disk.
    pub fn store_failure(&self) -> Option<&str> {
        self.failures.store.as_deref().filter(|_| !self.is_stored)
    }

    /// Whether the document is deleted, and its name has not been reused.
    pub fn is_deleted(&self) -> bool {
        self.is_deleted && !self.is_moving
    }

    /// How often the name has been reused. When this grows, [`Documents::take_deleted`] may have unsent work.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Publishes the status that a document has now, and returns whether the right to write it has changed. The caller has the
    /// driver, so an older status cannot overtake a newer one.
    pub(super) fn publish(
        driver: &mut Driver,
        doc: &DocId,
        store: &StoreHandle,
        to: &watch::Sender<Self>,
    ) -> bool {
        let is_moving = driver.is_misplaced(doc);
        let mut is_right_new = false;
        to.send_if_modified(|published| {
            let status = DocStatus::of(driver, doc, store.exists(), is_moving, published);
            let is_news = status.generation >= published.generation && status != *published;
            is_right_new = is_news && status.can_write != published.can_write;
            // It is queued before the app can see it, so that a shutdown which follows saves it.
            if is_right_new {
                rights::queue(store, doc, status.can_write);
            }
            if is_news {
                *published = status;
            }
            is_news
        });
        is_right_new
    }

    fn of(driver: &Driver, doc: &DocId, has_store: bool, is_moving: bool, last: &DocStatus) -> Self {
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
            can_write: driver.can_write(doc).or(last.can_write),
            is_moving: is_moving || node.is_name_reused(doc),
            has_unsent_files: last.has_unsent_files,
            failures: last.failures.clone(),
        }
    }
}

#[doc(hidden)]
impl Documents {
    /// The status of a document before the first one is published, with what an earlier run has learned.
    pub async fn first_status(&self, name: &DocId) -> DocStatus {
        DocStatus { can_write: rights::load(self.store(), name).await, ..DocStatus::default() }
    }

    /// Publishes the status of the document with this id, and returns whether that has passed its name on.
    pub async fn publish_status(
        &self,
        doc: &DocId,
        to: &watch::Sender<DocStatus>,
    ) -> Result<bool, PeerError> {
        let (id, to, store) = (doc.clone(), to.clone(), self.store().clone());
        let publish = move |driver: &mut Driver, _| {
            let is_right_new = DocStatus::publish(driver, &id, &store, &to);
            (driver.node.is_name_reused(&id), is_right_new)
        };
        let (is_reused, is_right_new) = self.with(doc, publish).await?;
        if is_right_new {
            // A reader may never cause another commit. A store that fails reports that by itself.
            let _ = self.store().side_write(Vec::new()).await;
        }
        Ok(is_reused)
    }

    /// Publishes why daemons refuse the connection and why the store fails, until the app stops. It costs nothing while the
    /// document is stored and the connection is accepted.
    pub async fn keep_publishing_failures(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        tokio::try_join!(self.keep_publishing_turned_away(to), self.keep_publishing_store_failure(to))
            .map(drop)
    }

    async fn keep_publishing_turned_away(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        let mut refusals = self.0.events.turned_away();
        loop {
            let latest = refusals.borrow_and_update().clone();
            to.send_if_modified(|status| replace(&mut status.failures.turned_away, latest.clone()) != latest);
            refusals.changed().await.map_err(|_| PeerError::Stopped)?;
        }
    }

    async fn keep_publishing_store_failure(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        let mut statuses = to.subscribe();
        while self.store().exists() {
            statuses.wait_for(|status| !status.is_stored).await.map_err(|_| PeerError::Stopped)?;
            // A store that works has saved the edit long before this ends.
            tokio::time::sleep(STORE_CHECK).await;
            let is_stored = to.borrow().is_stored;
            let latest = if is_stored { None } else { self.store().failure().await? };
            to.send_if_modified(|status| replace(&mut status.failures.store, latest.clone()) != latest);
        }
        Ok(())
    }

    /// Waits until a daemon next refuses the connection for want of a valid access token. It returns at once if that is the
    /// latest answer to the present token.
    pub async fn until_token_is_needed(&self) -> Result<(), PeerError> {
        let mut refusals = self.0.events.turned_away();
        let needed = refusals.wait_for(|refusal| refusal.as_ref().is_some_and(|it| it.needs_token));
        tokio::select! {
            biased;
            () = self.0.tasks.stopped() => Err(PeerError::Stopped),
            needed = needed => needed.map(drop).map_err(|_| PeerError::Stopped),
        }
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
                    let status = DocStatus::of(driver, &id, has_store, published.is_moving, &published);
                    status != *published || driver.node.is_name_reused(&id)
                };
                self.when(doc, is_outdated).await?;
            }
            Ok::<(), PeerError>(())
        };
        let result = publishing.await;
        if result.is_err() {
            DocStatus::publish_stop(to);
        }
        result
    }
}
