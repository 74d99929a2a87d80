//! [`Peers`]: the set of daemons that a peer dials, which can change while it runs.

mod connection;
pub(crate) mod saved;

use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt;
use serde::Serialize;
use tokio::sync::watch;

use crate::error::StartError;
use crate::net::dial::Target;
use crate::status::PeerStatus;
use crate::supervisor::Supervisor;
pub(crate) use connection::Connector;
use connection::Order;

/// Why a peer is dialed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Source {
    /// The configuration names it.
    Configured,
    /// It was added at run time.
    Added,
}

/// A peer to dial.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Member {
    /// The address as it was given. Its query may contain an access token.
    pub(crate) address: String,
    pub(crate) target: Target,
    pub(crate) source: Source,
}

impl Member {
    pub(crate) fn parse(address: &str, source: Source) -> Result<Member, StartError> {
        // A fragment means nothing, and only there could a line break hide that would damage the saved list.
        let address = address.split_once('#').map_or(address, |(address, _)| address).trim();
        Ok(Member { address: address.to_owned(), target: Target::parse(address)?, source })
    }
}

/// Parses the peers that a configuration names.
pub(crate) fn configured(addresses: &[String]) -> Result<Vec<Member>, StartError> {
    addresses.iter().map(|address| Member::parse(address, Source::Configured)).collect()
}

/// Joins two lists of peers. Of those with the same target, the first one stays.
pub(crate) fn join(first: Vec<Member>, second: impl IntoIterator<Item = Member>) -> Vec<Member> {
    let mut joined: Vec<Member> = Vec::new();
    for member in first.into_iter().chain(second) {
        if joined.iter().all(|other| other.target != member.target) {
            joined.push(member);
        }
    }
    joined
}

/// The dialed peers, each with a task that keeps a link to it.
#[derive(Debug)]
pub(crate) struct Peers {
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

impl Peers {
    /// Starts to dial these peers.
    pub(crate) fn start(members: Vec<Member>, connector: Connector, supervisor: Supervisor) -> Peers {
        let peers = Peers { connector, supervisor, entries: Mutex::default() };
        let entries = members.into_iter().map(|member| peers.dial(member)).collect();
        Peers { entries: Mutex::new(entries), ..peers }
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        self.entries().iter().map(|entry| entry.member.clone()).collect()
    }

    pub(crate) fn targets(&self) -> Vec<Target> {
        self.entries().iter().map(|entry| entry.member.target.clone()).collect()
    }

    /// The state of the connection to each peer, and why it is dialed.
    pub(crate) fn statuses(&self) -> Vec<(PeerStatus, Source)> {
        self.entries().iter().map(|entry| (entry.status.borrow().clone(), entry.member.source)).collect()
    }

    /// Dials the peers that are new, and closes the links to those that are gone. All other links stay up.
    pub(crate) fn replace(&self, members: Vec<Member>) {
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
    pub(crate) fn renew_links(&self) {
        for entry in self.entries().iter() {
            entry.orders.send_replace(Order::Connect);
        }
    }

    fn dial(&self, member: Member) -> Entry {
        let (report, status) = watch::channel(member.target.status());
        let (orders, receiver) = watch::channel(Order::Connect);
        let task = self.connector.clone().stay_connected(member.target.clone(), report, receiver);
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
