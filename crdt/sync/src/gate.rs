//! [`Gate`]: lets the shell refuse a client's edits, and tells the client why.

use std::fmt::{Debug, Display};
use std::sync::Arc;

use crdt_core::Delta;

#[cfg(doc)]
use crate::Output;
use crate::node::Node;
use crate::withholding::refused_frame;
use crate::{DocId, Document, Kind, LinkId, Withholding};

/// This many refusals are staged at once on one link. Later ones wait in a bounded table, because the client may
/// never read the frames.
const MAX_TOLD: usize = 256;

/// Decides whether a client may add to a document, for example within a quota. See [`Node::set_gate`].
///
/// ```
/// use crdt::sync::{DocId, Gate};
/// #[derive(Debug)]
/// struct SmallEdits;
/// impl Gate for SmallEdits {
///     fn admit(&self, _: &DocId, bytes: usize) -> Result<(), String> {
///         if bytes <= 1024 { Ok(()) } else { Err("an edit may have at most 1 KiB".into()) }
///     }
/// }
/// assert!(SmallEdits.admit(&"notes/a".parse()?, 2048).is_err());
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
pub trait Gate: Debug + Send + Sync {
    /// Called before a delta of this size with new events is applied. Deleting a document is always allowed.
    ///
    /// # Errors
    /// The reason for the refusal. The node reports it on both sides as [`Output::Refused`], and takes no
    /// more deltas for the document from this link. The client keeps its edits, and sends them again on its
    /// next link.
    fn admit(&self, doc: &DocId, bytes: usize) -> Result<(), String>;
}

impl<D: Document> Node<D> {
    /// Makes the deltas from a link pass a gate. It has no effect on a link to a daemon: refusing edits that
    /// another daemon has accepted would keep the two from converging.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, DocId, Gate, Input, Kind, LinkId, Node, Output, Role};
    /// #[derive(Debug)]
    /// struct Closed;
    /// impl Gate for Closed {
    ///     fn admit(&self, _: &DocId, _: usize) -> Result<(), String> {
    ///         Err("closed".into())
    ///     }
    /// }
    /// let (id, link, note) = (ReplicaId::from_u128, LinkId(1), "notes/a".parse()?);
    /// let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut app: Node<AnyDoc> = Node::new(Config::new(id(2), "app", Role::Client), 2);
    /// app.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// daemon.handle(0, Input::LinkUp { link, dialed: false });
    /// daemon.set_gate(link, std::sync::Arc::new(Closed));
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    ///     let message = from.poll_transmit(0, link);
    ///     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// };
    /// while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
    /// let mut outputs = std::iter::from_fn(|| app.poll_output());
    /// assert!(outputs.any(|output| matches!(output, Output::Refused { reason, .. } if reason.ends_with("closed"))));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_gate(&mut self, link: LinkId, gate: Arc<dyn Gate>) {
        if let Some(link) = self.links.get_mut(&link) {
            link.gate = Some(gate);
        }
    }

    /// Asks the link's gate about a delta, and refuses the document if the gate does.
    pub(crate) fn passes_gate(&mut self, id: LinkId, doc: &DocId, kind: Kind, delta: &Delta) -> bool {
        let Some(link) = self.links.get(&id) else { return false };
        let Some(gate) = link.gate.as_ref().filter(|_| !link.handshake.is_daemon()) else { return true };
        if kind == Kind::DELETED || self.version(doc).is_some_and(|version| delta.is_known_to(version)) {
            return true;
        }
        if link.docs.get(doc).is_some_and(|state| state.is_refused()) {
            return false;
        }
        let admitted = gate.admit(doc, delta.body.len());
        admitted.inspect_err(|reason| self.refuse_and_tell(id, doc, reason)).is_ok()
    }

    /// Like [`refuse`](Self::refuse), and sends the reason to the peer.
    pub(crate) fn refuse_and_tell(&mut self, id: LinkId, doc: &DocId, reason: &dyn Display) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if !link.docs.get(doc).is_some_and(|state| state.is_refused()) {
            let reason = reason.to_string();
            if link.docs.refused() < MAX_TOLD {
                link.wire.stage(&refused_frame(doc.clone(), reason));
            } else {
                self.tell_withheld(id, doc, Withholding { is_clock_skew: false, reason });
            }
        }
        self.refuse(id, doc, reason);
    }
}
