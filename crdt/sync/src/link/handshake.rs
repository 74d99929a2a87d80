//! The handshake: each side starts with a Hello frame that says who it is, what it wants and what it
//! supports. Either side may change its interest later.

use crdt_core::ReplicaId;

use crate::docs::Docs;
use crate::frame::{Frame, Hello};
use crate::index::NAMED_AT_ONCE;
use crate::link::{Fault, Link};
use crate::{Config, DocId, Document, Interest, Millis, PROTOCOL, PeerInfo, Role};

/// A longer wait for the first digest, in ms, was the fault of a stall, and not of the line.
const MAX_ROUND_TRIP: Millis = 10_000;

/// The oldest release with which this one is tested, and which a refused peer is told to upgrade to.
const OLDEST_RELEASE: &str = "0.6.0";

/// The features that a peer supports, as the bits of its Hello.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Capabilities(u64);

impl Capabilities {
    /// The features that every peer must have; `docs/internals/formats.md` in the repository names them. Release 0.6.0
    /// uses each only if its bit is set, so the Hello still offers them all.
    const BASELINE: Self = Self(2 | 4 | 8 | 16 | 32 | 64 | 128 | 256 | 512 | 4096);
    /// Anti-entropy by sketches.
    pub(crate) const SKETCHES: Self = Self(1);
    /// Deltas that [attribute](crate::authors) their events, and the Holder frame. Only daemons want these.
    pub(crate) const AUTHORS: Self = Self(1024);
    /// Deltas with [runs of list elements](crate::Document::with_runs).
    pub(crate) const RUNS: Self = Self(2048);
    /// A whole document as a compact delta, from a daemon.
    const COMPACT: Self = Self(8192);

    /// The capabilities of this program.
    fn ours<D: Document>(has_sketch: bool, takes_compact: bool, role: Role) -> Self {
        let authors = if role == Role::Daemon { Self::AUTHORS.0 } else { 0 };
        let runs = if D::HAS_RUNS { Self::RUNS.0 } else { 0 };
        let compact = if D::READS_COMPACT && takes_compact { Self::COMPACT.0 } else { 0 };
        Self(Self::BASELINE.0 | authors | runs | compact | if has_sketch { Self::SKETCHES.0 } else { 0 })
    }

    fn contains(self, features: Self) -> bool {
        self.0 & features.0 == features.0
    }
}

/// The progress and the result of the handshake on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Handshake {
    /// Whether this side opened the connection.
    dialed: bool,
    hello_sent_at: Option<Millis>,
    /// The time from our Hello to the peer's first digest, which answers it.
    round_trip: Option<Millis>,
    peer: Option<PeerInfo>,
    capabilities: Capabilities,
}

impl Handshake {
    pub(super) fn new(dialed: bool) -> Self {
        Handshake { dialed, ..Self::default() }
    }

    /// Records the peer's Hello. Use `Links::set_peer`, which also indexes the link.
    pub(super) fn complete(&mut self, peer: PeerInfo, capabilities: Capabilities) {
        (self.peer, self.capabilities) = (Some(peer), capabilities);
    }

    /// Whether our Hello is still to be sent.
    pub(crate) fn has_work(&self) -> bool {
        self.hello_sent_at.is_none()
    }

    pub(crate) fn record_digest(&mut self, now: Millis) {
        let waited = now.saturating_sub(self.hello_sent_at.unwrap_or(now));
        self.round_trip.get_or_insert(waited.min(MAX_ROUND_TRIP));
    }

    /// The round trip of the line before it had any load; 0 until it is known.
    pub(crate) fn round_trip(&self) -> Millis {
        self.round_trip.unwrap_or(0)
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        self.hello_sent_at = self.hello_sent_at.and(Some(0));
        self.round_trip = Some(0);
    }

    pub(crate) fn is_dialed(&self) -> bool {
        self.dialed
    }

    /// The peer, once its Hello has arrived.
    pub(crate) fn peer(&self) -> Option<&PeerInfo> {
        self.peer.as_ref()
    }

    pub(crate) fn peer_id(&self) -> Option<ReplicaId> {
        self.peer.as_ref().map(|peer| peer.id)
    }

    pub(crate) fn is_daemon(&self) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.role == Role::Daemon)
    }

    pub(crate) fn is_client(&self) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.role == Role::Client)
    }

    /// Whether the peer may speak for a replica. Daemons relay for anyone; a client speaks only for itself.
    pub(crate) fn may_speak_for(&self, replica: ReplicaId) -> bool {
        !self.is_client() || self.peer_id() == Some(replica)
    }

    /// Whether this side starts an exchange that only one side should start: the lower id does.
    pub(crate) fn is_initiator(&self, our_id: ReplicaId) -> bool {
        self.peer_id().is_some_and(|peer| our_id < peer)
    }

    pub(crate) fn supports(&self, feature: Capabilities) -> bool {
        self.capabilities.contains(feature)
    }

    /// Checks that the handshake comes first, and only once.
    pub(crate) fn check_order(&self, frame: &Frame) -> Result<(), Fault> {
        let is_opening = matches!(frame, Frame::Hello(_) | Frame::LongInterest(_));
        if self.peer.is_some() == is_opening && !matches!(frame, Frame::Decided(_)) {
            return Err("a connection must start with exactly one Hello frame".into());
        }
        Ok(())
    }

    /// Whether the peer reads compact deltas.
    pub(crate) fn reads_compact(&self) -> bool {
        self.supports(Capabilities::COMPACT)
    }

    /// Whether the peer is a daemon that takes the attributions of events and presence.
    pub(crate) fn wants_authors(&self) -> bool {
        self.is_daemon() && self.supports(Capabilities::AUTHORS)
    }
}

impl Link {
    pub(crate) fn stage_hello<D: Document>(
        &mut self,
        now: Millis,
        config: &Config,
        has_sketch: bool,
        takes_compact: bool,
    ) {
        self.handshake.hello_sent_at = Some(now);
        self.decisions.stage_start(&mut self.wire);
        self.wire.stage(&Frame::Hello(Hello {
            oldest: PROTOCOL,
            newest: PROTOCOL,
            id: config.id,
            name: printable(&config.name),
            address: printable(&config.address),
            role: config.role,
            interest: self.scope.restrict(&config.interest),
            required: 0,
            optional: Capabilities::ours::<D>(has_sketch, takes_compact, config.role).0,
        }));
    }

    /// Checks the peer's Hello. Returns the peer, its capabilities, and the part of its interest that applies.
    pub(crate) fn admit_hello(
        &mut self,
        hello: Hello,
        our_id: ReplicaId,
    ) -> Result<(PeerInfo, Capabilities, Interest), Fault> {
        check_hello(&hello, our_id)?;
        let capabilities = Capabilities(hello.optional);
        let asked = self.scope.admit(hello.role, hello.interest)?;
        self.decisions.confirm(&asked);
        let theirs = self.scope.grant(&asked);
        if hello.role == Role::Daemon {
            self.broadcasts.enable();
        }
        let peer = PeerInfo { id: hello.id, name: hello.name, address: hello.address, role: hello.role };
        Ok((peer, capabilities, theirs))
    }

    /// Announces the documents that this client has written and only the peer wants. No digest covers them.
    pub(crate) fn announce_write_only_docs<D: Document>(&mut self, docs: &Docs<D>, config: &Config) {
        let ours = &config.interest;
        if config.role == Role::Client && *ours != Interest::everything() {
            for doc in docs.within(self.scope.interest()).into_keys().filter(|doc| !ours.includes(doc)) {
                self.announcements.push(doc);
            }
        }
    }

    /// Follows up on a change of the peer's interest, and announces the documents that it did not want `before`.
    pub(crate) fn handle_their_interest<D: Document>(
        &mut self,
        before: &Interest,
        docs: &Docs<D>,
        config: &Config,
    ) {
        let theirs = self.scope.interest();
        self.docs.handle_interest_change(&config.interest.meet(before), &config.interest.meet(theirs));
        self.pauses.handle_interest_change();
        self.leftovers.resume_search();
        self.digests.queue();
        // A daemon leaves all but the first few to anti-entropy. A client cannot, because it may have
        // documents that only the peer wants, which no digest covers.
        let limit = if config.role == Role::Daemon { NAMED_AT_ONCE } else { usize::MAX };
        for (doc, _) in docs.each_within(&theirs.beyond(before)).take(limit) {
            self.queue.push_backlog(doc);
            // A client that had the document before cannot tell from silence that nothing has changed.
            if self.handshake.is_client() && !before.includes(doc) {
                self.announce_again(doc);
            } else {
                self.announcements.push(doc);
            }
        }
    }

    /// Tells the peer that our interest has changed from `before` to `ours`, and announces the `wanted` documents.
    pub(crate) fn handle_our_interest<'a>(
        &mut self,
        before: &Interest,
        ours: &Interest,
        wanted: impl Iterator<Item = &'a DocId>,
    ) {
        self.scope.queue_interest();
        self.survey.handle_interest_change();
        self.pauses.handle_interest_change();
        let theirs = self.scope.interest();
        self.docs.handle_interest_change(&before.meet(theirs), &ours.meet(theirs));
        for doc in wanted {
            if self.docs.get(doc).is_none_or(|state| !state.is_have_sent()) {
                self.announcements.push(doc);
            }
        }
    }
}

#[cfg(test)]
impl Hello {
    /// The greeting of a peer that wants everything, and has no optional feature.
    pub(crate) fn of(id: ReplicaId, role: Role) -> Self {
        let (interest, optional) = (Interest::everything(), Capabilities::BASELINE.0);
        let [name, address] = [(); 2].map(|()| String::new());
        Hello { oldest: 1, newest: 1, id, name, address, role, interest, required: 0, optional }
    }
}

fn check_hello(hello: &Hello, our_id: ReplicaId) -> Result<(), Fault> {
    let Hello { oldest, newest, .. } = *hello;
    if oldest > PROTOCOL || newest < PROTOCOL {
        Err(format!(
            "the peer speaks protocol versions {oldest} to {newest}, but this node speaks {PROTOCOL}"
        ))
    } else if hello.required != 0 {
        Err("the peer requires features that this node does not support".into())
    } else if !Capabilities(hello.optional).contains(Capabilities::BASELINE) {
        // Both ends show this text, so it names the peer by its role. It must fit into the 120 bytes of a close frame.
        let peer = if hello.role == Role::Daemon { "daemon" } else { "app" };
        Err(format!(
            "the {peer} is too old to sync: it needs release {OLDEST_RELEASE} or later, and keeps its edits"
        ))
    } else if hello.id == our_id {
        Err("the node is connected to itself".into())
    } else if hello.name.chars().chain(hello.address.chars()).any(char::is_control) {
        Err("the peer's name or address contains control characters".into())
    } else {
        Ok(())
    }
}

/// Makes a name or address fit for a Hello. Peers close the link if it contains control characters.
fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c }).take(256).collect()
}
