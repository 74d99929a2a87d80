//! A value after the [`Description`] of its type, which another version of the type can read.
//!
//! The value is in the compact encoding. If its type can gain fields, it also has frames. Unlike the reader of a typed
//! document, this one skips no frame that has content: nobody else keeps that content, so it would be lost.

use alloc::vec::Vec;

use super::{Decode, DecodeError, Description, Encode, Layout, Reader, Writer, read_compact, stand_alone};

/// Writes the description of a value's type, and then the value as bytes that stand alone.
pub(crate) fn to_described_bytes<T: Encode>(description: &Description, value: &T) -> Vec<u8> {
    let removable = description.has_derived_types().then(Vec::new);
    let mut w = Writer { removable, ..Writer::new() }.in_compact();
    value.encode(&mut w);
    stand_alone(w, |whole, replicas| {
        description.encode(whole);
        whole.u64(replicas);
    })
}

/// Reads what [`to_described_bytes`] wrote, as the type that `own` describes.
pub(crate) fn read_described<T>(
    own: &Description,
    bytes: &[u8],
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let written = Description::decode(&mut r)?;
    if written.conflict_with(own).is_some() {
        let what = "the file was saved as another type; a later type may only add fields at the end of a struct \
            that derives `Crdt`, or variants at the end of an enum";
        return Err(DecodeError::Invalid { at: 0, what });
    }
    let layout = if written.has_derived_types() { Layout::Framed } else { Layout::Positional };
    read_compact(r.raw(r.remaining())?, &layout, decode)
}
