//! The framed form, in which a reader can skip the fields and values that its version of a type does not know.
//!
//! A frame is a length and its content. Each field of a derived CRDT is in one, and so is each value of a store.
//! Only typed documents and described files use this form. In all others, the methods here add no bytes.
//!
//! The bytes begin with the positions of their live dots. A reader thus finds the dots in a frame that it skips, and
//! the store around the frame keeps them, so that a removal covers what could not be read.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader, Writer, read_alone, stand_alone};
use crate::id::Dot;

/// How the errors begin that an unknown variant of an enum causes, also in derived code.
pub(crate) const UNKNOWN_VARIANT: &str = "unknown variant";

impl DecodeError {
    #[doc(hidden)]
    pub fn is_unknown_variant(&self) -> bool {
        matches!(self, DecodeError::Invalid { what, .. } if what.starts_with(UNKNOWN_VARIANT))
    }
}

/// What a reader of the framed form needs to skip frames, and what it has skipped.
#[derive(Clone, Default, Debug)]
pub(super) struct Skipping {
    /// The positions of the dots that a removal ends, in ascending order.
    removable: Vec<usize>,
    /// Those in skipped frames that no store has taken yet.
    unread: Vec<Dot>,
    /// Why the first frame that was skipped could not be decoded.
    error: Option<DecodeError>,
}

/// How the fields of derived CRDTs are arranged in some bytes.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum Layout {
    /// All fields follow each other.
    #[default]
    Positional,
    /// Like `Positional`, but these structs had fewer fields when the bytes were written.
    Shortened(Box<[ShortStruct]>),
    /// Fields and values are in frames.
    Framed,
}

impl Layout {
    pub(super) fn shortened(structs: Vec<ShortStruct>) -> Self {
        if structs.is_empty() { Layout::Positional } else { Layout::Shortened(structs.into()) }
    }
}

/// A struct that has gained fields since some bytes were written.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub struct ShortStruct {
    pub(super) name: String,
    /// How many fields it has now.
    pub(super) declared: usize,
    /// How many of them are in the bytes.
    pub(super) written: usize,
}

/// A value that may lack parts which could not be decoded.
#[derive(Debug)]
#[doc(hidden)]
pub struct Decoded<T> {
    pub value: T,
    /// Why the first such part was skipped.
    pub skipped: Option<DecodeError>,
}

impl<T> Decoded<T> {
    pub(crate) fn whole(value: T) -> Self {
        Decoded { value, skipped: None }
    }

    /// The value, unless a part of it was skipped.
    pub fn into_whole(self) -> Result<T, DecodeError> {
        self.skipped.map_or(Ok(self.value), Err)
    }
}

/// Like [`to_bytes`](super::to_bytes), in the framed form.
pub(crate) fn to_framed_bytes<T: Encode>(value: &T) -> Vec<u8> {
    let mut w = Writer { removable: Some(Vec::new()), ..Writer::default() };
    value.encode(&mut w);
    let (mut steps, mut previous) = (Writer::new(), 0);
    for position in w.removable.take().unwrap_or_default() {
        steps.u64((position - core::mem::replace(&mut previous, position)) as u64);
    }
    stand_alone(w, |whole, replicas| {
        whole.bytes(&steps.body);
        whole.u64(replicas);
    })
}

/// Reads a stand-alone value that has this layout and is not in a compact encoding.
pub(crate) fn read_in<T>(
    bytes: &[u8],
    layout: &Layout,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Decoded<T>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let skipping = (*layout == Layout::Framed).then(|| Skipping::read(&mut r).map(Box::new)).transpose()?;
    let decode = |r: &mut Reader<'_>| {
        r.skipping = skipping;
        Ok(Decoded { value: decode(r)?, skipped: r.skipping.take().and_then(|skipping| skipping.error) })
    };
    read_alone(r.raw(r.remaining())?, |r| r.in_layout(layout), decode)
}

impl Skipping {
    fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (mut steps, mut removable, mut position) = (Reader::new(r.bytes()?, &[]), Vec::new(), 0_usize);
        while steps.remaining() > 0 {
            position = position.saturating_add(usize::try_from(steps.u64()?).unwrap_or(usize::MAX));
            removable.push(position);
        }
        Ok(Skipping { removable, ..Skipping::default() })
    }
}

impl Writer {
    #[inline]
    fn is_framed(&self) -> bool {
        self.removable.is_some()
    }

    /// Writes a live dot that ends when its store is cleared.
    #[inline]
    pub(crate) fn removable_dot(&mut self, dot: Dot) {
        if let Some(positions) = &mut self.removable {
            positions.push(self.body.len());
        }
        self.dot(dot);
    }

    /// Writes a part of a store that [`Reader::skippable`] reads.
    #[inline]
    pub(crate) fn frame(&mut self, write: impl FnOnce(&mut Writer)) {
        let start = self.body.len();
        write(self);
        if self.is_framed() {
            self.insert_length(start);
        }
    }

    /// Like [`frame`](Self::frame), for a plain value. If that holds a copy of a store, its dots are not live.
    #[inline]
    pub(crate) fn value_frame(&mut self, write: impl FnOnce(&mut Writer)) {
        let before = self.removable.as_ref().map_or(0, Vec::len);
        self.frame(write);
        self.removable.iter_mut().for_each(|positions| positions.truncate(before));
    }

    /// Puts the length of the bytes from `start` on in front of them.
    fn insert_length(&mut self, start: usize) {
        let end = self.body.len();
        self.u64((end - start) as u64);
        let length_bytes = self.body.len() - end;
        self.body[start..].rotate_right(length_bytes);
        let moved = self.removable.iter_mut().flatten().rev().take_while(|position| **position >= start);
        moved.for_each(|position| *position += length_bytes);
    }

    /// Begins a derived CRDT, or one of its variants, with this many fields.
    #[doc(hidden)]
    #[inline]
    pub fn fields(&mut self, count: usize) {
        if self.is_framed() {
            self.u64(count as u64);
        }
    }

    /// Writes a field. The frame of an empty one has no content, so a reader that does not know the field can
    /// tell that it has missed nothing.
    #[doc(hidden)]
    #[inline]
    pub fn field<T: Encode>(&mut self, field: &T, is_empty: bool) {
        self.frame(|w| {
            if !(w.is_framed() && is_empty) {
                field.encode(w);
            }
        });
    }
}

impl<'a> Reader<'a> {
    pub(crate) fn in_layout(mut self, layout: &Layout) -> Self {
        self.layout = layout.clone();
        self
    }

    #[inline]
    fn is_framed(&self) -> bool {
        matches!(self.layout, Layout::Framed)
    }

    /// Whether values may have frames, or may be skipped.
    #[inline]
    pub(crate) fn has_frames(&self) -> bool {
        self.is_framed() || self.skipping.is_some()
    }

    /// Reads a value that [`Writer::frame`] wrote. In the framed form, one that cannot be decoded is `None`.
    #[inline]
    pub(crate) fn skippable<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        let outer = self.enter_frame()?;
        let (start, mark) = (self.at, self.unread_mark());
        let value = read(self).and_then(|value| self.check_frame_end().map(|()| value));
        self.leave_frame(outer);
        match value {
            Ok(value) => Ok(Some(value)),
            Err(error) => self.skip_frame(start, mark, error).map(|()| None),
        }
    }

    /// Skips the frame from `start` to here. Its dots take the place of those that were noted since `mark`.
    fn skip_frame(&mut self, start: usize, mark: usize, error: DecodeError) -> Result<(), DecodeError> {
        self.skip(error)?;
        let Some(skipping) = &mut self.skipping else { return Ok(()) };
        skipping.unread.truncate(mark);
        let first = skipping.removable.partition_point(|position| *position < start);
        for position in skipping.removable[first..].iter().take_while(|position| **position < self.at) {
            skipping.unread.push(Reader::new(&self.bytes[*position..self.at], self.table).dot()?);
        }
        Ok(())
    }

    /// The point from which [`take_unread`](Self::take_unread) returns dots.
    #[inline]
    pub(crate) fn unread_mark(&self) -> usize {
        self.skipping.as_ref().map_or(0, |skipping| skipping.unread.len())
    }

    /// The live dots in the frames that were skipped since `mark`, except those that an inner store has taken.
    #[inline]
    pub(crate) fn take_unread(&mut self, mark: usize) -> impl Iterator<Item = Dot> {
        self.skipping.iter_mut().flat_map(move |skipping| skipping.unread.drain(mark..))
    }

    /// Notes that something was not understood. That is an error in all forms but the framed one.
    pub(crate) fn skip(&mut self, error: DecodeError) -> Result<(), DecodeError> {
        let Some(skipping) = &mut self.skipping else { return Err(error) };
        skipping.error.get_or_insert(error);
        // What was skipped may have named replicas, so their order can no longer be checked.
        self.named = self.table.len();
        Ok(())
    }

    /// In the framed form, limits the input to the next frame and returns the whole input.
    #[inline]
    fn enter_frame(&mut self) -> Result<Option<&'a [u8]>, DecodeError> {
        if !self.is_framed() {
            return Ok(None);
        }
        let (length, outer) = (self.count(1)?, self.bytes);
        self.bytes = outer.get(..self.at + length).ok_or(DecodeError::UnexpectedEnd { at: self.at })?;
        Ok(Some(outer))
    }

    #[inline]
    fn check_frame_end(&self) -> Result<(), DecodeError> {
        if self.is_framed() { self.end() } else { Ok(()) }
    }

    #[inline]
    fn leave_frame(&mut self, outer: Option<&'a [u8]>) {
        if let Some(outer) = outer {
            self.at = core::mem::replace(&mut self.bytes, outer).len();
        }
    }

    /// Begins the derived CRDT or variant `name`, which has `declared` fields in this program.
    #[doc(hidden)]
    #[inline]
    pub fn fields(&mut self, name: &str, declared: usize) -> Result<Fields, DecodeError> {
        let left = match &self.layout {
            Layout::Positional => declared,
            Layout::Shortened(structs) => {
                let short = structs.iter().find(|short| short.name == name && short.declared == declared);
                short.map_or(declared, |short| short.written)
            }
            Layout::Framed => self.count(1)?,
        };
        Ok(Fields { left })
    }
}

/// Reads the fields of a derived CRDT, of which the input may have more or fewer than the type.
#[derive(Debug)]
#[doc(hidden)]
pub struct Fields {
    /// How many are still in the input.
    left: usize,
}

impl Fields {
    /// Reads the next field. `empty` makes its value if the input has none.
    #[inline]
    pub fn read<T: Decode>(
        &mut self,
        r: &mut Reader<'_>,
        empty: Option<fn() -> T>,
    ) -> Result<T, DecodeError> {
        if self.left == 0 {
            return empty.map(|empty| empty()).ok_or_else(|| r.invalid("a field is missing"));
        }
        self.left -= 1;
        let outer = r.enter_frame()?;
        let field = match empty {
            Some(empty) if outer.is_some() && r.remaining() == 0 => Ok(empty()),
            _ => T::decode(r).and_then(|field| r.check_frame_end().map(|()| field)),
        };
        r.leave_frame(outer);
        field
    }

    /// Skips the fields that a later version of the type has added.
    #[inline]
    pub fn finish(&mut self, r: &mut Reader<'_>) -> Result<(), DecodeError> {
        for _ in 0..self.left {
            let length = r.bytes()?.len();
            if length > 0 {
                r.skip_frame(r.at - length, r.unread_mark(), r.invalid("unknown field"))?;
            }
        }
        Ok(())
    }
}
