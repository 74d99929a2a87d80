//! [`Device`]: one pairing, the hints about where its device is, and which link to it counts.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crdt::sorted::SortedSet;
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_engine::status::DeviceStatus;
use sync_daemon_store::platform::wall_clock_ms;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::addresses;
use super::hello::{Hello, printable};
use super::key::DeviceId;
use super::saved::Record;
use crate::auth::Authenticator;

/// Two links that begin within this time come from both sides dialing at once.
const SIMULTANEOUS: Duration = Duration::from_secs(3);
/// How many announcements of one id are kept. Anybody can make one, so a new one must not simply replace the last.
const MAX_ANNOUNCEMENTS: usize = 4;

pub(super) struct Device {
    state: watch::Sender<State>,
    has_ended: Ended,
    /// Notified when an attempt to connect has a better chance than the last.
    news: Notify,
}

struct State {
    record: Record,
    /// The name and the addresses of each announcement, the latest first.
    announced: VecDeque<(String, Vec<String>)>,
    link: Option<Connection>,
    error: Option<String>,
    since_ms: u64,
    /// The [run](Hello::run) that the device has named last, and the one before.
    runs: [u64; 2],
}

/// The connection under a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Connection {
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    pub(super) began: Instant,
    /// Whether the device with the lower id has dialed it. Both sides choose such a link over a simultaneous one.
    pub(super) is_preferred: bool,
}

#[derive(Clone, Debug, Default)]
struct Ended(Arc<AtomicBool>);

impl Withdrawable for Ended {
    fn is_withdrawn(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl State {
    fn unlink(&mut self, reason: String) {
        if self.link.take().is_some() {
            self.since_ms = wall_clock_ms();
        }
        self.error = Some(reason);
    }

    fn announced(&self) -> Vec<String> {
        addresses::merge(self.announced.iter().flat_map(|(_, addresses)| addresses.clone()))
    }

    /// The address that worked last goes first. Announcements cannot push out the remembered addresses.
    fn addresses(&self) -> Vec<String> {
        let (last, older) = self.record.addresses.split_at(self.record.addresses.len().min(1));
        let mut seen = SortedSet::new();
        let all = [last, &self.announced(), older].concat().into_iter();
        all.filter(|address| seen.insert(address.clone())).collect()
    }
}

impl Device {
    pub(super) fn new(record: Record) -> Self {
        let state = State {
            record,
            announced: VecDeque::new(),
            link: None,
            error: None,
            since_ms: wall_clock_ms(),
            runs: [0; 2],
        };
        Device { state: watch::Sender::new(state), has_ended: Ended::default(), news: Notify::new() }
    }

    pub(super) fn id(&self) -> DeviceId {
        self.state.borrow().record.id
    }

    pub(super) fn record(&self) -> Record {
        self.state.borrow().record.clone()
    }

    pub(super) fn status(&self) -> DeviceStatus {
        let (state, mut status) = (self.state.borrow(), DeviceStatus::default());
        let Record { id, name, read, write, mirrored, .. } = state.record.clone();
        status.mirrored = mirrored;
        (status.id, status.name, status.read, status.write) = (id.to_string(), name, read, write);
        (status.connected, status.since_ms) = (state.link.is_some(), state.since_ms);
        (status.addresses, status.error) = (state.addresses(), state.error.clone());
        status
    }

    /// The permissions of a link, which end with the pairing.
    pub(super) fn granted(&self, authenticator: &Authenticator) -> Result<Granted, String> {
        let granted = authenticator.grant(&self.record().grant());
        let granted = granted.map_err(|_| "the device has been revoked".to_owned())?;
        Ok(granted.depending_on(self.has_ended.clone()))
    }

    /// Ends the pairing and its link.
    pub(super) fn end(&self) {
        self.has_ended.0.store(true, Ordering::Release);
        self.state.send_modify(|state| state.unlink("the device was unpaired".to_owned()));
        self.news.notify_one();
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.is_withdrawn()
    }

    /// Whether a run is back although another has replaced it and is linked. A restarted daemon never does that.
    pub(super) fn is_copy(&self, run: u64) -> bool {
        let state = self.state.borrow();
        state.link.is_some() && run != 0 && state.runs[1] == run
    }

    /// Takes over what the device has said about itself. Returns whether the record has changed.
    pub(super) fn update(&self, hello: &Hello, reached_at: String) -> bool {
        self.state.send_if_modified(|State { record, runs, .. }| {
            if runs[0] != hello.run {
                *runs = [hello.run, runs[0]];
            }
            let addresses = [&[reached_at][..], &hello.addresses, &record.addresses].concat();
            let new = Record {
                name: printable(&hello.name),
                addresses: addresses::merge(addresses),
                ..record.clone()
            };
            std::mem::replace(record, new) != *record
        })
    }

    /// Replaces the addresses of an announcement. There are none once it has been withdrawn.
    pub(super) fn announce(&self, name: &str, addresses: Vec<String>) {
        let is_news = self.state.send_if_modified(|State { announced, .. }| {
            let position = announced.iter().position(|(other, _)| other == name);
            let old = position.and_then(|position| announced.remove(position)).unwrap_or_default().1;
            let is_news = addresses.iter().any(|address| !old.contains(address));
            if !addresses.is_empty() {
                announced.push_front((name.to_owned(), addresses));
                announced.truncate(MAX_ANNOUNCEMENTS);
            }
            is_news
        });
        if is_news {
            self.news.notify_one();
        }
    }

    /// Reacts to new addresses of this machine. A link from an address that it has lost would hang until it timed out.
    pub(super) fn follow_interfaces(&self, lost: &SortedSet<IpAddr>) {
        self.state.send_modify(|state| {
            if state.link.is_some_and(|link| lost.contains(&link.local.ip())) {
                state.unlink("this machine's address has changed".to_owned());
            }
        });
        self.news.notify_one();
    }

    /// The addresses that are worth dialing now. With a link, those are only announcements that the device has moved.
    pub(super) fn addresses_to_dial(&self) -> Vec<String> {
        let state = self.state.borrow();
        let Some(link) = state.link else { return state.addresses() };
        let is_linked =
            |address: &String| address.parse().is_ok_and(|it: SocketAddr| it.ip() == link.remote.ip());
        Some(state.announced()).filter(|announced| !announced.iter().any(is_linked)).unwrap_or_default()
    }

    pub(super) async fn news(&self) {
        self.news.notified().await;
    }

    pub(super) fn is_linked(&self) -> bool {
        self.state.borrow().link.is_some()
    }

    pub(super) async fn until_unlinked(&self) {
        // This holds the sender, so the channel cannot close.
        let _ = self.state.subscribe().wait_for(|state| state.link.is_none()).await;
    }

    /// Records why an attempt has failed, unless there is a link anyway. Returns whether that is news.
    pub(super) fn fail(&self, reason: String) -> bool {
        self.state.send_if_modified(|state| {
            let is_news = state.link.is_none() && state.error.as_ref() != Some(&reason);
            if is_news {
                state.error = Some(reason);
            }
            is_news
        })
    }

    /// Makes a link the current one, unless a simultaneous one wins. The future runs it until it ends or is replaced.
    ///
    /// A device dials only if it has no link or doubts it, so a new link replaces the old one.
    pub(super) fn hold(
        self: Arc<Self>,
        link: Connection,
        running: impl Future<Output = String>,
    ) -> Option<impl Future<Output = ()>> {
        let is_adopted = self.state.send_if_modified(|state| {
            let wins = |old: Connection| {
                old.is_preferred && !link.is_preferred && old.began.elapsed() < SIMULTANEOUS
            };
            if self.has_ended() || state.link.is_some_and(wins) {
                return false;
            }
            if state.link.replace(link).is_none() {
                state.since_ms = wall_clock_ms();
            }
            state.error = None;
            true
        });
        is_adopted.then_some(async move {
            let mut changes = self.state.subscribe();
            let replaced = async { drop(changes.wait_for(|state| state.link != Some(link)).await) };
            let reason = tokio::select! {
                biased;
                () = replaced => return,
                reason = running => printable(&reason),
            };
            self.state.send_modify(|state| {
                if state.link == Some(link) {
                    state.unlink(format!("the link has ended: {reason}"));
                }
            });
        })
    }
}
