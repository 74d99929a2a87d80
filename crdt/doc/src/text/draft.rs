//! [`Draft`]: the fast representation of a text that has a single author and has not been shared yet.
//!
//! A draft is a plain rope and a list of edits by position (`draft/edits.rs`). Its characters get ids only
//! when something needs them, such as a delta, a remote edit or a cursor; the edits are then replayed. Until
//! that happens, editing takes about as much time and memory as in a plain rope.

pub(super) mod edits;

use std::sync::OnceLock;

use crdt_core::{Dot, ReplicaId};

use super::compact::packed::Created;
use super::core::Core;
use super::oplog::OpKind;
use super::rope::Rope;
use super::rope::metrics::Cutter;
use super::rope::view::{Pieces, View};
use super::sequence::chunk::Id;
use edits::{Edit, EditKind, Edits};

/// How many typed bytes are buffered before they go into the rope. Longer text goes there directly.
const TYPED: usize = 1 << 10;

/// How many bytes are buffered when typing backwards.
const TYPED_BACK: usize = 1 << 8;

/// A text without character ids.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    author: ReplicaId,
    /// The text without the pending edit.
    rope: Rope,
    /// All edits, including the pending one.
    edits: Edits,
    pending: PendingEdit,
    /// The text being typed.
    typed: String,
    /// The deleted text, each deletion in the order of the text.
    deleted: String,
    /// The text with ids, once they have been needed.
    core: OnceLock<Box<Core>>,
}

/// The latest edit, which has not been applied to the rope yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PendingEdit {
    None,
    /// The typed text goes before position `at` of the rope.
    Insert {
        at: usize,
        len: usize,
    },
    /// The `len` characters from `at` on are deleted.
    Delete {
        at: usize,
        len: usize,
    },
}

impl Draft {
    pub(super) fn new(author: ReplicaId) -> Draft {
        Draft {
            author,
            rope: Rope::default(),
            edits: Edits::default(),
            pending: PendingEdit::None,
            typed: String::new(),
            deleted: String::new(),
            core: OnceLock::new(),
        }
    }

    /// Whether it was written in at most this many steps.
    pub(super) fn has_at_most_edits(&self, most: usize) -> bool {
        self.edits.iter().take(most + 1).count() <= most
    }

    /// The parts of a draft that was created as an empty text, and then written in one piece.
    pub(super) fn as_created(&self) -> Option<Created<'_>> {
        let mut edits = self.edits.iter();
        let (marker, insertion) = edits.next()?;
        let (after_marker, deletion) = edits.next()?;
        let (first, typing) = edits.next()?;
        let of_marker = |kind| Edit { kind, pos: 0, len: 1 };
        let is_created = insertion == of_marker(EditKind::Insert)
            && deletion == of_marker(EditKind::Delete)
            && after_marker == marker + 1;
        let is_one_piece = typing.kind == EditKind::Insert
            && self.pending == PendingEdit::Insert { at: 0, len: typing.len as usize }
            && edits.next().is_none();
        (is_created && is_one_piece).then_some(Created {
            author: self.author,
            marker: (marker, &self.deleted),
            content: (first, &self.typed),
            chars: typing.len,
        })
    }

    /// Whether `author` can continue the draft: it is theirs, and no ids have been assigned.
    pub(super) fn is_of(&self, author: ReplicaId) -> bool {
        self.author == author && self.core.get().is_none()
    }

    pub(super) fn rope(&self) -> &Rope {
        &self.rope
    }

    /// The rope with the pending edit.
    pub(super) fn view(&self) -> View<'_> {
        match self.pending {
            PendingEdit::None => View::default(),
            PendingEdit::Insert { at, len } => View { at, removed: 0, added: &self.typed, len },
            PendingEdit::Delete { at, len } => View { at, removed: len, added: "", len: 0 },
        }
    }

    pub(super) fn len(&self) -> usize {
        let chars = self.rope.total().chars();
        match self.pending {
            PendingEdit::None => chars,
            PendingEdit::Insert { len, .. } => chars + len,
            PendingEdit::Delete { len, .. } => chars - len,
        }
    }

    pub(super) fn insert(&mut self, first: u64, pos: usize, text: &str, chars: usize) {
        match &mut self.pending {
            PendingEdit::Insert { at, len }
                if *at + *len == pos && self.typed.len() + text.len() <= TYPED =>
            {
                *len += chars;
                self.typed.push_str(text);
            }
            // Typed before what was typed last: only a limited amount may be moved.
            PendingEdit::Insert { at, len } if *at == pos && self.typed.len() + text.len() <= TYPED_BACK => {
                *len += chars;
                self.typed.insert_str(0, text);
            }
            _ => {
                self.settle();
                if text.len() <= TYPED {
                    self.pending = PendingEdit::Insert { at: pos, len: chars };
                    self.typed.push_str(text);
                } else {
                    // Pasted text is copied only once.
                    self.rope.insert(pos, text);
                }
            }
        }
        if !self.edits.type_more(first, pos, chars as u64) {
            self.edits.push(first, Edit { kind: EditKind::Insert, pos, len: chars as u64 });
        }
    }

    pub(super) fn delete(&mut self, first: u64, pos: usize, chars: usize) {
        match &mut self.pending {
            PendingEdit::Delete { at, len } if self.edits.delete_more(first, pos, chars as u64) => {
                (*at, *len) = (pos, *len + chars);
            }
            _ => {
                self.settle();
                self.edits.push(first, Edit { kind: EditKind::Delete, pos, len: chars as u64 });
                self.pending = PendingEdit::Delete { at: pos, len: chars };
            }
        }
    }

    /// Applies the pending edit to the rope.
    fn settle(&mut self) {
        match std::mem::replace(&mut self.pending, PendingEdit::None) {
            PendingEdit::None => {}
            PendingEdit::Insert { at, .. } => {
                self.rope.insert(at, &self.typed);
                self.typed.clear();
            }
            PendingEdit::Delete { at, len } => {
                // Grows by an eighth, not by doubling: most of what is written is never deleted.
                if self.deleted.capacity() - self.deleted.len() < len {
                    self.deleted.reserve_exact(len + self.deleted.len() / 8);
                }
                self.rope.remove(at, len, &mut self.deleted);
            }
        }
    }

    /// The text with ids. The first call replays all edits.
    pub(super) fn core(&self) -> &Core {
        self.core.get_or_init(|| {
            let mut draft = self.clone();
            draft.settle();
            Box::new(draft.assign_ids())
        })
    }

    pub(super) fn into_core(mut self) -> Core {
        match self.core.take() {
            Some(core) => *core,
            None => {
                self.settle();
                self.assign_ids()
            }
        }
    }

    /// Replays all edits without their text, and then fills it in.
    fn assign_ids(&self) -> Core {
        let mut core = Core::blank();
        let mut gone: Vec<(Id, usize)> = Vec::new();
        for (first, edit) in self.edits.iter() {
            let mut at = core.id(Dot::new(self.author, first));
            let len = edit.len as usize;
            match edit.kind {
                EditKind::Insert => core.type_blank(at, edit.pos, len),
                EditKind::InsertBack => {
                    (0..edit.len).for_each(|i| core.type_blank(at.plus(i), edit.pos, 1));
                }
                EditKind::Delete => core.delete(at, edit.pos, len, |first, len| gone.push((first, len))),
                EditKind::DeleteBack => {
                    let from = gone.len();
                    let mut end = edit.pos + len;
                    while end > edit.pos {
                        let Some((first, n)) = core.delete_back(at, end, end - edit.pos) else { break };
                        gone.push((first, n));
                        at = at.plus(n as u64);
                        end -= n;
                    }
                    // Deleted text is in the order of the text.
                    gone[from..].reverse();
                }
            }
        }
        let mut deleted = Cutter::new(&self.deleted);
        let deleted = gone.iter().map(|(first, len)| (*first, deleted.take(*len))).collect();
        let visible: String = self.rope.pieces(0..self.rope.total().chars()).collect();
        core.fill(&visible, deleted);
        core
    }
}

impl Core {
    /// Inserts characters at a position; their text is filled in later.
    pub(super) fn type_blank(&mut self, at: Id, pos: usize, len: usize) {
        let (place, left, right) = self.sequence.gap(pos);
        self.sequence.insert_blank(place, at, left == Some(at.before()), len);
        self.log.push(at, len as u64, OpKind::Insert { left, right }, "");
    }

    /// Deletes up to `most` characters that end before position `end`, backwards, as far as one run goes. Returns the
    /// first in the text, and how many.
    fn delete_back(&mut self, at: Id, end: usize, most: usize) -> Option<(Id, usize)> {
        let last = self.sequence.visible(end.checked_sub(1)?)?;
        let n = most.min(last.spot.offset + 1);
        let target = self.sequence.id(last)?;
        let place = self.sequence.visible(end - n)?;
        let first = self.sequence.id(place)?;
        self.sequence.hide(place, n);
        self.log.push(at, n as u64, OpKind::Delete { target, back: n > 1 }, "");
        Some((first, n))
    }
}
