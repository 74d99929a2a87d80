//! The methods of [`Peer`] for leases.

use std::time::Duration;

use tokio::time::Instant;

use super::decider::Authority;
use super::operation::{Operation, Outcome};
use super::remote::Remote;
use super::{Lease, LeaseError, LeaseGuard, LeaseOptions, random_holder};
use crate::peer::{Peer, WeakPeer};

/// The longest wait in one request. Proxies commonly end a request after a minute.
const MAX_WAIT: Duration = Duration::from_secs(25);
/// The pause before a request that has failed is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

impl Peer {
    /// Acquires a lease, or extends it if the same holder has it. A lease is named and authorized like a document.
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::lease::{LeaseError, LeaseOptions};
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// # let dir = tempfile::tempdir()?;
    /// # let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") }).await?;
    /// let lease = peer.acquire_lease("jobs/mail", &LeaseOptions::default().holder("ada")).await?;
    /// let second = peer.acquire_lease("jobs/mail", &LeaseOptions::default()).await;
    /// assert!(matches!(second, Err(LeaseError::Held(held)) if held.holder == "ada"));
    ///
    /// peer.renew_lease("jobs/mail", lease.fence, Duration::from_secs(60)).await?;
    /// peer.release_lease("jobs/mail", lease.fence).await?;
    /// assert_eq!(peer.lease("jobs/mail").await?, None);
    /// # peer.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`LeaseError::Held`] if another holder still has it when the wait ends; see [`LeaseError`] for the others.
    pub async fn acquire_lease(&self, name: &str, options: &LeaseOptions) -> Result<Lease, LeaseError> {
        Ok(self.lease_client().acquire(name, options).await?.0)
    }

    /// Makes a lease last for at least `ttl` from now. A renewal never shortens it.
    ///
    /// # Errors
    /// [`LeaseError::Lost`] if it is not held under this fencing number; see [`LeaseError`] for the others.
    pub async fn renew_lease(&self, name: &str, fence: u64, ttl: Duration) -> Result<Lease, LeaseError> {
        self.lease_client().renew(name, fence, ttl).await
    }

    /// Ends a lease, so that the next holder need not wait for it to expire.
    ///
    /// # Errors
    /// [`LeaseError::Lost`] if it is not held under this fencing number; see [`LeaseError`] for the others.
    pub async fn release_lease(&self, name: &str, fence: u64) -> Result<(), LeaseError> {
        self.lease_client().run(name, Operation::Release { fence }).await.map(drop)
    }

    /// The lease of this name, or `None` if nobody holds it.
    ///
    /// # Errors
    /// See [`LeaseError`].
    pub async fn lease(&self, name: &str) -> Result<Option<Lease>, LeaseError> {
        self.lease_client().run(name, Operation::Get).await
    }

    /// Acquires a lease, and renews it until the returned guard is dropped. This elects a leader:
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::lease::LeaseOptions;
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # async fn send_mail(_fence: u64) {}
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// # let dir = tempfile::tempdir()?;
    /// # let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") }).await?;
    /// let leader = peer.hold_lease("jobs/mail", &LeaseOptions::default().wait(Duration::MAX)).await?;
    /// tokio::select! {
    ///     () = send_mail(leader.fence()) => {}
    ///     reason = leader.lost() => return Err(reason.into()),
    /// }
    /// leader.release().await?;
    /// assert_eq!(peer.lease("jobs/mail").await?, None);
    /// # peer.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// As [`acquire_lease`](Self::acquire_lease).
    pub async fn hold_lease(&self, name: &str, options: &LeaseOptions) -> Result<LeaseGuard, LeaseError> {
        LeaseGuard::acquire(self.lease_client(), name, options).await
    }

    fn lease_client(&self) -> LeaseClient {
        LeaseClient::Peer(self.downgrade())
    }
}

/// Takes operations to the store that decides them.
#[derive(Clone, Debug)]
pub(super) enum LeaseClient {
    /// Through a peer, which is not kept running.
    Peer(WeakPeer),
    Remote(Remote),
}

impl LeaseClient {
    pub(super) async fn run(&self, name: &str, operation: Operation<'_>) -> Outcome {
        let peer = match self {
            LeaseClient::Remote(remote) => return remote.run(name, operation).await,
            LeaseClient::Peer(peer) => {
                peer.upgrade().filter(|peer| !peer.is_stopped()).ok_or(LeaseError::Stopped)?
            }
        };
        match peer.authority() {
            Authority::Local => operation.decide(&peer, name).await,
            Authority::Remote(remote) => remote.run(name, operation).await,
            Authority::Nobody(reason) => Err(LeaseError::NoDecider(reason.to_owned())),
        }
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
