//! [`Decisions`]: permissions that a daemon grants only when a client asks for a document.
//!
//! A client usually learns from the daemon's interest what it may open. That does not work for documents that may only be
//! opened by name, since the daemon must not list them. Such a daemon follows each of the client's interests with a Decided
//! frame. Until that has arrived, a document that is missing from the daemon's interest has not been refused.

use crate::Interest;
use crate::frame::Frame;
use crate::link::Wire;

#[derive(Clone, Debug, Default)]
pub(crate) struct Decisions {
    /// Whether this side decides on request.
    is_deciding: bool,
    /// The names and prefixes that this side cannot decide on for now.
    undecided: Option<Box<Interest>>,
    /// The interest of the peer that is still to be confirmed.
    to_send: Option<Box<Interest>>,
    /// Our interest as the peer has last confirmed it, if it decides on request.
    received: Option<Box<Interest>>,
}

impl Decisions {
    pub(crate) fn start(&mut self) {
        self.is_deciding = true;
    }

    pub(crate) fn set_undecided(&mut self, undecided: Interest) {
        self.undecided = Some(Box::new(undecided));
    }

    /// Announces that this side decides on request. This precedes Hello, so that the peer cannot misread that.
    pub(super) fn stage_start(&self, wire: &mut Wire) {
        if self.is_deciding {
            wire.stage(&Frame::Decided(Interest::default()));
        }
    }

    /// Schedules the confirmation of an interest of the peer. The shell has set the permissions before it passed that on.
    pub(crate) fn confirm(&mut self, theirs: &Interest) {
        if self.is_deciding {
            let mut decided = theirs.clone();
            if let Some(undecided) = &self.undecided {
                decided.names.retain(|name| !undecided.names.contains(name));
                decided.prefixes.retain(|prefix| !undecided.prefixes.contains(prefix));
            }
            self.to_send = Some(Box::new(decided));
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        self.to_send.is_some()
    }

    pub(crate) fn stage(&mut self, wire: &mut Wire) {
        if let Some(interest) = self.to_send.take() {
            wire.stage(&Frame::Decided(*interest));
        }
    }

    pub(crate) fn handle_decided(&mut self, ours: Interest) {
        self.received = Some(Box::new(ours));
    }

    pub(crate) fn received(&self) -> Option<&Interest> {
        self.received.as_deref()
    }

    /// Whether the peer has yet to decide on some of our interest.
    pub(crate) fn are_pending(&self, ours: &Interest) -> bool {
        self.received().is_some_and(|decided| {
            decided != ours
                && !(ours.prefixes.iter().all(|prefix| decided.prefixes.contains(prefix))
                    && ours.names.iter().all(|name| decided.names.contains(name)))
        })
    }
}
