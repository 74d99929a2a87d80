//! Saves and loads a document, as a whole or incrementally.

use crdt_core::codec::DecodeError;
use crdt_core::{ApplyError, Delta, ReplicaId, Replicated, VersionVector};

use super::Doc;
use crate::compress::damage::Damaged;
use crate::compress::file_block::SaveMode;
use crate::encoding::file::{Decoding, decode_file, encode_indexed, encode_unindexed, exceeds_ratio};
use crate::encoding::history::{is_file_with_history, seal_with_history, unseal_with_history};
use crate::encoding::incremental::{encode_increment, read_increment};
use crate::encoding::indexed::{Indexed, canonical_mode, is_large, is_worthwhile};
use crate::encoding::snapshot::encode_snapshot;
use crate::encoding::stored::{decode_untrusted, encode_stored};
use crate::history::History;
use crate::merge::causality::verify_state;
use crate::merge::validate::validate_authors;

/// The result of [loading a file of incremental saves](Doc::load_incremental).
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
    /// Serializes the document with all history that has not been [garbage-collected](Self::collect_garbage). Equal
    /// documents with the same horizon give equal bytes, unless they [keep their history](Self::keep_history),
    /// which is saved in the order in which it arrived.
    ///
    /// A document with more than 1,023 events is saved in blocks, unless it is a single text without a kept
    /// history. Blocks that have not changed since they were loaded or saved are copied.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("title", "hello"));
    /// let copy = Doc::load(&doc.save(), ReplicaId::from_u128(2))?;
    /// assert_eq!(copy.value(), doc.value());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save(&self) -> Vec<u8> {
        if self.gains_from_blocks() {
            self.save_in_blocks(canonical_mode(&self.state))
        } else {
            self.save_without_blocks()
        }
    }

    /// Like [`save`](Self::save), but equal documents may give different bytes. It copies the past of a loaded text or
    /// list and appends the new edits, where `save` decodes and rewrites it. Prefer this for a document that lives long.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let file = Doc::new(ReplicaId::from_u128(1)).save();
    /// let mut doc = Doc::load(&file, ReplicaId::from_u128(2))?;
    /// doc.transact(0, |tx| tx.text("note").insert(0, "one more line"));
    /// let file = doc.save_quickly();
    /// assert_eq!(Doc::load(&file, ReplicaId::from_u128(3))?.value(), doc.value());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save_quickly(&self) -> Vec<u8> {
        if self.gains_from_compact() {
            self.save_in_blocks(SaveMode::Quick)
        } else {
            self.save_without_blocks()
        }
    }

    fn save_in_blocks(&self, mode: SaveMode) -> Vec<u8> {
        encode_indexed(&self.state, self.history.as_deref().map(History::save).as_deref(), mode)
    }

    /// Like [`save`](Self::save), for a file that [`load_untrusted`](Self::load_untrusted) must accept. That limits what
    /// the blocks of a file unpack to, so a huge and repetitive document is saved without them.
    #[doc(hidden)]
    pub fn save_for_import(&self) -> Vec<u8> {
        let file = self.save();
        if exceeds_ratio(&file) { self.save_without_blocks() } else { file }
    }

    /// Saves in the format of a small document, whatever the size.
    ///
    /// The exception is a [damaged](Self::damage) document or history, because only blocks can record that.
    #[doc(hidden)]
    pub fn save_without_blocks(&self) -> Vec<u8> {
        let Some(history) = &self.history else { return self.save_without_history() };
        let whole = history.attach_to(encode_snapshot(&self.state), &VersionVector::new());
        let is_intact = self.state.check().is_ok() && history.check().is_ok();
        if is_intact { seal_with_history(&whole) } else { self.save_in_blocks(SaveMode::Indexed) }
    }

    /// Like [`save_without_blocks`](Self::save_without_blocks), as if the document did not
    /// [keep its history](Self::keep_history).
    #[doc(hidden)]
    pub fn save_without_history(&self) -> Vec<u8> {
        let file = encode_unindexed(&self.state);
        if self.state.check().is_ok() { file } else { encode_indexed(&self.state, None, SaveMode::Indexed) }
    }

    /// Serializes the document without its history: only the compressed content and the ids of its
    /// characters.
    ///
    /// A document [loaded](Self::load) from these bytes is [garbage-collected](Self::collect_garbage) up to the
    /// current version, so it merges only with replicas that have reached that version. Tombstones are
    /// included unless they have [expired](Self::expire_tombstones). Once they have, a text that people typed takes 1.2
    /// to 1.9 times the size of the compressed text alone.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "a draft of a draft"));
    /// doc.transact(0, |tx| tx.text("note").replace(0..18, "final"));
    /// let mut reader = Doc::load(&doc.save_shallow(), ReplicaId::from_u128(2))?;
    /// doc.transact(0, |tx| tx.text("note").insert(5, "!"));
    /// reader.apply(&doc.delta_since(reader.version()))?;
    /// assert_eq!(reader.text("note").unwrap().to_string(), "final!");
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save_shallow(&self) -> Vec<u8> {
        let mut copy = self.state.clone();
        copy.forget(self.version());
        Doc::with_state(copy).save()
    }

    /// Loads a document from the bytes that [`save`](Self::save) returned. It makes further edits under the
    /// id `author`, which must be new unless this is the only copy.
    ///
    /// This verifies the checksum of the whole file. The blocks of a large document and the history of a text are
    /// decoded when they are first needed, for example by the first edit. To keep that delay away from the first
    /// keystroke, call `doc.text("note").map(|note| note.dot_at(0))` after displaying the document.
    ///
    /// A part that is malformed although the checksum matches is found at its first use; see [`damage`](Self::damage).
    /// Use [`load_untrusted`](Self::load_untrusted) for a file that someone may have forged.
    ///
    /// # Errors
    /// [`ApplyError::Invalid`] if the bytes are damaged, are not a saved document, or have a newer format.
    pub fn load(bytes: &[u8], author: ReplicaId) -> Result<Doc, ApplyError> {
        Doc::decode(bytes, author, Decoding::Lazy)
    }

    /// Returns why a part of the file that this document was [loaded](Self::load) from could not be decoded, if
    /// such a part has been used so far. A faulty disk does not cause this, because `load` verifies the checksum; a
    /// forged file or a faulty writer does.
    ///
    /// The part reads as empty, and from then on:
    /// - [`apply`](Replicated::apply), [`merge`](Self::merge), [`at`](Self::at), [`diff`](Self::diff) and the methods
    ///   that read and write whole values, such as `hydrate` and `update`, return an error.
    /// - A replica that lacks any of the loaded events gets a delta that it refuses. Later edits are still sent, so
    ///   an intact copy can [`merge`](Self::merge) them.
    /// - Every way of saving keeps the bytes of the part, and a document that is loaded from the result is damaged too.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let file = Doc::new(ReplicaId::from_u128(1)).save();
    /// let doc = Doc::load(&file, ReplicaId::from_u128(2))?;
    /// let title = doc.get("/title");
    /// assert_eq!(doc.damage(), None); // so the title is not missing because of the file
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn damage(&self) -> Option<DecodeError> {
        self.state.check().err().map(|Damaged(error)| error)
    }

    /// Whether the document is large enough to be saved in blocks.
    #[doc(hidden)]
    pub fn gains_from_blocks(&self) -> bool {
        is_worthwhile(&self.state, self.history.is_some())
    }

    /// The whole document in blocks, as a delta that only [`apply_stored`](Replicated::apply_stored) accepts. An
    /// empty document loads it as lazily as a file.
    #[doc(hidden)]
    pub fn stored_delta(&self) -> Delta {
        encode_stored(&self.state, self.history.as_deref().map(History::save).as_deref(), SaveMode::Indexed)
    }

    /// Whether the document is large enough for a [`compact_delta`](Self::compact_delta).
    #[doc(hidden)]
    pub fn gains_from_compact(&self) -> bool {
        is_large(&self.state)
    }

    /// Like [`stored_delta`](Self::stored_delta), in the format of [`save_quickly`](Self::save_quickly).
    #[doc(hidden)]
    pub fn compact_delta(&self, with_history: bool) -> Delta {
        let history = self.history.as_deref().filter(|_| with_history).map(History::save);
        encode_stored(&self.state, history.as_deref(), SaveMode::Quick)
    }

    /// Turns a peer's [`compact_delta`](Self::compact_delta) into a snapshot, which can be verified.
    #[doc(hidden)]
    pub fn checked_snapshot(delta: &Delta) -> Result<Delta, ApplyError> {
        validate_authors(&delta.spans)?;
        let Doc { state, history, .. } = Doc::with_indexed(decode_untrusted(delta)?);
        let mut snapshot = encode_snapshot(&state);
        if let Some(history) = history {
            snapshot = history.attach_to(snapshot, &VersionVector::new());
            history.check()?;
        }
        state.check().map_err(|Damaged(error)| error)?;
        Ok(snapshot)
    }

    pub(super) fn with_indexed(Indexed { state, history }: Indexed) -> Doc {
        let history = history.map(|batches| Box::new(History::load(batches, state.version())));
        Doc { history, ..Doc::with_state(state) }
    }

    /// Like [`load`](Self::load), but decodes and checks all blocks at once.
    #[doc(hidden)]
    pub fn load_whole(bytes: &[u8], author: ReplicaId) -> Result<Doc, ApplyError> {
        let doc = Doc::decode(bytes, author, Decoding::Whole)?;
        doc.history.as_deref().map_or(Ok(()), History::check)?;
        Ok(doc)
    }

    fn decode(bytes: &[u8], author: ReplicaId, decoding: Decoding) -> Result<Doc, ApplyError> {
        if !is_file_with_history(bytes) {
            return decode_file(bytes, author, decoding).map(Doc::with_indexed);
        }
        // A document does not accept events of its own author.
        let mut doc = Doc::new(ReplicaId::MIN);
        doc.apply_stored(&unseal_with_history(bytes)?)?;
        doc.set_author(author);
        Ok(doc)
    }

    /// Like [`load`](Self::load), but decodes and checks all blocks and the histories of all texts at once.
    ///
    /// # Errors
    /// Those of [`load`](Self::load), and [`ApplyError::Invalid`] or [`ApplyError::Refused`] if any part is malformed,
    /// or if the blocks unpack to more than 64 MiB and to more than 8 times the size of the file.
    pub fn load_untrusted(bytes: &[u8], author: ReplicaId) -> Result<Doc, ApplyError> {
        let doc = Doc::load_whole(bytes, author)?;
        if !doc.version().is_empty() {
            verify_state(&doc.state)?;
        }
        Ok(doc)
    }

    /// Saves incrementally: returns the changes since a version, as bytes to append to a file.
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
    /// let mut file = doc.save_incremental(&VersionVector::new());
    /// let mut saved = doc.version().clone();
    ///
    /// doc.transact(0, |tx| tx.text("note").insert(5, "!"));
    /// file.extend(doc.save_incremental(&saved)); // and fsync
    /// saved = doc.version().clone();
    /// file.extend(&doc.save_incremental(&VersionVector::new())[..9]); // the power fails while this is written
    ///
    /// let loaded = Doc::load_incremental(&file, ReplicaId::from_u128(2))?;
    /// assert_eq!((loaded.doc.version(), loaded.pieces, loaded.torn), (&saved, 2, 9));
    /// file.truncate(loaded.len);
    /// if loaded.pieces > 1_000 {
    ///     file = loaded.doc.save_incremental(&VersionVector::new()); // one piece again
    /// }
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save_incremental(&self, since: &VersionVector) -> Vec<u8> {
        let delta = self.delta_since(since);
        if delta.is_empty() { Vec::new() } else { encode_increment(&delta) }
    }

    /// Loads a file of incremental saves, written by [`save_incremental`](Self::save_incremental).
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
    pub fn load_incremental(bytes: &[u8], author: ReplicaId) -> Result<Loaded, ApplyError> {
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

    /// Returns the deltas in a sequence of incremental saves, to apply them to an existing document.
    ///
    /// # Errors
    /// Fails if any save is incomplete or damaged.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [mut doc, mut copy] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// doc.transact(0, |tx| tx.put("title", "draft"));
    /// for delta in Doc::read_incremental(&doc.save_incremental(copy.version()))? {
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
