//! Merges a form with the edits that have arrived while it was open.
//!
//! All three values are as the app reads them, so the merge needs neither a type nor a document:
//!
//! ```text
//! base    {title: "Depot",       notes: "Visited.",         findings: []}       when the form was opened
//! mine    {title: "North depot", notes: "Visited twice.",   findings: []}       when it is saved
//! theirs  {title: "Depot",       notes: "Visited. No gas.", findings: [valve]}  what the document shows now
//! result  {title: "North depot", notes: "Visited twice. No gas.", findings: [valve]}, with an overlap at /notes
//! ```
//!
//! The rules are those of concurrent edits, with the form as the later one. [`changes`](super::changes) then carries the
//! difference between `theirs` and the result over to what is stored.

mod leaves;
mod lists;
mod records;

use std::mem::discriminant;

use crdt_core::internal::sorted::SortedSet;

use self::records::{Arrivals, Records};
use crate::matching::ids::{IdScope, changed_id};
use crate::matching::text::diff_text;
use crate::value::convert::node::{Absent, Entries, ListKind, MapKind, Node, ScalarKind};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::point;
use crate::value::{Scalar, Value};

/// A part that both a form and somebody else have changed since the form was opened.
///
/// Texts, counters and sets have both changes. Otherwise a deletion or another variant wins over edits inside the old value,
/// and in all other cases the form wins.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Overlap {
    /// The JSON pointer of the part in the form's value, or in its base if the form has removed it.
    pub path: String,
    /// What the form showed at first. Each of the three values is `None` if there is no such part.
    pub base: Option<Value>,
    /// What the form has saved.
    pub mine: Option<Value>,
    /// What the document had just before that.
    pub theirs: Option<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Mine,
    Theirs,
}

/// What each of the three values has in one place.
#[derive(Clone, Copy, Default)]
struct Versions<'a> {
    base: Option<&'a Node>,
    mine: Option<&'a Node>,
    theirs: Option<&'a Node>,
}

impl<'a> Versions<'a> {
    fn only(side: Side, node: &'a Node) -> Self {
        match side {
            Side::Mine => Versions { mine: Some(node), ..Versions::default() },
            Side::Theirs => Versions { theirs: Some(node), ..Versions::default() },
        }
    }

    fn is_unchanged(&self, side: &Node) -> bool {
        self.base.is_some_and(|base| base.equals(side))
    }
}

/// Returns `theirs` with the changes that lead from `base` to `mine`. `scope` says which fields name a record that moves.
pub(super) fn merge(
    [base, mine, theirs]: [&Node; 3],
    scope: IdScope,
) -> Result<(Node, Vec<Overlap>), ValueError> {
    if base.equals(theirs) {
        return Ok((mine.clone(), Vec::new()));
    }
    let records = Records::of([base, mine, theirs], scope);
    let top = Versions { base: Some(base), mine: Some(mine), theirs: Some(theirs) };
    let mut merge =
        Merge { records: &records, arrivals: Arrivals::default(), path: String::new(), overlaps: Vec::new() };
    // The old place of a record may come before its new one, so a first pass only finds out where records arrive.
    merge.place(top, None);
    merge.arrivals.settle();
    merge.overlaps.clear();
    let merged = merge.place(top, None).filter(|_| merge.arrivals.are_all_placed());
    let merged =
        merged.ok_or_else(|| refusal("the form and other users have moved records into each other"))?;
    Ok((merged, merge.overlaps))
}

pub(super) fn refusal(reason: &str) -> ValueError {
    ValueErrorKind::Invalid(format!("{reason}; read the value again")).into()
}

struct Merge<'a> {
    records: &'a Records<'a>,
    arrivals: Arrivals,
    path: String,
    overlaps: Vec<Overlap>,
}

impl Merge<'_> {
    /// The result for the place under a key or an index; `None` if that is left empty.
    fn below(&mut self, key: &str, versions: Versions<'_>) -> Option<Node> {
        let len = self.path.len();
        point(&mut self.path, key);
        let merged = self.place(versions, Some(key));
        self.path.truncate(len);
        merged
    }

    fn place(&mut self, versions: Versions<'_>, key: Option<&str>) -> Option<Node> {
        match (versions.base, versions.mine, versions.theirs) {
            (_, None, None) => None,
            (None, Some(mine), None) => self.added(Side::Mine, mine, key),
            (None, None, Some(theirs)) => self.added(Side::Theirs, theirs, key),
            // Both have dragged one record here.
            (None, Some(mine), Some(_)) if self.records.follow(mine, key).is_some() => {
                self.added(Side::Mine, mine, key)
            }
            (_, Some(mine), Some(theirs)) => self.both(versions, mine, theirs),
            (Some(base), Some(kept), None) | (Some(base), None, Some(kept)) => {
                self.vacated(versions, base, kept, key)
            }
        }
    }

    fn report(&mut self, Versions { base, mine, theirs }: Versions<'_>) {
        let [base, mine, theirs] = [base, mine, theirs].map(|version| version.map(Node::to_value));
        self.overlaps.push(Overlap { path: self.path.clone(), base, mine, theirs });
    }

    /// One side has taken a value from its place, while the other has `kept` it there.
    fn vacated(&mut self, here: Versions<'_>, base: &Node, kept: &Node, key: Option<&str>) -> Option<Node> {
        let anywhere = self.records.follow(base, key).unwrap_or(here);
        let Some((mine, theirs)) = anywhere.mine.zip(anywhere.theirs) else {
            if !base.equals(kept) {
                self.report(here);
            }
            return None;
        };
        if !self.arrivals.is_stranded(base) {
            return None;
        }
        // The other side has deleted the destination of this record, which must not take the record with it.
        self.report(here);
        self.both(anywhere, mine, theirs)
    }

    /// A value that only one side has put here. The records in it may have come from elsewhere.
    fn added(&mut self, side: Side, node: &Node, key: Option<&str>) -> Option<Node> {
        if let Some(record @ Versions { base: Some(base), .. }) = self.records.follow(node, key) {
            let Some((mine, theirs)) = record.mine.zip(record.theirs) else {
                self.report(record);
                return None;
            };
            return if self.arrivals.admit(base, side) { self.both(record, mine, theirs) } else { None };
        }
        Some(match node {
            Node::Scalar(..) => node.clone(),
            Node::List(items, kind) => {
                let mut merged = Vec::new();
                for (index, item) in items.iter().enumerate() {
                    merged.extend(self.below(&index.to_string(), Versions::only(side, item)));
                }
                Node::List(merged, kind.clone())
            }
            Node::Map(entries, absent, kind) => {
                let mut merged = Entries::new();
                for (key, entry) in entries {
                    if let Some(entry) = self.below(key, Versions::only(side, entry)) {
                        merged.insert(key.clone(), entry);
                    }
                }
                Node::Map(merged, absent.clone(), kind.clone())
            }
        })
    }

    /// A value that both sides have.
    fn both(&mut self, versions: Versions<'_>, mine: &Node, theirs: &Node) -> Option<Node> {
        // A new value that both have written counts once, except that two first votes are two votes.
        let is_counter = matches!(mine, Node::Scalar(_, ScalarKind::Counter));
        if mine.equals(theirs) && versions.base.map_or(!is_counter, |base| base.equals(mine)) {
            return Some(mine.clone());
        }
        let is_overlap =
            !versions.is_unchanged(mine) && !versions.is_unchanged(theirs) && !mine.equals(theirs);
        if versions.base.is_none() {
            // Where both have started an object, one may have left a field blank, or have written only its template.
            match (adds_nothing(mine, theirs), adds_nothing(theirs, mine)) {
                (true, _) => return Some(theirs.clone()),
                (_, true) => return Some(mine.clone()),
                _ => {}
            }
        }
        // The id of the form's own record is a field like any other.
        let may_be_other_record = !self.path.is_empty();
        if let Some(winner) = winner(versions.base, [mine, theirs], may_be_other_record) {
            if is_overlap {
                self.report(versions);
            }
            return self.added(winner, if winner == Side::Mine { mine } else { theirs }, None);
        }
        Some(match (mine, theirs) {
            (Node::List(mine, kind), Node::List(theirs, _)) => {
                // To a user, a set is one field, whereas the elements of a list are things of their own.
                if matches!(kind, ListKind::Set | ListKind::Unordered(None)) && is_overlap {
                    self.report(versions);
                }
                let base = if let Some(Node::List(base, _)) = versions.base { &base[..] } else { &[] };
                Node::List(self.list(base, mine, theirs, kind), kind.clone())
            }
            (Node::Map(_, absent, kind), _) => {
                Node::Map(self.entries(versions.base, mine, theirs), absent.clone(), kind.clone())
            }
            _ if versions.is_unchanged(mine) => theirs.clone(),
            _ if versions.is_unchanged(theirs) => mine.clone(),
            _ => {
                let merged = leaves::merge(versions.base, mine, theirs);
                if !merged.equals(mine) || !merged.equals(theirs) {
                    self.report(versions);
                }
                merged
            }
        })
    }

    fn entries(&mut self, base: Option<&Node>, mine: &Node, theirs: &Node) -> Entries {
        let mut keys = SortedSet::new();
        for map in [mine, theirs] {
            if let Node::Map(entries, ..) = map {
                keys.extend(entries.keys());
            }
        }
        let mut merged = Entries::new();
        for key in keys {
            let base = base.and_then(|base| entry(base, key));
            // Serde may skip a collection once it is empty, which must not delete what the other side has added.
            let empty = base.and_then(emptied);
            let entry_of = |map| entry(map, key).or(empty.as_ref().filter(|_| skips(map, key)));
            let versions = Versions { base, mine: entry_of(mine), theirs: entry_of(theirs) };
            let Some(value) = self.below(key, versions) else { continue };
            let is_skipped = entry(mine, key).is_none() || entry(theirs, key).is_none();
            if !is_skipped || !empty.is_some_and(|empty| empty.equals(&value)) {
                merged.insert(key.clone(), value);
            }
        }
        merged
    }
}

fn entry<'n>(map: &'n Node, key: &str) -> Option<&'n Node> {
    if let Node::Map(entries, ..) = map { entries.get(key) } else { None }
}

fn skips(map: &Node, key: &str) -> bool {
    matches!(map, Node::Map(_, absent, _) if absent.skips(key))
}

/// The empty form of a collection.
fn emptied(node: &Node) -> Option<Node> {
    match node {
        _ if node.is_indivisible() => None,
        Node::List(_, kind) => Some(Node::List(Vec::new(), kind.clone())),
        Node::Map(_, Absent::Delete, kind) => Some(Node::Map(Entries::new(), Absent::Delete, kind.clone())),
        _ => None,
    }
}

/// Whether a new value is blank, or is a text or a list of which the `other` side's new value has every part.
fn adds_nothing(new: &Node, other: &Node) -> bool {
    match (new, other) {
        (Node::Scalar(Scalar::Str(new), ScalarKind::Text), Node::Scalar(Scalar::Str(other), _)) => {
            diff_text(new, other).iter().all(|(deleted, _)| deleted.is_empty())
        }
        (Node::Scalar(new, _), _) => new.is_blank(),
        (Node::List(new, _), Node::List(others, _)) => {
            let mut rest = others.iter();
            new.iter().all(|element| rest.any(|other| other.equals(element)))
        }
        _ => false,
    }
}

/// The side whose value counts as a whole; `None` if the parts of both merge.
fn winner(base: Option<&Node>, [mine, theirs]: [&Node; 2], may_be_other_record: bool) -> Option<Side> {
    let replaces =
        |old, new| is_other_value(old, new) || may_be_other_record && changed_id(old, new).is_some();
    let Some(base) = base else {
        return (replaces(theirs, mine) || has_other_tag(theirs, mine)).then_some(Side::Mine);
    };
    // A record keeps its shared fields when its variant changes, but the fields of two new variants must not mix.
    let are_rival_variants =
        has_other_tag(base, mine) && has_other_tag(base, theirs) && has_other_tag(theirs, mine);
    if are_rival_variants || replaces(base, mine) {
        Some(Side::Mine)
    } else {
        replaces(base, theirs).then_some(Side::Theirs)
    }
}

/// Whether a value is no edit of an older one, but another plain value, type or variant.
fn is_other_value(old: &Node, new: &Node) -> bool {
    let is_other_whole = || match new {
        Node::Scalar(_, ScalarKind::Text | ScalarKind::Counter | ScalarKind::Reset) => false,
        Node::Scalar(..) => !old.equals(new),
        _ => new.is_indivisible() && !old.equals(new) && new.replaces(&old.to_value()),
    };
    discriminant(old) != discriminant(new) || is_other_whole()
}

fn has_other_tag(old: &Node, new: &Node) -> bool {
    let Node::Map(_, _, MapKind::Convertible { tag, .. }) = new else { return false };
    entry(old, tag).zip(entry(new, tag)).is_none_or(|(old, new)| !old.equals(new))
}
