//! Fills outgoing messages. One list of senders, in order of priority, decides both whether a link has work
//! and what it sends next.

use crate::frame::BATCH_BYTES;
use crate::link::handshake::Capabilities;
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::{Document, LinkId, Millis};

/// Defines `Link::has_ready_sender` and `Node::run_first_sender` from one list, each as a plain chain of
/// tests.
///
/// An entry reads `condition => method`. The method must make progress towards making its condition false,
/// though it need not stage a frame. An optional `else` runs when the sender's turn comes and it has no work.
macro_rules! senders {
    (|$link:ident| $($has_work:expr => $stage:ident $(else $skip:expr)?;)+) => {
        impl Link {
            fn has_ready_sender(&self) -> bool {
                let $link = self;
                $($has_work)||+
            }
        }

        impl<D: Document> Node<D> {
            /// Runs the first sender that has work. Returns `false` if there is none.
            fn run_first_sender(&mut self, now: Millis, id: LinkId) -> Result<bool, Fault> {
                let Some($link) = self.links.get_mut(&id) else { return Ok(false) };
                $(
                    if $has_work {
                        return self.$stage(now, id).map(|()| true);
                    }
                    $($skip;)?
                )+
                Ok(false)
            }
        }
    };
}

senders! { |link|
    // These change the meaning of later frames: which documents a digest covers, and which may be sent.
    link.scope.has_interest_to_send() => stage_interest;
    link.scope.has_writable_to_send() => stage_writable;
    // The peer must see this before a Digest or Have makes it start the same transfer from the beginning.
    link.transfers.has_resume() => stage_resume;

    // Control frames are small and each saves or unblocks deltas, so they all go before content.
    link.digests.has_work() => stage_digest;
    link.acks.has_ack_all() => stage_ack_all;
    link.tree.has_prune() => stage_prune;
    link.requests.has_work() => stage_want;
    // Have precedes Graft, so that the peer does not send withheld events that have arrived by another path.
    link.announcements.has_work() => stage_have;
    link.summaries.has_request() => stage_expand;
    link.summaries.has_answer() => stage_expansion;
    link.tree.has_graft() => stage_graft;
    link.ranges.has_work() => stage_reconcile;
    link.sketch.has_work() => stage_sketch;
    link.acks.has_ack() => stage_ack;
    link.withholding.has_work() => stage_withheld;
    link.queries.has_question() => stage_question;
    link.queries.has_answer() => stage_answer;

    // Ephemeral data is useless when late, so it precedes content until it has used up its share. A broadcast
    // must not be overtaken by presence that was set after it.
    link.broadcasts.has_work() && !link.is_content_due() => stage_broadcast;
    link.presence.has_work() && !link.is_content_due() => stage_presence;

    // Small deltas precede large ones, except that large ones get a turn after every so many bytes.
    link.queue.is_large_turn() && (link.transfers.is_sending() || link.queue.has_large()) => stage_large_turn
        else link.queue.end_large_turn();
    link.queue.has_dirty() => stage_dirty
        else link.queue.skip_dirty_turn();

    // These two create more dirty documents, so they wait until the earlier ones have been sent.
    link.queue.can_load() => load_dirty;
    link.differences.has_backlog() && link.has_room_for_differences() => announce_differences;

    // Large deltas get whatever bandwidth is left.
    link.transfers.is_sending() => stage_fragment;
    link.queue.has_large() => stage_large;

    // A cursor vouches for everything sent before it, so it goes last.
    link.cursor.has_work() => stage_cursor;
}

impl Link {
    /// Whether `poll_transmit` may have something to send. Only our Hello is sent before the peer's has
    /// arrived.
    pub(crate) fn has_work(&self) -> bool {
        self.handshake.has_work()
            || self.wire.has_staged()
            || self.handshake.peer().is_some() && self.has_ready_sender()
    }
}

impl<D: Document> Node<D> {
    /// The next message for this link, if there is anything to send. It has at most
    /// [`MAX_MESSAGE`](crate::MAX_MESSAGE) bytes.
    ///
    /// Deltas are computed here, from the version that the peer has by now. A link that is not polled for a
    /// while gets one merged delta per document, however many edits there were.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut b: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(2), "n2", Role::Daemon), 2);
    /// # let link = LinkId(1);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # fn carry(from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>) -> bool {
    /// #     let message = from.poll_transmit(0, LinkId(1));
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link: LinkId(1), bytes })).is_some()
    /// # }
    /// # let meet = |a: &mut Node<AnyDoc>, b: &mut Node<AnyDoc>| while carry(a, b) | carry(b, a) {};
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// for n in 0..100 {
    ///     a.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", n)))?;
    /// }
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.traffic(Role::Daemon).deltas_out, 1); // one difference, not one for each edit
    /// # let _ = put;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn poll_transmit(&mut self, now: Millis, link: LinkId) -> Option<Vec<u8>> {
        self.already_dirty = None;
        match self.fill_message(now, link) {
            Ok(message) => {
                self.links.record_transmit(link, message.len());
                (!message.is_empty()).then_some(message)
            }
            Err(reason) => {
                self.close(now, link, reason);
                None
            }
        }
    }

    /// Whether there is something to send on a link now.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut b: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(2), "n2", Role::Daemon), 2);
    /// # let link = LinkId(1);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # fn carry(from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>) -> bool {
    /// #     let message = from.poll_transmit(0, LinkId(1));
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link: LinkId(1), bytes })).is_some()
    /// # }
    /// # let meet = |a: &mut Node<AnyDoc>, b: &mut Node<AnyDoc>| while carry(a, b) | carry(b, a) {};
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// meet(&mut a, &mut b);
    /// assert!(!a.owes(link));
    /// put(&mut a, &note)?;
    /// assert!(a.owes(link));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn owes(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.has_work())
    }

    /// Stages frames, in order of priority, until the message is full or no work is left.
    fn fill_message(&mut self, now: Millis, id: LinkId) -> Result<Vec<u8>, Fault> {
        let mut message = Vec::new();
        while let Some(link) = self.links.get_mut(&id) {
            if !link.wire.drain_into(&mut message) || message.len() >= BATCH_BYTES {
                break;
            }
            // The dictionary is reset between senders, because a frame must not mix old and new indices.
            if link.wire.is_dictionary_full(self.max_doc_indices)
                && link.handshake.supports(Capabilities::DICTIONARY_RESET)
                && link.has_work()
            {
                link.wire.reset_dictionary();
            }
            if link.handshake.has_work() {
                self.stage_hello(id);
            } else if link.handshake.peer().is_none() || !self.run_first_sender(now, id)? {
                break;
            }
        }
        Ok(message)
    }
}
