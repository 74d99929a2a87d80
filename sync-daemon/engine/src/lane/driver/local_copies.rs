//! The driver's steps for what an app has only for a while: its subscriptions to the parts of attachments, and the
//! documents that it forgets.

use crdt::internal::sorted::SortedMap;
use crdt::sync::{Deleted, DocId, ForgetError, Interest, Kind, Role};
use sync_daemon_store::{platform, reserved};
use tokio::sync::oneshot;

use super::Driver;

#[derive(Default)]
pub(super) struct LocalCopies {
    /// How many calls need each reserved prefix.
    held: SortedMap<String, usize>,
    /// The forgotten documents that the store has not been told about.
    forgotten: Vec<DocId>,
    /// Who waits until the store has been given everything.
    waiting: Vec<oneshot::Sender<()>>,
}

impl LocalCopies {
    pub(super) fn queue_forgetting(&mut self, doc: DocId) {
        self.forgotten.push(doc);
    }

    pub(super) fn take_forgotten(&mut self) -> Vec<DocId> {
        std::mem::take(&mut self.forgotten)
    }

    pub(super) fn answer_waiting(&mut self) {
        for reply in self.waiting.drain(..) {
            let _ = reply.send(());
        }
    }
}

fn only(prefix: &str) -> Interest {
    Interest { prefixes: vec![prefix.to_owned()], names: Vec::new() }
}

impl Driver {
    /// Subscribes to a prefix until it is released as often. Returns `false` if the interest is full.
    pub(crate) fn hold_prefix(&mut self, prefix: &str) -> bool {
        *self.local.held.entry(prefix.to_owned()).or_default() += 1;
        // A wider subscription is not enough, because a reader is granted each file when it asks for that one.
        self.node.subscribe(only(prefix)) || self.node.config().interest.includes_all(&only(prefix))
    }

    pub(crate) fn release_prefix(&mut self, prefix: &str) {
        let Some(count) = self.local.held.get_mut(prefix) else { return };
        *count -= 1;
        if *count == 0 {
            self.local.held.remove(prefix);
            self.node.unsubscribe(&only(prefix));
        }
    }

    /// Asks for the permission to send a part of an attachment, if a daemon grants that only on request.
    pub(super) fn request_upload(&mut self, part: &DocId) {
        let node = &self.node;
        let lacks_permission = |link| {
            node.peer_decided(link).is_some()
                && node.peer_writable(link).is_some_and(|taken| !taken.includes(part))
        };
        if node.config().role == Role::Client
            && node.links().any(|(link, ..)| lacks_permission(link))
            && let Some(prefix) = reserved::owner(part).as_ref().and_then(reserved::prefix_of)
        {
            // A subscription within the attachments of a document asks for all of them. This one matches no part.
            self.node.subscribe(only(&format!("{prefix}{}", reserved::MARK)));
        }
    }

    /// Does so for all parts that no daemon has yet.
    pub(super) fn request_uploads(&mut self) {
        let parts =
            self.node.versions().map(|(doc, ..)| doc).filter(|doc| reserved::is_reserved(doc.as_str()));
        for part in Vec::from_iter(parts.filter(|part| !self.is_replicated(part)).cloned()) {
            self.request_upload(&part);
        }
    }

    /// For an app: whether it has a document, and all of that came from others or is on the disk of a daemon.
    pub(crate) fn is_replicated(&self, doc: &DocId) -> bool {
        let version = self.node.version(doc).filter(|version| !version.is_empty());
        version.is_some_and(|version| self.outbox.replicated(&self.node, doc).covers(version))
    }

    /// The documents in which an app has edits that are on no daemon's disk.
    pub(crate) fn undelivered(&mut self) -> Vec<DocId> {
        self.handle_outputs(); // the outbox learns from these
        let all = self.node.versions();
        let lacking =
            all.filter(|(doc, _, version)| !self.outbox.dispensable(&self.node, doc).covers(version));
        lacking.map(|(doc, ..)| doc.clone()).collect()
    }

    /// For an app: whether it has begun a document under a name that, as it now turns out, was deleted and reused before.
    pub(crate) fn is_misplaced(&mut self, doc: &DocId) -> bool {
        self.handle_outputs(); // the outbox learns from these
        let mut conflicts = self.node.links().filter_map(|(link, ..)| self.node.deletion_conflict(link, doc));
        // A document that some daemon has is one in its own right.
        conflicts.any(|conflict| conflict.is_name_reused)
            && Deleted::identifying_writers(&self.outbox.replicated(&self.node, doc)).next().is_none()
    }

    pub(crate) fn check_forgettable(&mut self, doc: &DocId) -> Result<(), ForgetError> {
        self.handle_outputs(); // the outbox learns from these
        if self.node.kind(doc) == Some(Kind::DELETED) {
            return Ok(());
        }
        self.node.check_forgettable(doc, &self.outbox.dispensable(&self.node, doc))
    }

    /// Drops a document, except for a tombstone. If `is_forced`, edits that no daemon has are dropped too.
    pub(crate) fn forget(&mut self, doc: &DocId, is_forced: bool) -> Result<(), ForgetError> {
        self.handle_outputs();
        let version = self.node.version(doc).filter(|_| self.node.kind(doc) != Some(Kind::DELETED));
        let Some(version) = version.cloned() else { return Ok(()) };
        // The store would report the old version as durable after the document has been created again.
        if !self.is_saved(doc, &version) {
            return Err(ForgetError::Busy);
        }
        let durable_version = if is_forced { version } else { self.outbox.dispensable(&self.node, doc) };
        self.node.forget(doc, &durable_version, platform::new_identity())?;
        self.outbox.forget(doc);
        self.waiters.mark_changed(doc.clone());
        self.local.forgotten.push(doc.clone());
        Ok(())
    }

    /// Answers when the store has been given all that the lane has done so far.
    pub(crate) fn when_appended(&mut self) -> oneshot::Receiver<()> {
        let (reply, passed) = oneshot::channel();
        self.local.waiting.push(reply);
        self.outbox.hurry();
        passed
    }
}
