//! The configuration of a peer.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crdt::sync::{Fleet, Interest, Role};

use crate::auth::Keys;
use crate::net::dial::Credentials;
use crate::net::tls::Certificate;

/// The configuration of a [`Peer`](crate::Peer).
///
/// ```
/// use sync_daemon::PeerConfig;
/// let config = PeerConfig { data_dir: Some("data".into()), ..PeerConfig::new("kitchen") };
/// assert!(config.peers.is_empty());
/// ```
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// A name for people to read.
    pub name: String,
    /// Whether it is a daemon, which passes on documents for others, or a client, such as an app.
    pub role: Role,
    /// Which documents it wants to receive. A daemon carries these and no others: it accepts no others from its peers and refuses
    /// to edit them. If its store has others from earlier, they stay there unserved until the daemon is started with them
    /// again. A document reaches all daemons that carry it and are connected through daemons that carry it.
    pub interest: Interest,
    /// The address to listen on; `None` to accept no connections. Port 0 picks a free port.
    pub listen: Option<SocketAddr>,
    /// Allow listening beyond this machine without keys (anyone can read and write everything) or without TLS (others can read
    /// the traffic).
    pub insecure: bool,
    /// Accept only connections with an access token signed by one of these keys, and allow only what it [grants](crate::Grant).
    /// Without keys, anyone who connects may do everything.
    pub keys: Option<Keys>,
    /// Accept only TLS connections, with this certificate.
    pub tls: Option<Certificate>,
    /// The peers to stay connected to, as `ws://host:port` or `wss://host`.
    pub peers: Vec<String>,
    /// The access token to show to these peers, and which certificates to trust.
    pub credentials: Credentials,
    /// A secret shared by a fleet of daemons. They compare their documents by sketch, which takes fewer bytes.
    pub fleet: Option<Fleet>,
    /// How many daemons the whole network has. [`WriteConcern::Majority`](crate::WriteConcern::Majority) and `All` then refer to
    /// all of them, wherever they are, even for a document that fewer carry. With `None` they refer to the daemons that this peer
    /// is linked to.
    pub cluster_size: Option<usize>,
    /// Where to store documents; `None` to keep them in memory only, so that nothing becomes durable.
    pub data_dir: Option<PathBuf>,
    /// About how many bytes documents may take in memory. Beyond that, the least recently used ones stay only in the store,
    /// except those that an app has subscribed to, takes patches of, or can undo edits in.
    pub cache_bytes: usize,
    /// How far ahead of this machine's clock the timestamps of others may be. Edits that are further ahead are held back until the
    /// clock gets there ([`Event::Early`](crate::Event::Early)); [`Duration::MAX`] means no limit.
    pub max_drift: Duration,
    /// The web pages that may connect, by origin, such as `https://notes.example`; others are refused.
    pub origins: Vec<String>,
    /// Host names that HTTP requests may use for this peer, besides its IP addresses and `localhost`.
    pub hosts: Vec<String>,
    /// The maximum number of connections.
    pub max_connections: usize,
    /// The maximum number of connections from one address. Connections from this machine are exempt, as a proxy may run there.
    pub max_connections_per_address: usize,
    /// How many new connections may catch up at the same time; others wait.
    pub max_arriving: usize,
    /// How many new connections may wait; others are told to retry, each after a different delay.
    pub max_waiting: usize,
    /// The longest pause between two attempts to reach a peer.
    pub dial_backoff_max: Duration,
}

impl PeerConfig {
    /// A daemon that keeps documents in memory only, has no peers and does not listen. Set the fields that should differ.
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
            cache_bytes: 256 << 20,
            max_drift: Duration::from_secs(60),
            origins: Vec::new(),
            hosts: Vec::new(),
            max_connections: 20_000,
            max_connections_per_address: 1_000,
            max_arriving: 64,
            max_waiting: 4_096,
            dial_backoff_max: Duration::from_secs(10),
        }
    }

    /// An app that is linked to one daemon and wants these documents.
    ///
    /// ```
    /// use crdt::sync::{Interest, Role};
    /// use sync_daemon::PeerConfig;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// // With a data directory the app can also start offline with what it had.
    /// let config = PeerConfig { data_dir: Some("data".into()), ..PeerConfig::app("notes", "ws://127.0.0.1:7420", notes) };
    /// assert_eq!(config.role, Role::Client);
    /// ```
    pub fn app(name: &str, daemon: &str, interest: Interest) -> Self {
        PeerConfig { role: Role::Client, interest, peers: vec![daemon.to_owned()], ..Self::new(name) }
    }
}
