//! [`Membership`]: the daemons that a peer is linked to or configured to dial, and what follows from them: how many
//! disks can have a document, and whether any daemon takes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Interest, Kind, LinkId, Role};
use crdt::{ReplicaId, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::{platform, reserved};

use super::Node;
use super::connections::Connections;
use crate::status;
use crate::write_concern::Durability;

pub(super) struct Membership {
    /// How many peers this one is configured to stay connected to.
    configured_peers: usize,
    /// Whether it keeps a link to only one of them, which then stands for all.
    fails_over: bool,
    /// Set once a daemon has linked to this peer. All lanes share it.
    has_met_daemon: Arc<AtomicBool>,
    /// Whether this peer has a disk of its own.
    has_store: bool,
}

impl Membership {
    pub(super) fn new(
        configured_peers: usize,
        fails_over: bool,
        has_met_daemon: Arc<AtomicBool>,
        has_store: bool,
    ) -> Self {
        Membership { configured_peers, fails_over, has_met_daemon, has_store }
    }

    pub(super) fn set_configured_peers(&mut self, count: usize) {
        self.configured_peers = count;
    }

    pub(super) fn mark_daemon_linked(&self) {
        self.has_met_daemon.store(true, Ordering::SeqCst);
    }

    /// Whether other daemons may send missing documents: this peer is linked to one, or configured to be.
    pub(super) fn has_daemons(&self, node: &Node) -> bool {
        self.configured_peers > 0 || daemon_links(node).next().is_some()
    }

    /// Which disks have the `wanted` version of a document, and how many disks there are. `asked` is the id
    /// of the acknowledgement query that was sent for it, if any.
    pub(super) fn durability(
        &self,
        node: &Node,
        connections: &Connections,
        doc: &DocId,
        wanted: &VersionVector,
        asked: Option<u64>,
    ) -> Durability {
        let covers = |version: Option<&VersionVector>| version.is_some_and(|version| version.covers(wanted));
        let daemons: Vec<(LinkId, ReplicaId)> = node
            .links()
            .filter(|(_, peer, _)| peer.role == Role::Daemon)
            .map(|(link, peer, _)| (link, peer.id))
            .collect();
        let own = self.has_store;
        // A peer that this one is configured to stay connected to also counts while it is away.
        let url = |link: &LinkId| connections.wire(*link).and_then(|wire| wire.meter().url());
        let dialed = |link: &LinkId| url(link).is_some();
        let stores = |dialed_here| {
            let these = daemons.iter().filter(move |(link, _)| dialed(link) == dialed_here);
            these.map(|(_, id)| platform::store_of(*id)).collect::<SortedSet<_>>()
        };
        // Both sides may have dialed.
        let came = stores(false).difference(&stores(true)).count();
        // Several configured peers may be members of one fleet, or addresses of one daemon.
        let reached = SortedSet::from_iter(daemons.iter().filter_map(|(link, _)| url(link)));
        let configured =
            self.configured_peers.saturating_sub(reached.len().saturating_sub(stores(true).len()));
        let carries = |link| node.peer_interest(link).is_none_or(|interest| interest.includes(doc));
        let strangers =
            daemons.iter().filter(|(link, _)| !carries(*link)).map(|(_, id)| platform::store_of(*id));
        let strangers = strangers.collect::<SortedSet<_>>().len();
        let own_durable = (own && covers(node.durable(doc))).then_some(node.config().id);
        let own = own.then_some(own_durable.is_some());
        let theirs = daemons.iter().filter(|(link, _)| covers(node.peer_durable(*link, doc)));
        // Two links may lead to the same daemon, and a daemon that restarted may have answered twice.
        let mut counted = SortedSet::new();
        let mut is_new = |id: &ReplicaId| counted.insert(platform::store_of(*id));
        let by = own_durable.into_iter().chain(theirs.map(|(_, id)| *id)).filter(&mut is_new).collect();
        let here = covers(node.version(doc));
        let answers = asked.into_iter().flat_map(|question| node.answers(question));
        let beyond = answers.filter(is_new).collect();
        let disks = (usize::from(own.is_some()) + configured + came).saturating_sub(strangers);
        Durability { here, own, by, disks, beyond }
    }

    /// Whether no daemon carries a document of an app with the same type or, if it is `written` here, accepts edits to it. Only known once all
    /// configured daemons are linked.
    pub(super) fn is_stranded(&self, node: &Node, doc: &DocId, written: bool) -> bool {
        let carried = carried(node, written);
        let all = node.config().role == Role::Client && carried.len() >= self.expected_links();
        let is_refused = || {
            !carried.iter().any(|interest| interest.includes(doc))
                && !daemon_links(node).any(|link| is_undecided(node, link, doc))
        };
        all && (is_refused() || is_incompatible(node, doc) || has_deletion_conflict(node, doc))
    }

    /// Whether any daemon lets an app write a document, if that is known.
    pub(super) fn can_write(&self, node: &Node, doc: &DocId) -> Option<bool> {
        let answers = Vec::from_iter(daemon_links(node).map(|link| node.peer_lets_write(link, doc)));
        if answers.contains(&Some(true)) {
            return Some(true);
        }
        // A daemon that is away, or has yet to decide, may allow more than the others.
        let have_all_answered = answers.len() >= self.expected_links() && !answers.contains(&None);
        have_all_answered.then_some(false)
    }

    /// How many links an app has while all its daemons are reachable.
    fn expected_links(&self) -> usize {
        if self.fails_over { 1 } else { self.configured_peers.max(1) }
    }

    /// The error for a stranded document, which says what the daemons carry instead.
    pub(super) fn stranded(&self, node: &Node, doc: &DocId, written: bool) -> Option<PeerError> {
        let words =
            |written| carried(node, written).into_iter().map(status::describe).collect::<Vec<_>>().join(", ");
        if self.is_stranded(node, doc, false) {
            if has_deletion_conflict(node, doc) {
                return Some(PeerError::DeletionConflict);
            } else if is_incompatible(node, doc) {
                return Some(PeerError::Incompatible);
            }
            return Some(PeerError::NotCarried { carried: words(false) });
        }
        if written && self.is_stranded(node, doc, true) {
            return Some(PeerError::ReadOnly { writable: words(true) });
        }
        // A daemon that refuses a deletion never gets in sync with the tombstone either.
        let is_sent = written || node.kind(doc) == Some(Kind::DELETED);
        is_sent.then(|| refusal(node, doc)).flatten().map(|reason| PeerError::Refused { reason })
    }
}

pub(super) fn daemon_links(node: &Node) -> impl Iterator<Item = LinkId> {
    node.links().filter(|(_, peer, _)| peer.role == Role::Daemon).map(|(link, ..)| link)
}

/// What each linked daemon carries or, for documents `written` here, accepts edits to.
fn carried(node: &Node, written: bool) -> Vec<&Interest> {
    let carries = |link| if written { node.peer_writable(link) } else { node.peer_interest(link) };
    daemon_links(node).filter_map(carries).collect()
}

/// Whether a daemon that decides on request may yet grant a document.
fn is_undecided(node: &Node, link: LinkId, doc: &DocId) -> bool {
    let Some(decided) = node.peer_decided(link) else { return false };
    // The permission for attachments is asked for as soon as it is needed.
    if let Some(parts) = reserved::owner(doc).as_ref().and_then(reserved::prefix_of) {
        return !decided.prefixes.iter().any(|prefix| prefix.starts_with(&parts));
    }
    let asked = &node.config().interest;
    asked.names.contains(doc) && !decided.names.contains(doc) || asked.includes(doc) && !decided.includes(doc)
}

/// Whether there are linked daemons that carry a document, and all of them have it with another type.
fn is_incompatible(node: &Node, doc: &DocId) -> bool {
    holds_for_all_carriers(node, doc, |link| node.is_incompatible(link, doc))
}

/// Whether there are linked daemons that carry a document, and all of them have deleted an unrelated one with its id.
fn has_deletion_conflict(node: &Node, doc: &DocId) -> bool {
    holds_for_all_carriers(node, doc, |link| node.deletion_conflict(link, doc).is_some())
}

fn holds_for_all_carriers(node: &Node, doc: &DocId, holds: impl Fn(LinkId) -> bool) -> bool {
    let carries = |link| node.peer_interest(link).is_some_and(|interest| interest.includes(doc));
    let mut links = node.links().map(|(link, ..)| link).filter(|link| carries(*link)).peekable();
    links.peek().is_some() && links.all(holds)
}

/// Why an app's edits to a document are not accepted, if all linked daemons that could take them have said so.
fn refusal(node: &Node, doc: &DocId) -> Option<String> {
    let takes = |link: &LinkId| node.peer_writable(*link).is_some_and(|taken| taken.includes(doc));
    let said = daemon_links(node).filter(takes).map(|link| node.withholding(link, doc));
    let said = (node.config().role == Role::Client).then(|| said.collect::<Option<Vec<_>>>())??;
    said.first().map(|why| why.reason.clone())
}
