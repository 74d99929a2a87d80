//! [`DotMap`]: a nested store for each key.

#[cfg(feature = "testkit")]
mod audit;

use alloc::borrow::Borrow;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt::Debug;

use super::index::{FEW, ImplicitKey, Index, is_implicit};
use super::{Changes, Cx, DotSorter, DotStore, Unread};
use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crate::id::{Dot, Span};
use crate::util::sort::LeanSort;
use crate::util::sorted::{self, SortedMap, SortedSet};
use smallvec::SmallVec;

/// A nested store for each key, and an index from live dot to key.
///
/// The index makes a join cost what changed, and [`part`](DotStore::part) what it returns:
/// `O(changes · log n)`.
///
/// ```
/// use crdt::dots::{Cx, DotMap, DotSet};
/// use crdt::{Hlc, ReplicaId};
/// let mut cx = Cx::new(ReplicaId::from_u128(1), 0, Hlc::ZERO);
/// let mut map: DotMap<&str, DotSet> = DotMap::default();
/// map.update("k", &mut cx, |dots, cx| dots.set((), cx));
/// assert!(map.get("k").is_some() && map.len() == 1);
/// assert_eq!(map.keys_within(cx.span().into_iter()).into_iter().collect::<Vec<_>>(), ["k"]);
/// ```
#[derive(Clone)]
pub struct DotMap<K, S> {
    entries: SortedMap<K, S>,
    index: Index<K>,
    /// Derives keys from dots, for the dots that the index omits.
    implicit_key: Option<ImplicitKey<K>>,
    /// The unknown fields under each key, and under `None` the entries whose key is unknown. The index omits them.
    unread: Unread<Option<K>>,
}

impl<K, S> Default for DotMap<K, S> {
    fn default() -> Self {
        DotMap {
            entries: SortedMap::default(),
            index: Index::default(),
            implicit_key: None,
            unread: Unread::NONE,
        }
    }
}

impl<K, S> DotMap<K, S> {
    /// Creates an empty map whose index omits the dots that are stored under their implicit key.
    pub(crate) fn with_implicit_keys(implicit_key: ImplicitKey<K>) -> Self {
        DotMap { implicit_key: Some(implicit_key), ..Self::default() }
    }
}

impl<K: Ord, S: PartialEq> PartialEq for DotMap<K, S> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries && self.unread == other.unread
    }
}

impl<K: Ord, S: Eq> Eq for DotMap<K, S> {}

impl<K: Ord + Debug, S: Debug> Debug for DotMap<K, S> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        self.entries.fmt(f)
    }
}

impl<K: Ord + Clone, S: DotStore> DotMap<K, S> {
    /// The store under a key, if anything is visible there.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&S>
    where
        K: Borrow<Q>,
    {
        self.entries.get(key)
    }

    /// The store under a key, to change what is none of its dots.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut S> {
        self.entries.get_mut(key)
    }

    /// Calls `f` on every store. `f` must not add or remove dots.
    pub(crate) fn each_mut(&mut self, mut f: impl FnMut(&K, &mut S)) {
        self.entries.retain(|key, store| {
            f(key, store);
            true
        });
    }

    /// The visible entries, by key.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &S)> + ExactSizeIterator {
        self.entries.iter()
    }

    /// Like [`iter`](Self::iter), with a type that can be named.
    pub(crate) fn entries(&self) -> sorted::Iter<'_, K, S> {
        self.entries.iter()
    }

    /// The number of visible keys that are less than `key`.
    #[doc(hidden)]
    pub fn rank(&self, key: &K) -> usize {
        self.entries.rank(key)
    }

    /// How many keys are visible.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no key is visible.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The keys under which a dot in one of the spans is live.
    pub fn keys_within(&self, spans: impl Iterator<Item = Span>) -> BTreeSet<K> {
        self.sorted_keys_within(spans).into_iter().collect()
    }

    pub(crate) fn sorted_keys_within(&self, spans: impl Iterator<Item = Span>) -> SortedSet<K> {
        let events: DotRanges = spans.collect();
        let live = |dot| events.contains(dot);
        self.find(events.iter_ranges(), live).into_iter().cloned().collect()
    }

    /// The keys under which a dot of some events is live, sorted. The events are given in both ways.
    #[doc(hidden)]
    pub fn find(&self, spans: impl Iterator<Item = Span>, contains: impl Fn(Dot) -> bool) -> Vec<&K> {
        let mut keys: Vec<&K> = Vec::new();
        let any = |store: &S| {
            let mut any = false;
            store.for_each_dot(&mut |dot| any = any || contains(dot));
            any
        };
        let mut asked: SmallVec<Span, 2> = SmallVec::new();
        let spans = spans.inspect(|span| asked.extend(self.implicit_key.map(|_| *span)));
        if self.index.within(spans, |key| keys.push(key)) {
            if let Some(implicit_key) = self.implicit_key {
                for Span { replica, after, to } in asked.into_iter().filter(|span| span.after < span.to) {
                    let [first, end] = [after + 1, to + 1].map(|seq| implicit_key(Dot::new(replica, seq)));
                    let here = self.entries.range(first..=end.clone()).take_while(|(key, _)| **key < end);
                    keys.extend(here.filter(|(_, store)| any(store)).map(|(key, _)| key));
                }
            }
            keys.lean_sort_unstable();
            keys.dedup();
        } else {
            keys.extend(self.entries.iter().filter(|(_, store)| any(store)).map(|(key, _)| key));
        }
        keys
    }

    /// Runs a mutator on the store under a key, which is empty if nothing was visible there.
    pub fn update<R>(&mut self, key: K, cx: &mut Cx, mutate: impl FnOnce(&mut S, &mut Cx) -> R) -> R {
        let before = cx.changes.len();
        let result = self.entries.change(&key, |store| mutate(store, cx), |store| !store.is_bottom());
        self.reindex(key, &cx.changes, before);
        result
    }

    /// [`update`](Self::update) where something is visible; `None` where nothing is.
    pub(crate) fn update_visible<R>(
        &mut self,
        key: K,
        cx: &mut Cx,
        mutate: impl FnOnce(&mut S, &mut Cx) -> R,
    ) -> Option<R> {
        let before = cx.changes.len();
        let mutate = |store: &mut S| mutate(store, cx);
        let result = self.entries.change_present(&key, mutate, |store| !store.is_bottom())?;
        self.reindex(key, &cx.changes, before);
        Some(result)
    }

    /// Ends what could not be decoded under a key, and returns whether there was anything.
    pub(crate) fn end_unread(&mut self, key: &K, cx: &mut Cx) -> bool {
        self.unread.end_at(|place| place.as_ref() == Some(key), cx)
    }

    /// Brings the index up to the changes noted since there were `before`.
    fn reindex(&mut self, key: K, changes: &Changes, before: (usize, usize)) {
        let (added, removed) = changes.since(before);
        if self.implicit_key.is_some() && self.index.is_built() {
            let indexed = added.iter().filter(|dot| !is_implicit(self.implicit_key, &key, **dot));
            let indexed: SmallVec<Dot, 1> = indexed.copied().collect();
            return self.index.note(key, &indexed, removed);
        }
        self.index.note(key, added, removed);
        self.make_index();
    }

    /// The keys that another store has not, under which a dot that it has seen is live.
    pub(crate) fn ended(&mut self, other: &Self, theirs: &CausalContext) -> Vec<K> {
        self.make_index();
        // An edit that only adds has seen nothing that is here. The index cannot tell that of implicit keys.
        if self.implicit_key.is_none() && theirs.only_span().is_some_and(|span| self.index.ends_before(span))
        {
            return Vec::new();
        }
        let seen = self.find(theirs.iter_ranges(), |dot| theirs.contains(dot));
        seen.into_iter().filter(|key| other.get(*key).is_none()).cloned().collect()
    }

    /// The [join](DotStore::join), where [`ended`](Self::ended) is known.
    pub(crate) fn join_ended(
        &mut self,
        ended: Vec<K>,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        changes: &mut Changes,
    ) {
        self.unread.join(ours, &other.unread, theirs, changes);
        let (nothing, one) = (S::default(), ended.len() + other.len() == 1);
        let implicit_key = self.implicit_key.filter(|_| self.index.is_built());
        let mut added = Vec::new();
        for (key, there) in ended.iter().map(|key| (key, &nothing)).chain(other.iter()) {
            let before = changes.len();
            let join = |store: &mut S| store.join(ours, there, theirs, changes);
            self.entries.change(key, join, |store| !store.is_bottom());
            if one {
                return self.reindex(key.clone(), changes, before);
            }
            changes.removed[before.1..].iter().for_each(|dot| self.index.remove(*dot));
            let indexed =
                changes.added[before.0..].iter().filter(|dot| !is_implicit(implicit_key, key, **dot));
            added.extend(indexed.map(|dot| (*dot, key.clone())));
        }
        self.index.extend(added);
        self.make_index();
    }

    /// Lets `expire` end what it chooses under each key where something has become stable since.
    pub(crate) fn expire_each(
        &mut self,
        since: &VersionVector,
        stable: &VersionVector,
        cx: &mut Cx,
        mut expire: impl FnMut(&mut S, &mut Cx),
    ) {
        let is_news = |dot| stable.contains(dot) && !since.contains(dot);
        let keys: Vec<K> = self.find(stable.since(since), is_news).into_iter().cloned().collect();
        for key in keys {
            self.update_visible(key, cx, &mut expire);
        }
    }

    fn make_index(&mut self) {
        if self.index.is_due() {
            self.index = index(&self.entries, self.implicit_key).unwrap_or_default();
        }
    }
}

/// Builds the index of `entries`. Returns `None` if an indexed dot is under two keys.
fn index<K: Ord + Clone, S: DotStore>(
    entries: &SortedMap<K, S>,
    implicit_key: Option<ImplicitKey<K>>,
) -> Option<Index<K>> {
    let (mut dots, mut implicit) = (DotSorter::new(), 0);
    for (number, (key, store)) in (0..).zip(entries.iter()) {
        store.for_each_dot(&mut |dot| {
            if is_implicit(implicit_key, key, dot) { implicit += 1 } else { dots.push(dot, number) }
        });
    }
    let keys: Vec<&K> = if dots.len() + implicit <= FEW { Vec::new() } else { entries.keys().collect() };
    Index::of(dots, implicit, |number| keys[number as usize].clone())
}

impl<K: Ord + Clone + Debug, S: DotStore> DotStore for DotMap<K, S> {
    fn is_bottom(&self) -> bool {
        self.entries.is_empty() && self.unread.is_empty()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.entries.iter().for_each(|(_, store)| store.for_each_dot(f));
        self.unread.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let ended = self.ended(other, theirs);
        self.join_ended(ended, ours, other, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let keys = self.find(wanted.iter_ranges(), |dot| wanted.contains(dot));
        let part = |key: &K| Some((key.clone(), self.entries.get(key)?.part(wanted)));
        let parts = keys.into_iter().filter_map(part).filter(|(_, part)| !part.is_bottom());
        DotMap {
            entries: SortedMap::from_sorted(parts.collect()),
            index: Index::Unbuilt,
            implicit_key: self.implicit_key,
            unread: self.unread.part(wanted),
        }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let (mut any, before) = (self.unread.end(cx), cx.changes.removed.len());
        self.entries.retain(|_, store| {
            any |= cx.with_unknown_fields(|cx| store.end(cx));
            !store.is_bottom()
        });
        if self.entries.is_empty() {
            self.index = Index::default();
        } else {
            cx.changes.removed[before..].iter().for_each(|dot| self.index.remove(*dot));
        }
        any
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.expire_each(since, stable, cx, |store, cx| store.expire(since, stable, cx));
    }
}

impl<K: Ord + Clone, S: DotStore> FromIterator<(K, S)> for DotMap<K, S> {
    fn from_iter<I: IntoIterator<Item = (K, S)>>(entries: I) -> Self {
        let visible = entries.into_iter().filter(|(_, store)| !store.is_bottom());
        let entries = visible.collect();
        DotMap { index: index(&entries, None).unwrap_or_default(), entries, ..Self::default() }
    }
}

impl<K: Encode + Ord, S: Encode> Encode for DotMap<K, S> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.entries.len() as u64);
        for (key, store) in self.entries.iter() {
            w.frame(|w| {
                w.key(key);
                store.encode(w);
            });
        }
    }
}

impl<K: Decode + Ord + Clone, S: DotStore> DotMap<K, S> {
    /// Decodes a map with implicit keys, in which each key determines how its store is decoded.
    pub(crate) fn decode_with(
        implicit_key: Option<ImplicitKey<K>>,
        r: &mut Reader<'_>,
        mut decode: impl FnMut(&K, &mut Reader<'_>) -> Result<S, DecodeError>,
    ) -> Result<Self, DecodeError> {
        let n = r.count(1)?;
        let mut entries: Vec<(K, S)> = Vec::with_capacity(n.min(16));
        let (mut unread, mark) = (Unread::NONE, r.unread_mark());
        for _ in 0..n {
            let mut key = None;
            let store = r.skippable(|r| {
                let key: &K = key.insert(r.key()?);
                if entries.last().is_some_and(|(last, _)| last >= key) {
                    return Err(r.invalid("keys must be sorted"));
                }
                let store = decode(key, r)?;
                if store.is_bottom() { Err(r.invalid("map entry is empty")) } else { Ok(store) }
            })?;
            unread.add(r.take_unread(mark), &key);
            entries.extend(key.zip(store));
        }
        let entries = SortedMap::from_sorted(entries);
        if r.duplicate_check() == DuplicateCheck::Part {
            return Ok(DotMap { entries, index: Index::Unbuilt, implicit_key, unread });
        }
        if r.duplicate_check() == DuplicateCheck::Whole && entries.len() <= FEW {
            let mut dots = 0;
            entries.iter().for_each(|(_, store)| store.for_each_dot(&mut |_| dots += 1));
            if let Some(index) = Index::few(dots) {
                return Ok(DotMap { entries, index, implicit_key, unread });
            }
        }
        // Nobody else looks whether a dot stands twice: then all are in the index, too.
        let left_out = implicit_key.filter(|_| r.duplicate_check() == DuplicateCheck::Whole);
        let index = index(&entries, left_out).ok_or_else(|| r.invalid("a dot occurs under two keys"))?;
        Ok(DotMap { entries, index, implicit_key, unread })
    }
}

impl<K: Decode + Ord + Clone, S: Decode + DotStore> Decode for DotMap<K, S> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::decode_with(None, r, |_, r| S::decode(r))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dots::DotSet;
    use crate::hlc::Hlc;
    use crate::id::ReplicaId;
    use proptest::prelude::*;

    type Map = DotMap<u64, DotSet>;

    /// A map of so many keys with one dot each.
    fn of(keys: usize) -> Map {
        let mut map = Map::default();
        for key in 0..keys as u64 {
            let mut cx = Cx::new(ReplicaId::from_u128(1), key, Hlc::ZERO);
            map.update(key, &mut cx, |dots, cx| dots.set((), cx));
        }
        map
    }

    fn read(map: &Map, how: DuplicateCheck) -> Map {
        let mut w = Writer::new();
        map.encode(&mut w);
        let (body, table) = w.into_parts();
        Reader::new(&body, &table).with_duplicate_check(how, Map::decode).unwrap()
    }

    #[test]
    fn decoding_builds_an_index_only_for_a_large_map() {
        assert!(matches!(of(FEW).index, Index::Few(FEW)));
        let many = of(FEW + 1);
        assert!(matches!(many.index, Index::Many(_)));
        assert!(matches!(
            many.iter().map(|(key, dots)| (*key, dots.clone())).collect::<Map>().index,
            Index::Many(_)
        ));
        for (map, few) in [(of(FEW), true), (many, false)] {
            assert!(
                matches!(read(&map, DuplicateCheck::Part).index, Index::Unbuilt),
                "it is joined, not looked through"
            );
            for whole in [read(&map, DuplicateCheck::Each), read(&map, DuplicateCheck::Whole)] {
                assert_eq!((whole == map, matches!(whole.index, Index::Few(FEW))), (true, few));
                assert_ne!(matches!(whole.index, Index::Many(_)), few);
            }
        }
    }

    proptest! {
        /// Keys are named by the event that first wrote there, as elements of lists are, or not.
        #[test]
        fn dots_under_implicit_keys_are_found(
            steps in prop::collection::vec((any::<bool>(), any::<bool>(), 1u64..80), 1..150),
            spans in prop::collection::vec((0u64..150, 0u64..60), 1..6),
        ) {
            let replica = ReplicaId::from_u128(1);
            let implicit_key = |dot: Dot| dot.seq;
            let (mut map, mut plain, mut last) = (Map::with_implicit_keys(implicit_key), Map::default(), 0);
            for (is_new, ends, key) in steps {
                let key = if is_new { last + 1 } else { key };
                let mut cx = [(); 2].map(|()| Cx::new(replica, last, Hlc::ZERO));
                for (map, cx) in [&mut map, &mut plain].into_iter().zip(&mut cx) {
                    map.update(key, cx, |dots, cx| if ends && !is_new { dots.clear(cx) } else { dots.set((), cx) });
                }
                last += cx[0].used();
            }
            let mut copy = Map::with_implicit_keys(implicit_key);
            let seen = core::iter::once(Span { replica, after: 0, to: last }).collect();
            copy.join(&CausalContext::new(), &map, &seen, &mut Changes::default());
            prop_assert!(copy == plain && map == plain);
            for (after, len) in spans {
                let span = || core::iter::once(Span { replica, after, to: after + len });
                let wanted = span().collect();
                for map in [&map, &copy] {
                    prop_assert_eq!(map.keys_within(span()), plain.keys_within(span()));
                    prop_assert_eq!(map.part(&wanted), plain.part(&wanted));
                }
            }
        }
    }
}
