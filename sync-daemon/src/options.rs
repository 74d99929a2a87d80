//! [`PeerOptions`]: further settings of a peer.

use std::collections::BTreeMap;
use std::time::Duration;

use sync_daemon_engine::quota::Quota;
use sync_daemon_services::auth::AuthOptions;
use sync_daemon_services::versions::VersionOptions;
use sync_daemon_store::storage::policy::Policy;

/// Settings of a [`Peer`](crate::Peer) besides its [`PeerConfig`](crate::PeerConfig), for
/// [`Peer::start_with`](crate::Peer::start_with). More may be added, so start from the default.
///
/// ```
/// let mut options = sync_daemon::PeerOptions::default();
/// options.yjs_keep_deleted.push("yjs/history/".into());
/// options.retention.insert("notes/".into(), std::time::Duration::from_hours(30 * 24));
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PeerOptions {
    /// Prefixes of the names of Yjs documents whose clients are also sent deleted content, such as `yjs/history/`. Apps that show
    /// snapshots (`gc: false`) need this. Clients of all other documents get only the length of what was deleted, and
    /// compaction drops it unless the document has a [retention period](Self::retention).
    pub yjs_keep_deleted: Vec<String>,
    /// Retention periods, by prefix of document names. The history and the deleted content of a `Doc` or a Yjs
    /// document are trimmed once they have been in this peer's store for the period of the longest matching
    /// prefix. The empty prefix matches all documents, and [`Duration::MAX`] exempts a prefix.
    ///
    /// Clients that were away for longer still merge their edits. The peer needs a data directory or a database.
    pub retention: BTreeMap<String, Duration>,
    /// Makes a daemon with a store [delete](crate::Peer::delete_prefix) each folder that nobody has written to for a period,
    /// on all peers. The keys are patterns that end in `*/`, such as `readings/*/`, where `*` stands for the name of one folder.
    ///
    /// Only the time for which the daemon runs counts. While it is in sync with none of its configured peers, it deletes nothing.
    pub expire: BTreeMap<String, Duration>,
    /// Which documents get periodic [versions](sync_daemon_services::versions), and how many of those are kept.
    pub versions: VersionOptions,
    /// The URL at which others reach this daemon, such as `https://example.com/crdt` behind a proxy. The daemon
    /// announces it in place of its listen address, and accepts its host name and origin.
    pub public_url: Option<String>,
    /// How long an HTTP connection stays open between requests, from a second to a day; 75 seconds by default. It must be
    /// longer than a load balancer keeps its idle connections. Near a limit of connections, it is at most 5 seconds.
    pub idle_timeout: Option<Duration>,
    /// How clients are authenticated, besides with [`PeerConfig::keys`](crate::PeerConfig::keys).
    pub auth: AuthOptions,
    /// Limits for the clients of a daemon. [`Peer::set_quotas`](crate::Peer::set_quotas) changes them later.
    pub quotas: Vec<Quota>,
    /// Prefixes of the documents in which clients may not deliver the edits of a subject that is away. In other
    /// documents, an id is protected only while its owner is connected.
    pub strict_authors: Vec<String>,
    /// Prefixes of the documents in which clients may use any id, even that of a connected subject. This
    /// overrides [`strict_authors`](Self::strict_authors), for example for the time after a restore.
    pub allow_relay: Vec<String>,
    /// Endpoints that are told about changes to documents. The peer needs a data directory.
    pub webhooks: Vec<crate::webhook::Webhook>,
    /// The PostgreSQL database in which a daemon keeps its documents, in the place of a data directory.
    #[cfg(feature = "fleet")]
    pub store: Option<crate::fleet::StoreUrl>,
    /// The Redis server over which the daemons of one [`store`](Self::store) tell each other of changes. Without it,
    /// only one of them serves at a time.
    #[cfg(feature = "fleet")]
    pub bus: Option<crate::fleet::BusUrl>,
    /// Which daemon of a mesh [decides](crate::Peer::decides) leases, conditional writes and linearizable reads.
    /// A fleet and a single daemon need none.
    pub decider: Option<crate::lease::Decider>,
    /// Makes a daemon a follower, which replicates with other daemons and refuses the writes of clients in every
    /// protocol. The methods of its own [`Peer`](crate::Peer) can still write.
    pub read_only: bool,
    /// Keeps a link to only one of the [`peers`](crate::PeerConfig::peers), and moves to the next when that fails or does not answer. The first is tried
    /// first. They should carry the same documents, since what one does not carry counts as not carried.
    pub failover: bool,
    /// Makes a daemon learn the addresses of other daemons from its [`peers`](crate::PeerConfig::peers), keep a few links
    /// among them, and replace those that fail. The peers need this option too. It excludes [`failover`](Self::failover).
    pub mesh: bool,
    /// The name of the cluster. Peers with different names refuse each other. Without one, a daemon keeps its stored name,
    /// or adopts that of the first peer that has one.
    pub cluster: Option<String>,
    /// The most bytes per second that each link to a daemon carries in each direction, at least 1,000. Small edits go before
    /// large ones. `?bandwidth_limit=RATE` in the address of a peer overrides it for that link.
    pub bandwidth_limit: Option<u64>,
    /// Turns off compression on all links of this peer, in both directions.
    pub no_compression: bool,
    /// The time between pings on an idle link to another daemon, from 5 seconds to an hour; 15 seconds by default. A dead line
    /// is noticed 30 seconds later. If both sides set a time, the longer one applies.
    pub keepalive: Option<Duration>,
    /// Prefixes of the documents that this peer sends before the rest of a backlog, such as `alarms/`.
    pub send_first: Vec<String>,
    /// How this daemon and its [paired](crate::Peer::pair) devices reach each other.
    pub devices: crate::DeviceOptions,
    /// Receives the requests of `POST /v1/reload`.
    #[doc(hidden)] // for the program
    pub reload_requests: Option<tokio::sync::mpsc::Sender<sync_daemon_server::ReloadRequest>>,
}

impl PeerOptions {
    /// Whether the peer keeps its documents in a database.
    pub(crate) fn has_shared_store(&self) -> bool {
        #[cfg(feature = "fleet")]
        return self.store.is_some();
        #[cfg(not(feature = "fleet"))]
        false
    }

    pub(crate) fn retention_policy(&self) -> Policy {
        Policy::new(&self.retention, &self.yjs_keep_deleted)
    }
}
