//! Collects a peer's metrics for one scrape, and encodes them in the Prometheus text format.

use std::cmp::Reverse;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::Traffic;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use sync_daemon_engine::metrics::backlog::Lag;
use sync_daemon_engine::status::{PeerStatus, Status};
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::storage::trimming::Trimmed;

use super::Instruments;
use super::webhooks::{self, Figures};

/// The media type of the Prometheus text format, for the response to a scrape.
pub const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// How many daemons that are not configured here get series of their own: those that are furthest behind.
const MAX_OTHER_PEERS: usize = 100;
/// The maximum number of characters in the reason why a peer is down.
const MAX_REASON: usize = 200;
/// The same for a problem of the mesh, which also names two members and an address.
const MAX_PROBLEM: usize = 500;

/// Reads one figure from the traffic of a role.
type Read = fn(&Traffic) -> u64;
type Labels = Vec<(&'static str, String)>;

/// The metrics of a peer. `prefix` selects the documents that `sync_daemon_documents` counts.
pub fn text(
    status: &Status,
    store: &StoreHandle,
    instruments: &Instruments,
    certificate_expiry: Option<u64>,
) -> String {
    let mut scrape = Scrape(Registry::with_prefix("sync_daemon"));
    scrape.daemon(status);
    scrape.documents(status, store.trimmed());
    scrape.machine(store, certificate_expiry);
    scrape.fleet(status);
    scrape.links(status);
    scrape.traffic(status);
    scrape.peers(status);
    scrape.webhooks(&instruments.webhooks().figures());
    instruments.register(&mut scrape.0);
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = prometheus_text::encode(&mut text, &scrape.0);
    text
}

/// The values that a metric has now, in a fixed order.
#[derive(Debug)]
struct Series<M>(MetricType, Vec<(Labels, M)>);

impl<M: EncodeMetric> EncodeMetric for Series<M> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        self.1.iter().try_for_each(|(labels, value)| value.encode(encoder.encode_family(labels)?))
    }

    fn metric_type(&self) -> MetricType {
        self.0
    }
}

fn labels<const N: usize>(pairs: [(&'static str, &str); N]) -> Labels {
    pairs.into_iter().map(|(key, value)| (key, value.to_owned())).collect()
}

fn gauge(value: u64) -> ConstGauge {
    ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX))
}

struct Scrape(Registry);

impl Scrape {
    fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.0.register(name, help, gauge(value));
    }

    fn gauges(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, u64)>) {
        let values = values.into_iter().map(|(labels, value)| (labels, gauge(value)));
        self.0.register(name, help, Series(MetricType::Gauge, values.collect()));
    }

    fn counters(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, u64)>) {
        let values = values.into_iter().map(|(labels, value)| (labels, ConstCounter::new(value)));
        self.0.register(name, help, Series(MetricType::Counter, values.collect()));
    }

    fn daemon(&mut self, status: &Status) {
        let build = Info::new(labels([("version", &status.version)]));
        self.0.register("build", "The version of the program", build);
        self.gauge("uptime_seconds", "Seconds since the daemon started", status.uptime_ms / 1000);
        let help = "1 if the store has failed and does not save edits";
        self.gauge("store_failed", help, status.store.starts_with("failed").into());
        let help = "1 if a task or thread has died and the daemon needs a restart";
        self.gauge("task_failed", help, status.failure.is_some().into());
    }

    fn documents(&mut self, status: &Status, trimmed: Trimmed) {
        for (name, help, value) in [
            ("documents", "Documents that this daemon has; in a fleet, those in use here", status.documents),
            ("documents_in_memory", "Documents in memory", status.in_memory),
            ("documents_memory_bytes", "Approximate memory used by documents", status.memory_bytes),
            ("documents_to_compact", "Documents waiting for compaction", status.compaction.waiting),
            (
                "documents_quarantined",
                "Documents that cannot be read from the store",
                status.quarantined.len(),
            ),
            (
                "authors_held_back",
                "Authors, per document, whose edits are held back because their timestamps are too far ahead of the clock",
                status.early.len(),
            ),
        ] {
            self.gauge(name, help, value as u64);
        }
        let help =
            "Copies of deleted documents that are kept because the deleter had not seen all their edits";
        self.gauge("dropped_copies", help, status.dropped_copies as u64);
        self.gauge("events_not_durable", "Events that are not on this daemon's disk yet", status.undurable);
        for (name, help, value) in [
            ("trimmed_documents", "Times that retention has trimmed a document", trimmed.documents),
            ("trimmed_items", "Deleted characters and Yjs items that retention has erased", trimmed.erased),
            ("trimmed_bytes", "Bytes by which trimming has shrunk stored documents", trimmed.bytes),
        ] {
            self.0.register(name, help, ConstCounter::new(value));
        }
    }

    /// The metrics that only a daemon with a store, or with TLS, has.
    fn machine(&mut self, store: &StoreHandle, certificate_expiry: Option<u64>) {
        let usage = store.embedded().map(|store| store.disk_usage());
        for (name, help, value) in [
            (
                "store_size_bytes",
                "The size of the store's files",
                usage.as_ref().map(|usage| usage.store_bytes),
            ),
            (
                "store_free_bytes",
                "Free space on the file system of the data directory; missing on Windows",
                usage.and_then(|usage| usage.free_bytes),
            ),
            (
                "certificate_expiry_timestamp_seconds",
                "When the daemon's TLS certificate expires",
                certificate_expiry,
            ),
        ] {
            if let Some(value) = value {
                self.gauge(name, help, value);
            }
        }
    }

    /// The metrics that only a daemon with a PostgreSQL store has.
    fn fleet(&mut self, status: &Status) {
        let Some(fleet) = &status.fleet else { return };
        let help = "1 if the database answers queries and takes commits";
        self.gauge("database_up", help, (status.store == "ok").into());
        self.gauge("standby", "1 if another daemon is active in the place of this one", fleet.standby.into());
        let Some(bus) = &fleet.bus else { return };
        self.gauge("bus_up", "1 if the bus is connected", bus.outage.is_none().into());
        self.gauge("bus_channels", "Channels of the bus that this daemon subscribes to", bus.channels);
        for (name, help, received, published) in [
            (
                "bus_messages",
                "Messages received from the bus and published on it",
                bus.messages_in,
                bus.messages_out,
            ),
            (
                "bus_bytes",
                "Bytes of messages received from the bus and published on it",
                bus.bytes_in,
                bus.bytes_out,
            ),
        ] {
            let values = [("in", received), ("out", published)];
            self.counters(name, help, values.map(|(direction, n)| (labels([("direction", direction)]), n)));
        }
        self.0.register(
            "bus_dropped",
            "Messages that could not be published",
            ConstCounter::new(bus.dropped),
        );
    }

    fn links(&mut self, status: &Status) {
        let of = |role: &'static str| status.links.iter().filter(move |link| link.role == role);
        let gateways = status.clients.iter().filter(|(protocol, _)| *protocol != "native");
        let gateways: usize = gateways.map(|(_, count)| count).sum();
        let open = [("daemon", of("daemon").count()), ("client", of("client").count() + gateways)];
        self.gauges(
            "links",
            "Open links",
            open.map(|(role, count)| (labels([("role", role)]), count as u64)),
        );
        let most =
            |role| (labels([("role", role)]), of(role).map(|link| link.behind).max().unwrap_or_default());
        let help = "Events that the linked peer furthest behind does not have yet";
        self.gauges("link_behind_events_max", help, ["daemon", "client"].map(most));
        let help = "Documents that do not sync with a linked daemon, counted once for each link";
        self.gauge("documents_stuck", help, of("daemon").map(|link| link.stuck as u64).sum());
        let help = "Deltas of other daemons that were refused";
        self.0.register("deltas_refused", help, ConstCounter::new(status.refused_deltas));
        let clients =
            status.clients.iter().map(|(protocol, n)| (labels([("protocol", protocol)]), *n as u64));
        self.gauges("clients", "Connected clients", clients);
    }

    fn traffic(&mut self, status: &Status) {
        let roles = [("daemon", &status.link_traffic()), ("client", &status.client_traffic)];
        let both_ways: [(&str, &str, [Read; 2]); 3] = [
            (
                "bytes",
                "Bytes of messages with clients, and all bytes on links to daemons, without TLS",
                [|t| t.bytes_in, |t| t.bytes_out],
            ),
            ("deltas", "Frames that carry a delta", [|t| t.deltas_in, |t| t.deltas_out]),
            ("control_frames", "Frames that carry no delta", [|t| t.control_in, |t| t.control_out]),
        ];
        for (name, help, [read_in, read_out]) in both_ways {
            let values = roles.into_iter().flat_map(|(role, traffic)| {
                [("in", read_in), ("out", read_out)].map(|(direction, read)| {
                    (labels([("role", role), ("direction", direction)]), read(traffic))
                })
            });
            self.counters(name, help, values);
        }
        let inward: [(&str, &str, Read); 2] = [
            ("events_in", "New events received", |t| t.events_in),
            ("duplicates_in", "Deltas received that contained no new events", |t| t.duplicates_in),
        ];
        for (name, help, read) in inward {
            self.counters(name, help, roles.map(|(role, traffic)| (labels([("role", role)]), read(traffic))));
        }
    }

    fn peers(&mut self, status: &Status) {
        let label = |peer: &str| labels([("peer", peer)]);
        let expected = status.expected_peers();
        let configured: SortedMap<&str, _> = expected.iter().map(|peer| (&*peer.url, peer)).collect();
        let down = || configured.values().filter(|peer| !peer.connected);
        self.gauge(
            "peers_disconnected",
            "Configured peers, members and paired devices without a connection",
            down().count() as u64,
        );
        let up = configured.iter().map(|(url, peer)| (label(url), peer.connected.into()));
        self.gauges("peer_up", "1 if a configured peer, a member or a paired device is connected", up);
        let since = configured.iter().map(|(url, peer)| (label(url), peer.since_ms / 1000));
        let help =
            "When a configured peer, a member or a paired device last became connected or disconnected";
        self.gauges("peer_state_change_timestamp_seconds", help, since);
        let reasons = down().map(|peer| {
            let reason = as_label(peer.error.as_deref().unwrap_or("connecting"), MAX_REASON);
            (labels([("peer", &peer.url), ("reason", &reason)]), 1)
        });
        self.gauges("peer_down_info", "Why a configured peer, a member or a paired device is down", reasons);

        let problems = &status.mesh_problems;
        self.gauge(
            "mesh_problems",
            "Reasons why the mesh may not heal when a member fails",
            problems.len() as u64,
        );
        let reasons =
            problems.iter().map(|problem| (labels([("reason", &as_label(problem, MAX_PROBLEM))]), 1));
        self.gauges("mesh_problem_info", "Why the mesh may not heal when a member fails", reasons);

        let lags = lags(status, &expected);
        let events = lags.iter().map(|(peer, lag)| (label(peer), lag.events));
        self.gauges("peer_lag_events", "Events that another daemon has not confirmed", events);
        let seconds = lags.iter().map(|(peer, lag)| (label(peer), ConstGauge::new(lag.ms as f64 / 1000.0)));
        let help = "The age of the oldest event that another daemon has not confirmed";
        self.0.register("peer_lag_seconds", help, Series(MetricType::Gauge, seconds.collect()));
    }

    fn webhooks(&mut self, endpoints: &[(String, Figures)]) {
        let each = |read: fn(&Figures) -> u64| {
            endpoints.iter().map(move |(url, figures)| (labels([("endpoint", url)]), read(figures)))
        };
        let help = "Documents with changes that a webhook has not delivered, as an estimate";
        self.gauges("webhook_backlog_documents", help, each(|figures| figures.backlog));
        let help = "The age of the oldest change that a webhook has not delivered";
        self.gauges("webhook_backlog_age_seconds", help, each(|figures| figures.backlog_age_ms / 1000));
        let help = "Documents whose last delivery has failed";
        self.gauges("webhook_failing_documents", help, each(|figures| figures.failing));
        let deliveries = endpoints.iter().flat_map(|(url, figures)| {
            let results = webhooks::RESULTS.map(|result| labels([("endpoint", url), ("result", result)]));
            results.into_iter().zip(figures.deliveries)
        });
        self.counters("webhook_deliveries", "Attempts to deliver a change to a webhook", deliveries);
    }
}

/// The start of a text from another daemon, without control characters.
fn as_label(text: &str, length: usize) -> String {
    text.chars().filter(|c| !c.is_control()).take(length).collect()
}

/// The lag of the expected peers by their URL, and of other linked daemons by their name. Of daemons with the same name,
/// the one furthest behind counts.
fn lags<'a>(status: &'a Status, expected: &'a [PeerStatus]) -> SortedMap<&'a str, Lag> {
    let expected = Vec::from_iter(expected.iter().filter(|peer| !peer.is_member()));
    let configured: SortedSet<&str> = expected.iter().filter_map(|peer| peer.id.as_deref()).collect();
    let others = status.links.iter().filter(|link| link.role == "daemon" && !configured.contains(&*link.id));
    let mut others: Vec<_> = others.collect();
    others.sort_by_key(|link| Reverse(link.lag_ms));
    others.truncate(MAX_OTHER_PEERS);
    let others = others.iter().rev().map(|link| (&*link.name, Lag { events: link.behind, ms: link.lag_ms }));
    let peers = expected.iter().map(|peer| (&*peer.url, Lag { events: peer.behind, ms: peer.lag_ms }));
    let mut lags = SortedMap::new();
    lags.extend(others.chain(peers)); // a later entry replaces an earlier one
    lags
}
