//! The changes that the command line can make to a counter or a set.

use crdt::dots::Cx;
use std::collections::BTreeSet;

use crdt::oplog::{Add, AwSetOp, Insert, LwwSetOp, RwSetOp, TwoPhaseOp};
use crdt::typed::{Ops, TypedDoc};

use super::element::Element;
use super::ops::{AnyOp, AnyValue};
use super::shape::Shape;
use super::store::AnyStore;
use super::{BuiltinError, DocShape};

const NOT_SUPPORTED: &str = "only counters and sets can be changed from the command line";
const NOT_A_SET: &str = "only members of sets can be removed; to count down, add a negative number";
const GROW_ONLY: &str = "this type can only grow";
const BOUNDED: &str = "its rights belong to the apps that hold them, so only they can change it";
const REMOVED_FOR_GOOD: &str = "a member that was removed from it cannot be added again";

/// A change to a counter or a set.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// Adds numbers to a counter, or members to a set.
    Add,
    /// Removes members from a set.
    Remove,
}

/// Applies a change for each of `words`, all or none. An empty document becomes one of the given type.
///
/// # Errors
/// See [`BuiltinError`].
pub fn change(
    doc: &mut TypedDoc,
    now_ms: u64,
    type_name: &str,
    change: Change,
    words: &[String],
) -> Result<(), BuiltinError> {
    let unsupported = |reason| BuiltinError::Unsupported { type_name: type_name.to_owned(), reason };
    let shape = DocShape::parse(type_name)?;
    let edit_value = |value: &mut AnyStore, cx: &mut Cx| {
        if matches!(value, AnyStore::Empty) {
            *value = AnyStore::new(&shape.value).unwrap_or_default();
        }
        words.iter().try_for_each(|word| edit_store(value, &shape.value, change, word, cx))
    };
    let edit_ops = |log: &mut Ops<AnyOp>| {
        apply_ops(log, words.iter().map(|word| to_op(&shape.value, change, word)).collect::<Result<_, _>>()?)
    };
    // An edit that fails halfway is dropped instead of committed.
    let edited = shape.enter(|| {
        let prepared = if shape.is_op_based {
            doc.prepare_ops(now_ms, edit_ops)
        } else {
            doc.prepare(now_ms, edit_value)
        };
        prepared.map(|prepared| prepared.result().clone().and_then(|()| prepared.commit()))
    });
    edited?.map_err(unsupported)
}

fn number(word: &str) -> Result<i64, String> {
    word.trim().parse().map_err(|_| format!("{word:?} is not an integer of at most 64 bits"))
}

fn member(set: &Shape, word: &str) -> Result<Element, String> {
    Element::parse(set.parameters().first().ok_or(NOT_SUPPORTED)?, word)
}

fn edit_store(
    value: &mut AnyStore,
    shape: &Shape,
    change: Change,
    word: &str,
    cx: &mut Cx,
) -> Result<(), String> {
    let member = || member(shape, word);
    match (value, change) {
        (AnyStore::PnCounter(n), Change::Add) => n.add(number(word)?, cx),
        (AnyStore::OrCounter(n), Change::Add) => n.add(number(word)?, cx),
        (AnyStore::GCounter(n), Change::Add) => {
            n.add(u64::try_from(number(word)?).map_err(|_| GROW_ONLY)?, cx)
        }
        (AnyStore::PnCounter(_) | AnyStore::OrCounter(_) | AnyStore::GCounter(_), Change::Remove) => {
            return Err(NOT_A_SET.into());
        }
        (AnyStore::BoundedCounter(..), _) => return Err(BOUNDED.into()),
        (AnyStore::AwSet(set), Change::Add) => set.insert(member()?, cx),
        (AnyStore::AwSet(set), Change::Remove) => _ = set.remove(&member()?, cx),
        (AnyStore::RwSet(set), Change::Add) => set.insert(member()?, cx),
        (AnyStore::RwSet(set), Change::Remove) => _ = set.remove(&member()?, cx),
        (AnyStore::LwwSet(set), Change::Add) => set.insert(member()?, cx),
        (AnyStore::LwwSet(set), Change::Remove) => _ = set.remove(&member()?, cx),
        (AnyStore::GSet(set), Change::Add) => _ = set.insert(member()?, cx),
        (AnyStore::GSet(_), Change::Remove) => return Err(GROW_ONLY.into()),
        (AnyStore::TwoPhaseSet(set), Change::Add) => {
            set.insert(member()?, cx);
            if !set.contains(&member()?) {
                return Err(REMOVED_FOR_GOOD.into());
            }
        }
        (AnyStore::TwoPhaseSet(set), Change::Remove) => _ = set.remove(&member()?, cx),
        _ => return Err(NOT_SUPPORTED.into()),
    }
    Ok(())
}

fn to_op(shape: &Shape, change: Change, word: &str) -> Result<AnyOp, String> {
    let member = || member(shape, word);
    Ok(match (shape.name(), change) {
        ("Add", Change::Add) => AnyOp::Add(Add(number(word)?).into()),
        ("Add", Change::Remove) => return Err(NOT_A_SET.into()),
        ("AwSetOp", Change::Add) => AnyOp::AwSetOp(AwSetOp::Insert(member()?).into()),
        ("AwSetOp", Change::Remove) => AnyOp::AwSetOp(AwSetOp::Remove(member()?).into()),
        ("RwSetOp", Change::Add) => AnyOp::RwSetOp(RwSetOp::Insert(member()?).into()),
        ("RwSetOp", Change::Remove) => AnyOp::RwSetOp(RwSetOp::Remove(member()?).into()),
        ("LwwSetOp", Change::Add) => AnyOp::LwwSetOp(LwwSetOp::Insert(member()?).into()),
        ("LwwSetOp", Change::Remove) => AnyOp::LwwSetOp(LwwSetOp::Remove(member()?).into()),
        ("TwoPhaseOp", Change::Add) => AnyOp::TwoPhaseOp(TwoPhaseOp::Insert(member()?).into()),
        ("TwoPhaseOp", Change::Remove) => AnyOp::TwoPhaseOp(TwoPhaseOp::Remove(member()?).into()),
        ("Insert", Change::Add) => AnyOp::Insert(Insert(member()?).into()),
        ("Insert", Change::Remove) => return Err(GROW_ONLY.into()),
        _ => return Err(NOT_SUPPORTED.into()),
    })
}

/// Applies the operations, and checks that those which add to a two-phase set have had their effect.
fn apply_ops(log: &mut Ops<AnyOp>, ops: Vec<AnyOp>) -> Result<(), String> {
    let mut added = BTreeSet::new();
    for op in ops {
        if let AnyOp::TwoPhaseOp(op) = &op
            && let TwoPhaseOp::Insert(member) = &**op
        {
            added.insert(member.clone());
        }
        log.apply(op);
    }
    if added.is_empty() {
        return Ok(()); // computing the value takes time for every operation in the log
    }
    match log.value() {
        AnyValue::TwoPhaseOp(members) if !added.is_subset(&members) => Err(REMOVED_FOR_GOOD.into()),
        _ => Ok(()),
    }
}
