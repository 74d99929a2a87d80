//! What a node sends to a peer that may have only what the document shows, and its trash.
//!
//! An overwritten value is in no delta anyway, so this leaves out the deleted text. The document itself keeps it. None of
//! this applies to a document that keeps its history.

use crdt_core::context::DotRanges;
use crdt_core::{Delta, Replicated, Span, VersionVector};

use crate::api::doc::Doc;
use crate::compress::file_block::SaveMode;
use crate::encoding::file::{encode_indexed_with, exceeds_ratio};
use crate::encoding::indexed::{can_erase, canonical_mode};
use crate::encoding::stored::encode_stored_with;
use crate::merge::diff::Diff;
use crate::merge::overtaken::Tombstones;
use crate::text::DeletedText;

#[doc(hidden)]
impl Doc {
    /// Whether something that these events have written may have been deleted or overwritten.
    pub fn has_deleted_among(&self, spans: &[Span]) -> bool {
        let (removals, texts) = (self.state().lazy_removals(), self.state().texts());
        let events: DotRanges = spans.iter().copied().collect();
        if events.len() == self.version().total() {
            // The exact answer would decode all of a document that can be sent without.
            return !removals.is_empty() || !texts.is_empty();
        }
        removals.is_undecoded_for(&events)
            || removals.recent().is_some_and(|log| log.removed().intersects(&events))
            || Tombstones::among(&texts.touched_by(spans), spans).all().is_some()
    }

    /// Whether an event after this version has deleted or overwritten anything.
    pub fn has_deleted_since(&self, version: &VersionVector) -> bool {
        let spans = Vec::from_iter(self.version().since(version));
        let texts = self.state().texts().touched_by(&spans);
        !self.state().lazy_removals().part(&spans.iter().copied().collect()).is_empty()
            || texts.iter().any(|(_, text)| !text.deleted_by(&spans).is_empty())
    }

    /// Like [`delta_between`](Replicated::delta_between), with deleted text erased. If some of that was deleted after
    /// `until`, the delta has all events after `since`.
    pub fn concealed_delta(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let delta = Diff::new(self.state(), since).without_deleted_text().shortest(until, &|delta| delta);
        // The delta of a damaged document may lack something. Its usual one tells the peer so.
        if self.damage().is_none() { delta } else { self.delta_between(since, until) }
    }

    /// Like [`compact_delta`](Self::compact_delta), with deleted text erased. `None` if the document does not gain from
    /// that form, or cannot have it.
    pub fn concealed_compact_delta(&self) -> Option<Delta> {
        let is_possible = self.gains_from_compact() && can_erase(self.state(), SaveMode::Quick);
        let encode = || encode_stored_with(self.state(), None, SaveMode::Quick, DeletedText::Erased);
        is_possible.then(encode).filter(|_| self.damage().is_none())
    }

    /// Like [`save_for_import`](Self::save_for_import), with deleted text erased unless the document keeps its history.
    pub fn save_concealed(&self) -> Vec<u8> {
        if self.keeps_history() {
            return self.save_for_import();
        }
        let mode = canonical_mode(self.state());
        if self.gains_from_blocks() && can_erase(self.state(), mode) {
            let file = encode_indexed_with(self.state(), None, mode, DeletedText::Erased);
            if !exceeds_ratio(&file) {
                return file;
            }
        }
        let mut copy = self.state().clone();
        copy.erase_deleted(self.version());
        Doc::with_state(copy).save_for_import()
    }
}
