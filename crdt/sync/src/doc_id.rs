//! [`DocId`]: the name of a document.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crdt_core::messages;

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
    /// A hash of the name, by which documents are also [reconciled](crate::reconcile) with peers.
    pub(super) key: [u64; 2],
    name: Arc<str>,
}

impl DocId {
    /// The maximum length of a name, in bytes.
    pub const MAX_BYTES: usize = 640;
    /// The Unicode noncharacter between a name and a [generation](Self::generation).
    #[doc(hidden)]
    pub const GENERATION_MARK: char = '\u{fdd1}';
    /// The Unicode noncharacter that the names of the parts of attachments start with.
    #[doc(hidden)]
    pub const PART_MARK: char = '\u{fdd0}';

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.name
    }

    /// Whether the name has an empty, `.` or `..` segment, so that a proxy may turn it into another one. Daemons and
    /// apps create no documents with such names, but keep those that exist.
    ///
    /// ```
    /// let is_ambiguous = |name: &str| name.parse::<crdt::sync::DocId>().unwrap().is_ambiguous();
    /// assert!(["a//b", "/a", "a/", "a/./b", "..", "yjs/a//b"].into_iter().all(is_ambiguous));
    /// assert!(!["a/b", "a/.b", "...", "yjs//docs/a/"].into_iter().any(is_ambiguous));
    /// ```
    pub fn is_ambiguous(&self) -> bool {
        let mut path = self.split().map_or(self.as_str(), |(name, _)| name);
        // Yjs apps often name a room after the path of their page, which starts with a slash and may end with one.
        if let Some(room) = path.strip_prefix("yjs/") {
            path = room.strip_prefix('/').unwrap_or(room);
            if path.is_empty() {
                return false;
            }
            path = path.strip_suffix('/').unwrap_or(path);
        }
        // Attachments and the records of deleted prefixes contain names that exist already.
        !self.name.starts_with(Self::PART_MARK)
            && path.split('/').any(|segment| matches!(segment, "" | "." | ".."))
    }

    /// The hash of the name, by which documents are ordered. It is the same on all machines.
    pub fn name_hash(&self) -> u64 {
        self.key[0]
    }

    /// The hash bucket of the name, one of 4096, given as the lowest hash in the bucket.
    pub fn bucket(&self) -> u64 {
        part(self.name_hash())
    }

    /// The id of the document that gets this one's name if that is [used again](crate::Node::reuse_name). Returns `None`
    /// if the name is too long to have one.
    ///
    /// The first document of a name has the name as its id. Each later one adds U+FDD1 and its generation, so stores
    /// and peers keep the documents apart even if they do not know that names can be reused.
    ///
    /// ```
    /// use crdt::sync::DocId;
    /// let first: DocId = "notes/a".parse().unwrap();
    /// let second = first.successor().unwrap();
    /// assert_eq!(second.generation(), 1);
    /// assert_eq!(second.name(), first);
    /// assert_eq!(second.predecessor(), Some(first));
    /// ```
    pub fn successor(&self) -> Option<DocId> {
        self.at_generation(self.generation().checked_add(1)?)
    }

    /// The id of the document that had this one's name before it.
    pub fn predecessor(&self) -> Option<DocId> {
        self.at_generation(self.generation().checked_sub(1)?)
    }

    /// How many documents had this one's name before it.
    pub fn generation(&self) -> u32 {
        self.split().map_or(0, |(_, generation)| generation)
    }

    /// The name by which users know the document: the id without its [generation](Self::generation).
    pub fn name(&self) -> DocId {
        match self.split() {
            Some((name, _)) => DocId { key: key(name), name: name.into() },
            None => self.clone(),
        }
    }

    fn at_generation(&self, generation: u32) -> Option<DocId> {
        if generation == 0 {
            return Some(self.name());
        }
        format!("{}{}{generation}", self.name(), Self::GENERATION_MARK).parse().ok()
    }

    /// The name and the generation, unless this is the first document of its name.
    fn split(&self) -> Option<(&str, u32)> {
        let digits = self.name.bytes().rev().take_while(u8::is_ascii_digit).count();
        let (rest, number) = self.name.split_at_checked(self.name.len() - digits)?;
        let name = rest.strip_suffix(Self::GENERATION_MARK)?;
        // Each generation has only one spelling.
        if name.is_empty() || number.starts_with('0') {
            return None;
        }
        Some((name, number.parse().ok()?))
    }

    /// A bound for range queries that sorts before every document with this key. It is not a valid name.
    pub(super) fn before(key: [u64; 2]) -> Self {
        DocId { key, name: Arc::default() }
    }
}

/// Why a text is not the name of a document.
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
        Ok(DocId { key: key(s), name: s.into() })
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

/// For documents that are only on disk, there is a sum for each prefix of this many nibbles.
pub(crate) const PART_DEPTH: u8 = 3;

/// Mixes two words into one (folded multiplication).
pub(crate) fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a ^ 0x9e37_79b9_7f4a_7c15) * u128::from(b ^ 0xd1b5_4a32_d192_ed03);
    (product as u64) ^ ((product >> 64) as u64) ^ a.rotate_left(32)
}

/// A hash of a document's name. The first half is the document's place among all.
pub(crate) fn key(name: &str) -> [u64; 2] {
    let (mut high, mut low) = (name.len() as u64, 1);
    for chunk in name.as_bytes().chunks(8) {
        let mut word = [0; 8];
        word.iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
        let word = u64::from_be_bytes(word);
        high = fold(high, word);
        low = fold(low ^ word, 0xa076_1d64_78bd_642f);
    }
    [fold(high, 0xe703_7ed1_a0b4_28db), low]
}

/// The first place of the part that contains a place.
pub(crate) fn part(place: u64) -> u64 {
    place & !(u64::MAX >> (4 * u32::from(PART_DEPTH)))
}
