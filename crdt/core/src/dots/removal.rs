//! [`RemovalLog`]: which event ended which dots.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::clock::context::DotRanges;
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{Dot, Span};
use crate::util::sorted::SortedMap;

/// Which event ended which dots: what one who missed the event must still be told.
///
/// The entry of an event includes the entries of the events it ended, which then go, while that keeps it small:
/// writing one place again and again keeps one entry. Who has it counts the events of those as seen: there is nothing more
/// to tell of them. Entries may be dropped once every replica has the event, and what it ended.
///
/// ```
/// use crdt::dots::RemovalLog;
/// use crdt::{Dot, ReplicaId, Span};
/// let a = ReplicaId::from_u128(1);
/// let mut log = RemovalLog::default();
/// log.record(Dot::new(a, 2), [Span { replica: a, after: 0, to: 1 }].into_iter().collect());
/// let second = [Span { replica: a, after: 1, to: 2 }].into_iter().collect();
/// assert!(log.part(&second).removed().contains(Dot::new(a, 1)));
/// ```
#[derive(Clone, Default, Debug)]
pub struct RemovalLog {
    entries: SortedMap<Dot, Removal>,
    /// All dots that were ended.
    ended: DotRanges,
    /// All events whose entries are included in another: none of them has an entry. `None`: all that were ended.
    replaced: Option<Box<DotRanges>>,
}

/// What else it has follows from the entries.
impl PartialEq for RemovalLog {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for RemovalLog {}

/// What an event ended. Fixed by its author, so that every replica has the same.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Removal {
    /// The dots it ended, and those that the events it replaces had ended.
    removed: DotRanges,
    /// The events whose entries are included in this one, all of them among the removed; `None`: just those.
    replaces: Option<Box<DotRanges>>,
}

impl Removal {
    fn new(removed: DotRanges, replaces: DotRanges) -> Self {
        let replaces = (removed != replaces).then(|| Box::new(replaces));
        Removal { removed, replaces }
    }

    fn replaces(&self) -> &DotRanges {
        self.replaces.as_deref().unwrap_or(&self.removed)
    }

    /// The removal of these dots with what the events among them had removed, but for forgotten ones.
    fn including<'a>(
        removed: DotRanges,
        forgotten: &VersionVector,
        included: impl Iterator<Item = &'a Removal> + Clone,
    ) -> Self {
        let mut all = removed.clone();
        included.clone().for_each(|removal| all.extend(&removal.removed));
        let mut replaces = removed;
        let knows_all = replaces.iter_ranges().all(|span| span.after >= forgotten.get(span.replica));
        if knows_all && included.clone().all(|removal| removal.replaces.is_none()) {
            return Removal { removed: all, replaces: None };
        }
        if !knows_all {
            let known = |span: Span| {
                let after = span.after.max(forgotten.get(span.replica));
                (after < span.to).then_some(Span { after, ..span })
            };
            replaces = replaces.iter_ranges().filter_map(known).collect();
        }
        included.for_each(|removal| replaces.extend(removal.replaces()));
        Removal::new(all, replaces)
    }
}

impl RemovalLog {
    /// By how many runs an entry may grow to include others: where runs do not touch, an entry that includes
    /// all before it would grow with every edit, and every delta with it.
    const MAX_INCLUDED: usize = 8;

    /// Whether nothing was ended.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// How many entries there are.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Notes that a new event `by` ended these dots. Only its author may say so; others
    /// [`merge`](Self::merge) what the author noted. For a log of which nothing is [forgotten](Self::forget).
    pub fn record(&mut self, by: Dot, removed: DotRanges) {
        self.record_after(by, removed, &VersionVector::new());
    }

    /// As [`record`](Self::record), for a log that has forgotten the entries of the events of `forgotten`. The
    /// new entry does not stand for those: whoever still has them keeps them. Nor does it for the events it ended, where
    /// it would grow too large by that.
    pub fn record_after(&mut self, by: Dot, removed: DotRanges, forgotten: &VersionVector) {
        if removed.is_empty() {
            return;
        }
        let replaced = self.take_within(&removed);
        if replaced.is_empty() && forgotten.is_empty() {
            return self.insert(by, Removal { removed, replaces: None });
        }
        let whole =
            Removal::including(removed.clone(), forgotten, replaced.iter().map(|(_, removal)| removal));
        if whole.removed.run_count() <= removed.run_count() + Self::MAX_INCLUDED {
            return self.insert(by, whole);
        }
        for (event, removal) in replaced {
            self.entries.insert(event, removal);
        }
        self.insert(by, Removal::new(removed, DotRanges::new()));
    }

    /// Notes that a new event `by` ended dots that showed nothing. It ends itself besides, which says that it is no removal that
    /// an edit can meet: somebody else may write over such a dot at the same time, and neither loses anything.
    #[doc(hidden)]
    pub fn record_expired(&mut self, by: Dot, mut expired: DotRanges) {
        expired.insert(by);
        self.insert(by, Removal::new(expired, DotRanges::new()));
    }

    /// Those among the dots that another log says were ended which something else ended too, here or there; `known` are such
    /// dots here. Costs what the other log has.
    #[doc(hidden)]
    pub fn ended_twice(&self, known: &DotRanges, other: &RemovalLog) -> DotRanges {
        let (mut twice, mut before) = (DotRanges::new(), DotRanges::new());
        for (_, removal) in other.entries.iter().filter(|(by, _)| self.entries.get(*by).is_none()) {
            let mut met = removal.removed.meet(&before);
            let mut here = removal.removed.meet(&self.ended);
            if !here.is_empty() {
                // What it stands for is no other.
                let mut included = DotRanges::new();
                self.for_each_within(removal.replaces(), |_, other| included.extend(&other.removed));
                let other = |span: &Span| {
                    let run: DotRanges = core::iter::once(*span).collect();
                    !included.contains_span(*span) || run.intersects(known)
                };
                here = here.iter_ranges().filter(other).collect();
                met.extend(&here);
            }
            twice.extend(&met);
            before.extend(&removal.removed);
        }
        twice
    }

    /// Notes everything that another log holds.
    pub fn merge(&mut self, other: &RemovalLog) {
        const FEW: usize = 16;
        let is_larger = other.len() > FEW && other.len() > self.len();
        if is_larger && !other.entries.keys().any(|by| self.replaced().contains(*by)) {
            return self.merge_larger(other);
        }
        for (by, removal) in other.entries.iter() {
            if !self.replaced().contains(*by) {
                self.take_within(removal.replaces());
                self.insert(*by, removal.clone());
            }
        }
    }

    /// Like [`merge`](Self::merge), and faster for the log of a single edit.
    pub(crate) fn merge_next(&mut self, other: &RemovalLog) {
        let Some((by, removal)) = other.entries.last_key_value() else { return };
        if other.len() > 1 || !self.supersede(*by, removal) {
            self.merge(other);
        }
    }

    /// Writes an entry over the only one that it replaces, if that keeps the entries sorted, as it does when a replica
    /// writes one place again and again. Returns whether it did.
    fn supersede(&mut self, by: Dot, removal: &Removal) -> bool {
        let Some(replaces) = removal.replaces().only_span() else { return false };
        if replaces.replica != by.replica || replaces.to >= by.seq || self.replaced().contains(by) {
            return false;
        }
        let first = Dot::new(by.replica, replaces.after + 1);
        let Some(entry) = self.entries.only_within_mut(&first, &by) else { return false };
        if entry.0.seq > replaces.to {
            return false;
        }
        *entry = (by, removal.clone());
        self.note(removal);
        true
    }

    /// Merges a log of which no entry is replaced here, by adding this one to a copy of it.
    #[inline(never)]
    fn merge_larger(&mut self, other: &RemovalLog) {
        let RemovalLog { entries, ended, replaced } = core::mem::replace(self, other.clone());
        self.note(&Removal { removed: ended, replaces: replaced });
        for (by, removal) in entries {
            if !other.replaced().contains(by) {
                self.entries.entry(by).or_insert(removal);
            }
        }
    }

    /// All events whose entries are included in another: who is told of that counts them as seen.
    #[doc(hidden)]
    pub fn replaced(&self) -> &DotRanges {
        self.replaced.as_deref().unwrap_or(&self.ended)
    }

    /// Whether no entry is of an event that another replaces, which decoding refuses.
    pub(crate) fn is_loadable(&self) -> bool {
        !self.entries.keys().any(|by| self.replaced().contains(*by))
    }

    fn insert(&mut self, by: Dot, removal: Removal) {
        self.note(&removal);
        self.entries.insert(by, removal);
    }

    /// Notes what an entry ended and replaces.
    fn note(&mut self, removal: &Removal) {
        if removal.replaces.is_some() && self.replaced.is_none() {
            self.replaced = Some(Box::new(self.ended.clone()));
        }
        if let Some(replaced) = &mut self.replaced {
            replaced.extend(removal.replaces());
        }
        self.ended.extend(&removal.removed);
    }

    /// The entries of these events. Costs the events' runs and what is returned.
    fn for_each_within(&self, events: &DotRanges, mut f: impl FnMut(Dot, &Removal)) {
        for span in events.iter_ranges() {
            let last = Dot::new(span.replica, span.to);
            for (event, removal) in self.entries.range(Dot::new(span.replica, span.after + 1)..) {
                if *event > last {
                    break;
                }
                f(*event, removal);
            }
        }
    }

    /// Takes out the entries of these events.
    #[inline]
    fn take_within(&mut self, events: &DotRanges) -> SmallVec<(Dot, Removal), 1> {
        let mut taken = SmallVec::new();
        if let Some(event) = events.only_dot() {
            if let Some(removal) = self.entries.remove(&event) {
                taken.push((event, removal));
            }
            return taken;
        }
        let mut included = SmallVec::<Dot, 2>::new();
        self.for_each_within(events, |event, _| included.push(event));
        for event in included {
            if let Some(removal) = self.entries.remove(&event) {
                taken.push((event, removal));
            }
        }
        taken
    }

    /// Drops the entries of events that `stable` has seen, with all that they ended: who has an event and not yet what it ended
    /// still needs to know. Whether there were any.
    pub fn forget(&mut self, stable: &VersionVector) -> bool {
        self.drop_if(|by, removal| stable.contains(by) && removal.removed.within(stable))
    }

    /// Drops the entries of these events, whatever those ended: for documents, where an event comes after what it ended, and a
    /// file has no entry of a forgotten one. Whether there were any.
    #[doc(hidden)]
    pub fn forget_events(&mut self, forgotten: &VersionVector) -> bool {
        self.drop_if(|by, _| forgotten.contains(by))
    }

    fn drop_if(&mut self, is_needless: impl Fn(Dot, &Removal) -> bool) -> bool {
        let before = self.entries.len();
        self.entries.retain(|by, removal| !is_needless(*by, removal));
        let any = self.entries.len() < before;
        if any {
            *self = Self::from_entries(core::mem::take(&mut self.entries));
        }
        any
    }

    /// [Merges](Self::merge) what another log holds, but for the entries of forgotten events.
    #[doc(hidden)]
    #[inline]
    pub fn merge_after(&mut self, other: &RemovalLog, forgotten: &VersionVector) {
        if forgotten.is_empty() {
            return self.merge(other);
        }
        let mut news = other.clone();
        news.forget_events(forgotten);
        self.merge(&news);
    }

    /// The entries of these events.
    #[must_use]
    pub fn part(&self, wanted: &DotRanges) -> RemovalLog {
        let mut part = Vec::new();
        if !self.is_empty() {
            self.for_each_within(wanted, |by, removal| {
                // Most parts have one entry, and should not have to give back the room for more.
                part.reserve_exact(usize::from(part.is_empty()));
                part.push((by, removal.clone()));
            });
        }
        // A replica that is far behind lacks all entries, and copying their union is faster than forming it again.
        if part.len() > 1 && part.len() == self.len() {
            let entries = SortedMap::from_sorted(part);
            return RemovalLog { entries, ended: self.ended.clone(), replaced: self.replaced.clone() };
        }
        if part.is_empty() { RemovalLog::default() } else { Self::from_entries(SortedMap::from_sorted(part)) }
    }

    fn from_entries(entries: SortedMap<Dot, Removal>) -> Self {
        if let Some((_, only)) = entries.last_key_value().filter(|_| entries.len() == 1) {
            let (ended, replaced) = (only.removed.clone(), only.replaces.clone());
            return RemovalLog { entries, ended, replaced };
        }
        let all = |runs: fn(&Removal) -> &DotRanges| -> DotRanges {
            entries.iter().flat_map(|(_, removal)| runs(removal).iter_ranges()).collect()
        };
        let ended = all(|removal| &removal.removed);
        let differ = entries.iter().any(|(_, removal)| removal.replaces.is_some());
        let replaced = differ.then(|| Box::new(all(Removal::replaces)));
        RemovalLog { entries, ended, replaced }
    }

    /// The entries, by event.
    pub fn iter(&self) -> impl Iterator<Item = (Dot, &DotRanges)> {
        self.entries.iter().map(|(by, removal)| (*by, &removal.removed))
    }

    /// What an event ended.
    #[doc(hidden)]
    pub fn of(&self, event: Dot) -> Option<&DotRanges> {
        self.entries.get(&event).map(|removal| &removal.removed)
    }

    /// All dots that were ended.
    pub fn removed(&self) -> &DotRanges {
        &self.ended
    }
}

/// For files with an encoding of their own.
#[doc(hidden)]
impl RemovalLog {
    /// Each event with what it removed, and with the events whose entries it replaces unless those are the same.
    pub fn listed(&self) -> impl Iterator<Item = (Dot, &DotRanges, Option<&DotRanges>)> {
        self.entries.iter().map(|(by, removal)| (*by, &removal.removed, removal.replaces.as_deref()))
    }

    /// Checks what [`listed`](Self::listed) has returned, which must still be sorted.
    pub fn from_listed(listed: Vec<(Dot, DotRanges, Option<DotRanges>)>) -> Result<Self, DecodeError> {
        let invalid = |what| Err(DecodeError::Invalid { at: 0, what });
        let mut entries = Vec::with_capacity(listed.len());
        for (by, removed, replaces) in listed {
            if removed.is_empty() || replaces.as_ref() == Some(&removed) {
                return invalid("a removal is empty or not in its shortest form");
            }
            if !replaces.iter().flat_map(DotRanges::iter_ranges).all(|span| removed.contains_span(span)) {
                return invalid("a removal replaces events that it does not remove");
            }
            entries.push((by, Removal { removed, replaces: replaces.map(Box::new) }));
        }
        let log = Self::from_entries(SortedMap::from_sorted(entries));
        if !log.is_loadable() {
            return invalid("a removal is listed although another replaces it");
        }
        Ok(log)
    }
}

/// How a log is written whose events are not said, since most differences are of one edit, which ended something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum Entries {
    /// There are none.
    None,
    /// One, of an event that is known, which replaces just what it ended.
    Of(Dot),
    /// As they are.
    Any,
}

impl Entries {
    /// What the number of a form means.
    #[doc(hidden)]
    pub fn numbered(number: u8, last: Option<Dot>) -> Option<Entries> {
        match (number, last) {
            (0, _) => Some(Entries::None),
            (1, Some(last)) => Some(Entries::Of(last)),
            (2, _) => Some(Entries::Any),
            _ => None,
        }
    }

    #[doc(hidden)]
    pub fn number(self) -> u8 {
        match self {
            Entries::None => 0,
            Entries::Of(_) => 1,
            Entries::Any => 2,
        }
    }
}

impl RemovalLog {
    /// In which form it is the shortest, in a delta of which this is the last event.
    #[doc(hidden)]
    #[inline]
    pub fn shortest(&self, last: Option<Dot>) -> Entries {
        match (self.entries.len(), self.entries.last_key_value()) {
            (0, _) => Entries::None,
            (1, Some((by, Removal { replaces: None, .. }))) if Some(*by) == last => Entries::Of(*by),
            _ => Entries::Any,
        }
    }

    #[doc(hidden)]
    pub fn encode_as(&self, form: Entries, w: &mut Writer) {
        match form {
            Entries::None => {}
            Entries::Of(_) => self.ended.encode(w),
            Entries::Any => self.encode(w),
        }
    }

    /// Reads what [`encode_as`](Self::encode_as) wrote in the [shortest](Self::shortest) form.
    #[doc(hidden)]
    #[inline]
    pub fn decode_as(form: Entries, last: Option<Dot>, r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let log = match form {
            Entries::None => RemovalLog::default(),
            Entries::Of(last) => {
                let removed = DotRanges::decode(r)?;
                if removed.is_empty() || removed.contains(last) {
                    return Err(r.invalid("a removal is empty or removes itself"));
                }
                let ended = removed.clone();
                let entries = SortedMap::from_sorted(vec![(last, Removal { removed, replaces: None })]);
                return Ok(RemovalLog { entries, ended, replaced: None });
            }
            Entries::Any => Self::decode(r)?,
        };
        if log.shortest(last) == form {
            Ok(log)
        } else {
            Err(r.invalid("removals are not in their shortest form"))
        }
    }
}

/// For each entry its event and what it removed; where that is not what it replaces, a zero and that besides. (What
/// was removed is never empty, so it never begins with a zero.)
impl Encode for RemovalLog {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.entries.len() as u64);
        for (by, removal) in self.entries.iter() {
            w.dot(*by);
            if let Some(replaces) = &removal.replaces {
                w.u64(0);
                replaces.encode(w);
            }
            removal.removed.encode(w);
        }
    }
}

impl Decode for RemovalLog {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let n = r.count(3)?;
        let mut entries: Vec<(Dot, Removal)> = Vec::with_capacity(n.min(16));
        for _ in 0..n {
            let by = r.dot()?;
            if entries.last().is_some_and(|(last, _)| *last >= by) {
                return Err(r.invalid("removals must be sorted"));
            }
            entries.push((by, decode_removal(r)?));
        }
        let log = Self::from_entries(SortedMap::from_sorted(entries));
        if !log.is_loadable() {
            return Err(r.invalid("a removal is listed although another replaces it"));
        }
        Ok(log)
    }
}

fn decode_removal(r: &mut Reader<'_>) -> Result<Removal, DecodeError> {
    let first = DotRanges::decode(r)?;
    if !first.is_empty() {
        return Ok(Removal { removed: first, replaces: None });
    }
    let (replaces, removed) = (DotRanges::decode(r)?, DotRanges::decode(r)?);
    if removed.is_empty() || removed == replaces {
        return Err(r.invalid("a removal is empty or not in its shortest form"));
    }
    if !replaces.iter_ranges().all(|span| removed.contains_span(span)) {
        return Err(r.invalid("a removal replaces events that it does not remove"));
    }
    Ok(Removal::new(removed, replaces))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;

    /// An event that ended one which had ended so many dots that do not touch.
    fn ending(dots: u64) -> RemovalLog {
        let dot = |seq| Dot::new(ReplicaId::from_u128(1), seq);
        let mut log = RemovalLog::default();
        log.record_after(dot(100), (1..=dots).map(|n| dot(2 * n)).collect(), &VersionVector::new());
        log.record_after(dot(200), core::iter::once(dot(100)).collect(), &VersionVector::new());
        log
    }

    #[test]
    fn an_entry_includes_others_while_it_stays_small() {
        let most = RemovalLog::MAX_INCLUDED as u64;
        assert_eq!((ending(1).len(), ending(most).len()), (1, 1));
        assert_eq!((ending(most + 1).len(), ending(most + 2).len()), (2, 2));
    }

    #[test]
    fn merging_a_larger_log_equals_merging_each_entry() {
        let dot = |seq| Dot::new(ReplicaId::from_u128(1), seq);
        for mut whole in [ending(1), ending(20)] {
            let mut larger = whole.clone();
            for n in 0..40 {
                larger.record(dot(300 + n), DotRanges::from_iter([dot(200 + n)]));
            }
            whole.record(dot(500), DotRanges::from_iter([dot(499)]));
            let mut each = whole.clone();
            for (by, _) in larger.iter() {
                each.merge(&larger.part(&DotRanges::from_iter([by])));
            }
            whole.merge(&larger);
            assert_eq!(whole, each);
            assert_eq!(whole.removed(), each.removed());
            assert_eq!(whole.replaced(), each.replaced());
        }
    }
}
