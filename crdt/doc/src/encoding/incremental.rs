//! Incremental saves: an append-only file in which each record, or piece, holds the changes since the one
//! before.
//!
//! ```text
//! file  = piece*
//! piece = "CRDP" format  length u64  delta  checksum of the piece so far (4 bytes, little endian)
//! ```

use crdt_core::codec::{DecodeError, Reader, Writer, seal, unseal};
use crdt_core::{ApplyError, Delta, ReplicaId, Replicated, VersionVector};

use crate::Doc;

const MAGIC: &[u8; 4] = b"CRDP";
const FORMAT: u8 = 1;
/// The length of the magic bytes and the format number.
const HEAD: usize = 5;
const CHECKSUM: usize = 4;

/// The result of [loading a file of incremental saves](Doc::load_incremental).
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// # let mut doc = Doc::new(ReplicaId::from_u128(1));
/// use crdt::VersionVector;
/// doc.transact(0, |tx| tx.put("title", "hello"));
/// let mut file = doc.save_since(&VersionVector::new());
/// let whole = file.len();
/// file.extend([1, 2, 3]); // an incomplete write
/// let loaded = Doc::load_pieces(&file, ReplicaId::from_u128(2))?;
/// assert_eq!((loaded.pieces, loaded.len, loaded.torn), (1, whole, 3));
/// assert_eq!(loaded.doc.value(), doc.value());
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Loaded {
    /// The document, with all intact saves applied.
    pub doc: Doc,
    /// The number of intact incremental saves.
    #[doc(alias = "increments")]
    pub pieces: usize,
    /// The total length of the intact saves, in bytes. Truncate the file to this length before appending to
    /// it.
    pub len: usize,
    /// The number of bytes after the intact saves. These come from an interrupted write or from damage, and
    /// were ignored.
    pub torn: usize,
}

impl Doc {
    /// Saves incrementally: returns the changes since a version, as bytes to append to a file. Also available
    /// as [`save_incremental`](Self::save_incremental).
    ///
    /// Pass an empty version to start a new file. The result is empty if nothing has changed, and the time
    /// taken is proportional to the changes.
    ///
    /// A file that consists of many saves is slow to load. To compact it, save the whole document to a new
    /// file and replace the old one.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "hello"));
    /// let mut file = doc.save_since(&VersionVector::new());
    /// let mut saved = doc.version().clone();
    ///
    /// doc.transact(0, |tx| tx.text("note").insert(5, "!"));
    /// file.extend(doc.save_since(&saved)); // and fsync
    /// saved = doc.version().clone();
    /// file.extend(&doc.save_since(&VersionVector::new())[..9]); // the power fails while this is written
    ///
    /// let loaded = Doc::load_pieces(&file, ReplicaId::from_u128(2))?;
    /// assert_eq!((loaded.doc.version(), loaded.pieces, loaded.torn), (&saved, 2, 9));
    /// file.truncate(loaded.len);
    /// if loaded.pieces > 1_000 {
    ///     file = loaded.doc.save_since(&VersionVector::new()); // one piece again
    /// }
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save_since(&self, since: &VersionVector) -> Vec<u8> {
        let delta = self.delta_since(since);
        if delta.is_empty() {
            return Vec::new();
        }
        let mut w = Writer::new();
        w.bytes(&delta.to_bytes());
        seal(MAGIC, FORMAT, &w.into_body())
    }

    /// Loads a file of incremental saves, written by [`save_since`](Self::save_since). Also available as
    /// [`load_incremental`](Self::load_incremental).
    ///
    /// The document makes further edits under the id `author`, which must be new unless this is the only
    /// copy.
    ///
    /// Loading stops at the first save that is incomplete or damaged, and reports the remaining bytes in
    /// [`Loaded::torn`]. If the very first save is incomplete, the document is empty.
    ///
    /// # Errors
    /// [`ApplyError::Invalid`] if the first save is complete but damaged, if the bytes are not an incremental
    /// save, or if a save has a newer format. Any error of [`apply`](Replicated::apply) if the saves do not
    /// belong together.
    pub fn load_pieces(bytes: &[u8], author: ReplicaId) -> Result<Loaded, ApplyError> {
        let mut loaded = Loaded { doc: Doc::new(ReplicaId::MIN), pieces: 0, len: 0, torn: 0 };
        while let Some(rest) = bytes.get(loaded.len..).filter(|rest| !rest.is_empty()) {
            match read_increment(rest) {
                Ok(Some((delta, len))) => {
                    loaded.doc.apply_stored(&delta)?;
                    loaded.pieces += 1;
                    loaded.len += len;
                }
                Ok(None) => break,
                Err(error @ DecodeError::Version { .. }) => return Err(error.into()),
                Err(error) if loaded.pieces == 0 => return Err(error.into()),
                Err(_) => break,
            }
        }
        loaded.torn = bytes.len() - loaded.len;
        loaded.doc.set_author(author);
        Ok(loaded)
    }

    /// Saves the changes since a version, to be appended to a file. This is another name for
    /// [`save_since`](Self::save_since).
    pub fn save_incremental(&self, since: &VersionVector) -> Vec<u8> {
        self.save_since(since)
    }

    /// Loads a file of incremental saves. This is another name for [`load_pieces`](Self::load_pieces).
    ///
    /// # Errors
    /// The same as for [`load_pieces`](Self::load_pieces).
    pub fn load_incremental(bytes: &[u8], author: ReplicaId) -> Result<Loaded, ApplyError> {
        Doc::load_pieces(bytes, author)
    }

    /// Returns the deltas in a sequence of incremental saves, to apply them to an existing document.
    ///
    /// # Errors
    /// Fails if any save is incomplete or damaged.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [mut doc, mut copy] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// doc.transact(0, |tx| tx.put("title", "draft"));
    /// for delta in Doc::read_incremental(&doc.save_since(copy.version()))? {
    ///     copy.apply(&delta)?;
    /// }
    /// assert_eq!(copy.value(), doc.value());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn read_incremental(bytes: &[u8]) -> Result<Vec<Delta>, DecodeError> {
        let (mut deltas, mut at) = (Vec::new(), 0);
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let (delta, len) = read_increment(rest)?.ok_or(DecodeError::UnexpectedEnd { at: bytes.len() })?;
            deltas.push(delta);
            at += len;
        }
        Ok(deltas)
    }
}

/// Decodes the save at the start of `bytes`, and returns its length too. `None` if it is incomplete.
fn read_increment(bytes: &[u8]) -> Result<Option<(Delta, usize)>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let head = MAGIC.iter().zip(bytes);
    if head.clone().any(|(a, b)| a != b) {
        return Err(r.invalid("not an incremental save of a document"));
    }
    let Ok(&[.., format]) = r.raw(HEAD) else { return Ok(None) };
    if format == 0 {
        return Err(r.invalid("the incremental save has format number 0")); // a torn write left zeros
    } else if format != FORMAT {
        return Err(DecodeError::Version { found: format.into(), known: FORMAT.into() });
    }
    let len = match r.u64() {
        Ok(len) => len,
        Err(DecodeError::UnexpectedEnd { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    let end = usize::try_from(len).ok().and_then(|len| r.position().checked_add(len)?.checked_add(CHECKSUM));
    let Some(piece) = end.and_then(|end| bytes.get(..end)) else { return Ok(None) };
    let (_, content) = unseal(MAGIC, FORMAT..=FORMAT, piece)?;
    let mut r = Reader::new(content, &[]);
    let delta = Delta::from_bytes(r.bytes()?)?;
    r.end()?;
    Ok(Some((delta, piece.len())))
}
