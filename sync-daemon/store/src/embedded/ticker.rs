//! [`Ticker`]: wakes the writer thread a second after it was asked to. An idle store has no timer running.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};

use super::Task;

/// How long after a request the tick comes: the time between two attempts to write to a full disk, and the time
/// for which deletions gather in the log.
const DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Ticker(Arc<Notify>);

impl Ticker {
    /// Asks for a [`Task::Tick`].
    pub(super) fn request(&self) {
        self.0.notify_one();
    }

    /// Starts the task that sends the ticks. It ends at the first request after the store has closed.
    pub(super) fn spawn(&self, tasks: mpsc::WeakSender<Task>) {
        let requested = Arc::clone(&self.0);
        tokio::spawn(async move {
            while tasks.strong_count() > 0 {
                requested.notified().await;
                tokio::time::sleep(DELAY).await;
                if let Some(tasks) = tasks.upgrade() {
                    let _ = tasks.send(Task::Tick).await;
                }
            }
        });
    }
}
