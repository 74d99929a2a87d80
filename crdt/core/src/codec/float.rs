//! The canonical bytes of floats, and [`Ordered`], which compares floats as those bytes distinguish them.

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};

/// An `f32` or `f64` with a total order, for members of sets, keys of maps, and max and min registers.
///
/// The order is -∞, negative numbers, -0, +0, positive numbers, +∞, NaN. All NaNs are equal. The bytes and the type
/// name are those of the bare float.
///
/// Other registers take bare floats, and converge because merging never compares their values. But a bare NaN is
/// not equal to itself, so `==` is false for replicas that hold one.
///
/// ```
/// use crdt::{ReplicaId, codec::Ordered, register::MaxRegister, replica::Replica};
///
/// let mut record: Replica<MaxRegister<Ordered<f64>>> = Replica::new(ReplicaId::from_u128(1));
/// record.update(0, |record, cx| record.set(Ordered::new(8.95), cx));
/// record.update(0, |record, cx| record.set(Ordered::new(8.9), cx));
/// assert_eq!(record.value().get().map(|best| best.get()), Some(8.95));
/// ```
#[derive(Clone, Copy, Default)]
pub struct Ordered<F>(F);

impl<F: Copy> Ordered<F> {
    /// Wraps a float.
    pub const fn new(float: F) -> Self {
        Ordered(float)
    }

    /// Returns the float.
    pub const fn get(self) -> F {
        self.0
    }
}

impl<F> From<F> for Ordered<F> {
    fn from(float: F) -> Self {
        Ordered(float)
    }
}

impl<F: fmt::Debug> fmt::Debug for Ordered<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<F: fmt::Display> fmt::Display for Ordered<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<F: Encode> Encode for Ordered<F> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }

    fn write_type_name(name: &mut TypeName) {
        F::write_type_name(name);
    }
}

impl<F: Decode> Decode for Ordered<F> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        F::decode(r).map(Ordered)
    }
}

macro_rules! float {
    ($type:ty, $quiet_nan:literal) => {
        impl Ordered<$type> {
            /// Processors differ in the sign and payload of the NaNs that they compute.
            fn canonical(self) -> $type {
                if self.0.is_nan() { <$type>::from_bits($quiet_nan) } else { self.0 }
            }
        }

        impl Ord for Ordered<$type> {
            fn cmp(&self, other: &Self) -> Ordering {
                self.canonical().total_cmp(&other.canonical())
            }
        }

        impl PartialOrd for Ordered<$type> {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl PartialEq for Ordered<$type> {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl Eq for Ordered<$type> {}

        impl Hash for Ordered<$type> {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.canonical().to_bits().hash(state);
            }
        }

        impl Encode for $type {
            fn encode(&self, w: &mut Writer) {
                w.raw(&Ordered(*self).canonical().to_le_bytes());
            }
        }

        impl Decode for $type {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                let float = Self::from_le_bytes(r.array()?);
                if float.is_nan() && float.to_bits() != $quiet_nan {
                    return Err(r.invalid("NaN is not the positive quiet NaN"));
                }
                Ok(float)
            }
        }
    };
}

float!(f32, 0x7fc0_0000);
float!(f64, 0x7ff8_0000_0000_0000);
