//! The canonical bytes of the remaining integers, and of characters, durations and UUIDs.

use core::num::{NonZero, Saturating, Wrapping};
use core::time::Duration;

use uuid::Uuid;

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};

const NANOS_PER_SECOND: u32 = 1_000_000_000;

/// Encodes each type as a wider one, whose size does not depend on the platform.
macro_rules! widened {
    ($($type:ty as $wide:ty),+) => {$(
        impl Encode for $type {
            #[inline]
            fn encode(&self, w: &mut Writer) {
                (*self as $wide).encode(w);
            }
        }

        impl Decode for $type {
            #[inline]
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                let wide = <$wide>::decode(r)?;
                Self::try_from(wide).map_err(|_| r.invalid(concat!("out of range for ", stringify!($type))))
            }
        }
    )+};
}

widened!(u16 as u64, usize as u64, i8 as i64, i16 as i64, i32 as i64, isize as i64, char as u32);

impl Encode for u128 {
    fn encode(&self, w: &mut Writer) {
        w.u64(*self as u64);
        w.u64((*self >> 64) as u64);
    }
}

impl Decode for u128 {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let low = r.u64()?;
        let high = r.u64()?;
        Ok(u128::from(high) << 64 | u128::from(low))
    }
}

impl Encode for i128 {
    fn encode(&self, w: &mut Writer) {
        let zigzag = (self << 1) ^ (self >> 127);
        (zigzag as u128).encode(w);
    }
}

impl Decode for i128 {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let zigzag = u128::decode(r)?;
        Ok((zigzag >> 1) as i128 ^ -((zigzag & 1) as i128))
    }
}

macro_rules! non_zero {
    ($($type:ty),+) => {$(
        impl Encode for NonZero<$type> {
            fn encode(&self, w: &mut Writer) {
                self.get().encode(w);
            }

            fn write_type_name(name: &mut TypeName) {
                name.generic("NonZero", &[<$type>::write_type_name]);
            }
        }

        impl Decode for NonZero<$type> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                let number = <$type>::decode(r)?;
                Self::new(number).ok_or_else(|| r.invalid("number must not be zero"))
            }
        }
    )+};
}

non_zero!(u8, u16, u32, u64, u128, usize, i8, i16, i32, i64, i128, isize);

macro_rules! arithmetic {
    ($($wrapper:ident),+) => {$(
        impl<T: Encode> Encode for $wrapper<T> {
            fn encode(&self, w: &mut Writer) {
                self.0.encode(w);
            }

            fn write_type_name(name: &mut TypeName) {
                T::write_type_name(name);
            }
        }

        impl<T: Decode> Decode for $wrapper<T> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                T::decode(r).map(Self)
            }
        }
    )+};
}

arithmetic!(Saturating, Wrapping);

impl Encode for Duration {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.as_secs());
        self.subsec_nanos().encode(w);
    }
}

impl Decode for Duration {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let seconds = r.u64()?;
        let nanos = u32::decode(r)?;
        if nanos >= NANOS_PER_SECOND {
            return Err(r.invalid("nanoseconds amount to a second or more"));
        }
        Ok(Duration::new(seconds, nanos))
    }
}

impl Encode for Uuid {
    fn encode(&self, w: &mut Writer) {
        w.raw(self.as_bytes());
    }
}

impl Decode for Uuid {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        r.array().map(Uuid::from_bytes)
    }
}
