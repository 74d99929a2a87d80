//! The implementation that [`MaxRegister`](crate::register::MaxRegister) and
//! [`MinRegister`](crate::register::MinRegister) share.

macro_rules! extreme {
    ($(#[$doc:meta])* $name:ident, $better:tt, $pick:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct $name<T: Ord + Clone + Debug>(pub(crate) DotFun<T>);

        impl<T: Ord + Clone + Debug> Default for $name<T> {
            fn default() -> Self {
                $name(DotFun::default())
            }
        }

        impl<T: Ord + Clone + Debug> $name<T> {
            /// Writes a value. This creates no event if the current value is equal to it or wins over it.
            ///
            /// ```
            #[doc = concat!("# use crdt::{ReplicaId, replica::Replica, register::", stringify!($name), "};")]
            #[doc = concat!("let mut a: Replica<", stringify!($name), "<u64>> = Replica::new(ReplicaId::from_u128(1));")]
            /// a.update(0, |register, cx| register.set(3, cx));
            /// a.update(0, |register, cx| register.set(3, cx)); // already present
            /// assert_eq!(a.seen().version().total(), 1);
            /// ```
            pub fn set(&mut self, value: T, cx: &mut Cx) {
                if self.get().is_none_or(|best| value $better *best) {
                    // A value that could not be decoded may be the better one.
                    self.0.set_readable(value, cx);
                }
            }

            /// Returns the value, or `None` if the register is empty.
            pub fn get(&self) -> Option<&T> {
                self.0.iter().map(|(_, value)| value).$pick()
            }

            /// Iterates over the value and any concurrently written values, each with the event that wrote
            /// it, in order of event id.
            pub fn candidates(&self) -> impl DoubleEndedIterator<Item = (Dot, &T)> {
                self.0.iter()
            }

            /// Empties the register. A concurrent write remains if it has changed its writer's value.
            pub fn clear(&mut self, cx: &mut Cx) {
                DotStore::clear(self, cx);
            }
        }

        wraps_store!(
            [T: Ord + Clone + Debug] $name<T>,
            [T: Ord + Clone + Debug + Encode],
            [T: Ord + Clone + Debug + Decode]
        );
    };
}
pub(super) use extreme;
