//! Compares the sorted map and set with the standard B-trees, which are their models.

use alloc::collections::{BTreeMap, BTreeSet, btree_map};
use alloc::format;
use alloc::vec::Vec;
use core::ops::Bound;

use proptest::prelude::*;

use super::{Entry, SortedMap, SortedSet};

const KEYS: u16 = 600;

type Map = SortedMap<u16, u16>;
type Model = BTreeMap<u16, u16>;

#[derive(Clone, Debug)]
enum Step {
    Insert(Vec<u16>),
    Remove(Vec<u16>),
    /// Through the entry of each key, inserts it if it is absent and removes it otherwise.
    Toggle(Vec<u16>),
    Change(Vec<u16>),
    ExtendSorted(Vec<u16>),
    Append(Vec<u16>),
    PopFirst(u16),
    PopLast(u16),
    Retain {
        modulus: u16,
    },
    SplitOff {
        key: u16,
        keep_tail: bool,
    },
    Rebuild,
}

/// Keys in ascending, descending or random order. Each order splits and empties chunks in its own way.
fn keys() -> impl Strategy<Value = Vec<u16>> {
    let run = (0..KEYS, 0..200u16).prop_map(|(first, count)| first..KEYS.min(first + count));
    prop_oneof![
        run.clone().prop_map(|run| run.collect()),
        run.prop_map(|run| run.rev().collect()),
        prop::collection::vec(0..KEYS, 0..200),
        prop::collection::vec(0..KEYS, 0..3),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => keys().prop_map(Step::Insert),
        2 => keys().prop_map(Step::Remove),
        1 => keys().prop_map(Step::Toggle),
        1 => keys().prop_map(Step::Change),
        1 => keys().prop_map(Step::ExtendSorted),
        1 => keys().prop_map(Step::Append),
        1 => (0..100u16).prop_map(Step::PopFirst),
        1 => (0..100u16).prop_map(Step::PopLast),
        1 => (1..20u16).prop_map(|modulus| Step::Retain { modulus }),
        1 => (0..KEYS, any::<bool>()).prop_map(|(key, keep_tail)| Step::SplitOff { key, keep_tail }),
        1 => Just(Step::Rebuild),
    ]
}

fn bound() -> impl Strategy<Value = Bound<u16>> {
    prop_oneof![
        (0..KEYS).prop_map(Bound::Included),
        (0..KEYS).prop_map(Bound::Excluded),
        Just(Bound::Unbounded)
    ]
}

/// Takes a step in both maps, with `value` for whatever it inserts.
fn take(step: Step, value: u16, map: &mut Map, model: &mut Model) {
    match step {
        Step::Insert(keys) => {
            for key in keys {
                assert_eq!(map.insert(key, value), model.insert(key, value));
            }
        }
        Step::Remove(keys) => {
            for key in keys {
                assert_eq!(map.remove(&key), model.remove(&key));
            }
        }
        Step::Toggle(keys) => {
            for key in keys {
                match (map.entry(key), model.entry(key)) {
                    (Entry::Vacant(ours), btree_map::Entry::Vacant(theirs)) => {
                        assert_eq!(ours.insert(value), theirs.insert(value));
                    }
                    (Entry::Occupied(ours), btree_map::Entry::Occupied(theirs)) => {
                        assert_eq!(ours.remove_entry(), theirs.remove_entry());
                    }
                    _ => panic!("only one of the maps has {key}"),
                }
            }
        }
        Step::Change(keys) => {
            for key in keys {
                map.change(&key, |count| *count += 1, |count| count % 3 > 0);
                *model.entry(key).or_default() += 1;
                if model[&key].is_multiple_of(3) {
                    model.remove(&key);
                }
            }
        }
        Step::ExtendSorted(keys) => {
            let absent = keys.into_iter().filter(|key| !model.contains_key(key));
            let batch: Model = absent.map(|key| (key, value)).collect();
            map.extend_sorted(batch.clone());
            model.extend(batch);
        }
        Step::Append(keys) => {
            let entries = keys.into_iter().map(|key| (key, value));
            let mut other: Map = entries.clone().collect();
            map.append(&mut other);
            model.append(&mut entries.collect());
            assert!(other.is_empty());
        }
        Step::PopFirst(count) => {
            for _ in 0..count {
                assert_eq!(map.pop_first(), model.pop_first());
            }
        }
        Step::PopLast(count) => {
            for _ in 0..count {
                assert_eq!(map.pop_last(), model.pop_last());
            }
        }
        Step::Retain { modulus } => {
            let mut seen = Vec::new();
            map.retain(|key, _| {
                seen.push(*key);
                key / 10 % modulus == 1
            });
            assert!(seen.iter().eq(model.keys()));
            model.retain(|key, _| key / 10 % modulus == 1);
        }
        Step::SplitOff { key, keep_tail } => {
            let tail = map.split_off(&key);
            let model_tail = model.split_off(&key);
            assert_same(&tail, &model_tail);
            if keep_tail {
                *map = tail;
                *model = model_tail;
            }
        }
        Step::Rebuild => {
            let rebuilt = Map::from_sorted(map.clone().into_entries());
            assert_eq!(rebuilt, *map);
            *map = rebuilt;
        }
    }
}

fn assert_same(map: &Map, model: &Model) {
    map.audit();
    assert_eq!(map.len(), model.len());
    assert_eq!(map.first_key_value(), model.first_key_value());
    assert_eq!(map.last_key_value(), model.last_key_value());
    assert!(map.iter().eq(model));
}

/// Takes from both ends in turn, until they meet.
fn assert_same_from_both_ends<T: PartialEq + core::fmt::Debug>(
    mut ours: impl DoubleEndedIterator<Item = T>,
    mut theirs: impl DoubleEndedIterator<Item = T>,
) {
    while let Some(item) = theirs.next() {
        assert_eq!(ours.next(), Some(item));
        assert_eq!(ours.next_back(), theirs.next_back());
    }
    assert_eq!(ours.next(), None);
    assert_eq!(ours.next_back(), None);
}

fn after(steps: Vec<Step>) -> (Map, Model) {
    let mut map = Map::new();
    let mut model = Model::new();
    for (value, step) in (0..).zip(steps) {
        take(step, value, &mut map, &mut model);
        assert_same(&map, &model);
    }
    (map, model)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn a_map_finds_what_its_model_finds(
        steps in prop::collection::vec(step(), 0..20),
        asked in prop::collection::vec(0..KEYS, 20),
        ranges in prop::collection::vec((bound(), bound()), 10),
    ) {
        let (mut map, mut model) = after(steps);
        assert_eq!(map.last_mut(), model.iter_mut().next_back());
        for key in asked {
            assert_eq!(map.first_from_mut(&key), model.range_mut(key..).next());
            assert_eq!(map.get(&key), model.get(&key));
            assert_eq!(map.rank(&key), model.range(..key).count());
            let start = model.range(..=key).next_back().map_or(0, |(key, _)| *key);
            assert!(map.onward(&key).eq(model.range(start..)));
        }
        for range in ranges {
            // `BTreeMap::range` panics if the range ends before it starts.
            let expected = model.iter().filter(|(key, _)| core::ops::RangeBounds::contains(&range, key));
            assert_same_from_both_ends(map.range(range), expected);
        }
    }

    #[test]
    fn a_map_iterates_as_its_model_does(steps in prop::collection::vec(step(), 0..10)) {
        let (mut map, mut model) = after(steps);
        assert_eq!(map.iter().skip(3).len(), model.iter().skip(3).len());
        assert_eq!(map.keys().last(), model.keys().last());
        assert_eq!(format!("{map:?}"), format!("{model:?}"));
        assert_same_from_both_ends(map.keys(), model.keys());
        assert_same_from_both_ends(map.values(), model.values());
        assert_same_from_both_ends(map.iter_mut(), model.iter_mut());
        assert_same_from_both_ends(map.values_mut(), model.values_mut());
        assert_same_from_both_ends(map.clone().into_keys(), model.clone().into_keys());
        assert_same_from_both_ends(map.clone().into_values(), model.clone().into_values());
        assert_same_from_both_ends(map.into_iter(), model.into_iter());
    }

    #[test]
    fn sets_compare_as_their_models_do(a in keys(), b in keys()) {
        let (set, other) = (SortedSet::from_iter(a.clone()), SortedSet::from_iter(b.clone()));
        let (model, other_model) = (BTreeSet::from_iter(a), BTreeSet::from_iter(b));
        assert!(set.difference(&other).eq(model.difference(&other_model)));
        assert!(set.intersection(&other).eq(model.intersection(&other_model)));
        assert_eq!(set.is_subset(&other), model.is_subset(&other_model));
        assert_eq!(set.is_disjoint(&other), model.is_disjoint(&other_model));
        assert_eq!(set.cmp(&other), model.cmp(&other_model));
        assert_eq!(format!("{set:?}"), format!("{model:?}"));
    }
}

/// Stored records and HTTP responses contain both kinds of collection.
#[cfg(feature = "serde")]
#[test]
fn serde_sees_the_same_as_for_the_models() {
    let model = BTreeMap::from([("b", BTreeSet::from([2, 1])), ("a", BTreeSet::new())]);
    let json = serde_json::to_string(&model).unwrap();
    let map: SortedMap<&str, SortedSet<u8>> = serde_json::from_str(&json).unwrap();
    assert_eq!(serde_json::to_string(&map).unwrap(), json);
}

#[test]
fn a_map_is_no_larger_than_a_vector() {
    assert_eq!(size_of::<Map>(), size_of::<Vec<u16>>());
}
