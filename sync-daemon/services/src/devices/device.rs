//! [`Device`]: one pairing, the hints about where its device is, and which link to it counts.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::Interest;
use serde::de::DeserializeOwned;
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_engine::neighbours::{Neighbour, Neighbours};
use sync_daemon_engine::status::DeviceStatus;
use sync_daemon_store::platform::wall_clock_ms;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::addresses;
use super::hello::{Hello, printable};
use super::key::DeviceId;
use super::record::Record;
use super::request::{REQUEST, Request};
use super::sharing::Sharing;
use crate::auth::{Authenticator, Grant};

const PAIRING_CHANGED: &str = "reconnecting, because the pairing has changed";

/// Two links that begin within this time come from both sides dialing at once.
const SIMULTANEOUS: Duration = Duration::from_secs(3);
/// How many announcements of one id are kept. Anybody can make one, so a new one must not simply replace the last.
const MAX_ANNOUNCEMENTS: usize = 4;
/// How long a linked daemon has to show that it still runs, when another one arrives with its key.
const ALIVE_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct Device {
    state: watch::Sender<State>,
    /// Notified when an attempt to connect has a better chance than the last.
    news: Notify,
    neighbours: Neighbours,
    /// Whether it has asked what this daemon relays, and so is told when the pairings here change.
    follows_pairings: AtomicBool,
    /// Marked when it tells that of its own pairings.
    pairings_changed: watch::Sender<()>,
}

struct State {
    record: Record,
    /// The name and the addresses of each announcement, the latest first.
    announced: VecDeque<(String, Vec<String>)>,
    link: Option<Connection>,
    /// Ends the permissions of all links so far. It is replaced when the record changes, and stays set after unpairing.
    ended: Ended,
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

/// Makes permissions end with those of another subject.
#[derive(Debug)]
struct Alias(Granted);

impl Withdrawable for Alias {
    fn is_withdrawn(&self) -> bool {
        self.0.is_withdrawn()
    }
}

/// The permissions in a record, which end when its device is revoked.
pub(super) fn unless_revoked(record: &Record, authenticator: &Authenticator) -> Result<Granted, String> {
    let revoked = |_| "the device has been revoked".to_owned();
    let granted = authenticator.grant(&record.grant()).map_err(revoked)?;
    // People revoke the short id that they see, possibly on a daemon that does not know the whole one.
    let short_id = record.id.to_string().chars().take(DeviceStatus::SHORT_ID).collect();
    let alias = authenticator.grant(&Grant { sub: Some(short_id), ..record.grant() }).map_err(revoked)?;
    Ok(granted.depending_on(Alias(alias)))
}

impl State {
    fn warning(&self) -> Option<String> {
        let mut warnings = Vec::from_iter(self.warning_about_revocations().map(str::to_owned));
        let one_sided = self.record.one_sided().join(", ");
        if !one_sided.is_empty() {
            warnings.push(format!("it does not take this daemon's edits in {}", printable(&one_sided)));
        }
        (!warnings.is_empty()).then(|| warnings.join("; "))
    }

    fn warning_about_revocations(&self) -> Option<&'static str> {
        (!self.record.may_revoke() && !self.record.takes_revocations()).then_some(
            "it exchanges no revocations with this daemon; pair again, with a ticket of the side that issues them",
        )
    }

    fn unlink(&mut self, reason: String) {
        if self.link.take().is_some() {
            self.since_ms = wall_clock_ms();
            self.record.last_seen_ms = Some(self.since_ms);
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
        let all = [last, &self.announced(), &self.record.typed_addresses, older].concat().into_iter();
        all.filter(|address| seen.insert(address.clone())).collect()
    }
}

impl Device {
    pub(super) fn new(record: Record, neighbours: Neighbours) -> Self {
        let state = State {
            record,
            announced: VecDeque::new(),
            link: None,
            ended: Ended::default(),
            error: None,
            since_ms: wall_clock_ms(),
            runs: [0; 2],
        };
        Device {
            state: watch::Sender::new(state),
            news: Notify::new(),
            neighbours,
            follows_pairings: AtomicBool::new(false),
            pairings_changed: watch::Sender::new(()),
        }
    }

    pub(super) fn id(&self) -> DeviceId {
        self.state.borrow().record.id
    }

    pub(super) fn record(&self) -> Record {
        let state = self.state.borrow();
        let mut record = state.record.clone();
        if state.link.is_some() {
            record.last_seen_ms = Some(wall_clock_ms());
        }
        record
    }

    pub(super) fn may_write(&self) -> bool {
        !self.state.borrow().record.ours.write.is_empty()
    }

    /// See [`Record::mirrored`](Record::mirrored()).
    pub(super) fn mirrored(&self) -> Interest {
        self.state.borrow().record.mirrored()
    }

    pub(super) fn status(&self) -> DeviceStatus {
        let state = self.state.borrow();
        let record = state.record.clone();
        let mut status = DeviceStatus::default();
        status.id = record.id.to_string();
        status.name = record.name;
        status.paired_by = record.paired_by;
        status.paired_ms = record.paired_ms;
        status.warning = state.warning();
        status.misses_revocations = !state.record.takes_revocations();

        status.offered = state.record.offered();
        if let Some(theirs) = &record.theirs {
            status.unaccepted = record.ours.beyond(theirs);
        }
        status.read = record.ours.read;
        status.write = record.ours.write;
        status.mirrored = record.mirrored;

        status.connected = state.link.is_some();
        status.since_ms = state.since_ms;
        status.last_seen_ms = record.last_seen_ms.filter(|_| state.link.is_none());
        status.address = record.addresses.first().cloned();
        status.addresses = state.addresses();
        status.error.clone_from(&state.error);
        status
    }

    /// The permissions of a link. They end when the pairing ends or changes, or the device is revoked.
    pub(super) fn granted(&self, authenticator: &Authenticator) -> Result<Granted, String> {
        let state = self.state.borrow();
        if state.ended.is_withdrawn() {
            return Err("the device was unpaired".to_owned());
        }
        Ok(unless_revoked(&state.record, authenticator)?.depending_on(state.ended.clone()))
    }

    /// Changes the record, and ends the link, whose permissions came from the old one.
    pub(super) fn edit(&self, edit: impl FnOnce(&mut Record)) {
        self.state.send_modify(|state| {
            edit(&mut state.record);
            std::mem::take(&mut state.ended).0.store(true, Ordering::Release);
            state.unlink(PAIRING_CHANGED.to_owned());
        });
        self.news.notify_one();
    }

    /// Follows a handshake in which this daemon has `said` what it shares. If that has changed since, the device has just taken
    /// over the old list, perhaps after the new one. Only another handshake corrects it, so this ends the current link.
    pub(super) fn check_still_shared(&self, said: &Sharing) -> Result<(), String> {
        let has_changed = self.state.send_if_modified(|state| {
            let has_changed = state.record.ours != *said;
            if has_changed {
                state.unlink(PAIRING_CHANGED.to_owned());
            }
            has_changed
        });
        if has_changed {
            self.news.notify_one();
            return Err(PAIRING_CHANGED.to_owned());
        }
        Ok(())
    }

    /// Ends the pairing and its link.
    pub(super) fn end(&self) {
        self.state.send_modify(|state| {
            state.ended.0.store(true, Ordering::Release);
            state.unlink("the device was unpaired".to_owned());
        });
        self.news.notify_one();
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.borrow().ended.is_withdrawn()
    }

    /// Makes a request of the linked device.
    pub(super) async fn ask<T: DeserializeOwned>(&self, request: Request, within: Duration) -> io::Result<T> {
        let neighbour = self.neighbour(within).await?;
        let answer = timeout(within, neighbour.ask(REQUEST, &request)).await?;
        Ok(serde_json::from_value(answer.map_err(io::Error::other)?)?)
    }

    /// The device's latest link. This waits for one that has just begun, as the device introduces itself a moment later.
    pub(super) async fn neighbour(&self, within: Duration) -> io::Result<Neighbour> {
        let id = self.id().to_string();
        let deadline = Instant::now() + within;
        let mut links = self.neighbours.changes();
        let mut states = self.state.subscribe();
        loop {
            let latest = self.neighbours.all().into_iter().rfind(|it| it.device() == Some(id.as_str()));
            if let Some(neighbour) = latest.filter(|it| !it.granted().has_expired()) {
                return Ok(neighbour);
            }
            if !self.is_linked() || Instant::now() >= deadline {
                return Err(io::ErrorKind::NotConnected.into());
            }
            tokio::select! {
                biased;
                () = links.next() => {}
                _ = states.changed() => {}
                () = sleep_until(deadline) => {}
            }
        }
    }

    pub(super) fn mark_following(&self) {
        self.follows_pairings.store(true, Ordering::SeqCst);
    }

    pub(super) fn follows_pairings(&self) -> bool {
        self.follows_pairings.load(Ordering::SeqCst)
    }

    pub(super) fn note_changed_pairings(&self) {
        self.pairings_changed.send_replace(());
    }

    pub(super) fn watch_its_pairings(&self) -> watch::Receiver<()> {
        self.pairings_changed.subscribe()
    }

    /// Fails for a daemon that has this device's key, while another [run](Hello::run) is linked and alive.
    pub(super) async fn check_not_copy(&self, run: u64) -> Result<(), &'static str> {
        let [linked, replaced] = self.state.borrow().runs;
        if !self.is_linked() || run == linked {
            return Ok(());
        }
        // A run that comes back after it was replaced is no restart, even if the linked one is slow to answer.
        let is_back = run != 0 && run == replaced;
        if is_back || self.ask::<()>(Request::Ping, ALIVE_WITHIN).await.is_ok() {
            return Err(
                "another daemon with this device's key is linked; if this data directory is a copy, \
                        run `sync-daemon new-identity` on it",
            );
        }
        Ok(())
    }

    /// Takes over what the device has said about itself. Returns whether the record has changed.
    pub(super) fn update(&self, hello: &Hello, reached_at: Option<String>) -> bool {
        self.state.send_if_modified(|State { record, runs, .. }| {
            if runs[0] != hello.run {
                *runs = [hello.run, runs[0]];
            }
            let old = record.clone();
            record.name = printable(&hello.name);
            if let Some(reached_at) = reached_at {
                record.addresses =
                    addresses::merge([&[reached_at][..], &hello.addresses, &old.addresses].concat());
            }
            // A device that joins has not applied the ticket yet.
            if let Some(sharing) = &hello.sharing
                && hello.secret.is_none()
            {
                record.set_theirs(sharing.clone());
            }
            *record != old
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

    pub(super) async fn until_linked(&self) {
        let _ = self.state.subscribe().wait_for(|state| state.link.is_some()).await;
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
            if state.ended.is_withdrawn() || state.link.is_some_and(wins) {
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
