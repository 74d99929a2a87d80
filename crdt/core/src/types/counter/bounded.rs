//! The bounded counter, which stays above a lower bound by giving each replica rights to decrement.

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crate::dots::{Changes, Cx, DotStore};
use crate::id::{Dot, ReplicaId};
use crate::util::sorted::SortedMap;

use super::{Total, Totals};

/// A counter that never falls below `MIN`, even under concurrent edits. Use it for stock, seats or money.
///
/// Each replica holds *rights*: the amount that it may subtract without coordination. A replica gains rights
/// by adding to the counter, and can pass them to another replica with [`transfer`](Self::transfer).
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | add 2 | add 3 | increased by 5 |
/// | take 2, with 2 rights | take 3, with 3 rights | decreased by 5 |
/// | take 2, with 1 right | anything | A gets an error, even if the total is large enough |
/// | transfer 2 to C | take 2 | both apply, and A cannot spend the transferred rights again |
///
/// The counter cannot be cleared, because other replicas may be using their rights. For the same reason, a
/// map does not remove a key that holds a bounded counter. Each operation takes `O(log replicas)` time, and as
/// much again for each replica to which its author has transferred rights.
///
/// Source: Balegas and others, "Extending eventually consistent cloud databases for enforcing numeric
/// invariants", 2015, which builds on the escrow method of O'Neil, 1986.
///
/// ```
/// use crdt::counter::BoundedCounter;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let (shop, web) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
/// let mut a: Replica<BoundedCounter> = Replica::new(shop);
/// let mut b: Replica<BoundedCounter> = Replica::new(web);
/// b.apply(&a.edit(0, |stock, cx| stock.add(10, cx)));
/// b.apply(&a.edit(0, |stock, cx| stock.transfer(4, web, cx)));
///
/// // While disconnected, each replica can sell only as much as it has rights to.
/// let (_, sold) = a.edit_with(0, |stock, cx| stock.take(6, cx));
/// assert!(sold.is_ok());
/// let (change, sold) = b.edit_with(0, |stock, cx| stock.take(3, cx));
/// assert!(sold.is_ok());
/// let (_, sold) = b.edit_with(0, |stock, cx| stock.take(2, cx));
/// assert_eq!(sold.unwrap_err().have, 1);
/// a.apply(&change);
/// assert_eq!(a.value().get(), 1);
/// ```
#[derive(Clone, Default, PartialEq, Debug)]
pub struct BoundedCounter<const MIN: i64 = 0>(Totals<Account>);

/// What one replica did.
#[derive(Clone, Default, PartialEq, Debug)]
struct Account {
    added: u64,
    taken: u64,
    /// To whom it handed how many rights.
    sent: SortedMap<ReplicaId, u64>,
}

impl Account {
    /// The rights that it leaves to its replica, without those that others have sent.
    fn kept(&self) -> i128 {
        self.net() - self.sent.values().map(|n| i128::from(*n)).sum::<i128>()
    }
}

/// The sums that spare an operation the pass over all accounts, of which each start of an app leaves one.
#[derive(Clone, Default, Debug)]
struct Balances {
    /// The rights that were sent to each replica.
    received: SortedMap<ReplicaId, i128>,
    /// The rights of each site, by its least id. A debt is negative.
    sites: SortedMap<ReplicaId, i128>,
}

impl Total for Account {
    type Index = Balances;

    const IS_REMOVABLE: bool = false;

    fn net(&self) -> i128 {
        i128::from(self.added) - i128::from(self.taken)
    }

    fn count(&self, replica: ReplicaId, sign: i128, balances: &mut Balances) {
        *balances.sites.entry(ReplicaId::MIN.at_site(replica)).or_default() += sign * self.kept();
        for (to, n) in &self.sent {
            *balances.received.entry(*to).or_default() += sign * i128::from(*n);
            *balances.sites.entry(ReplicaId::MIN.at_site(*to)).or_default() += sign * i128::from(*n);
        }
    }
}

/// The error returned when a replica tries to use more rights than it holds.
///
/// The counter is unchanged. Ask another replica to [`transfer`](BoundedCounter::transfer) some of its
/// rights.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct NotEnoughRights {
    /// The number of rights that the replica holds.
    pub have: u64,
    /// The number of rights that the operation needed.
    pub want: u64,
}

messages! { NotEnoughRights {
    NotEnoughRights { have, want } => "not enough rights: this replica has {have} and needs {want}; nothing was changed",
} }

impl<const MIN: i64> BoundedCounter<MIN> {
    /// Adds `n` and gives the author `n` rights. Each replica's total of additions saturates at `u64::MAX`.
    pub fn add(&mut self, n: u64, cx: &mut Cx) {
        if n > 0 {
            self.update(cx, |account| account.added = account.added.saturating_add(n));
        }
    }

    /// Subtracts `n`, which uses up `n` of the author's rights.
    ///
    /// # Errors
    /// Returns [`NotEnoughRights`] if the author has fewer than `n` rights.
    ///
    /// ```
    /// # use crdt::{ReplicaId, counter::BoundedCounter, replica::Replica};
    /// let (me, you) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let mut a: Replica<BoundedCounter<10>> = Replica::new(me);
    /// a.update(0, |stock, cx| stock.add(5, cx));
    /// a.update(0, |stock, cx| stock.take(5, cx)).unwrap();
    /// assert!(a.update(0, |stock, cx| stock.take(1, cx)).is_err());
    /// assert_eq!(a.value().get(), 10);
    /// ```
    pub fn take(&mut self, n: u64, cx: &mut Cx) -> Result<(), NotEnoughRights> {
        self.check(n, cx)?;
        if n > 0 {
            cx.spend_rights();
            self.update(cx, |account| account.taken = account.taken.saturating_add(n));
        }
        Ok(())
    }

    /// Transfers `n` of the author's rights to the replica `to`.
    ///
    /// # Errors
    /// Returns [`NotEnoughRights`] if the author has fewer than `n` rights.
    pub fn transfer(&mut self, n: u64, to: ReplicaId, cx: &mut Cx) -> Result<(), NotEnoughRights> {
        self.check(n, cx)?;
        if n > 0 && !cx.holds_rights_of(to) {
            cx.spend_rights();
            self.update(cx, |account| {
                let sent = account.sent.entry(to).or_default();
                *sent = sent.saturating_add(n);
            });
        }
        Ok(())
    }

    /// Returns the value: `MIN` plus all additions, minus all subtractions.
    ///
    /// The result saturates at `i64::MAX`. It is also clamped to `MIN`; [`overspent`](Self::overspent) tells by how
    /// much.
    pub fn get(&self) -> i64 {
        self.0.sum.get().saturating_add(MIN.into()).clamp(MIN.into(), i64::MAX.into()) as i64
    }

    /// Returns how much more was subtracted than added, which [`get`](Self::get) does not show.
    ///
    /// Rights are spent twice if a replica is copied, or restored from a backup. Later additions pay off the
    /// excess. If changes are applied out of causal order, the result is also positive while a subtraction has
    /// arrived before the addition that it depends on. Two copies that write under the same replica id overwrite
    /// each other's totals, so their excess may not show; a `Peer` takes a new id at each start.
    ///
    /// ```
    /// # use crdt::{ReplicaId, Replicated, counter::BoundedCounter, typed::TypedDoc};
    /// let site = ReplicaId::from_u128(7 << 64);
    /// let mut shop = TypedDoc::new(ReplicaId::from_u128(1));
    /// shop.set_site(site);
    /// shop.update(0, |stock: &mut BoundedCounter, cx| stock.add(5, cx))?;
    /// let mut restored = shop.clone();
    /// restored.set_author(ReplicaId::from_u128(2));
    /// for copy in [&mut shop, &mut restored] {
    ///     copy.update(0, |stock: &mut BoundedCounter, cx| stock.take(4, cx))??;
    /// }
    /// shop.apply(&restored.delta_since(shop.version()))?;
    /// let seen = shop.view(|stock: &BoundedCounter| (stock.get(), stock.overspent(), stock.site_debt(site)))?;
    /// assert_eq!(seen, (0, 3, 3));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn overspent(&self) -> u64 {
        at_least_zero(self.0.sum.get().saturating_neg())
    }

    /// Returns how many more rights `replica` has spent than it had. Unlike [`overspent`](Self::overspent), this
    /// shows the excess while other replicas still hold rights. They can pay it off with transfers.
    ///
    /// ```
    /// # use crdt::{ReplicaId, counter::BoundedCounter, replica::Replica};
    /// let shop = ReplicaId::from_u128(1);
    /// let mut stock: Replica<BoundedCounter> = Replica::new(shop);
    /// stock.update(0, |stock, cx| stock.add(5, cx));
    /// assert_eq!((stock.value().rights(shop), stock.value().debt(shop)), (5, 0));
    /// ```
    pub fn debt(&self, replica: ReplicaId) -> u64 {
        at_least_zero(self.balance(replica).saturating_neg())
    }

    /// Like [`debt`](Self::debt), for a [site](Self::site_rights). [`overspent`](Self::overspent) has an example.
    pub fn site_debt(&self, site: ReplicaId) -> u64 {
        at_least_zero(self.site_balance(site).saturating_neg())
    }

    /// Returns the rights of `replica`: the amount that it may subtract.
    pub fn rights(&self, replica: ReplicaId) -> u64 {
        at_least_zero(self.balance(replica))
    }

    /// Returns the rights of a site, which all of its replica ids share. In a document of a `Peer`, pass
    /// `Peer::site`; the rights of a single id mean nothing there, because each start takes a new one.
    pub fn site_rights(&self, site: ReplicaId) -> u64 {
        at_least_zero(self.site_balance(site))
    }

    /// The rights of a replica, or minus its debt.
    fn balance(&self, replica: ReplicaId) -> i128 {
        self.0.last(replica).map_or(0, Account::kept) + self.0.index.received.get(&replica).unwrap_or(&0)
    }

    /// The combined rights of the replicas of a site, or minus its debt. One of them may have spent those of another.
    fn site_balance(&self, site: ReplicaId) -> i128 {
        self.0.index.sites.get(&ReplicaId::MIN.at_site(site)).copied().unwrap_or(0)
    }

    /// Iterates over each replica's additions minus its subtractions, in order of replica id.
    pub fn by_replica(&self) -> impl Iterator<Item = (ReplicaId, i64)> {
        self.0
            .by_replica()
            .map(|(replica, net)| (replica, net.clamp(i64::MIN.into(), i64::MAX.into()) as i64))
    }

    fn check(&self, want: u64, cx: &Cx) -> Result<(), NotEnoughRights> {
        let have = if cx.shares_rights() { self.site_rights(cx.author()) } else { self.rights(cx.author()) };
        if want > have { Err(NotEnoughRights { have, want }) } else { Ok(()) }
    }

    fn update(&mut self, cx: &mut Cx, change: impl FnOnce(&mut Account)) {
        self.0.update(cx, change);
    }
}

impl<const MIN: i64> Eq for BoundedCounter<MIN> {}

fn at_least_zero(amount: i128) -> u64 {
    u64::try_from(amount.max(0)).unwrap_or(u64::MAX)
}

impl<const MIN: i64> DotStore for BoundedCounter<MIN> {
    fn is_bottom(&self) -> bool {
        self.0.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.0.join(ours, &other.0, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        BoundedCounter(self.0.part(wanted))
    }

    /// Does nothing: what was added here may have been taken elsewhere.
    fn end(&mut self, _: &mut Cx) -> bool {
        false
    }
}

impl<const MIN: i64> Encode for BoundedCounter<MIN> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }

    fn write_type_name(name: &mut TypeName) {
        name.with_number("BoundedCounter", MIN);
    }
}

impl<const MIN: i64> Decode for BoundedCounter<MIN> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Decode::decode(r).map(BoundedCounter)
    }
}

impl Encode for Account {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.added);
        w.u64(self.taken);
        w.u64(self.sent.len() as u64);
        for (to, n) in &self.sent {
            w.replica(*to);
            w.u64(*n);
        }
    }
}

impl Decode for Account {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (added, taken) = (r.u64()?, r.u64()?);
        let mut sent: SortedMap<ReplicaId, u64> = SortedMap::new();
        for _ in 0..r.count(2)? {
            let (to, n) = (r.replica()?, r.u64()?);
            if n == 0 || sent.last_key_value().is_some_and(|(last, _)| *last >= to) {
                return Err(r.invalid("transfers must be sorted by replica and non-zero"));
            }
            sent.insert(to, n);
        }
        Ok(Account { added, taken, sent })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Replica;
    use proptest::prelude::*;

    /// Two sites with two replicas each.
    fn id(n: usize) -> ReplicaId {
        ReplicaId::from_u128(((n as u128 / 2) << 64) + n as u128 + 1)
    }

    fn balance_by_scan(counter: &BoundedCounter, is_in_group: impl Fn(ReplicaId) -> bool) -> i128 {
        let if_in_group = |replica, n: i128| if is_in_group(replica) { n } else { 0 };
        let balance = |(dot, account): (&Dot, &Account)| {
            let moved = |(to, n): (&ReplicaId, &u64)| {
                if_in_group(*to, (*n).into()) - if_in_group(dot.replica, (*n).into())
            };
            if_in_group(dot.replica, account.net()) + account.sent.iter().map(moved).sum::<i128>()
        };
        counter.0.lasts().map(balance).sum()
    }

    proptest! {
        #[test]
        fn balances_equal_the_sums_over_all_accounts(
            steps in prop::collection::vec((0..4_usize, 0..5_u8, 0..4_usize, 1..40_u64), 1..60),
        ) {
            let mut replicas: [Replica<BoundedCounter>; 4] = core::array::from_fn(|n| Replica::new(id(n)));
            let mut changes = alloc::vec![replicas[0].edit(0, |stock, cx| stock.add(50, cx))];
            for (who, what, to, n) in steps {
                let replica = &mut replicas[who];
                match what {
                    0 => changes.push(replica.edit(0, |stock, cx| stock.add(n, cx))),
                    1 => changes.push(replica.edit(0, |stock, cx| _ = stock.take(n / 4, cx))),
                    2 => changes.push(replica.edit(0, |stock, cx| _ = stock.transfer(n / 4, id(to), cx))),
                    _ => replica.apply(&changes[n as usize % changes.len()]),
                }
                for (stock, at) in (0..4).map(|n| (replica.value(), id(n))) {
                    prop_assert_eq!(stock.balance(at), balance_by_scan(stock, |holder| holder == at));
                    prop_assert_eq!(stock.site_balance(at), balance_by_scan(stock, |holder| holder.has_site(at)));
                }
            }
        }
    }
}
