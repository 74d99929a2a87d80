//! Causal delivery. [`CausalBuffer`] releases each operation exactly once, after all operations that its
//! author had seen.

use alloc::vec;
use alloc::vec::Vec;
use core::panic::{RefUnwindSafe, UnwindSafe};

use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::hlc::Hlc;
use crate::id::{Dot, Span};
use crate::util::sorted::SortedMap;

/// An operation tagged with its event id, its causal past and its timestamp. This is the message of *tagged
/// causal broadcast*.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tagged<O> {
    /// The id of the event.
    pub dot: Dot,
    /// The events that the author had seen. Of the author's own events, it contains exactly those before this
    /// one.
    pub past: VersionVector,
    /// The time of the operation, according to the author's clock.
    pub stamp: Hlc,
    /// The operation itself.
    pub op: O,
}

/// The error returned when an operation is rejected. The buffer is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ReceiveError {
    /// The buffer is full of operations that wait for their dependencies. Request the
    /// [missing](CausalBuffer::missing) ones, then send this operation again.
    Full(usize),
    /// The operation's causal past does not end with its author's previous event. The author broke the
    /// protocol.
    Invalid,
}

messages! { ReceiveError {
    Self::Full(waiting) => "the buffer is full: {waiting} operations are waiting for dependencies; nothing was applied",
    Self::Invalid => "the operation does not follow its author's previous event; nothing was applied",
} }

/// A bounded buffer that holds out-of-order operations until their dependencies have been delivered.
///
/// Receiving an operation takes `O(log n)` time plus the number of replicas in its causal past, and the same
/// again each time it has to wait for a dependency.
///
/// Source: Birman, Schiper, Stephenson, "Lightweight causal and atomic group multicast", 1991.
///
/// ```
/// use crdt::causal::{CausalBuffer, Tagged};
/// use crdt::{Dot, Hlc, ReplicaId, VersionVector};
/// let a = ReplicaId::from_u128(1);
/// let op = |seq| Tagged {
///     dot: Dot::new(a, seq),
///     past: [(a, seq - 1)].into_iter().filter(|past| past.1 > 0).collect(),
///     stamp: Hlc::ZERO,
///     op: seq,
/// };
/// let mut buffer = CausalBuffer::new(100);
/// assert!(buffer.receive(op(2))?.is_empty()); // out of order, so it waits
/// assert_eq!(buffer.missing()[0].to, 1); // the event to request
/// let delivered: Vec<u64> = buffer.receive(op(1))?.into_iter().map(|tagged| tagged.op).collect();
/// assert_eq!(delivered, [1, 2]);
/// assert!(buffer.receive(op(1))?.is_empty()); // a duplicate is ignored
/// # Ok::<(), crdt::causal::ReceiveError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CausalBuffer<O> {
    seen: VersionVector,
    waiting: SortedMap<Dot, Tagged<O>>,
    /// Which operations wait for an event.
    blocked: SortedMap<Dot, Vec<Dot>>,
    limit: usize,
}

// These bounds are part of the released API, and the fields alone would give stricter ones.
impl<O> Unpin for CausalBuffer<O> {}
impl<O> UnwindSafe for CausalBuffer<O> where O: RefUnwindSafe {}

impl<O> CausalBuffer<O> {
    /// Creates a buffer that holds at most `limit` waiting operations.
    pub fn new(limit: usize) -> Self {
        CausalBuffer {
            seen: VersionVector::new(),
            waiting: SortedMap::new(),
            blocked: SortedMap::new(),
            limit,
        }
    }

    /// A buffer behind which these operations have been delivered.
    pub(crate) fn after(seen: VersionVector, limit: usize) -> Self {
        CausalBuffer { seen, ..Self::new(limit) }
    }

    /// Returns the version of the operations that have been delivered.
    pub fn seen(&self) -> &VersionVector {
        &self.seen
    }

    /// Returns the number of operations that are waiting for dependencies.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Receives an operation, and returns the operations that can now be delivered, in causal order.
    /// Operations may arrive in any order.
    ///
    /// # Errors
    /// See [`ReceiveError`].
    pub fn receive(&mut self, op: Tagged<O>) -> Result<Vec<Tagged<O>>, ReceiveError> {
        if op.dot.seq == 0 || op.past.get(op.dot.replica) != op.dot.seq - 1 {
            return Err(ReceiveError::Invalid);
        }
        if self.seen.contains(op.dot) || self.waiting.contains_key(&op.dot) {
            return Ok(Vec::new());
        }
        if self.blocker(&op).is_some() && self.waiting.len() >= self.limit {
            return Err(ReceiveError::Full(self.waiting.len()));
        }
        let (mut ready, mut delivered) = (vec![op], Vec::new());
        while let Some(op) = ready.pop() {
            if let Some(blocker) = self.blocker(&op) {
                self.blocked.entry(blocker).or_default().push(op.dot);
                self.waiting.insert(op.dot, op);
                continue;
            }
            self.seen.advance(op.dot.replica, op.dot.seq);
            let woken = self.blocked.remove(&op.dot).unwrap_or_default();
            ready.extend(woken.iter().filter_map(|dot| self.waiting.remove(dot)));
            delivered.push(op);
        }
        Ok(delivered)
    }

    /// Counts an operation as delivered if it is new, lacks nothing, and releases no other. Otherwise it returns
    /// `false`, and the operation must go through [`receive`](Self::receive).
    pub(crate) fn admit_if_next(&mut self, op: &Tagged<O>) -> bool {
        let follows_author = op.dot.seq.checked_sub(1) == Some(op.past.get(op.dot.replica));
        let is_ready = follows_author && self.waiting.is_empty() && self.seen.covers(&op.past);
        is_ready && self.seen.advance(op.dot.replica, op.dot.seq)
    }

    /// Counts an event and the earlier ones of its author as delivered, for a transport that orders them itself.
    pub(crate) fn pass(&mut self, dot: Dot) {
        self.seen.advance(dot.replica, dot.seq);
    }

    /// Drops all waiting operations, as if they had never arrived.
    pub fn drop_waiting(&mut self) {
        self.waiting.clear();
        self.blocked.clear();
    }

    /// Returns the runs of events that waiting operations depend on and that have not arrived.
    pub fn missing(&self) -> Vec<Span> {
        let mut wanted = VersionVector::new();
        self.waiting.values().for_each(|op| wanted.merge(&op.past));
        let here = |replica| self.waiting.keys().filter(move |dot| dot.replica == replica).map(|dot| dot.seq);
        let mut missing = Vec::new();
        for mut span in wanted.since(&self.seen) {
            for seq in here(span.replica).filter(|seq| *seq <= span.to).collect::<Vec<_>>() {
                if span.after + 1 < seq {
                    missing.push(Span { to: seq - 1, ..span });
                }
                span.after = seq;
            }
            if span.after < span.to {
                missing.push(span);
            }
        }
        missing
    }

    /// An event that must be delivered before this operation.
    fn blocker(&self, op: &Tagged<O>) -> Option<Dot> {
        op.past.since(&self.seen).next().map(|span| Dot::new(span.replica, span.to))
    }
}

impl<O: Encode> Encode for Tagged<O> {
    fn encode(&self, w: &mut Writer) {
        w.dot(self.dot);
        self.past.encode(w);
        self.stamp.encode(w);
        w.value_frame(|w| self.op.encode(w));
    }
}

impl<O: Decode> Decode for Tagged<O> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let Tagged { dot, past, stamp, op } = Tagged::decode_skippable(r)?;
        Ok(Tagged { dot, past, stamp, op: op.ok_or_else(|| r.invalid("unknown operation"))? })
    }
}

impl<O: Decode> Tagged<Option<O>> {
    /// Reads a tagged operation. In the framed form, an operation that cannot be decoded leaves only its tag.
    pub(crate) fn decode_skippable(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (dot, past) = (r.dot()?, VersionVector::decode(r)?);
        if past.get(dot.replica) != dot.seq - 1 {
            return Err(r.invalid("an operation does not follow its author's previous event"));
        }
        Ok(Tagged { dot, past, stamp: Hlc::decode(r)?, op: r.skippable(O::decode)? })
    }
}
