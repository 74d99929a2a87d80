//! [`Event`]: the notifications that a peer sends to its app.

use std::time::Duration;

use crdt::sync::{DocId, LinkId, PeerInfo};
use crdt::{ReplicaId, Span, VersionVector};
use sync_daemon_store::reserved;
use tokio::sync::{broadcast, watch};

/// How many events a receiver may fall behind before it misses some.
const EVENT_BUFFER: usize = 4096;
/// The same for the events about presence alone.
const PRESENCE_BUFFER: usize = 1024;

/// A notification from `Peer::events`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A document was changed, locally or by another peer.
    Changed {
        /// The document.
        doc: DocId,
        /// The ids of the new events.
        novel: Vec<Span>,
        /// The link over which they arrived, or `None` for a local edit.
        from: Option<LinkId>,
    },
    /// A document was deleted, locally or by another peer.
    /// `Documents::take_deleted` returns its last local state.
    Deleted {
        /// The document.
        doc: DocId,
    },
    /// A peer has connected and completed its handshake.
    Connected {
        /// The link.
        link: LinkId,
        /// The peer.
        peer: PeerInfo,
    },
    /// A link was closed.
    Disconnected {
        /// The link.
        link: LinkId,
    },
    /// Connection rejected: a daemon denied access to this peer, its URL is wrong, or its certificate is not
    /// trusted. This peer keeps retrying, but will usually need a new token
    /// (`Peer::set_access_token`).
    #[doc(alias = "Rejected", alias = "Unauthorized")]
    TurnedAway {
        /// The daemon's address.
        peer: String,
        /// The reason.
        reason: String,
    },
    /// The initial sync of a document is complete: this peer has everything that the other peer had when it
    /// connected.
    Synced {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
    },
    /// A delta from a peer was rejected, and the document is unchanged. Other documents are not affected. If
    /// the cause is that this peer was offline for too long, `Documents::rebase` recovers
    /// its edits. Reported once for each link and document, unless the document has synced in between: a daemon
    /// keeps asking another daemon for it.
    ///
    /// It is also reported when a daemon does not accept this peer's edits, because of a quota, their authors or
    /// their timestamps. The edits stay here, and are sent again when the daemon can take them. The refusal of an
    /// attachment names its document. Both sides report it when one has deleted a document, and the other keeps an
    /// unrelated one of that name.
    Refused {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The reason.
        reason: String,
    },
    /// Clock skew: a peer sent edits whose timestamps are more than
    /// `PeerConfig::max_drift` ahead of this machine's clock, so one of the
    /// two clocks is wrong. These edits, and those that depend on them, are held back until the clock catches
    /// up. Reported once for each author and document.
    #[doc(alias = "ClockSkew")]
    Early {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The author of the edits.
        author: ReplicaId,
        /// How far the latest timestamp is ahead of the clock.
        ahead: Duration,
    },
    /// A peer has acknowledged that a version is on its disk.
    Acked {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The version that is durable on that peer.
        version: VersionVector,
    },
    /// A version has reached this peer's own disk.
    Durable {
        /// The document.
        doc: DocId,
        /// The version that is now durable.
        version: VersionVector,
    },
    /// A peer's presence has changed.
    Presence {
        /// The document.
        doc: DocId,
        /// The peer.
        from: ReplicaId,
        /// The new value, or `None` if the peer has left.
        value: Option<Vec<u8>>,
    },
    /// A document's old history and deleted content were dropped from this peer, because their
    /// retention period has ended. Its content and version are unchanged.
    Trimmed {
        /// The document.
        doc: DocId,
        /// How many deleted characters and Yjs items were erased.
        erased: u64,
    },
}

impl Event {
    /// The document that the event is about.
    fn doc_mut(&mut self) -> Option<&mut DocId> {
        match self {
            Event::Changed { doc, .. }
            | Event::Deleted { doc }
            | Event::Synced { doc, .. }
            | Event::Refused { doc, .. }
            | Event::Early { doc, .. }
            | Event::Acked { doc, .. }
            | Event::Durable { doc, .. }
            | Event::Presence { doc, .. }
            | Event::Trimmed { doc, .. } => Some(doc),
            Event::Connected { .. } | Event::Disconnected { .. } | Event::TurnedAway { .. } => None,
        }
    }
}

/// Why a daemon has refused the latest attempt to connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TurnedAway {
    pub(crate) reason: String,
    pub(crate) needs_token: bool,
}

/// The senders of a peer's events. Apps know documents by their [names](DocId::name), and services by their ids.
#[derive(Clone, Debug)]
pub(crate) struct Events {
    by_id: broadcast::Sender<Event>,
    by_name: broadcast::Sender<Event>,
    /// Only [`Event::Presence`], by id, for services that should not wake at each edit.
    presence: broadcast::Sender<Event>,
    /// The latest refusal since the last connection, for handles, which should not wake at each edit either.
    turned_away: watch::Sender<Option<TurnedAway>>,
}

impl Events {
    pub(crate) fn new() -> Self {
        let sender = || broadcast::Sender::new(EVENT_BUFFER);
        let presence = broadcast::Sender::new(PRESENCE_BUFFER);
        Events { by_id: sender(), by_name: sender(), presence, turned_away: watch::Sender::new(None) }
    }

    pub(crate) fn subscribe_by_id(&self) -> broadcast::Receiver<Event> {
        self.by_id.subscribe()
    }

    pub(crate) fn subscribe_by_name(&self) -> broadcast::Receiver<Event> {
        self.by_name.subscribe()
    }

    pub(crate) fn subscribe_to_presence(&self) -> broadcast::Receiver<Event> {
        self.presence.subscribe()
    }

    pub(crate) fn turned_away(&self) -> watch::Receiver<Option<TurnedAway>> {
        self.turned_away.subscribe()
    }

    pub(crate) fn send_turned_away(&self, peer: String, refusal: TurnedAway) {
        let reason = refusal.reason.clone();
        self.turned_away.send_if_modified(|known| known.replace(refusal.clone()) != Some(refusal));
        self.send(Event::TurnedAway { peer, reason });
    }

    /// Forgets the latest refusal, because a daemon has accepted this peer or will be shown another token.
    pub(crate) fn clear_turned_away(&self) {
        self.turned_away.send_if_modified(|known| known.take().is_some());
    }

    /// Sends an event, unless it is about a part of an attachment.
    pub(crate) fn send(&self, mut event: Event) {
        if event.doc_mut().is_some_and(|doc| reserved::is_reserved(doc.as_str())) {
            return;
        }
        if matches!(event, Event::Connected { .. }) {
            self.clear_turned_away();
        }
        // An error only means that there is no subscriber.
        if self.by_name.receiver_count() > 0 {
            let mut named = event.clone();
            if let Some(doc) = named.doc_mut() {
                *doc = doc.name();
            }
            let _ = self.by_name.send(named);
        }
        if matches!(event, Event::Presence { .. }) && self.presence.receiver_count() > 0 {
            let _ = self.presence.send(event.clone());
        }
        let _ = self.by_id.send(event);
    }
}
