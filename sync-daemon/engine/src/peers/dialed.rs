//! [`Dialed`]: the tasks that keep a link to each dialed peer.

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedMap;
use futures_util::FutureExt;
use sync_daemon_store::supervisor::Supervisor;
use tokio::sync::{Notify, watch};

use super::connection::{Connector, Order, Orders};
use super::{Member, Rotation, Source};
use crate::net::address::Target;
use crate::status::PeerStatus;

/// The dialed peers, each with a task that keeps a link to it.
#[derive(Debug)]
pub(super) struct Dialed {
    connector: Connector,
    supervisor: Supervisor,
    state: Mutex<State>,
    replaced: Notify,
}

#[derive(Debug, Default)]
struct State {
    members: Vec<Member>,
    /// The URLs of the members that are not dialed at present, because the mesh reaches them.
    resting: Vec<String>,
    /// What the names of the members resolve to.
    addresses: SortedMap<String, Vec<IpAddr>>,
    /// One for each member or, if its name has several addresses, for each of those.
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    target: Target,
    source: Source,
    status: watch::Receiver<PeerStatus>,
    orders: watch::Sender<Orders>,
}

impl Entry {
    fn order(&self, order: Order) {
        self.orders.send_if_modified(|orders| orders.add(order));
    }
}

impl State {
    fn targets_of(&self, member: &Member) -> Vec<Target> {
        if self.resting.contains(&member.target.url()) {
            return Vec::new();
        }
        match self.addresses.get(member.target.name()) {
            Some(all) if all.len() > 1 => {
                all.iter().map(|address| member.target.pinned_to(*address)).collect()
            }
            _ => vec![member.target.clone()],
        }
    }
}

impl Dialed {
    /// Starts to dial these peers.
    pub(super) fn start(members: Vec<Member>, connector: Connector, supervisor: Supervisor) -> Dialed {
        let peers = Dialed { connector, supervisor, state: Mutex::default(), replaced: Notify::new() };
        let entries = members.iter().map(|member| peers.dial(member.target.clone(), member.source)).collect();
        Dialed { state: Mutex::new(State { members, entries, ..State::default() }), ..peers }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn connector(&self) -> &Connector {
        &self.connector
    }

    pub(super) fn members(&self) -> Vec<Member> {
        self.state().members.clone()
    }

    /// The targets whose status passes a test.
    pub(super) fn targets(&self, is_wanted: impl Fn(&PeerStatus) -> bool) -> Vec<Target> {
        let state = self.state();
        let entries = state.entries.iter().filter(|entry| is_wanted(&entry.status.borrow()));
        entries.map(|entry| entry.target.clone()).collect()
    }

    /// The state of the connection to each peer, and why it is dialed.
    pub(super) fn statuses(&self) -> Vec<(PeerStatus, Source)> {
        self.state().entries.iter().map(|entry| (entry.status.borrow().clone(), entry.source)).collect()
    }

    /// Waits until the members have changed, or which of them are this daemon.
    pub(super) async fn changed(&self) {
        self.connector.changed.notified().await;
    }

    /// Waits until the members have been replaced. Like [`changed`](Self::changed), this wakes only one task.
    pub(super) async fn replaced(&self) {
        self.replaced.notified().await;
    }

    /// Stops dialing the members with these URLs, and dials all others.
    pub(super) fn set_resting(&self, urls: Vec<String>) {
        let mut state = self.state();
        if state.resting != urls {
            tracing::info!(peers = ?urls, "the configured peers that are reached through the mesh have changed");
            state.resting = urls;
            self.update(&mut state);
            self.connector.changed.notify_one();
        }
    }

    /// Dials the peers that are new, and closes the links to those that are gone. All other links stay up.
    pub(super) fn replace(&self, members: Vec<Member>) {
        let mut state = self.state();
        state.addresses.retain(|name, _| members.iter().any(|member| member.target.name() == name));
        state.members = members;
        self.update(&mut state);
        self.replaced.notify_one();
        self.connector.changed.notify_one();
    }

    /// Does the same for the daemons behind a name.
    pub(super) fn set_addresses(&self, name: &str, addresses: Vec<IpAddr>) {
        let mut state = self.state();
        if state.addresses.get(name) != Some(&addresses) {
            state.addresses.insert(name.to_owned(), addresses);
            self.update(&mut state);
        }
    }

    fn update(&self, state: &mut State) {
        let mut old = std::mem::take(&mut state.entries);
        for member in &state.members {
            for target in state.targets_of(member) {
                let entry = match old.iter().position(|entry| entry.target == target) {
                    Some(index) => Entry { source: member.source, ..old.remove(index) },
                    None => {
                        tracing::info!(peer = %target.status().url, "added a peer");
                        self.dial(target, member.source)
                    }
                };
                state.entries.push(entry);
            }
        }
        for entry in old {
            tracing::info!(peer = %entry.target.status().url, "removed a peer");
            entry.order(Order::Leave);
        }
    }

    /// Gives an order to the task of every peer.
    pub(super) fn order_all(&self, order: Order) {
        for entry in &self.state().entries {
            entry.order(order);
        }
    }

    /// Ends the pause or the rest of each peer that has no link.
    pub(super) fn redial_unconnected(&self) {
        for entry in self.state().entries.iter().filter(|entry| entry.status.borrow().error.is_some()) {
            entry.order(Order::Reconnect);
        }
    }

    fn dial(&self, target: Target, source: Source) -> Entry {
        let (report, status) = watch::channel(target.status());
        let (orders, receiver) = watch::channel(Orders::FIRST);
        let place = self.connector.rotation.as_ref().map(Rotation::join);
        let task = self.connector.clone().stay_connected(target.clone(), place, report, receiver);
        // The task may end, when its peer is removed, so only a panic counts as its death.
        let supervisor = self.supervisor.clone();
        tokio::spawn(AssertUnwindSafe(task).catch_unwind().map(move |result| {
            if let Err(panic) = result {
                supervisor.record_panic("the dialer of a peer".to_owned(), &*panic);
            }
        }));
        Entry { target, source, status, orders }
    }
}
