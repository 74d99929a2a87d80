//! [`Watch`]: how closely a quiet link is watched, and whether its peer owes an answer.
//!
//! Pinging every link of a mesh would cost each member five times what one link costs. It is enough that the watched
//! links connect all members: whenever a member or a part of the mesh is cut off, one of them falls silent. That changes
//! the table of members, which makes the other members [suspect](Wire::suspect) their quiet links too.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::Wire;

/// The part that a link plays in noticing a silent failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Duty {
    /// It is pinged at the usual interval, as is every link outside a mesh.
    #[default]
    Usual,
    /// It leads to a seed, or else to the next member on the first ring.
    Watched,
    /// It is pinged every few minutes. Any edit is followed by a probe, which must be answered as on other links.
    Spare,
}

/// A moment, and how many bytes had been read by then. It stops counting when more are read.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at: Instant,
    read: u64,
}

#[derive(Debug, Default)]
pub(super) struct Watch {
    duty: Duty,
    /// The first ping since the peer was last heard.
    pinged: Option<Mark>,
    suspected: Option<Mark>,
    /// Whether the peer has proved not to watch the link: this side has had to ping it, and it has not pinged since.
    is_checked: bool,
    /// Whether the link has been silent for longer than a watched one ever is.
    is_dormant: bool,
}

impl Wire {
    fn watch(&self) -> MutexGuard<'_, Watch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn mark(&self) -> Mark {
        Mark { at: Instant::now(), read: self.bytes_in() }
    }

    /// A mark, if the peer has been silent since.
    fn still(&self, mark: Option<Mark>) -> Option<Mark> {
        mark.filter(|mark| mark.read == self.bytes_in())
    }

    pub(crate) fn set_duty(&self, duty: Duty) {
        self.watch().duty = duty;
    }

    /// An operator who sets the keepalive knows how long the line may be quiet, so that holds for every link.
    pub(crate) fn duty(&self) -> Duty {
        if self.keepalive().is_some() { Duty::Usual } else { self.watch().duty }
    }

    pub(super) fn record_ping(&self) {
        let mut watch = self.watch();
        watch.pinged = self.still(watch.pinged).or_else(|| Some(self.mark()));
    }

    /// For how long the peer has been silent after a ping; `None` if it owes no answer.
    pub(crate) fn unanswered_for(&self) -> Option<Duration> {
        let pinged = self.watch().pinged;
        self.still(pinged).map(|mark| mark.at.elapsed())
    }

    /// Records that the peer watches the link, so that its pings will be missed.
    pub(crate) fn expect_life(&self) {
        self.watch().is_checked = false;
    }

    pub(crate) fn expects_life(&self) -> bool {
        !self.watch().is_checked
    }

    /// Pings a spare link. The ping has a number, because an empty one would tell the peer that this side watches the link.
    pub(crate) fn check_life(&self) {
        self.watch().is_checked = true;
        self.ping_with_number();
    }

    /// Has a quiet link checked soon, and ended without the usual patience if it does not answer.
    pub(crate) fn suspect(&self) {
        let mut watch = self.watch();
        watch.suspected = Some(self.mark());
        let is_dormant = watch.is_dormant;
        drop(watch);
        if is_dormant {
            self.probe(self.meter.next_probe());
        }
    }

    pub(crate) fn is_suspected(&self) -> bool {
        let suspected = self.watch().suspected;
        self.still(suspected).is_some()
    }

    pub(crate) fn set_dormant(&self, is_dormant: bool) {
        self.watch().is_dormant = is_dormant;
    }

    /// Whether a proxy or a router may take the link for unused.
    pub(crate) fn is_dormant(&self) -> bool {
        self.watch().is_dormant
    }
}
