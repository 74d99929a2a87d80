//! The behaviour of the *leaves*, the containers that hold values and have no children.
//!
//! A leaf describes itself as [`LeafWrite`]s. The set `{a, b}` is "add a, add b", so undo, rebase and
//! restoring can write it again without knowing which type of set it is.
//!
//! To add a leaf type, given its CRDT:
//!
//! 1. `state/path.rs`: append it to `container_types!`, and include it in `in_maps` and the `is_` methods that apply.
//! 2. `state/container.rs`: add it to `containers!` and `each_stamp`.
//! 3. Here: add it to `leaf` and `recreate`, and to each other method whose last arm is wrong for it. A set also joins [`Set`].
//! 4. `api/edit/map.rs`: give `MapMut` a method that opens it.
//! 5. `api/schema/leaf.rs`: declare its field type, and export that in `api/schema.rs`.
//! 6. `reconcile/writer/leaf.rs`: say how it takes a new value.
//! 7. `js/wasm/src/leaves.rs`: offer it to JavaScript.

use std::collections::BTreeMap;

use crdt_core::context::DotRanges;
use crdt_core::dots::{Cx, DotSet, DotStore};
use crdt_core::internal::sort::LeanSort;
use crdt_core::set::{AwSet, RwSet};
use crdt_core::{Dot, Hlc, VersionVector};

use super::container::Container;
use super::path::ContainerType;
use crate::value::{Scalar, Value};

/// One write to a leaf. Types that differ only in how they merge take the same writes.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum LeafWrite {
    /// Writes a last-writer-wins register.
    Put(Scalar),
    /// Writes a register of several values, or clears it.
    Offer(Option<Scalar>),
    /// Writes a max or min register, unless its number is better.
    Number(i64),
    /// Adds to a counter.
    Add(i64),
    /// Adds a member to a set, or removes it.
    Member { member: Scalar, put_in: bool },
    /// Raises or lowers a flag.
    Flag(bool),
    /// Appends an entry to a log, with its old time if that is known.
    Append(Scalar, Option<Hlc>),
}

impl ContainerType {
    pub(crate) fn is_set(self) -> bool {
        matches!(self, Self::Set | Self::RwSet)
    }

    /// Emits the writes that make an empty leaf of this type show `value`.
    pub(crate) fn recreate(self, value: &Value, emit: &mut dyn FnMut(LeafWrite)) {
        let mut items = value.as_list().unwrap_or_default().iter().filter_map(Value::as_scalar).cloned();
        match (self, value.as_i64()) {
            (Self::Set | Self::RwSet, _) => {
                for member in items {
                    emit(LeafWrite::Member { member, put_in: true });
                }
            }
            (Self::Log, _) => {
                for entry in items {
                    emit(LeafWrite::Append(entry, None));
                }
            }
            // One replica cannot write concurrent values.
            (Self::Values, _) => emit(LeafWrite::Offer(items.next())),
            // Adding zero writes nothing.
            (Self::Counter, Some(0)) => {
                emit(LeafWrite::Add(1));
                emit(LeafWrite::Add(-1));
            }
            (Self::Counter, Some(n)) => emit(LeafWrite::Add(n)),
            // A disabled flag shows no value.
            (Self::Flag | Self::DwFlag, _) => emit(LeafWrite::Flag(true)),
            (Self::Max | Self::Min, n) => emit(LeafWrite::Number(n.unwrap_or_default())),
            _ => emit(LeafWrite::Put(value.as_scalar().cloned().unwrap_or_default())),
        }
    }
}

impl Container {
    /// The content as plain data; `None` if nothing is visible or the container has children.
    pub(crate) fn leaf(&self) -> Option<Value> {
        let plain = |scalar: &Scalar| Value::Scalar(scalar.clone());
        match self {
            Container::Register(register) => register.get().map(plain),
            Container::Empty
            | Container::List(_)
            | Container::Map(_)
            | Container::Present(_)
            | Container::Tree(_)
            | Container::Marks(_)
            | Container::Generation(_)
            | Container::Deleted(_)
            | Container::Moves(_) => None,
            _ if !self.shows() => None,
            Container::Set(set) => Some(Value::List(set.iter().map(plain).collect())),
            Container::Counter(counter) => Some(Value::from(counter.get())),
            Container::Flag(flag) => Some(Value::from(flag.is_enabled())),
            Container::Values(register) => Some(Value::List(register.iter().map(plain).collect())),
            Container::Max(register) => register.get().copied().map(Value::from),
            Container::Min(register) => register.get().copied().map(Value::from),
            Container::DwFlag(flag) => Some(Value::from(flag.is_enabled())),
            Container::RwSet(set) => Some(Value::List(set.iter().map(plain).collect())),
            Container::Log(log) => Some(Value::List(log.iter().map(plain).collect())),
            Container::EmptyList(_) => Some(Value::List(Vec::new())),
            Container::EmptyMap(_) => Some(Value::Map(BTreeMap::new())),
        }
    }

    /// Whether a container without children has visible content. One that holds only tombstones has none.
    pub(crate) fn shows(&self) -> bool {
        match self {
            Container::Generation(_) | Container::Deleted(_) | Container::Moves(_) => false,
            Container::DwFlag(flag) => flag.is_enabled(),
            Container::RwSet(set) => !set.is_empty(),
            container => !container.is_bottom(),
        }
    }

    /// Whether the container is a set with this member.
    pub(crate) fn has_member(&self, member: &Scalar) -> bool {
        Set::of(self).is_some_and(|set| set.contains(member))
    }

    /// The number that a max or min register shows.
    pub(crate) fn number(&self) -> Option<i64> {
        match self {
            Container::Max(register) => register.get().copied(),
            Container::Min(register) => register.get().copied(),
            _ => None,
        }
    }

    /// Whether this is a max or min register that prefers `n` to `other`.
    fn prefers(&self, n: i64, other: i64) -> bool {
        match self {
            Container::Max(_) => n > other,
            Container::Min(_) => n < other,
            _ => false,
        }
    }

    /// The concurrent numbers of a max or min register with their events, best first.
    pub(crate) fn ranked(&self) -> Vec<(i64, Dot)> {
        let mut all = match self {
            Container::Max(register) => register.candidates().map(|(dot, n)| (*n, dot)).collect(),
            Container::Min(register) => register.candidates().map(|(dot, n)| (*n, dot)).collect(),
            _ => Vec::new(),
        };
        all.lean_sort_unstable();
        if matches!(self, Container::Max(_)) {
            all.reverse();
        }
        all
    }

    /// The events for and against a member of a remove-wins set or, for `None`, a disable-wins flag.
    pub(crate) fn votes(&self, member: Option<&Scalar>) -> Option<&(DotSet, DotSet)> {
        match self {
            Container::RwSet(set) => Some(&set.0.get(member?)?.0),
            Container::DwFlag(flag) => Some(&flag.0),
            _ => None,
        }
    }

    /// The visible values with their events, for types in which one value can hide another.
    /// Of a set, only `members` are looked at.
    pub(crate) fn winners<'a>(&self, members: impl IntoIterator<Item = &'a Scalar>) -> Vec<(Dot, Scalar)> {
        let added = |member: Option<&Scalar>, value: &Scalar| {
            let unopposed = self.votes(member).filter(|(_, removed)| removed.is_bottom());
            let dots = unopposed.into_iter().flat_map(|(added, _)| added.iter());
            dots.map(|(dot, ())| (dot, value.clone())).collect::<Vec<_>>()
        };
        match self {
            Container::Register(register) => {
                register.latest().map(|(dot, _, value)| (dot, value.clone())).into_iter().collect()
            }
            Container::Max(_) | Container::Min(_) => {
                let shown = self.number();
                let best = self.ranked().into_iter().take_while(|(n, _)| Some(*n) == shown);
                best.map(|(n, dot)| (dot, n.into())).collect()
            }
            Container::DwFlag(_) => added(None, &true.into()),
            Container::RwSet(_) => {
                members.into_iter().flat_map(|member| added(Some(member), member)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Writes a register that shows one value.
    #[inline]
    pub(crate) fn put(&mut self, value: Scalar, cx: &mut Cx) {
        match (self, value) {
            (Container::Register(register), value) => register.set(value, cx),
            (Container::Max(register), Scalar::Int(n)) => register.set(n, cx),
            (Container::Min(register), Scalar::Int(n)) => register.set(n, cx),
            _ => {}
        }
    }

    pub(crate) fn set_member(&mut self, member: Scalar, put_in: bool, cx: &mut Cx) {
        match self {
            Container::Set(set) if put_in => set.insert(member, cx),
            Container::Set(set) => drop(set.remove(&member, cx)),
            Container::RwSet(set) if put_in => set.insert(member, cx),
            Container::RwSet(set) => drop(set.remove(&member, cx)),
            _ => {}
        }
    }

    #[inline]
    pub(crate) fn set_flag(&mut self, enable: bool, cx: &mut Cx) {
        match self {
            Container::Flag(flag) if enable => flag.enable(cx),
            Container::Flag(flag) => flag.disable(cx),
            Container::DwFlag(flag) if enable => flag.enable(cx),
            Container::DwFlag(flag) => flag.disable(cx),
            _ => {}
        }
    }

    /// Emits the writes that recreate what this leaf shows.
    pub(crate) fn rewrite(&self, emit: &mut dyn FnMut(LeafWrite)) {
        if let Container::Log(log) = self {
            // Its value lacks the times of the entries.
            for (stamp, _, entry) in log.stamped() {
                emit(LeafWrite::Append(entry.clone(), Some(stamp)));
            }
        } else if let Some((ty, value)) = self.ty().zip(self.leaf()) {
            ty.recreate(&value, emit);
        }
    }

    /// Emits the writes that repeat this part of the leaf `ours` in `theirs`, which lacks it.
    pub(crate) fn replay(&self, ours: &Container, theirs: &Container, emit: &mut dyn FnMut(LeafWrite)) {
        let is_beaten = self.number().zip(theirs.number()).is_some_and(|(n, best)| !self.prefers(n, best));
        match self {
            _ if is_beaten => {}
            Container::Values(register) => {
                for value in register.iter() {
                    emit(LeafWrite::Offer(Some(value.clone())));
                }
            }
            Container::Counter(counter) => {
                let n = match theirs {
                    Container::Counter(theirs) => counter.more_than(theirs),
                    _ => counter.get(),
                };
                if n != 0 {
                    emit(LeafWrite::Add(n));
                }
            }
            // Where removal wins, a tombstone outside this part may decide.
            Container::DwFlag(_) if ours.shows() || theirs.shows() => emit(LeafWrite::Flag(ours.shows())),
            Container::DwFlag(_) => {}
            Container::RwSet(set) => {
                for (member, _) in set.0.iter() {
                    let put_in = ours.has_member(member);
                    if put_in || theirs.has_member(member) {
                        emit(LeafWrite::Member { member: member.clone(), put_in });
                    }
                }
            }
            _ => self.rewrite(emit),
        }
    }

    /// The members of this part of a set that `ours` has removed without a tombstone, which [`replay`](Self::replay)
    /// would find. `None` if the leaf has to be removed as a whole.
    pub(crate) fn members_removed_in(&self, ours: Option<&Container>) -> Option<Vec<&Scalar>> {
        let ours = match self {
            Container::RwSet(_) => ours?,
            _ => ours.unwrap_or(&Container::Empty),
        };
        let is_removed = |member: &&Scalar| !ours.has_member(member) && ours.votes(Some(member)).is_none();
        Some(Set::of(self)?.members().filter(is_removed).collect())
    }

    /// Whether a log, max register or min register was removed and then written again. If so, `theirs` still
    /// has content that this replica had `seen` and discarded.
    pub(crate) fn was_reset(&self, theirs: &Container, seen: &VersionVector) -> bool {
        if let Some((ours, theirs)) = self.log().zip(theirs.log()) {
            return theirs.stamped().any(|(_, dot, _)| seen.contains(dot) && ours.get(dot).is_none());
        }
        let Some(ours) = self.number() else { return false };
        theirs.ranked().into_iter().any(|(n, dot)| seen.contains(dot) && self.prefers(n, ours))
    }
}

/// A set of either kind.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Set<'a> {
    AddWins(&'a AwSet<Scalar>),
    RemoveWins(&'a RwSet<Scalar>),
}

impl<'a> Set<'a> {
    pub(crate) fn of(container: &'a Container) -> Option<Self> {
        match container {
            Container::Set(set) => Some(Set::AddWins(set)),
            Container::RwSet(set) => Some(Set::RemoveWins(set)),
            _ => None,
        }
    }

    pub(crate) fn members(self) -> impl Iterator<Item = &'a Scalar> {
        let (add_wins, remove_wins) = match self {
            Set::AddWins(set) => (Some(set.iter()), None),
            Set::RemoveWins(set) => (None, Some(set.iter())),
        };
        add_wins.into_iter().flatten().chain(remove_wins.into_iter().flatten())
    }

    /// The events that have added a member.
    pub(crate) fn writers(self, member: &Scalar) -> Vec<Dot> {
        match self {
            Set::AddWins(set) => set.writers(member).collect(),
            Set::RemoveWins(set) => set
                .0
                .get(member)
                .into_iter()
                .flat_map(|votes| votes.0.0.iter())
                .map(|(dot, ())| dot)
                .collect(),
        }
    }

    pub(crate) fn len(self) -> usize {
        match self {
            Set::AddWins(set) => set.len(),
            Set::RemoveWins(set) => set.len(),
        }
    }

    /// The present and removed members that these events wrote.
    pub(crate) fn written_by(self, events: &DotRanges) -> Vec<&'a Scalar> {
        let contains = |dot| events.contains(dot);
        match self {
            Set::AddWins(set) => set.0.find(events.iter_ranges(), contains),
            Set::RemoveWins(set) => set.0.find(events.iter_ranges(), contains),
        }
    }

    /// All present and removed members.
    pub(crate) fn written(self) -> Vec<&'a Scalar> {
        match self {
            Set::AddWins(set) => set.iter().collect(),
            Set::RemoveWins(set) => set.0.iter().map(|(member, _)| member).collect(),
        }
    }

    pub(crate) fn contains(self, member: &Scalar) -> bool {
        match self {
            Set::AddWins(set) => set.contains(member),
            Set::RemoveWins(set) => set.contains(member),
        }
    }

    /// The number of members that are less than `member`.
    pub(crate) fn rank(self, member: &Scalar) -> usize {
        match self {
            Set::AddWins(set) => set.0.rank(member),
            Set::RemoveWins(set) => set.rank(member),
        }
    }
}
