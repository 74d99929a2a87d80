//! [`Dialed`]: the tasks that keep a link to each dialed peer.

use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt;
use sync_daemon_store::supervisor::Supervisor;
use tokio::sync::watch;

use super::connection::{Connector, Order};
use super::{Member, Rotation, Source};
use crate::net::address::Target;
use crate::status::PeerStatus;

/// The dialed peers, each with a task that keeps a link to it.
#[derive(Debug)]
pub(super) struct Dialed {
    connector: Connector,
    supervisor: Supervisor,
    entries: Mutex<Vec<Entry>>,
}

#[derive(Debug)]
struct Entry {
    member: Member,
    status: watch::Receiver<PeerStatus>,
    orders: watch::Sender<Order>,
}

impl Dialed {
    /// Starts to dial these peers.
    pub(super) fn start(members: Vec<Member>, connector: Connector, supervisor: Supervisor) -> Dialed {
        let peers = Dialed { connector, supervisor, entries: Mutex::default() };
        let entries = members.into_iter().map(|member| peers.dial(member)).collect();
        Dialed { entries: Mutex::new(entries), ..peers }
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn members(&self) -> Vec<Member> {
        self.entries().iter().map(|entry| entry.member.clone()).collect()
    }

    pub(super) fn targets(&self) -> Vec<Target> {
        self.entries().iter().map(|entry| entry.member.target.clone()).collect()
    }

    /// The state of the connection to each peer, and why it is dialed.
    pub(super) fn statuses(&self) -> Vec<(PeerStatus, Source)> {
        self.entries().iter().map(|entry| (entry.status.borrow().clone(), entry.member.source)).collect()
    }

    /// Dials the peers that are new, and closes the links to those that are gone. All other links stay up.
    pub(super) fn replace(&self, members: Vec<Member>) {
        let mut entries = self.entries();
        let mut old = std::mem::take(&mut *entries);
        for member in members {
            entries.push(match old.iter().position(|entry| entry.member.target == member.target) {
                Some(index) => Entry { member, ..old.remove(index) },
                None => {
                    tracing::info!(peer = %member.target.status().url, "added a peer");
                    self.dial(member)
                }
            });
        }
        for entry in old {
            tracing::info!(peer = %entry.member.target.status().url, "removed a peer");
            entry.orders.send_replace(Order::Leave);
        }
    }

    /// Connects to every peer again, with the current access token. Each old link stays until then.
    pub(super) fn renew_links(&self) {
        for entry in self.entries().iter() {
            entry.orders.send_replace(Order::Connect);
        }
    }

    /// Ends the pause of each peer whose last attempt has failed.
    pub(super) fn redial_unconnected(&self) {
        for entry in self.entries().iter().filter(|entry| entry.status.borrow().error.is_some()) {
            entry.orders.send_replace(Order::Connect);
        }
    }

    fn dial(&self, member: Member) -> Entry {
        let (report, status) = watch::channel(member.target.status());
        let (orders, receiver) = watch::channel(Order::Connect);
        let place = self.connector.rotation.as_ref().map(Rotation::join);
        let task = self.connector.clone().stay_connected(member.target.clone(), place, report, receiver);
        // The task may end, when its peer is removed, so only a panic counts as its death.
        let supervisor = self.supervisor.clone();
        tokio::spawn(AssertUnwindSafe(task).catch_unwind().map(move |result| {
            if let Err(panic) = result {
                supervisor.record_panic("the dialer of a peer".to_owned(), &*panic);
            }
        }));
        Entry { member, status, orders }
    }
}
