//! The frames of the protocol and their encoding. `docs/internals/formats.md` in the repository specifies the bytes.
//!
//! A message is one or more frames, each encoded as `[type][length][body]`. Frames of unknown type are
//! skipped. Documents and replicas appear as indices into the sender's [dictionary](super::link::wire).

pub(crate) mod refused;
pub(crate) mod table;
pub(crate) mod version;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::{Delta, Dot, ReplicaId};

use crate::frame::refused::RefusedFrame;
use crate::frame::version::VersionFrame;
use crate::index::Message;
use crate::sketch::{CELLS, Cell, Estimate};
use crate::{
    DocId, Interest, Kind, MAX_BROADCAST_BYTES, MAX_FRAME_ENTRIES, MAX_INTERESTS, MAX_PRESENCE_BYTES, Role,
};

/// A replica, by its index in the sender's dictionary, and the number of one of its events.
pub(crate) type Entry = (u64, u64);

/// A message ends with the first frame that brings it to this size, not counting dictionary frames. A peer
/// that sends more is disconnected.
pub(crate) const BATCH_BYTES: usize = 16 * 1024;
/// The unit of ages, in ms; the usual delay of an announcement then takes one byte.
pub(crate) const AGE_STEP: u64 = 5;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Hello {
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
    pub(crate) id: ReplicaId,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) role: Role,
    pub(crate) interest: Interest,
    /// Features that the sender requires of the receiver.
    pub(crate) required: u64,
    /// Features that the sender supports but does not require.
    pub(crate) optional: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Frame {
    /// Opens the connection.
    Hello(Hello),
    /// Replaces the sender's interest.
    Interest(Interest),
    /// Gives a document the next index in the sender's dictionary.
    DefineDoc { kind: Kind, name: DocId },
    /// Gives a replica the next index in the sender's dictionary.
    DefineReplica(ReplicaId),
    /// Starts a round of anti-entropy.
    Digest(Digest),
    /// Announces events that the sender has. Each age is in [`AGE_STEP`]s, plus 1; 0 means unknown.
    Have { doc: u64, version: Vec<Entry>, ages: Vec<u64> },
    /// Requests the events after these entries, and grafts their authors.
    Want { doc: u64, version: Vec<Entry> },
    /// A small delta. A span is a replica, the event that it follows, and its length.
    Delta { doc: u64, spans: Vec<(u64, u64, u64)>, others: Vec<u64>, body: Vec<u8> },
    /// A piece of a large delta in its stand-alone encoding.
    Fragment { doc: u64, total: u64, offset: u64, bytes: Vec<u8> },
    /// Acknowledges events as durable at the sender.
    Ack { doc: u64, version: Vec<Entry> },
    /// Asks the receiver to stop pushing an author's events.
    Prune(u64),
    /// Asks the receiver to push an author's events again.
    Graft(u64),
    /// Sets a replica's presence in a document, or ends it.
    Presence { doc: u64, replica: u64, clock: u64, age: u64, value: Option<Vec<u8>> },
    /// A step of range-based reconciliation.
    Reconcile(Message),
    /// Cells of the sender's sketch.
    Cells { from: u64, cells: Vec<Cell> },
    /// Requests more cells of the receiver's sketch.
    RequestCells { from: u64, count: u64 },
    /// Says that the sender's change feed has been delivered up to this position.
    Cursor(u64),
    /// Asks which peers have certain events.
    Question(QueryFrame),
    /// Says that the replica `by` has the events that were asked about.
    Answer { asker: u64, number: u64, by: u64 },
    /// Restarts the sender's indices from 0.
    ResetDictionary,
    /// Asks the receiver to continue an interrupted transfer.
    Resume { doc: u64, offer: Offer },
    /// Acknowledges all documents covered by this digest as durable at the sender.
    AckAll([u8; 16]),
    /// Says which documents the receiver may write.
    Writable(Interest),
    /// A broadcast that may cross `hops` more links.
    Broadcast { doc: u64, author: u64, number: u64, hops: u8, data: Vec<u8> },
    /// Precedes the Hello of release 0.6.0 with the names and prefixes over 128 bytes. This release only reads it.
    LongInterest(Interest),
    /// A Summary, Expand or Page frame, for a version with many writers.
    Version(VersionFrame),
    /// Says why the sender takes no more deltas for a document on this link, or [not yet](crate::Withholding).
    Refused(RefusedFrame),
    /// Names the subject of the Presence frame that follows.
    Holder(String),
    /// Says that the sender decides on permissions as the receiver asks for documents, and for which interest of the
    /// receiver it has done so. The first one precedes Hello.
    Decided(Interest),
    /// Says how many Delta and Fragment frames the sender had received when it wrote the Want frames that follow.
    Received(u64),
    /// Asks the receiver to stop its transfer of a document, because the events are arriving by another path.
    Decline { doc: u64 },
    /// Ends the sender's transfer before its last fragment, in answer to Decline.
    Abandon,
}

/// A summary of all documents that both sides want.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Digest {
    pub(crate) hash: [u8; 16],
    /// How much of the receiver's change feed has arrived at the sender; 0 if unknown.
    pub(crate) cursor: u64,
    /// Lets a peer of the same fleet estimate the number of differences.
    pub(crate) estimate: Option<Estimate>,
}

/// The part of a transfer that the sender of a Resume frame already has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Offer {
    pub(crate) total: u64,
    pub(crate) offset: u64,
    /// The CRC-32 of the bytes before `offset`.
    pub(crate) sum: u32,
}

/// The body of a Question frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct QueryFrame {
    pub(crate) doc: u64,
    pub(crate) asker: u64,
    pub(crate) number: u64,
    pub(crate) round: u64,
    /// How many links it may cross, including the current one.
    pub(crate) reach: u64,
    pub(crate) peer: Option<u64>,
    pub(crate) wanted: Vec<Entry>,
}

/// The maximum length of the name and the address in a Hello, and of the reason for a refusal, in bytes.
pub(crate) const MAX_LABEL: usize = 1024;

impl Frame {
    /// Whether it carries events.
    pub(crate) fn is_content(&self) -> bool {
        matches!(self, Frame::Delta { .. } | Frame::Fragment { .. })
    }

    /// Whether it is a whole delta or the first fragment of one.
    pub(crate) fn starts_delta(&self) -> bool {
        matches!(self, Frame::Delta { .. } | Frame::Fragment { offset: 0, .. })
    }

    /// Whether it only prepares for other frames. Such frames do not end a message.
    pub(crate) fn is_definition(&self) -> bool {
        matches!(
            self,
            Frame::ResetDictionary
                | Frame::DefineDoc { .. }
                | Frame::DefineReplica(_)
                | Frame::LongInterest(_)
                | Frame::Holder(_)
                | Frame::Decided(_)
                | Frame::Received(_)
        )
    }

    /// The index of the document that it is about.
    pub(crate) fn doc(&self) -> Option<u64> {
        match self {
            Frame::Have { doc, .. }
            | Frame::Want { doc, .. }
            | Frame::Delta { doc, .. }
            | Frame::Fragment { doc, .. }
            | Frame::Ack { doc, .. }
            | Frame::Presence { doc, .. }
            | Frame::Broadcast { doc, .. }
            | Frame::Resume { doc, .. }
            | Frame::Decline { doc }
            | Frame::Version(VersionFrame { doc, .. })
            | Frame::Question(QueryFrame { doc, .. }) => Some(*doc),
            _ => None,
        }
    }

    /// The frame with its type and its length.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut body = Writer::new();
        let kind = self.write(&mut body);
        let body = body.into_body();
        let mut w = Writer::new();
        w.u64(kind);
        w.bytes(&body);
        w.into_body()
    }

    fn write(&self, w: &mut Writer) -> u64 {
        match self {
            Frame::Hello(hello) => {
                write_hello(w, hello);
                0
            }
            Frame::Interest(interest) => {
                write_interest(w, interest);
                1
            }
            Frame::DefineDoc { kind, name } => {
                w.u8(kind.0);
                w.str(name.as_str());
                2
            }
            Frame::DefineReplica(id) => {
                w.raw(id.as_bytes());
                3
            }
            Frame::Digest(digest) => {
                w.raw(&digest.hash);
                w.u64(digest.cursor);
                w.u8(if digest.estimate.is_some() { 2 } else { 0 });
                digest.estimate.iter().for_each(|estimate| estimate.write(w));
                4
            }
            Frame::Have { doc, version, ages } => {
                let kind = write_version(w, *doc, version, if ages.is_empty() { 5 } else { 24 });
                ages.iter().for_each(|age| w.u64(*age));
                kind
            }
            Frame::Want { doc, version } => write_version(w, *doc, version, 6),
            Frame::Delta { doc, spans, others, body } => {
                write_delta(w, *doc, spans, others, body);
                7
            }
            Frame::Fragment { doc, total, offset, bytes } => {
                w.u64(*doc);
                w.u64(*total);
                w.u64(*offset);
                w.raw(bytes);
                8
            }
            Frame::Ack { doc, version } => write_version(w, *doc, version, 9),
            Frame::Prune(replica) => {
                w.u64(*replica);
                10
            }
            Frame::Graft(replica) => {
                w.u64(*replica);
                11
            }
            Frame::Presence { doc, replica, clock, age, value } => {
                w.u64(*doc);
                w.u64(*replica);
                w.u64(*clock);
                let aged = Some(*age).filter(|age| *age > 0);
                if let Some(age) = aged {
                    w.u64(age);
                }
                w.u8(u8::from(value.is_some()));
                w.raw(value.as_deref().unwrap_or_default());
                if aged.is_some() { 25 } else { 12 }
            }
            Frame::Reconcile(message) => {
                message.write(w);
                13
            }
            Frame::Cells { from, cells } => {
                w.u64(*from);
                cells.iter().for_each(|cell| cell.write(w));
                17
            }
            Frame::RequestCells { from, count } => {
                w.u64(*from);
                w.u64(*count);
                15
            }
            Frame::Cursor(moment) => {
                w.u64(*moment);
                16
            }
            Frame::Question(asked) => write_question(w, asked),
            Frame::Answer { asker, number, by } => {
                w.u64(*asker);
                w.u64(*number);
                w.u64(*by);
                19
            }
            Frame::ResetDictionary => 20,
            Frame::Resume { doc, offer } => {
                w.u64(*doc);
                w.u64(offer.total);
                w.u64(offer.offset);
                w.raw(&offer.sum.to_le_bytes());
                21
            }
            Frame::AckAll(digest) => {
                w.raw(digest);
                22
            }
            Frame::Writable(interest) => {
                write_interest(w, interest);
                23
            }
            Frame::Broadcast { doc, author, number, hops, data } => {
                w.u64(*doc);
                w.u64(*author);
                w.u64(*number);
                w.u8(*hops);
                w.raw(data);
                26
            }
            Frame::LongInterest(interest) => {
                write_interest(w, interest);
                27
            }
            Frame::Version(frame) => frame.write(w),
            Frame::Refused(refused) => {
                refused.write(w);
                31
            }
            Frame::Holder(subject) => {
                w.str(subject);
                32
            }
            Frame::Decided(interest) => {
                write_interest(w, interest);
                33
            }
            Frame::Received(frames) => {
                w.u64(*frames);
                128
            }
            Frame::Decline { doc } => {
                w.u64(*doc);
                129
            }
            Frame::Abandon => 130,
        }
    }

    /// The next frame of a message; `None` if its type is unknown.
    pub(crate) fn read(message: &mut Reader<'_>) -> Result<Option<Frame>, DecodeError> {
        let kind = message.u64()?;
        let mut body = Reader::new(message.bytes()?, &[]);
        let r = &mut body;
        let frame = match kind {
            0 => Frame::Hello(read_hello(r)?),
            1 => Frame::Interest(read_interest(r)?),
            2 => Frame::DefineDoc { kind: Kind(r.u8()?), name: read_doc_id(r)? },
            3 => Frame::DefineReplica(ReplicaId::from_bytes(read_16(r)?)),
            4 => Frame::Digest(read_digest(r)?),
            5 => Frame::Have { doc: r.u64()?, version: read_version(r, 1)?, ages: vec![] },
            6 => Frame::Want { doc: r.u64()?, version: read_version(r, 0)? },
            7 => read_delta(r)?,
            8 => Frame::Fragment { doc: r.u64()?, total: r.u64()?, offset: r.u64()?, bytes: rest(r)? },
            9 => Frame::Ack { doc: r.u64()?, version: read_version(r, 1)? },
            10 => Frame::Prune(r.u64()?),
            11 => Frame::Graft(r.u64()?),
            12 | 25 => read_presence(r, kind == 25)?,
            13 => Frame::Reconcile(Message::read(r)?),
            // Type 14 carried an earlier form of cells, and must not be reused.
            15 => Frame::RequestCells { from: r.u64()?, count: r.u64()? },
            16 => Frame::Cursor(r.u64()?),
            17 => read_cells(r)?,
            18 => Frame::Question(read_question(r)?),
            19 => Frame::Answer { asker: r.u64()?, number: r.u64()?, by: r.u64()? },
            20 => Frame::ResetDictionary,
            21 => Frame::Resume { doc: r.u64()?, offer: read_offer(r)? },
            22 => Frame::AckAll(read_16(r)?),
            23 => Frame::Writable(read_interest(r)?),
            24 => read_aged(r)?,
            26 => read_broadcast(r)?,
            27 => Frame::LongInterest(read_interest(r)?),
            28..=30 => Frame::Version(VersionFrame::read(kind, r)?),
            31 => Frame::Refused(RefusedFrame::read(r)?),
            32 => Frame::Holder(r.str()?.to_owned()),
            33 => Frame::Decided(read_interest(r)?),
            128 => Frame::Received(r.u64()?),
            129 => Frame::Decline { doc: r.u64()? },
            130 => Frame::Abandon,
            _ => return Ok(None),
        };
        body.end()?;
        Ok(Some(frame))
    }
}

fn read_offer(r: &mut Reader<'_>) -> Result<Offer, DecodeError> {
    let (total, offset, mut sum) = (r.u64()?, r.u64()?, [0; 4]);
    sum.copy_from_slice(r.raw(4)?);
    Ok(Offer { total, offset, sum: u32::from_le_bytes(sum) })
}

fn read_digest(r: &mut Reader<'_>) -> Result<Digest, DecodeError> {
    let (hash, cursor) = (read_16(r)?, r.u64()?);
    let estimate = match r.u8()? {
        0 => None,
        2 => Some(Estimate::read(r)?),
        _ => return Err(r.invalid("unknown estimate format")),
    };
    Ok(Digest { hash, cursor, estimate })
}

fn read_cells(r: &mut Reader<'_>) -> Result<Frame, DecodeError> {
    let from = r.u64()?;
    let mut cells = Vec::new();
    while r.remaining() > 0 {
        if cells.len() >= CELLS {
            return Err(r.limit("cells in a message"));
        }
        cells.push(Cell::read(r)?);
    }
    Ok(Frame::Cells { from, cells })
}

fn write_hello(w: &mut Writer, hello: &Hello) {
    w.u64(hello.oldest);
    w.u64(hello.newest);
    w.raw(hello.id.as_bytes());
    w.str(&hello.name);
    w.str(&hello.address);
    w.u8(match hello.role {
        Role::Daemon => 0,
        Role::Client => 1,
    });
    write_interest(w, &hello.interest);
    w.u64(hello.required);
    w.u64(hello.optional);
}

fn read_hello(r: &mut Reader<'_>) -> Result<Hello, DecodeError> {
    Ok(Hello {
        oldest: r.u64()?,
        newest: r.u64()?,
        id: ReplicaId::from_bytes(read_16(r)?),
        name: read_label(r)?,
        address: read_label(r)?,
        role: match r.u8()? {
            0 => Role::Daemon,
            1 => Role::Client,
            _ => return Err(r.invalid("unknown role")),
        },
        interest: read_interest(r)?,
        required: r.u64()?,
        optional: r.u64()?,
    })
}

fn write_interest(w: &mut Writer, interest: &Interest) {
    w.u64(interest.prefixes.len() as u64);
    interest.prefixes.iter().for_each(|p| w.str(p));
    w.u64(interest.names.len() as u64);
    interest.names.iter().for_each(|n| w.str(n.as_str()));
}

fn read_interest(r: &mut Reader<'_>) -> Result<Interest, DecodeError> {
    let mut interest = Interest::default();
    for _ in 0..r.count(1)? {
        let prefix = r.str()?;
        if prefix.len() > DocId::MAX_BYTES {
            return Err(r.limit("bytes in a prefix"));
        }
        interest.prefixes.push(prefix.to_owned());
    }
    for _ in 0..r.count(2)? {
        interest.names.push(read_doc_id(r)?);
    }
    if interest.prefixes.len() + interest.names.len() > MAX_INTERESTS {
        return Err(r.limit("interests on a link"));
    }
    Ok(interest)
}

fn write_question(w: &mut Writer, asked: &QueryFrame) -> u64 {
    w.u64(asked.doc);
    w.u64(asked.asker);
    w.u64(asked.number);
    w.u64(asked.round);
    w.u64(asked.reach);
    w.u8(u8::from(asked.peer.is_some()));
    if let Some(peer) = asked.peer {
        w.u64(peer);
    }
    write_entries(w, &asked.wanted);
    18
}

fn read_question(r: &mut Reader<'_>) -> Result<QueryFrame, DecodeError> {
    Ok(QueryFrame {
        doc: r.u64()?,
        asker: r.u64()?,
        number: r.u64()?,
        round: r.u64()?,
        reach: r.u64()?,
        peer: match r.u8()? {
            0 => None,
            1 => Some(r.u64()?),
            _ => return Err(r.invalid("unknown query target")),
        },
        wanted: read_version(r, 1)?,
    })
}

fn write_version(w: &mut Writer, doc: u64, version: &[Entry], kind: u64) -> u64 {
    w.u64(doc);
    write_entries(w, version);
    kind
}

fn write_entries(w: &mut Writer, version: &[Entry]) {
    w.u64(version.len() as u64);
    for (replica, seq) in version {
        w.u64(*replica);
        w.u64(*seq);
    }
}

fn read_version(r: &mut Reader<'_>, least: u64) -> Result<Vec<Entry>, DecodeError> {
    let n = r.count(2)?;
    if n > MAX_FRAME_ENTRIES {
        return Err(r.limit("entries in a version"));
    }
    let mut entries = Vec::with_capacity(n);
    for _ in 0..n {
        let entry = (r.u64()?, r.u64()?);
        if entry.1 < least || entry.1 > Dot::MAX_SEQ {
            return Err(r.invalid("sequence number out of range"));
        }
        entries.push(entry);
    }
    Ok(entries)
}

fn read_aged(r: &mut Reader<'_>) -> Result<Frame, DecodeError> {
    let (doc, version) = (r.u64()?, read_version(r, 1)?);
    let ages = version.iter().map(|_| r.u64()).collect::<Result<Vec<_>, _>>()?;
    if ages.iter().all(|age| *age == 0) {
        return Err(r.invalid("Have frame with ages has no known age"));
    }
    Ok(Frame::Have { doc, version, ages })
}

fn write_delta(w: &mut Writer, doc: u64, spans: &[(u64, u64, u64)], others: &[u64], body: &[u8]) {
    w.u64(doc);
    w.u64(spans.len() as u64);
    for (replica, after, len) in spans {
        w.u64(*replica);
        w.u64(*after);
        w.u64(*len);
    }
    w.u64(others.len() as u64);
    others.iter().for_each(|o| w.u64(*o));
    w.raw(body);
}

fn read_delta(r: &mut Reader<'_>) -> Result<Frame, DecodeError> {
    let doc = r.u64()?;
    let n = r.count(3)?;
    if n > Delta::MAX_REPLICAS {
        return Err(r.limit("replicas in a delta"));
    }
    let mut spans = Vec::with_capacity(n);
    for _ in 0..n {
        spans.push((r.u64()?, r.u64()?, r.u64()?));
    }
    let n = r.count(1)?;
    if n > Delta::MAX_REPLICAS {
        return Err(r.limit("replicas in a delta"));
    }
    let others = (0..n).map(|_| r.u64()).collect::<Result<Vec<_>, _>>()?;
    Ok(Frame::Delta { doc, spans, others, body: rest(r)? })
}

fn read_presence(r: &mut Reader<'_>, aged: bool) -> Result<Frame, DecodeError> {
    let (doc, replica, clock) = (r.u64()?, r.u64()?, r.u64()?);
    let age = if aged { r.u64()? } else { 0 };
    if aged && age == 0 {
        return Err(r.invalid("Presence frame with an age has age 0"));
    }
    let value = match r.u8()? {
        0 => None,
        1 => Some(rest(r)?),
        _ => return Err(r.invalid("unknown presence format")),
    };
    if value.as_ref().is_some_and(|v| v.len() > MAX_PRESENCE_BYTES) {
        return Err(r.limit("bytes in a presence"));
    }
    Ok(Frame::Presence { doc, replica, clock, age, value })
}

fn read_broadcast(r: &mut Reader<'_>) -> Result<Frame, DecodeError> {
    let (doc, author, number, hops) = (r.u64()?, r.u64()?, r.u64()?, r.u8()?);
    if r.remaining() > MAX_BROADCAST_BYTES {
        return Err(r.limit("bytes in a broadcast"));
    }
    Ok(Frame::Broadcast { doc, author, number, hops, data: rest(r)? })
}

fn read_doc_id(r: &mut Reader<'_>) -> Result<DocId, DecodeError> {
    r.str()?.parse().map_err(|_| r.invalid("invalid document name"))
}

fn read_label(r: &mut Reader<'_>) -> Result<String, DecodeError> {
    let label = r.str()?;
    if label.len() > MAX_LABEL { Err(r.limit("bytes in a name")) } else { Ok(label.to_owned()) }
}

fn read_16(r: &mut Reader<'_>) -> Result<[u8; 16], DecodeError> {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(r.raw(16)?);
    Ok(bytes)
}

fn rest(r: &mut Reader<'_>) -> Result<Vec<u8>, DecodeError> {
    let n = r.remaining();
    Ok(r.raw(n)?.to_vec())
}

/// The documents that a message asks for and, if `with_defined`, those that it is about, up to the first fault.
pub(crate) fn mentions(message: &[u8], with_defined: bool) -> Interest {
    let (mut r, mut mentioned) = (Reader::new(message, &[]), Interest::default());
    while r.remaining() > 0 {
        let interest = match Frame::read(&mut r) {
            Ok(Some(Frame::Hello(hello))) => hello.interest,
            Ok(Some(Frame::Interest(interest) | Frame::LongInterest(interest))) => interest,
            Ok(Some(Frame::DefineDoc { name, .. })) if with_defined => Interest::one(name),
            Ok(_) => continue,
            Err(_) => break,
        };
        mentioned.prefixes.extend(interest.prefixes);
        mentioned.names.extend(interest.names);
    }
    mentioned
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fleet;
    use crate::index::{Item, VersionHash};
    use crate::sketch::Sketch;
    use proptest::prelude::*;

    fn hex(frame: &Frame) -> String {
        frame.to_bytes().iter().map(|b| format!("{b:02x}")).collect()
    }

    #[test]
    fn the_bytes_are_frozen() {
        let delta = Frame::Delta { doc: 0, spans: vec![(1, 300, 1)], others: vec![], body: vec![9; 4] };
        assert_eq!(hex(&delta), "070b000101ac02010009090909");
        assert_eq!(hex(&Frame::Have { doc: 2, version: vec![(0, 5)], ages: vec![] }), "050402010005");
        assert_eq!(hex(&Frame::Have { doc: 2, version: vec![(0, 5)], ages: vec![300] }), "180602010005ac02");
        assert_eq!(hex(&Frame::Prune(3)), "0a0103");
        assert_eq!(hex(&Frame::Received(300)), "800102ac02");
        assert_eq!(hex(&Frame::Decline { doc: 3 }), "81010103");
        assert_eq!(hex(&Frame::Abandon), "820100");
        assert_eq!(hex(&Frame::Holder("ada".into())), "200403616461");
        let refused = RefusedFrame::new("a".parse().unwrap(), refused::Cause::Lasting, "b".into());
        assert_eq!(hex(&Frame::Refused(refused)), "1f0401610162");
        let taken = Interest { prefixes: vec!["a/".into()], names: vec!["b".parse().unwrap()] };
        assert_eq!(hex(&Frame::Writable(taken)), "17070102612f010162");
        assert_eq!(hex(&Frame::Decided(Interest::one("b".parse().unwrap()))), "210400010162");
        let (wanted, peer) = (vec![(3, 300)], Some(5));
        let asked = QueryFrame { doc: 2, asker: 4, number: 7, round: 1, reach: 3, peer, wanted };
        assert_eq!(hex(&Frame::Question(asked)), "120b020407010301050103ac02");
        assert_eq!(hex(&Frame::Answer { asker: 4, number: 300, by: 1 }), "130404ac0201");
        let presence = |age| Frame::Presence { doc: 1, replica: 0, clock: 7, age, value: Some(vec![1, 2]) };
        assert_eq!(hex(&presence(0)), "0c06010007010102");
        assert_eq!(hex(&presence(300)), "1908010007ac02010102");
        let hello = Frame::Hello(Hello {
            oldest: 1,
            newest: 1,
            id: ReplicaId::from_u128(5),
            name: "a".into(),
            address: String::new(),
            role: Role::Client,
            interest: Interest { prefixes: vec!["n/".into()], names: vec![] },
            required: 0,
            optional: 0,
        });
        assert_eq!(hex(&hello), "001d0101000000000000000000000000000000050161000101026e2f000000");
    }

    #[test]
    fn a_digest_with_an_estimate_that_no_release_wrote_is_refused() {
        let body = [[7; 16].as_slice(), &[5, 1], &[0; 64]].concat();
        let bytes = [[4, body.len() as u8].as_slice(), &body].concat();
        let error = Frame::read(&mut Reader::new(&bytes, &[])).unwrap_err();
        assert!(error.to_string().contains("estimate format"), "{error}");
    }

    #[test]
    fn the_bytes_of_sketches_are_frozen() {
        let mut sketch = Sketch::new(Fleet::of("secret"));
        sketch.add(Item::new(&"notes/a".parse().unwrap(), Kind::DOC, VersionHash::default()));
        let estimate = Some(sketch.estimate());
        let digest = hex(&Frame::Digest(Digest { hash: [7; 16], cursor: 5, estimate }));
        assert_eq!(
            digest,
            "0452070707070707070707070707070707070502\
             00010100000000010101000100ffffff000000000001ff0100ff000001ffff00\
             00ff000000000000ff000001ff0000ff00010100ffff01ff000000000001ff01"
        );
        let cells = hex(&Frame::Cells { from: 0, cells: sketch.cells()[..2].to_vec() });
        assert_eq!(cells, "11190034ce1d8e74b14e7a19c15836000000000000000000000000");
    }

    #[test]
    fn a_frame_of_unknown_type_is_skipped() {
        let mut bytes = vec![99, 2, 1, 2];
        bytes.extend(Frame::Graft(1).to_bytes());
        let mut r = Reader::new(&bytes, &[]);
        assert_eq!(Frame::read(&mut r).unwrap(), None);
        assert_eq!(Frame::read(&mut r).unwrap(), Some(Frame::Graft(1)));
    }

    proptest! {
        #[test]
        fn decoded_frames_encode_to_the_same_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..64), kind in 0u8..64) {
            let mut framed = vec![kind, bytes.len() as u8];
            framed.extend(&bytes);
            if let Ok(Some(frame)) = Frame::read(&mut Reader::new(&framed, &[])) {
                prop_assert_eq!(frame.to_bytes(), framed);
            }
        }
    }
}
