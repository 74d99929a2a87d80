//! [`Uploads`]: keeps a status from saying "synced" while an attachment is still on its way.

use std::time::Duration;

use sync_daemon_engine::attachments::Attachments;
use sync_daemon_engine::documents::doc_status::DocStatus;
use sync_daemon_store::error::PeerError;
use tokio::sync::{Mutex, Notify, watch};

/// How soon to look again at an attachment that a daemon refuses.
const REFUSAL_CHECK: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Uploads {
    files: Attachments,
    /// Locked while publishing, so that an older finding never overwrites a newer one.
    turn: Mutex<()>,
    found: Notify,
}

impl Uploads {
    pub(crate) fn new(files: Attachments) -> Self {
        Uploads { files, turn: Mutex::new(()), found: Notify::new() }
    }

    /// Brings a status up to date.
    pub(crate) async fn publish(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        let _turn = self.turn.lock().await;
        let has_any = !self.files.unsent_parts().await?.is_empty();
        DocStatus::publish_unsent_files(to, has_any);
        if has_any {
            self.found.notify_one();
        }
        Ok(())
    }

    /// Publishes the end of the uploads that [`publish`](Self::publish) has found, until the client stops.
    pub(crate) async fn keep_publishing(&self, to: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        loop {
            self.found.notified().await;
            if self.files.wait_sent().await.is_err() {
                tokio::time::sleep(REFUSAL_CHECK).await;
            }
            self.publish(to).await?;
        }
    }
}
