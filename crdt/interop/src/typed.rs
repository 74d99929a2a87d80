//! Typed documents: any built-in or derived CRDT as a document that sync nodes and daemons carry.
//!
//! A [`TypedDoc`] is a log of encoded edits for each author, together with the name of their type. Replicas
//! store and relay the log in causal order without decoding it, so a daemon can carry a type that it was not
//! compiled with. An app that knows the type reads and edits the value, and from time to time one of its edits
//! is written as a snapshot that replaces the log so far.
//!
//! Derived CRDTs can gain fields and variants at the end. An app skips those that it does not know, and leaves them
//! in the log for the apps that do.

// Where things are:
//
// name.rs      the names that documents record for their types
// log/         the replicated state: entries, their causal delivery and their encoding
// payload.rs   the header by which a payload tells which version of a type wrote it
// marks.rs     the same for stored payloads without a header
// schemas.rs   the versions of a type that a log describes, and how the reader relates to each
// decoder.rs   decodes the entries as one version of a type, and skips what that does not know
// edit.rs      edits, and when they write a snapshot

mod decoder;
mod edit;
mod log;
mod marks;
mod name;
mod payload;
mod schemas;

use std::any::Any;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use crdt_core::authors::{Authors, section};
use crdt_core::codec::DecodeError;
use crdt_core::typed::State;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, VersionVector, messages};
use crdt_doc::internal::Lineage;

#[doc(inline)]
pub use crdt_core::typed::DocType;
use decoder::Decoder;
pub use decoder::Skipped;
pub use edit::{Ops, Prepared};
use log::OpaqueLog;

/// A document that holds one CRDT of any [type](DocType).
///
/// ```
/// use crdt::counter::PnCounter;
/// use crdt::typed::TypedDoc;
/// use crdt::{ReplicaId, Replicated};
///
/// let [mut alice, mut relay, mut bob] = [1, 2, 3].map(|n| TypedDoc::new(ReplicaId::from_u128(n)));
/// alice.update(1_000, |likes: &mut PnCounter, cx| likes.add(2, cx))?;
/// bob.update(1_000, |likes: &mut PnCounter, cx| likes.add(1, cx))?;
///
/// relay.apply(&alice.delta_since(relay.version()))?; // the relay does not need to know the type
/// bob.apply(&relay.delta_since(bob.version()))?;
/// assert_eq!(bob.view(PnCounter::get)?, 3);
/// assert_eq!(relay.type_name(), Some("PnCounter"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct TypedDoc {
    author: ReplicaId,
    site: Option<ReplicaId>,
    log: OpaqueLog,
    /// A cache of the decoded value. It is taken out while a closure uses it, so a panic discards it.
    view: Mutex<Option<View>>,
    /// After a state was too large for a snapshot: the size of the edits at which to try again.
    retry_snapshot_at: usize,
    lineage: Lineage,
    pub(crate) authors: Authors,
}

/// The [`State`] that a decoder has made of the entries so far.
struct View {
    decoder: Decoder,
    state: Box<dyn Any + Send>,
}

/// Why a typed document cannot be read or edited as some type. The document is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TypeError {
    /// The document has recorded another type, or a version of this one that differs by more than fields and
    /// variants at the end. In that case, both strings describe the field or variant that differs.
    OtherType {
        /// The type of the document.
        found: String,
        /// The type that the caller asked for.
        wanted: String,
    },
    /// An entry cannot be decoded, and cannot be [skipped](TypedDoc::skipped) either: it is a snapshot, it suggests
    /// that an enum has changed, or the caller's edit could repeat its events, spend the same rights or fail to remove
    /// its content. The document is still stored and relayed.
    Undecodable {
        /// The author of the edit.
        author: ReplicaId,
        /// The cause.
        error: DecodeError,
    },
    /// Other replicas could not decode this edit, for example because its value is nested too deeply.
    Unencodable(DecodeError),
    /// The name of the type is empty, longer than 16 KiB, or contains control characters.
    InvalidName,
}

messages! { TypeError {
    Self::OtherType { found, wanted } => "the document has the type {found}, not {wanted}; it is unchanged",
    Self::Undecodable { author, error } => "an edit by replica {} cannot be decoded; a newer version of the app may have \
        written it: {error}" with author.short(),
    Self::Unencodable(error) => "other replicas could not decode this edit: {error}",
    Self::InvalidName => "the name of the type is empty, longer than 16 KiB, or contains control characters; the \
        document is unchanged",
} }

impl TypedDoc {
    /// Creates an empty document, which has no type yet and writes as `author`. No other replica may ever
    /// write under that id.
    pub fn new(author: ReplicaId) -> Self {
        TypedDoc {
            author,
            site: None,
            log: OpaqueLog::default(),
            view: Mutex::default(),
            retry_snapshot_at: 0,
            lineage: Lineage::default(),
            authors: Authors::default(),
        }
    }

    /// The name of the document's type, such as `OrMap<String, Recipe(..)>`, or `None` if it has no edits yet.
    pub fn type_name(&self) -> Option<&str> {
        self.log.type_name()
    }

    /// Whether the recorded types allow the two documents to be merged.
    #[doc(hidden)]
    pub fn has_type_of(&self, other: &TypedDoc) -> bool {
        self.type_name()
            .zip(other.type_name())
            .is_some_and(|(ours, theirs)| name::merged(ours, theirs).is_some())
    }

    /// Makes all further edits under the id `author`.
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// Makes all further edits on behalf of a *site*: a device that takes a new author id at each start.
    ///
    /// All authors of a site share their rights to a [`BoundedCounter`](crdt_core::counter::BoundedCounter). Only
    /// one of them may run at a time, and it must have all edits of the earlier ones. The first 64 bits of `site`
    /// identify the site, and its authors must differ in their last 64 bits.
    ///
    /// ```
    /// # use crdt::counter::BoundedCounter;
    /// # use crdt::ReplicaId;
    /// # let mut doc = crdt::typed::TypedDoc::new(ReplicaId::from_u128(1));
    /// doc.set_site(ReplicaId::from_u128(7 << 64));
    /// doc.update(0, |stock: &mut BoundedCounter, cx| stock.add(5, cx))?;
    /// doc.set_author(ReplicaId::from_u128(2)); // after a restart
    /// assert!(doc.update(0, |stock: &mut BoundedCounter, cx| stock.take(5, cx))?.is_ok());
    /// # Ok::<(), crdt::typed::TypeError>(())
    /// ```
    pub fn set_site(&mut self, site: ReplicaId) {
        self.site = Some(site);
    }

    /// Whether the two documents have different edits under the same event ids, so that merging them would lose
    /// content. Edits that a snapshot has replaced on either side are not compared.
    ///
    /// ```
    /// # use crdt::{ReplicaId, counter::PnCounter, typed::TypedDoc};
    /// let [mut likes, mut views] = [1, 1].map(|id| TypedDoc::new(ReplicaId::from_u128(id)));
    /// likes.update(0, |n: &mut PnCounter, cx| n.add(1, cx)).unwrap();
    /// views.update(0, |n: &mut PnCounter, cx| n.add(20, cx)).unwrap();
    /// assert!(likes.contradicts(&views));
    /// ```
    pub fn contradicts(&self, other: &TypedDoc) -> bool {
        self.log.contradicts(&other.log)
    }

    /// Calls `read` with the value, and returns its result. A document without edits has the empty value of
    /// every type. The value is cached, so each edit is decoded only once.
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn view<T: DocType, R>(&self, read: impl FnOnce(&T) -> R) -> Result<R, TypeError> {
        let (decoder, state) = self.take_view::<T>()?;
        let result = read(T::of_state(&state));
        self.keep_view(View { decoder, state });
        Ok(result)
    }

    /// Lists the entries of the log that the type `T` cannot decode, or only in part. Usually a later version of
    /// the app has written them. They stay in the document, and this replica writes no snapshot while there are any.
    ///
    /// ```
    /// use crdt::{Crdt, ReplicaId, counter::PnCounter, typed::TypedDoc};
    ///
    /// #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    /// #[crdt(name = "Post")]
    /// struct OldPost {
    ///     likes: PnCounter,
    /// }
    /// #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    /// struct Post {
    ///     likes: PnCounter,
    ///     shares: PnCounter,
    /// }
    ///
    /// let mut doc = TypedDoc::new(ReplicaId::from_u128(1));
    /// doc.update(0, |post: &mut Post, cx| post.likes.add(2, cx))?;
    /// assert!(doc.skipped::<OldPost>()?.is_empty());
    /// doc.update(0, |post: &mut Post, cx| post.shares.add(1, cx))?;
    /// assert_eq!(doc.skipped::<OldPost>()?.len(), 1);
    /// assert_eq!(doc.view(|post: &OldPost| post.likes.get())?, 2);
    /// # Ok::<(), crdt::typed::TypeError>(())
    /// ```
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn skipped<T: DocType>(&self) -> Result<Vec<Skipped>, TypeError> {
        let (decoder, state) = self.take_view::<T>()?;
        let skipped = decoder.skipped().to_vec();
        self.keep_view(View { decoder, state });
        Ok(skipped)
    }

    /// Takes the state out of the cache, or starts a new one, and applies the entries that it lacks.
    fn take_view<T: DocType>(&self) -> Result<(Decoder, Box<T::State>), TypeError> {
        let wanted = T::document_type();
        let cached = self.view.lock().unwrap_or_else(PoisonError::into_inner).take();
        let cached = cached.filter(|view| view.decoder.can_continue(&wanted, &self.log));
        let (mut decoder, mut state) =
            match cached.and_then(|view| Some((view.decoder, view.state.downcast().ok()?))) {
                Some(cached) => cached,
                None => (
                    Decoder::new(wanted, T::State::description(), self.type_name())?,
                    Box::new(T::State::empty()),
                ),
            };
        decoder.catch_up(&mut *state, &self.log)?;
        Ok((decoder, state))
    }

    fn keep_view(&self, view: View) {
        *self.view.lock().unwrap_or_else(PoisonError::into_inner) = Some(view);
    }

    pub(crate) fn lineage(&mut self) -> &mut Lineage {
        &mut self.lineage
    }
}

/// A clone has the same author as the original, so only one of the two may be edited.
impl Clone for TypedDoc {
    fn clone(&self) -> Self {
        TypedDoc {
            log: self.log.clone(),
            view: Mutex::default(),
            lineage: self.lineage.clone(),
            authors: self.authors.clone(),
            ..*self
        }
    }
}

impl fmt::Debug for TypedDoc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TypedDoc")
            .field("author", &self.author)
            .field("log", &self.log)
            .finish_non_exhaustive()
    }
}

impl Replicated for TypedDoc {
    fn version(&self) -> &VersionVector {
        self.log.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.log.delta_between(since, until)
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        self.log.is_behind(since)
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.log.step(since, events)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.log.apply(&section::strip(delta))
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        self.log.dependencies(delta)
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        self.log.apply_until(&section::strip(delta), latest_ms)
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        self.log.part_until(delta, latest_ms)
    }
}
