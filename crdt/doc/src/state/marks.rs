//! Rich text: a [`Mark`] formats a range of a text, and [`Marks`] holds all marks of one text.
//!
//! A mark sets or removes an attribute (a key with a value) between two anchors. An anchor is one side of a
//! character, which may be deleted, or an end of the text. A mark therefore covers the same characters on
//! every replica, whatever is inserted or deleted later. Where marks of one key overlap, the greatest
//! timestamp wins, and then the greatest event id. A new mark is stamped with the current time, or later than
//! the marks of its key that it overlaps. A mark that an undo or an insertion writes is stamped just after
//! those, so that it loses to concurrent formatting.
//!
//! A mark that lies entirely within a newer mark of its key can never win again, so the newer one removes it.
//! A mark that is only hidden by several others together is kept. So is one whose characters are all deleted,
//! because other replicas may still insert between them.
//!
//! `marks/index.rs` finds the marks at a position, and `marks/sweep.rs` resolves them into runs of
//! attributes. `marks/style.rs` decides which marks inserted text gets, and `marks/pieces.rs` divides a text,
//! including its deleted characters, at the anchors of marks.
//!
//! Source: Litt, Lim, Kleppmann, van Hardenberg, "Peritext: A CRDT for collaborative rich text editing",
//! 2022.

pub(crate) mod index;
mod pieces;
mod style;
pub(crate) mod sweep;

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::internal::sorted::SortedMap;
use crdt_core::internal::within;
use crdt_core::{Dot, Hlc};
use smol_str::SmolStr;

use super::path::Path;
use crate::text::{Cursor, Side};
use crate::value::Scalar;

pub(crate) use index::{Index, Placed, Rank};
pub(crate) use pieces::{Edge, Piece, pieces};
pub(crate) use style::{Insertion, Style, winners};
pub(crate) use sweep::Sweep;

/// At which of its ends a mark grows when text is typed right there. This belongs to the key: use the same for every
/// mark of one key.
///
/// ```
/// # use crdt::{Doc, ReplicaId, doc::Expand};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| {
///     let mut note = tx.text("note");
///     note.insert(0, "bold link");
///     note.mark(0..4, "bold", true, Expand::After);
///     note.mark(5..9, "link", "https://a.example", Expand::None);
///     note.insert(9, "!"); // after the link
///     note.insert(4, "er"); // at the end of the bold text
/// });
/// let parts: Vec<String> = doc.spans("note").unwrap().map(|span| span.to_string()).collect();
/// assert_eq!(parts, ["bolder", " ", "link", "!"]);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Expand {
    /// At neither end: for links, comments and other things with a fixed extent.
    None,
    /// At its start.
    Before,
    /// At its end, as people expect of bold, italic and colours.
    #[default]
    After,
    /// At both ends.
    Both,
}

impl Expand {
    pub(crate) fn new(at_start: bool, at_end: bool) -> Expand {
        match (at_start, at_end) {
            (false, false) => Expand::None,
            (true, false) => Expand::Before,
            (false, true) => Expand::After,
            (true, true) => Expand::Both,
        }
    }

    pub(crate) fn at_start(self) -> bool {
        matches!(self, Expand::Before | Expand::Both)
    }

    pub(crate) fn at_end(self) -> bool {
        matches!(self, Expand::After | Expand::Both)
    }

    /// How marks that remove a key grow: into exactly those gaps into which the remaining marks of the key do not.
    pub(crate) fn of_removal(self) -> Expand {
        match self {
            Expand::None => Expand::Both,
            Expand::Both => Expand::None,
            one_end => one_end,
        }
    }
}

/// One mark.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Mark {
    pub(crate) key: SmolStr,
    /// Null if the key is removed.
    pub(crate) value: Scalar,
    pub(crate) start: Cursor,
    pub(crate) end: Cursor,
    pub(crate) stamp: Hlc,
}

impl Mark {
    /// The value that it gives its key.
    pub(crate) fn shown(&self) -> Option<&Scalar> {
        Some(&self.value).filter(|value| **value != Scalar::Null)
    }

    /// Whether it holds a user's data. A mark such as bold reveals nothing. One that may overlap itself, such as a
    /// comment, has its data in its key, after a colon.
    pub(crate) fn holds_data(&self) -> bool {
        !matches!(self.value, Scalar::Null | Scalar::Bool(_)) || self.key.contains(':')
    }

    /// Where it grows, which follows from the sides of its anchors.
    pub(crate) fn expand(&self) -> Expand {
        Expand::new(self.start.side() == Side::After, self.end.side() == Side::Before)
    }

    /// The characters that its anchors name.
    pub(crate) fn anchors(&self) -> impl Iterator<Item = Dot> + use<> {
        [self.start.anchor(), self.end.anchor()].into_iter().flatten()
    }
}

impl Encode for Mark {
    fn encode(&self, w: &mut Writer) {
        w.str(&self.key);
        self.value.encode(w);
        self.stamp.encode(w);
        self.start.encode(w);
        self.end.encode(w);
    }
}

impl Decode for Mark {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (key, value) = (r.str()?.into(), Scalar::decode(r)?);
        let (stamp, start, end) = (Hlc::decode(r)?, Cursor::decode(r)?, Cursor::decode(r)?);
        if start == Cursor::new(None, Side::Before) || end == Cursor::new(None, Side::After) {
            return Err(r.invalid("a mark starts at the end of the text or ends at its start"));
        }
        Ok(Mark { key, value, start, end, stamp })
    }
}

/// A mark with the event that made it.
pub(crate) type MarkEntry = (Dot, Arc<Mark>);

/// The marks of one text, except those that a newer one has ended.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Marks(SortedMap<Dot, Arc<Mark>>);

impl Marks {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, &Arc<Mark>)> {
        self.0.iter().map(|(dot, mark)| (*dot, mark))
    }

    /// The characters that their anchors name.
    pub(crate) fn anchors(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.values().flat_map(|mark| mark.anchors())
    }

    /// The marks, as shared values.
    pub(crate) fn all(&self) -> impl Iterator<Item = MarkEntry> + '_ {
        self.iter().map(|(dot, mark)| (dot, Arc::clone(mark)))
    }

    /// Adds a mark and ends those that it makes useless; returns its event.
    pub(crate) fn add(&mut self, mark: Arc<Mark>, ended: &[MarkEntry], cx: &mut Cx) -> Dot {
        for (dot, _) in ended {
            self.0.remove(dot);
            cx.remove(*dot);
        }
        let dot = cx.add();
        self.0.insert(dot, mark);
        dot
    }

    /// Ends some marks with one event.
    pub(crate) fn remove(&mut self, ended: &[MarkEntry], cx: &mut Cx) {
        for (dot, _) in ended {
            self.0.remove(dot);
            cx.remove(*dot);
        }
        cx.event();
    }

    /// The marks that joining `other` into `here` will add and remove. `ours` and `ended` are the dots that
    /// the two sides have seen.
    pub(crate) fn changes(
        here: Option<&Marks>,
        ours: &CausalContext,
        other: Option<&Marks>,
        ended: &DotRanges,
    ) -> MarkChanges {
        let nothing = Marks::default();
        let (here, other) = (here.unwrap_or(&nothing), other.unwrap_or(&nothing));
        let added = other.all().filter(|(dot, _)| !ours.contains(*dot)).collect();
        let gone = within(&here.0, ended.iter_ranges()).filter(|(dot, _)| !other.0.contains_key(dot));
        MarkChanges { added, removed: gone.map(|(dot, mark)| (*dot, Arc::clone(mark))).collect() }
    }
}

/// The indexes of all texts that have marks, by path; each is built when first needed.
pub(crate) type Indexes = SortedMap<Path, OnceLock<Index>>;

/// The marks that a transaction or merge added to and removed from one text.
#[derive(Clone, Debug, Default)]
pub(crate) struct MarkChanges {
    pub(crate) added: Vec<MarkEntry>,
    pub(crate) removed: Vec<MarkEntry>,
}

impl MarkChanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty()
    }

    /// Adds later changes. A mark that was added and removed again is in both lists.
    pub(crate) fn extend(&mut self, later: MarkChanges) {
        self.added.extend(later.added);
        self.removed.extend(later.removed);
    }
}

impl DotStore for Marks {
    fn is_bottom(&self) -> bool {
        self.0.is_empty()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.keys().for_each(|dot| f(*dot));
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let seen: DotRanges = theirs.iter_ranges().collect();
        let MarkChanges { added, removed } = Marks::changes(Some(self), ours, Some(other), &seen);
        for (dot, _) in removed {
            self.0.remove(&dot);
            changes.remove(dot);
        }
        for (dot, mark) in added {
            changes.add(dot);
            self.0.insert(dot, mark);
        }
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let part = within(&self.0, wanted.iter_ranges());
        Marks(part.map(|(dot, mark)| (*dot, Arc::clone(mark))).collect())
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let gone = std::mem::take(&mut self.0);
        gone.keys().for_each(|dot| cx.remove(*dot));
        !gone.is_empty()
    }
}

impl Encode for Marks {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.0.len() as u64);
        for (dot, mark) in &self.0 {
            w.dot(*dot);
            mark.encode(w);
        }
    }
}

impl Decode for Marks {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut marks: SortedMap<Dot, Arc<Mark>> = SortedMap::new();
        for _ in 0..r.count(7)? {
            let dot = r.dot()?;
            if marks.last_key_value().is_some_and(|(last, _)| *last >= dot) {
                return Err(r.invalid("marks must be sorted by event"));
            }
            marks.insert(dot, Arc::new(Mark::decode(r)?));
        }
        Ok(Marks(marks))
    }
}

#[cfg(test)]
mod tests;
