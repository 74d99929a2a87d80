//! The iterators that `for` loops over the collections use.

/// Defines the iterator of a collection, and implements `IntoIterator` for a reference to the collection.
///
/// `entries` iterates over what the collection stores. `item` gives what the loop sees of an entry, or `None`
/// for a tombstone. `exact` says that there are no tombstones.
macro_rules! iterator {
    (
        $name:ident for [$($bounds:tt)*] $collection:ident<$($parameter:ident),+>,
        entries: $entries:ty = |$source:ident| $start:expr,
        item: $item:ty = |$owner:pat_param, $entry:pat_param| $pick:expr,
        $($exact:ident)?
    ) => {
        #[doc = concat!("The iterator of a `for` loop over a [`", stringify!($collection), "`].")]
        #[doc = concat!("It yields the same items as [`", stringify!($collection), "::iter`].")]
        #[must_use = "iterators are lazy and do nothing unless consumed"]
        pub struct $name<'a, $($bounds)*> {
            collection: &'a $collection<$($parameter),+>,
            entries: $entries,
        }

        impl<'a, $($bounds)*> IntoIterator for &'a $collection<$($parameter),+> {
            type Item = $item;
            type IntoIter = $name<'a, $($parameter),+>;

            fn into_iter(self) -> Self::IntoIter {
                let $source = self;
                $name { collection: self, entries: $start }
            }
        }

        impl<'a, $($bounds)*> Iterator for $name<'a, $($parameter),+> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $owner = self.collection;
                self.entries.find_map(|$entry| $pick)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                iterator!(@size_hint self.entries.size_hint(), $($exact)?)
            }
        }

        impl<'a, $($bounds)*> DoubleEndedIterator for $name<'a, $($parameter),+> {
            fn next_back(&mut self) -> Option<$item> {
                let $owner = self.collection;
                self.entries.by_ref().rev().find_map(|$entry| $pick)
            }
        }

        impl<$($bounds)*> core::iter::FusedIterator for $name<'_, $($parameter),+> {}

        impl<$($bounds)*> core::fmt::Debug for $name<'_, $($parameter),+> {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }

        iterator!(@len [$($bounds)*] $name<$($parameter),+>, $($exact)?);
    };
    (@size_hint $stored:expr, exact) => { $stored };
    (@size_hint $stored:expr,) => { (0, $stored.1) };
    (@len [$($bounds:tt)*] $name:ident<$($parameter:ident),+>, exact) => {
        impl<$($bounds)*> ExactSizeIterator for $name<'_, $($parameter),+> {}
    };
    (@len [$($bounds:tt)*] $name:ident<$($parameter:ident),+>,) => {};
}
pub(super) use iterator;
