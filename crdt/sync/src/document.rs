//! What a node needs from the documents that it hosts: the [`Document`] trait, and the [`Kind`] that tells
//! document types apart.

use crdt_core::codec::DecodeError;
use crdt_core::{ApplyError, Delta, ReplicaId, Replicated, messages};

use crate::Authors;
use crate::conceal::Conceal;

/// The kind of a document, which determines how it merges; the number is used by the protocol and on disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Kind(pub u8);

impl Kind {
    /// A `Doc` of this crate.
    pub const DOC: Kind = Kind(0);
    /// An automerge document.
    pub const AUTOMERGE: Kind = Kind(1);
    /// A Yjs document.
    pub const YJS: Kind = Kind(2);
    /// The tombstone of a [deleted](crate::Node::delete) document. It replaces a document of any other kind.
    pub const DELETED: Kind = Kind(3);
    /// A `TypedDoc`, which holds any other CRDT.
    pub const TYPED: Kind = Kind(4);

    /// Describes a document of this kind, for error messages.
    pub(crate) fn describe(self) -> String {
        match self {
            Kind::DOC => "a Doc".to_owned(),
            Kind::AUTOMERGE => "an automerge document".to_owned(),
            Kind::YJS => "a Yjs document".to_owned(),
            Kind::TYPED => "a typed document".to_owned(),
            Kind(other) => format!("a document of kind {other}"),
        }
    }
}

/// A document that a `Node` can host.
///
/// ```
/// use crdt::sync::{Document, Kind};
/// use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};
///
/// /// Documents of one kind only.
/// struct Note(Doc);
///
/// impl Replicated for Note {
///     fn version(&self) -> &VersionVector {
///         self.0.version()
///     }
///     fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
///         self.0.delta_between(since, until)
///     }
///     fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
///         self.0.apply(delta)
///     }
/// }
///
/// impl Document for Note {
///     fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
///         (kind == Kind::DOC).then(|| Note(Doc::new(author)))
///     }
///     fn kind(&self) -> Kind {
///         Kind::DOC
///     }
/// }
///
/// assert!(Note::create(Kind::AUTOMERGE, ReplicaId::from_u128(1)).is_none());
/// ```
pub trait Document: Replicated + Sized {
    /// Whether only clients hold this type, and these talk only to daemons, evict documents by themselves, and use no
    /// broadcasts or queries of their own. The compiler then leaves out the rest, which keeps the npm package small.
    #[doc(hidden)]
    const IS_CLIENT_ONLY: bool = false;

    /// An empty document of `kind` that writes as `author`; `None` if this program does not support the kind.
    fn create(kind: Kind, author: ReplicaId) -> Option<Self>;

    /// The kind of this document.
    fn kind(&self) -> Kind;

    /// Whether the document has state that its events do not record, such as subscribers. It is then never
    /// evicted.
    fn is_watched(&self) -> bool {
        false
    }

    /// Makes a document that refuses unknown events under its own id write as `author` from now on. Returns `false`, and
    /// changes nothing, for any other.
    #[doc(hidden)]
    fn replace_author(&mut self, author: ReplicaId) -> bool {
        let _ = author;
        false
    }

    /// Whether deltas of this kind must be delivered whole, because they do not record their dependencies. In
    /// a graph with cycles, edits may then cross more links than necessary.
    fn needs_atomic_delivery(kind: Kind) -> bool {
        let _ = kind;
        false
    }

    /// How many bytes a delta counts for in memory: its size, or more if it is highly compressed. A peer's
    /// delta is refused if its weight exceeds both its size and 8 MiB.
    fn weight(&self, delta: &Delta) -> usize {
        delta.body.len()
    }

    /// Roughly how many bytes of values a delta would remove. A [`Gate`](crate::Gate) without room does not stop a small
    /// delta that frees much. A type that wraps an `AnyDoc` should forward this.
    fn freed_bytes(&self, delta: &Delta) -> usize {
        let _ = delta;
        0
    }

    /// Roughly how many bytes of memory a small document of this kind takes. The node adds the size of the events.
    fn base_memory(kind: Kind) -> usize {
        let _ = kind;
        4 << 10
    }

    /// Removes from a delta the history that `Doc::keep_history` adds, when it is too large for a link with it.
    /// Returns `None` if the delta has none. A type that wraps a `Doc` should forward this to `AnyDoc`.
    fn without_history(kind: Kind, delta: &Delta) -> Option<Delta> {
        let _ = (kind, delta);
        None
    }

    /// Whether the type implements the next two methods. A type that wraps an `AnyDoc` may forward all three.
    const HAS_RUNS: bool = false;

    /// Returns a shorter form of a delta that inserts many list elements, for a peer that supports it.
    fn with_runs(kind: Kind, delta: &Delta) -> Option<Delta> {
        let _ = (kind, delta);
        None
    }

    /// Restores the ordinary form of a delta from a peer, if it has the form of [`with_runs`](Self::with_runs).
    ///
    /// # Errors
    /// If it has that form but is malformed.
    fn without_runs(kind: Kind, delta: &mut Delta) -> Result<(), DecodeError> {
        let _ = (kind, delta);
        Ok(())
    }

    /// Whether the type reads compact deltas, which hold a whole document and load lazily.
    #[doc(hidden)]
    const READS_COMPACT: bool = false;

    /// The whole document as a compact delta, if it is intact and gains from that form.
    #[doc(hidden)]
    fn to_compact(&self) -> Option<Delta> {
        None
    }

    /// Whether a delta is compact, so that only [`apply_stored`](Replicated::apply_stored) accepts it.
    #[doc(hidden)]
    fn is_compact(kind: Kind, delta: &Delta) -> bool {
        let _ = (kind, delta);
        false
    }

    /// Checks all of a compact delta, and returns the snapshot that every peer reads.
    #[doc(hidden)]
    fn expand_compact(delta: &Delta) -> Result<Delta, ApplyError> {
        Ok(delta.clone())
    }

    /// How to leave out deleted content; `None` if the document is sent as it is.
    #[doc(hidden)]
    fn conceal(&self) -> Option<&dyn Conceal> {
        None
    }

    /// Removes the marks that [`conceal`](Self::conceal) cannot leave out, which is an edit if there are any.
    #[doc(hidden)]
    fn remove_dead_marks(&mut self) {}

    /// Which subjects the events came from; `None` if the type does not record that, in which case clients may
    /// write under any id. A type that wraps an `AnyDoc` should forward this and the next three methods.
    fn authors(&self) -> Option<&Authors> {
        None
    }

    /// Like [`authors`](Self::authors), to attribute events. Do that in the edit that writes them, so that the
    /// attribution is stored and sent with them.
    fn authors_mut(&mut self) -> Option<&mut Authors> {
        None
    }

    /// Checks that the delta of a client with this subject cannot change events that are here already. Returns
    /// another delta to apply in its place, if a part had to be left out.
    ///
    /// # Errors
    /// [`ApplyError::Missing`] if the client should be asked for just the new events, and any other error if
    /// they cannot be accepted from it.
    fn screen(&self, delta: &Delta, subject: Option<&str>) -> Result<Option<Delta>, ApplyError> {
        let _ = (delta, subject);
        Ok(None)
    }

    /// A slower check for a delta that [`screen`](Self::screen) has not passed: applies it to a copy, and
    /// compares the copy with this document. Returns the delta to apply in its place, if the two agree about
    /// the events that are here already.
    fn screen_on_copy(&self, delta: &Delta) -> Option<Delta> {
        let _ = delta;
        None
    }
}

/// Why a document could not be opened. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenError {
    /// This program does not support the kind.
    UnknownKind(Kind),
    /// The document exists with another kind.
    OtherKind(Kind),
    /// The node already holds the maximum number of documents.
    TooMany,
    /// The document is evicted or offloaded, so it is not in memory: see [`Node::ensure`](crate::Node::ensure).
    #[doc(alias = "Evicted")]
    Parked,
    /// The document could not be read from disk, so it is unknown which events this peer wrote in it.
    Lost,
    /// It is not among those that this daemon [carries](crate::Config::carries).
    NotCarried,
    /// It was [deleted](crate::Node::delete).
    Deleted,
    /// It has the maximum number of writers; only those can continue.
    TooManyWriters,
    /// It does not exist, and its name [is ambiguous](crate::DocId::is_ambiguous).
    AmbiguousName,
}

messages! { OpenError {
    Self::UnknownKind(kind) => "this program does not support documents of kind {}; nothing was changed" with kind.0,
    Self::OtherKind(kind) => "the document already exists as {}; it is unchanged" with kind.describe(),
    Self::TooMany => "the node already holds the maximum number of documents; nothing was changed",
    Self::Parked => "the document is on disk and not in memory yet; it is unchanged",
    Self::Lost => "the document could not be read back from disk, so it cannot be edited here; nothing was changed",
    Self::NotCarried => "this daemon does not carry documents with that name; nothing was changed",
    Self::Deleted => "the document was deleted, and its name cannot be used again without an explicit reuse; nothing was changed",
    Self::TooManyWriters => "the document has the maximum number of writers; nothing was changed. Continue in a new one",
    Self::AmbiguousName => "the name of a new document must not have an empty, \".\" or \"..\" segment, as a//b has; nothing was changed",
} }
