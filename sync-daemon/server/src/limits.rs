//! [`ConnectionLimits`]: how many connections a peer accepts.
//!
//! Clients never get all the files that the process may open. Some are kept for the store, the database and outgoing
//! connections. Others are for spare slots, on which a full daemon answers health checks, and tells clients to come back.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use sync_daemon_engine::metrics::Metrics;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Clients do not get an eighth of the open files, within these bounds. A third of those are spare slots.
const MIN_RESERVE: usize = 48;
const MAX_RESERVE: usize = 1024;
/// How long a connection may keep a spare slot without sending a request, while others wait for one.
const SPARE_GRACE: Duration = Duration::from_millis(200);
/// How long it may keep the slot at all.
const SPARE_LIFETIME: Duration = Duration::from_secs(10);
/// Connections are scarce once they take this many tenths of a limit.
const SCARCE_TENTHS: usize = 9;

/// Limits the number of open connections, in total and for each client address.
pub(crate) struct ConnectionLimits {
    max_total: usize,
    max_per_address: usize,
    database_sockets: usize,
    open: Mutex<OpenConnections>,
    spares: Arc<Semaphore>,
    /// Whether a connection waits for a spare slot.
    is_crowded: watch::Sender<bool>,
}

#[derive(Default)]
struct OpenConnections {
    /// Without those in spare slots.
    total: usize,
    by_address: SortedMap<IpAddr, usize>,
}

/// Counts one connection towards the limits until it is dropped.
pub(crate) struct ConnectionSlot {
    limits: Arc<ConnectionLimits>,
    address: IpAddr,
    is_local: bool,
    spare: Option<OwnedSemaphorePermit>,
}

impl ConnectionLimits {
    pub(crate) fn new(max_total: usize, max_per_address: usize, database_sockets: usize) -> Arc<Self> {
        Arc::new(ConnectionLimits {
            max_total,
            max_per_address,
            database_sockets,
            open: Mutex::default(),
            spares: Arc::new(Semaphore::new(reserve(max_open_files()) / 3)),
            is_crowded: watch::Sender::new(false),
        })
    }

    fn open(&self) -> MutexGuard<'_, OpenConnections> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if this address has too many connections. If the peer has, waits for a spare slot.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        address: IpAddr,
        metrics: &Metrics,
    ) -> Option<ConnectionSlot> {
        let (is_local, address) = (address.to_canonical().is_loopback(), counted_as(address));
        // Only the accept loop adds connections, so these numbers cannot grow meanwhile.
        let (all, here) = {
            let open = self.open();
            (open.total, open.by_address.get(&address).copied().unwrap_or(0))
        };
        // Local addresses are exempt, because all connections through a local proxy have the same one.
        if here >= self.max_per_address && !is_local {
            metrics.limit_hit("connections_per_address");
            warn_throttled!(%address, here, all, "too many connections from one address: refusing new ones");
            return None;
        }
        let spare = if self.is_full(all) {
            metrics.limit_hit("connections");
            Some(self.spare().await?)
        } else {
            None
        };
        let mut open = self.open();
        open.total += usize::from(spare.is_none());
        *open.by_address.entry(address).or_default() += 1;
        Some(ConnectionSlot { limits: Arc::clone(self), address, is_local, spare })
    }

    /// Whether no more than `all` connections fit, which this logs. An operator can change the limit of open files at any time.
    fn is_full(&self, all: usize) -> bool {
        let open_files = max_open_files();
        let room = self.room(open_files);
        if all >= self.max_total {
            warn_throttled!(all, "too many connections: refusing new ones");
        } else if all >= room {
            warn_throttled!(
                all,
                open_files,
                "too many connections for the limit of open files: refusing new ones; raise it with `ulimit -n` or LimitNOFILE"
            );
        }
        all >= room.min(self.max_total)
    }

    /// How many connections a limit of open files leaves room for.
    fn room(&self, open_files: usize) -> usize {
        open_files.saturating_sub(reserve(open_files) + self.database_sockets).max(open_files / 8)
    }

    async fn spare(&self) -> Option<OwnedSemaphorePermit> {
        if self.spares.available_permits() == 0 {
            self.is_crowded.send_replace(true);
        }
        let spare = Arc::clone(&self.spares).acquire_owned().await.ok();
        self.is_crowded.send_if_modified(std::mem::take);
        spare
    }
}

impl ConnectionSlot {
    /// Whether the peer was full when this connection came. It then serves one request, and only about the peer's health.
    pub(crate) fn is_spare(&self) -> bool {
        self.spare.is_some()
    }

    /// Whether a limit towards which this connection counts is nearly reached.
    pub(crate) fn is_scarce(&self) -> bool {
        let limits = &self.limits;
        let is_near = |count: usize, limit: usize| count * 10 >= limit.saturating_mul(SCARCE_TENTHS);
        let max_total = limits.room(max_open_files()).min(limits.max_total);
        let open = limits.open();
        let here = open.by_address.get(&self.address).copied().unwrap_or(0);
        is_near(open.total, max_total) || !self.is_local && is_near(here, limits.max_per_address)
    }

    /// Returns when the connection must give its spare slot to another, so that silent ones cannot hold up health checks.
    pub(crate) async fn expired(&self, has_asked: impl Fn() -> bool) {
        let displaced = async {
            tokio::time::sleep(SPARE_GRACE).await;
            let _ =
                self.limits.is_crowded.subscribe().wait_for(|is_crowded| *is_crowded && !has_asked()).await;
        };
        let _ = tokio::time::timeout(SPARE_LIFETIME, displaced).await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self.limits.open();
        open.total -= usize::from(self.spare.is_none());
        if let Some(count) = open.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                open.by_address.remove(&self.address);
            }
        }
    }
}

/// How many files and sockets this process may have open.
fn max_open_files() -> usize {
    #[cfg(all(unix, not(feature = "simulation")))]
    if let Some(limit) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        return usize::try_from(limit).unwrap_or(usize::MAX);
    }
    usize::MAX
}

fn reserve(open_files: usize) -> usize {
    (open_files / 8).clamp(MIN_RESERVE, MAX_RESERVE)
}

/// The address under which a connection is counted. An IPv6 client usually controls a whole /64, so that
/// counts as one address. An IPv4-mapped address counts as IPv4.
fn counted_as(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_are_scarce_near_either_limit() {
        let (limits, metrics) = (ConnectionLimits::new(20, 10, 0), Metrics::default());
        let connect = async |address: &str, count| {
            let mut slots = Vec::new();
            for _ in 0..count {
                slots.push(limits.acquire(address.parse().unwrap(), &metrics).await.unwrap());
            }
            slots
        };
        let remote = connect("192.0.2.7", 8).await;
        assert!(!remote[0].is_scarce());
        let ninth = connect("192.0.2.7", 1).await;
        assert!(remote[0].is_scarce());
        drop(ninth);

        let local = connect("127.0.0.1", 9).await;
        assert!(!local[0].is_scarce());
        let _eighteenth = connect("192.0.2.8", 1).await;
        assert!(local[0].is_scarce());
    }

    #[test]
    fn ipv6_addresses_are_counted_by_prefix() {
        let counted = |address: &str| counted_as(address.parse().unwrap()).to_string();
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), counted("2001:db8:1:2:ffff::1"));
        assert_ne!(counted("2001:db8:1:2::1"), counted("2001:db8:1:3::1"));
        assert_eq!(counted("::ffff:192.0.2.7"), "192.0.2.7");
        assert_ne!(counted("192.0.2.7"), counted("192.0.2.8"));
    }
}
