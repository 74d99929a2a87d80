//! Splits a received message into frames, and dispatches each to the feature that handles it.

use crdt_core::ApplyError;
use crdt_core::codec::Reader;

use crate::frame::{BATCH_BYTES, Frame};
use crate::link::Fault;
use crate::link::scope::Forbidden;
use crate::node::Node;
use crate::{Document, LinkId, MAX_MESSAGE, Millis, Role};

/// How many Interest and Digest frames a message may contain. Each may cost a scan of very many documents.
const MAX_SCANS: usize = 2;

impl<D: Document> Node<D> {
    /// Handles a whole message. A fault closes the link, but the frames before it still count.
    pub(super) fn handle_message(&mut self, now: Millis, id: LinkId, bytes: &[u8]) {
        if let Err(reason) = self.handle_frames(now, id, bytes) {
            self.close(now, id, reason);
        }
    }

    fn handle_frames(&mut self, now: Millis, id: LinkId, bytes: &[u8]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.wire.count_received_message(bytes.len());
        let charged_before = link.docs.total_charge();
        if bytes.len() > MAX_MESSAGE {
            return Err("a message exceeds the maximum size".into());
        }
        let (mut r, mut scans, mut is_full) = (Reader::new(bytes, &[]), 0, false);
        while r.remaining() > 0 {
            let frame = Frame::read(&mut r).map_err(|e| e.to_string())?;
            let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
            let Some(frame) = frame else {
                link.wire.count_frame(None);
                continue;
            };
            // Other links wait while a message is handled, so the work in one is limited.
            scans += usize::from(matches!(frame, Frame::Interest(_) | Frame::Digest(_)));
            if is_full || scans > MAX_SCANS {
                return Err("a message contains too many frames".into());
            }
            is_full = !frame.is_definition() && bytes.len() - r.remaining() >= BATCH_BYTES;
            link.wire.count_frame(Some(&frame));
            if !frame.is_content() {
                self.already_dirty = None; // the frame may change which links want a document
            }
            link.handshake.check_order(&frame)?;
            match link.scope.forbids(&frame, &link.wire)? {
                None => self.dispatch(now, id, frame)?,
                // Any reaction would reveal something about a document that the peer may not read.
                Some(Forbidden::Read) => {}
                Some(Forbidden::Write(doc)) => {
                    self.refuse(
                        id,
                        &doc,
                        &ApplyError::Refused("the peer may read the document but not write it"),
                    );
                }
            }
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.finish_grafts();
        self.enforce_charge_limits(now, id, charged_before)
    }

    fn dispatch(&mut self, now: Millis, id: LinkId, frame: Frame) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        match frame {
            // link/handshake.rs, link/scope.rs
            Frame::Hello(hello) => self.handle_hello(now, id, hello)?,
            Frame::LongInterest(interest) => link.scope.handle_long_interest(interest),
            Frame::Interest(interest) => self.handle_interest(now, id, &interest),
            Frame::Writable(writable) => link.scope.handle_writable(writable),

            // withholding.rs
            Frame::Refused { name, reason } => self.handle_refused(id, name, &reason),

            // link/wire.rs
            Frame::DefineDoc { kind, name } => link.wire.handle_define_doc(name, kind, self.config.lane)?,
            Frame::DefineReplica(replica) => link.wire.handle_define_replica(replica)?,
            Frame::ResetDictionary => link.wire.handle_reset_dictionary(),

            // docs/apply.rs, link/transfer.rs, link/resume.rs
            Frame::Delta { doc, spans, others, body } => {
                let delta = link.wire.decode_delta(&spans, &others, body)?;
                self.handle_delta(now, id, doc, delta)?;
            }
            Frame::Fragment { doc, total, offset, bytes } => {
                self.handle_fragment(now, id, [doc, total, offset], &bytes)?
            }
            Frame::Resume { doc, offer } => self.handle_resume(id, doc, offer)?,

            // gossip/
            Frame::Have { doc, version, ages } => self.handle_have(now, id, doc, &version, &ages)?,
            Frame::Want { doc, version } => self.handle_want(id, doc, &version)?,
            Frame::Prune(author) => self.handle_prune(id, author)?,
            Frame::Graft(author) => self.handle_graft(id, author)?,

            // summaries.rs
            Frame::Version(frame) => self.handle_version_frame(now, id, frame)?,

            // anti_entropy/
            Frame::Digest(_) | Frame::Reconcile(_) => self.handle_comparison(now, id, frame),
            Frame::Cells { from, cells } => self.handle_cells(id, from, &cells)?,
            Frame::RequestCells { from, count } => self.handle_request_cells(id, from, count),
            Frame::Cursor(position) => self.handle_cursor(id, position),

            // acks.rs, ack_query.rs
            Frame::Ack { doc, version } => self.handle_ack(id, doc, &version)?,
            Frame::AckAll(_) if self.config.role == Role::Client => self.handle_comparison(now, id, frame),
            Frame::AckAll(_) => {} // meant for clients only
            Frame::Question(query) => self.handle_question(now, id, &query)?,
            Frame::Answer { asker, number, by } => self.handle_answer(id, asker, number, by)?,

            // authors.rs, presence.rs, broadcast.rs
            Frame::Holder(subject) => link.authors.handle_holder(subject),
            Frame::Presence { doc, replica, clock, age, value } => {
                self.handle_presence(now, id, [doc, replica, clock, age], value)?
            }
            Frame::Broadcast { doc, author, number, hops, data } => {
                self.handle_broadcast(id, [doc, author, number], hops, data)?
            }
        }
        Ok(())
    }
}
