//! Boxes and shared pointers, which have the bytes and the type name of their content.

use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::string::String;
#[cfg(target_has_atomic = "ptr")]
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};

macro_rules! pointer {
    ($pointer:ident) => {
        impl<T: Encode> Encode for $pointer<T> {
            fn encode(&self, w: &mut Writer) {
                w.nested(|w| T::encode(self, w));
            }

            fn write_type_name(name: &mut TypeName) {
                T::write_type_name(name);
            }
        }

        impl<T: Decode> Decode for $pointer<T> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                // The type may be recursive.
                r.nested(T::decode).map(Self::new)
            }
        }

        impl<T: Encode> Encode for $pointer<[T]> {
            fn encode(&self, w: &mut Writer) {
                T::encode_as_list(self, w);
            }

            fn write_type_name(name: &mut TypeName) {
                Vec::<T>::write_type_name(name);
            }
        }

        impl<T: Decode> Decode for $pointer<[T]> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                T::decode_as_list(r).map(Self::from)
            }
        }

        impl Encode for $pointer<str> {
            fn encode(&self, w: &mut Writer) {
                w.str(self);
            }

            fn write_type_name(name: &mut TypeName) {
                String::write_type_name(name);
            }
        }

        impl Decode for $pointer<str> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                r.str().map(Self::from)
            }
        }
    };
}

pointer!(Box);
pointer!(Rc);
#[cfg(target_has_atomic = "ptr")]
pointer!(Arc);
