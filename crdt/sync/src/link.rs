//! [`Link`]: the state of one connection, made of one part per protocol feature.
//!
//! A link records what must be sent as marks, such as "this document is dirty", and does not queue deltas.
//! Each part keeps its fields private. The methods of `Link` are the steps that span several parts, and may
//! read the documents. Steps that involve other links belong to the modules above this one.

pub(crate) mod acks;
pub(crate) mod anti_entropy;
pub(crate) mod authors;
pub(crate) mod broadcasts;
pub(crate) mod cadence;
pub(crate) mod charges;
mod decisions;
pub(crate) mod doc_index;
pub(crate) mod gossip;
pub(crate) mod handshake;
pub(crate) mod leftovers;
pub(crate) mod parts;
pub(crate) mod peer_doc;
pub(crate) mod peer_docs;
pub(crate) mod presence;
pub(crate) mod queries;
mod receipts;
pub(crate) mod refusal;
pub(crate) mod resume;
mod scheduler;
pub(crate) mod scope;
mod send_queue;
pub(crate) mod summaries;
pub(crate) mod table;
pub(crate) mod tasks;
pub(crate) mod transfer;
pub(crate) mod wildcard;
pub(crate) mod wire;
pub(crate) mod withholding;

use std::sync::Arc;

use crdt_core::{Span, VersionVector};

use crate::docs::Docs;
use crate::frame::Frame;
use crate::link::acks::LinkAcks;
use crate::link::anti_entropy::cursor::FeedCursor;
use crate::link::anti_entropy::differences::Differences;
use crate::link::anti_entropy::digest::DigestExchange;
use crate::link::anti_entropy::pauses::Pauses;
use crate::link::anti_entropy::range_exchange::RangeExchange;
use crate::link::anti_entropy::sketch_exchange::SketchExchange;
use crate::link::anti_entropy::survey::Survey;
use crate::link::authors::LinkAuthors;
use crate::link::broadcasts::{Broadcast, LinkBroadcasts};
use crate::link::cadence::Cadence;
use crate::link::decisions::Decisions;
use crate::link::gossip::announce::Announcements;
use crate::link::gossip::race::Race;
use crate::link::gossip::requests::Requests;
use crate::link::gossip::standby::Standby;
use crate::link::gossip::tree::LinkTree;
use crate::link::handshake::Handshake;
use crate::link::leftovers::Leftovers;
use crate::link::peer_docs::PeerDocs;
use crate::link::presence::LinkPresence;
use crate::link::queries::LinkQueries;
use crate::link::refusal::Retries;
use crate::link::scope::Scope;
use crate::link::send_queue::SendQueue;
use crate::link::summaries::Summaries;
use crate::link::transfer::Transfers;
use crate::link::withholding::LinkWithholding;
use crate::{Config, DocId, Document, Gate, Interest, Kind, LinkId, Millis, Role};

pub(crate) use handshake::Capabilities;
pub(crate) use peer_docs::Reported;
pub(crate) use table::Links;
pub(crate) use wire::Wire;

/// The reason why a link must be closed.
pub(crate) type Fault = String;

/// The state of one connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    // The connection and the peer.
    id: u64,
    pub(crate) handshake: Handshake,
    pub(crate) cadence: Cadence,
    pub(crate) scope: Scope,
    pub(crate) decisions: Decisions,
    gate: Option<Arc<dyn Gate>>,
    pub(crate) authors: LinkAuthors,
    pub(crate) withholding: LinkWithholding,
    retries: Retries,
    pub(crate) wire: Wire,
    pub(crate) docs: PeerDocs,

    // Sending deltas.
    pub(crate) queue: SendQueue,
    pub(crate) transfers: Transfers,

    // Gossip.
    pub(crate) tree: LinkTree,
    pub(crate) announcements: Announcements,
    pub(crate) requests: Requests,
    pub(crate) race: Race,
    standby: Standby,
    pub(crate) summaries: Summaries,

    // Anti-entropy.
    pub(crate) digests: DigestExchange,
    pub(crate) pauses: Pauses,
    pub(crate) cursor: FeedCursor,
    sketch: SketchExchange,
    ranges: RangeExchange,
    pub(crate) differences: Differences,
    pub(crate) survey: Survey,
    pub(crate) leftovers: Leftovers,

    // Acknowledgements.
    pub(crate) acks: LinkAcks,
    pub(crate) queries: LinkQueries,

    // Ephemeral data.
    pub(crate) presence: LinkPresence,
    pub(crate) broadcasts: LinkBroadcasts,
}

impl Link {
    fn new(id: LinkId, dialed: bool) -> Self {
        Link { id: id.0, handshake: Handshake::new(dialed), ..Link::default() }
    }

    pub(crate) fn id(&self) -> LinkId {
        LinkId(self.id)
    }

    /// When the earliest timer of any part expires.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.announcements.deadline(),
            self.digests.deadline(),
            self.pauses.deadline(),
            self.differences.deadline(),
            self.requests.deadline(),
            self.retries.deadline(),
            self.race.deadline(),
            self.presence.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Runs the timers that need nothing from the node.
    pub(crate) fn handle_timeout(&mut self, now: Millis, config: &Config) {
        self.announcements.handle_timeout(now, self.is_between_daemons(config));
        self.differences.handle_timeout(now, self.requests.awaited(), self.answers_due(now, config));
        self.presence.handle_timeout(now);
        // A digest would overtake whatever waits to be sent, and so differ from the peer's.
        let is_busy = self.is_exchanging_backlog(now) || !self.queue.is_idle() || !self.transfers.is_idle();
        // A shorter pause may only be the wait for the peer's answer.
        let pause = config.have_interval.max(2 * self.handshake.round_trip());
        if self.pauses.handle_timeout(now, is_busy, pause) {
            self.digests.queue();
        }
    }

    /// A time by which the peer has normally answered what is announced at `now`.
    fn answers_due(&self, now: Millis, config: &Config) -> Millis {
        config.after_announcements(now).saturating_add(4 * self.handshake.round_trip())
    }

    /// Whether the differences of an earlier round of anti-entropy are still being exchanged.
    pub(crate) fn is_exchanging_backlog(&self, now: Millis) -> bool {
        // A browser sees no pings, so during a long upload it needs our digests as signs of life.
        let is_receiving = self.handshake.is_daemon() && self.is_receiving_backlog(now);
        self.differences.has_backlog() || self.queue.has_backlog() || is_receiving
    }

    /// The index of a document in our dictionary. A new entry is defined on the wire first.
    pub(crate) fn doc_index(&mut self, doc: &DocId, kind: Kind) -> Result<u64, Fault> {
        debug_assert!(self.scope.may_read(doc), "the peer must not learn of this document");
        self.wire.doc_index(doc, kind)
    }

    /// Whether both sides are daemons.
    pub(crate) fn is_between_daemons(&self, config: &Config) -> bool {
        config.role == Role::Daemon && self.handshake.is_daemon()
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

    /// The kind under which to name a document: ours, or else the one that the peer gave it.
    pub(crate) fn kind_of<D: Document>(&self, doc: &DocId, docs: &Docs<D>) -> Option<Kind> {
        docs.kind(doc).or_else(|| self.docs.kind(doc))
    }

    /// Whether the current transfer is of a document that goes first.
    fn has_urgent_transfer(&self) -> bool {
        self.transfers.outgoing().is_some_and(|transfer| self.queue.priority().includes(transfer.doc()))
    }

    /// Whether presence and broadcasts must let a delta or fragment go first.
    fn is_content_due(&self) -> bool {
        self.queue.is_content_due(self.transfers.is_sending())
    }

    pub(crate) fn stage_broadcast<D: Document>(&mut self, docs: &Docs<D>) -> Result<(), Fault> {
        let Some((Broadcast { doc, author, number, data }, hops)) = self.broadcasts.next() else {
            return Ok(());
        };
        let kind = self.kind_of(&doc, docs).unwrap_or(Kind::DOC);
        let (doc, author) = (self.doc_index(&doc, kind)?, self.wire.replica_index(author)?);
        let frame = Frame::Broadcast { doc, author, number, hops, data: data.to_vec() };
        self.queue.record_ephemeral(self.wire.stage(&frame));
        Ok(())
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

    /// Shifts all times so that `now` is 0 and forgets the counters, for the model checker.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis, never: Millis) {
        self.handshake.normalize();
        self.wire.normalize();
        self.queue.normalize();
        self.transfers.normalize(now);
        self.announcements.normalize(now);
        self.requests.normalize(now);
        self.race = Race::default();
        self.digests.normalize(now, never);
        // The checker turns off the periodic rounds, so that they cannot make up for a fault of gossip. These could too.
        self.pauses = Pauses::default();
        self.differences.normalize(now);
        self.presence.normalize(now);
    }
}
