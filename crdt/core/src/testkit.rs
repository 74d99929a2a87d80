//! The random edits of the test kit: [`Edited`] defines how the bytes of a step become an edit of a data type.

pub mod answers;
mod pick;
pub mod situation;
mod tree;

use std::fmt::Debug;

use crate::codec::{Decode, Encode};
use crate::dots::{Cx, DotStore};
use crate::id::ReplicaId;
use crate::types::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crate::types::flag::{DwFlag, EwFlag};
use crate::types::log::Log;
use crate::types::map::{GMap, LwwMap, OrMap};
use crate::types::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crate::types::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};

pub use pick::{Palette, Pick};

/// A dot store that the kit can edit. Implementing it makes `Replica<Self>` a `Model` that also implements
/// `Deltas`, `Ops` and `Codec`.
///
/// ```
/// use crdt::dots::Cx;
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::testkit::{Edited, Kit};
///
/// // This crate's types implement it already. Your own type needs `shown` and `edit`.
/// let kit = Kit::<Replica<AwSet<u8>>>::new().deltas().ops().codec().rollback();
/// assert!(kit.run(1, 100).failure.is_none());
/// ```
pub trait Edited: DotStore + Encode + Decode + 'static {
    /// The value that a user sees. It can be the store itself, if whole stores can be compared.
    type Shown: Clone + PartialEq + Debug;

    /// Returns the value that a user sees.
    fn shown(&self) -> Self::Shown;

    /// Makes the edit that `pick` selects. A step provides five bytes; further picks return zero.
    fn edit(&mut self, pick: &mut Pick<'_>, cx: &mut Cx);

    /// Whether the store's other accessors, such as its length and membership tests, agree with
    /// [`shown`](Self::shown).
    fn is_consistent(&self) -> bool {
        true
    }
}

/// Implements [`Edited`] from a type's view, its edit for each byte, and its consistency check in
/// [`answers`].
macro_rules! edited {
    ($($type:ty => $shown:ty { |$s:ident| $show:expr }: |$value:ident, $n:ident, $cx:ident| $edit:expr $(, $answers:expr)?);* $(;)?) => {
        $(impl Edited for $type {
            type Shown = $shown;

            fn shown(&self) -> $shown {
                let $s = self;
                $show
            }

            fn edit(&mut self, pick: &mut Pick<'_>, $cx: &mut Cx) {
                let ($value, $n) = (self, pick.byte());
                if is_clear($n) { cleared($value, $cx) } else { $edit }
            }

            $(fn is_consistent(&self) -> bool {
                $answers(self)
            })?
        })*
    };
}

// These functions decode the byte of an edit. Small scopes use only the first few values: 0 inserts an element,
// and 1 removes it.

/// Whether the edit clears the whole value.
pub fn is_clear(n: u8) -> bool {
    n % 16 == 15
}

/// Whether the edit removes an element instead of inserting it.
pub fn takes(n: u8) -> bool {
    n % 3 == 1
}

/// Returns the element that the edit inserts or removes.
pub fn member(n: u8) -> u8 {
    n / 3 % 3
}

/// Returns the map key that the edit selects, and whether the edit removes it.
pub fn key(n: u8) -> (u8, bool) {
    if n % 8 == 1 { (n / 8 % 2, true) } else { (n / 2 % 2, false) }
}

/// Returns the amount that the edit adds, takes or transfers in a bounded counter.
pub fn amount(n: u8) -> u64 {
    u64::from(4 - n / 3 % 5)
}

/// Calls `count` with `n`, and asserts that an amount of zero creates no event.
fn counted(n: u64, cx: &mut Cx, count: impl FnOnce(u64, &mut Cx)) {
    let before = cx.used();
    count(n, cx);
    assert!(n > 0 || cx.used() == before, "adding zero must not create an event");
}

/// Clears the store, and asserts that this creates an event exactly when the store changes.
fn cleared(store: &mut impl DotStore, cx: &mut Cx) {
    let (before, used) = (store.clone(), cx.used());
    store.clear(cx);
    assert_eq!(
        cx.used() > used,
        *store != before,
        "clear must create an event exactly when it changes the store"
    );
}

/// Writes the register, and asserts that it gets the timestamp of the edit.
fn written(register: &mut LwwRegister<u8>, n: u8, cx: &mut Cx) {
    register.set(n, cx);
    assert_eq!(register.stamp(), Some(cx.stamp()), "a write has the wrong timestamp");
}

edited! {
    GCounter => u64 { |count| count.get() }: |count, n, cx| counted(u64::from(3 - n % 4), cx, |n, cx| count.add(n, cx)), answers::g_counter;
    OrCounter => i64 { |count| count.get() }: |count, n, cx| count.add(i64::from(n % 4) - 2, cx);
    PnCounter => i64 { |count| count.get() }: |count, n, cx| count.add(i64::from(n % 4) - 2, cx), answers::pn_counter;
    BoundedCounter<-3> => (i64, [u64; 4]) { |stock| (stock.get(), [0, 1, 2, 3].map(|me| stock.rights(id(me)))) }: |stock, n, cx| match n % 3 {
        0 => counted(amount(n), cx, |n, cx| stock.add(n, cx)),
        1 => counted(amount(n), cx, |n, cx| _ = stock.take(n, cx)),
        _ => drop(stock.transfer(amount(n), id(n % 4), cx)),
    }, answers::bounded_counter;
    EwFlag => bool { |flag| flag.is_enabled() }: |flag, n, cx| if n.is_multiple_of(2) { flag.enable(cx) } else { flag.disable(cx) };
    DwFlag => bool { |flag| flag.is_enabled() }: |flag, n, cx| if n.is_multiple_of(2) { flag.enable(cx) } else { flag.disable(cx) };
    MaxRegister<u8> => Option<u8> { |best| best.get().copied() }: |best, n, cx| best.set(n, cx);
    MinRegister<u8> => Option<u8> { |best| best.get().copied() }: |best, n, cx| best.set(n, cx);
    LwwRegister<u8> => Option<u8> { |register| register.get().copied() }: |register, n, cx| written(register, n, cx), answers::lww_register;
    MvRegister<u8> => Vec<u8> { |register| sorted(register.iter()) }: |register, n, cx| register.set(n, cx), answers::mv_register;
    GSet<u8> => Vec<u8> { |set| set.iter().copied().collect() }: |set, n, cx| assert_ne!(set.contains(&(n % 4)), set.insert(n % 4, cx)), answers::g_set;
    AwSet<u8> => Vec<u8> { |set| set.iter().copied().collect() }: |set, n, cx| if takes(n) { assert_eq!(set.contains(&member(n)), set.remove(&member(n), cx)) } else { set.insert(member(n), cx) }, answers::aw_set;
    RwSet<u8> => Vec<u8> { |set| set.iter().copied().collect() }: |set, n, cx| if takes(n) { assert_eq!(set.contains(&member(n)), set.remove(&member(n), cx)) } else { set.insert(member(n), cx) }, answers::rw_set;
    LwwSet<u8> => Vec<u8> { |set| set.iter().copied().collect() }: |set, n, cx| if takes(n) { assert_eq!(set.contains(&member(n)), set.remove(&member(n), cx)) } else { set.insert(member(n), cx) }, answers::lww_set;
    TwoPhaseSet<u8> => Vec<u8> { |set| set.iter().copied().collect() }: |set, n, cx| {
        let (is_in, was_in) = (set.contains(&member(n)), set.was_removed(&member(n)));
        if takes(n) { assert_eq!(set.remove(&member(n), cx), is_in) } else { assert_eq!(set.insert(member(n), cx), !is_in && !was_in) }
    }, answers::two_phase_set;
    Log<u8> => Vec<u8> { |log| sorted(log.iter()) }: |log, n, cx| log.append(n, cx), answers::log;
    LwwMap<u8, u8> => Vec<(u8, u8)> { |map| map.iter().map(|(key, value)| (*key, *value)).collect() }: |map, n, cx| if takes(n) { assert_eq!(map.get(&member(n)).is_some(), map.remove(&member(n), cx)) } else { map.put(member(n), n, cx) }, answers::lww_map;
    GMap<u8, PnCounter> => Vec<(u8, i64)> { |map| entries(map.iter()) }: |map, n, cx| map.update(n % 3, cx, |value, cx| value.add(i64::from(n / 3 % 5) - 2, cx)), answers::g_map;
}

/// The unit type is the payload of a tree whose nodes hold no data.
impl Edited for () {
    type Shown = ();

    fn shown(&self) {}

    fn edit(&mut self, _pick: &mut Pick<'_>, cx: &mut Cx) {
        cleared(self, cx);
    }
}

fn sorted<'a>(all: impl Iterator<Item = &'a u8>) -> Vec<u8> {
    let mut all: Vec<u8> = all.copied().collect();
    all.sort_unstable();
    all
}

impl<A: Edited, B: Edited> Edited for (A, B) {
    type Shown = (A::Shown, B::Shown);

    fn shown(&self) -> Self::Shown {
        (self.0.shown(), self.1.shown())
    }

    fn edit(&mut self, pick: &mut Pick<'_>, cx: &mut Cx) {
        if pick.flip() { self.0.edit(pick, cx) } else { self.1.edit(pick, cx) }
    }

    fn is_consistent(&self) -> bool {
        self.0.is_consistent() && self.1.is_consistent()
    }
}

impl<V: Edited> Edited for OrMap<u8, V> {
    type Shown = Vec<(u8, V::Shown)>;

    fn shown(&self) -> Self::Shown {
        entries(self.iter())
    }

    fn edit(&mut self, pick: &mut Pick<'_>, cx: &mut Cx) {
        match key(pick.byte()) {
            (key, true) => {
                let (was_in, is_gone) = (self.get(&key).is_some(), self.remove(&key, cx));
                assert_eq!(is_gone, was_in && self.get(&key).is_none());
            }
            (key, false) => self.update(key, cx, |value, cx| value.edit(pick, cx)),
        }
    }

    fn is_consistent(&self) -> bool {
        answers::or_map(self) && self.0.is_indexed(|_, _| false)
    }
}

/// Returns the entries of a map whose view differs from that of an empty value.
fn entries<'a, V: Edited>(all: impl Iterator<Item = (&'a u8, &'a V)>) -> Vec<(u8, V::Shown)> {
    let nothing = V::default().shown();
    all.map(|(key, value)| (*key, value.shown())).filter(|(_, shown)| *shown != nothing).collect()
}

/// The id of the replica with this index.
pub fn id(me: u8) -> ReplicaId {
    ReplicaId::from_u128(u128::from(me) + 1)
}
