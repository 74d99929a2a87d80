//! Refusing the edits of a peer, and telling it why.
//!
//! [`Withholding`]: a daemon tells a peer that it does not accept some of its edits for now, and why.
//!
//! The message is a Refused frame. Nothing takes it back: it holds until the daemon has everything that the peer had
//! when it was told.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Delta, ReplicaId, VersionVector};

use crate::docs::Docs;
use crate::frame::Frame;
use crate::frame::refused::{Cause, RefusedFrame};
use crate::gate::{LARGE_VALUE, MAX_FREEING_DELTA};
use crate::io::Outputs;
use crate::link::refusal::Refusal;
use crate::link::{Link, Wire};
use crate::{DocId, Document, Gate, Kind, LinkId, Millis, Output, Role};

/// This many refusals are staged at once on one link. Later ones wait in a bounded table, because the client may
/// never read the frames.
const MAX_TOLD: usize = 256;
/// How many messages wait for one link, or for the shell.
const MAX_WAITING: usize = 4096;

/// Why a daemon does not accept the edits of a peer. See [`Node::withholding`](crate::Node::withholding).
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

/// What to do with a delta that a gate has been asked about.
pub(crate) enum Verdict {
    Pass,
    Drop,
    /// Load the document, and request the delta again. Only the document can tell whether it frees room.
    Load,
}

/// What is withheld on one link, in either direction.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkWithholding {
    to_send: SortedMap<DocId, Withholding>,
    /// What the peer has said, with our version at that time.
    received: SortedMap<DocId, (Withholding, VersionVector)>,
    /// The documents whose last delta has got [`Verdict::Load`].
    postponed: SortedSet<DocId>,
}

impl LinkWithholding {
    pub(crate) fn has_work(&self) -> bool {
        !self.to_send.is_empty()
    }

    /// Forgets what the peer has said, because it has turned out to have all of our events.
    pub(super) fn clear_received(&mut self) {
        self.received.clear();
    }

    /// Tells the peer that its edits are withheld. Only a daemon does that.
    pub(crate) fn tell(&mut self, doc: &DocId, why: Withholding, our_role: Role) {
        if our_role == Role::Daemon && self.to_send.len() < MAX_WAITING {
            self.to_send.insert(doc.clone(), why);
        }
    }

    pub(crate) fn stage(&mut self, wire: &mut Wire) {
        if let Some((name, why)) = self.to_send.pop_first() {
            let cause = if why.is_clock_skew { Cause::ClockSkew } else { Cause::Withheld };
            wire.stage(&Frame::Refused(RefusedFrame::new(name, cause, why.reason)));
        }
    }
}

/// The messages that the shell has not taken yet.
pub(crate) type Unreported = VecDeque<(LinkId, DocId, Withholding)>;

impl Link {
    /// Why the peer does not accept our edits to a document, for as long as that lasts.
    pub(crate) fn why_withheld(&self, doc: &DocId) -> Option<&Withholding> {
        let (why, version) = self.withholding.received.get(doc)?;
        // The state of a document is only dropped when the peer has all of it.
        let state = self.docs.get(doc)?;
        (!state.reported().covers(version) && !state.durable().covers(version)).then_some(why)
    }

    /// Records and reports that a daemon does not take this node's edits to a document.
    pub(crate) fn handle_refused<D: Document>(
        &mut self,
        RefusedFrame { name: doc, cause, reason }: RefusedFrame,
        docs: &Docs<D>,
        unreported: &mut Unreported,
        outputs: &mut Outputs,
    ) {
        let version = docs.get(&doc).map(|slot| slot.version().clone());
        let Some(version) = version.filter(|_| self.handshake.is_daemon()) else { return };
        let is_new = self.why_withheld(&doc).is_none();
        let why = Withholding {
            is_clock_skew: cause == Cause::ClockSkew,
            reason: format!("the daemon does not accept the edits: {reason}"),
        };
        self.withholding.received.insert(doc.clone(), (why.clone(), version));
        if cause == Cause::Lasting {
            outputs.push_back(Output::Refused { link: self.id(), doc, reason: why.reason });
        } else if is_new && unreported.len() < MAX_WAITING {
            unreported.push_back((self.id(), doc, why));
        }
    }

    pub(crate) fn set_gate(&mut self, gate: Arc<dyn Gate>) {
        self.gate = Some(gate);
    }

    /// Why the peer may not delete a document that its access lets it write to.
    pub(crate) fn refusal_of_deletion(&self, doc: &DocId) -> Option<String> {
        if self.scope.may_edit_but_not_delete(doc) {
            return Some("the access token does not allow deleting the document".into());
        }
        self.gate.as_ref()?.check_writable(doc).err()
    }

    /// Asks the link's gate about a delta, and refuses the document if the gate does.
    pub(crate) fn ask_gate<D: Document>(
        &mut self,
        doc: &DocId,
        kind: Kind,
        delta: &Delta,
        docs: &Docs<D>,
        our_role: Role,
        outputs: &mut Outputs,
    ) -> Verdict {
        let Some(gate) = self.gate.clone() else { return Verdict::Pass };
        let (slot, bytes) = (docs.get(doc), delta.body.len());
        if kind == Kind::DELETED || slot.is_some_and(|slot| delta.is_known_to(slot.version())) {
            return Verdict::Pass;
        } else if let Err(reason) = gate.check_writable(doc) {
            self.refuse_and_tell(doc, &reason, our_role, outputs);
            return Verdict::Drop;
        } else if self.handshake.is_daemon() {
            return Verdict::Pass;
        }
        // A delta is postponed only once, in case the document is gone again when it comes back.
        let was_postponed = self.withholding.postponed.remove(doc);
        if let Some(slot) = slot.filter(|_| kind == Kind::DOC && bytes <= MAX_FREEING_DELTA)
            && !gate.has_room(doc, bytes)
        {
            let may_postpone = !was_postponed && self.withholding.postponed.len() < MAX_WAITING;
            let verdict = match slot.doc() {
                Some(here) => (here.freed_bytes(delta) >= LARGE_VALUE).then_some(Verdict::Pass),
                None => {
                    (may_postpone && self.withholding.postponed.insert(doc.clone())).then_some(Verdict::Load)
                }
            };
            if let Some(verdict) = verdict {
                // It may depend on edits that were refused, which the peer then sends again together with it.
                self.docs.accept_again(doc);
                return verdict;
            }
        }
        if self.docs.is_refused(doc) {
            return Verdict::Drop;
        }
        let admitted = gate.admit(doc, bytes);
        admitted
            .inspect_err(|reason| self.refuse_and_tell(doc, reason, our_role, outputs))
            .map_or(Verdict::Drop, |()| Verdict::Pass)
    }

    /// Accepts no more deltas for a document. The link stays up for the other documents.
    pub(crate) fn refuse(&mut self, doc: &DocId, reason: &dyn Display, outputs: &mut Outputs) {
        self.requests.cancel(doc);
        if self.docs.is_refused(doc) {
            return;
        }
        let (reason, is_first) = (reason.to_string(), !self.docs.has_failed(doc));
        // Only the refusals of daemons are listed, so those of clients need no memory for their cause.
        let cause = if self.handshake.is_daemon() { reason.clone() } else { String::new() };
        self.docs.set_refusal(doc, Refusal::lasting(cause));
        if is_first {
            outputs.push_back(Output::Refused { link: self.id(), doc: doc.clone(), reason });
        }
    }

    /// Like [`refuse`](Self::refuse), for a cause that no other delta would avoid. Another daemon is told, so that the
    /// document shows as stuck at both ends.
    pub(crate) fn refuse_for_good(
        &mut self,
        doc: &DocId,
        reason: &dyn Display,
        our_role: Role,
        outputs: &mut Outputs,
    ) {
        if self.handshake.is_daemon() && !self.docs.is_refused(doc) {
            self.withholding.tell(
                doc,
                Withholding { is_clock_skew: false, reason: reason.to_string() },
                our_role,
            );
        }
        self.refuse(doc, reason, outputs);
    }

    /// Like [`refuse`](Self::refuse), and sends the reason to the peer.
    pub(crate) fn refuse_and_tell(
        &mut self,
        doc: &DocId,
        reason: &dyn Display,
        our_role: Role,
        outputs: &mut Outputs,
    ) {
        if !self.docs.is_refused(doc) {
            let reason = reason.to_string();
            if self.docs.refused() < MAX_TOLD {
                self.wire.stage(&Frame::Refused(RefusedFrame::new(doc.clone(), Cause::Lasting, reason)));
            } else {
                self.withholding.tell(doc, Withholding { is_clock_skew: false, reason }, our_role);
            }
        }
        self.refuse(doc, reason, outputs);
    }

    /// Refuses a document if the peer has written it with another kind, which cannot be merged.
    pub(crate) fn refuse_other_kind<D: Document>(
        &mut self,
        doc: &DocId,
        theirs: Kind,
        docs: &Docs<D>,
        our_id: ReplicaId,
        outputs: &mut Outputs,
    ) {
        // An empty document can still become one of the peer's kind, if this program supports that.
        let is_final = !docs.version(doc).is_empty() || D::create(theirs, our_id).is_none();
        let Some(ours) = docs.kind(doc).filter(|_| is_final && self.scope.may_read(doc)) else { return };
        if ours != theirs && ours != Kind::DELETED && theirs != Kind::DELETED {
            self.docs.entry(doc).mark_incompatible();
            let (ours, theirs) = (ours.describe(), theirs.describe());
            let reason = format!("the document is {ours} here, but {theirs} at the peer; it is unchanged");
            self.refuse(doc, &reason, outputs);
        }
    }
}
