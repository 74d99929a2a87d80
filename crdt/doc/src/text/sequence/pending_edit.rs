//! [`PendingEdit`]: buffers consecutive keystrokes at one position.
//!
//! People type and delete in runs, sometimes backwards. Each keystroke goes into the operation log at once,
//! but the run enters the sequence only when an edit elsewhere follows. Until then, reads overlay the pending
//! edit on the sequence.

use std::ops::Range;

use crdt_core::Dot;

use super::Place;
use super::chunk::{Id, MAX_BYTES, Spot, small};
use crate::text::TextPatch;
use crate::text::core::Core;
use crate::text::oplog::op::Op;
use crate::text::oplog::{OpKind, OpLog};
use crate::text::rope::metrics::Extent;
use crate::text::rope::view::{Pieces, View, byte_in};

/// An edit that is not in the sequence yet. `pos` is its position in the sequence, computed when needed.
#[derive(Clone, Debug, Default)]
pub(in crate::text) enum PendingEdit {
    #[default]
    None,
    /// Characters from `first` on, which go to `place`; the first was inserted between `left` and `right`.
    Insert {
        pos: Option<usize>,
        place: Place,
        first: Id,
        len: usize,
        left: Option<Id>,
        right: Option<Id>,
        typed: Typed,
    },
    /// The `len` characters from `place` on, which start with `first` and are in one run, are deleted.
    Delete { pos: Option<usize>, place: Place, first: Id, len: usize, run: Range<u64> },
}

/// How the characters of a pending insertion are ordered.
#[derive(Clone, Debug)]
pub(in crate::text) enum Typed {
    /// Each comes after the previous one; their text is the end of the log's text, from this byte on.
    Forwards(usize),
    /// Each comes before the previous one, and was inserted between that and `left`; this is their text.
    Backwards(String),
}

/// The maximum number of pending characters typed forwards: finding a place behind them means counting them.
const MAX_FORWARDS: usize = small(MAX_BYTES, 256);

/// The maximum number of pending characters typed backwards: each one moves their text.
const MAX_BACK: usize = small(256, 6);

impl PendingEdit {
    pub(in crate::text) fn is_none(&self) -> bool {
        matches!(self, PendingEdit::None)
    }

    /// How many characters are visible if the sequence has this many.
    pub(in crate::text) fn shown(&self, chars: usize) -> usize {
        match self {
            PendingEdit::None => chars,
            PendingEdit::Insert { len, .. } => chars + len,
            PendingEdit::Delete { len, .. } => chars - len,
        }
    }

    /// The sequence with the pending edit.
    pub(in crate::text) fn view<'a>(&'a self, core: &'a Core) -> View<'a> {
        let at = self.pos(core);
        match *self {
            PendingEdit::None => View::default(),
            PendingEdit::Insert { first, len, ref typed, .. } => {
                View { at, removed: 0, added: typed.text(&core.log, first), len }
            }
            PendingEdit::Delete { len, .. } => View { at, removed: len, added: "", len: 0 },
        }
    }

    fn pos(&self, core: &Core) -> usize {
        match self {
            PendingEdit::None => 0,
            PendingEdit::Insert { pos, place, .. } | PendingEdit::Delete { pos, place, .. } => {
                pos.unwrap_or_else(|| core.sequence.position(*place))
            }
        }
    }

    /// The character at an offset in a pending insertion.
    fn character(&self, inside: usize) -> Id {
        match self {
            PendingEdit::Insert { first, typed: Typed::Forwards(_), .. } => first.plus(inside as u64),
            PendingEdit::Insert { first, len, .. } => first.plus((len - 1 - inside) as u64),
            _ => Id::new(0, 0),
        }
    }

    /// The offset of a character in a pending insertion.
    fn inside(&self, id: Id) -> Option<usize> {
        let PendingEdit::Insert { first, len, typed, .. } = self else { return None };
        let n = id.seq.wrapping_sub(first.seq);
        (id.replica == first.replica && n < *len as u64).then(|| match typed {
            Typed::Forwards(_) => n as usize,
            Typed::Backwards(_) => len - 1 - n as usize,
        })
    }

    // ---- reading ----

    /// The visible characters in order.
    pub(in crate::text) fn ids<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = Id> + use<'a> {
        let view = self.view(core);
        let shown = || {
            let visible = core.sequence.visible_stretches();
            visible.flat_map(|run| (0..run.len as u64).map(move |n| run.first.plus(n)))
        };
        let added = (0..view.len).map(|n| self.character(n));
        shown().take(view.at).chain(added).chain(shown().skip(view.at + view.removed))
    }

    pub(in crate::text) fn id_at(&self, core: &Core, pos: usize) -> Option<Id> {
        let view = self.view(core);
        match pos.checked_sub(view.at) {
            Some(inside) if inside < view.len => Some(self.character(inside)),
            Some(_) => core.sequence.id(core.sequence.visible(view.behind(pos))?),
            None => core.sequence.id(core.sequence.visible(pos)?),
        }
    }

    /// The position of a character, or its former position if it was deleted; and whether it is visible.
    pub(in crate::text) fn place_of(&self, core: &Core, id: Id) -> Option<(usize, bool)> {
        let view = self.view(core);
        if let Some(inside) = self.inside(id) {
            return Some((view.at + inside, true));
        }
        let place = core.sequence.find(id)?;
        let visible = !core.sequence.stretch(place)?.deleted;
        let pos = core.sequence.position(place);
        match pos.checked_sub(view.at) {
            None => Some((pos, visible)),
            // A deleted character has no position of its own: it may still come before a pending insertion.
            Some(0) if self.stands_behind(core, place) => Some((pos, visible)),
            Some(inside) if inside < view.removed => Some((view.at, false)),
            Some(_) => Some((pos + view.len - view.removed, visible)),
        }
    }

    /// How many characters from this one on are known to adjoin, and to be all visible or all deleted. It is at least 1.
    pub(in crate::text) fn run_len(&self, core: &Core, id: Id) -> usize {
        let Some(found) = core.sequence.find(id) else { return 1 };
        if let PendingEdit::Insert { place, .. } | PendingEdit::Delete { place, .. } = self
            && (place.chunk, place.spot.run) == (found.chunk, found.spot.run)
        {
            // The pending edit divides this run.
            return 1;
        }
        core.sequence.stretch(found).map_or(1, |stretch| stretch.len - found.spot.offset)
    }

    /// Whether a pending insertion comes after a character.
    fn stands_behind(&self, core: &Core, of: Place) -> bool {
        matches!(self, PendingEdit::Insert { place, .. } if core.sequence.place_order(of, *place).is_lt())
    }

    /// Whether nothing is between a character and the next visible one. Only for characters of one replica.
    pub(in crate::text) fn adjoin(&self, core: &Core, left: Id, right: Id) -> bool {
        left.plus(1) == right
            && match (self.inside(left), self.inside(right)) {
                (None, None) => {
                    let at = |place| core.sequence.id(core.sequence.settle(place));
                    let pending =
                        matches!(self, PendingEdit::Insert { place, .. } if at(*place) == Some(right));
                    at(core.sequence.behind(Some(left))) == Some(right) && !pending
                }
                (Some(left), Some(right)) => left < right,
                _ => false,
            }
    }

    // ---- editing ----

    /// Inserts for one replica: continues the pending run, or starts a new one.
    pub(in crate::text) fn insert(&mut self, core: &mut Core, at: Dot, pos: usize, text: &str, chars: usize) {
        let replica = core.replicas.intern(at.replica);
        if let PendingEdit::Insert { pos: Some(start), first, len, left, typed, .. } = self
            && Id::new(replica, at.seq) == first.plus(*len as u64)
        {
            if *start + *len == pos && typed.goes_on(*len) {
                core.log.extend(replica, chars as u64, text);
                *len += chars;
                return;
            }
            if *start == pos && chars == 1 && typed.put_before(&core.log, *first, *len, text) {
                let at = first.plus(*len as u64);
                core.log.push(at, 1, OpKind::Insert { left: *left, right: Some(at.before()) }, text);
                *len += 1;
                return;
            }
        }
        self.settle(core);
        let first = Id::new(replica, at.seq);
        // A forged file may promise more text than its history makes.
        let pos = pos.min(core.sequence.total().chars());
        let (place, left, right) = core.sequence.gap(pos);
        let typed = Typed::Forwards(core.log.text(replica).len());
        core.log.push(first, chars as u64, OpKind::Insert { left, right }, text);
        *self = PendingEdit::Insert { pos: Some(pos), place, first, len: chars, left, right, typed };
    }

    /// Deletes for one replica: continues the pending deletion, or starts a new one.
    pub(in crate::text) fn delete(&mut self, core: &mut Core, at: Dot, pos: usize, n: usize) {
        let at = Id::new(core.replicas.intern(at.replica), at.seq);
        if self.delete_more(core, at, pos, n) {
            return;
        }
        self.settle(core);
        let place = core.sequence.visible(pos);
        let run = place.and_then(|place| core.sequence.stretch(place));
        match (place, run) {
            (Some(place), Some(run)) if place.spot.offset + n <= run.len => {
                let first = run.first.plus(place.spot.offset as u64);
                core.log.push(at, n as u64, OpKind::Delete { target: first, back: false }, "");
                let run = run.first.seq..run.first.seq + run.len as u64;
                *self = PendingEdit::Delete { pos: Some(pos), place, first, len: n, run };
            }
            _ => core.delete(at, pos, n, |_, _| ()),
        }
    }

    fn delete_more(&mut self, core: &mut Core, at: Id, pos: usize, n: usize) -> bool {
        let PendingEdit::Delete { pos: Some(start), place, first, len, run } = self else { return false };
        let target = if pos + n == *start && run.start + n as u64 <= first.seq {
            *start = pos;
            first.seq -= n as u64;
            place.spot.offset -= n;
            *first
        } else if pos == *start && first.seq + (*len + n) as u64 <= run.end {
            first.plus(*len as u64)
        } else {
            return false;
        };
        *len += n;
        core.log.push(at, n as u64, OpKind::Delete { target, back: false }, "");
        true
    }

    // ---- what others did ----

    /// Applies another replica's operation: continues the pending edit, or starts a new one. Returns `None` and leaves
    /// the text unchanged if it names characters that are not here.
    pub(in crate::text) fn take(
        &mut self,
        core: &mut Core,
        at: Dot,
        op: Op<'_>,
        mut patches: Option<&mut Vec<TextPatch>>,
    ) -> Option<()> {
        if let Some(from) = self.take_more(core, at, &op) {
            if let Some(patches) = patches {
                patches.extend(self.patch(core, &op, from));
            }
            return Some(());
        }
        self.settle(core);
        *self = match op {
            Op::Insert { left, right, text, len } => {
                let (first, place, [left, right]) = core.place(at, left, right, false)?;
                let typed = Typed::Forwards(core.log.text(first.replica).len());
                core.log.push(first, len, OpKind::Insert { left, right }, text);
                PendingEdit::Insert { pos: None, place, first, len: len as usize, left, right, typed }
            }
            Op::Delete { target, len, back } => {
                let first = core.targets(&op)?;
                let place = core.sequence.find(first)?;
                let run = core.sequence.stretch(place)?;
                if run.deleted || (place.spot.offset as u64 + len) > run.len as u64 {
                    return core.apply(at, op, patches);
                }
                let (at, target) = (core.id(at), core.id(target));
                core.log.push(at, len, OpKind::Delete { target, back }, "");
                let run = run.first.seq..run.first.seq + run.len as u64;
                PendingEdit::Delete { pos: None, place, first, len: len as usize, run }
            }
        };
        if let Some(patches) = &mut patches {
            patches.extend(self.patch(core, &op, 0));
        }
        Some(())
    }

    /// The patch of an operation that continued or began the pending edit, `from` characters behind its place.
    fn patch(&self, core: &Core, op: &Op<'_>, from: usize) -> Option<TextPatch> {
        match (self, op) {
            (PendingEdit::Insert { place, first, len, typed, .. }, Op::Insert { text, .. }) => {
                let typed = typed.text(&core.log, *first);
                let typed = Extent::of(&typed[..byte_in(typed, *len, from)]);
                let pos = core.sequence.extent_before(*place) + typed;
                Some(TextPatch::Insert { pos, text: (*text).to_owned() })
            }
            (PendingEdit::Delete { place, .. }, Op::Delete { len, .. }) => {
                let spot = Spot { offset: place.spot.offset + from, ..place.spot };
                let len = core.sequence.extent_behind(Place { spot, ..*place }, *len as usize);
                Some(TextPatch::Delete { pos: core.sequence.extent_before(*place), len })
            }
            _ => None,
        }
    }

    /// Continues the pending edit, if the operation does; returns how far behind its place the operation is.
    fn take_more(&mut self, core: &mut Core, at: Dot, op: &Op<'_>) -> Option<usize> {
        match (self, op) {
            (
                PendingEdit::Insert { first, len, left, right, typed, .. },
                Op::Insert { left: its_left, right: its_right, text, len: more },
            ) => {
                let (next, last) = (first.plus(*len as u64), first.plus(*len as u64 - 1));
                let is = |id: Option<Id>, dot: &Option<Dot>| id.map(|id| core.dot(id)) == *dot;
                if core.dot(next) != at {
                    return None;
                }
                if is(Some(last), its_left) && is(*right, its_right) && typed.goes_on(*len) {
                    core.log.extend(first.replica, *more, text);
                    *len += *more as usize;
                    return Some(*len - *more as usize);
                }
                // A left child of a character that nobody else can have named yet: nothing can come between them.
                let is_before = *more == 1 && is(Some(last), its_right) && is(*left, its_left);
                if !(is_before && typed.put_before(&core.log, *first, *len, text)) {
                    return None;
                }
                core.log.push(next, 1, OpKind::Insert { left: *left, right: Some(last) }, text);
                *len += 1;
                Some(0)
            }
            (PendingEdit::Delete { pos, place, first, len, run }, Op::Delete { target, len: more, back }) => {
                let (span, n) = (op.targets()?, *more as usize);
                let (ours, mut from) = (core.dot(*first), 0);
                if span.replica != ours.replica {
                    return None;
                }
                if span.to + 1 == ours.seq && run.start <= span.after + 1 {
                    *first = Id { seq: span.after + 1, ..*first };
                    place.spot.offset -= n;
                    pos.iter_mut().for_each(|pos| *pos -= n);
                } else if span.after + 1 == ours.seq + *len as u64 && span.to < run.end {
                    from = *len;
                } else {
                    return None;
                }
                *len += n;
                let target = Id { seq: target.seq, ..*first };
                let at = core.id(at);
                core.log.push(at, *more, OpKind::Delete { target, back: *back }, "");
                Some(from)
            }
            _ => None,
        }
    }

    /// Merges the pending edit into the characters.
    pub(in crate::text) fn settle(&mut self, core: &mut Core) {
        match std::mem::take(self) {
            PendingEdit::None => {}
            PendingEdit::Insert { place, first, left, typed, .. } => {
                let chained = left == Some(first.before());
                match &typed {
                    Typed::Forwards(_) => {
                        core.sequence.insert(place, first, chained, typed.text(&core.log, first));
                    }
                    Typed::Backwards(text) => core.sequence.insert_backwards(place, first, chained, text),
                }
            }
            PendingEdit::Delete { place, len, .. } => core.sequence.hide(place, len),
        }
    }
}

impl Typed {
    /// Whether typing behind these `len` characters continues them.
    fn goes_on(&self, len: usize) -> bool {
        matches!(self, Typed::Forwards(_)) && len < MAX_FORWARDS
    }

    /// The current text of an insertion from `first` on.
    fn text<'a>(&'a self, log: &'a OpLog, first: Id) -> &'a str {
        match self {
            Typed::Forwards(from) => log.text(first.replica).get(*from..).unwrap_or_default(),
            Typed::Backwards(text) => text,
        }
    }

    /// Puts a character before the existing `len` ones, from `first` on; returns whether it continues them.
    fn put_before(&mut self, log: &OpLog, first: Id, len: usize, text: &str) -> bool {
        match self {
            Typed::Forwards(_) if len == 1 => {
                *self = Typed::Backwards([text, self.text(log, first)].concat());
                true
            }
            Typed::Backwards(typed) if len < MAX_BACK => {
                typed.insert_str(0, text);
                true
            }
            _ => false,
        }
    }
}
