//! Erases deleted text: the operation log keeps each deleted character's id and neighbours, but not its value.
//!
//! Merging never reads the value of a deleted character, so an erased text still merges with every replica.
//! The value is overwritten with [`ERASED`], which needs no new encoding.

use std::borrow::Cow;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span, VersionVector};

use crate::text::Text;
use crate::text::compact::Compact;
use crate::text::core::Core;
use crate::text::oplog::op::Op;
use crate::text::representation::Representation;
use crate::text::rope::metrics::byte_of_char;

/// The value of an erased character: U+001A SUBSTITUTE, which takes one byte.
pub(in crate::text) const ERASED: char = '\u{1a}';

impl Text {
    /// Erases the characters that events in `before` deleted. Returns how many were not erased yet.
    pub(crate) fn erase_deleted(&mut self, before: &VersionVector) -> u64 {
        if let Some(Compact::Appended(_)) = self.compact() {
            return 0;
        }
        let (inserted, count) = {
            let core = if self.compact().is_some() { self.settled() } else { Cow::Borrowed(self.core()) };
            let deleted = core.deleted_before(before);
            if deleted.is_empty() {
                return 0;
            }
            core.inserted_without(&deleted)
        };
        if count > 0 {
            let (core, pending) = self.edit();
            pending.settle(core);
            core.log.fill(&inserted);
        }
        count
    }

    /// Whether any character is erased. A text that is not fully decoded counts as having none.
    pub(crate) fn has_erased(&self) -> bool {
        matches!(self.0, Representation::Materialized(_) | Representation::Packed(_))
            && self.all_ops().any(|(_, op)| op.targets().is_some())
            && self.all_ops().any(|(_, op)| inserts_erased(&op))
    }

    /// If `spans` insert erased characters, returns the last event and the targets of each deletion of any erased
    /// character. A replica that applied the insertions without those would show [`ERASED`].
    ///
    /// Deletions of characters outside `spans` are included, so that a caller that extends `spans` by the
    /// result is done after one round.
    pub(crate) fn erasures_needed_by(&self, spans: &[Span]) -> Vec<(Dot, Span)> {
        if !self.narrowed(spans).iter().flat_map(|span| self.ops(*span)).any(|(_, op)| inserts_erased(&op)) {
            return Vec::new();
        }
        self.deletions_of(&self.core().erased())
    }

    /// The last event and the targets of each deletion of any of these characters.
    pub(crate) fn deletions_of(&self, characters: &DotRanges) -> Vec<(Dot, Span)> {
        let mut deletions = Vec::new();
        for (at, op) in self.core().all_ops() {
            if let Some(targets) = op.targets().filter(|targets| characters.overlaps(*targets)) {
                deletions.push((Dot::new(at.replica, op.events(at).to), targets));
            }
        }
        deletions
    }
}

/// Appends `text`, whose characters are `events`, with the `deleted` ones erased. Returns how many that changes.
pub(super) fn erase_in(mut text: &str, events: Span, deleted: &DotRanges, out: &mut String) -> u64 {
    let (mut done, mut count) = (events.after, 0);
    for part in deleted.parts(events) {
        let (kept, tail) = text.split_at(byte_of_char(text, (part.after - done) as usize));
        let (gone, tail) = tail.split_at(byte_of_char(tail, part.len() as usize));
        out.push_str(kept);
        out.extend(std::iter::repeat_n(ERASED, part.len() as usize));
        count += gone.chars().filter(|character| *character != ERASED).count() as u64;
        (text, done) = (tail, part.to);
    }
    out.push_str(text);
    count
}

fn inserts_erased(op: &Op<'_>) -> bool {
    matches!(op, Op::Insert { text, .. } if text.contains(ERASED))
}

impl Core {
    /// All operations, in the order of the log: by replica index and sequence number.
    fn all_ops(&self) -> impl Iterator<Item = (Dot, Op<'_>)> {
        self.replicas.iter().flat_map(|(_, replica)| self.ops(Span { replica, after: 0, to: Dot::MAX_SEQ }))
    }

    /// The characters that events in `before` deleted.
    fn deleted_before(&self, before: &VersionVector) -> DotRanges {
        let spans =
            self.replicas.iter().map(|(_, replica)| Span { replica, after: 0, to: before.get(replica) });
        let ops = spans.filter(|span| span.to > 0).flat_map(|span| self.ops(span));
        ops.filter_map(|(_, op)| op.targets()).collect()
    }

    /// All inserted text in the order of the log, with the `deleted` characters erased, and how many that changes.
    fn inserted_without(&self, deleted: &DotRanges) -> (String, u64) {
        let (mut inserted, mut count) = (String::new(), 0);
        for (at, op) in self.all_ops() {
            if let Op::Insert { text, .. } = op {
                count += erase_in(text, op.events(at), deleted, &mut inserted);
            }
        }
        (inserted, count)
    }

    /// The characters whose value is [`ERASED`].
    fn erased(&self) -> DotRanges {
        let mut runs: Vec<Span> = Vec::new();
        for (at, op) in self.all_ops() {
            let Op::Insert { text, .. } = op else { continue };
            for (seq, _) in (at.seq..).zip(text.chars()).filter(|(_, character)| *character == ERASED) {
                match runs.last_mut() {
                    Some(run) if run.replica == at.replica && run.to + 1 == seq => run.to = seq,
                    _ => runs.push(Span { replica: at.replica, after: seq - 1, to: seq }),
                }
            }
        }
        runs.into_iter().collect()
    }
}
