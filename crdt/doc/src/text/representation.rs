//! The representations of a [`Text`], and the conversions between them.
//!
//! A new text is [`Appended`]. The first edit that does not fit turns it into a [`Draft`] if it still has one
//! author, and otherwise into the full CRDT. A short text becomes [`Packed`] when the document's edits have
//! moved on to other texts. A loaded text is a [`LazyText`] until its first edit. If its file has a layout for it, it
//! is then a [`Present`] until something needs its past.

use std::borrow::Cow;
use std::sync::LazyLock;

use crdt_core::{Dot, ReplicaId};

use super::compact::appended::Appended;
use super::compact::packed::{MAX_OPS, Packed};
use super::compact::{Compact, Flat, MAX_SHORT};
use super::core::Core;
use super::draft::Draft;
use super::encoding::lazy::LazyText;
use super::oplog::op::Op;
use super::present::Present;
use super::rope::view::Pieces;
use super::sequence::pending_edit::PendingEdit;
use super::{Text, TextPatch};

#[derive(Clone, Default)]
pub(super) enum Representation {
    /// Nothing was ever written.
    #[default]
    Empty,
    Appended(Box<Appended>),
    Draft(Box<Draft>),
    Materialized(Box<Materialized>),
    Packed(Box<Packed>),
    Stored(Box<LazyText>),
    Present(Box<Present>),
}

/// The full CRDT: the characters with their ids, and the pending edit.
#[derive(Clone, Default)]
pub(super) struct Materialized {
    pub(super) core: Core,
    pub(super) pending: PendingEdit,
}

impl Materialized {
    /// The number of characters.
    pub(super) fn len(&self) -> usize {
        self.pending.shown(self.core.sequence.total().chars())
    }
}

/// The contents of a text in which nothing was ever written.
static EMPTY: LazyLock<Materialized> = LazyLock::new(Materialized::default);

impl Text {
    pub(super) fn of_core(core: Core) -> Text {
        Text(Representation::Materialized(Box::new(Materialized { core, pending: PendingEdit::None })))
    }

    /// The full CRDT, without the pending edit. Any other representation builds it on the first call.
    pub(super) fn core(&self) -> &Core {
        match &self.0 {
            Representation::Materialized(materialized) => &materialized.core,
            _ => self.derived_core(),
        }
    }

    fn derived_core(&self) -> &Core {
        match &self.0 {
            Representation::Empty => &EMPTY.core,
            Representation::Appended(appended) => appended.core(),
            Representation::Draft(draft) => draft.core(),
            Representation::Materialized(materialized) => &materialized.core,
            Representation::Packed(packed) => packed.core(),
            Representation::Stored(stored) => stored.decoded().core(),
            Representation::Present(present) => present.whole().core(),
        }
    }

    pub(super) fn pending(&self) -> &PendingEdit {
        match &self.0 {
            Representation::Materialized(materialized) => &materialized.pending,
            _ => &EMPTY.pending,
        }
    }

    /// The text in a compact representation, if it has one. A stored text is decoded to find out.
    #[inline]
    pub(super) fn compact(&self) -> Option<Compact<'_>> {
        let text = if let Representation::Stored(stored) = &self.0 { stored.decoded() } else { self };
        match &text.0 {
            Representation::Appended(appended) => Some(Compact::Appended(appended)),
            Representation::Packed(packed) => Some(Compact::Packed(packed)),
            _ => None,
        }
    }

    /// The visible text, if it is one string that needs no index.
    #[inline]
    pub(super) fn flat(&self) -> Option<Flat<'_>> {
        match &self.0 {
            Representation::Empty => Some(Flat { text: "", chars: 0 }),
            Representation::Appended(appended) => Some(appended.flat()),
            Representation::Packed(packed) => Some(packed.flat()),
            Representation::Stored(stored) => stored.flat(),
            Representation::Draft(_) | Representation::Materialized(_) | Representation::Present(_) => None,
        }
    }

    /// The text with its history decoded, for a pass over all texts of a document. A short stored text does not
    /// keep the result.
    pub(super) fn decoded(&self) -> Cow<'_, Text> {
        match &self.0 {
            Representation::Stored(stored) => stored.decoded_once(),
            _ => Cow::Borrowed(self),
        }
    }

    /// The characters and the operation log, with the pending edit merged in. A compact text does not keep the
    /// result.
    pub(super) fn settled(&self) -> Cow<'_, Core> {
        let mut core = match self.compact() {
            Some(Compact::Appended(appended)) => Cow::Owned(appended.to_core()),
            Some(Compact::Packed(packed)) => Cow::Owned(packed.to_core()),
            None => Cow::Borrowed(self.core()),
        };
        if !self.pending().is_none() {
            self.pending().clone().settle(core.to_mut());
        }
        core
    }

    /// The full CRDT, for an edit.
    #[inline]
    pub(super) fn edit(&mut self) -> (&mut Core, &mut PendingEdit) {
        if !matches!(self.0, Representation::Materialized(_)) {
            self.materialize();
        }
        match &mut self.0 {
            Representation::Materialized(materialized) => (&mut materialized.core, &mut materialized.pending),
            _ => unreachable!("the text has just been materialized"),
        }
    }

    #[cold]
    fn materialize(&mut self) {
        self.decode_in_place();
        *self = match std::mem::take(&mut self.0) {
            Representation::Empty => Text::of_core(Core::default()),
            Representation::Appended(appended) => Text::of_core(appended.into_core()),
            Representation::Draft(draft) => Text::of_core(draft.into_core()),
            Representation::Packed(packed) => Text::of_core(packed.into_core()),
            done => Text(done),
        };
    }

    /// Replaces a stored text by its decoded form.
    fn decode_in_place(&mut self) {
        match &mut self.0 {
            Representation::Stored(stored) => *self = stored.take_decoded(),
            Representation::Present(present) => *self = present.take_whole(),
            _ => {}
        }
    }

    /// The text for appending, if nothing else has happened to it so far.
    fn appendable(&mut self) -> Option<&mut Appended> {
        self.decode_in_place();
        if let Representation::Empty = self.0 {
            self.0 = Representation::Appended(Box::default());
        }
        if let Representation::Appended(appended) = &mut self.0 { Some(appended) } else { None }
    }

    /// Converts the text to the representation in which `author` edits it fastest.
    #[cold]
    fn prepare_for(&mut self, author: ReplicaId) {
        match self.appendable().and_then(|appended| appended.to_draft(author)) {
            Some(draft) => self.0 = Representation::Draft(Box::new(draft)),
            None => self.materialize(),
        }
    }

    /// Inserts for `author` before the character at `pos`; the new characters are the events from `first` on.
    #[inline]
    pub(crate) fn insert(&mut self, author: ReplicaId, first: u64, pos: usize, text: &str, len: usize) {
        match &mut self.0 {
            Representation::Draft(draft) if draft.is_of(author) => draft.insert(first, pos, text, len),
            Representation::Materialized(materialized) => {
                let Materialized { core, pending } = &mut **materialized;
                pending.insert(core, Dot::new(author, first), pos, text, len);
            }
            _ => self.append_or_convert(Dot::new(author, first), pos, text, len),
        }
    }

    #[inline(never)]
    fn append_or_convert(&mut self, first: Dot, pos: usize, text: &str, len: usize) {
        if let Some(present) = self.present_mut() {
            return present.write(first, len).insert(first.replica, first.seq, pos, text, len);
        }
        let at_end = self.appendable().filter(|appended| appended.flat().chars == pos);
        if !at_end.is_some_and(|appended| appended.append(first, text, len)) {
            self.prepare_for(first.replica);
            self.insert(first.replica, first.seq, pos, text, len);
        }
    }

    /// Inserts one character into a text that was never written, and deletes it again. `first` is the first of the two
    /// events.
    pub(crate) fn mark_as_created(&mut self, first: Dot, marker: &str) {
        let mut draft = Box::new(Draft::new(first.replica));
        draft.insert(first.seq, 0, marker, 1);
        draft.delete(first.seq + 1, 0, 1);
        self.0 = Representation::Draft(draft);
    }

    /// Deletes `len` characters from `pos` on for `author`; the events are those from `first` on.
    pub(crate) fn delete(&mut self, author: ReplicaId, first: u64, pos: usize, len: usize) {
        match &mut self.0 {
            Representation::Draft(draft) if draft.is_of(author) => draft.delete(first, pos, len),
            Representation::Materialized(materialized) => {
                let Materialized { core, pending } = &mut **materialized;
                pending.delete(core, Dot::new(author, first), pos, len);
            }
            _ => {
                if let Some(present) = self.present_mut() {
                    return present.delete(Dot::new(author, first), pos, len);
                }
                self.prepare_for(author);
                self.delete(author, first, pos, len);
            }
        }
    }

    /// Applies another replica's operation. Returns `None` and changes nothing if it refers to unknown
    /// characters. To check a batch beforehand, use [`has_all`](Self::has_all).
    pub(crate) fn apply(
        &mut self,
        at: Dot,
        op: Op<'_>,
        mut patches: Option<&mut Vec<TextPatch>>,
    ) -> Option<()> {
        if self.present_mut().is_some_and(|present| present.apply(at, op, patches.as_deref_mut()).is_some()) {
            return Some(());
        }
        if !matches!(self.0, Representation::Materialized(_))
            && self.try_append(at, &op, patches.as_deref_mut())
        {
            return Some(());
        }
        let (core, pending) = self.edit();
        pending.take(core, at, op, patches)
    }

    /// Applies an operation if it appends to a text that can stay [`Appended`]. Returns whether it did.
    #[inline(never)]
    fn try_append(&mut self, at: Dot, op: &Op<'_>, patches: Option<&mut Vec<TextPatch>>) -> bool {
        let Op::Insert { left, right: None, text, len } = *op else { return false };
        let Some(appended) = self.appendable().filter(|appended| appended.last() == left) else {
            return false;
        };
        let end = appended.flat().chars;
        if !appended.append(at, text, len as usize) {
            return false;
        }
        if let Some(patches) = patches {
            patches.push(TextPatch::Insert { pos: appended.flat().extent_to(end), text: text.to_owned() });
        }
        true
    }

    /// Gives a short text its smallest representation. Does nothing to a long text, and takes bounded time.
    pub(crate) fn pack(&mut self) {
        if let Representation::Draft(draft) = &self.0
            && let Some(created) = draft.as_created().filter(|created| created.content.1.len() <= MAX_SHORT)
        {
            self.0 = Representation::Packed(Box::new(Packed::of_created(created)));
            return;
        }
        match &mut self.0 {
            Representation::Appended(appended) => return appended.shrink(),
            Representation::Packed(packed) => return packed.shrink(),
            Representation::Draft(draft) if draft.len() <= MAX_SHORT && draft.has_at_most_edits(MAX_OPS) => {}
            Representation::Materialized(materialized) if materialized.len() <= MAX_SHORT => {}
            _ => return,
        }
        let (core, pending) = self.edit();
        pending.settle(core);
        if core.sequence.has_runs() && Packed::can_hold(core) {
            self.0 = Representation::Packed(Box::new(Packed::new(core)));
        }
    }
}
