//! The names of the parts of an attachment, and the copies that a list of names makes up. `docs/internals/formats.md`
//! specifies them.

use std::fmt;
use std::str::FromStr;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};
use serde::{Serialize, Serializer};
use sync_daemon_store::platform;

use super::AttachmentError;

/// The size of the largest attachment.
pub const MAX_SIZE: u64 = 1 << 30;
/// The size of each piece but the last.
pub const PIECE_BYTES: u64 = 1 << 20;
/// The key of the media type in a head, and of the bytes in a piece.
pub(super) const TYPE_KEY: &str = "type";
pub(super) const BYTES_KEY: &str = "bytes";
/// The length of a copy's id: a letter for its [`Origin`], and 16 hexadecimal digits.
const ID_BYTES: usize = 17;
const MAX_TYPE_BYTES: usize = 255;

/// The SHA-256 of a file. Its text is 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileHash([u8; 32]);

impl FileHash {
    /// The hash of these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        let mut hasher = Hasher::default();
        hasher.update(bytes);
        hasher.finish()
    }

    /// The 32 bytes of the hash.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl FromStr for FileHash {
    type Err = AttachmentError;

    fn from_str(text: &str) -> Result<Self, AttachmentError> {
        let bytes = HEXLOWER.decode(text.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(FileHash).ok_or(AttachmentError::Hash)
    }
}

impl fmt::Display for FileHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for FileHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<'de> serde::Deserialize<'de> for FileHash {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl Serialize for FileHash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[derive(Clone)]
pub(super) struct Hasher(Context);

impl Default for Hasher {
    fn default() -> Self {
        Hasher(Context::new(&SHA256))
    }
}

impl Hasher {
    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The hash of the bytes so far.
    pub(super) fn finish(&self) -> FileHash {
        FileHash(self.0.clone().finish().as_ref().try_into().unwrap_or_default())
    }
}

/// Whether a text is a media type that is safe in a header. A browser uses the last of several types, so the parameters
/// must not be able to hold one.
pub fn is_media_type(text: &str) -> bool {
    let is_token = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$&-^_.+".contains(&byte))
    };
    let (essence, parameters) = text.split_once(';').unwrap_or((text, ""));
    text.len() <= MAX_TYPE_BYTES
        && essence
            .trim_end_matches(' ')
            .split_once('/')
            .is_some_and(|(main, sub)| is_token(main) && is_token(sub))
        && parameters.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'/')
}

/// Who writes a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// Any HTTP client that uploads this file.
    Upload,
    /// Only the peer that has started it.
    Peer,
}

impl Origin {
    fn letter(self) -> char {
        if self == Origin::Upload { 'u' } else { 'p' }
    }
}

/// The prefix of the heads of a document's attachments, or of one of them.
pub(super) fn heads(prefix: &str, hash: Option<&FileHash>) -> String {
    hash.map_or_else(|| format!("{prefix}h/"), |hash| format!("{prefix}h/{hash}/"))
}

/// The id of the copy that a part belongs to, given its name without the document's prefix.
pub(super) fn copy_id(rest: &str) -> Option<&str> {
    rest.split('/').nth(if rest.starts_with("h/") { 3 } else { 1 })
}

/// A stored name, and whether it is a tombstone.
pub(super) type Listed = SortedMap<DocId, bool>;

/// One copy of a file, and which of its parts this peer has.
#[derive(Clone, Debug)]
pub(super) struct FileCopy {
    head: DocId,
    /// What the names of its pieces start with.
    pieces: String,
    hash: FileHash,
    size: u64,
    /// The numbers of the pieces that are here.
    here: SortedSet<u64>,
    is_dead: bool,
}

impl FileCopy {
    /// A copy of which nothing is stored. Without a `number`, it gets a new name.
    pub(super) fn new(
        prefix: &str,
        hash: FileHash,
        size: u64,
        origin: Origin,
        number: Option<u64>,
    ) -> Result<Self, AttachmentError> {
        if size > MAX_SIZE {
            return Err(AttachmentError::TooLarge);
        }
        let number = number.unwrap_or_else(platform::new_number);
        let head = format!("{prefix}h/{hash}/{size}/{}{number:016x}", origin.letter());
        head.parse().ok().and_then(|head| FileCopy::of_head(prefix, head, false)).ok_or(AttachmentError::Name)
    }

    /// Returns `None` if the name is not that of a head.
    pub(super) fn of_head(prefix: &str, head: DocId, is_dead: bool) -> Option<Self> {
        let (hash, rest) = head.as_str().strip_prefix(prefix)?.strip_prefix("h/")?.split_once('/')?;
        let (size, id) = rest.split_once('/')?;
        let (hash, size) = (hash.parse().ok()?, size.parse().ok().filter(|size| *size <= MAX_SIZE)?);
        let pieces = format!("{prefix}p/{id}/");
        let is_id = id.len() == ID_BYTES && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        is_id.then_some(FileCopy { head, pieces, hash, size, here: SortedSet::new(), is_dead })
    }

    /// Takes note of those of these parts that are its pieces.
    pub(super) fn add_pieces(&mut self, listed: &Listed) {
        for index in 0..self.piece_count() {
            if let Some(is_deleted) = self.piece(index).ok().and_then(|piece| listed.get(&piece)) {
                self.is_dead |= is_deleted;
                self.here.insert(index);
            }
        }
    }

    pub(super) fn hash(&self) -> FileHash {
        self.hash
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }

    pub(super) fn head(&self) -> &DocId {
        &self.head
    }

    pub(super) fn pieces_prefix(&self) -> &str {
        &self.pieces
    }

    pub(super) fn piece(&self, index: u64) -> Result<DocId, AttachmentError> {
        format!("{}{index}", self.pieces).parse().map_err(|_| AttachmentError::Name)
    }

    pub(super) fn piece_count(&self) -> u64 {
        self.size.div_ceil(PIECE_BYTES)
    }

    pub(super) fn piece_len(&self, index: u64) -> usize {
        self.size.saturating_sub(index * PIECE_BYTES).min(PIECE_BYTES) as usize
    }

    /// The names of all its parts, here or not, the head first.
    pub(super) fn names(&self) -> impl Iterator<Item = DocId> {
        let pieces = (0..self.piece_count()).filter_map(|index| self.piece(index).ok());
        std::iter::once(self.head.clone()).chain(pieces)
    }

    pub(super) fn has_origin(&self, origin: Origin) -> bool {
        self.head.as_str().rsplit('/').next().is_some_and(|id| id.starts_with(origin.letter()))
    }

    pub(super) fn has_number(&self, number: u64) -> bool {
        self.head.as_str().ends_with(&format!("{number:016x}"))
    }

    pub(super) fn mark_dead(&mut self) {
        self.is_dead = true;
    }

    pub(super) fn is_live(&self) -> bool {
        !self.is_dead
    }

    pub(super) fn is_complete(&self) -> bool {
        self.is_live() && self.stored() == self.size
    }

    /// Whether all pieces after this one are here.
    pub(super) fn has_all_after(&self, index: u64) -> bool {
        (index + 1..self.piece_count()).all(|later| self.here.contains(&later))
    }

    /// How many bytes are here, from the start and without a gap.
    pub(super) fn stored(&self) -> u64 {
        let whole = self.here.iter().zip(0..).take_while(|(index, expected)| *index == expected).count();
        self.size.min(whole as u64 * PIECE_BYTES)
    }
}

/// The live copy that is furthest.
pub(super) fn best<'a>(copies: impl IntoIterator<Item = &'a FileCopy>) -> Option<&'a FileCopy> {
    copies.into_iter().filter(|copy| copy.is_live()).max_by_key(|copy| (copy.is_complete(), copy.stored()))
}

/// A complete one of the copies of a file, or why there is none.
pub(super) fn complete(copies: &[FileCopy]) -> Result<&FileCopy, AttachmentError> {
    match best(copies) {
        Some(copy) if copy.is_complete() => Ok(copy),
        Some(copy) => Err(AttachmentError::Incomplete { stored: copy.stored(), size: copy.size }),
        None if copies.is_empty() => Err(AttachmentError::NotFound),
        None => Err(AttachmentError::Deleted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_counts_its_pieces_up_to_the_first_gap_and_dies_with_any_tombstone() {
        let mut copy =
            FileCopy::new("x", FileHash::of(b""), 3 * PIECE_BYTES + 1, Origin::Peer, None).unwrap();
        let mut add = |index, is_deleted| {
            copy.add_pieces(&[(copy.piece(index).unwrap(), is_deleted)].into());
            (copy.stored(), copy.is_complete())
        };
        assert_eq!([add(0, false), add(3, false), add(2, false)], [(PIECE_BYTES, false); 3]);
        assert_eq!(add(1, false), (3 * PIECE_BYTES + 1, true));
        assert!(!add(2, true).1);
    }

    #[test]
    fn a_media_type_cannot_hide_another_or_end_its_header() {
        for valid in ["image/svg+xml", "text/plain; charset=utf-8", "video/webm;codecs=vp8,opus"] {
            assert!(is_media_type(valid), "{valid}");
        }
        for invalid in ["", "png", "image/png,text/html", "image/png;a=b,text/html", "a/b;\r\nc: d", "ä/b"] {
            assert!(!is_media_type(invalid), "{invalid}");
        }
    }
}
