//! [`LeanSort`]: sorting with less code in WebAssembly.
//!
//! The standard library compiles about 8 KB of code for each type and comparison that is sorted, and a browser has to
//! download all of it. In WebAssembly, these methods therefore share one sort of indices. On other targets they are the
//! standard sorts of the same names.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// Defines three methods, which sort by the order of the elements, by a comparison and by a key.
macro_rules! sorts {
    ($plain:ident = $std_plain:ident, $by:ident = $std_by:ident, $by_key:ident = $std_by_key:ident) => {
        #[inline]
        fn $plain(&mut self)
        where
            T: Ord,
        {
            if IS_WASM { sort_shared(self.as_mut(), T::cmp) } else { self.as_mut().$std_plain() }
        }

        #[inline]
        fn $by(&mut self, compare: impl FnMut(&T, &T) -> Ordering) {
            if IS_WASM { sort_shared(self.as_mut(), compare) } else { self.as_mut().$std_by(compare) }
        }

        #[inline]
        fn $by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
            if IS_WASM {
                sort_shared(self.as_mut(), |a, b| key(a).cmp(&key(b)));
            } else {
                self.as_mut().$std_by_key(key);
            }
        }
    };
}

const IS_WASM: bool = cfg!(target_family = "wasm");

pub trait LeanSort<T>: AsMut<[T]> {
    sorts!(lean_sort = sort, lean_sort_by = sort_by, lean_sort_by_key = sort_by_key);
    sorts!(
        lean_sort_unstable = sort_unstable,
        lean_sort_unstable_by = sort_unstable_by,
        lean_sort_unstable_by_key = sort_unstable_by_key
    );
}

impl<T> LeanSort<T> for [T] {}

/// A stable sort, of which only the comparison and the swap are compiled for each type.
fn sort_shared<T>(items: &mut [T], mut compare: impl FnMut(&T, &T) -> Ordering) {
    let order = sorted_indices(items.len(), &mut |a, b| compare(&items[a], &items[b]));
    permute(order, &mut |a, b| items.swap(a, b));
}

/// The indices of the elements in sorted order, or no indices if the elements are sorted already.
#[inline(never)]
fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|index| compare(index, index - 1).is_ge()) {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Moves the element at `order[i]` to `i`, one cycle of the permutation at a time.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut place = start;
        loop {
            let source = core::mem::replace(&mut order[place], place);
            if source == start {
                break;
            }
            swap(place, source);
            place = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_shared_sort_equals_the_stable_sort(mut items: Vec<(u8, u32)>) {
            let mut expected = items.clone();
            expected.sort_by_key(|(key, _)| key % 8);
            sort_shared(&mut items, |a, b| (a.0 % 8).cmp(&(b.0 % 8)));
            prop_assert_eq!(&items, &expected);
            sort_shared(&mut items, |a, b| (a.0 % 8).cmp(&(b.0 % 8)));
            prop_assert_eq!(items, expected);
        }
    }
}
