//! [`Jobs`]: background work that only one of the daemons on a store may do at a time.
//!
//! On a shared store, each job has a lease, and runs while this daemon holds it. A job can be dropped at any point and
//! started again elsewhere, so it must keep its progress in the store and tolerate repeated work.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::lease::LeaseKey;
use sync_daemon_store::platform;
use sync_daemon_store::storage::Space;
use sync_daemon_store::storage::shared::SharedStore;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// Another daemon takes over this long after the last renewal, plus at most one pause.
const TTL: Duration = Duration::from_secs(8);
/// A job stops this long before its lease can expire.
const MARGIN: Duration = Duration::from_secs(1);
/// The time between two attempts to acquire or renew a lease.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a stopping daemon tries to release a lease. Otherwise the lease expires.
const RELEASE_WITHIN: Duration = Duration::from_secs(1);

/// Starts a job, which returns only when the peer has stopped.
type Start = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Starts and stops the jobs of a peer.
#[derive(Debug)]
pub struct Jobs {
    /// The name of this daemon.
    daemon: String,
    store: Option<Arc<dyn SharedStore>>,
    tasks: Tasks,
    /// Each task that contends for a lease holds a receiver.
    should_stop: watch::Sender<bool>,
}

impl Jobs {
    /// `daemon` names this daemon to the others on `store`, which is `None` outside a fleet.
    pub fn new(daemon: String, store: Option<Arc<dyn SharedStore>>, tasks: Tasks) -> Self {
        Jobs { daemon, store, tasks, should_stop: watch::Sender::new(false) }
    }

    /// Runs a job whenever it is this daemon's turn. All daemons must use the same `lease` for it. `name` is for the log.
    pub(crate) fn spawn(&self, name: String, lease: String, start: Start) {
        let task = match &self.store {
            None => start(),
            Some(store) => {
                let holder = format!("{} ({:016x})", self.daemon, platform::new_number());
                Box::pin(
                    Contender { store: Arc::clone(store), name: name.clone(), lease, holder, start }
                        .run(self.should_stop.subscribe()),
                )
            }
        };
        self.tasks.spawn_essential(name, task);
    }

    /// Stops the jobs on a shared store, and releases their leases.
    pub async fn stop(&self) {
        self.should_stop.send_replace(true);
        self.should_stop.closed().await;
    }
}

/// One daemon's claim to one job.
struct Contender {
    store: Arc<dyn SharedStore>,
    name: String,
    lease: String,
    holder: String,
    start: Start,
}

impl Contender {
    async fn run(self, mut should_stop: watch::Receiver<bool>) {
        let mut fence = None;
        tokio::select! {
            biased;
            _ = should_stop.wait_for(|should_stop| *should_stop) => {}
            () = self.contend(&mut fence) => {}
        }
        if let Some(fence) = fence {
            let _ = timeout(RELEASE_WITHIN, self.key().release(fence)).await;
        }
    }

    /// Returns when the job does. `held` has the fencing number while the job runs.
    async fn contend(&self, held: &mut Option<u64>) {
        loop {
            let asked = Instant::now();
            if !self.is_standby()
                && let Ok(lease) = self.key().acquire(&self.holder, TTL).await
                && lease.holder == self.holder
            {
                *held = Some(lease.fence);
                tracing::info!("this daemon now runs {}", self.name);
                tokio::select! {
                    // After a pause of the process, the job must not run before the lease is checked.
                    biased;
                    () = self.keep(lease.fence, asked) => *held = None,
                    () = (self.start)() => return,
                }
                tracing::warn!(
                    "this daemon no longer runs {}, because it has not renewed the lease",
                    self.name
                );
            }
            sleep(PAUSE).await;
        }
    }

    /// Renews a lease that was requested at `asked`. Returns when this daemon can no longer be sure that it holds it.
    async fn keep(&self, fence: u64, mut asked: Instant) {
        loop {
            let deadline = asked + TTL - MARGIN;
            let renewal = async {
                let mut attempt = asked;
                loop {
                    sleep_until(attempt + PAUSE).await;
                    attempt = Instant::now();
                    if self.is_standby() || attempt >= deadline {
                        return None;
                    } else if let Ok(lease) = self.key().renew(fence, TTL).await {
                        return lease.map(|_| attempt);
                    }
                }
            };
            let Ok(Some(renewed)) = timeout_at(deadline, renewal).await else { return };
            asked = renewed;
        }
    }

    fn is_standby(&self) -> bool {
        *self.store.standby().borrow()
    }

    fn key(&self) -> LeaseKey<'_> {
        LeaseKey::new(&*self.store, Space::Roles, &self.lease)
    }
}
