//! [`LeaseGuard`]: keeps a lease renewed, and tells when it is lost.

use std::time::Duration;

use sync_daemon_engine::dial::{Credentials, Dialer};
use sync_daemon_engine::net::address::Target;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::leases::{LeaseClient, RETRY_PAUSE};
use super::operation::Operation;
use super::remote::Remote;
use super::{Lease, LeaseError, LeaseOptions};
use crate::http_client::daemon::DaemonClient;

/// The part of a lease that its holder relies on. The rest allows for a store whose clock runs faster.
const TRUSTED_SHARE: f64 = 0.99;

/// A lease that is renewed whenever a third of its time has passed. `Peer::hold_lease`
/// returns it.
///
/// Dropping the guard releases the lease in the background. The guard does not keep its peer running.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lease"]
pub struct LeaseGuard {
    /// `None` after the release.
    client: Option<LeaseClient>,
    lease: Lease,
    validity: watch::Receiver<Validity>,
    renewals: AbortHandle,
}

#[derive(Debug)]
struct Validity {
    /// The lease cannot expire before this time.
    until: Instant,
    /// Why the last renewal has failed, if it has.
    failure: Option<LeaseError>,
}

impl Validity {
    /// The result of a request that was `sent` at this time, and so before the store read its clock.
    fn granted(sent: Instant, ttl: Duration) -> Self {
        Validity { until: sent + ttl.mul_f64(TRUSTED_SHARE), failure: None }
    }

    fn remaining(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

impl LeaseGuard {
    pub(super) async fn acquire(
        client: LeaseClient,
        name: &str,
        options: &LeaseOptions,
    ) -> Result<Self, LeaseError> {
        let (mut lease, mut sent) = client.acquire(name, options).await?;
        // After a wait, the time of the request says too little about the time of the grant.
        if sent.elapsed() > options.ttl / 3 {
            (lease, sent) = client.acquire(name, &options.clone().holder(lease.holder)).await?;
        }
        let (report, validity) = watch::channel(Validity::granted(sent, options.ttl));
        let renewals = tokio::spawn(keep_renewed(client.clone(), lease.clone(), options.ttl, report));
        Ok(LeaseGuard { client: Some(client), lease, validity, renewals: renewals.abort_handle() })
    }

    /// Holds a lease at the daemon with this address, without a peer.
    #[doc(hidden)] // for the program
    pub async fn acquire_at(
        credentials: &Credentials,
        address: &str,
        name: &str,
        options: &LeaseOptions,
    ) -> Result<Self, LeaseError> {
        let invalid = |error: sync_daemon_store::error::StartError| LeaseError::Invalid(error.to_string());
        let target = Target::parse(address).map_err(invalid)?;
        let dialer = Dialer::new(credentials, std::slice::from_ref(&target)).map_err(invalid)?;
        Self::acquire(
            LeaseClient::Remote(Box::new(Remote::new(DaemonClient::new(dialer), target))),
            name,
            options,
        )
        .await
    }

    /// The fencing number, to send with every write that the lease protects.
    pub fn fence(&self) -> u64 {
        self.lease.fence
    }

    /// The holder under which the lease was acquired.
    pub fn holder(&self) -> &str {
        &self.lease.holder
    }

    /// How long the lease lasts if no further renewal succeeds. It is zero once the lease is lost.
    pub fn remaining(&self) -> Duration {
        self.validity.borrow().remaining()
    }

    /// Waits until the lease is lost, and returns the reason. If renewals fail, this returns just before the lease
    /// can expire. The guard does not acquire it again.
    pub async fn lost(&self) -> LeaseError {
        self.expiring_within(Duration::ZERO).await
    }

    /// Like [`lost`](Self::lost), but returns as soon as only `margin` remains, for work that takes time to stop.
    /// The margin should be less than half of the lease's time.
    pub async fn expiring_within(&self, margin: Duration) -> LeaseError {
        let mut validity = self.validity.clone();
        loop {
            let left = validity.borrow_and_update().remaining().saturating_sub(margin);
            if left.is_zero() {
                return validity.borrow().failure.clone().unwrap_or_else(too_slow);
            }
            if let Ok(Err(_)) = timeout(left, validity.changed()).await {
                sleep(self.remaining().saturating_sub(margin)).await; // the renewals have ended
            }
        }
    }

    /// Releases the lease, and waits for the result.
    ///
    /// # Errors
    /// As `Peer::release_lease`. The lease then expires by itself.
    pub async fn release(mut self) -> Result<(), LeaseError> {
        match self.begin_release() {
            Some(release) => release.await,
            None => Ok(()),
        }
    }

    fn begin_release(&mut self) -> Option<impl Future<Output = Result<(), LeaseError>> + use<>> {
        self.renewals.abort();
        let (client, Lease { name, fence, .. }) = (self.client.take()?, self.lease.clone());
        Some(async move { client.run(&name, Operation::Release { fence }).await.map(drop) })
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        if let (Some(release), Ok(runtime)) = (self.begin_release(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(release);
        }
    }
}

/// Renews the lease until it is lost.
async fn keep_renewed(client: LeaseClient, lease: Lease, ttl: Duration, report: watch::Sender<Validity>) {
    let remaining = || report.borrow().remaining();
    loop {
        sleep(remaining().saturating_sub(ttl * 2 / 3)).await;
        let sent = Instant::now();
        // The limit leaves time for another attempt if a connection hangs.
        let renewed = timeout(ttl / 4, client.renew(&lease.name, lease.fence, ttl)).await;
        match renewed.unwrap_or_else(|_| Err(too_slow())) {
            Err(error @ (LeaseError::Lost | LeaseError::Stopped)) => {
                return report
                    .send_modify(|validity| *validity = Validity { until: sent, failure: Some(error) });
            }
            // A lease that was reported as lost stays lost.
            _ if remaining().is_zero() => return,
            Ok(_) => report.send_modify(|validity| *validity = Validity::granted(sent, ttl)),
            Err(error) => {
                report.send_modify(|validity| validity.failure = Some(error));
                sleep(RETRY_PAUSE.min(ttl / 10)).await;
            }
        }
    }
}

fn too_slow() -> LeaseError {
    LeaseError::Unavailable("the lease was not renewed in time".to_owned())
}
