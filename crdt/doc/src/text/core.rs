//! [`Core`]: the text CRDT itself, which combines the character sequence with the operation log.

use std::cmp::Ordering;

use crdt_core::codec::Writer;
use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use super::TextPatch;
use super::fugue::ancestors::Ancestors;
use super::gc::history::Forgotten;
use super::oplog::op::{self, Op};
use super::oplog::replica_table::ReplicaTable;
use super::oplog::{OpKind, OpLog};
use super::rope::metrics::Cutter;
use super::sequence::by_number::ByNumber;
use super::sequence::chunk::Id;
use super::sequence::redeleted::Redeleted;
use super::sequence::{Place, Sequence};

/// A text whose characters have ids. Local and remote edits update `sequence` and `log` together.
#[derive(Clone, Debug, Default)]
pub(super) struct Core {
    pub(super) replicas: ReplicaTable,
    pub(super) sequence: Sequence,
    pub(super) log: OpLog,
    /// What remains of garbage-collected operations.
    pub(super) forgotten: Forgotten,
    pub(super) redeleted: Redeleted,
    pub(super) ancestors: Ancestors,
    /// How much was visited to find places.
    #[cfg(test)]
    pub(super) steps: std::sync::Arc<std::sync::atomic::AtomicU64>,
}

impl Core {
    /// An empty text for replaying operations without their content, which is [filled in](Self::fill)
    /// afterwards.
    pub(super) fn blank() -> Core {
        Core { sequence: Sequence::unindexed(), ..Core::default() }
    }

    /// Counts a step of finding a place, for tests of the cost.
    pub(super) fn count_step(&self) {
        #[cfg(test)]
        self.steps.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }

    pub(super) fn dot(&self, id: Id) -> Dot {
        self.replicas.dot(id)
    }

    pub(super) fn id(&mut self, dot: Dot) -> Id {
        Id::new(self.replicas.intern(dot.replica), dot.seq)
    }

    /// Inserts right after a character, visible or not; returns the position.
    pub(super) fn insert_after(&mut self, at: Dot, left: Dot, text: &str) -> usize {
        let (at, left) = (self.id(at), self.id(left));
        let place = self.sequence.behind(Some(left));
        let right = self.sequence.id(self.sequence.settle(place));
        let pos = self.sequence.position(place);
        self.sequence.insert(place, at, left == at.before(), text);
        self.log.push(at, text.chars().count() as u64, OpKind::Insert { left: Some(left), right }, text);
        pos
    }

    /// Deletes the `len` visible characters from `pos` on; the events are those from `at` on. Calls `gone` with the
    /// first character and the length of each run.
    pub(super) fn delete(&mut self, mut at: Id, pos: usize, mut len: usize, mut gone: impl FnMut(Id, usize)) {
        while len > 0 {
            let Some(place) = self.sequence.visible(pos) else { break };
            let (Some(target), Some(run)) = (self.sequence.id(place), self.sequence.stretch(place)) else {
                break;
            };
            let n = len.min(run.len - place.spot.offset);
            self.sequence.hide(place, n);
            self.log.push(at, n as u64, OpKind::Delete { target, back: false }, "");
            gone(target, n);
            at = at.plus(n as u64);
            len -= n;
        }
    }

    /// Deletes `len` characters with consecutive ids. Calls `before` with the position and length of each
    /// visible stretch, before hiding it.
    pub(super) fn delete_by_id(
        &mut self,
        first: Id,
        len: u64,
        mut before: impl FnMut(&Sequence, Place, usize),
    ) {
        let (mut redeleted, end) = (std::mem::take(&mut self.redeleted), first.seq + len);
        redeleted.delete(first, end, |id| {
            self.count_step();
            let place = self.sequence.find(id)?;
            let run = self.sequence.stretch(place)?;
            let len = (run.len - place.spot.offset).min((end - id.seq) as usize);
            if !run.deleted {
                before(&self.sequence, place, len);
                self.sequence.hide(place, len);
            }
            Some((len as u64, run.deleted))
        });
        self.redeleted = redeleted;
    }

    /// Fills in all blank text: the visible text as a whole, and deleted text by its characters.
    pub(super) fn fill(&mut self, visible: &str, deleted: Vec<(Id, &str)>) {
        let (mut pieces, mut rest) = (ByNumber::new(), Cutter::new(visible));
        for (first, piece) in deleted {
            pieces.push(first, piece);
        }
        for stretch in self.sequence.stretches().filter(|stretch| !stretch.deleted) {
            pieces.push(stretch.first, rest.take(stretch.len));
        }
        let mut inserted = String::with_capacity(visible.len());
        for (_, piece) in pieces.sorted().iter().flatten() {
            inserted.push_str(piece);
        }
        self.log.fill(&inserted);
        self.sequence.fill(visible);
        // They are found again if somebody writes there again.
        self.ancestors = Ancestors::default();
    }

    /// Whether every one of these characters is here.
    pub(super) fn contains_all(&self, first: Id, len: u64) -> bool {
        let Dot { replica, seq } = self.dot(first);
        let to = seq.checked_add(len - 1);
        to.is_some_and(|to| self.has_all(Span { replica, after: seq - 1, to }, &DotRanges::new()))
    }

    /// Whether every character in `span` exists here or is in `coming`. Takes one step for each operation,
    /// not each character, and skips ranges that were deleted more than once.
    pub(super) fn has_all(&self, span: Span, coming: &DotRanges) -> bool {
        let replica = self.replicas.get(span.replica);
        let mut seq = span.after + 1;
        while seq <= span.to {
            self.count_step();
            let id = replica.map(|replica| Id::new(replica, seq));
            let here = |id| {
                let gone = self.redeleted.until(id);
                gone.or_else(|| self.log.inserted_until(id)).or_else(|| self.forgotten_until(id))
            };
            let end = coming.run_from(Dot::new(span.replica, seq)).or_else(|| id.and_then(here));
            let Some(next) = end.and_then(|end| end.checked_add(1)) else { return end.is_some() };
            seq = next;
        }
        true
    }

    /// Whether every character that `op` names is here or in `coming`.
    pub(super) fn accepts(&self, op: &Op<'_>, coming: &DotRanges) -> bool {
        op.all_references(|span| self.has_all(span, coming))
    }

    /// Applies another replica's operation. Returns `None` and changes nothing if it names characters that are not
    /// here.
    pub(super) fn apply(&mut self, at: Dot, op: Op<'_>, patches: Option<&mut Vec<TextPatch>>) -> Option<()> {
        self.join(at, op, false, patches)
    }

    /// Like [`apply`](Self::apply), for an operation whose text is filled in later.
    pub(super) fn apply_blank(&mut self, at: Dot, op: Op<'_>) -> Option<()> {
        self.join(at, op, true, None)
    }

    fn join(
        &mut self,
        at: Dot,
        op: Op<'_>,
        is_blank: bool,
        mut patches: Option<&mut Vec<TextPatch>>,
    ) -> Option<()> {
        let (kind, logged) = match op {
            Op::Insert { left, right, text, len } => {
                let (first, place, [left, right]) = self.place(at, left, right, is_blank)?;
                if let Some(patches) = patches {
                    let pos = self.sequence.extent_before(place);
                    patches.push(TextPatch::Insert { pos, text: text.to_owned() });
                }
                let chained = left == Some(first.before());
                match is_blank {
                    true => self.sequence.insert_blank(place, first, chained, len as usize),
                    false => self.sequence.insert(place, first, chained, text),
                }
                (OpKind::Insert { left, right }, text)
            }
            Op::Delete { target, len, back } => {
                let first = self.targets(&op)?;
                self.delete_by_id(first, len, |sequence, place, len| {
                    if let Some(patches) = &mut patches {
                        let (pos, len) = (sequence.extent_before(place), sequence.extent_behind(place, len));
                        patches.push(TextPatch::Delete { pos, len });
                    }
                });
                (OpKind::Delete { target: self.id(target), back }, "")
            }
        };
        let at = self.id(at);
        self.log.push(at, op.len(), kind, logged);
        Some(())
    }

    /// Finds where a remote insertion goes. Returns the id of its first character, its position and its
    /// neighbours; `None` if a neighbour is unknown. Forged neighbours are [repaired](Self::checked_right),
    /// except when loading a file, whose positions assume the recorded ones.
    pub(super) fn place(
        &mut self,
        at: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        is_from_file: bool,
    ) -> Option<(Id, Place, [Option<Id>; 2])> {
        // Usually an author continues behind its own characters.
        let author = self.replicas.get(at.replica);
        let known = |dot: Option<Dot>| match dot {
            Some(dot) if dot.replica == at.replica => Some(Some(Id::new(author?, dot.seq))),
            Some(dot) => self.replicas.id(dot).map(Some),
            None => Some(None),
        };
        let (left, right) = (known(left)?, known(right)?);
        let here = match left {
            Some(left) => self.sequence.after(self.sequence.find(left)?),
            None => self.sequence.behind(None),
        };
        let name = |core: &mut Self| author.map_or_else(|| core.id(at), |author| Id::new(author, at.seq));
        if self.sequence.id(self.sequence.settle(here)) == right {
            return Some((name(self), here, [left, right]));
        }
        if let Some(right) = right {
            self.sequence.find(right)?;
        }
        let first = name(self);
        if !is_from_file {
            let right = self.checked_right(left, right);
            return Some((first, self.destination(here, first, left, right), [left, right]));
        }
        // No honest author sees the right neighbour before the left one.
        let sane = right.filter(|right| {
            left.is_none_or(|left| self.sequence.order(left, *right).is_some_and(Ordering::is_lt))
        });
        Some((first, self.destination(here, first, left, sane), [left, right]))
    }

    /// The first character that a deletion refers to; `None` if any of its characters is unknown.
    pub(super) fn targets(&self, op: &Op<'_>) -> Option<Id> {
        let span = op.targets()?;
        let first = self.replicas.id(Dot::new(span.replica, span.after + 1))?;
        let here = match span.len() {
            1 => self.sequence.find(first).is_some(),
            _ => self.has_all(span, &DotRanges::new()),
        };
        here.then_some(first)
    }

    pub(super) fn touches(&self, span: Span) -> bool {
        self.replicas.get(span.replica).is_some_and(|replica| self.log.touches(replica, span.after, span.to))
    }

    /// The operations among these events, by number, cut to the span.
    pub(super) fn ops(&self, span: Span) -> impl Iterator<Item = (Dot, Op<'_>)> + Clone {
        let entries = self.log.entries(self.replicas.get(span.replica), span.after, span.to);
        entries.map(move |(entry, text)| {
            let skip = (span.after + 1).saturating_sub(entry.first);
            let take = (span.to + 1 - entry.first).min(entry.len) - skip;
            let op = entry.kind.op(entry.len, text, |id| self.dot(id)).part(
                Dot::new(span.replica, entry.first),
                skip,
                take,
            );
            (Dot::new(span.replica, entry.first + skip), op)
        })
    }

    /// The events of its operations, in the longest possible spans.
    pub(super) fn events(&self) -> impl Iterator<Item = Span> {
        let of = |(n, replica)| self.log.events(n).map(move |(after, to)| Span { replica, after, to });
        self.replicas.iter().flat_map(of)
    }

    /// Writes the operations among these events, by replica and number.
    pub(super) fn encode(&self, spans: &[Span], w: &mut Writer) {
        op::encode_all(spans, |span| self.ops(span), w);
    }
}
