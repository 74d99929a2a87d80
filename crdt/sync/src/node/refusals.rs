//! What a node does with a delta that its document has refused.

use crdt_core::codec::DecodeError;
use crdt_core::{ApplyError, Delta};

use crate::node::Node;
use crate::{DocId, Document, LinkId, Millis, Role};

impl<D: Document> Node<D> {
    /// How many deltas of other daemons this daemon has refused, other than for their type or format. Daemons that work
    /// correctly never cause that.
    pub fn refused_deltas(&self) -> u64 {
        self.refused_deltas
    }

    /// Handles a well-formed delta that the document does not accept.
    pub(super) fn refuse_delta(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: &Delta,
        error: &ApplyError,
    ) {
        let Some(link) = self.links.get_mut(&id) else { return };
        match error {
            // The peer is behind our horizon, and needs a snapshot to learn that and to rebase.
            ApplyError::Late => link.send_snapshot(doc),
            ApplyError::OtherType { .. } => link.docs.entry(doc).mark_incompatible(),
            _ => {}
        }
        // No other delta would have another type, or an older format.
        let is_hopeless =
            matches!(error, ApplyError::OtherType { .. } | ApplyError::Invalid(DecodeError::Version { .. }));
        if !is_hopeless {
            self.refuse_for_now(now, id, doc, error);
        }

        let Some(link) = self.links.get_mut(&id) else { return };
        if link.docs.is_refused(doc) {
            link.docs.charge(doc, |state| state.record_refused(delta));
        } else {
            link.refuse_for_good(doc, error, self.config.role, &mut self.outputs);
        }
    }

    /// Pauses a document on a link between two daemons. On other links this has no effect, because a client gets another
    /// chance whenever it reconnects.
    pub(super) fn refuse_for_now(&mut self, now: Millis, id: LinkId, doc: &DocId, error: &ApplyError) {
        if D::IS_CLIENT_ONLY || self.config.role != Role::Daemon {
            return;
        }
        let Some(link) = self.links.get_mut(&id).filter(|link| link.handshake.is_daemon()) else { return };
        // A delta that had been waiting may fail during the pause, which is no new failure.
        if link.docs.is_refused(doc) {
            return;
        }
        self.refused_deltas += 1;
        link.pause(now, doc, error.to_string(), &mut self.outputs);
    }

    /// Accepts a document again from the daemons whose events have all arrived by now.
    pub(super) fn end_refusals(&mut self, doc: &DocId) {
        if D::IS_CLIENT_ONLY {
            return;
        }
        let refusing = self.links.daemons().filter(|(_, link)| link.docs.has_refused());
        for id in Vec::from_iter(refusing.map(|(id, _)| id)) {
            if let Some(link) = self.links.get_mut(&id) {
                link.end_refusal_if_arrived(doc, self.docs.version(doc));
            }
        }
    }
}
