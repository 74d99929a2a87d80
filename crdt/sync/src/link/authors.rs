//! [`LinkAuthors`]: the subjects (users) that the events and presence on a link come from.

use std::sync::Arc;

/// What a link knows about subjects.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkAuthors {
    /// The subject that the peer was authenticated as.
    subject: Option<Arc<str>>,
    /// The subject of the next Presence frame from a daemon.
    next_holder: Option<Arc<str>>,
}

impl LinkAuthors {
    pub(crate) fn subject(&self) -> Option<&Arc<str>> {
        self.subject.as_ref()
    }

    pub(crate) fn handle_holder(&mut self, subject: String) {
        self.next_holder = Some(subject.into());
    }

    pub(crate) fn identify(&mut self, subject: Arc<str>) {
        self.subject = Some(subject);
    }

    /// Takes the subject that was named for the Presence frame that is being handled.
    pub(crate) fn take_holder(&mut self) -> Option<Arc<str>> {
        self.next_holder.take()
    }
}
