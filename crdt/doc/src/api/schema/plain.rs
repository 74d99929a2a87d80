//! [`Plain`]: the contents of registers and sets, as Rust types.

use crate::value::Scalar;

/// A Rust type that is stored as one plain value: `bool`, integers of up to 64 bits, `f32`, `f64`, `String`,
/// `Vec<u8>`, [`Scalar`], or an `Option` of one of these, whose `None` is null. Your own enums without fields
/// can derive it, and other types can implement it. Equal values must be written the same.
///
/// A `u64` above `i64::MAX` is [stored as a string](Scalar), and reads back exactly.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::Scalar;
/// use crdt::doc::schema::{Map, Plain, Register};
/// #[derive(PartialEq, Debug)]
/// struct Celsius(f64);
///
/// impl Plain for Celsius {
///     fn into_scalar(self) -> Scalar {
///         self.0.into()
///     }
///     fn from_scalar(scalar: &Scalar) -> Option<Self> {
///         f64::from_scalar(scalar).map(Celsius)
///     }
/// }
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.edit_as::<Map<Register<Celsius>>>().entry("oven").set(Celsius(180.0)));
/// assert_eq!(doc.get("/oven"), Some(180.0.into()));
/// assert_eq!(doc.read_as::<Map<Register<Celsius>>>().get("oven").unwrap().get(), Some(Celsius(180.0)));
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a plain value of a document",
    label = "not a plain value",
    note = "`bool`, integers of up to 64 bits, floats, `String`, `Vec<u8>` and their `Option`s are plain values, and so are enums without fields that derive `Plain`"
)]
pub trait Plain: Sized {
    /// The value as it is written.
    fn into_scalar(self) -> Scalar;

    /// Reads the value back; `None` if it is not of this type.
    fn from_scalar(scalar: &Scalar) -> Option<Self>;
}

impl Plain for Scalar {
    fn into_scalar(self) -> Scalar {
        self
    }

    fn from_scalar(scalar: &Scalar) -> Option<Self> {
        Some(scalar.clone())
    }
}

impl<T: Plain> Plain for Option<T> {
    fn into_scalar(self) -> Scalar {
        self.map_or(Scalar::Null, T::into_scalar)
    }

    fn from_scalar(scalar: &Scalar) -> Option<Self> {
        match scalar {
            Scalar::Null => Some(None),
            scalar => T::from_scalar(scalar).map(Some),
        }
    }
}

macro_rules! plain {
    ($($type:ty: $($read:pat => $value:expr),+;)*) => {
        $(impl Plain for $type {
            fn into_scalar(self) -> Scalar {
                self.into()
            }

            fn from_scalar(scalar: &Scalar) -> Option<Self> {
                match scalar {
                    $($read => Some($value),)+
                    _ => None,
                }
            }
        })*
    };
}

plain! {
    bool: Scalar::Bool(b) => *b;
    i64: Scalar::Int(n) => *n;
    // A whole number is also a number, as for `Value::as_f64`.
    f64: Scalar::Float(x) => *x, Scalar::Int(n) => *n as f64;
    String: Scalar::Str(s) => s.clone();
    Vec<u8>: Scalar::Bytes(bytes) => bytes.clone();
}

/// Implements [`Plain`] for numbers that are read with `$read`, and then converted if they fit.
macro_rules! numbers {
    ($read:path: $($type:ty)*) => {
        $(impl Plain for $type {
            fn into_scalar(self) -> Scalar {
                self.into()
            }

            fn from_scalar(scalar: &Scalar) -> Option<Self> {
                $read(scalar)?.try_into().ok()
            }
        })*
    };
}

numbers!(i64::from_scalar: i8 i16 i32 u8 u16 u32);
numbers!(Scalar::as_u64: u64 usize);
numbers!(Scalar::as_f32: f32);
