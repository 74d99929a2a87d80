//! Formats a text in a transaction: [`TextMut::mark`], and Quill deltas.

use std::ops::Range;
use std::sync::Arc;

use crdt_core::dots::{Cx, DotStore};
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, Hlc, messages};
use smol_str::SmolStr;

use super::TextMut;
use crate::api::read::spans::{Attributes, attributes_at};
use crate::changes::undo::inverse::Inverse;
use crate::changes::undo::reformat::Reformat;
use crate::state::container::Container;
use crate::state::gc::is_expired;
use crate::state::marks::{Expand, Index, Mark, MarkChanges, MarkEntry, Marks, Placed, Rank, Style};
use crate::state::path::ContainerType;
use crate::text::{Cursor, Side};
use crate::value::{Scalar, Value};

/// Why a value is not a valid Quill delta. The text is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum RichTextError {
    /// It is not a list of objects that each have one of `insert`, `retain` and `delete`.
    Shape,
    /// It inserts something other than text.
    Embed,
    /// A length is not a positive whole number, or attributes are not an object of plain values.
    Type,
    /// It goes past the end of the text.
    PastEnd,
    /// A length in UTF-16 code units ends between the two halves of a surrogate pair.
    SplitsCharacter,
}

messages! { RichTextError {
    Self::Shape => "a rich-text delta must be a list of insert, retain and delete operations; the text is unchanged",
    Self::Embed => "embeds are not supported, only strings can be inserted; the text is unchanged",
    Self::Type => "lengths must be positive integers, and attributes a map of scalars; the text is unchanged",
    Self::PastEnd => "the delta retains or deletes past the end of the text; the text is unchanged",
    Self::SplitsCharacter => "an operation of the delta ends inside a surrogate pair; the text is unchanged",
} }

/// Which concurrent marks a new mark wins over.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    /// The earlier ones. This is for formatting that the user asked for.
    Now,
    /// As few as possible: it is stamped just after the marks that it overlaps. This is for marks that only
    /// restore or preserve formatting.
    Lowest,
}

impl TextMut<'_> {
    /// Gives the existing characters in `range` an attribute; null removes it. `expand` says at which ends the mark
    /// grows, and must be the same for all marks of the key.
    ///
    /// | A | B, concurrently | both |
    /// |---|---|---|
    /// | bold a range | make another that overlaps italic, or bold | each range has its attribute; the overlap has both |
    /// | make a range red | make one that overlaps green | the overlap has the colour of the later stamp |
    /// | bold a range | remove bold from a part | the later stamp decides for that part |
    /// | mark a range | insert within it | the inserted text is marked |
    /// | mark a range | insert exactly at its end or start | marked if the key expands there |
    /// | mark a range | delete some of it, or all | the rest is marked; so is what is inserted among the deleted characters |
    /// | mark a range | remove the whole text | text that B had not seen stays |
    ///
    /// `O(log m · log n)` for `m` marks on the text, and the marks of the same key that it meets. Source: Litt, Lim,
    /// Kleppmann, van Hardenberg, "Peritext", 2022. Paragraphs, lists and tables are not marks: for those,
    /// use `set_blocks`, which the feature `json` adds.
    ///
    /// ```
    /// use crdt::doc::Expand;
    /// use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "The fox jumped."));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// alice.transact(1, |tx| tx.text("note").mark(0..7, "bold", true, Expand::After));
    /// bob.transact(1, |tx| {
    ///     tx.text("note").mark(4..14, "italic", true, Expand::After);
    ///     tx.text("note").insert(3, " quick");
    /// });
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// let spans = bob.spans("note").unwrap().map(|span| format!("{span} {}", span.attributes()));
    /// assert_eq!(spans.collect::<Vec<_>>(), [
    ///     r#"The quick  {"bold":true}"#,
    ///     r#"fox {"bold":true,"italic":true}"#,
    ///     r#" jumped {"italic":true}"#,
    ///     ". {}",
    /// ]);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn mark(&mut self, range: Range<usize>, key: &str, value: impl Into<Scalar>, expand: Expand) {
        let value = value.into();
        let expand = if value == Scalar::Null { expand.of_removal() } else { expand };
        let range = range.start..range.end.min(self.len());
        if !range.is_empty() {
            self.put_mark(key.into(), value, self.anchors(range, expand), Priority::Now);
        }
    }

    /// The anchors of a mark on a range that grows exactly as `expand` says.
    fn anchors(&self, range: Range<usize>, expand: Expand) -> (Cursor, Cursor) {
        let side = |grows: bool, outside: Side, inside: Side| if grows { outside } else { inside };
        let start = self.cursor(range.start, side(expand.at_start(), Side::After, Side::Before));
        let end = self.cursor(range.end, side(expand.at_end(), Side::Before, Side::After));
        (start, end)
    }

    /// Removes an attribute from the characters in `range`. `expand` must be the same as for the marks of the key.
    pub fn unmark(&mut self, range: Range<usize>, key: &str, expand: Expand) {
        self.mark(range, key, Scalar::Null, expand);
    }

    /// The attributes of the character at `pos`; none past the end.
    pub fn attributes(&self, pos: usize) -> Attributes<'_> {
        let index = self.marks().filter(|_| pos < self.len());
        attributes_at(index, self, pos, false)
    }

    /// The attributes that a character inserted at `pos` would have.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::doc::Expand;
    /// doc.transact(0, |tx| {
    ///     let mut note = tx.text("note");
    ///     note.insert(0, "hello");
    ///     note.mark(0..2, "bold", true, Expand::After);
    ///     assert!(note.attributes_for_insert(2).get("bold").is_some()); // bold grows at its end
    /// });
    /// ```
    pub fn attributes_for_insert(&self, pos: usize) -> Attributes<'_> {
        attributes_at(self.marks(), self, pos.min(self.len()), true)
    }

    /// The marks of this text, if it has any.
    #[inline]
    pub(crate) fn marks(&self) -> Option<&Index> {
        let state = &*self.edit.state;
        if state.has_any_marks() { state.mark_index(self.node) } else { None }
    }

    /// Writes a mark between two anchors, and ends those of its key that lie within it. Removing an attribute that no
    /// character between them has takes no event.
    pub(crate) fn put_mark(
        &mut self,
        key: SmolStr,
        value: Scalar,
        anchors: (Cursor, Cursor),
        priority: Priority,
    ) {
        self.write_mark(key, value, anchors, priority, true);
    }

    /// Writes marks with [`Priority::Now`]. Where they follow each other in unmarked text, one search serves them all.
    pub(crate) fn put_marks(&mut self, marks: Vec<(SmolStr, Scalar, Cursor, Cursor)>) {
        let may_meet_others = self.may_meet_others(&marks).unwrap_or(true);
        for (key, value, start, end) in marks {
            self.write_mark(key, value, (start, end), Priority::Now, may_meet_others);
        }
    }

    /// Whether new marks may overlap each other or a mark of their key. `None` if a search is not worthwhile.
    fn may_meet_others(&self, marks: &[(SmolStr, Scalar, Cursor, Cursor)]) -> Option<bool> {
        let [(first_key, _, first, _), _, ..] = marks else { return None };
        let from = Rank::of(first, self)?;
        let mut to = from;
        for (key, _, start, end) in marks {
            let (start, end) = (Rank::of(start, self)?, Rank::of(end, self)?);
            if key != first_key || start.cmp(&to, self).is_lt() || end.cmp(&start, self).is_lt() {
                return Some(true);
            }
            to = end;
        }
        let mut rivals = self.marks()?.matching(from, to, self, &|mark| mark.key == *first_key);
        Some(rivals.any(|placed| placed.meets(&from, &to, self)))
    }

    fn write_mark(
        &mut self,
        key: SmolStr,
        value: Scalar,
        (start, end): (Cursor, Cursor),
        priority: Priority,
        may_meet_others: bool,
    ) {
        let [start, end] = [start, end].map(|end| match end.anchor() {
            Some(dot) if is_expired(self.edit.state.lazy_removals(), self, dot) => self.beside_shown(end),
            _ => end,
        });
        let state = &*self.edit.state;
        let text = state.nodes().text(self.node);
        let (Some(from), Some(to)) = (Rank::of(&start, text), Rank::of(&end, text)) else { return };
        let no_marks = Index::default();
        let index = state.mark_index(self.node).unwrap_or(&no_marks);
        let searched = if may_meet_others { index } else { &no_marks };
        let of_key = searched.matching(from, to, text, &|mark| mark.key == key);
        let met: Vec<Placed<'_>> = of_key.filter(|placed| placed.meets(&from, &to, text)).collect();
        let nothing = value == Scalar::Null && met.iter().all(|placed| placed.mark.shown().is_none());
        if nothing || from.cmp(&to, text).is_ge() {
            return;
        }
        if let Some(recorder) = self.edit.recorder.as_deref_mut().filter(|recorder| recorder.wants_inverses())
        {
            let event = state.next_event(1);
            let (written, range) = ((key.clone(), value.clone()), ((start, from), (end, to)));
            let before = Reformat::new(written, event, &met, range, (text, searched));
            let before = Box::new(Reformat { seen: index.last(), ..before });
            recorder.inverse(Inverse::Reformat { path: state.nodes().path(self.node), before });
        }
        let within = met.iter().filter(|placed| placed.is_within(&from, &to, text));
        let ended: Vec<MarkEntry> = within.map(|placed| (placed.dot, Arc::clone(placed.mark))).collect();
        // The new mark has to outrank the marks that stay. Those that it ends are ignored if they are far ahead.
        let now = self.edit.stamp.with_room();
        let rivals = met
            .iter()
            .filter(|placed| !now.is_far_behind(placed.mark.stamp) || !placed.is_within(&from, &to, text));
        let mut seen = rivals.map(|placed| placed.mark.stamp).max().unwrap_or(Hlc::ZERO);
        let stamp = match priority {
            Priority::Now => now.after(seen).max(now.following(index.last())),
            Priority::Lowest => seen.tick(0),
        };
        self.add_mark(Mark { key, value, start, end, stamp }, ended);
    }

    /// Adds a mark, and ends others. It records no inverse.
    pub(crate) fn add_mark(&mut self, mark: Mark, ended: Vec<MarkEntry>) {
        // An index that is built after the write would have the new mark twice.
        self.edit.state.mark_index_mut(self.node);
        let mark = Arc::new(mark);
        let mut made = None;
        self.mutate_marks(|container, cx| {
            if let Container::Marks(marks) = container {
                made = Some(marks.add(Arc::clone(&mark), &ended, cx));
            }
        });
        let Some(made) = made.map(|dot: Dot| (dot, mark)) else { return };
        if let Some((index, text)) = self.edit.state.mark_index_mut(self.node) {
            index.insert(made.clone(), text);
            for gone in &ended {
                index.remove(gone, text);
            }
        }
        if let Some(recorder) = &mut self.edit.recorder {
            recorder.marks(self.node, MarkChanges { added: vec![made], removed: ended });
        }
    }

    /// Ends marks that format no visible character. That needs neither a patch nor an inverse.
    pub(crate) fn remove_marks(&mut self, removed: Vec<MarkEntry>) {
        self.mutate_marks(|container, cx| {
            if let Container::Marks(marks) = container {
                marks.remove(&removed, cx);
            }
        });
        let path = self.path();
        self.edit.state.index_marks(&path, &MarkChanges { added: Vec::new(), removed });
    }

    /// Ends all marks.
    pub(super) fn end_marks(&mut self) {
        if !self.edit.state.remove_mark_index(self.node) {
            return;
        }
        let mut removed = Vec::new();
        self.mutate_marks(|container, cx| {
            removed.extend(container.marks().into_iter().flat_map(Marks::all));
            container.clear(cx);
        });
        if let Some(recorder) = &mut self.edit.recorder {
            recorder.marks(self.node, MarkChanges { added: Vec::new(), removed });
        }
    }

    fn mutate_marks(&mut self, mutate: impl FnOnce(&mut Container, &mut Cx)) {
        let marks = self.edit.state.nodes_mut().beside(self.node, ContainerType::Marks);
        self.edit.write(marks, |nodes, marks, cx| nodes.edit(marks, cx, mutate));
    }

    /// Inserts text with exactly these attributes, whatever surrounds it. `expand` gives for each key where its marks
    /// grow.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "all bold");
    ///     tx.text("note").mark(0..8, "bold", true, Expand::After);
    ///     tx.text("note").insert_with(3, " but", [("italic", true)], |_| Expand::After);
    /// });
    /// let spans: Vec<String> = doc.spans("note").unwrap().map(|s| s.attributes().to_string()).collect();
    /// assert_eq!(spans, [r#"{"bold":true}"#, r#"{"italic":true}"#, r#"{"bold":true}"#]);
    /// ```
    pub fn insert_with<'k, V: Into<Scalar>>(
        &mut self,
        pos: usize,
        s: &str,
        attributes: impl IntoIterator<Item = (&'k str, V)>,
        expand: impl Fn(&str) -> Expand,
    ) {
        let pos = pos.min(self.len());
        let len = s.chars().count();
        self.insert(pos, s);
        if len == 0 {
            return;
        }
        let attributes = attributes.into_iter().map(|(key, value)| (key.to_owned(), value.into()));
        self.set_attributes(pos..pos + len, attributes.collect(), expand);
    }

    /// Gives characters that all have the same attributes exactly these instead.
    fn set_attributes(
        &mut self,
        range: Range<usize>,
        attributes: SortedMap<String, Scalar>,
        expand: impl Fn(&str) -> Expand,
    ) {
        let has = self.attributes(range.start);
        let mut changes: SortedMap<String, Scalar> =
            has.iter().map(|(key, _)| (key.to_owned(), Scalar::Null)).collect();
        changes.extend(attributes);
        changes.retain(|key, value| has.get(key).unwrap_or(&Scalar::Null) != value);
        for (key, value) in changes {
            self.mark(range.clone(), &key, value, expand(&key));
        }
    }

    /// Gives newly inserted characters exactly the attributes of a style.
    pub(super) fn set_style(&mut self, range: Range<usize>, style: &Style) {
        self.write_style(range, style, false);
    }

    /// Like [`set_style`](Self::set_style), for characters that an undo has restored.
    pub(super) fn restore_style(&mut self, range: Range<usize>, style: &Style) {
        self.write_style(range, style, true);
    }

    fn write_style(&mut self, range: Range<usize>, style: &Style, is_restored: bool) {
        let style_at = |pos: Option<usize>| {
            let index = self.marks().zip(pos.filter(|pos| *pos < self.len()));
            Style::of(index.into_iter().flat_map(|(index, pos)| index.at(pos, self)))
        };
        let [left, has, right] =
            [range.start.checked_sub(1), Some(range.start), Some(range.end)].map(style_at);
        for Mark { key, .. } in has.shown().filter(|mark| style.get(&mark.key).is_none()) {
            // The removal grows at each end, unless the key grows into that gap from the neighbour.
            let expand = Expand::new(
                left.get(key).is_none_or(|mark| !mark.expand().at_end()),
                right.get(key).is_none_or(|mark| !mark.expand().at_start()),
            );
            self.put_mark(key.clone(), Scalar::Null, self.anchors(range.clone(), expand), Priority::Lowest);
        }
        // A mark that formats only these characters was dead until now, and a daemon may have removed it meanwhile.
        let was_dead = |found: &Mark| {
            is_restored
                && found.holds_data()
                && [&left, &right].iter().all(|beside| beside.get(&found.key) != Some(found))
        };
        let is_missing = |mark: &&Mark| {
            has.get(&mark.key).is_none_or(|found| found.value != mark.value || was_dead(found))
        };
        for mark in style.shown().filter(is_missing) {
            let anchors = self.anchors(range.clone(), mark.expand());
            self.put_mark(mark.key.clone(), mark.value.clone(), anchors, Priority::Lowest);
        }
    }

    /// Applies a Quill delta: a list of `{"insert": "text"}`, `{"retain": n}` and `{"delete": n}`, the first two with
    /// or without `"attributes"`; `null` removes an attribute. Lengths count characters (Unicode scalar values).
    /// `expand` gives for each key where its marks grow. As in Quill, inserted text has exactly the attributes
    /// that the delta gives it, also when it replaces formatted text. Cursors treat an insertion next to a
    /// deletion like a call of [`replace`](Self::replace).
    ///
    /// # Errors
    /// See [`RichTextError`]; the text is then unchanged.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::{Expand, Value}};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let mut copy = Doc::new(ReplicaId::from_u128(2));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "The fox");
    ///     tx.text("note").mark(4..7, "bold", true, Expand::After);
    /// });
    /// let delta = doc.to_delta("note").unwrap();
    /// copy.transact(0, |tx| tx.text("note").apply_delta(&delta, |_| Expand::After))?;
    /// assert_eq!(copy.to_delta("note"), Some(delta));
    /// # Ok::<(), crdt::doc::RichTextError>(())
    /// ```
    pub fn apply_delta(
        &mut self,
        delta: &Value,
        expand: impl Fn(&str) -> Expand,
    ) -> Result<(), RichTextError> {
        let Value::List(list) = delta else { return Err(RichTextError::Shape) };
        let steps = list.iter().map(Step::read).collect::<Result<Vec<_>, _>>()?;
        let mut left = self.len();
        for step in &steps {
            left = left.checked_sub(step.takes()).ok_or(RichTextError::PastEnd)?;
        }
        let (mut pos, mut steps) = (0, steps.into_iter().peekable());
        while let Some(step) = steps.next() {
            match step {
                Step::Insert(text, attributes) => {
                    let deletion = steps.next_if(|next| matches!(next, Step::Delete(_)));
                    let replaced = pos..pos + deletion.map_or(0, |deletion| deletion.takes());
                    self.replace_with(replaced, text, attributes, &expand);
                    pos += text.chars().count();
                }
                Step::Retain(n, attributes) => {
                    for (key, value) in attributes {
                        self.mark(pos..pos + n, key, value, expand(key));
                    }
                    pos += n;
                }
                Step::Delete(n) => match steps.next_if(|next| matches!(next, Step::Insert(..))) {
                    Some(Step::Insert(text, attributes)) => {
                        self.replace_with(pos..pos + n, text, attributes, &expand);
                        pos += text.chars().count();
                    }
                    _ => self.delete(pos..pos + n),
                },
            }
        }
        Ok(())
    }

    /// Replaces a range, which may be empty, by a text with exactly these attributes.
    fn replace_with(
        &mut self,
        range: Range<usize>,
        s: &str,
        attributes: Vec<(&str, Scalar)>,
        expand: impl Fn(&str) -> Expand,
    ) {
        if range.is_empty() || s.is_empty() {
            self.delete(range.clone());
            return self.insert_with(range.start, s, attributes, expand);
        }
        let attributes = attributes.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        let inserted = self.replace_characters(range.clone(), s);
        // The first range holds the replaced character if that has stayed.
        for part in [range.start..inserted.start, inserted].into_iter().filter(|part| !part.is_empty()) {
            self.set_attributes(part, SortedMap::clone(&attributes), &expand);
        }
    }
}

/// One step of a Quill delta.
enum Step<'a> {
    Insert(&'a str, Vec<(&'a str, Scalar)>),
    Retain(usize, Vec<(&'a str, Scalar)>),
    Delete(usize),
}

impl<'a> Step<'a> {
    fn read(value: &'a Value) -> Result<Step<'a>, RichTextError> {
        let Value::Map(map) = value else { return Err(RichTextError::Shape) };
        let attributes = || match map.get("attributes") {
            None | Some(Value::Scalar(Scalar::Null)) => Ok(Vec::new()),
            Some(Value::Map(all)) => all.iter().map(attribute).collect(),
            Some(_) => Err(RichTextError::Type),
        };
        match (map.get("insert"), map.get("retain"), map.get("delete")) {
            (Some(Value::Scalar(Scalar::Str(text))), None, None) => Ok(Step::Insert(text, attributes()?)),
            (Some(_), None, None) => Err(RichTextError::Embed),
            (None, Some(n), None) => Ok(Step::Retain(length(n)?, attributes()?)),
            (None, None, Some(n)) => Ok(Step::Delete(length(n)?)),
            _ => Err(RichTextError::Shape),
        }
    }

    /// How many characters of the text it covers.
    fn takes(&self) -> usize {
        match self {
            Step::Insert(..) => 0,
            Step::Retain(n, _) | Step::Delete(n) => *n,
        }
    }
}

fn length(value: &Value) -> Result<usize, RichTextError> {
    match value {
        Value::Scalar(Scalar::Int(n)) if *n > 0 => usize::try_from(*n).map_err(|_| RichTextError::Type),
        _ => Err(RichTextError::Type),
    }
}

fn attribute<'a>((key, value): (&'a String, &Value)) -> Result<(&'a str, Scalar), RichTextError> {
    match value {
        Value::Scalar(value) => Ok((key, value.clone())),
        _ => Err(RichTextError::Type),
    }
}
