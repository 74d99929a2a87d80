//! [`Leadership`]: without a bus, the daemons of one database take turns. The one that holds a lease is active.
//!
//! Every commit names the fencing number of that lease, so a daemon that was paused cannot commit after its successor
//! has taken over. What it could not commit stays queued, in case it becomes active again.

use std::sync::Weak;
use std::time::Duration;

use sync_daemon_store::error::PeerError;
use sync_daemon_store::lease::LeaseKey;
use sync_daemon_store::storage::{Space, Storage};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::Member;

const LEASE: &str = "active";
/// A standby takes over this long after the last renewal, plus at most one pause.
const TTL: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(500);
/// How long a request waits to learn whether the lease was lost during a pause.
const CONFIRM_WITHIN: Duration = Duration::from_secs(3);
/// One of the daemons that use a bus holds this lease, so that a daemon without a bus can tell that they exist.
const BUS_LEASE: &str = "bus";
const BUS_TTL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Leadership {
    holder: String,
    /// The fencing number, while this daemon is active.
    fence: watch::Sender<Option<u64>>,
    is_standby: watch::Sender<bool>,
    /// When the last finished attempt to get the lease began.
    attempted_at: watch::Sender<Instant>,
}

impl Leadership {
    pub(super) fn new(name: &str, own: u64) -> Self {
        let holder = format!("{name} ({own:016x})");
        Leadership {
            holder,
            fence: watch::Sender::new(None),
            is_standby: watch::Sender::new(false),
            attempted_at: watch::Sender::new(Instant::now()),
        }
    }

    pub(super) fn key() -> Vec<u8> {
        Space::Roles.key(LEASE.as_bytes())
    }

    pub(super) fn standby(&self) -> watch::Receiver<bool> {
        self.is_standby.subscribe()
    }

    /// Waits until this daemon is active, and returns its fencing number.
    pub(super) async fn fence(&self) -> u64 {
        self.fence
            .subscribe()
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|fence| *fence)
            .unwrap_or_default()
    }

    /// Waits for the next attempt if the lease may have expired unnoticed, as it does while the process is paused.
    /// A write that was accepted then would stay queued, and overwrite newer ones at the next failover.
    pub(super) async fn confirm(&self) {
        let mut attempts = self.attempted_at.subscribe();
        let is_silent = timeout(CONFIRM_WITHIN, attempts.wait_for(|at| at.elapsed() < TTL)).await.is_err();
        if is_silent {
            // A database that hangs counts as a failed attempt, so that the following requests do not wait.
            self.record_attempt(Instant::now());
        }
    }

    fn record_attempt(&self, began: Instant) {
        self.attempted_at.send_modify(|last| *last = began.max(*last));
    }

    /// Renews the lease, or takes it if it is free. Returns whether the fencing number is new.
    pub(super) async fn contend(&self, storage: &dyn Storage) -> Result<bool, PeerError> {
        let lease = LeaseKey::new(storage, Space::Roles, LEASE).acquire(&self.holder, TTL).await?;
        let fence = (lease.holder == self.holder).then_some(lease.fence);
        if self
            .is_standby
            .send_if_modified(|is_standby| std::mem::replace(is_standby, fence.is_none()) != fence.is_none())
        {
            match fence {
                Some(_) => tracing::info!("this daemon is now the active one"),
                None => tracing::warn!(
                    active = lease.holder,
                    "this daemon is a standby; use a bus to let several daemons serve"
                ),
            }
        }
        Ok(self.fence.send_replace(fence) != fence && fence.is_some())
    }

    /// Lets a standby take over at once.
    pub(super) async fn resign(&self, storage: &dyn Storage) {
        if let Some(fence) = self.fence.send_replace(None) {
            // Otherwise the lease expires.
            let _ = timeout(2 * PAUSE, LeaseKey::new(storage, Space::Roles, LEASE).release(fence)).await;
        }
    }
}

/// Keeps contending for the lease. During an outage, the daemon stays what it was.
pub(super) async fn keep_contending(member: Weak<Member>) {
    loop {
        tokio::time::sleep(PAUSE).await;
        let Some(member) = member.upgrade() else { return };
        let Some(leadership) = &member.parts().leadership else { return };
        let began = Instant::now();
        if leadership.contend(&*member).await.is_ok_and(|is_new| is_new) {
            member.parts().relay.mailboxes().report_reconnection();
        }
        leadership.record_attempt(began);
    }
}

/// Warns if the database also has daemons with a bus while this one has none, or the other way round. That loses
/// nothing, but each side sees the edits of the other only when it next compares with the database.
pub(super) async fn warn_of_mixed_settings(member: &Member) {
    let (lease, warning) = match member.parts().leadership {
        Some(_) => (
            BUS_LEASE,
            "this daemon has no bus, but others have used this database with one in the last minute",
        ),
        None => (LEASE, "this daemon has a bus, but another one uses this database without"),
    };
    if LeaseKey::new(member, Space::Roles, lease).current().await.is_ok_and(|lease| lease.is_some()) {
        tracing::warn!("{warning}; edits between them will take seconds, so give all daemons the same --bus");
    }
}

/// Keeps the lease that [`warn_of_mixed_settings`] looks for, if this daemon has a bus.
pub(super) async fn keep_announcing_bus(member: Weak<Member>) {
    while let Some(member) = member.upgrade().filter(|member| member.parts().leadership.is_none()) {
        let holder = format!("{:016x}", member.parts().own);
        // The next attempt comes before the lease ends.
        let _ = LeaseKey::new(&*member, Space::Roles, BUS_LEASE).acquire(&holder, BUS_TTL).await;
        drop(member);
        tokio::time::sleep(BUS_TTL / 3).await;
    }
}
