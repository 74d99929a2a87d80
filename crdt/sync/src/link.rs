//! [`Link`]: the state of one connection, made of one part per protocol feature.
//!
//! A link records what must be sent as marks, such as "this document is dirty", and does not queue deltas.
//! Each part keeps its fields private. This file has only the operations that span several parts.

pub(super) mod doc_index;
pub(super) mod handshake;
pub(super) mod peer_doc;
pub(super) mod peer_docs;
pub(super) mod resume;
mod scheduler;
pub(super) mod scope;
pub(super) mod send_queue;
pub(super) mod table;
pub(super) mod transfer;
pub(super) mod wire;

use std::sync::Arc;

use crdt_core::{ReplicaId, Span, VersionVector};

use crate::ack_query::LinkQueries;
use crate::acks::LinkAcks;
use crate::anti_entropy::change_feed::FeedCursor;
use crate::anti_entropy::differences::Differences;
use crate::anti_entropy::digest::DigestExchange;
use crate::anti_entropy::range_exchange::RangeExchange;
use crate::anti_entropy::sketch_exchange::SketchExchange;
use crate::authors::LinkAuthors;
use crate::broadcast::LinkBroadcasts;
use crate::gossip::announce::Announcements;
use crate::gossip::link_tree::LinkTree;
use crate::gossip::requests::Requests;
use crate::link::handshake::{Capabilities, Handshake};
use crate::link::peer_docs::PeerDocs;
use crate::link::scope::Scope;
use crate::link::send_queue::SendQueue;
use crate::link::transfer::Transfers;
use crate::link::wire::Wire;
use crate::presence::LinkPresence;
use crate::summaries::Summaries;
use crate::withholding::LinkWithholding;
use crate::{DocId, Gate, Interest, Kind, Millis};

/// The reason why a link must be closed.
pub(crate) type Fault = String;

/// The state of one connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    // The connection and the peer.
    pub(super) handshake: Handshake,
    pub(super) scope: Scope,
    pub(super) gate: Option<Arc<dyn Gate>>,
    pub(super) authors: LinkAuthors,
    pub(super) withholding: LinkWithholding,
    pub(super) wire: Wire,
    pub(super) docs: PeerDocs,

    // Sending deltas.
    pub(super) queue: SendQueue,
    pub(super) transfers: Transfers,

    // Gossip.
    pub(super) tree: LinkTree,
    pub(super) announcements: Announcements,
    pub(super) requests: Requests,
    pub(super) summaries: Summaries,

    // Anti-entropy.
    pub(super) digests: DigestExchange,
    pub(super) cursor: FeedCursor,
    pub(super) sketch: SketchExchange,
    pub(super) ranges: RangeExchange,
    pub(super) differences: Differences,

    // Acknowledgements.
    pub(super) acks: LinkAcks,
    pub(super) queries: LinkQueries,

    // Ephemeral data.
    pub(super) presence: LinkPresence,
    pub(super) broadcasts: LinkBroadcasts,
}

impl Link {
    /// When the earliest timer of any part expires.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.announcements.deadline(),
            self.digests.deadline(),
            self.differences.deadline(),
            self.requests.deadline(),
            self.presence.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// The index of a document in our dictionary. A new entry is defined on the wire first.
    pub(crate) fn doc_index(&mut self, doc: &DocId, kind: Kind) -> Result<u64, Fault> {
        debug_assert!(self.scope.may_read(doc), "the peer must not learn of this document");
        self.wire.doc_index(doc, kind)
    }

    /// Frees a large dictionary after a sync, because most of it will not be needed again soon.
    pub(crate) fn shrink_dictionary(&mut self) {
        if self.handshake.supports(Capabilities::DICTIONARY_RESET) {
            self.wire.shrink_dictionary();
        }
    }

    /// See [`PeerDocs::was_in_sync`].
    pub(crate) fn was_in_sync(&self, ours: &Interest, doc: &DocId) -> bool {
        self.docs.was_in_sync(ours, &self.scope, doc)
    }

    /// See [`PeerDocs::infer_version`].
    pub(crate) fn infer_version(
        &mut self,
        ours: &Interest,
        doc: &DocId,
        version: &VersionVector,
        new_spans: &[Span],
    ) -> bool {
        self.docs.infer_version(ours, &self.scope, doc, version, new_spans)
    }

    /// Asks the peer to push an author's events again.
    pub(crate) fn graft(&mut self, author: ReplicaId) {
        if self.tree.graft(author) {
            // The peer will send what it withheld, so it must first learn what has arrived by other paths.
            self.announcements.flush_delayed();
        }
    }

    /// Whether presence and broadcasts must let a delta or fragment go first.
    pub(crate) fn is_content_due(&self) -> bool {
        self.queue.is_content_due(self.transfers.is_sending())
    }

    /// Whether the documents announced so far have mostly been exchanged, so that anti-entropy may announce
    /// more.
    pub(crate) fn has_room_for_differences(&self) -> bool {
        !self.queue.has_evicted() && self.differences.has_room(self.requests.awaited())
    }

    /// Whether any part has unfinished work for a document.
    pub(crate) fn is_busy_with(&self, doc: &DocId) -> bool {
        self.announcements.contains(doc)
            || self.acks.contains(doc)
            || self.queue.contains(doc)
            || self.requests.contains(doc)
            || self.summaries.contains(doc)
            || self.transfers.contains(doc)
    }

    /// Whether no part has unfinished work for any document.
    pub(crate) fn is_idle(&self) -> bool {
        self.announcements.is_idle()
            && !self.acks.has_ack()
            && self.queue.is_idle()
            && self.requests.is_idle()
            && self.summaries.is_idle()
            && self.transfers.is_idle()
    }
}
