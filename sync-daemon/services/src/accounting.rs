//! [`Accountant`]: keeps the ledger of the quotas in sync with the store.
//!
//! | module | job |
//! |---|---|
//! | [`recount`](mod@recount) | corrects the ledger from the store |
//! | [`owners`] | stores which subject each document is charged to |
//! | [`member`] | in a fleet, keeps the ledger in sync with the database and the other members |
//! | [`reports`] | tracks the connections and edits of the other members, without I/O |

mod member;
mod owners;
mod recount;
mod reports;

use std::path::Path;
use std::sync::Arc;

use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::quota::{Quota, Quotas};
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use tokio::sync::Mutex;

use crate::versions::Versions;
use member::Member;
use owners::OwnersFile;
use recount::{load_owners, maintain, recount, save_owners};

/// Keeps the ledger of the quotas in sync with the store.
#[derive(Clone, Debug)]
pub struct Accountant(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    documents: Documents,
    versions: Versions,
    tasks: Tasks,
    owners: Option<OwnersFile>,
    member: Member,
    /// Held while the ledger is counted or the owners are saved. It says whether the background task runs.
    is_running: Mutex<bool>,
}

impl Accountant {
    /// Counts what is stored, and starts the tasks that keep counting.
    pub async fn start(
        documents: Documents,
        versions: Versions,
        tasks: Tasks,
        data_dir: Option<&Path>,
        quotas: &[Quota],
    ) -> Self {
        if documents.store().shared().is_some() {
            documents.quotas().ledger().join_fleet();
        }
        let owners = data_dir.map(OwnersFile::in_directory);
        let inner = Inner {
            documents,
            versions,
            tasks,
            owners,
            member: Member::default(),
            is_running: Mutex::default(),
        };
        let accountant = Accountant(Arc::new(inner));
        if let Err(error) = accountant.apply_quotas(quotas, false).await {
            tracing::warn!(%error, "cannot count the stored documents; quotas count only new writes");
        }
        accountant
    }

    fn quotas(&self) -> &Quotas {
        self.0.documents.quotas()
    }

    fn store(&self) -> &StoreHandle {
        self.0.documents.store()
    }

    /// Replaces the quotas, and counts the documents that they limit. Nothing is
    /// removed from an account that is above its new quota, and open connections stay.
    pub async fn set_quotas(&self, quotas: Vec<Quota>) -> Result<(), PeerError> {
        self.apply_quotas(&quotas, true).await
    }

    async fn apply_quotas(&self, quotas: &[Quota], is_change: bool) -> Result<(), PeerError> {
        let mut is_running = self.0.is_running.lock().await;
        save_owners(self).await;
        self.quotas().replace(quotas);
        let is_first = !quotas.is_empty() && !std::mem::replace(&mut *is_running, true);
        if let Some(store) = self.store().shared() {
            if is_first {
                member::spawn(self, store);
            }
            return member::catch_up(self, &**store, is_change).await;
        }
        if is_first {
            self.0.tasks.spawn_essential("the quota task", maintain(self.clone()));
        }
        recount(self).await?;
        load_owners(self).await;
        Ok(())
    }

    /// Saves what the quotas need after a restart.
    pub async fn stop(&self) {
        let _turn = self.0.is_running.lock().await;
        save_owners(self).await;
    }

    /// Has this member's last writes counted, and its connections no longer.
    pub async fn leave_fleet(&self) {
        member::leave(self).await;
    }
}
