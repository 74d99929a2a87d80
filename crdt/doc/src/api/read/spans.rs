//! Reads rich text: [`Spans`] divides a text into runs of characters with equal [`Attributes`].

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use crate::state::State;
use crate::state::marks::{Index, Mark, Rank, Sweep, winners};
use crate::text::Text;
use crate::value::{Scalar, Value};

/// The attributes of characters, by key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attributes<'a>(Vec<(&'a str, &'a Scalar)>);

impl<'a> Attributes<'a> {
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&'a Scalar> {
        self.0.iter().find(|(k, _)| *k == key).map(|(_, value)| *value)
    }

    /// Keys and values, by key.
    pub fn iter(&self) -> impl Iterator<Item = (&'a str, &'a Scalar)> + '_ {
        self.0.iter().copied()
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A copy as plain data.
    pub fn to_value(&self) -> Value {
        Value::map_of(self.iter().map(|(key, value)| (key.to_owned(), value.clone().into())))
    }
}

/// As JSON.
impl fmt::Display for Attributes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_value().fmt(f)
    }
}

/// A piece of a text whose characters have the same attributes; [`Display`](fmt::Display) writes the characters.
#[derive(Clone, Debug)]
pub struct TextSpan<'a> {
    text: &'a Text,
    range: Range<usize>,
    attributes: Attributes<'a>,
}

impl<'a> TextSpan<'a> {
    /// The range of its characters in the text.
    pub fn range(&self) -> Range<usize> {
        self.range.clone()
    }

    /// The same [range](Self::range) in UTF-16 code units. `O(log n)`.
    pub fn range_utf16(&self) -> Range<usize> {
        self.text.char_to_utf16(self.range.start)..self.text.char_to_utf16(self.range.end)
    }

    /// The attributes of its characters.
    pub fn attributes(&self) -> &Attributes<'a> {
        &self.attributes
    }

    /// The characters in pieces, without copying.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// # use crdt::doc::Expand;
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "hello world");
    ///     tx.text("note").mark(0..5, "bold", true, Expand::After);
    /// });
    /// let bold = doc.spans("note").unwrap().next().unwrap();
    /// assert_eq!(bold.chunks().collect::<String>(), "hello");
    /// ```
    pub fn chunks(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text.chunks_in(self.range.clone())
    }
}

impl fmt::Display for TextSpan<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.chunks().try_for_each(|chunk| f.write_str(chunk))
    }
}

/// A text in order, in pieces with uniform attributes; see [`Doc::spans`](crate::Doc::spans).
#[derive(Clone, Debug)]
pub struct Spans<'a> {
    text: &'a Text,
    sweep: Sweep<'a>,
}

impl<'a> Spans<'a> {
    /// The characters in `range` that exist, of the text at a JSON pointer or root key.
    pub(crate) fn at_pointer(state: &'a State, pointer: &str, range: Range<usize>) -> Option<Self> {
        state.rich_text(pointer).map(|(text, index)| Spans::new(text, index, range))
    }

    /// The characters in `range` that exist, of a text with these marks.
    pub(crate) fn new(text: &'a Text, index: Option<&'a Index>, range: Range<usize>) -> Self {
        Spans::matching(text, index, range, &|_| true)
    }

    /// Like [`new`](Self::new), with only the attributes of the marks that pass a test.
    pub(crate) fn matching(
        text: &'a Text,
        index: Option<&'a Index>,
        range: Range<usize>,
        is_wanted: &dyn Fn(&Mark) -> bool,
    ) -> Self {
        let range = range.start.min(text.len())..range.end.min(text.len());
        let (from, to) = (Rank::before(range.start), Rank::behind(range.end));
        let sweep = match index {
            Some(index) => Sweep::new(index.matching(from, to, text, is_wanted), range),
            None => Sweep::new(std::iter::empty(), range),
        };
        Spans { text, sweep }
    }

    /// The spans as a Quill delta.
    pub(crate) fn into_delta(self) -> Value {
        let piece = |span: TextSpan<'_>| {
            let mut piece = BTreeMap::new();
            piece.insert("insert".to_owned(), span.to_string().into());
            if !span.attributes().is_empty() {
                piece.insert("attributes".to_owned(), span.attributes().to_value());
            }
            Value::Map(piece)
        };
        Value::List(self.map(piece).collect())
    }
}

impl<'a> Iterator for Spans<'a> {
    type Item = TextSpan<'a>;

    fn next(&mut self) -> Option<TextSpan<'a>> {
        if self.sweep.is_done() {
            return None;
        }
        let (from, attributes) = (self.sweep.at(), Attributes(self.sweep.shown().to_vec()));
        while !self.sweep.step() && !self.sweep.is_done() {}
        Some(TextSpan { text: self.text, range: from..self.sweep.at(), attributes })
    }
}

/// The attributes of the character at a position, or of one typed there.
pub(crate) fn attributes_at<'a>(
    index: Option<&'a Index>,
    text: &'a Text,
    pos: usize,
    typed: bool,
) -> Attributes<'a> {
    let Some(index) = index else { return Attributes::default() };
    let winners = if typed { winners(index.typed_at(pos, text)) } else { winners(index.at(pos, text)) };
    let shown = winners.into_iter().filter_map(|(key, placed)| Some((key, placed.mark.shown()?)));
    Attributes(shown.collect())
}
