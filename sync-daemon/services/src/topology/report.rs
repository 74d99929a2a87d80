//! [`Report`]: what a daemon tells the others about itself and its links. It names no document.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sync_daemon_engine::monitor::Monitor;
use sync_daemon_engine::status::{LinkStatus, PeerStatus, Status};
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;

const MAX_NEIGHBOURS: usize = 1000;
/// Less traffic than this on each link is no change, or else each report would be the reason for the next.
const IDLE_BYTES: u64 = 8 << 10;

/// Fields that another release does not send get their defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) address: String,
    pub(super) figures: Figures,
    pub(super) neighbours: Vec<Neighbour>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Figures {
    /// How long ago the report was made.
    pub(super) age_ms: u64,
    /// Of two reports of one daemon, the later one has the greater uptime.
    pub(super) uptime_ms: u64,
    version: String,
    problem: Option<String>,
    /// Whether the daemon shares its store with others. `documents` then counts only those in use.
    pub(super) in_fleet: bool,
    standby: bool,
    read_only: bool,
    documents: usize,
    clients: usize,
    /// These count since the start, for daemons and clients together.
    events_in: u64,
    bytes_in: u64,
    bytes_out: u64,
}

/// A daemon that is linked to the reporting one, or that the reporting one tries to dial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Neighbour {
    /// Its replica id or, if it has never answered, its URL.
    pub(super) id: String,
    pub(super) name: String,
    pub(super) address: String,
    /// Whether the reporting daemon dials it.
    pub(super) dialed: bool,
    pub(super) connected: bool,
    pub(super) error: Option<String>,
    pub(super) behind: u64,
    pub(super) lag_ms: u64,
}

impl Report {
    pub(super) async fn of(monitor: &Monitor, store: &StoreHandle) -> Result<Report, PeerError> {
        let status = monitor.brief_status().await?;
        let expected = status.expected_neighbours();
        let mut traffic = status.link_traffic();
        traffic += status.client_traffic;
        let figures = Figures {
            age_ms: 0,
            uptime_ms: status.uptime_ms,
            problem: monitor.death().or(problem(store, &status).await?),
            in_fleet: store.shared().is_some(),
            standby: store.is_standby(),
            read_only: status.read_only,
            version: status.version,
            documents: status.documents,
            clients: status.clients.values().sum(),
            events_in: traffic.events_in,
            bytes_in: traffic.bytes_in,
            bytes_out: traffic.bytes_out,
        };
        let down = expected.into_iter().filter(|peer| !peer.connected).map(Neighbour::from);
        let up = status.links.into_iter().filter(|link| link.role == "daemon").map(Neighbour::from);
        let neighbours = up.chain(down).take(MAX_NEIGHBOURS).collect();
        Ok(Report { id: status.id, name: status.name, address: status.address, figures, neighbours })
    }

    /// Whether more has happened since an earlier report than the passing of time.
    pub(super) fn differs_from(&self, earlier: &Report) -> bool {
        let traffic = |report: &Report| report.figures.bytes_in + report.figures.bytes_out;
        let idle_bytes = IDLE_BYTES * (1 + self.neighbours.len() as u64);
        traffic(self) > traffic(earlier) + idle_bytes || self.timeless() != earlier.timeless()
    }

    pub(super) fn time_since(&self, earlier: &Report) -> Duration {
        Duration::from_millis(self.figures.uptime_ms.saturating_sub(earlier.figures.uptime_ms))
    }

    fn timeless(&self) -> Report {
        let mut report = self.clone();
        report.figures = Figures { uptime_ms: 0, bytes_in: 0, bytes_out: 0, ..report.figures };
        for neighbour in report.neighbours.iter_mut().filter(|neighbour| !neighbour.connected) {
            neighbour.lag_ms = 0;
        }
        report
    }
}

/// The most serious thing that is wrong with a daemon. The details, which may name documents, are in its status.
async fn problem(store: &StoreHandle, status: &Status) -> Result<Option<String>, PeerError> {
    let problems = [
        (store.failure().await?.is_some(), "the store has failed, so edits are not being saved"),
        (store.outage().is_some(), "the database is unavailable, so writes are pending"),
        (store.is_bus_down(), "the bus is unavailable, so edits from other members arrive late"),
        (!store.quarantined().is_empty(), "some documents are damaged and in quarantine"),
        (!status.early.is_empty(), "edits are held back because a clock is wrong"),
        (!status.stuck.is_empty(), "some documents do not sync with a linked daemon"),
    ];
    Ok(problems.into_iter().find_map(|(applies, problem)| applies.then(|| problem.to_owned())))
}

impl From<LinkStatus> for Neighbour {
    fn from(LinkStatus { id, name, address, dialed, behind, lag_ms, .. }: LinkStatus) -> Self {
        Neighbour { id, name, address, dialed, connected: true, error: None, behind, lag_ms }
    }
}

impl From<PeerStatus> for Neighbour {
    fn from(peer: PeerStatus) -> Self {
        let dialed = !peer.is_member();
        let PeerStatus { url, id, name, connected, error, behind, lag_ms, .. } = peer;
        let host = url.split_once("://").map_or(url.as_str(), |(_, rest)| rest).trim_end_matches("/sync");
        let (id, name) = (id.unwrap_or_else(|| url.clone()), name.unwrap_or_else(|| host.to_owned()));
        Neighbour { id, name, address: url, dialed, connected, error, behind, lag_ms }
    }
}
