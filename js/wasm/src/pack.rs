//! [`Packer`]: hands a whole value to JavaScript in one call. `js/src/packed.ts` describes the format.

use crdt::doc::{Attributes, Scalar, Value};
use crdt::{Dot, ReplicaId, VersionVector};
use wasm_bindgen::prelude::*;

use crate::convert::MAX_SAFE_INTEGER;

#[wasm_bindgen(raw_module = "../packed.js")]
extern "C" {
    fn unpack(words: &[u32], strings: &str) -> JsValue;
    #[wasm_bindgen(js_name = unpackWith)]
    fn unpack_with(words: &[u32], strings: &str, reader: &JsValue) -> JsValue;
}

/// The first byte of each value. It is the same as `Tag` in `js/src/packed.ts`.
pub(crate) mod tag {
    pub(crate) const UNDEFINED: u8 = 0;
    pub(crate) const NULL: u8 = 1;
    pub(crate) const FALSE: u8 = 2;
    pub(crate) const TRUE: u8 = 3;
    pub(crate) const NUMBER: u8 = 4;
    pub(crate) const BIGINT: u8 = 5;
    pub(crate) const STRING: u8 = 6;
    pub(crate) const BYTES: u8 = 7;
    pub(crate) const ARRAY: u8 = 8;
    pub(crate) const OBJECT: u8 = 9;
    pub(crate) const TEXT: u8 = 10;
    pub(crate) const LEAF: u8 = 11;
    pub(crate) const MAP: u8 = 12;
    pub(crate) const TREE: u8 = 13;
    pub(crate) const LAID_OUT: u8 = 14;
    pub(crate) const SMALL_INTEGER: u8 = 15;
}

/// Something that JavaScript gets as plain data.
pub(crate) trait Pack {
    fn pack(&self, out: &mut Packer);
}

pub(crate) fn to_js(value: &dyn Pack) -> JsValue {
    Packer::build(|out| value.pack(out))
}

pub(crate) type Field<'a> = (&'a str, &'a dyn Pack);

#[derive(Default)]
pub(crate) struct Packer {
    /// Appending a word is a plain store, while appending four bytes calls the engine to copy them.
    words: Vec<u32>,
    /// How many of the words are in use. `Vec::push` would be a call in a module that is optimized for size.
    used: usize,
    strings: String,
}

impl Packer {
    /// The value that `write` packs.
    pub(crate) fn build(write: impl FnOnce(&mut Packer)) -> JsValue {
        let mut out = Packer::default();
        write(&mut out);
        unpack(&out.words[..out.used], &out.strings)
    }

    /// What the `TypedReader` of a schema makes of the packed value.
    pub(crate) fn finish_with(&self, reader: &JsValue) -> JsValue {
        unpack_with(&self.words[..self.used], &self.strings, reader)
    }

    pub(crate) fn position(&self) -> (usize, usize) {
        (self.used, self.strings.len())
    }

    /// Takes back what was packed after a position.
    pub(crate) fn truncate(&mut self, (words, strings): (usize, usize)) {
        self.used = words;
        self.strings.truncate(strings);
    }

    /// An array with one value for each item, which `write` packs.
    pub(crate) fn array_of<T>(&mut self, items: impl IntoIterator<Item = T>, write: impl Fn(T, &mut Packer)) {
        self.counted(tag::ARRAY, items, write);
    }

    pub(crate) fn array(&mut self, items: impl IntoIterator<Item: Pack>) {
        self.array_of(items, |item, out| item.pack(out));
    }

    pub(crate) fn object(&mut self, fields: &[Field<'_>]) {
        self.entries(fields.iter().copied());
    }

    pub(crate) fn entries(&mut self, entries: impl IntoIterator<Item = (impl AsRef<str>, impl Pack)>) {
        self.counted(tag::OBJECT, entries, |(key, value), out| {
            out.string(key.as_ref());
            value.pack(out);
        });
    }

    pub(crate) fn counted<T>(
        &mut self,
        tag: u8,
        items: impl IntoIterator<Item = T>,
        write: impl Fn(T, &mut Packer),
    ) {
        let start = self.begin_counted(tag);
        let mut count = 0;
        for item in items {
            write(item, self);
            count += 1;
        }
        self.set_count(start, count);
    }

    /// Packs a tag, and returns the place that it leaves for a count.
    pub(crate) fn begin_counted(&mut self, tag: u8) -> usize {
        self.tag(tag);
        self.length(0);
        self.used - 1
    }

    pub(crate) fn set_count(&mut self, start: usize, count: u32) {
        self.words[start] = count;
    }

    #[inline(always)]
    pub(crate) fn length(&mut self, length: usize) {
        self.word(length as u32);
    }

    pub(crate) fn string(&mut self, string: &str) {
        self.length(if string.is_ascii() { string.len() } else { string.encode_utf16().count() });
        self.strings.push_str(string);
    }

    #[inline(always)]
    fn word(&mut self, word: u32) {
        match self.words.get_mut(self.used) {
            Some(next) => *next = word,
            None => self.grow(word),
        }
        self.used += 1;
    }

    fn make_room(&mut self, words: usize) {
        self.words.resize(self.words.len().max(self.used + words), 0);
    }

    #[cold]
    #[inline(never)]
    fn grow(&mut self, next_word: u32) {
        self.words.resize(self.used + self.used.clamp(16, 1024), next_word);
    }

    #[inline(always)]
    fn tag(&mut self, tag: u8) {
        self.word(tag.into());
    }

    fn wide(&mut self, tag: u8, bits: u64) {
        self.tag(tag);
        self.word(bits as u32);
        self.word((bits >> 32) as u32);
    }
}

/// A value that a closure packs.
pub(crate) struct With<F: Fn(&mut Packer)>(pub(crate) F);

impl<F: Fn(&mut Packer)> Pack for With<F> {
    fn pack(&self, out: &mut Packer) {
        self.0(out);
    }
}

impl<T: Pack + ?Sized> Pack for &T {
    fn pack(&self, out: &mut Packer) {
        (**self).pack(out);
    }
}

impl<T: Pack> Pack for Option<T> {
    fn pack(&self, out: &mut Packer) {
        match self {
            Some(value) => value.pack(out),
            None => out.tag(tag::UNDEFINED),
        }
    }
}

impl<T: Pack> Pack for Vec<T> {
    fn pack(&self, out: &mut Packer) {
        out.array(self);
    }
}

impl Pack for bool {
    fn pack(&self, out: &mut Packer) {
        out.tag(if *self { tag::TRUE } else { tag::FALSE });
    }
}

impl Pack for f64 {
    fn pack(&self, out: &mut Packer) {
        out.wide(tag::NUMBER, self.to_bits());
    }
}

impl Pack for usize {
    fn pack(&self, out: &mut Packer) {
        (*self as f64).pack(out);
    }
}

/// A number, or a bigint if a number would not be exact.
impl Pack for i64 {
    fn pack(&self, out: &mut Packer) {
        if let Ok(small) = i32::try_from(*self) {
            out.tag(tag::SMALL_INTEGER);
            out.word(small.cast_unsigned());
        } else if (-MAX_SAFE_INTEGER..=MAX_SAFE_INTEGER).contains(self) {
            (*self as f64).pack(out);
        } else {
            out.wide(tag::BIGINT, self.cast_unsigned());
        }
    }
}

impl Pack for str {
    fn pack(&self, out: &mut Packer) {
        out.tag(tag::STRING);
        out.string(self);
    }
}

impl Pack for String {
    fn pack(&self, out: &mut Packer) {
        self.as_str().pack(out);
    }
}

impl Pack for [u8] {
    fn pack(&self, out: &mut Packer) {
        out.tag(tag::BYTES);
        out.length(self.len());
        let (whole, rest) = self.as_chunks();
        let mut last = [0; 4];
        last[..rest.len()].copy_from_slice(rest);
        // Doubling the buffer again and again would take several times the memory of a large value.
        out.make_room(whole.len() + 1);
        for word in whole {
            out.word(u32::from_le_bytes(*word));
        }
        out.word(u32::from_le_bytes(last));
    }
}

impl Pack for Scalar {
    fn pack(&self, out: &mut Packer) {
        match self {
            Scalar::Null => out.tag(tag::NULL),
            Scalar::Bool(value) => value.pack(out),
            Scalar::Int(n) => n.pack(out),
            Scalar::Float(n) => n.pack(out),
            Scalar::Str(string) => string.pack(out),
            Scalar::Bytes(bytes) => bytes[..].pack(out),
        }
    }
}

impl Pack for Value {
    fn pack(&self, out: &mut Packer) {
        match self {
            Value::Scalar(scalar) => scalar.pack(out),
            Value::List(elements) => elements.pack(out),
            Value::Map(entries) => out.entries(entries),
        }
    }
}

impl Pack for Attributes<'_> {
    fn pack(&self, out: &mut Packer) {
        out.entries(self.iter());
    }
}

impl Pack for Dot {
    fn pack(&self, out: &mut Packer) {
        self.to_string().pack(out);
    }
}

impl Pack for ReplicaId {
    fn pack(&self, out: &mut Packer) {
        self.to_string().pack(out);
    }
}

impl Pack for VersionVector {
    fn pack(&self, out: &mut Packer) {
        out.entries(self.iter().map(|(replica, seq)| (replica.to_string(), seq as f64)));
    }
}
