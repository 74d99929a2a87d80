//! [`RankedSet`], a sorted set that also finds keys by index.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

/// A node with more entries than this is split. The `small-blocks` feature lowers the limit, so that tests
/// with few keys still build a tree of several levels.
const MAX_ENTRIES: usize = if cfg!(all(debug_assertions, feature = "small-blocks")) { 4 } else { 32 };

/// A B-tree in which each node knows the number of its keys. Inserting, removing, finding the index of a key
/// and finding the key at an index take `O(log n)` time.
///
/// Empty nodes are dropped, but short ones are not merged, so `n` is the largest size that the set has had.
#[derive(Clone)]
pub(crate) enum RankedSet<K> {
    Leaf(Vec<K>),
    Branch(Box<Branch<K>>),
}

#[derive(Clone)]
pub(crate) struct Branch<K> {
    /// At least one, and none of them is empty.
    children: Vec<RankedSet<K>>,
    /// For each child but the first, a key that is greater than all before the child and at most its first.
    bounds: Vec<K>,
    len: usize,
}

impl<K> Default for RankedSet<K> {
    fn default() -> Self {
        RankedSet::Leaf(Vec::new())
    }
}

impl<K> RankedSet<K> {
    pub(crate) fn len(&self) -> usize {
        match self {
            RankedSet::Leaf(keys) => keys.len(),
            RankedSet::Branch(branch) => branch.len,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, index: usize) -> Option<&K> {
        let (keys, at) = self.leaf(index);
        keys.get(at)
    }

    /// Iterates over the keys in order. `nth` and `nth_back` take `O(log n)` time.
    pub(crate) fn iter(&self) -> Iter<'_, K> {
        Iter { set: self, indices: 0..self.len(), front: &[], back: &[] }
    }

    /// The leaf that holds the key at an index, and the key's index in it.
    fn leaf(&self, mut index: usize) -> (&[K], usize) {
        match self {
            RankedSet::Leaf(keys) => (keys, index),
            RankedSet::Branch(branch) => {
                for child in &branch.children {
                    if index < child.len() {
                        return child.leaf(index);
                    }
                    index -= child.len();
                }
                (&[], 0)
            }
        }
    }

    fn branch(children: Vec<Self>, bounds: Vec<K>) -> Self {
        let len = children.iter().map(Self::len).sum();
        RankedSet::Branch(Box::new(Branch { children, bounds, len }))
    }
}

impl<K: Ord + Clone> RankedSet<K> {
    /// Builds a set from sorted, unique keys, in `O(n)` time.
    pub(crate) fn from_sorted(mut keys: impl ExactSizeIterator<Item = K>) -> Self {
        let len = keys.len();
        Self::build(&mut keys, len)
    }

    fn build(keys: &mut dyn Iterator<Item = K>, len: usize) -> Self {
        if len <= MAX_ENTRIES {
            let mut leaf = Vec::with_capacity(len);
            leaf.extend(keys.take(len));
            return RankedSet::Leaf(leaf);
        }
        let child_len = MAX_ENTRIES.pow((len - 1).ilog(MAX_ENTRIES));
        let child = |start: usize| Self::build(keys, child_len.min(len - start));
        let children: Vec<Self> = (0..len).step_by(child_len).map(child).collect();
        let bounds = children.iter().skip(1).filter_map(|child| child.get(0).cloned()).collect();
        Self::branch(children, bounds)
    }

    /// The number of keys that are less than `key`.
    pub(crate) fn rank(&self, key: &K) -> usize {
        match self {
            RankedSet::Leaf(keys) => keys.partition_point(|other| other < key),
            RankedSet::Branch(branch) => {
                let at = branch.child_for(key);
                branch.children[..at].iter().map(Self::len).sum::<usize>() + branch.children[at].rank(key)
            }
        }
    }

    /// Inserts a key, unless it is present.
    pub(crate) fn insert(&mut self, key: K) {
        if let Some((bound, rest)) = self.insert_or_split(key, true) {
            *self = Self::branch(alloc::vec![core::mem::take(self), rest], alloc::vec![bound]);
        }
    }

    /// Inserts a key. If this node overflows, returns its upper part with a bound for it. `is_last` says
    /// whether the node is at the end of the set, where appending should leave full leaves behind.
    fn insert_or_split(&mut self, key: K, is_last: bool) -> Option<(K, Self)> {
        match self {
            RankedSet::Leaf(keys) => {
                let at = keys.binary_search(&key).err()?;
                if keys.len() < MAX_ENTRIES {
                    // Many sets never have a second key, and no leaf needs more than the maximum.
                    if keys.len() == keys.capacity() {
                        keys.reserve_exact(keys.len().clamp(1, MAX_ENTRIES - keys.len()));
                    }
                    keys.insert(at, key);
                    return None;
                }
                let middle = if is_last && at == MAX_ENTRIES { at } else { MAX_ENTRIES / 2 };
                let mut rest = keys.split_off(middle);
                match at.checked_sub(middle) {
                    Some(at) => rest.insert(at, key),
                    None => keys.insert(at, key),
                }
                Some((rest[0].clone(), RankedSet::Leaf(rest)))
            }
            RankedSet::Branch(branch) => {
                let at = branch.child_for(&key);
                let (before, is_last) = (branch.children[at].len(), is_last && at == branch.bounds.len());
                let Some((bound, rest)) = branch.children[at].insert_or_split(key, is_last) else {
                    branch.len += branch.children[at].len() - before;
                    return None;
                };
                branch.len += 1;
                branch.bounds.insert(at, bound);
                branch.children.insert(at + 1, rest);
                if branch.children.len() <= MAX_ENTRIES {
                    return None;
                }
                let middle = MAX_ENTRIES / 2;
                let rest = Self::branch(branch.children.split_off(middle), branch.bounds.split_off(middle));
                branch.len -= rest.len();
                Some((branch.bounds.pop()?, rest))
            }
        }
    }

    /// Removes a key, and returns whether it was present.
    pub(crate) fn remove(&mut self, key: &K) -> bool {
        let was_present = match self {
            RankedSet::Leaf(keys) => keys.binary_search(key).map(|at| keys.remove(at)).is_ok(),
            RankedSet::Branch(branch) => {
                let at = branch.child_for(key);
                let was_present = branch.children[at].remove(key);
                branch.len -= usize::from(was_present);
                if branch.children[at].is_empty() && branch.len > 0 {
                    branch.children.remove(at);
                    branch.bounds.remove(at.saturating_sub(1));
                }
                was_present
            }
        };
        if self.is_empty() {
            *self = Self::default();
        }
        was_present
    }
}

impl<K: Ord> Branch<K> {
    /// The index of the child in which a key is or belongs.
    fn child_for(&self, key: &K) -> usize {
        self.bounds.partition_point(|bound| bound <= key)
    }
}

impl<K: PartialEq> PartialEq for RankedSet<K> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: fmt::Debug> fmt::Debug for RankedSet<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// The keys of a [`RankedSet`], in order.
pub(crate) struct Iter<'a, K> {
    set: &'a RankedSet<K>,
    /// The indices of the remaining keys.
    indices: Range<usize>,
    /// The rest of the leaf at each end, if it has been looked up.
    front: &'a [K],
    back: &'a [K],
}

impl<'a, K> Iterator for Iter<'a, K> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        self.nth(0)
    }

    fn nth(&mut self, n: usize) -> Option<&'a K> {
        let index = self.indices.nth(n)?;
        let (keys, at) = if n < self.front.len() { (self.front, n) } else { self.set.leaf(index) };
        self.front = &keys[at + 1..];
        keys.get(at)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.indices.size_hint()
    }
}

impl<'a, K> DoubleEndedIterator for Iter<'a, K> {
    fn next_back(&mut self) -> Option<&'a K> {
        self.nth_back(0)
    }

    fn nth_back(&mut self, n: usize) -> Option<&'a K> {
        let index = self.indices.nth_back(n)?;
        let len = self.back.len();
        let (keys, at) = if n < len { (self.back, len - n - 1) } else { self.set.leaf(index) };
        self.back = &keys[..at];
        keys.get(at)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn it_behaves_like_a_sorted_vector(
            len in 0..80_u8,
            edits in prop::collection::vec((any::<bool>(), 0..100_u8), 0..300),
        ) {
            let mut model: Vec<u8> = (0..len).collect();
            let mut set = RankedSet::from_sorted(0..len);
            for (inserts, key) in edits {
                let found = model.binary_search(&key);
                let (Ok(rank) | Err(rank)) = found;
                prop_assert_eq!(set.rank(&key), rank);
                if inserts {
                    set.insert(key);
                    model.splice(rank..rank + usize::from(found.is_ok()), [key]);
                } else {
                    prop_assert_eq!(set.remove(&key), found.is_ok());
                    model.retain(|other| *other != key);
                }
                let n = usize::from(key % 7);
                prop_assert_eq!((set.len(), set.get(rank)), (model.len(), model.get(rank)));
                prop_assert!(set.iter().step_by(n + 1).eq(model.iter().step_by(n + 1)));
                prop_assert!(set.iter().rev().step_by(n + 1).eq(model.iter().rev().step_by(n + 1)));
            }
        }
    }

    #[test]
    fn the_height_is_logarithmic() {
        fn height(set: &RankedSet<i32>) -> u32 {
            match set {
                RankedSet::Leaf(_) => 1,
                RankedSet::Branch(branch) => 1 + branch.children.iter().map(height).max().unwrap_or(0),
            }
        }
        for sign in [1, -1] {
            let mut set = RankedSet::default();
            for n in 0..4_096 {
                set.insert(sign * n);
            }
            assert!(height(&set) <= 12, "{}", height(&set));
        }
    }
}
