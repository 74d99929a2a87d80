//! [`Withholding`]: a daemon tells a peer that it does not accept some of its edits for now, and why.
//!
//! The message is a Refused frame whose reason has one of two prefixes, so that older peers report it too.
//! Nothing takes it back. It holds until the daemon has everything that the peer had when it was told.

use std::collections::{BTreeMap, VecDeque};

use crdt_core::{ReplicaId, VersionVector};

use crate::frame::{Frame, MAX_LABEL};
use crate::link::Fault;
use crate::node::Node;
use crate::{DocId, Document, LinkId, Millis, Output, Role};

/// How many messages wait for one link, or for the shell.
const MAX_WAITING: usize = 4096;
/// The start of the reason in a Refused frame, if the edits are withheld because of their timestamps or otherwise.
const CLOCK_SKEW: &str = "clock skew: ";
const WITHHELD: &str = "withheld: ";

/// Why a daemon does not accept the edits of a peer. See [`Node::withholding`].
///
/// ```
/// let why = crdt::sync::Withholding::foreign_author(crdt::ReplicaId::from_u128(7));
/// assert!(!why.is_clock_skew && why.reason.ends_with("belongs to someone else"));
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Withholding {
    /// Whether the cause is that their timestamps are ahead of the daemon's clock.
    pub is_clock_skew: bool,
    /// The reason, in words.
    pub reason: String,
}

impl Withholding {
    /// The edits include some under an id that their sender may not use.
    pub fn foreign_author(replica: ReplicaId) -> Self {
        let reason = format!("some are under the id {replica}, which belongs to someone else");
        Withholding { is_clock_skew: false, reason }
    }

    pub(crate) fn clock_skew(ahead: Millis) -> Self {
        let seconds = ahead.div_ceil(1_000);
        let reason =
            format!("their timestamps are {seconds} seconds ahead of its clock, so they are held back");
        Withholding { is_clock_skew: true, reason }
    }
}

/// A Refused frame, with as much of the reason as fits.
pub(crate) fn refused_frame(name: DocId, mut reason: String) -> Frame {
    while reason.len() > MAX_LABEL {
        reason.pop();
    }
    Frame::Refused { name, reason }
}

/// What is withheld on one link, in either direction.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkWithholding {
    to_send: BTreeMap<DocId, Withholding>,
    /// What the peer has said, with our version at that time.
    received: BTreeMap<DocId, (Withholding, VersionVector)>,
}

impl LinkWithholding {
    pub(crate) fn has_work(&self) -> bool {
        !self.to_send.is_empty()
    }
}

/// The messages that the shell has not taken yet.
pub(crate) type Unreported = VecDeque<(LinkId, DocId, Withholding)>;

impl<D: Document> Node<D> {
    /// Why the daemon on a link does not accept this node's edits to a document, for as long as that lasts.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, LinkId, Node, Role}};
    /// # let node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "app", Role::Client), 1);
    /// if let Some(why) = node.withholding(LinkId(1), &"notes/a".parse()?) {
    ///     eprintln!("not saved: {}", why.reason);
    /// }
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn withholding(&self, link: LinkId, doc: &DocId) -> Option<&Withholding> {
        let (why, version) = self.links.get(&link)?.withholding.received.get(doc)?;
        let theirs = self.links.get(&link)?.docs.get(doc).map(|state| (state.reported(), state.durable()));
        // The state of a document is only dropped when the peer has all of it.
        theirs.filter(|(has, durable)| !has.covers(version) && !durable.covers(version)).map(|_| why)
    }

    /// The next time that a daemon has begun to withhold this node's edits, because of their authors or their
    /// timestamps. Unlike after [`Output::Refused`], it keeps asking for them.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "app", Role::Client), 1);
    /// while let Some((_link, doc, why)) = node.poll_withholding() {
    ///     eprintln!("{doc}: {}", why.reason);
    /// }
    /// ```
    pub fn poll_withholding(&mut self) -> Option<(LinkId, DocId, Withholding)> {
        self.withheld.pop_front()
    }

    /// Tells the peer on a link that its edits are withheld.
    pub(crate) fn tell_withheld(&mut self, id: LinkId, doc: &DocId, why: Withholding) {
        let link = self.links.get_mut(&id).filter(|_| self.config.role == Role::Daemon);
        if let Some(link) = link.filter(|link| link.withholding.to_send.len() < MAX_WAITING) {
            link.withholding.to_send.insert(doc.clone(), why);
        }
    }

    pub(crate) fn stage_withheld(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some((name, why)) = link.withholding.to_send.pop_first() else { return Ok(()) };
        let prefix = if why.is_clock_skew { CLOCK_SKEW } else { WITHHELD };
        link.wire.stage(&refused_frame(name, format!("{prefix}{}", why.reason)));
        Ok(())
    }

    /// Records and reports that a daemon does not take this node's edits to a document.
    pub(crate) fn handle_refused(&mut self, id: LinkId, doc: DocId, reason: &str) {
        let (is_new, version) = (self.withholding(id, &doc).is_none(), self.version(&doc).cloned());
        let link = self.links.get_mut(&id).filter(|link| link.handshake.is_daemon());
        let Some((link, version)) = link.zip(version) else { return };
        let withheld = reason.strip_prefix(CLOCK_SKEW).or_else(|| reason.strip_prefix(WITHHELD));
        let why = Withholding {
            is_clock_skew: reason.starts_with(CLOCK_SKEW),
            reason: format!("the daemon does not accept the edits: {}", withheld.unwrap_or(reason)),
        };
        link.withholding.received.insert(doc.clone(), (why.clone(), version));
        if withheld.is_none() {
            self.outputs.push_back(Output::Refused { link: id, doc, reason: why.reason });
        } else if is_new && self.withheld.len() < MAX_WAITING {
            self.withheld.push_back((id, doc, why));
        }
    }
}
