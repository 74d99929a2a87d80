//! The canonical bytes of dots, times, the basic integers, strings and options.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crate::hlc::Hlc;
use crate::id::Dot;

impl Encode for Dot {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.dot(*self);
    }
}

impl Decode for Dot {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.dot()
    }
}

impl Encode for Hlc {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.stamp(self.to_bits());
    }
}

impl Decode for Hlc {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.stamp().map(Hlc::from_bits)
    }
}

impl Encode for u64 {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.u64(*self);
    }
}

impl Decode for u64 {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.u64()
    }
}

impl Encode for u8 {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.u8(*self);
    }

    fn encode_as_list(items: &[u8], w: &mut Writer) {
        w.bytes(items);
    }
}

impl Decode for u8 {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.u8()
    }

    fn decode_as_list(r: &mut Reader<'_>) -> Result<Vec<u8>, DecodeError> {
        r.bytes().map(<[u8]>::to_vec)
    }
}

impl Encode for u32 {
    fn encode(&self, w: &mut Writer) {
        w.u64(u64::from(*self));
    }
}

impl Decode for u32 {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        u32::try_from(r.u64()?).map_err(|_| r.invalid("integer exceeds 32 bits"))
    }
}

impl Encode for i64 {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.i64(*self);
    }
}

impl Decode for i64 {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.i64()
    }
}

impl Encode for bool {
    #[inline]
    fn encode(&self, w: &mut Writer) {
        w.u8(u8::from(*self));
    }
}

impl Decode for bool {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match r.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(r.invalid("boolean is neither 0 nor 1")),
        }
    }
}

impl Encode for () {
    fn encode(&self, _: &mut Writer) {}
}

impl Decode for () {
    fn decode(_: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(())
    }
}

impl Encode for &str {
    fn encode(&self, w: &mut Writer) {
        w.str(self);
    }

    fn write_type_name(name: &mut TypeName) {
        name.plain("String");
    }
}

impl Encode for String {
    fn encode(&self, w: &mut Writer) {
        w.str(self);
    }
}

impl Decode for String {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.str().map(String::from)
    }
}

impl<T: Encode> Encode for Option<T> {
    fn encode(&self, w: &mut Writer) {
        self.is_some().encode(w);
        self.iter().for_each(|value| value.encode(w));
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("Option", &[T::write_type_name]);
    }
}

impl<T: Decode> Decode for Option<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(if bool::decode(r)? { Some(T::decode(r)?) } else { None })
    }
}
