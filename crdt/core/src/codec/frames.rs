//! The framed form, in which a reader can skip the fields and values that its version of a type does not know.
//!
//! A frame is a length and its content. Each field of a derived CRDT is in one, and so is each value of a store.
//! Only typed documents use this form. In all others, the methods here add no bytes.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader, Writer, read_alone, stand_alone};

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
    let mut w = Writer { is_framed: true, ..Writer::default() };
    value.encode(&mut w);
    stand_alone(w, |whole, replicas| whole.u64(replicas))
}

/// Reads a stand-alone value that has this layout and is not in a compact encoding.
pub(crate) fn read_in<T>(
    bytes: &[u8],
    layout: &Layout,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Decoded<T>, DecodeError> {
    let decode =
        |r: &mut Reader<'_>| Ok(Decoded { value: decode(r)?, skipped: r.skipped.take().map(|it| *it) });
    read_alone(bytes, |r| r.in_layout(layout), decode)
}

impl Writer {
    /// Writes a value that [`Reader::skippable`] reads.
    #[inline]
    pub(crate) fn frame(&mut self, write: impl FnOnce(&mut Writer)) {
        let start = self.body.len();
        write(self);
        if self.is_framed {
            self.insert_length(start);
        }
    }

    /// Puts the length of the bytes from `start` on in front of them.
    fn insert_length(&mut self, start: usize) {
        let end = self.body.len();
        self.u64((end - start) as u64);
        let length_bytes = self.body.len() - end;
        self.body[start..].rotate_right(length_bytes);
    }

    /// Begins a derived CRDT, or one of its variants, with this many fields.
    #[doc(hidden)]
    #[inline]
    pub fn fields(&mut self, count: usize) {
        if self.is_framed {
            self.u64(count as u64);
        }
    }

    /// Writes a field. The frame of an empty one has no content, so a reader that does not know the field can
    /// tell that it has missed nothing.
    #[doc(hidden)]
    #[inline]
    pub fn field<T: Encode>(&mut self, field: &T, is_empty: bool) {
        self.frame(|w| {
            if !(w.is_framed && is_empty) {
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

    /// Reads a value that [`Writer::frame`] wrote. In the framed form, one that cannot be decoded is `None`.
    #[inline]
    pub(crate) fn skippable<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        let outer = self.enter_frame()?;
        let value = read(self).and_then(|value| self.check_frame_end().map(|()| value));
        self.leave_frame(outer);
        match value {
            Ok(value) => Ok(Some(value)),
            Err(error) => self.skip(error).map(|()| None),
        }
    }

    /// Notes that something was not understood. That is an error in all forms but the framed one.
    pub(crate) fn skip(&mut self, error: DecodeError) -> Result<(), DecodeError> {
        if !self.is_framed() {
            return Err(error);
        }
        self.skipped.get_or_insert_with(|| Box::new(error));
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
            if !r.bytes()?.is_empty() {
                r.skip(r.invalid("unknown field"))?;
            }
        }
        Ok(())
    }
}
