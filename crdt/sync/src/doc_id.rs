//! [`DocId`]: the name of a document.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crdt_core::messages;

use crate::anti_entropy::reconcile;

/// The name of a document: 1 to 640 bytes of UTF-8 without control characters, such as `notes/shopping`.
///
/// Names are ordered by a hash that is the same everywhere, so comparing two of them takes no look at the
/// strings. To show them in alphabetical order, sort by [`as_str`](Self::as_str).
///
/// ```
/// use crdt::sync::DocId;
/// let id: DocId = "notes/shopping".parse().unwrap();
/// assert_eq!(id.as_str(), "notes/shopping");
/// assert!("".parse::<DocId>().is_err());
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DocId {
    /// A hash of the name, by which documents are also [reconciled](reconcile) with peers.
    pub(super) key: [u64; 2],
    name: Arc<str>,
}

impl DocId {
    /// The maximum length of a name, in bytes.
    pub const MAX_BYTES: usize = 640;

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.name
    }

    /// The hash of the name, by which documents are ordered. It is the same on all machines.
    ///
    /// ```
    /// use crdt::sync::DocId;
    /// let (a, b): (DocId, DocId) = ("a".parse()?, "b".parse()?);
    /// assert_eq!(a.place() < b.place(), a < b);
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn place(&self) -> u64 {
        self.key[0]
    }

    /// The hash bucket of the name, one of 4096, given as the lowest hash in the bucket.
    ///
    /// ```
    /// use crdt::sync::DocId;
    /// let note: DocId = "notes/a".parse()?;
    /// assert_eq!(note.part(), note.place() >> 52 << 52);
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn part(&self) -> u64 {
        reconcile::part(self.place())
    }

    /// The 64-bit hash by which names are ordered. Same as [`place`](Self::place).
    ///
    /// ```
    /// let note: crdt::sync::DocId = "notes/a".parse()?;
    /// assert_eq!(note.name_hash(), note.place());
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn name_hash(&self) -> u64 {
        self.place()
    }

    /// The hash bucket of the name, one of 4096. Same as [`part`](Self::part).
    ///
    /// ```
    /// let note: crdt::sync::DocId = "notes/a".parse()?;
    /// assert_eq!(note.bucket(), note.name_hash() >> 52 << 52);
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn bucket(&self) -> u64 {
        self.part()
    }

    /// A bound for range queries that sorts before every document with this key. It is not a valid name.
    pub(super) fn before(key: [u64; 2]) -> Self {
        DocId { key, name: Arc::default() }
    }
}

/// Why a text is not the name of a document.
///
/// ```
/// use crdt::sync::{BadDocId, DocId};
/// assert_eq!("a\nb".parse::<DocId>(), Err(BadDocId::Control { at: 1 }));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BadDocId {
    /// The name is empty.
    Empty,
    /// The name has more than [`DocId::MAX_BYTES`].
    TooLong {
        /// Its length in bytes.
        bytes: usize,
    },
    /// The name contains a control character, such as a line break.
    Control {
        /// The byte offset of the character.
        at: usize,
    },
}

messages! { BadDocId {
    Self::Empty => "a document name must have 1 to 640 bytes, such as notes/shopping",
    Self::TooLong { bytes } => "a document name has {bytes} bytes; the limit is 640",
    Self::Control { at } => "a document name must not contain control characters, such as the one at byte {at}",
} }

impl FromStr for DocId {
    type Err = BadDocId;

    fn from_str(s: &str) -> Result<Self, BadDocId> {
        if s.is_empty() {
            return Err(BadDocId::Empty);
        } else if s.len() > Self::MAX_BYTES {
            return Err(BadDocId::TooLong { bytes: s.len() });
        } else if let Some((at, _)) = s.char_indices().find(|(_, c)| c.is_control()) {
            return Err(BadDocId::Control { at });
        }
        Ok(DocId { key: reconcile::key(s), name: s.into() })
    }
}

impl fmt::Display for DocId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for DocId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.name, f)
    }
}
