//! [`Standby`]: bounds the memory of a link that stands by while another brings a first sync.
//!
//! Its peer has no deltas to send, so its announcements run far ahead, and each awaited document would take memory. The link
//! ignores those that are too far ahead. Without a reply the peer announces fewer, and the next digest finds what was missed.

use crdt_core::VersionVector;

use crate::link::Link;
use crate::{DocId, Interest};

/// How many documents a link may await that another link is to bring.
const MAX_AWAITED: usize = 256;
/// A link that awaits more documents than this is bringing a backlog, and not a few new edits.
const FEW_AWAITED: usize = 8;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standby {
    has_ignored: bool,
}

impl Link {
    /// Returns whether to ignore a Have.
    pub(crate) fn ignore_if_far_ahead(
        &mut self,
        doc: &DocId,
        theirs: &VersionVector,
        ours: &Interest,
    ) -> bool {
        let is_ignored =
            self.requests.awaited() >= MAX_AWAITED && self.is_unknown(doc, ours) && self.is_lazy_for(theirs);
        self.standby.has_ignored |= is_ignored;
        is_ignored
    }

    /// Whether the documents that arrive on this link are those of a backlog.
    pub(crate) fn awaits_many(&self) -> bool {
        self.requests.awaited() > FEW_AWAITED
    }

    /// Whether to leave a document of another link's backlog to the next digest. The peer has probably announced it in vain. It
    /// would then not answer our own Have, and the state that waits for that answer would stay.
    pub(crate) fn leaves_to_digest(&self, doc: &DocId, ours: &Interest) -> bool {
        self.standby.has_ignored && self.is_unknown(doc, ours) && !self.queue.priority().includes(doc)
    }

    /// Whether nothing is known or assumed about the peer's version of a document.
    fn is_unknown(&self, doc: &DocId, ours: &Interest) -> bool {
        !self.docs.contains(doc) && !self.was_in_sync(ours, doc)
    }
}
