//! [`Meter`]: what is measured on one connection, and who is at its other end.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crdt::sync::{PeerInfo, Role, Traffic};
use tokio::time::Instant;

use super::clients::Protocol;
use crate::metrics::Metrics;

/// The least time between two timed edits on a link. Each costs a packet for the answer.
const TIME_EVERY: Duration = Duration::from_secs(5);

/// The measurements of one connection. They are its own, so connections never wait for each other to count.
#[derive(Debug, Default)]
pub struct Meter {
    /// For an accepted connection.
    protocol: OnceLock<Protocol>,
    /// For a dialed connection: the configured peer.
    url: OnceLock<String>,
    /// For a link to a paired device: its id.
    device: OnceLock<String>,
    /// Set for a link over a stream that an app or a pairing has opened.
    stream: OnceLock<()>,
    subject: OnceLock<Arc<str>>,
    /// The name of an app that speaks the native protocol.
    app: OnceLock<String>,
    /// Why a dialed connection has ended.
    end: OnceLock<String>,
    incoming: Flow,
    outgoing: Flow,
    probes: Mutex<Probes>,
}

/// The messages in one direction.
#[derive(Debug, Default)]
struct Flow {
    bytes: AtomicU64,
    deltas: AtomicU64,
    others: AtomicU64,
}

impl Flow {
    fn add(&self, bytes: usize, is_delta: bool) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
        if is_delta { &self.deltas } else { &self.others }.fetch_add(1, Relaxed);
    }
}

/// Numbered WebSocket pings. The answer to one shows that the peer has read everything that was sent before it.
#[derive(Debug, Default)]
struct Probes {
    sent: u64,
    answered: u64,
    /// The unanswered probe that follows a timed edit, and when that edit was made.
    timed: Option<(u64, Instant, Metrics)>,
    last_timed: Option<Instant>,
}

impl Meter {
    pub(super) fn set_protocol(&self, protocol: Protocol) {
        let _ = self.protocol.set(protocol);
    }

    /// Records that the connection was dialed for the configured peer with this URL.
    pub(crate) fn set_url(&self, url: String) {
        let _ = self.url.set(url);
    }

    pub(crate) fn url(&self) -> Option<&str> {
        self.url.get().map(String::as_str)
    }

    pub(crate) fn mark_stream(&self) {
        let _ = self.stream.set(());
    }

    pub(crate) fn is_stream(&self) -> bool {
        self.stream.get().is_some()
    }

    pub(crate) fn set_device(&self, id: String) {
        let _ = self.device.set(id);
    }

    pub(crate) fn device(&self) -> Option<&str> {
        self.device.get().map(String::as_str)
    }

    /// The URL of a configured peer, or the id of a paired device. The daemon misses both kinds when they are away.
    pub(crate) fn expected_as(&self) -> Option<&str> {
        self.url().or(self.device())
    }

    /// Records why the connection ends. The first reason is the cause, and later ones follow from it.
    pub(crate) fn set_end(&self, reason: &str) {
        if self.url().is_some() && !reason.is_empty() {
            self.end.get_or_init(|| reason.to_owned());
        }
    }

    /// Why a dialed connection has ended, for the log and the status.
    pub(crate) fn end(&self) -> String {
        let reason = self.end.get().map(|reason| format!(": {reason}"));
        format!("the connection was closed{}", reason.unwrap_or_default())
    }

    /// Records the user that a token names. If a client shows several tokens, the first subject stays.
    pub fn set_subject(&self, subject: Option<&Arc<str>>) {
        if let Some(subject) = subject {
            self.subject.get_or_init(|| Arc::clone(subject));
        }
    }

    pub(super) fn subject(&self) -> Option<&str> {
        self.subject.get().map(|subject| &**subject)
    }

    /// Records how a peer has introduced itself in the native protocol.
    pub(crate) fn identify(&self, peer: &PeerInfo) {
        if peer.role == Role::Client {
            self.app.get_or_init(|| peer.name.clone());
        }
    }

    pub(super) fn app(&self) -> Option<&str> {
        self.app.get().map(String::as_str)
    }

    /// Counts a message from a client.
    pub(crate) fn received(&self, message: &[u8]) {
        if let Some(protocol) = self.protocol.get() {
            self.incoming.add(message.len(), protocol.is_delta(protocol.without_name(message)));
        }
    }

    /// Counts a message to a client, which is sent with a prefix or suffix of `extra` bytes.
    pub(crate) fn sent(&self, extra: usize, message: &[u8]) {
        if let Some(protocol) = self.protocol.get() {
            self.outgoing.add(extra + message.len(), protocol.is_delta(message));
        }
    }

    pub(super) fn traffic(&self) -> Traffic {
        Traffic {
            bytes_in: self.incoming.bytes.load(Relaxed),
            deltas_in: self.incoming.deltas.load(Relaxed),
            control_in: self.incoming.others.load(Relaxed),
            bytes_out: self.outgoing.bytes.load(Relaxed),
            deltas_out: self.outgoing.deltas.load(Relaxed),
            control_out: self.outgoing.others.load(Relaxed),
            ..Traffic::default()
        }
    }

    fn probes(&self) -> MutexGuard<'_, Probes> {
        self.probes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number for a probe whose answer ends the delivery of an edit; `None` if another was timed lately.
    pub(crate) fn next_timed_probe(&self, edited: Instant, metrics: &Metrics) -> Option<u64> {
        let mut probes = self.probes();
        if probes.timed.is_some() || probes.last_timed.is_some_and(|last| edited < last + TIME_EVERY) {
            return None;
        }
        probes.sent += 1;
        probes.timed = Some((probes.sent, edited, metrics.clone()));
        probes.last_timed = Some(edited);
        Some(probes.sent)
    }

    /// Returns the number for a new probe that times no edit.
    pub(crate) fn next_probe(&self) -> u64 {
        let mut probes = self.probes();
        probes.sent += 1;
        probes.sent
    }

    /// Handles the answer to a probe. It answers earlier ones too, since a peer may answer only its latest ping.
    pub(super) fn record_answer(&self, number: u64) {
        let mut probes = self.probes();
        if number > probes.sent {
            return;
        }
        probes.answered = probes.answered.max(number);
        if let Some((_, edited, metrics)) = probes.timed.take_if(|(probe, ..)| *probe <= number) {
            metrics.delivered(edited.elapsed());
        }
    }

    pub(crate) fn awaits_answer(&self) -> bool {
        let probes = self.probes();
        probes.answered < probes.sent
    }

    pub(crate) fn is_answered(&self, probe: u64) -> bool {
        self.probes().answered >= probe
    }
}
