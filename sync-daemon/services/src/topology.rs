//! [`Topology`]: what a daemon knows about the whole network, for `GET /v1/network`.
//!
//! Each daemon describes itself and its links in a [`Report`]. Word that somebody [watches] the network spreads
//! over the links, and the reports [flow back](relay) along the shortest path. [`view`] turns them into one graph.

mod relay;
mod report;
mod reports;
#[cfg(test)]
mod tests;
mod view;
mod watches;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::{LinkId, Role};
use futures_util::future::BoxFuture;
use sync_daemon_engine::engine::Engine;
use sync_daemon_engine::monitor::Monitor;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use report::Report;
use reports::Reports;
use view::Network;
use watches::{WATCH_FOR, Watches};

/// How long a daemon reuses its own report, however many ask for it.
const REUSE_FOR: Duration = Duration::from_millis(250);
/// How often a watched daemon looks for changes to report, and how often it reports without any.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const REPEAT_EVERY: Duration = Duration::from_secs(30);
/// How long the first request of a watcher waits for the reports.
const GATHER_WITHIN: Duration = Duration::from_secs(3);

/// The latest report of each daemon, and who wants them.
#[derive(Debug)]
pub struct Topology {
    id: String,
    monitor: Monitor,
    store: StoreHandle,
    reports: Mutex<Reports>,
    watches: Mutex<Watches>,
    /// This daemon's latest report, which may be newer than the one that others have got.
    own: tokio::sync::Mutex<Option<(Report, Instant)>>,
    /// Signals a change of the reports or the watches.
    news: watch::Sender<()>,
}

impl Topology {
    /// Starts the tasks of a daemon, which end when it stops.
    pub fn start(engine: &Engine) -> Arc<Self> {
        let config = engine.documents().config();
        let topology = Arc::new(Topology {
            id: config.id.to_string(),
            monitor: engine.monitor(),
            store: engine.documents().store().clone(),
            reports: Mutex::default(),
            watches: Mutex::new(Watches::new(config.id.to_string())),
            own: Default::default(),
            news: watch::Sender::default(),
        });
        // Nobody watches a simulated network.
        if config.role == Role::Daemon && !cfg!(feature = "simulation") {
            engine.tasks().spawn(Arc::clone(&topology).keep_reporting());
            relay::start(&topology, engine.neighbours(), engine.tasks());
        }
        topology
    }

    /// The whole network, for somebody who watches it.
    pub fn network(&self) -> BoxFuture<'_, Result<Network, PeerError>> {
        Box::pin(async move {
            let began = Instant::now();
            let is_first = self.watches().watch_here(began, WATCH_FOR);
            self.news.send_replace(());
            // A script may ask only once.
            while is_first && began.elapsed() < GATHER_WITHIN {
                sleep(2 * REUSE_FOR).await;
                if self.view().await?.has_reports_within(began.elapsed() + REUSE_FOR) {
                    break;
                }
            }
            self.view().await
        })
    }

    /// Whether somebody watches the network, on any daemon.
    fn is_watched(&self) -> bool {
        !self.watches().time_left(Instant::now()).is_zero()
    }

    fn add_reports(&self, mut reports: Vec<Report>, from: LinkId) {
        reports.retain(|report| report.id != self.id);
        self.reports().add(reports, Some(from));
        self.news.send_replace(());
    }

    async fn view(&self) -> Result<Network, PeerError> {
        let own = self.own_report().await?;
        let network = view::network(own, self.of_others());
        Ok(network.with_members(&self.monitor.brief_status().await?))
    }

    fn of_others(&self) -> Vec<Report> {
        self.reports().newest(usize::MAX, |report, _| report.id != self.id).reports
    }

    async fn own_report(&self) -> Result<Report, PeerError> {
        let mut own = self.own.lock().await;
        if let Some((report, _)) = own.as_ref().filter(|(_, made)| made.elapsed() < REUSE_FOR) {
            return Ok(report.clone());
        }
        let report = Report::of(&self.monitor, &self.store).await?;
        *own = Some((report.clone(), Instant::now()));
        Ok(report)
    }

    /// Publishes this daemon's report while it is watched.
    async fn keep_reporting(self: Arc<Self>) {
        let mut news = self.news.subscribe();
        let mut published = Report::default();
        let mut was_busy = false;
        loop {
            let was_watched = self.is_watched();
            // This holds the sender, so the channel cannot close.
            let _ = news.wait_for(|()| self.is_watched()).await;
            let Ok(report) = self.own_report().await else { return };
            let is_busy = !was_watched || report.differs_from(&published);
            // From the report after the last change, a console learns that the rates are back at zero.
            if is_busy || was_busy || report.time_since(&published) >= REPEAT_EVERY {
                published = report.clone();
                self.reports().add(vec![report], None);
                self.news.send_replace(());
            }
            was_busy = is_busy;
            sleep(LOOK_EVERY).await;
        }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn watches(&self) -> MutexGuard<'_, Watches> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
