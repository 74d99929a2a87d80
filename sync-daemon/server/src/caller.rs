//! [`Caller`]: where a request came from, and the log and the counters of refused clients.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use hyper::header::{HeaderMap, HeaderValue};
use sync_daemon_engine::metrics::Metrics;
use sync_daemon_services::auth::Denied;

/// In each period, at most [`LINES_PER_PERIOD`] different refusals are logged for each cause.
const PERIOD: Duration = Duration::from_secs(10);
const LINES_PER_PERIOD: usize = 5;
/// How much of a text that a client can influence is logged, in characters.
const MAX_QUOTED_CHARS: usize = 200;

/// The client of a request or of a WebSocket connection.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    address: SocketAddr,
    /// The `X-Forwarded-For` header. Any client can send one, so it is only a claim.
    forwarded_for: Option<String>,
    log: Arc<RefusalLog>,
    metrics: Metrics,
}

impl Caller {
    pub(crate) fn new(
        address: SocketAddr,
        headers: &HeaderMap,
        log: Arc<RefusalLog>,
        metrics: Metrics,
    ) -> Self {
        // Each proxy appends to the header, so its end is the most reliable part.
        let forwarded_for = headers.get_all("x-forwarded-for").iter().next_back().map(|value| {
            let bytes = value.as_bytes();
            String::from_utf8_lossy(bytes.rchunks(MAX_QUOTED_CHARS).next().unwrap_or_default()).into_owned()
        });
        Caller { address, forwarded_for, log, metrics }
    }

    /// The address of the client, or of the proxy in front of it.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Records that the client's credentials are missing or not valid.
    pub(crate) fn refused_token(&self, denied: &Denied) {
        self.refused(denied.cause(), denied);
    }

    /// Records that the client's credentials are valid, but do not allow what it asked for.
    pub(crate) fn refused_permission(&self, reason: &dyn Display) {
        self.refused("permission", reason);
    }

    pub(crate) fn refused_cluster(&self, reason: &dyn Display) {
        self.refused("cluster", reason);
    }

    /// Records that the client is a daemon whose release is too old. Behind a proxy, only its user tells it from others.
    pub(crate) fn refused_release(&self, user: Option<&str>, reason: &dyn Display) {
        self.refused("release", reason);
        let ip = self.address.ip();
        self.metrics.list_too_old(&user.map_or_else(|| ip.to_string(), |user| format!("{user} at {ip}")));
    }

    pub(crate) fn refused_origin(&self, origin: Option<&HeaderValue>) {
        self.refused("origin", &format_args!("the origin {} is not allowed by --origin", lossy(origin)));
    }

    pub(crate) fn refused_host(&self, host: Option<&HeaderValue>) {
        self.refused("host", &format_args!("the host name {} is not allowed by --host", lossy(host)));
    }

    fn refused(&self, cause: &'static str, reason: &dyn Display) {
        self.metrics.refused(cause);
        let reason: String = reason.to_string().chars().take(MAX_QUOTED_CHARS).collect();
        if self.log.admit(cause, (self.address.ip(), self.forwarded_for.clone(), reason.clone())) {
            let (address, claims_forwarded_for) = (self.address, self.forwarded_for.as_deref());
            tracing::warn!(%address, claims_forwarded_for, cause, reason, "refused a client");
        }
    }
}

fn lossy(value: Option<&HeaderValue>) -> String {
    value.map_or_else(|| "(none)".to_owned(), |value| String::from_utf8_lossy(value.as_bytes()).into_owned())
}

/// Bounds the rate at which a peer logs refusals. It holds the current period of each cause.
#[derive(Debug, Default)]
pub(crate) struct RefusalLog(Mutex<SortedMap<&'static str, Period>>);

/// What distinguishes one refusal from another: the address, the claimed address and the reason.
type Line = (IpAddr, Option<String>, String);

#[derive(Debug, Default)]
struct Period {
    logged: Vec<Line>,
    suppressed: u64,
}

impl RefusalLog {
    fn periods(&self) -> MutexGuard<'_, SortedMap<&'static str, Period>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether to log this refusal. The others are counted, and their number is logged when the period ends.
    fn admit(self: &Arc<Self>, cause: &'static str, line: Line) -> bool {
        let mut periods = self.periods();
        let period = periods.entry(cause).or_insert_with(|| {
            tokio::spawn(Arc::clone(self).end_period(cause));
            Period::default()
        });
        let is_admitted = period.logged.len() < LINES_PER_PERIOD && !period.logged.contains(&line);
        if is_admitted {
            period.logged.push(line);
        } else {
            period.suppressed += 1;
        }
        is_admitted
    }

    async fn end_period(self: Arc<Self>, cause: &'static str) {
        tokio::time::sleep(PERIOD).await;
        if let Some(Period { suppressed: suppressed @ 1.., .. }) = self.periods().remove(cause) {
            tracing::warn!(cause, suppressed, "refused more clients in the last {PERIOD:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn repeated_and_excess_refusals_are_only_counted() {
        let log = Arc::new(RefusalLog::default());
        let admit = |cause, n: u8| log.admit(cause, ([192, 0, 2, n].into(), None, String::new()));
        assert_eq!([1, 1, 2].map(|n| admit("token", n)), [true, false, true]);
        assert_eq!((3..100).filter(|n| admit("token", *n)).count(), LINES_PER_PERIOD - 2);
        assert_eq!(log.periods()["token"].suppressed, 95);
        assert!(admit("origin", 1));
        tokio::time::sleep(2 * PERIOD).await;
        assert!(admit("token", 1));
    }
}
