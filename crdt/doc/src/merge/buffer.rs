//! [`DeltaBuffer`]: holds deltas that arrive before the events that they depend on.

use std::cmp::Ordering;

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Applied, ApplyError, Delta, Dot, Replicated, Span, VersionVector, messages};

/// Applies deltas to a document in whatever order they arrive.
///
/// [`Replicated::apply`] rejects a delta whose dependencies are missing. This buffer keeps such a delta, and
/// applies it as soon as they have arrived. Use one buffer for each document. It lives in memory only, and
/// its deltas are not part of the document's version.
///
/// Each waiting delta is indexed by an event that it lacks, so `n` deltas for a [`Doc`](crate::Doc) take
/// `O(n log n)` on top of applying them, in any order. Other [`Replicated`] types work too. If such a type
/// does not report all [`dependencies`](Replicated::dependencies) of a delta, that delta is tried again
/// whenever the document has advanced.
///
/// ```
/// use crdt::doc::DeltaBuffer;
/// use crdt::{Doc, ReplicaId, Replicated};
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let deltas = ["a", "b", "c"].map(|letter| {
///     let before = alice.version().clone();
///     alice.transact(0, |tx| tx.text("note").insert(usize::MAX, letter));
///     alice.delta_since(&before)
/// });
///
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// let mut buffer = DeltaBuffer::new();
/// buffer.apply(&mut bob, &deltas[2])?;
/// buffer.apply(&mut bob, &deltas[1])?;
/// assert_eq!((buffer.len(), buffer.missing(&bob)), (2, deltas[0].spans.clone()));
/// assert!(buffer.bytes() > 0);
///
/// buffer.apply(&mut bob, &deltas[0])?;
/// assert!(buffer.is_empty());
/// assert_eq!(bob.get("/note"), Some("abc".into()));
/// # Ok::<(), crdt::doc::BufferError>(())
/// ```
#[derive(Clone, Debug)]
pub struct DeltaBuffer {
    /// The deltas, by the event that they wait for. Under `None` are those for which that is unknown.
    waiting: SortedMap<Option<Dot>, SortedMap<Waiting, Conditions>>,
    len: usize,
    bytes: usize,
    max_deltas: usize,
    max_bytes: usize,
    /// The number of events that the document had after the last call that left deltas waiting. A different
    /// number shows that it has received events in another way.
    document_events: u64,
}

/// A delta in the buffer. It is ordered by its whole content, so that only exact copies count as duplicates:
/// an invalid delta must not displace a valid one with the same spans.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Waiting(Delta);

impl Ord for Waiting {
    fn cmp(&self, Waiting(other): &Self) -> Ordering {
        let Waiting(this) = self;
        (&this.spans, &this.others, &this.body).cmp(&(&other.spans, &other.others, &other.body))
    }
}

impl PartialOrd for Waiting {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// When a waiting delta can be applied.
#[derive(Clone, Debug)]
struct Conditions {
    /// The events that it still needs. It waits for the last of them.
    dependencies: Vec<Dot>,
    /// The latest timestamp that its events may have.
    latest_ms: u64,
}

impl Conditions {
    /// Drops dependencies that are met, and returns one that is not.
    fn next_missing(&mut self, version: &VersionVector) -> Option<Dot> {
        while self.dependencies.pop_if(|event| version.contains(*event)).is_some() {}
        self.dependencies.last().copied()
    }
}

/// What a call of a [`DeltaBuffer`] did to the document.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// Whether the delta that was passed in now waits in the buffer.
    pub buffered: bool,
    /// The events that were new to the document, from that delta and from those that had waited.
    pub novel: Vec<Span>,
    /// Deltas that had waited, and that the document rejected once their dependencies were there. They have
    /// left the buffer.
    pub rejected: Vec<(Delta, ApplyError)>,
}

/// Why a [`DeltaBuffer`] did not take a delta. The document and the buffer are unchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum BufferError {
    /// The delta has to wait, but the buffer already holds the maximum number of deltas.
    TooManyDeltas {
        /// The maximum number of deltas.
        limit: usize,
    },
    /// The delta has to wait, but would take the buffer over its maximum size.
    TooManyBytes {
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The document rejected the delta for a reason other than missing dependencies.
    Rejected(ApplyError),
}

messages! { BufferError from ApplyError as Rejected {
    Self::TooManyDeltas { limit } => "the delta depends on missing events, and the buffer is at its limit of \
        {limit} deltas; the delta was not kept",
    Self::TooManyBytes { limit } => "the delta depends on missing events, and would take the buffer over its \
        limit of {limit} bytes; the delta was not kept",
    Self::Rejected(error) => "{error}",
} }

impl DeltaBuffer {
    /// The number of deltas that a buffer holds by default.
    pub const DEFAULT_MAX_DELTAS: usize = 100_000;
    /// The total [encoded size](Delta::encoded_len) of the deltas that a buffer holds by default: 64 MiB.
    pub const DEFAULT_MAX_BYTES: usize = 64 << 20;

    /// Creates an empty buffer with the default limits.
    pub fn new() -> Self {
        Self::with_limits(Self::DEFAULT_MAX_DELTAS, Self::DEFAULT_MAX_BYTES)
    }

    /// Creates an empty buffer that holds at most `max_deltas` deltas, with a total
    /// [encoded size](Delta::encoded_len) of at most `max_bytes`. A full buffer still takes every delta that
    /// does not have to wait.
    pub fn with_limits(max_deltas: usize, max_bytes: usize) -> Self {
        DeltaBuffer { waiting: SortedMap::new(), len: 0, bytes: 0, max_deltas, max_bytes, document_events: 0 }
    }

    /// Applies a delta to `doc`, or keeps a copy if its dependencies are missing. Then applies all waiting
    /// deltas that have become ready. A duplicate of a waiting delta takes no room.
    ///
    /// # Errors
    /// See [`BufferError`]. Errors of deltas that had waited are in [`Delivery::rejected`] instead.
    pub fn apply(&mut self, doc: &mut dyn Replicated, delta: &Delta) -> Result<Delivery, BufferError> {
        self.apply_until(doc, delta, u64::MAX)
    }

    /// Like [`apply`](Self::apply), with the guard against clock skew of [`Replicated::apply_until`]. A delta
    /// that has to wait is later checked against the same `latest_ms`.
    ///
    /// # Errors
    /// See [`BufferError`].
    ///
    /// ```
    /// use crdt::doc::{BufferError, DeltaBuffer};
    /// # use crdt::{ApplyError, Doc, ReplicaId, Replicated};
    /// # let [mut alice, mut bob] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// alice.transact(9_000_000, |tx| tx.put("title", "from the future"));
    /// let delta = alice.delta_since(bob.version());
    /// let refused = DeltaBuffer::new().apply_until(&mut bob, &delta, 60_000);
    /// assert!(matches!(refused, Err(BufferError::Rejected(ApplyError::Early(_)))));
    /// ```
    pub fn apply_until(
        &mut self,
        doc: &mut dyn Replicated,
        delta: &Delta,
        latest_ms: u64,
    ) -> Result<Delivery, BufferError> {
        let is_stale = !self.is_empty() && doc.version().total() != self.document_events;
        let mut delivery = Delivery::default();
        match doc.apply_until(delta, latest_ms) {
            Ok(Applied { novel }) => delivery.novel = novel,
            Err(ApplyError::Missing) => {
                self.admit(doc, delta, latest_ms)?;
                delivery.buffered = true;
            }
            Err(error) => return Err(error.into()),
        }
        if !self.is_empty() {
            let arrived = if is_stale { all_events(doc) } else { delivery.novel.clone() };
            self.release(doc, arrived, &mut delivery);
            delivery.buffered &= !delta.is_known_to(doc.version());
        }
        Ok(delivery)
    }

    /// Applies the waiting deltas that have become ready because `doc` received events in another way, and
    /// drops those whose events it already has. Takes time proportional to the number of waiting deltas.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, doc::DeltaBuffer};
    /// # let [mut alice, mut bob] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// alice.transact(0, |tx| tx.put("x", 1));
    /// let (first, version) = (alice.delta_since(bob.version()), alice.version().clone());
    /// alice.transact(0, |tx| tx.put("y", 2));
    /// let mut buffer = DeltaBuffer::new();
    /// buffer.apply(&mut bob, &alice.delta_since(&version))?;
    /// bob.apply(&first)?; // not through the buffer
    /// buffer.retry(&mut bob);
    /// assert_eq!(bob.value(), alice.value());
    /// # Ok::<(), crdt::doc::BufferError>(())
    /// ```
    pub fn retry(&mut self, doc: &mut dyn Replicated) -> Delivery {
        let mut delivery = Delivery::default();
        let arrived = all_events(doc);
        self.release(doc, arrived, &mut delivery);
        for (Waiting(delta), conditions) in std::mem::take(&mut self.waiting).into_values().flatten() {
            self.discount(&delta);
            if !delta.is_known_to(doc.version()) {
                self.insert(Waiting(delta), conditions);
            }
        }
        delivery
    }

    /// Returns the events that the waiting deltas are known to need, and that are neither in `doc` nor in the
    /// buffer, sorted by replica. Those events may depend on others in turn.
    ///
    /// If the buffer has all of these events, but in deltas that wait for each other, they are returned too.
    /// To get everything at once, send the version of `doc` to a replica that is ahead, and pass its
    /// [`delta_since`](Replicated::delta_since) to [`apply`](Self::apply).
    pub fn missing(&self, doc: &dyn Replicated) -> Vec<Span> {
        let mut needed = VersionVector::new();
        let mut buffered: Vec<Span> = Vec::new();
        for (Waiting(delta), conditions) in self.waiting.values().flatten() {
            for event in &conditions.dependencies {
                needed.advance(event.replica, event.seq);
            }
            buffered.extend(&delta.spans);
        }
        let needed: DotRanges = needed.since(doc.version()).collect();
        let gaps = needed.without(&buffered.into_iter().collect());
        if gaps.is_empty() { needed } else { gaps }.iter_ranges().collect()
    }

    /// The number of waiting deltas.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether no delta is waiting.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The total [encoded size](Delta::encoded_len) of the waiting deltas.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Drops all waiting deltas, for example because their dependencies will never arrive.
    pub fn clear(&mut self) {
        *self = Self::with_limits(self.max_deltas, self.max_bytes);
    }

    /// Keeps a new delta, unless it is a duplicate or there is no room.
    fn admit(&mut self, doc: &dyn Replicated, delta: &Delta, latest_ms: u64) -> Result<(), BufferError> {
        let dependencies =
            doc.dependencies(delta).iter().map(|(replica, seq)| Dot::new(replica, seq)).collect();
        let mut conditions = Conditions { dependencies, latest_ms };
        let event = conditions.next_missing(doc.version());
        let waiting = Waiting(delta.clone());
        if !self.waiting.get(&event).is_some_and(|deltas| deltas.contains_key(&waiting)) {
            if self.len >= self.max_deltas {
                return Err(BufferError::TooManyDeltas { limit: self.max_deltas });
            }
            if delta.encoded_len() > self.max_bytes - self.bytes {
                return Err(BufferError::TooManyBytes { limit: self.max_bytes });
            }
        }
        self.insert(waiting, conditions);
        Ok(())
    }

    /// Files a delta under its last dependency, in place of any duplicate.
    fn insert(&mut self, waiting: Waiting, conditions: Conditions) {
        let bytes = waiting.0.encoded_len();
        let deltas = self.waiting.entry(conditions.dependencies.last().copied()).or_default();
        if deltas.insert(waiting, conditions).is_none() {
            self.len += 1;
            self.bytes += bytes;
        }
    }

    /// Updates the totals for a delta that was taken out of `waiting`.
    fn discount(&mut self, delta: &Delta) {
        self.len -= 1;
        self.bytes -= delta.encoded_len();
    }

    /// Applies the deltas that waited for the `arrived` events, then those that waited for these deltas, and
    /// so on.
    fn release(&mut self, doc: &mut dyn Replicated, mut arrived: Vec<Span>, delivery: &mut Delivery) {
        while !arrived.is_empty() {
            while let Some(span) = arrived.pop() {
                let events = Some(Dot::new(span.replica, 0))..=Some(Dot::new(span.replica, span.to));
                let awaited: Vec<Option<Dot>> = self.waiting.range(events).map(|(event, _)| *event).collect();
                for event in awaited {
                    arrived.extend_from_slice(self.wake(doc, event, delivery));
                }
            }
            arrived.extend_from_slice(self.wake(doc, None, delivery));
        }
        self.document_events = doc.version().total();
    }

    /// Applies the deltas that waited for an event, or files them under their next missing dependency.
    /// Returns the events that this added to the document.
    fn wake<'a>(
        &mut self,
        doc: &mut dyn Replicated,
        event: Option<Dot>,
        delivery: &'a mut Delivery,
    ) -> &'a [Span] {
        let known = delivery.novel.len();
        for (Waiting(delta), mut conditions) in self.waiting.remove(&event).unwrap_or_default() {
            self.discount(&delta);
            let result = match conditions.next_missing(doc.version()) {
                Some(_) => Err(ApplyError::Missing),
                None => doc.apply_until(&delta, conditions.latest_ms),
            };
            match result {
                Ok(Applied { novel }) => delivery.novel.extend(novel),
                Err(ApplyError::Missing) => self.insert(Waiting(delta), conditions),
                Err(error) => delivery.rejected.push((delta, error)),
            }
        }
        &delivery.novel[known..]
    }
}

impl Default for DeltaBuffer {
    fn default() -> Self {
        Self::new()
    }
}

fn all_events(doc: &dyn Replicated) -> Vec<Span> {
    doc.version().since(&VersionVector::new()).collect()
}
