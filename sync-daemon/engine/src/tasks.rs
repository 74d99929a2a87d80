//! [`Tasks`]: spawns the background tasks of a peer, which end when the peer has stopped.

use futures_util::future::BoxFuture;
use sync_daemon_store::supervisor::Supervisor;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// Spawns the background tasks of a peer, which end when the peer has stopped.
#[derive(Clone, Debug)]
pub struct Tasks {
    supervisor: Supervisor,
    /// Closed when all lanes have ended and all writes are on disk.
    running: watch::Receiver<()>,
    /// The runtime on which the peer has started, whichever thread spawns a task.
    runtime: Handle,
}

impl Tasks {
    pub(crate) fn new(supervisor: Supervisor, running: watch::Receiver<()>) -> Self {
        Tasks { supervisor, running, runtime: Handle::current() }
    }

    /// What watches the tasks for failures.
    pub fn supervisor(&self) -> &Supervisor {
        &self.supervisor
    }

    /// Spawns a task that the peer needs: if it ends early, the peer reports a failure under this name.
    pub fn spawn_essential(&self, name: impl Into<String>, task: impl Future<Output = ()> + Send + 'static) {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.spawn_abortable(Box::pin(self.supervisor.watch(name.into(), task)));
    }

    /// Spawns a task that may end by itself.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_abortable(Box::pin(task));
    }

    pub(crate) fn spawn_abortable(&self, task: BoxFuture<'static, ()>) -> AbortHandle {
        let tasks = self.clone();
        let spawned = self.runtime.spawn(async move {
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                () = tasks.stopped() => {}
                () = task => {}
            }
        });
        spawned.abort_handle()
    }

    /// Whether all lanes have ended and all writes are on disk.
    pub fn has_stopped(&self) -> bool {
        self.running.has_changed().is_err()
    }

    /// Waits until all lanes have ended and the store is closed.
    pub async fn stopped(&self) {
        let mut running = self.running.clone();
        while running.changed().await.is_ok() {}
    }
}
