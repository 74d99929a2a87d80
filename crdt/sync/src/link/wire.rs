//! [`Wire`]: the encoding state of a link: its dictionaries, the frames ready to go out, and traffic
//! counters.
//!
//! Frames refer to documents and replicas by small indices. Each side defines its own with DefineDoc and
//! DefineReplica frames, and starts again from 0 with ResetDictionary.

use std::collections::VecDeque;

use crdt_core::codec::Reader;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, ReplicaId, VersionVector};

use crate::frame::{Entry, Frame};
use crate::link::Fault;
use crate::link::parts::{Class, Staged};
use crate::link::receipts::Receipts;
use crate::{DocId, Kind, Lane, MAX_FRAME_ENTRIES, MAX_MESSAGE, Traffic};

/// The maximum number of documents in a dictionary.
pub(crate) const MAX_DOC_INDICES: usize = 65_536;
/// The number of documents at which a node resets its dictionary. Each costs both sides about half a
/// kilobyte, including the state kept for it.
pub(crate) const DEFAULT_DOC_INDICES: usize = 16_384;
/// The maximum number of replicas in a dictionary.
const MAX_REPLICA_INDICES: usize = 262_144;
/// A dictionary with more documents than this is dropped once the two sides are in sync.
const LARGE_DICTIONARY: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct Wire {
    /// Our latest index for each document, and the kind it was defined with. The kind is a guess for a
    /// document that we do not have, so a document may be defined more than once.
    our_docs: SortedMap<DocId, (u64, Kind)>,
    next_doc_index: usize,
    our_replicas: SortedMap<ReplicaId, u64>,
    their_docs: Vec<(DocId, Kind)>,
    their_replicas: Vec<ReplicaId>,
    /// Encoded frames that go into the next message before anything else.
    staged: VecDeque<Staged>,
    /// The document whose index was last asked for, until its frame is staged.
    indexed: Option<DocId>,
    traffic: Traffic,
    receipts: Receipts,
}

/// Sending.
impl Wire {
    /// Encodes a frame to be sent next, and returns its size in bytes.
    pub(crate) fn stage(&mut self, frame: &Frame) -> usize {
        self.traffic.deltas_out += u64::from(frame.starts_delta());
        self.traffic.control_out += u64::from(!frame.is_content());
        self.receipts.count_sent(frame);
        let bytes = frame.to_bytes();
        let size = bytes.len();
        let doc = self.indexed.take_if(|_| frame.doc().is_some());
        self.staged.push_back(Staged { bytes, doc, class: Class::of(frame) });
        size
    }

    pub(super) fn receipts(&self) -> &Receipts {
        &self.receipts
    }

    /// Tells the peer how much has arrived, before a Want.
    pub(super) fn stage_receipt(&mut self, is_afresh: bool) {
        if let Some(frame) = self.receipts.next_frame(is_afresh) {
            self.stage(&frame);
        }
    }

    pub(crate) fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Moves staged frames into a message, and reports each with its end. Returns `false` if not all of them fit.
    pub(crate) fn drain_into(&mut self, message: &mut Vec<u8>, mut added: impl FnMut(Staged, usize)) -> bool {
        let fits = |frame: &Staged, len| len == 0 || len + frame.bytes.len() <= MAX_MESSAGE;
        while let Some(frame) = self.staged.pop_front_if(|frame| fits(frame, message.len())) {
            message.extend_from_slice(&frame.bytes);
            added(frame, message.len());
        }
        self.staged.is_empty()
    }

    /// Whether the next frame might not fit into our dictionary. A frame needs at most one document, the
    /// writers of one version, and the two replicas of a query.
    pub(crate) fn is_dictionary_full(&self, max_docs: usize) -> bool {
        self.next_doc_index >= max_docs
            || self.our_replicas.len() + MAX_FRAME_ENTRIES + 2 > MAX_REPLICA_INDICES
    }

    /// Starts our indices again from 0. The peer must support that.
    pub(crate) fn reset_dictionary(&mut self) {
        self.our_docs.clear();
        self.next_doc_index = 0;
        self.our_replicas.clear();
        self.stage(&Frame::ResetDictionary);
    }

    /// Frees our document dictionary if it is large. It then counts as full, so it is reset before its next
    /// use.
    pub(crate) fn shrink_dictionary(&mut self) {
        if self.our_docs.len() > LARGE_DICTIONARY {
            self.our_docs.clear();
            self.next_doc_index = MAX_DOC_INDICES;
        }
    }

    /// The index of a document in our dictionary. A new entry is defined first.
    pub(crate) fn doc_index(&mut self, doc: &DocId, kind: Kind) -> Result<u64, Fault> {
        self.indexed = Some(doc.clone());
        if let Some((index, _)) = self.our_docs.get(doc).filter(|(_, defined)| *defined == kind) {
            return Ok(*index);
        }
        if self.next_doc_index >= MAX_DOC_INDICES {
            return Err("too many documents for one connection".into());
        }
        let index = self.next_doc_index as u64;
        self.next_doc_index += 1;
        self.our_docs.insert(doc.clone(), (index, kind));
        self.stage(&Frame::DefineDoc { kind, name: doc.clone() });
        Ok(index)
    }

    /// The index of a replica in our dictionary. A new entry is defined first.
    pub(crate) fn replica_index(&mut self, id: ReplicaId) -> Result<u64, Fault> {
        if let Some(index) = self.our_replicas.get(&id) {
            return Ok(*index);
        }
        if self.our_replicas.len() >= MAX_REPLICA_INDICES {
            return Err("too many replicas for one connection".into());
        }
        let index = self.our_replicas.len() as u64;
        self.our_replicas.insert(id, index);
        self.stage(&Frame::DefineReplica(id));
        Ok(index)
    }

    pub(crate) fn encode_version(&mut self, version: &VersionVector) -> Result<Vec<Entry>, Fault> {
        if version.len() > MAX_FRAME_ENTRIES {
            return Err("a document has more writers than the protocol allows".into());
        }
        version.iter().map(|(replica, seq)| Ok((self.replica_index(replica)?, seq))).collect()
    }

    /// Stages a Delta frame, and returns its size in bytes.
    pub(crate) fn stage_delta(&mut self, doc: &DocId, kind: Kind, delta: &Delta) -> Result<usize, Fault> {
        let doc = self.doc_index(doc, kind)?;
        let mut spans = Vec::with_capacity(delta.spans.len());
        for span in &delta.spans {
            spans.push((self.replica_index(span.replica)?, span.after, span.len()));
        }
        let others = delta.others.iter().map(|id| self.replica_index(*id)).collect::<Result<_, _>>()?;
        Ok(self.stage(&Frame::Delta { doc, spans, others, body: delta.body.clone() }))
    }
}

/// Receiving.
impl Wire {
    pub(crate) fn handle_define_doc(
        &mut self,
        name: DocId,
        kind: Kind,
        lane: Option<Lane>,
    ) -> Result<(), Fault> {
        if lane.is_some_and(|lane| !lane.includes(&name)) {
            return Err("the peer defined a document that belongs to another lane".into());
        }
        if self.their_docs.len() >= MAX_DOC_INDICES {
            return Err("the peer defined too many documents".into());
        }
        self.their_docs.push((name, kind));
        Ok(())
    }

    pub(crate) fn handle_define_replica(&mut self, id: ReplicaId) -> Result<(), Fault> {
        if self.their_replicas.len() >= MAX_REPLICA_INDICES {
            return Err("the peer defined too many replicas".into());
        }
        self.their_replicas.push(id);
        Ok(())
    }

    pub(crate) fn handle_reset_dictionary(&mut self) {
        self.their_docs.clear();
        self.their_replicas.clear();
    }

    /// The document with this index in the peer's dictionary.
    pub(crate) fn doc_at(&self, index: u64) -> Result<(DocId, Kind), Fault> {
        let entry = usize::try_from(index).ok().and_then(|index| self.their_docs.get(index));
        entry.cloned().ok_or_else(|| "a frame refers to an undefined document".into())
    }

    /// The replica with this index in the peer's dictionary.
    pub(crate) fn replica_at(&self, index: u64) -> Result<ReplicaId, Fault> {
        let id = usize::try_from(index).ok().and_then(|index| self.their_replicas.get(index));
        id.copied().ok_or_else(|| "a frame refers to an undefined replica".into())
    }

    pub(crate) fn decode_entries(&self, entries: &[Entry]) -> Result<Vec<(ReplicaId, u64)>, Fault> {
        let mut decoded = Vec::with_capacity(entries.len());
        for (index, seq) in entries {
            decoded.push((self.replica_at(*index)?, *seq));
        }
        Ok(decoded)
    }

    pub(crate) fn decode_version(&self, entries: &[Entry]) -> Result<VersionVector, Fault> {
        let mut version = self.decode_entries(entries)?;
        version.lean_sort_unstable();
        Ok(version.into_iter().collect())
    }

    pub(crate) fn decode_delta(
        &self,
        spans: &[(u64, u64, u64)],
        others: &[u64],
        body: Vec<u8>,
    ) -> Result<Delta, Fault> {
        let mut delta = Delta { body, ..Delta::default() };
        let r = Reader::new(&[], &[]);
        for (index, after, len) in spans {
            let replica = self.replica_at(*index)?;
            let span = crdt_core::internal::span(&r, delta.spans.last(), replica, *after, *len);
            delta.spans.push(span.map_err(|e| e.to_string())?);
        }
        for index in others {
            delta.others.push(self.replica_at(*index)?);
        }
        delta.check_table(&r).map_err(|e| e.to_string())?;
        Ok(delta)
    }
}

/// Traffic counters.
impl Wire {
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub(crate) fn count_sent_message(&mut self, bytes: usize) {
        self.traffic.bytes_out += bytes as u64;
    }

    pub(crate) fn count_received_message(&mut self, bytes: usize) {
        self.traffic.bytes_in += bytes as u64;
    }

    /// Counts a received frame; `None` stands for one of an unknown type.
    pub(crate) fn count_frame(&mut self, frame: Option<&Frame>) {
        self.traffic.deltas_in += u64::from(frame.is_some_and(Frame::starts_delta));
        self.traffic.control_in += u64::from(!frame.is_some_and(Frame::is_content));
        if let Some(frame) = frame {
            self.receipts.count_received(frame);
        }
    }

    /// Counts the events of an applied delta. For a deletion, `new` includes the events that it skips, and
    /// may exceed `all`.
    pub(crate) fn count_events(&mut self, all: u64, new: u64) {
        self.traffic.events_in = self.traffic.events_in.saturating_add(new);
        self.traffic.events_again = self.traffic.events_again.saturating_add(all.saturating_sub(new));
        self.traffic.duplicates_in += u64::from(new == 0);
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        self.traffic = Traffic::default();
        self.indexed = None;
    }
}
