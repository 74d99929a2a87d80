//! Erases deleted content without garbage-collecting events, so that every replica can still merge.

use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Span, VersionVector};

use crate::Doc;

impl Doc {
    /// Erases the text that events in `before` deleted, and returns the number of newly erased characters.
    ///
    /// A document keeps deleted text, saves it and sends it to new replicas. This overwrites each such
    /// character with U+001A and keeps its id. Unlike [`forget`](Self::forget), it is therefore safe for any
    /// version: the document still merges with every replica, however long that was away, and gives the same
    /// content as if nothing had been erased. It writes no event, so other replicas keep their copies of the text.
    ///
    /// Afterwards the document no longer saves to the same bytes as such a replica, and
    /// [`Text::at`](crate::text::Text::at) shows U+001A for erased characters. Overwritten and removed values
    /// need no erasing, because only [kept history](Self::keep_history) holds them.
    ///
    /// The time taken is proportional to the history of all texts.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "PIN: 4711"));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| tx.text("note").delete(5..9));
    /// assert_eq!(alice.erase_deleted(&alice.version().clone()), 4);
    /// assert!(!alice.save().windows(4).any(|bytes| bytes == b"4711"));
    ///
    /// bob.transact(0, |tx| tx.text("note").insert(7, "ask me")); // in the middle of the erased text
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/note"), Some("PIN: ask me".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn erase_deleted(&mut self, before: &VersionVector) -> u64 {
        let mut erased = 0;
        self.texts.each(|path, text| {
            // The text of a list consists of placeholders.
            if !path.is_list() {
                erased += text.erase_deleted(before);
            }
        });
        if erased > 0 {
            self.backup.clear();
        }
        erased
    }

    /// Adds the events to `needed` without which a delta of `spans` would show erased characters: the
    /// deletions of those characters that are in neither version.
    pub(crate) fn add_later_erasures(
        &self,
        spans: &[Span],
        [since, until]: [&VersionVector; 2],
        needed: &mut Vec<Dot>,
    ) {
        if until == self.graph.version() {
            return;
        }
        let mut latest = VersionVector::new();
        for deletion in
            self.texts.touched_by(spans).into_iter().flat_map(|(_, text)| text.erasures_needed_by(spans))
        {
            if !since.contains(deletion) && !until.contains(deletion) {
                latest.advance(deletion.replica, deletion.seq);
            }
        }
        if !latest.is_empty() {
            needed.extend(latest.iter().map(|(replica, seq)| Dot::new(replica, seq)));
            needed.lean_sort_unstable();
            needed.dedup();
        }
    }
}
