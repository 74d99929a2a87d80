//! The configuration of a peer.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crdt::sync::{Fleet, Interest, Role};
use sync_daemon_engine::dial::Credentials;
use sync_daemon_engine::engine::Settings;
use sync_daemon_engine::net::tls::Certificate;
use sync_daemon_services::auth::Keys;

/// The configuration of a [`Peer`](crate::Peer).
///
/// Start from [`new`](Self::new) for a daemon or [`app`](Self::app) for a client, and set the fields that
/// should differ.
///
/// ```
/// use sync_daemon::PeerConfig;
/// let config = PeerConfig { data_dir: Some("data".into()), ..PeerConfig::new("kitchen") };
/// assert!(config.peers.is_empty());
/// ```
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// A human-readable name, which appears in the logs and the status of other peers.
    pub name: String,
    /// Whether this peer is a daemon, which relays documents for others, or a client, such as an app.
    pub role: Role,
    /// The documents that this peer replicates.
    ///
    /// A daemon *carries* exactly these: it accepts no other documents from its peers, and refuses to edit
    /// them. Other documents that are already in its store stay there, but are not served until the daemon is
    /// restarted with an interest that includes them. A document travels only through daemons that carry it.
    pub interest: Interest,
    /// The address to listen on, or `None` to accept no connections. Port 0 picks a free port.
    pub listen: Option<SocketAddr>,
    /// Allows listening on a non-loopback address without [`tls`](Self::tls), so that others can read the traffic.
    /// Such an address also needs authentication, or [`AuthOptions::no_auth`](crate::AuthOptions::no_auth).
    pub insecure: bool,
    /// The keys that verify access tokens. With keys, every connection needs a token signed by one of them,
    /// and may do only what the token [grants](sync_daemon_services::auth::Grant). Without authentication, the peer serves
    /// only its own machine, where anyone may do everything.
    pub keys: Option<Keys>,
    /// The server certificate. If it is set, the peer accepts only TLS connections.
    pub tls: Option<Certificate>,
    /// The peers to stay connected to, as `ws://host:port` or `wss://host`.
    pub peers: Vec<String>,
    /// The access token to send to these peers, and the certificate authority to trust.
    pub credentials: Credentials,
    /// A secret that a group of daemons shares. Daemons with the same secret use sketches for anti-entropy,
    /// which take fewer bytes.
    pub fleet: Option<Fleet>,
    /// The number of daemons in the whole network. If it is set,
    /// [`WriteConcern::Majority`](sync_daemon_engine::write_concern::WriteConcern::Majority) and `All` refer to this number, even for a
    /// document that fewer daemons carry. Otherwise they refer to the daemons that this peer is linked to.
    pub cluster_size: Option<usize>,
    /// The directory in which documents are stored. With `None` they are kept in memory only, and nothing
    /// becomes durable on this peer.
    pub data_dir: Option<PathBuf>,
    /// The approximate memory limit for documents, in bytes. The default is 256 MiB.
    ///
    /// Above the limit, the least recently used documents are evicted, and loaded from the store when they
    /// are needed. A document is never evicted while an app observes it, takes its patches, or can undo edits
    /// in it.
    pub cache_bytes: usize,
    /// The maximum clock skew: how far ahead of this machine's clock a timestamp may be. Later edits are held
    /// back until the clock catches up ([`Event::Early`](sync_daemon_engine::event::Event::Early)). Their sender is told. The default,
    /// [`Duration::MAX`], accepts every timestamp.
    #[doc(alias = "max_clock_skew")]
    pub max_drift: Duration,
    /// The origins of the web pages that may connect, such as `https://notes.example`. Other pages are
    /// refused.
    pub origins: Vec<String>,
    /// Host names that HTTP requests may use for this peer, besides its IP addresses and `localhost`.
    pub hosts: Vec<String>,
    /// The maximum number of connections.
    pub max_connections: usize,
    /// The maximum number of connections from one address. Connections from this machine are exempt, as a proxy may run there.
    pub max_connections_per_address: usize,
    /// How many new connections may do their initial sync at the same time. Further ones wait.
    pub max_arriving: usize,
    /// How many new connections may wait for their initial sync. Further ones are told to retry, with
    /// staggered delays.
    pub max_waiting: usize,
    /// The maximum delay between two attempts to connect to a peer.
    pub dial_backoff_max: Duration,
}

impl PeerConfig {
    /// A daemon that keeps documents in memory only, has no peers, and does not listen.
    pub fn new(name: &str) -> Self {
        PeerConfig {
            name: name.to_owned(),
            role: Role::Daemon,
            interest: Interest::everything(),
            listen: None,
            insecure: false,
            keys: None,
            tls: None,
            peers: Vec::new(),
            credentials: Credentials::default(),
            fleet: None,
            cluster_size: None,
            data_dir: None,
            cache_bytes: Settings::CACHE_BYTES,
            max_drift: Duration::MAX,
            origins: Vec::new(),
            hosts: Vec::new(),
            max_connections: 20_000,
            max_connections_per_address: 1_000,
            max_arriving: 64,
            max_waiting: 4_096,
            dial_backoff_max: Settings::DIAL_BACKOFF_MAX,
        }
    }

    /// A client that connects to one daemon and subscribes to the documents in `interest`.
    ///
    /// ```
    /// use crdt::sync::{Interest, Role};
    /// use sync_daemon::PeerConfig;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// // With a data directory, the app keeps its documents across restarts.
    /// let config = PeerConfig { data_dir: Some("data".into()), ..PeerConfig::app("notes", "ws://127.0.0.1:7420", notes) };
    /// assert_eq!(config.role, Role::Client);
    /// ```
    pub fn app(name: &str, daemon: &str, interest: Interest) -> Self {
        PeerConfig { role: Role::Client, interest, peers: vec![daemon.to_owned()], ..Self::new(name) }
    }
}
