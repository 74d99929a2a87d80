//! [`Greeting`]: what a peer says about itself in the headers of the WebSocket handshake.
//!
//! A bare `Node` sends none of these headers, and a proxy may strip them. Such a link still carries documents, but has no
//! [channel](crate::neighbours).

use std::sync::Arc;
use std::time::Duration;

use crdt::ReplicaId;
use http::{HeaderMap, HeaderValue};
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;
use thiserror::Error;

use super::cluster::{Cluster, Name};
use super::size::MIN_RATE;

const DAEMON: &str = "sync-daemon-id";
const CLUSTER: &str = "sync-cluster";
const LIMIT: &str = "sync-bandwidth-limit";
const COMPRESSION: &str = "sync-compression";
const DEFLATE: &str = "deflate";
const CHANNEL: &str = "sync-channel";
const KEEPALIVE: &str = "sync-keepalive";
const RELEASE_HEADER: &str = "sync-release";
const FLEET: &str = "sync-fleet";
/// The release of this daemon.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");
const MAX_RELEASE: usize = 32;
/// The limits of the time between pings, in seconds.
const MIN_KEEPALIVE: u64 = 5;
const MAX_KEEPALIVE: u64 = 3600;
const MAX_CLUSTER_NAME: usize = 64;

/// The default says nothing.
#[derive(Clone, Debug, Default)]
pub struct Greeting {
    /// The replica id of a daemon.
    daemon: Option<String>,
    cluster: Option<String>,
    /// Where a daemon gets a name while it runs. A greeting for one link has the name of that moment in `cluster`.
    membership: Option<Arc<Cluster>>,
    /// In bytes per second, for each direction.
    limit: Option<u64>,
    compresses: bool,
    has_channel: bool,
    /// The time between pings, in seconds.
    keepalive: Option<u64>,
    /// The release of a daemon, and whether it shares its store with others.
    release: Option<String>,
    in_fleet: bool,
}

/// What follows for a link from the greetings of its two sides.
#[derive(Clone, Debug)]
pub struct Terms {
    /// The lower of their bandwidth limits.
    pub(crate) limit: Option<u64>,
    pub(crate) compresses: bool,
    pub(crate) has_channel: bool,
    /// The longer of their times between pings.
    pub(crate) keepalive: Option<Duration>,
    /// What the other side has said about itself.
    pub(crate) release: Option<String>,
    pub(crate) in_fleet: bool,
    /// If this daemon had no cluster's name yet: where it will be, and the one that the other daemon has given.
    unnamed: Option<(Name, Option<String>)>,
}

impl Terms {
    /// Whether this daemon has since got a name that the other one does not know of. It must then send nothing more.
    pub(crate) fn are_outdated(&self) -> bool {
        self.unnamed
            .as_ref()
            .is_some_and(|(own, theirs)| own.get().is_some_and(|own| Some(own) != theirs.as_ref()))
    }
}

/// Why two peers do not link.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Conflict {
    /// Both greetings come from the same daemon.
    #[error("this is the daemon's own address")]
    Itself,
    /// Both name a cluster, and the names differ.
    #[error("the peer belongs to the cluster {theirs:?}, and this daemon to {own:?}")]
    Cluster {
        /// The name of this peer's cluster.
        own: String,
        /// The name that the other peer has given.
        theirs: String,
    },
    /// The other daemon is from before release 0.6.0. The operators of both daemons read this message.
    #[error("the older of the two daemons needs release 0.6.0 or a later one; upgrade it")]
    TooOld,
    /// The daemon would forget which cluster its documents are from.
    #[error("the daemon without a cluster cannot store the name of the other's: {0}")]
    Unstored(String),
}

/// Returns a cluster's name in lower case.
pub fn cluster_name(text: &str) -> Result<String, StartError> {
    let name = text.trim().to_ascii_lowercase();
    if name.len() <= MAX_CLUSTER_NAME && super::address::is_host_name(&name) {
        return Ok(name);
    }
    let reason =
        format!("a cluster's name has 1 to {MAX_CLUSTER_NAME} ASCII letters, digits, '-', '.' and '_'");
    Err(StartError::Links { reason })
}

impl Greeting {
    pub(crate) fn new(
        cluster: Option<&str>,
        limit: Option<u64>,
        compresses: bool,
    ) -> Result<Self, StartError> {
        if limit.is_some_and(|limit| limit < MIN_RATE) {
            let reason = format!("a bandwidth limit must be at least {MIN_RATE} bytes per second");
            return Err(StartError::Links { reason });
        }
        Ok(Greeting {
            cluster: cluster.map(cluster_name).transpose()?,
            limit,
            compresses,
            ..Greeting::default()
        })
    }

    pub(crate) fn with_keepalive(self, time: Option<Duration>) -> Result<Self, StartError> {
        let keepalive = time.map(|time| time.as_secs());
        if keepalive.is_some_and(|seconds| !(MIN_KEEPALIVE..=MAX_KEEPALIVE).contains(&seconds)) {
            let reason = format!("the keepalive must be between {MIN_KEEPALIVE} and {MAX_KEEPALIVE} seconds");
            return Err(StartError::Links { reason });
        }
        Ok(Greeting { keepalive, ..self })
    }

    pub(crate) fn of_daemon(self, id: ReplicaId, in_fleet: bool) -> Self {
        let release = Some(RELEASE.to_owned());
        Greeting { daemon: Some(id.to_string()), has_channel: true, release, in_fleet, ..self }
    }

    pub(crate) fn in_cluster(self, cluster: Arc<Cluster>) -> Self {
        Greeting { membership: Some(cluster), ..self }
    }

    /// The greeting for one link. Replaces the bandwidth limit, if one is given.
    pub(crate) fn with_limit(&self, limit: Option<u64>) -> Self {
        Greeting { limit: limit.or(self.limit), cluster: self.cluster().map(str::to_owned), ..self.clone() }
    }

    /// Parses the other side's headers. Missing and invalid ones count as not set.
    pub fn read(headers: &HeaderMap) -> Self {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let keepalive: Option<u64> = text(KEEPALIVE).and_then(|seconds| seconds.parse().ok());
        Greeting {
            daemon: text(DAEMON).map(str::to_owned),
            cluster: text(CLUSTER).and_then(|name| cluster_name(name).ok()),
            limit: text(LIMIT).and_then(|limit| limit.parse().ok()).map(|limit: u64| limit.max(MIN_RATE)),
            compresses: text(COMPRESSION).is_some_and(|list| list.split(',').any(|it| it.trim() == DEFLATE)),
            has_channel: headers.contains_key(CHANNEL),
            keepalive: keepalive.map(|seconds| seconds.clamp(MIN_KEEPALIVE, MAX_KEEPALIVE)),
            release: text(RELEASE_HEADER).filter(|release| release.len() <= MAX_RELEASE).map(str::to_owned),
            in_fleet: headers.contains_key(FLEET),
            membership: None,
        }
    }

    /// Adds a header for each value that is set.
    pub fn write(&self, headers: &mut HeaderMap) {
        if self.compresses {
            headers.insert(COMPRESSION, HeaderValue::from_static(DEFLATE));
        }
        if self.has_channel {
            headers.insert(CHANNEL, HeaderValue::from_static("1"));
        }
        if self.in_fleet {
            headers.insert(FLEET, HeaderValue::from_static("1"));
        }
        if let Some(seconds) = self.keepalive {
            headers.insert(KEEPALIVE, seconds.into());
        }
        let limit = self.limit.map(|limit| limit.to_string());
        let texts = [
            (DAEMON, self.daemon.as_deref()),
            (CLUSTER, self.cluster()),
            (LIMIT, limit.as_deref()),
            (RELEASE_HEADER, self.release.as_deref()),
        ];
        for (name, text) in texts {
            if let Some(value) = text.and_then(|text| HeaderValue::try_from(text).ok()) {
                headers.insert(name, value);
            }
        }
    }

    /// What this peer says to one that has dialed it. Its bandwidth limit is for daemons, not for clients.
    pub fn answer_to(&self, dialer: &Greeting) -> Greeting {
        let answer = match (&dialer.daemon, &dialer.cluster) {
            (Some(_), _) => self.with_limit(None),
            (None, Some(_)) => Greeting { limit: None, ..self.refusal() },
            (None, None) => Greeting::default(),
        };
        Greeting { compresses: self.compresses && dialer.compresses, ..answer }
    }

    /// What this peer says to one that it refuses, which may be anybody.
    pub fn refusal(&self) -> Greeting {
        Greeting { release: None, in_fleet: false, ..self.clone() }
    }

    /// The id of a daemon's store.
    pub(crate) fn store(&self) -> Option<String> {
        Some(format!("{:016x}", platform::store_of(self.daemon.as_ref()?.parse().ok()?)))
    }

    /// The cluster's name; `None` for a peer that has none so far.
    pub fn cluster(&self) -> Option<&str> {
        self.cluster.as_ref().or_else(|| self.membership.as_ref()?.name().get()).map(String::as_str)
    }

    /// Like [`cluster`](Self::cluster), but also knows a name that another daemon of the fleet has just adopted.
    pub async fn stored_cluster(&self) -> Option<&str> {
        self.membership.as_ref()?.refresh().await;
        self.cluster()
    }

    /// Must precede each link. A daemon without a cluster joins that of the other side, if it `is_daemon` by its rights.
    pub async fn join(&self, other: &Greeting, is_daemon: bool) -> Result<(), Conflict> {
        if let Some(cluster) = self.membership.as_ref().filter(|_| is_daemon && other.daemon.is_some()) {
            cluster.adopt(other.cluster()).await.map_err(|error| Conflict::Unstored(error.to_string()))?;
        }
        // Another peer may have been first.
        self.check_cluster(other.cluster())
    }

    /// Fails if `other` comes from this very daemon, or from another cluster.
    pub fn check(&self, other: &Greeting) -> Result<(), Conflict> {
        if self.daemon.is_some() && self.daemon == other.daemon {
            return Err(Conflict::Itself);
        }
        self.check_cluster(other.cluster())
    }

    /// Fails if both are daemons and `other` names no release, as those before 0.6.0 do. Such a daemon would sync, but
    /// might never enforce a revocation.
    ///
    /// `other` must come from a request, or from an answer that accepts one, because no [refusal](Self::refusal) names a release.
    pub fn check_release(&self, other: &Greeting) -> Result<(), Conflict> {
        let is_too_old = self.daemon.is_some() && other.daemon.is_some() && other.release.is_none();
        if is_too_old { Err(Conflict::TooOld) } else { Ok(()) }
    }

    /// Makes both checks, for a greeting that a link is about to follow.
    pub(crate) fn check_link(&self, other: &Greeting) -> Result<(), Conflict> {
        self.check(other)?;
        self.check_release(other)
    }

    /// A peer without a cluster conflicts with no other, because it is an app or will [join](Self::join) that one.
    pub fn check_cluster(&self, theirs: Option<&str>) -> Result<(), Conflict> {
        match self.cluster().zip(theirs) {
            Some((own, theirs)) if own != theirs => {
                Err(Conflict::Cluster { own: own.to_owned(), theirs: theirs.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// The terms of a link to the peer that has sent `other`.
    pub fn terms_with(&self, other: &Greeting) -> Terms {
        let limit = self.limit.into_iter().chain(other.limit).min();
        let unnamed = self.membership.as_ref().filter(|_| self.cluster.is_none() && other.daemon.is_some());
        Terms {
            unnamed: unnamed.map(|cluster| (Arc::clone(cluster.name()), other.cluster.clone())),
            limit,
            compresses: self.compresses && other.compresses,
            has_channel: self.has_channel && other.has_channel,
            keepalive: self.keepalive.max(other.keepalive).map(Duration::from_secs),
            release: other.release.clone(),
            in_fleet: other.in_fleet,
        }
    }
}
