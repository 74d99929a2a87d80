//! Helpers for walking and merging sorted data.

/// Whether a batch is small enough to insert entry by entry. Larger batches are merged in one pass.
pub(crate) fn is_small_batch(batch: usize, len: usize) -> bool {
    batch <= len / 8
}

/// A cursor for galloping search in a sorted slice. A lookup costs the logarithm of its distance from the
/// previous one, so it is efficient for both dense and sparse sequences of ascending keys.
#[derive(Debug)]
pub(crate) struct GallopCursor<'a, K, V> {
    list: &'a [(K, V)],
    at: usize,
}

impl<'a, K: Ord, V> GallopCursor<'a, K, V> {
    pub(crate) fn new(list: &'a [(K, V)]) -> Self {
        GallopCursor { list, at: 0 }
    }

    /// Returns the index of a key, or where it would be inserted.
    pub(crate) fn find(&mut self, key: &K) -> Result<usize, usize> {
        if self.list[..self.at].last().is_some_and(|last| last.0.cmp(key).is_ge()) {
            self.at = 0; // back
        }
        let mut step = 1;
        while self.list.get(self.at + step - 1).is_some_and(|entry| entry.0.cmp(key).is_lt()) {
            self.at += step;
            step *= 2;
        }
        let end = self.list.len().min(self.at + step - 1);
        self.at += self.list[self.at..end].partition_point(|entry| entry.0.cmp(key).is_lt());
        match self.list.get(self.at) {
            Some(entry) if entry.0 == *key => Ok(self.at),
            _ => Err(self.at),
        }
    }

    /// Returns the value under a key.
    pub(crate) fn get(&mut self, key: &K) -> Option<&'a V> {
        let list = self.list;
        self.find(key).ok().map(|i| &list[i].1)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_batch_is_small_up_to_an_eighth() {
        for (batch, len) in [(0, 0), (0, 7), (1, 8), (2, 23)] {
            assert!(is_small_batch(batch, len), "{batch} of {len}");
        }
        for (batch, len) in [(1, 0), (1, 7), (2, 15), (9, 8)] {
            assert!(!is_small_batch(batch, len), "{batch} of {len}");
        }
    }

    proptest! {
        #[test]
        fn the_cursor_finds_what_a_binary_search_finds(
            keys in prop::collection::btree_set(0u8..60, 0..60),
            asked in prop::collection::vec(0u8..60, 0..20),
        ) {
            let list: Vec<(u8, ())> = keys.into_iter().map(|key| (key, ())).collect();
            let mut cursor = GallopCursor::new(&list);
            for key in asked {
                prop_assert_eq!(cursor.find(&key), list.binary_search_by_key(&key, |entry| entry.0));
            }
        }
    }
}
