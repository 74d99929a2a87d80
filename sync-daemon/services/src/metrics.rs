//! [`Instruments`]: the counters and histograms that a peer's parts update as things happen.
//!
//! Whatever can be read from the peer's state is not kept here, but collected for each scrape (`metrics/scrape.rs`).

pub mod scrape;
pub(crate) mod webhooks;

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use sync_daemon_engine::metrics::Recorder;
use sync_daemon_store::platform;

/// The upper bounds of the histograms' buckets, in seconds.
const BUCKETS: [f64; 16] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];

// These label values are exported as 0 from the start, because Prometheus does not see the first increase of a new series.
const LIMITS: &[&str] = &[
    "admission",
    "auth_calls",
    "connections",
    "connections_per_address",
    "message_memory",
    "message_size",
    "quota_bytes",
    "quota_connections",
    "quota_documents",
    "quota_edits",
    "request_memory",
    "request_size",
    "response_memory",
    "revocations",
];
const CAUSES: &[&str] = &[
    "audience",
    "auth_unavailable",
    "author",
    "backend",
    "bad_claims",
    "bad_signature",
    "cluster",
    "expired",
    "host",
    "issuer",
    "no_token",
    "not_yet_valid",
    "origin",
    "permission",
    "read_only",
    "release",
    "remote",
    "revoked",
];
const IDENTITY_SOURCES: &[&str] = &["auth_url", "jwks"];

/// The counters and histograms of one peer.
#[derive(Debug)]
pub struct Instruments {
    limits: Counters,
    refusals: Counters,
    identity_failures: Counters,
    reloads: Counters,
    reload_failed: Gauge,
    last_backup: Gauge,
    commit: Histogram,
    delivery: Histogram,
    webhooks: webhooks::Webhooks,
}

impl Default for Instruments {
    fn default() -> Self {
        Instruments {
            limits: Counters::new("limit", LIMITS),
            refusals: Counters::new("cause", CAUSES),
            identity_failures: Counters::new("source", IDENTITY_SOURCES),
            reloads: Counters::new("result", &["failed", "ok"]),
            reload_failed: Gauge::default(),
            last_backup: Gauge::default(),
            commit: Histogram::new(BUCKETS),
            delivery: Histogram::new(BUCKETS),
            webhooks: webhooks::Webhooks::default(),
        }
    }
}

/// Counters that differ in one label. Its values are constants, which bounds their number.
#[derive(Debug)]
struct Counters {
    label: &'static str,
    family: Family<[(&'static str, &'static str); 1], Counter>,
}

impl Counters {
    fn new(label: &'static str, values: &[&'static str]) -> Self {
        let counters = Counters { label, family: Family::default() };
        values.iter().for_each(|value| counters.add(value, 0));
        counters
    }

    fn add(&self, value: &'static str, count: u64) {
        self.family.get_or_create(&[(self.label, value)]).inc_by(count);
    }
}

impl Recorder for Instruments {
    fn limit_hit(&self, limit: &'static str) {
        self.limits.add(limit, 1);
    }

    fn refused(&self, cause: &'static str) {
        self.refusals.add(cause, 1);
    }

    fn committed(&self, took: Duration) {
        self.commit.observe(took.as_secs_f64());
    }

    fn delivered(&self, took: Duration) {
        self.delivery.observe(took.as_secs_f64());
    }
}

impl Instruments {
    /// Counts a reload of the configuration.
    pub fn record_reload(&self, ok: bool) {
        self.reloads.add(if ok { "ok" } else { "failed" }, 1);
        self.reload_failed.set((!ok).into());
    }

    /// Counts a failed request to the identity provider: `jwks` or `auth_url`.
    pub(crate) fn identity_failed(&self, source: &'static str) {
        self.identity_failures.add(source, 1);
    }

    /// Records that a backup was sent to its end.
    pub fn backup_completed(&self) {
        self.last_backup.set((platform::wall_clock_ms() / 1000) as i64);
    }

    pub(crate) fn webhooks(&self) -> &webhooks::Webhooks {
        &self.webhooks
    }

    fn register(&self, registry: &mut Registry) {
        for (name, help, counters) in [
            ("limits_hit", "Refusals because of a limit or a quota", &self.limits),
            ("refusals", "Clients refused for lack of a right", &self.refusals),
            ("identity_failures", "Failed requests to the identity provider", &self.identity_failures),
            ("reloads", "Reloads of the configuration", &self.reloads),
        ] {
            registry.register(name, help, counters.family.clone());
        }
        for (name, help, gauge) in [
            ("reload_failed", "1 if the last reload of the configuration failed", &self.reload_failed),
            (
                "last_backup_timestamp_seconds",
                "When the last complete backup was sent; 0 if none was since the start",
                &self.last_backup,
            ),
        ] {
            registry.register(name, help, gauge.clone());
        }
        for (name, help, histogram) in [
            ("commit_duration_seconds", "Time to write and fsync a batch of edits", &self.commit),
            (
                "delivery_duration_seconds",
                "Time until a linked daemon confirms that it has received an edit, sampled",
                &self.delivery,
            ),
        ] {
            registry.register(name, help, histogram.clone());
        }
    }
}
