//! The iterators of sorted maps and sets.

use alloc::vec::{self, Vec};
use core::{fmt, slice};

/// Iterates over the end of one chunk, whole chunks, and the start of another.
///
/// `Flatten` cannot start within a chunk, and brings its own versions of `fold` and `try_fold` into every caller.
#[derive(Clone)]
pub(super) struct Flat<Items, Chunks> {
    front: Items,
    middle: Chunks,
    back: Items,
}

pub(super) type Borrowed<'a, T> = Flat<slice::Iter<'a, T>, slice::Iter<'a, Vec<T>>>;
pub(super) type BorrowedMut<'a, T> = Flat<slice::IterMut<'a, T>, slice::IterMut<'a, Vec<T>>>;
pub(super) type Owned<T> = Flat<vec::IntoIter<T>, vec::IntoIter<Vec<T>>>;

impl<Items, Chunks> Flat<Items, Chunks>
where
    Items: DoubleEndedIterator,
    Chunks: DoubleEndedIterator<Item: IntoIterator<IntoIter = Items>>,
{
    #[inline]
    pub(super) fn new(front: Items, middle: Chunks, back: Items) -> Self {
        Flat { front, middle, back }
    }

    #[inline]
    pub(super) fn next(&mut self) -> Option<Items::Item> {
        loop {
            if let Some(item) = self.front.next() {
                return Some(item);
            }
            match self.middle.next() {
                Some(chunk) => self.front = chunk.into_iter(),
                None => return self.back.next(),
            }
        }
    }

    #[inline]
    fn next_back(&mut self) -> Option<Items::Item> {
        loop {
            if let Some(item) = self.back.next_back() {
                return Some(item);
            }
            match self.middle.next_back() {
                Some(chunk) => self.back = chunk.into_iter(),
                None => return self.front.next_back(),
            }
        }
    }
}

/// A [`Flat`] over a whole map, which knows how many items are left.
#[derive(Clone)]
pub(super) struct Counted<F> {
    pub(super) flat: F,
    pub(super) left: usize,
}

impl<Items, Chunks> Counted<Flat<Items, Chunks>>
where
    Items: DoubleEndedIterator,
    Chunks: DoubleEndedIterator<Item: IntoIterator<IntoIter = Items>>,
{
    #[inline]
    fn next(&mut self) -> Option<Items::Item> {
        self.left = self.left.checked_sub(1)?;
        self.flat.next()
    }

    #[inline]
    fn next_back(&mut self) -> Option<Items::Item> {
        self.left = self.left.checked_sub(1)?;
        self.flat.next_back()
    }
}

/// Defines an iterator that yields a part of each entry.
macro_rules! iterator {
    (
        $(#[$doc:meta])*
        $name:ident<$($life:lifetime,)? K, V>($entries:ty) -> $item:ty, |$entry:pat_param| $part:expr
        $(, exact: $left:ident)?
    ) => {
        $(#[$doc])*
        pub struct $name<$($life,)? K, V>(pub(super) $entries);

        impl<$($life,)? K, V> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            #[inline]
            fn next(&mut self) -> Option<$item> {
                let $entry = self.0.next()?;
                Some($part)
            }

            #[inline]
            fn last(mut self) -> Option<$item> {
                self.next_back()
            }

            $(
                #[inline]
                fn size_hint(&self) -> (usize, Option<usize>) {
                    (self.0.$left, Some(self.0.$left))
                }
            )?
        }

        impl<$($life,)? K, V> DoubleEndedIterator for $name<$($life,)? K, V> {
            #[inline]
            fn next_back(&mut self) -> Option<$item> {
                let $entry = self.0.next_back()?;
                Some($part)
            }
        }

        impl<$($life,)? K, V> fmt::Debug for $name<$($life,)? K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

iterator! {
    /// The entries of a map.
    Iter<'a, K, V>(Counted<Borrowed<'a, (K, V)>>) -> (&'a K, &'a V), |(key, value)| (key, value), exact: left
}
iterator! {
    /// The keys of a map, or the members of a set.
    Keys<'a, K, V>(Counted<Borrowed<'a, (K, V)>>) -> &'a K, |(key, _)| key, exact: left
}
iterator! {
    /// The values of a map.
    Values<'a, K, V>(Counted<Borrowed<'a, (K, V)>>) -> &'a V, |(_, value)| value, exact: left
}
iterator! {
    /// The entries of a map, with mutable values.
    IterMut<'a, K, V>(Counted<BorrowedMut<'a, (K, V)>>) -> (&'a K, &'a mut V), |(key, value)| (&*key, value), exact: left
}
iterator! {
    /// The mutable values of a map.
    ValuesMut<'a, K, V>(Counted<BorrowedMut<'a, (K, V)>>) -> &'a mut V, |(_, value)| value, exact: left
}
iterator! {
    /// The entries of a consumed map.
    IntoIter<K, V>(Counted<Owned<(K, V)>>) -> (K, V), |entry| entry, exact: left
}
iterator! {
    /// The keys of a consumed map, or the members of a consumed set.
    IntoKeys<K, V>(Counted<Owned<(K, V)>>) -> K, |(key, _)| key, exact: left
}
iterator! {
    /// The values of a consumed map.
    IntoValues<K, V>(Counted<Owned<(K, V)>>) -> V, |(_, value)| value, exact: left
}
iterator! {
    /// The entries in a range of keys.
    Range<'a, K, V>(Borrowed<'a, (K, V)>) -> (&'a K, &'a V), |(key, value)| (key, value)
}
iterator! {
    /// The members of a set in a range.
    KeysInRange<'a, K, V>(Borrowed<'a, (K, V)>) -> &'a K, |(key, _)| key
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}
impl<K, V> ExactSizeIterator for Keys<'_, K, V> {}
impl<K, V> ExactSizeIterator for Values<'_, K, V> {}
impl<K, V> ExactSizeIterator for IterMut<'_, K, V> {}
impl<K, V> ExactSizeIterator for ValuesMut<'_, K, V> {}
impl<K, V> ExactSizeIterator for IntoIter<K, V> {}
impl<K, V> ExactSizeIterator for IntoKeys<K, V> {}
impl<K, V> ExactSizeIterator for IntoValues<K, V> {}

/// Implements `Clone` for iterators that only borrow. Deriving it would require cloneable keys and values.
macro_rules! clone {
    ($($name:ident),*) => {
        $(
            impl<K, V> Clone for $name<'_, K, V> {
                fn clone(&self) -> Self {
                    $name(self.0.clone())
                }
            }
        )*
    };
}

clone!(Iter, Keys, Values, Range, KeysInRange);
