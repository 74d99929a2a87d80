//! [`OneOf`], a sum type: an enum whose variants hold CRDTs.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display, Formatter};

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, TypeName, UNKNOWN_VARIANT, Writer};
use crate::dots::{Changes, Cx, DotStore, Unread};
use crate::id::Dot;
use crate::types::register::LwwRegister;

/// An enum whose variants hold CRDTs. Implement it with `#[derive(Crdt)]` on the enum.
///
/// The enum is stored in a [`OneOf`]. The methods operate on the contents of a single variant, and both sides
/// of a join are always the same variant.
///
/// ```
/// use crdt::Crdt;
/// use crdt::counter::PnCounter;
/// use crdt::one_of::Variants;
/// #[derive(Crdt, Clone, PartialEq, Debug)]
/// enum Answer {
///     Yes,
///     Times(PnCounter),
/// }
/// assert_eq!(Answer::COUNT, 2);
/// assert_eq!(Answer::empty(1).number(), 1);
/// ```
pub trait Variants: Clone + PartialEq + Debug {
    /// The number of variants.
    const COUNT: usize;

    /// Creates an empty variant from its index, in order of declaration.
    fn empty(number: usize) -> Self;

    /// Returns the index of this variant.
    fn number(&self) -> usize;

    /// Calls [`DotStore::is_bottom`] on the variant's contents.
    fn is_bottom(&self) -> bool;

    /// Calls [`DotStore::for_each_dot`] on the variant's contents.
    fn for_each_dot(&self, f: &mut dyn FnMut(Dot));

    /// Calls [`DotStore::join`] on the variant's contents.
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes);

    /// Calls [`DotStore::part`] on the variant's contents.
    fn part(&self, wanted: &DotRanges) -> Self;

    /// Calls [`DotStore::end`] on the variant's contents.
    fn end(&mut self, cx: &mut Cx) -> bool;

    /// Garbage-collects tombstones in the variant's contents, like the [`DotStore`] method of the same name.
    fn expire(&mut self, _since: &VersionVector, _stable: &VersionVector, _cx: &mut Cx) {}
}

/// A replicated enum. The most recently chosen variant is the active one, and each variant holds its own
/// CRDTs.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | choose `Card` at time 5 | choose `Cash` at time 7 | `Cash` |
/// | choose `Card` at time 5 | choose `Cash` at time 5 | the choice of the greater replica id |
/// | edit inside `Card` | edit inside `Card` | both edits, merged by the nested types |
/// | edit inside `Card` | choose `Cash` | `Cash`; the edit reappears if `Card` is chosen again |
/// | choose or edit `Card` | clear | A's edit remains, and everything that B had seen is removed |
///
/// An inactive variant keeps its contents, so no edit is lost because another replica chose a different
/// variant. In effect, this is a struct with one field per variant and a register that selects the active
/// field. `#[derive(Crdt)]` generates a function for each variant, named after it, which chooses the variant
/// and returns its contents. Each operation takes `O(log variants)` time, plus the cost of the nested types.
///
/// The loser of two concurrent choices cannot be dropped at once, for the same reason as in a register: if a
/// replica removes the winner without having seen the loser, the loser must reappear on every replica.
///
/// Source: the construction combines an [`LwwRegister`] with a product of lattices.
///
/// ```
/// use crdt::counter::PnCounter;
/// use crdt::one_of::OneOf;
/// use crdt::register::LwwRegister;
/// use crdt::replica::Replica;
/// use crdt::{Crdt, ReplicaId};
///
/// #[derive(Crdt, Clone, PartialEq, Debug)]
/// enum Payment {
///     Cash,
///     Card { number: LwwRegister<String>, tries: PnCounter },
/// }
///
/// let mut a: Replica<OneOf<Payment>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<OneOf<Payment>> = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(1_000, |payment, cx| {
///     let (number, _) = Payment::card(payment, cx);
///     number.set("4000 1234".into(), cx);
/// }));
/// let tried = a.edit(2_000, |payment, cx| Payment::card(payment, cx).1.add(1, cx));
/// let cash = b.edit(2_000, |payment, cx| Payment::cash(payment, cx)); // concurrently
/// a.apply(&cash);
/// b.apply(&tried);
/// assert!(a.value() == b.value() && matches!(a.value().get(), Some(Payment::Cash)));
///
/// a.edit(3_000, |payment, cx| drop(Payment::card(payment, cx))); // switch back to the card
/// let Some(Payment::Card { number, tries }) = a.value().get() else { unreachable!() };
/// assert_eq!((number.get().map(String::as_str), tries.get()), (Some("4000 1234"), 1));
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct OneOf<E> {
    chosen: LwwRegister<u64>,
    /// Those that hold something, and the one that is shown; by number.
    variants: Vec<E>,
    /// The contents of unknown variants, and the unknown fields of the others.
    unread: Unread,
}

impl<E> Default for OneOf<E> {
    fn default() -> Self {
        OneOf { chosen: LwwRegister::default(), variants: Vec::new(), unread: Unread::NONE }
    }
}

impl<E: Variants> OneOf<E> {
    /// Returns the active variant with its contents, or `None` if no variant has been chosen.
    ///
    /// A clear can remove the choice while a concurrent edit keeps some contents alive. In that case, this
    /// returns the first variant that is not empty.
    ///
    /// In a typed document, it also returns `None` while a variant is chosen that only a later version of the
    /// enum has.
    pub fn get(&self) -> Option<&E> {
        self.variants.get(self.place(self.shown()?).ok()?)
    }

    /// Iterates over the concurrent choices, the winner first. Each item is the event that made the choice
    /// and the index of the variant. Choices of variants that only a later version of the enum has are left out.
    pub fn choices(&self) -> impl Iterator<Item = (Dot, usize)> {
        self.chosen.candidates().filter_map(|(dot, _, number)| Some((dot, Self::known(*number)?)))
    }

    /// Removes the choice and the contents of all variants. Concurrent edits are not affected, and neither are
    /// contents that cannot be cleared, such as a [`BoundedCounter`](crate::counter::BoundedCounter).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// Chooses a variant, unless it is already chosen, and returns it for editing. The functions that the
    /// derive macro generates call this. The caller must not replace the result with a different variant.
    #[doc(hidden)]
    pub fn variant(&mut self, number: usize, cx: &mut Cx) -> &mut E {
        if self.chosen.get() != Some(&(number as u64)) {
            self.chosen.set(number as u64, cx);
            self.tidy();
        }
        self.entry(number)
    }

    fn shown(&self) -> Option<usize> {
        match self.chosen.get() {
            Some(number) => Self::known(*number),
            None => self.variants.iter().find(|variant| !variant.is_bottom()).map(E::number),
        }
    }

    /// The index of a variant, if this version of the enum has it.
    fn known(number: u64) -> Option<usize> {
        (number < E::COUNT as u64).then_some(number as usize)
    }

    fn place(&self, number: usize) -> Result<usize, usize> {
        self.variants.binary_search_by_key(&number, E::number)
    }

    /// The variant of a number, to be filled.
    fn entry(&mut self, number: usize) -> &mut E {
        let at = self.place(number).unwrap_or_else(|at| {
            self.variants.insert(at, E::empty(number));
            at
        });
        &mut self.variants[at]
    }

    /// Keeps the variants that hold something, and the one that is shown.
    fn tidy(&mut self) {
        let shown = self.shown();
        self.variants.retain(|variant| !variant.is_bottom() || Some(variant.number()) == shown);
        if let Some(shown) = shown {
            let _ = self.entry(shown);
        }
    }
}

impl<E: Eq> Eq for OneOf<E> {}

impl<E: Variants> DotStore for OneOf<E> {
    fn is_bottom(&self) -> bool {
        self.chosen.is_bottom() && self.variants.iter().all(E::is_bottom) && self.unread.is_empty()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.chosen.for_each_dot(f);
        self.variants.iter().for_each(|variant| variant.for_each_dot(f));
        self.unread.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.chosen.join(ours, &other.chosen, theirs, changes);
        self.unread.join(ours, &other.unread, theirs, changes);
        for variant in &other.variants {
            self.entry(variant.number()).join(ours, variant, theirs, changes);
        }
        // What the other side does not show it may have removed.
        for variant in &mut self.variants {
            if other.place(variant.number()).is_err() {
                variant.join(ours, &E::empty(variant.number()), theirs, changes);
            }
        }
        self.tidy();
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let variants = self.variants.iter().map(|variant| variant.part(wanted)).collect();
        let mut part = OneOf { chosen: self.chosen.part(wanted), variants, unread: self.unread.part(wanted) };
        part.tidy();
        part
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let mut any = self.chosen.end(cx) | self.unread.end(cx);
        self.variants.iter_mut().for_each(|variant| any |= cx.with_unknown_fields(|cx| variant.end(cx)));
        self.tidy();
        any
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.variants.iter_mut().for_each(|variant| variant.expire(since, stable, cx));
        self.tidy();
    }
}

impl<E: Variants + Encode> Encode for OneOf<E> {
    fn encode(&self, w: &mut Writer) {
        self.chosen.encode(w);
        let full = || self.variants.iter().filter(|variant| !variant.is_bottom());
        w.u64(full().count() as u64);
        full().for_each(|variant| w.frame(|w| w.nested(|w| variant.encode(w))));
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("OneOf", &[E::write_type_name]);
    }
}

impl<E: Variants + Decode> Decode for OneOf<E> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let chosen: LwwRegister<u64> = Decode::decode(r)?;
        // An unknown choice is kept, so that it hides the other variants until a later choice replaces it.
        if chosen.candidates().any(|(_, _, number)| Self::known(*number).is_none()) {
            r.skip(r.invalid(UNKNOWN_VARIANT))?;
        }
        let (mut variants, mark) = (Vec::<E>::new(), r.unread_mark());
        for _ in 0..r.count(2)? {
            let variant = r.skippable(|r| {
                let variant: E = r.nested(E::decode)?;
                if variant.is_bottom()
                    || variants.last().is_some_and(|last| last.number() >= variant.number())
                {
                    return Err(r.invalid("variants must be sorted and non-empty"));
                }
                Ok(variant)
            })?;
            variants.extend(variant);
        }
        let mut read = OneOf { chosen, variants, unread: Unread::NONE };
        read.unread.add(r.take_unread(mark), &());
        read.tidy();
        Ok(read)
    }
}

/// Formats the active variant. The alternate form (`{:#}`) adds who chose it and when.
impl<E: Variants + Display> Display for OneOf<E> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Some(shown) = self.get() else { return f.write_str("none") };
        Display::fmt(shown, f)?;
        if f.alternate()
            && let Some((dot, stamp, _)) = self.chosen.latest()
        {
            write!(f, " chosen by {} at {} ms", dot.replica.short(), stamp.millis())?;
        }
        Ok(())
    }
}
