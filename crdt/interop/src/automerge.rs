//! Automerge documents as a [`Replicated`] type.
//!
//! [`AutomergeDoc`] holds a document of the `automerge` crate, which stays accessible, and the changes that
//! it consists of. Each change is one event: its actor is the replica, and its sequence number is the
//! event's.
//!
//! Untrusted bytes are validated before Automerge parses them. If Automerge panics on them anyway, the
//! document is rebuilt from its earlier changes.

pub mod repo;
mod rich;
mod sync;
mod validate;

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::{
    ActorId, AutoCommit, Change, ChangeHash, LoadOptions, ObjId, ObjType, Prop, ROOT, ReadDoc, TextEncoding,
};
use crdt_core::authors::{Authors, section};
use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Applied, ApplyError, Delta, Dot, ReplicaId, Replicated, Span, VersionVector};
use crdt_doc::internal::Lineage;
use crdt_doc::{Scalar, Value};
use uuid::Uuid;

#[doc(hidden)]
pub use {rich::with_formatting, sync::SHARED_ACTOR_ID};

/// Where actor ids that have not 16 bytes are mapped from (UUID version 5).
const ACTORS: Uuid = Uuid::from_u128(0x6f0c_5f3e_1d1b_4d52_9a57_30c7_0b1e_64a1);
const FORMAT: u8 = 1;

/// A replicated Automerge document, which wraps a document of the `automerge` crate.
///
/// Text positions count characters (Unicode scalar values), whatever features the `automerge` crate was
/// built with.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | put a key | put the same key | the same value wins on every replica; `get_all` returns both |
/// | increment a counter | increment the same counter | the sum |
/// | insert in a list or text | insert at the same position | both insertions |
/// | delete a key or an element | put it | B's value |
/// | delete an object | edit inside it | the object is deleted |
///
/// Operations cost the same as in Automerge. The cost of a delta is proportional to the changes in it.
///
/// Sources: the merge rules are those of the `automerge` crate. See also Kleppmann, Beresford, "A
/// conflict-free replicated JSON datatype", 2017.
///
/// ```
/// use automerge::transaction::Transactable;
/// use automerge::{ReadDoc, ROOT};
/// use crdt::automerge::AutomergeDoc;
/// use crdt::{ReplicaId, Replicated};
///
/// let mut a = AutomergeDoc::new(ReplicaId::from_u128(1));
/// let mut b = AutomergeDoc::new(ReplicaId::from_u128(2));
/// a.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
/// b.apply(&a.delta_since(b.version()))?;
/// let title = b.automerge().get(ROOT, "title").unwrap().unwrap().0;
/// assert_eq!(title.to_str(), Some("hello"));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone)]
pub struct AutomergeDoc {
    doc: AutoCommit,
    pub(crate) author: ReplicaId,
    version: VersionVector,
    /// All changes, each after those it builds on.
    changes: Vec<Entry>,
    /// Where in `changes` the changes of each replica are, by number.
    by_replica: SortedMap<ReplicaId, Vec<usize>>,
    by_hash: SortedMap<ChangeHash, usize>,
    /// How many operations they have.
    operations: u64,
    lineage: Lineage,
    pub(crate) authors: Authors,
}

/// So many operations a change may have whatever is there.
const FREE_OPERATIONS: u64 = 1 << 20;

/// Automerge needs hundreds of bytes for each operation of the changes that it applies together. So it gets them
/// in batches of this many operations, or of a sixteenth of all, because each batch goes through its objects again.
const BATCH_OPERATIONS: usize = 1 << 18;

#[derive(Clone)]
struct Entry {
    dot: Dot,
    bytes: Vec<u8>,
    /// Whether it has so many operations that its transaction may go on in the next change of its author.
    is_full: bool,
}

impl fmt::Debug for AutomergeDoc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AutomergeDoc").field("version", &self.version).finish_non_exhaustive()
    }
}

/// The replica that an actor is.
fn replica(actor: &ActorId) -> ReplicaId {
    match <[u8; 16]>::try_from(actor.to_bytes()) {
        Ok(bytes) => ReplicaId::from_bytes(bytes),
        Err(_) => Uuid::new_v5(&ACTORS, actor.to_bytes()).into(),
    }
}

fn dot(change: &Change) -> Dot {
    Dot::new(replica(change.actor_id()), change.seq())
}

/// Runs automerge on what came from elsewhere; a panic is an error.
fn guarded<T>(run: impl FnOnce() -> Result<T, String>) -> Result<T, ApplyError> {
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(ApplyError::Engine(error)),
        Err(_) => Err(ApplyError::Engine("Automerge panicked".to_owned())),
    }
}

impl AutomergeDoc {
    /// A change with this many operations is delivered together with the next change of its author, so a large
    /// transaction can be committed in parts.
    #[doc(hidden)]
    pub const FULL_CHANGE: usize = 1 << 16;

    /// Creates an empty document that writes as `author`. No other replica may ever write under the same id.
    pub fn new(author: ReplicaId) -> Self {
        AutomergeDoc {
            doc: empty(author),
            author,
            version: VersionVector::new(),
            changes: Vec::new(),
            by_replica: SortedMap::new(),
            by_hash: SortedMap::new(),
            operations: 0,
            lineage: Lineage::default(),
            authors: Authors::default(),
        }
    }

    /// Loads a document in Automerge's file format. Later edits are written as `author`.
    ///
    /// # Errors
    /// Returns [`ApplyError::Invalid`] if the bytes are not in Automerge's format, or would expand beyond the
    /// limits for their size. Returns [`ApplyError::Engine`] if Automerge cannot load them.
    ///
    /// ```
    /// # use automerge::{ReadDoc, ROOT, transaction::Transactable};
    /// # use crdt::automerge::AutomergeDoc;
    /// # use crdt::{ReplicaId, Replicated};
    /// # let id = ReplicaId::from_u128;
    /// let mut doc = AutomergeDoc::new(id(1));
    /// doc.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
    /// let mut copy = AutomergeDoc::load(&doc.save()?, id(2))?; // each writer needs its own id
    /// copy.edit(|doc| doc.put(ROOT, "title", "hello again")).unwrap();
    /// doc.apply(&copy.delta_since(doc.version()))?;
    /// assert_eq!(doc.automerge().get(ROOT, "title").unwrap().unwrap().0.to_str(), Some("hello again"));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn load(bytes: &[u8], author: ReplicaId) -> Result<Self, ApplyError> {
        validate::file(bytes)?;
        let changes = guarded(|| {
            let options = LoadOptions::new().text_encoding(TextEncoding::UnicodeCodePoint);
            let mut doc = AutoCommit::load_with_options(bytes, options).map_err(|error| error.to_string())?;
            Ok(doc.get_changes(&[]))
        })?;
        let mut loaded = Self::new(author);
        loaded.take_in(changes)?;
        Ok(loaded)
    }

    /// Sets the author of later edits. The rule for ids in [`AutomergeDoc::new`] applies.
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
        self.doc.set_actor(ActorId::from(author.as_bytes()));
    }

    /// Saves the document in Automerge's file format, and verifies that the result loads back to the same
    /// state.
    ///
    /// # Errors
    /// Returns [`ApplyError::Engine`] if the verification fails. In that case, store the individual changes
    /// instead.
    pub fn save(&mut self) -> Result<Vec<u8>, ApplyError> {
        guarded(|| {
            let (bytes, heads) = (self.doc.save(), self.doc.get_heads());
            let mut copy = AutoCommit::load(&bytes).map_err(|error| error.to_string())?;
            if copy.get_heads() == heads {
                Ok(bytes)
            } else {
                Err("the saved document does not load back to the same state".to_owned())
            }
        })
    }

    /// Saves the changes one after another. Automerge loads that too, but it is larger than the result of
    /// [`save`](Self::save).
    ///
    /// ```
    /// # use automerge::{ReadDoc, ROOT, transaction::Transactable};
    /// # use crdt::{ReplicaId, automerge::AutomergeDoc};
    /// let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
    /// doc.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
    /// let file = automerge::AutoCommit::load(&doc.save_changes()).unwrap();
    /// assert!(file.get(ROOT, "title").unwrap().is_some());
    /// ```
    pub fn save_changes(&self) -> Vec<u8> {
        self.changes.iter().flat_map(|entry| &entry.bytes).copied().collect()
    }

    /// The changes that no other builds on. A replica that has them has the whole document.
    pub fn heads(&mut self) -> VersionVector {
        let heads = self.doc.get_heads();
        let entries = heads.iter().filter_map(|hash| self.changes.get(*self.by_hash.get(hash)?));
        let mut version = VersionVector::new();
        entries.for_each(|entry| _ = version.advance(entry.dot.replica, entry.dot.seq));
        version
    }

    /// Returns the underlying Automerge document, for reading.
    pub fn automerge(&self) -> &AutoCommit {
        &self.doc
    }

    /// Returns the content as plain data. Objects nested more than 64 levels deep are shown as null.
    pub fn value(&self) -> Value {
        value_of(&self.doc, &ROOT, ObjType::Map, Reader::MAX_DEPTH)
    }

    /// Edits the document and returns the closure's result. Any operations that the closure leaves
    /// uncommitted are committed afterwards.
    pub fn edit<R>(&mut self, edit: impl FnOnce(&mut AutoCommit) -> R) -> R {
        let heads = self.doc.get_heads();
        let result = edit(&mut self.doc);
        self.doc.commit();
        if !heads.iter().all(|head| self.doc.get_change_meta_by_hash(head).is_some()) {
            // `edit` put in another document, which lacks changes that are here.
            self.lineage = Lineage::Broken;
        }
        for change in self.doc.get_changes(&heads) {
            self.note(&change);
        }
        result
    }

    /// Which subjects the changes came from.
    pub fn authors_mut(&mut self) -> &mut Authors {
        &mut self.authors
    }

    /// The first change of a replica, which names its actor.
    ///
    /// ```
    /// # use automerge::{ROOT, transaction::Transactable};
    /// # use crdt::{ReplicaId, automerge::AutomergeDoc};
    /// let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
    /// doc.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
    /// assert_eq!(doc.first_change(ReplicaId::from_u128(1)).map(|change| change.seq()), Some(1));
    /// ```
    pub fn first_change(&self, replica: ReplicaId) -> Option<Change> {
        let entry = self.changes.get(*self.by_replica.get(&replica)?.first()?)?;
        Change::try_from(&entry.bytes[..]).ok()
    }

    /// How many operations all changes have together.
    #[doc(hidden)]
    pub fn operations(&self) -> u64 {
        self.operations
    }

    pub(crate) fn lineage(&mut self) -> &mut Lineage {
        &mut self.lineage
    }

    fn note(&mut self, change: &Change) {
        let dot = dot(change);
        if !self.version.contains(dot) {
            let at = self.changes.len();
            self.changes.push(Entry {
                dot,
                bytes: with_checksum(change),
                is_full: change.len() >= Self::FULL_CHANGE,
            });
            self.by_replica.entry(dot.replica).or_default().push(at);
            self.by_hash.insert(change.hash(), at);
            self.operations += change.len() as u64;
            self.version.advance(dot.replica, dot.seq);
        }
    }

    /// Gives changes to automerge; should it fail on them, the document is made anew from those before.
    fn take_in(&mut self, changes: Vec<Change>) -> Result<(), ApplyError> {
        let doc = &mut self.doc;
        let heads: Vec<ChangeHash> = changes.iter().map(Change::hash).collect();
        let limit = BATCH_OPERATIONS.max(changes.iter().map(|change| change.len() / 16).sum());
        let result = guarded(|| {
            let (mut batch, mut operations) = (Vec::new(), 0);
            for change in &changes {
                if operations >= limit {
                    doc.apply_changes(std::mem::take(&mut batch)).map_err(|error| error.to_string())?;
                    operations = 0;
                }
                operations += change.len();
                batch.push(change.clone());
            }
            doc.apply_changes(batch).map_err(|error| error.to_string())?;
            let taken = heads.iter().all(|hash| doc.get_change_meta_by_hash(hash).is_some());
            if taken { Ok(()) } else { Err("Automerge did not apply all changes".to_owned()) }
        });
        match result {
            Ok(()) => changes.iter().for_each(|change| self.note(change)),
            Err(_) => self.doc = self.rebuilt()?,
        }
        result
    }

    /// The changes of these events, each after those it builds on.
    fn changes_of(&self, spans: &[Span]) -> Vec<&[u8]> {
        self.entries_of(spans).map(|entry| &*entry.bytes).collect()
    }

    fn entries_of(&self, spans: &[Span]) -> impl Iterator<Item = &Entry> {
        let mut wanted: Vec<usize> = Vec::new();
        for span in spans {
            let own = self.by_replica.get(&span.replica).map_or(&[][..], Vec::as_slice);
            wanted.extend(own.iter().skip(span.after as usize).take(span.len() as usize));
        }
        wanted.sort_unstable();
        wanted.into_iter().filter_map(|at| self.changes.get(at))
    }

    fn rebuilt(&self) -> Result<AutoCommit, ApplyError> {
        guarded(|| {
            let mut doc = empty(self.author);
            for entry in &self.changes {
                let change = Change::from_bytes(entry.bytes.clone()).map_err(|error| error.to_string())?;
                doc.apply_changes([change]).map_err(|error| error.to_string())?;
            }
            Ok(doc)
        })
    }

    /// The changes of a delta that are new here, in an order in which each builds on those before it.
    fn admit(&self, delta: &Delta) -> Result<Vec<Change>, ApplyError> {
        let parts = decode(delta)?;
        parts.iter().try_for_each(|bytes| validate::change(bytes))?;
        let changes = guarded(|| {
            let change = |bytes: &&[u8]| Change::try_from(*bytes).map_err(|error| error.to_string());
            parts.iter().map(change).collect::<Result<Vec<_>, _>>()
        })
        .map_err(|_| DecodeError::Invalid { at: 0, what: "not an automerge change" })?;
        let claimed: u64 = delta.events();
        if claimed != changes.len() as u64 {
            return Err(ApplyError::Refused("the number of changes does not match the delta's spans"));
        }
        if delta.spans.iter().any(|span| span.after > self.version.get(span.replica)) {
            return Err(ApplyError::Missing);
        }
        let mut next: SortedMap<ReplicaId, u64> =
            delta.spans.iter().map(|s| (s.replica, s.after + 1)).collect();
        let mut hashes: SortedSet<ChangeHash> = SortedSet::new();
        let mut new = Vec::new();
        for change in changes {
            let dot = dot(&change);
            match next.get_mut(&dot.replica) {
                Some(seq) if *seq == dot.seq => *seq += 1,
                _ => return Err(ApplyError::Refused("a change does not match the delta's spans")),
            }
            if self.version.contains(dot) {
                let here = self.by_hash.get(&change.hash()).and_then(|at| self.changes.get(*at));
                if here.is_none_or(|entry| entry.dot != dot) {
                    return Err(ApplyError::Refused(
                        "two different changes have the same actor and sequence number",
                    ));
                }
            } else {
                let known = |hash: &ChangeHash| self.by_hash.contains_key(hash) || hashes.contains(hash);
                if !change.deps().iter().all(known) {
                    return Err(ApplyError::Missing);
                }
                hashes.insert(change.hash());
                new.push(change);
            }
        }
        // What is deleted is there, and takes hardly a byte: a few could else stand for a gigabyte.
        let mut most = FREE_OPERATIONS + self.operations;
        for change in &new {
            let more = validate::ROWS_PER_BYTE * change.raw_bytes().len() as u64;
            if change.len() as u64 > most + more {
                return Err(ApplyError::Refused(
                    "a change has more operations than its size and the document allow",
                ));
            }
            most += change.len() as u64;
        }
        Ok(new)
    }
}

/// The bytes of a change with the right checksum, which is the beginning of its hash. Clients refuse another, and earlier versions kept
/// changes as they came.
fn with_checksum(change: &Change) -> Vec<u8> {
    let mut bytes = change.raw_bytes().to_vec();
    bytes.iter_mut().skip(4).zip(change.hash().0).take(4).for_each(|(byte, right)| *byte = right);
    bytes
}

fn value_of(doc: &AutoCommit, object: &ObjId, kind: ObjType, levels: usize) -> Value {
    let null = || Value::from(Scalar::Null);
    let part = |(value, id): (automerge::Value<'_>, ObjId)| match (value, levels.checked_sub(1)) {
        (automerge::Value::Scalar(value), _) => Value::from(&*value),
        (automerge::Value::Object(kind), Some(levels)) => value_of(doc, &id, kind, levels),
        (automerge::Value::Object(_), None) => null(),
    };
    let get = |prop: Prop| doc.get(object, prop).ok().flatten().map_or_else(null, part);
    match kind {
        ObjType::Map | ObjType::Table => {
            Value::map_of(doc.keys(object).map(|key| (key.clone(), get(key.into()))))
        }
        ObjType::List => Value::List((0..doc.length(object)).map(|at| get(at.into())).collect()),
        ObjType::Text => Scalar::from(doc.text(object).unwrap_or_default()).into(),
    }
}

fn empty(author: ReplicaId) -> AutoCommit {
    AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint).with_actor(ActorId::from(author.as_bytes()))
}

/// Checks that the changes of a delta are within the limits that every replica applies.
pub(crate) fn check_limits(delta: &Delta) -> Result<(), DecodeError> {
    decode(&section::strip(delta))?.into_iter().try_for_each(validate::change)
}

fn decode(delta: &Delta) -> Result<Vec<&[u8]>, DecodeError> {
    let mut r = Reader::new(&delta.body, &[]);
    match r.u8()? {
        FORMAT => {}
        found => return Err(DecodeError::Version { found: found.into(), known: FORMAT.into() }),
    }
    let parts = (0..r.count(1)?).map(|_| r.bytes()).collect::<Result<Vec<_>, _>>()?;
    r.end()?;
    Ok(parts)
}

impl Replicated for AutomergeDoc {
    fn version(&self) -> &VersionVector {
        &self.version
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let until = until.meet(&self.version);
        let spans: Vec<Span> = until.since(since).collect();
        let changes = self.changes_of(&spans);
        let mut w = Writer::new();
        w.u8(FORMAT);
        w.u64(changes.len() as u64);
        changes.into_iter().for_each(|bytes| w.bytes(bytes));
        Delta { spans, others: Vec::new(), body: w.into_body() }
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        let lacking: Vec<Span> = self.version.since(since).collect();
        let mut until = since.meet(&self.version);
        for entry in self.entries_of(&lacking).take(usize::try_from(events.max(1)).unwrap_or(usize::MAX)) {
            until.advance(entry.dot.replica, entry.dot.seq);
        }
        until
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        let lacking: Vec<Span> = self.version.since(since).collect();
        let (mut until, mut unfinished) = (since.meet(&self.version), SortedSet::new());
        for (entry, taken) in self.entries_of(&lacking).zip(0..) {
            if taken >= events.max(1) && unfinished.is_empty() {
                break;
            }
            let Dot { replica, seq } = entry.dot;
            until.advance(replica, seq);
            match entry.is_full && seq < self.version.get(replica) {
                true => unfinished.insert(replica),
                false => unfinished.remove(&replica),
            };
        }
        until
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        if delta.is_known_to(&self.version) {
            return Ok(Applied::default());
        }
        let new = self.admit(&section::strip(delta))?;
        let before = self.version.clone();
        self.take_in(new)?;
        Ok(Applied { novel: self.version.since(&before).collect() })
    }
}
