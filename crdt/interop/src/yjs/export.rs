//! A whole document as one update, which another replica can tell from an update that lacks its predecessors.
//!
//! A document may hold items whose neighbours have never arrived. Its update then looks like any incomplete one, so it
//! gets a mark: a last entry without ranges among its deletions. Yjs writes no such entry, and ignores it.

use crdt_core::{ApplyError, Span, VersionVector};

use super::update::Update;
use super::{YjsDoc, block, redact};

/// The client id in the mark, and the bytes of the mark.
const MARK_CLIENT: u64 = 0xffff_ff7e;
const MARK: [u8; 6] = [0xfe, 0xfe, 0xff, 0xff, 0x0f, 0];

impl YjsDoc {
    /// The whole document, with only the length of its deleted content unless `keep_deleted` is set.
    #[doc(hidden)]
    pub fn export(&self, keep_deleted: bool) -> Vec<u8> {
        let (blocks, deleted) = self.between(&VersionVector::new(), &self.version);
        let blocks = if keep_deleted { blocks } else { redact::redact(blocks, &self.deleted) };
        let mut neighbours = blocks.values().flatten().flat_map(|block| block.dependencies());
        let mark = Span { replica: block::replica(MARK_CLIENT), after: 0, to: 0 };
        let mark = neighbours.any(|dot| !self.version.contains(dot)).then_some(mark);
        Update::write(&blocks, deleted.iter_ranges().chain(mark))
    }

    /// Like [`take_whole`](Self::take_whole), but also takes an [export](Self::export) with items that wait for their
    /// neighbours.
    #[doc(hidden)]
    pub fn take_whole_or_export(&mut self, update: &[u8]) -> Result<bool, ApplyError> {
        // An export has no gaps, so it fits into any document if it fits into an empty one.
        let is_export = update.ends_with(&MARK) && YjsDoc::new(self.author).take(update)?;
        if is_export { self.take(update) } else { self.take_whole(update) }
    }
}

#[cfg(test)]
mod tests {
    use crdt_core::ReplicaId;

    use super::*;

    #[test]
    fn only_an_export_may_have_items_that_wait() {
        let [mut room, mut copy] = [1, 2].map(|n| YjsDoc::new(ReplicaId::from_u128(n)));
        let (a, b_after_a) =
            ([1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0], [1, 1, 12, 0, 0x84, 11, 0, 1, b'B', 0]);
        room.take(&b_after_a).unwrap();
        assert_eq!(copy.take_whole_or_export(&b_after_a), Ok(false));
        assert_eq!(copy.take_whole_or_export(&room.export(false)), Ok(true));
        copy.take(&a).unwrap();
        assert_eq!(copy.value().to_string(), r#"{"t":"AB"}"#);
        assert_eq!(copy.export(true), copy.update_since(&VersionVector::new()));
    }
}
