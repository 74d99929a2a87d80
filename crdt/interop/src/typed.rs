//! Typed documents: any built-in or derived CRDT as a document that sync nodes and daemons carry.
//!
//! A [`TypedDoc`] is a log of encoded edits for each author, together with the name of their type. Replicas
//! store and relay the log in causal order without decoding it, so a daemon can carry a type that it was not
//! compiled with. An app that knows the type reads and edits the value, and from time to time one of its edits
//! is written as a snapshot that replaces the log so far.

// Where things are:
//
// log/      the replicated state: entries, their causal delivery and their encoding
// edit.rs   edits, and when they write a snapshot

mod edit;
mod log;

use std::any::Any;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use crdt_core::authors::{Authors, section};
use crdt_core::codec::DecodeError;
use crdt_core::typed::State;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, VersionVector, messages};
use crdt_doc::hosting::Lineage;

#[doc(inline)]
pub use crdt_core::typed::DocType;
pub use edit::{Ops, Prepared};
use log::{Form, OpaqueLog};

const MAX_TYPE_NAME_BYTES: usize = 16 << 10;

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

/// The [`State`] that the entries up to `version` decode to.
struct View {
    version: VersionVector,
    state: Box<dyn Any + Send>,
}

/// Why a typed document cannot be read or edited as some type. The document is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TypeError {
    /// The document has recorded another type.
    OtherType {
        /// The type of the document.
        found: String,
        /// The type that the caller asked for.
        wanted: String,
    },
    /// An edit in the document cannot be decoded, usually because a newer version of the app has written a new
    /// variant of an enum. The document is still stored and relayed.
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

    /// The name of the document's type, or `None` if it has no edits yet.
    pub fn type_name(&self) -> Option<&str> {
        self.log.type_name()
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
        let state = self.take_state::<T>()?;
        let result = read(T::of_state(&state));
        self.keep_view(View { version: self.log.version().clone(), state });
        Ok(result)
    }

    /// Takes the state out of the cache, or starts a new one, and applies the entries that it lacks.
    fn take_state<T: DocType>(&self) -> Result<Box<T::State>, TypeError> {
        let wanted = T::document_type();
        if let Some(found) = self.type_name().filter(|found| *found != wanted) {
            return Err(TypeError::OtherType { found: found.to_owned(), wanted });
        }
        let cached = self.view.lock().unwrap_or_else(PoisonError::into_inner).take();
        let cached = cached.and_then(|view| Some((view.version, view.state.downcast().ok()?)));
        let (version, mut state) =
            cached.unwrap_or_else(|| (VersionVector::new(), Box::new(T::State::empty())));
        for (dot, entry) in self.log.entries_since(&version) {
            let applied = match entry.form {
                Form::Edit => state.apply_edit(&entry.payload),
                Form::Snapshot => state.join_snapshot(&entry.payload),
            };
            applied.map_err(|error| TypeError::Undecodable { author: dot.replica, error })?;
        }
        Ok(state)
    }

    fn keep_view(&self, view: View) {
        *self.view.lock().unwrap_or_else(PoisonError::into_inner) = Some(view);
    }

    pub(crate) fn lineage(&mut self) -> &mut Lineage {
        &mut self.lineage
    }
}

fn is_valid_type_name(name: &str) -> bool {
    (1..=MAX_TYPE_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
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
