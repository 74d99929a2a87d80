//! The canonical bytes of tuples and arrays: their items, without a count.

use alloc::format;
use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};

macro_rules! tuple {
    ($($index:tt $item:ident),+) => {
        impl<$($item: Encode),+> Encode for ($($item,)+) {
            fn encode(&self, w: &mut Writer) {
                $(self.$index.encode(w);)+
            }

            fn write_type_name(name: &mut TypeName) {
                name.list(['(', ')'], &[$($item::write_type_name),+]);
            }
        }

        impl<$($item: Decode),+> Decode for ($($item,)+) {
            #[inline]
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(($($item::decode(r)?,)+))
            }
        }
    };
}

tuple!(0 A);
tuple!(0 A, 1 B);
tuple!(0 A, 1 B, 2 C);
tuple!(0 A, 1 B, 2 C, 3 D);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G, 7 H);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G, 7 H, 8 I);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G, 7 H, 8 I, 9 J);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G, 7 H, 8 I, 9 J, 10 K);
tuple!(0 A, 1 B, 2 C, 3 D, 4 E, 5 F, 6 G, 7 H, 8 I, 9 J, 10 K, 11 L);

impl<T: Encode, const N: usize> Encode for [T; N] {
    fn encode(&self, w: &mut Writer) {
        for item in self {
            item.encode(w);
        }
    }

    fn write_type_name(name: &mut TypeName) {
        // Not `[T; N]`, because nodes would take a tuple after a bracket for the fields of a struct.
        name.plain("Array<");
        T::write_type_name(name);
        name.plain(&format!(", {N}>"));
    }
}

impl<T: Decode, const N: usize> Decode for [T; N] {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut items = Vec::with_capacity(N);
        for _ in 0..N {
            items.push(T::decode(r)?);
        }
        items.try_into().map_err(|_| r.invalid("array has another length"))
    }
}
