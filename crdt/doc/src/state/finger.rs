//! [`Finger`]: a binary search that starts where the previous one ended.
//!
//! An edit looks up its path several times, and a read visits keys in their order. Both then take two or three
//! comparisons for each search.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The result of the previous search. It is only a guess, so it needs no update when the collection changes.
#[derive(Debug, Default)]
pub(super) struct Finger(AtomicUsize);

impl Clone for Finger {
    fn clone(&self) -> Self {
        Finger::default()
    }
}

impl Finger {
    /// Like [`slice::partition_point`].
    #[inline]
    pub(super) fn partition_point<T>(&self, items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
        let guess = self.0.load(Ordering::Relaxed).min(items.len());
        let (mut low, mut high) = (0, items.len());
        let mut probes = guess.saturating_sub(1)..guess + 2;
        while low < high {
            let at = probes.next().filter(|at| (low..high).contains(at)).unwrap_or(low.midpoint(high));
            if is_before(&items[at]) {
                low = at + 1;
            } else {
                high = at;
            }
        }
        // Looking up a key that has generations also searches for its plain name, which sorts before all of those.
        if low > 0 {
            self.0.store(low, Ordering::Relaxed);
        }
        low
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn any_guess_gives_the_right_result() {
        for len in 0..12 {
            let items: Vec<usize> = (0..len).collect();
            for (guess, wanted) in (0..len + 3).flat_map(|guess| (0..=len).map(move |at| (guess, at))) {
                assert_eq!(Finger(guess.into()).partition_point(&items, |item| *item < wanted), wanted);
            }
        }
    }

    #[test]
    fn the_same_and_the_next_position_take_three_comparisons() {
        let (items, finger): (Vec<usize>, _) = ((0..1000).collect(), Finger::default());
        for wanted in (0..=1000).flat_map(|at| [at, at]) {
            let comparisons = Cell::new(0);
            finger.partition_point(&items, |item| {
                comparisons.set(comparisons.get() + 1);
                *item < wanted
            });
            assert!(comparisons.get() <= 3, "{} comparisons for {wanted}", comparisons.get());
        }
    }
}
