//! [`Scope`]: which documents a link carries. The peer's interest and its permissions decide that.

use crate::docs::Docs;
use crate::docs::scoped_index::Compared;
use crate::frame::Frame;
use crate::link::{Fault, Wire};
use crate::{Access, Config, DocId, Document, Interest, MAX_INTERESTS, Role};

#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    /// The documents that the peer wants and may read.
    interest: Interest,
    /// The part of the peer's interest that arrived before its Hello, as release 0.6.0 sends names over 128 bytes.
    long_interest: Option<Box<Interest>>,
    /// The peer's permissions here; `None` means full access.
    access: Option<Box<Access>>,
    /// All that the peer is offered, while its interest reaches files that it may not list.
    offered: Option<Box<Interest>>,
    /// The documents that the peer may delete, if it may write them; `None` means all.
    deletable: Option<Box<Interest>>,
    /// Whether the peer may only read, whatever permissions it is given.
    is_follower: bool,
    /// The documents that the peer lets us write; `None` means all that it wants.
    writable: Option<Interest>,
    send_interest: bool,
    send_writable: bool,
}

/// Why a frame is not allowed.
pub(crate) enum Forbidden {
    /// The frame refers to a document that the peer may not read.
    Read,
    /// The frame carries events for a document that the peer may not write.
    Write(DocId),
}

impl Scope {
    pub(crate) fn interest(&self) -> &Interest {
        &self.interest
    }

    /// Returns the previous interest. Use `Links::set_interest`, which also indexes the link.
    pub(super) fn replace_interest(&mut self, interest: Interest) -> Interest {
        std::mem::replace(&mut self.interest, interest)
    }

    /// Whether the peer wants a document.
    pub(crate) fn wants(&self, doc: &DocId) -> bool {
        self.interest.includes(doc)
    }

    /// Whether both sides want all documents.
    pub(crate) fn shares_all(&self, ours: &Interest) -> bool {
        [ours, &self.interest].iter().all(|interest| interest.prefixes.iter().any(String::is_empty))
    }

    /// Which index anti-entropy compares on this link.
    pub(crate) fn compared(&self, config: &Config) -> Compared<'_> {
        let ours = &config.interest;
        if self.shares_all(ours) {
            return Compared::All;
        }
        // Both sides know both interests, so they decide this alike.
        let shared = ours.meet(&self.interest);
        if shared.prefixes.is_empty() {
            return Compared::Unindexed;
        }
        // A daemon holds only documents that it wants.
        if config.role == Role::Daemon && self.interest.includes_all(ours) {
            return Compared::All;
        }
        Compared::Scoped { theirs: &self.interest, shared }
    }

    /// The documents that both sides of the link want.
    pub(crate) fn shared_docs<D: Document>(&self, docs: &Docs<D>, ours: &Interest) -> Vec<DocId> {
        let theirs = &self.interest;
        let (narrow, wide) = if ours.prefixes.is_empty() { (ours, theirs) } else { (theirs, ours) };
        let docs = docs.within(narrow).into_keys();
        docs.filter(|doc| wide.includes(doc)).cloned().collect()
    }

    /// The documents that the peer lets us write.
    pub(crate) fn writable(&self) -> &Interest {
        self.writable.as_ref().unwrap_or(&self.interest)
    }

    /// Whether the peer has said that it would reject our deltas for a document.
    pub(crate) fn is_read_only(&self, doc: &DocId) -> bool {
        self.writable.as_ref().is_some_and(|writable| !writable.includes(doc))
    }

    /// Limits the peer's permissions.
    pub(crate) fn limit(&mut self, mut access: Access) {
        if self.is_follower {
            access = Access { read: access.readable(), write: Interest::default(), ..access };
        }
        // A Writable frame that was sent holds until the next one.
        self.send_writable = access.write != access.readable() || self.access.is_some();
        self.access = Some(Box::new(access));
    }

    pub(crate) fn limit_deletions(&mut self, deletable: Interest) {
        self.deletable = Some(Box::new(deletable));
    }

    /// Leaves the peer only the permission to read.
    pub(crate) fn forbid_writes(&mut self) {
        let access = self.access.take().map_or_else(Access::everything, |access| *access);
        self.is_follower = true;
        self.limit(access);
    }

    /// Whether the peer lacks any permission. It may be granted more on a later link, so results of
    /// anti-entropy on this link must not be carried over.
    pub(crate) fn is_limited(&self) -> bool {
        self.access.as_ref().is_some_and(|access| !access.write.includes_all(&Interest::everything()))
    }

    /// Whether a document may be mentioned to the peer.
    pub(crate) fn may_read(&self, doc: &DocId) -> bool {
        self.access.as_ref().is_none_or(|access| access.reads(doc))
    }

    /// Whether the peer may change a document.
    pub(crate) fn may_write(&self, doc: &DocId) -> bool {
        self.access.as_ref().is_none_or(|access| access.writes(doc))
    }

    pub(crate) fn may_edit_but_not_delete(&self, doc: &DocId) -> bool {
        self.deletable.as_ref().is_some_and(|deletable| !deletable.includes(doc)) && self.may_write(doc)
    }

    /// Whether the peer is trusted to pass on what others have written.
    pub(crate) fn may_relay(&self) -> bool {
        self.access.as_ref().is_none_or(|access| access.daemon)
    }

    /// Checks a received frame against the peer's permissions.
    pub(crate) fn forbids(&self, frame: &Frame, wire: &Wire) -> Result<Option<Forbidden>, Fault> {
        let (Some(access), Some(index)) = (&self.access, frame.doc()) else { return Ok(None) };
        let (doc, _) = wire.doc_at(index)?;
        if !access.reads(&doc) {
            return Ok(Some(Forbidden::Read));
        }
        Ok((frame.is_content() && !access.writes(&doc)).then_some(Forbidden::Write(doc)))
    }

    /// The part of an interest, the peer's or ours, that may be used on this link.
    pub(crate) fn restrict(&self, interest: &Interest) -> Interest {
        match (&self.offered, &self.access) {
            (Some(offered), _) => interest.meet(offered),
            (None, Some(access)) => interest.meet(&access.readable()),
            (None, None) => interest.clone(),
        }
    }

    /// Returns the part of a new interest of the peer that applies.
    pub(crate) fn grant(&mut self, asked: &Interest) -> Interest {
        let before = self.offered.take();
        let readable = self.restrict(asked);
        let has_files = readable.prefixes.iter().any(|prefix| prefix.starts_with(DocId::PART_MARK));
        let access = self.access.as_ref().filter(|_| has_files);
        // Usually the peer asks only for files that it knows, and then it can be offered all of them.
        let offered = access.map(|access| access.readable_with_known_files(asked));
        self.offered = offered.filter(|offered| !offered.includes_all(&readable)).map(Box::new);
        // Both sides must compare the same documents, so the peer is told what it does not get.
        self.send_interest |= self.offered != before;
        if self.offered.is_some() { self.restrict(asked) } else { readable }
    }

    /// Checks the role and the interest in the peer's Hello, and returns the whole interest.
    pub(super) fn admit(&mut self, role: Role, mut interest: Interest) -> Result<Interest, Fault> {
        if role == Role::Daemon && self.access.as_ref().is_some_and(|access| !access.daemon) {
            return Err("the peer may connect only as an app, not as a daemon".into());
        }
        if let Some(long) = self.long_interest.take() {
            interest = interest.join(&long);
            if interest.prefixes.len() + interest.names.len() > MAX_INTERESTS {
                return Err("the peer's interest has too many names and prefixes".into());
            }
        }
        Ok(interest)
    }

    pub(crate) fn handle_long_interest(&mut self, interest: Interest) {
        self.long_interest = Some(Box::new(interest));
    }

    pub(crate) fn handle_writable(&mut self, writable: Interest) {
        self.writable = Some(writable);
    }

    /// Schedules an Interest frame, because our interest has changed.
    pub(crate) fn queue_interest(&mut self) {
        self.send_interest = true;
    }

    pub(crate) fn has_interest_to_send(&self) -> bool {
        self.send_interest
    }

    pub(crate) fn has_writable_to_send(&self) -> bool {
        self.send_writable
    }

    pub(crate) fn stage_interest(&mut self, ours: &Interest, wire: &mut Wire) {
        self.send_interest = false;
        wire.stage(&Frame::Interest(self.restrict(ours)));
    }

    pub(crate) fn stage_writable(&mut self, ours: &Interest, wire: &mut Wire) {
        self.send_writable = false;
        let writable = self.access.as_ref().map(|access| ours.meet(&access.write));
        wire.stage(&Frame::Writable(writable.unwrap_or_default()));
    }
}
