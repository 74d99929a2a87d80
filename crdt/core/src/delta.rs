//! [`Delta`] carries events between replicas, and [`Replicated`] types produce and apply deltas.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};
use crate::util::sort::LeanSort;

/// A set of events of one document, encoded by the document's type.
///
/// Relays need only the spans; only the document's type reads the body. The body refers to replicas by index into
/// [`table`](Self::table): first those of the spans, then `others`.
///
/// ```
/// use crdt::{Delta, ReplicaId, Span};
/// let span = Span { replica: ReplicaId::from_u128(1), after: 0, to: 2 };
/// let delta = Delta { spans: vec![span], others: vec![], body: vec![7] };
/// assert_eq!(Delta::from_bytes(&delta.to_bytes()).unwrap(), delta);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Delta {
    /// The events that the delta contains: one span for each replica, sorted by replica.
    pub spans: Vec<Span>,
    /// Replicas that the body refers to without events in this delta, in order of first use.
    pub others: Vec<ReplicaId>,
    /// The events, encoded by the document's type.
    pub body: Vec<u8>,
}

impl Delta {
    /// The maximum number of replicas that a delta on a link may refer to, and have events of.
    pub const MAX_REPLICAS: usize = 65_536;

    /// Whether the delta contains no events.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// The replicas that the indices in the body refer to.
    pub fn table(&self) -> Vec<ReplicaId> {
        self.replicas().collect()
    }

    /// The same replicas as in [`table`](Self::table).
    #[doc(hidden)]
    #[inline]
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaId> {
        self.spans.iter().map(|s| s.replica).chain(self.others.iter().copied())
    }

    /// Returns the number of events in the delta.
    pub fn events(&self) -> u64 {
        self.spans.iter().fold(0, |n, s| n.saturating_add(s.len()))
    }

    /// For each author, the events that precede those in this delta.
    #[doc(hidden)]
    pub fn base(&self) -> VersionVector {
        self.spans.iter().filter(|span| span.after > 0).map(|span| (span.replica, span.after)).collect()
    }

    /// Its approximate size in memory, in bytes.
    #[doc(hidden)]
    #[inline]
    pub fn size(&self) -> usize {
        self.body.len() + 24 * self.spans.len() + 16 * self.others.len()
    }

    /// Whether `version` already contains every event of this delta.
    #[inline]
    pub fn is_known_to(&self, version: &VersionVector) -> bool {
        self.spans.iter().all(|s| version.get(s.replica) >= s.to)
    }

    /// Returns a writer for the body of a delta with these spans.
    ///
    /// ```
    /// # use crdt::{Delta, ReplicaId, Span};
    /// let spans = vec![Span { replica: ReplicaId::from_u128(1), after: 0, to: 1 }];
    /// let mut w = Delta::writer(&spans); // in a Replicated type of your own
    /// w.str("what the event did");
    /// let delta = Delta::from_writer(spans, w);
    /// assert_eq!((delta.events(), delta.body.len()), (1, 19));
    /// ```
    #[inline]
    pub fn writer(spans: &[Span]) -> Writer {
        Writer::with_table(spans.iter().map(|s| s.replica))
    }

    /// Combines the spans and the writer that [`Delta::writer`] made for them into a delta.
    #[inline]
    pub fn from_writer(spans: Vec<Span>, w: Writer) -> Self {
        let others = w.table()[spans.len()..].to_vec();
        Delta { spans, others, body: w.into_body() }
    }

    /// Encodes the delta in its stand-alone form, with full replica ids. The sync protocol has a shorter one.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.head(self.body.len());
        bytes.extend_from_slice(&self.body);
        bytes
    }

    /// The length of [`to_bytes`](Self::to_bytes).
    pub fn encoded_len(&self) -> usize {
        self.head(0).len() + self.body.len()
    }

    /// Whether [`encoded_len`](Self::encoded_len) is over a limit. A small delta is not measured.
    #[doc(hidden)]
    pub fn is_larger_than(&self, limit: usize) -> bool {
        let longest_head = 30 + 36 * self.spans.len() + 16 * self.others.len();
        self.body.len() + longest_head > limit && self.encoded_len() > limit
    }

    /// The encoded delta up to the body, with capacity for `room` more bytes.
    #[doc(hidden)]
    pub fn head(&self, room: usize) -> Vec<u8> {
        let mut w = Writer::with_capacity(16 + 28 * self.spans.len() + 16 * self.others.len() + room);
        w.u64(self.spans.len() as u64);
        for span in &self.spans {
            w.raw(span.replica.as_bytes());
            w.u64(span.after);
            w.u64(span.len());
        }
        w.u64(self.others.len() as u64);
        for id in &self.others {
            w.raw(id.as_bytes());
        }
        w.u64(self.body.len() as u64);
        w.into_body()
    }

    /// Decodes bytes that [`to_bytes`](Self::to_bytes) wrote.
    ///
    /// # Errors
    /// Fails if the bytes are not the canonical encoding of a delta.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut r = Reader::new(bytes, &[]);
        let spans = read_spans(&mut r)?;
        let n = r.count(16)?;
        let mut others = Vec::new();
        for _ in 0..n {
            others.push(read_id(&mut r)?);
        }
        let body = r.bytes()?.to_vec();
        r.end()?;
        let delta = Delta { spans, others, body };
        delta.check_table(&r)?;
        Ok(delta)
    }

    /// Checks that no replica is named twice.
    #[doc(hidden)]
    #[inline]
    pub fn check_table(&self, r: &Reader<'_>) -> Result<(), DecodeError> {
        if self.others.is_empty() {
            return Ok(()); // spans are sorted by replica
        }
        // Most deltas have so few that all pairs can be compared.
        let twice = if let ([span], [other]) = (self.spans.as_slice(), self.others.as_slice()) {
            span.replica == *other
        } else {
            let mut table = self.table();
            table.lean_sort_unstable();
            table.windows(2).any(|w| w[0] == w[1])
        };
        if twice {
            return Err(r.invalid("duplicate replica id"));
        }
        Ok(())
    }
}

/// Reads the spans at the start of an encoded delta.
#[doc(hidden)]
#[inline]
pub fn read_spans(r: &mut Reader<'_>) -> Result<Vec<Span>, DecodeError> {
    let n = r.count(18)?;
    let mut spans: Vec<Span> = Vec::with_capacity(n);
    for _ in 0..n {
        let replica = read_id(r)?;
        let (after, len) = (r.u64()?, r.u64()?);
        spans.push(span(r, spans.last(), replica, after, len)?);
    }
    Ok(spans)
}

/// Makes a span from its parts, checked against the previous one.
#[doc(hidden)]
#[inline]
pub fn span(
    r: &Reader<'_>,
    last: Option<&Span>,
    replica: ReplicaId,
    after: u64,
    len: u64,
) -> Result<Span, DecodeError> {
    let to = after.checked_add(len).filter(|to| len > 0 && *to <= Dot::MAX_SEQ);
    let to = to.ok_or_else(|| r.invalid("span is empty or exceeds the maximum sequence number"))?;
    if last.is_some_and(|last| last.replica >= replica) {
        return Err(r.invalid("spans must be sorted by replica"));
    }
    Ok(Span { replica, after, to })
}

/// Reads a full replica id.
#[doc(hidden)]
#[inline]
pub fn read_id(r: &mut Reader<'_>) -> Result<ReplicaId, DecodeError> {
    let mut id = [0; 16];
    id.copy_from_slice(r.raw(16)?);
    Ok(ReplicaId::from_bytes(id))
}

impl Encode for ReplicaId {
    fn encode(&self, w: &mut Writer) {
        w.replica(*self);
    }
}

impl Decode for ReplicaId {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.replica()
    }
}

/// A type that replicates by exchanging deltas.
///
/// The sync protocol needs three things from it: its [`version`](Self::version), the [delta
/// between](Self::delta_between) two versions, and a way to [`apply`](Self::apply) a delta. The other methods
/// have defaults.
///
/// Every edit, including a removal, adds at least one event by its author. The version therefore says exactly
/// what a replica has seen, and replicas with equal versions have equal states.
///
/// ```
/// use crdt::{Doc, ReplicaId, Replicated};
///
/// /// Syncs in one direction, for any replicated type.
/// fn pull(to: &mut impl Replicated, from: &impl Replicated) -> Result<(), crdt::ApplyError> {
///     let delta = from.delta_since(to.version());
///     to.apply(&delta).map(drop)
/// }
///
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(0, |tx| tx.put("title", "hello"));
/// pull(&mut bob, &alice)?;
/// assert_eq!(bob.version(), alice.version());
/// # Ok::<(), crdt::ApplyError>(())
/// ```
pub trait Replicated {
    /// Returns the version: the events that this replica has seen.
    fn version(&self) -> &VersionVector;

    /// Returns the delta that a replica at `since` lacks: exactly the events in `self.version() - since`.
    /// Events in `since` that this replica has not seen are ignored. A `Doc` may return its snapshot
    /// instead of a delta of 8 KiB or more, if that is shorter.
    fn delta_since(&self, since: &VersionVector) -> Delta {
        self.delta_between(since, self.version())
    }

    /// Returns the delta with exactly the events in `until - since`. Both versions are first limited to the
    /// events that this replica has. If `until` has them all, the result is that of
    /// [`delta_since`](Self::delta_since), which may be a snapshot.
    ///
    /// Neither version need ever have existed: to leave out an author, lower its entry in `until`, or raise it in
    /// `since`. A receiver that cannot apply the delta without the omitted events rejects it with
    /// [`ApplyError::Missing`], and never with another error.
    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta;

    /// Whether a replica at `since` lacks events that were garbage-collected here.
    ///
    /// The delta for such a replica is always a snapshot. The replica can apply it unless it has edits that
    /// this one lacks, in which case it fails with [`ApplyError::Behind`].
    ///
    /// By default, this is `false`, for types without garbage collection.
    fn is_behind(&self, since: &VersionVector) -> bool {
        let _ = since;
        false
    }

    /// Returns a version that is about `events` events past `since`, for splitting a large delta.
    ///
    /// A replica at `since` can apply the delta up to that version, but the step may end inside a
    /// transaction. The sync protocol therefore uses it only if a [`whole_step`](Self::whole_step) is too
    /// large.
    ///
    /// By default, the whole delta is one step.
    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        let _ = (since, events);
        self.version().clone()
    }

    /// Like [`step`](Self::step), but ends at a transaction boundary, even if that takes many more events.
    /// The sync protocol sends large deltas in such steps.
    ///
    /// By default, this is [`step`](Self::step), for types that never divide a transaction.
    ///
    /// ```
    /// use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "one transaction"));
    /// assert_eq!(doc.step(&VersionVector::new(), 3).total(), 3);
    /// assert_eq!(&doc.whole_step(&VersionVector::new(), 3), doc.version());
    /// ```
    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.step(since, events)
    }

    /// Applies a delta. Applying it again has no effect. Deltas may arrive in any order, except that a delta
    /// is rejected while events that it depends on are missing.
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged.
    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError>;

    /// Returns a version that a replica must have reached before it can [`apply`](Self::apply) a delta.
    ///
    /// The result may be incomplete, but must not include events that the delta can be applied without. By
    /// default, it has the events that precede the delta's spans. A `Doc` also finds the events of other
    /// authors that the delta builds on.
    ///
    /// ```
    /// use crdt::{Doc, ReplicaId, Replicated};
    /// let [mut alice, mut bob, carol] = [1, 2, 3].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// alice.transact(0, |tx| tx.put("title", "Draft"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// bob.transact(1, |tx| tx.put("title", "Final"));
    /// assert_eq!(&carol.dependencies(&bob.delta_since(alice.version())), alice.version());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    fn dependencies(&self, delta: &Delta) -> VersionVector {
        delta.base()
    }

    /// Applies a delta that this replica accepted earlier and has read back from its own storage. It skips the checks
    /// that earlier releases did not make, so that everything they stored still opens.
    ///
    /// By default, this is [`apply`](Self::apply).
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged.
    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply(delta)
    }

    /// Runs the slow checks that [`apply`](Self::apply) skips. For example, a `Doc` decodes the history in a
    /// snapshot, which `apply` leaves compressed. The daemon calls this before it applies a delta.
    ///
    /// By default, there are no such checks.
    ///
    /// # Errors
    /// See [`ApplyError`].
    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        let _ = delta;
        Ok(())
    }

    /// Applies a delta, unless it contains a new event with a timestamp after `latest_ms`, in milliseconds
    /// since the Unix epoch.
    ///
    /// This guards against clock skew: a write from the future would win over every write until that time.
    /// For deltas from other replicas, pass the wall-clock time plus a minute. An event that has to sort after an
    /// existing one needs a later timestamp, so it may be as late as the events that are already here. If such an
    /// event cannot be told from one by a clock that is even further ahead, it is refused. That is rare unless the
    /// delta has thousands of events. A `sync::Node` with a clock accepts both.
    ///
    /// By default, this is [`apply`](Self::apply), for types without timestamps.
    ///
    /// # Errors
    /// [`ApplyError::Early`], and those of [`apply`](Self::apply); the document is then unchanged.
    ///
    /// ```
    /// use crdt::{ApplyError, Doc, ReplicaId, Replicated};
    /// let (mut alice, mut bob) = (Doc::new(ReplicaId::from_u128(1)), Doc::new(ReplicaId::from_u128(2)));
    /// let (now, minute, hour) = (1_000_000_000, 60_000, 3_600_000);
    /// alice.transact(now + hour, |tx| tx.put("title", "from the future"));
    /// let delta = alice.delta_since(bob.version());
    /// assert!(matches!(bob.apply_until(&delta, now + minute), Err(ApplyError::Early(_))));
    /// assert!(bob.get("/title").is_none()); // nothing has changed
    /// bob.apply_until(&delta, now + hour + minute)?; // an hour later
    /// # Ok::<(), ApplyError>(())
    /// ```
    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        let _ = latest_ms;
        self.apply(delta)
    }

    /// Returns the part of an [`Early`](ApplyError::Early) delta that can be applied now: everything except
    /// the events from the future and those that depend on them.
    ///
    /// Returns `None` if that part is empty or cannot be determined. This copies the document.
    ///
    /// By default, this is `None`.
    ///
    /// ```
    /// use crdt::{Doc, ReplicaId, Replicated};
    /// let [mut alice, mut bob, mut carol] = [1, 2, 3].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// alice.transact(1_000_000, |tx| tx.put("title", "from the future"));
    /// bob.transact(1_000, |tx| tx.put("body", "of today"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// let delta = bob.delta_since(carol.version());
    /// assert!(carol.apply_until(&delta, 60_000).is_err());
    /// let part = carol.part_until(&delta, 60_000).unwrap();
    /// carol.apply_until(&part, 60_000)?;
    /// assert_eq!(carol.value().to_string(), r#"{"body":"of today"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        let _ = (delta, latest_ms);
        None
    }

    /// The limit that a sync peer gives to [`apply_until`](Self::apply_until) for a delta that is early for
    /// `latest_ms`. It is later if the document already holds a timestamp from the future, so that the peer
    /// takes every edit that had to sort after that one.
    #[doc(hidden)]
    fn peer_limit(&self, delta: &Delta, latest_ms: u64) -> u64 {
        let _ = delta;
        latest_ms
    }
}

/// Like [`Replicated::apply_until`], with the more lenient [limit of a peer](Replicated::peer_limit).
#[doc(hidden)]
pub fn apply_as_peer(
    doc: &mut impl Replicated,
    delta: &Delta,
    latest_ms: u64,
) -> Result<Applied, ApplyError> {
    let result = doc.apply_until(delta, latest_ms);
    // Finding the peer's limit reads the whole document, so it is left until a delta is early.
    if !matches!(result, Err(ApplyError::Early(_))) {
        return result;
    }
    let limit = doc.peer_limit(delta, latest_ms);
    if limit > latest_ms { doc.apply_until(delta, limit) } else { result }
}

/// The result of applying a delta.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Applied {
    /// The events that were new to this replica. Empty if it had seen them all.
    pub novel: Vec<Span>,
}

/// Why a delta was not applied. The document is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ApplyError {
    /// The delta depends on events that have not arrived yet. This is not a fault: request the missing
    /// events, or let a `doc::DeltaBuffer` hold the delta until they arrive.
    Missing,
    /// The delta's body cannot be decoded as this type of document. The sender is at fault.
    Invalid(DecodeError),
    /// The delta contains something that a correct replica never writes. The sender, or a replica that it
    /// relays for, is at fault.
    Refused(&'static str),
    /// This replica is below the sender's garbage collection horizon.
    ///
    /// The delta is a snapshot without the history that is missing here, and this document has edits that the
    /// sender lacks, so the two cannot be merged. Use `Doc::rebase` to replay the local edits on the
    /// snapshot.
    Behind,
    /// The delta's author is below this replica's garbage collection horizon.
    ///
    /// The events are concurrent with history that was collected here, so they cannot be placed. Their author
    /// must fetch this document and replay the edits on it with `Doc::rebase`.
    #[doc(alias = "BelowGcHorizon")]
    Late,
    /// Clock skew: some events have timestamps too far in the future. Holds the latest timestamp of each of
    /// their authors.
    ///
    /// Apply the delta again once that time has come. Until then, [`Replicated::part_until`] gives the part
    /// that can be applied.
    #[doc(alias = "ClockSkew")]
    Early(BTreeMap<ReplicaId, Hlc>),
    /// The library behind the document, such as Automerge, failed on these events. The document was restored
    /// to its previous state.
    Engine(String),
    /// The delta belongs to a typed document of another type: two apps have created documents of the same name.
    OtherType {
        /// The type of the document here.
        ours: String,
        /// The type of the delta.
        theirs: String,
    },
    /// A part of the file that the document was loaded from is malformed, for this reason. The delta that is the
    /// first to use that part may have been applied; later ones are not.
    Damaged(DecodeError),
}

messages! { ApplyError from DecodeError as Invalid {
    Self::Missing => "the delta depends on events that have not arrived yet; the document is unchanged",
    Self::Invalid(error) => "invalid delta: {error}",
    Self::Refused(why) => "refused: {why}; the document is unchanged",
    Self::Behind => "cannot merge the snapshot: its history was garbage-collected, and it lacks local edits; the \
        document is unchanged",
    Self::Late => "the events are concurrent with garbage-collected history: their author is too far behind; \
        the document is unchanged",
    Self::Early(stamps) => "events have timestamps in the future (replica {}); the document is unchanged" with Authors(stamps),
    Self::OtherType { ours, theirs } => "the document has the type {ours} here, but {theirs} at the sender; it is \
        unchanged",
    Self::Damaged(error) => "the document was loaded from a damaged file, and lacks a part of its content: {error}",
    Self::Engine(why) => "the document's engine failed on these events: {why}; the document is unchanged",
} }

/// Displays the author with the latest timestamp, and the number of other authors.
struct Authors<'a>(&'a BTreeMap<ReplicaId, Hlc>);

impl fmt::Display for Authors<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((author, stamp)) = self.0.iter().max_by_key(|(_, stamp)| **stamp) else { return Ok(()) };
        write!(f, "{} at {} ms", author.short(), stamp.millis())?;
        match self.0.len() - 1 {
            0 => Ok(()),
            more => write!(f, ", and {more} more"),
        }
    }
}
