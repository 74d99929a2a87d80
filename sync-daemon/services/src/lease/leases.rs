//! [`Leases`]: takes each operation on a lease to whoever decides it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crdt::sync::Role;
use futures_util::future::BoxFuture;
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_engine::wire::sockets::Sockets;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::decider::{Authority, Choice};
use super::operation::{Operation, Outcome};
use super::remote::Remote;
use super::{Lease, LeaseError, LeaseGuard, LeaseOptions, random_holder};
use crate::http_client::daemon::DaemonClient;

/// The longest wait in one request. Proxies commonly end a request after a minute.
const MAX_WAIT: Duration = Duration::from_secs(25);
/// The pause before a request that has failed is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long it may go unnoticed that a decider without a link has another token.
const IDENTIFY_EVERY: Duration = Duration::from_secs(10);
const IS_REVOKED: &str = "the decider's access token or its user has been revoked, so nothing is forwarded to it; \
     name another daemon in `--decider`";
const UNIDENTIFIED: &str =
    "this daemon cannot read from its store whether the decider has been revoked; see its log";

/// The leases of a peer, whoever decides them.
#[derive(Clone, Debug)]
pub struct Leases(Arc<Inner>);

#[derive(Debug)]
pub(super) struct Inner {
    choice: Choice,
    role: Role,
    peers: Peers,
    client: DaemonClient,
    store: StoreHandle,
    sockets: Sockets,
    /// When a remote decider was last asked whose token it has.
    identified: Mutex<Option<Instant>>,
}

impl Leases {
    /// Makes the handle. It reaches a remote decider with the dialer of `peers`.
    pub fn new(choice: Choice, role: Role, peers: Peers, store: StoreHandle, sockets: Sockets) -> Self {
        let client = DaemonClient::new(peers.dialer().clone());
        Leases(Arc::new(Inner { choice, role, peers, client, store, sockets, identified: Mutex::default() }))
    }

    /// Who decides leases, conditional writes and linearizable reads at the moment.
    pub async fn authority(&self) -> Authority {
        if let Choice::Remote(target) = &self.0.choice {
            // Other requests wait here, so that none overtakes the first answer.
            let mut identified = self.0.identified.lock().await;
            if identified.is_none_or(|at| at.elapsed() >= IDENTIFY_EVERY) {
                if let Err(cause) = Box::pin(self.0.peers.identify(target)).await {
                    tracing::warn!(cause, "cannot read whose token the decider has");
                    return Authority::Nobody(UNIDENTIFIED);
                }
                *identified = Some(Instant::now());
            }
            if self.0.peers.is_revoked_at(target) {
                return Authority::Nobody(IS_REVOKED);
            }
        }
        self.0.choice.authority(self.0.role, &self.0.peers, &self.0.client)
    }

    /// Whether the [authority](Self::authority) is this daemon or its database.
    pub fn is_decider(&self) -> bool {
        matches!(self.0.choice.authority(self.0.role, &self.0.peers, &self.0.client), Authority::Local)
    }

    /// Runs an operation in this peer's store. A wait for a lease ends when the peer is about to stop, or the caller
    /// `gives_up`.
    pub async fn decide(&self, name: &str, operation: Operation<'_>, gives_up: impl Fn() -> bool) -> Outcome {
        operation.decide(&self.0.store, name, || self.0.sockets.is_leaving() || gives_up()).await
    }

    /// Acquires a lease, or extends it if the same holder has it. A lease is named and authorized like a document.
    pub async fn acquire(&self, name: &str, options: &LeaseOptions) -> Result<Lease, LeaseError> {
        Ok(self.client().acquire(name, options).await?.0)
    }

    /// Makes a lease last for at least `ttl` from now. A renewal never shortens it.
    pub async fn renew(&self, name: &str, fence: u64, ttl: Duration) -> Result<Lease, LeaseError> {
        self.client().renew(name, fence, ttl).await
    }

    /// Ends a lease, so that the next holder need not wait for it to expire.
    pub async fn release(&self, name: &str, fence: u64) -> Result<(), LeaseError> {
        self.client().run(name, Operation::Release { fence }).await.map(drop)
    }

    /// The lease of this name, or `None` if nobody holds it.
    pub async fn get(&self, name: &str) -> Result<Option<Lease>, LeaseError> {
        self.client().run(name, Operation::Get).await
    }

    /// Acquires a lease, and renews it until the returned guard is dropped.
    pub async fn hold(&self, name: &str, options: &LeaseOptions) -> Result<LeaseGuard, LeaseError> {
        LeaseGuard::acquire(self.client(), name, options).await
    }

    fn client(&self) -> LeaseClient {
        LeaseClient::Peer(Arc::downgrade(&self.0))
    }
}

/// Takes operations to the store that decides them.
#[derive(Clone, Debug)]
pub(super) enum LeaseClient {
    /// Through a peer, which is not kept running.
    Peer(Weak<Inner>),
    Remote(Box<Remote>),
}

impl LeaseClient {
    pub(super) fn run<'a>(&'a self, name: &'a str, operation: Operation<'a>) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let leases = match self {
                LeaseClient::Remote(remote) => return remote.run(name, operation).await,
                LeaseClient::Peer(leases) => Leases(
                    leases
                        .upgrade()
                        .filter(|leases| !leases.store.is_stopped())
                        .ok_or(LeaseError::Stopped)?,
                ),
            };
            match leases.authority().await {
                Authority::Local => leases.decide(name, operation, || false).await,
                Authority::Remote(remote) => remote.run(name, operation).await,
                Authority::Nobody(reason) => Err(LeaseError::NoDecider(reason.to_owned())),
            }
        })
    }

    /// Also returns when the successful request was sent.
    pub(super) async fn acquire(
        &self,
        name: &str,
        options: &LeaseOptions,
    ) -> Result<(Lease, Instant), LeaseError> {
        // All attempts use one holder, so that the next one finds a grant whose response was lost.
        let holder = options.holder.clone().unwrap_or_else(random_holder);
        let started = Instant::now();
        let left = || options.wait.saturating_sub(started.elapsed());
        loop {
            let operation =
                Operation::Acquire { holder: &holder, ttl: options.ttl, wait: left().min(MAX_WAIT) };
            let sent = Instant::now();
            match self.run(name, operation).await {
                Err(LeaseError::Held(_) | LeaseError::Unavailable(_)) if !left().is_zero() => {
                    tokio::time::sleep(RETRY_PAUSE.min(left())).await;
                }
                outcome => return Ok((outcome?.ok_or(LeaseError::Lost)?, sent)),
            }
        }
    }

    pub(super) async fn renew(&self, name: &str, fence: u64, ttl: Duration) -> Result<Lease, LeaseError> {
        self.run(name, Operation::Renew { fence, ttl }).await?.ok_or(LeaseError::Lost)
    }
}
