//! [`DocStatus`]: where the edits of one document of an app are.

use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::{Deleted, DocId, Kind};
use sync_daemon_store::internal::error::PeerError;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use super::{Documents, rights};
use crate::event::Event;
use crate::lane::driver::Driver;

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
    failures: Failures,
}

/// What keeps all documents of an app from being sent or stored. A lane does not know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Failures {
    turned_away: Option<String>,
    store: Option<String>,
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

    /// The reason why the connected daemons do not sync the document, or why a daemon has refused the connection.
    pub fn refusal(&self) -> Option<&str> {
        let turned_away = self.failures.turned_away.as_deref().filter(|_| !self.is_caught_up);
        self.refusal.as_deref().filter(|_| !self.is_moving).or(turned_away)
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
        // The lane publishes, so that an older status cannot overtake a newer one.
        let publish = move |driver: &mut Driver, _| {
            let is_moving = driver.is_misplaced(&id);
            let mut is_right_new = false;
            to.send_if_modified(|published| {
                let status = DocStatus::of(driver, &id, store.exists(), is_moving, published);
                let is_news = status.generation >= published.generation && status != *published;
                is_right_new = is_news && status.can_write != published.can_write;
                // It is queued before the app can see it, so that a shutdown which follows saves it.
                if is_right_new {
                    rights::queue(&store, &id, status.can_write);
                }
                if is_news {
                    *published = status;
                }
                is_news
            });
            (driver.node.is_name_reused(&id), is_right_new)
        };
        let (is_reused, is_right_new) = self.with(doc, publish).await?;
        if is_right_new {
            // A reader may never cause another commit. A store that fails reports that by itself.
            let _ = self.store().side_write(Vec::new()).await;
        }
        Ok(is_reused)
    }

    /// Publishes why daemons refuse the connection and why the store fails, until the app stops.
    pub async fn keep_publishing_failures(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        let mut events = self.events();
        let mut checks = tokio::time::interval(STORE_CHECK);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failures = Failures::default();
        loop {
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                _ = checks.tick() => {
                    let is_stored = to.borrow().is_stored;
                    failures.store = if is_stored { None } else { self.store().failure().await? };
                }
                event = events.recv() => match event {
                    Ok(Event::TurnedAway { reason, .. }) => failures.turned_away = Some(reason),
                    Ok(Event::Connected { .. }) => failures.turned_away = None,
                    Err(RecvError::Closed) => return Err(PeerError::Stopped),
                    // Each attempt to connect repeats a refusal, so a missed one comes again.
                    _ => continue,
                },
            }
            to.send_if_modified(|status| {
                std::mem::replace(&mut status.failures, failures.clone()) != failures
            });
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
            to.send_modify(|status| status.is_caught_up = false);
        }
        result
    }
}
