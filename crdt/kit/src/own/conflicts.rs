//! [`Contested`] checks a document's reports of conflicts between insertions and removals against the history.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::{Conflict, Rule, Scalar};
use crdt::testkit::{Event, History, Model, Pick, Spec};
use crdt::{Doc, ReplicaId};

use super::watched::changes;
use super::{id, same};

/// A document that holds a set with two possible elements.
#[derive(Clone)]
pub(crate) struct Contested {
    doc: Doc,
    /// The conflicts that were reported to a subscriber.
    heard: BTreeSet<Met>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Edit {
    member: i64,
    is_removal: bool,
}

/// An element, the replica that inserted it, and the replica that removed it concurrently.
type Met = (String, ReplicaId, ReplicaId);

fn pairs(conflicts: impl IntoIterator<Item = Conflict>) -> BTreeSet<Met> {
    let pairs = |Conflict { rule, winner, losers, .. }| {
        assert_eq!(rule, Rule::EditStays);
        losers.into_iter().map(move |loser| (winner.value.to_string(), winner.author, loser.author))
    };
    conflicts.into_iter().flat_map(pairs).collect()
}

impl Model for Contested {
    type Command = Edit;
    type View = BTreeSet<Met>;

    fn new(me: u8) -> Self {
        // The set starts with both elements, so that the first edit can be a removal.
        let mut first = Doc::new(id(99));
        first.transact(0, |tx| (0..2).for_each(|member| tx.set("s").insert(member)));
        Contested { doc: first.fork(id(me)), heard: BTreeSet::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Edit {
        let n = pick.byte();
        Edit { member: i64::from(n / 2 % 4 == 3), is_removal: n % 2 == 1 }
    }

    fn edit(&mut self, now: u64, Edit { member, is_removal }: &Edit) {
        self.doc.transact(now, |tx| {
            if *is_removal { tx.set("s").remove(*member) } else { tx.set("s").insert(*member) }
        });
    }

    fn merge(&mut self, other: &Self) {
        let changes = changes(&mut self.doc, |doc| Model::merge(doc, &other.doc));
        for told in changes.into_iter().flat_map(|change| change.conflicts) {
            assert!(
                self.doc.conflicts().contains(&told),
                "a subscriber was told of a conflict that does not exist: {told}"
            );
            self.heard.extend(pairs([told]));
        }
    }

    fn view(&self) -> BTreeSet<Met> {
        pairs(self.doc.conflicts())
    }

    fn invariant(&self) -> Result<(), String> {
        let all = self.view();
        same!(all.difference(&self.heard).next(), None);
        Ok(())
    }

    fn reborn(&mut self, me: u8) {
        self.doc.reborn(me);
    }
}

impl Spec for Contested {
    /// A live insertion conflicts with each removal that it did not see, if both supersede a common earlier insertion.
    fn spec(history: &History<'_, Edit>) -> BTreeSet<Met> {
        (0..2).flat_map(|member| met(history, member)).collect()
    }
}

fn met(history: &History<'_, Edit>, member: i64) -> Vec<Met> {
    let edits: Vec<&Event<Edit>> = history.events().filter(|event| event.command.member == member).collect();
    let all = || edits.iter().copied().enumerate();
    // For each edit, collect the insertions that it superseded, directly or transitively. `None` is the initial insertion.
    let mut ended: BTreeMap<usize, BTreeSet<Option<usize>>> = BTreeMap::new();
    for (n, edit) in all() {
        let seen = || all().filter(|(_, other)| edit.saw(other));
        let stood = |insertion: &Event<Edit>| !seen().any(|(_, later)| later.saw(insertion));
        let standing = seen().filter(|(_, other)| !other.command.is_removal && stood(other));
        let with_theirs = standing.flat_map(|(other, _)| ended[&other].iter().copied().chain([Some(other)]));
        let its = with_theirs.chain(seen().next().is_none().then_some(None)).collect();
        ended.insert(n, its);
    }
    let stands = |edit: &Event<Edit>| !edit.command.is_removal && !all().any(|(_, later)| later.saw(edit));
    let mut met = Vec::new();
    for (i, insertion) in all().filter(|(_, edit)| stands(edit)) {
        for (r, removal) in all().filter(|(_, edit)| edit.command.is_removal && !insertion.saw(edit)) {
            if !ended[&i].is_disjoint(&ended[&r]) {
                met.push((Scalar::from(member).to_string(), id(insertion.me), id(removal.me)));
            }
        }
    }
    met
}
