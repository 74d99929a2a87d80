//! [`Access`]: reading the tables from a task, on a blocking thread, without waiting for a lane.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::Task;
use super::tables::shared::SharedDatabase;

/// How many such reads run at once. They do not share the threads of
/// [`offload`](crate::platform::offload), where they would wait behind work that takes seconds.
const READS: usize = 8;

/// Hands out [`Access`] while the store is open, and does not keep it open.
#[derive(Debug)]
pub(super) struct Entrance {
    db: std::sync::Weak<SharedDatabase>,
    tasks: mpsc::WeakSender<Task>,
    turns: Arc<Semaphore>,
}

impl Entrance {
    pub(super) fn new(db: &Arc<SharedDatabase>, tasks: &mpsc::Sender<Task>) -> Self {
        Entrance { db: Arc::downgrade(db), tasks: tasks.downgrade(), turns: Arc::new(Semaphore::new(READS)) }
    }

    /// The writer's queue, unless the store is closing.
    pub(super) fn tasks(&self) -> Option<mpsc::Sender<Task>> {
        self.tasks.upgrade()
    }

    /// Waits for a turn. Returns `None` if the store is closing.
    pub(super) async fn enter(&self) -> Option<Access> {
        let turn = Arc::clone(&self.turns).acquire_owned().await.ok()?;
        let tasks = self.tasks()?;
        Some(Access { db: self.db.upgrade()?, _tasks: tasks, _turn: turn })
    }
}

/// A turn to read the tables.
pub(super) struct Access {
    db: Arc<SharedDatabase>,
    /// Keeps the store's threads running. It is dropped after `db`, so that they are the last to use the file.
    _tasks: mpsc::Sender<Task>,
    _turn: OwnedSemaphorePermit,
}

impl Access {
    /// Returns `None` if the runtime is shutting down.
    pub(super) async fn run<R: Send + 'static>(
        self,
        read: impl FnOnce(&SharedDatabase) -> R + Send + 'static,
    ) -> Option<R> {
        let work = move || read(self.db());
        // A simulated machine has only one thread.
        if cfg!(feature = "simulation") {
            return Some(work());
        }
        crate::platform::runtime::current().spawn_blocking(work).await.ok()
    }

    fn db(&self) -> &SharedDatabase {
        &self.db
    }
}
