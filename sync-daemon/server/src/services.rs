//! [`Services`]: what the routes of the HTTP API serve.

use std::sync::Arc;

use crdt::sync::DocId;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::monitor::Monitor;
use sync_daemon_engine::net::greeting::Greeting;
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_engine::wire::sockets::Sockets;
use sync_daemon_services::auth::Authenticator;
use sync_daemon_services::changes::Feed;
use sync_daemon_services::devices::Devices;
use sync_daemon_services::lease::Leases;
use sync_daemon_services::metrics::Instruments;
use sync_daemon_services::survey::Survey;
use sync_daemon_services::topology::Topology;
use sync_daemon_services::versions::Versions;
use tokio::sync::{mpsc, oneshot};

/// The handles from which each route takes those that it needs. None of them keeps the peer running.
#[derive(Debug)]
pub struct Services {
    /// Reads and edits documents, whichever lane has them.
    pub documents: Documents,
    /// Collects the peer's status.
    pub monitor: Monitor,
    /// The daemons that this peer dials.
    pub peers: Peers,
    /// What this peer says about itself in a WebSocket handshake.
    pub greeting: Greeting,
    /// The paired daemons, and the tickets for pairing.
    pub devices: Devices,
    /// The open connections, which are closed when the peer stops.
    pub sockets: Sockets,
    /// Spawns background work that ends with the peer.
    pub tasks: Tasks,
    /// Decides who a client is and what it may do.
    pub authenticator: Authenticator,
    /// Reads which documents have changed.
    pub feed: Feed,
    /// The counts and timings that a scrape of the metrics reports.
    pub instruments: Arc<Instruments>,
    /// Takes each operation on a lease to whoever decides it.
    pub leases: Leases,
    /// Asks other daemons through the links.
    pub survey: Survey,
    /// What the daemon knows about the network, for `GET /v1/network`.
    pub topology: Arc<Topology>,
    /// The saved versions of documents.
    pub versions: Versions,
    /// The prefixes of the Yjs documents whose deleted content is sent to clients.
    pub keep_deleted: KeepDeleted,
    /// Where `POST /v1/reload` sends its requests.
    pub reload_requests: Option<mpsc::Sender<ReloadRequest>>,
}

/// The prefixes of the Yjs documents whose deleted content is sent to clients.
#[derive(Clone, Debug)]
pub struct KeepDeleted(pub Vec<String>);

impl KeepDeleted {
    pub(crate) fn applies_to(&self, doc: &DocId) -> bool {
        self.0.iter().any(|prefix| doc.as_str().starts_with(prefix))
    }
}

/// A request of `POST /v1/reload`, which the program answers with a report or an error message.
pub type ReloadRequest = oneshot::Sender<Result<ReloadReport, String>>;

/// What a reload has found, in a sentence for each setting.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReloadReport {
    /// The changes that are in effect.
    pub applied: Vec<String>,
    /// The changes that take effect at the next start.
    pub needs_restart: Vec<String>,
}

/// What a client is told when a read-only daemon refuses its write.
pub(crate) const READ_ONLY: &str = "this daemon is read-only; send writes to another one";
