//! Ready-made specifications, which check that replicas converge to the right value.
//!
//! One method of [`Kit`](crate::Kit), such as [`add_wins_set`](crate::Kit::add_wins_set), selects a specification. It
//! says which commands and views the type must have. Each of the commands in this module has a `pick` function for
//! [`Model::command`](crate::Model::command).
//!
//! This set converges, but an element that was removed once can never be added again:
//!
//! ```
//! use std::collections::BTreeSet;
//! use crdt::testkit::semantics::SetCommand;
//! use crdt::testkit::{Kit, Model, Pick};
//!
//! #[derive(Clone, Default)]
//! struct Set { added: BTreeSet<u8>, removed: BTreeSet<u8> }
//!
//! impl Model for Set {
//!     type Command = SetCommand;
//!     type View = BTreeSet<u8>;
//!     fn new(_me: u8) -> Self {
//!         Set::default()
//!     }
//!     fn command(&self, pick: &mut Pick<'_>) -> SetCommand {
//!         SetCommand::pick(pick)
//!     }
//!     fn edit(&mut self, _now: u64, command: &SetCommand) {
//!         match command {
//!             SetCommand::Add(element) => self.added.insert(*element),
//!             SetCommand::Remove(element) => self.removed.insert(*element),
//!         };
//!     }
//!     fn merge(&mut self, other: &Self) {
//!         self.added.extend(&other.added);
//!         self.removed.extend(&other.removed);
//!     }
//!     fn view(&self) -> BTreeSet<u8> {
//!         &self.added - &self.removed
//!     }
//! }
//!
//! assert!(Kit::<Set>::new().run(1, 200).passed());
//! // In a test: crdt::fuzz_crdt!(set: Set, add_wins_set);
//! assert!(!Kit::<Set>::new().add_wins_set().run(1, 200).passed());
//! ```
//!
//! A specification accepts every result that a usual algorithm gives. It does not say which of two concurrent writes
//! wins, or in which order concurrent insertions end up.

mod commands;
mod keyed;
mod sequence;

use std::collections::BTreeSet;
use std::fmt;

use crate::model::Known;

pub use commands::{ListCommand, MapCommand, SetCommand, TextCommand};
#[doc(hidden)]
pub use crdt_core::testkit::Palette;

/// A ready-made specification.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Semantics {
    /// The value is the sum of all increments and decrements.
    Counter,
    /// A counter without decrements.
    GrowOnlyCounter,
    /// The set has every element that was added.
    GrowOnlySet,
    /// The set has an element if no removal has seen one of its additions.
    AddWinsSet,
    /// The set has an element if it was added after all of its removals.
    RemoveWinsSet,
    /// The register holds one of the writes that no other write has seen.
    LwwRegister,
    /// The register holds all writes that no other write has seen.
    MvRegister,
    /// Each key follows one of its writes and removals that no other has seen.
    Map,
    /// The list has the elements that were inserted and not deleted, in the order in which their authors saw them.
    /// Elements that were inserted one after the other are not interleaved with concurrent insertions, unless the kit
    /// [allows that](crate::Kit::allow_interleaving).
    List,
    /// A list of characters.
    Text,
}

/// Each specification, with its name and the other names that it is known by.
const NAMES: [(Semantics, &[&str]); 10] = [
    (Semantics::Counter, &["counter", "pn-counter"]),
    (Semantics::GrowOnlyCounter, &["grow-only-counter", "g-counter"]),
    (Semantics::GrowOnlySet, &["grow-only-set", "g-set"]),
    (Semantics::AddWinsSet, &["add-wins-set", "aw-set", "or-set"]),
    (Semantics::RemoveWinsSet, &["remove-wins-set", "rw-set"]),
    (Semantics::LwwRegister, &["lww-register", "last-writer-wins-register", "last-writer-register"]),
    (Semantics::MvRegister, &["mv-register", "multi-value-register"]),
    (Semantics::Map, &["map"]),
    (Semantics::List, &["list"]),
    (Semantics::Text, &["text"]),
];

impl Semantics {
    /// Finds a specification by its name. Case, spaces, hyphens and underscores do not matter.
    ///
    /// # Errors
    /// Returns a message that lists the names.
    pub fn named(name: &str) -> Result<Self, String> {
        let letters = |name: &str| name.to_lowercase().replace([' ', '-', '_'], "");
        let found = NAMES.iter().find(|(_, names)| names.iter().any(|known| letters(known) == letters(name)));
        found.map(|(semantics, _)| *semantics).ok_or_else(|| {
            format!(
                "the specification {name:?} is not one of {}",
                NAMES.map(|(_, names)| names[0]).join(", ")
            )
        })
    }

    /// Checks a view against the edits that it must or may include.
    pub(crate) fn check(
        self,
        edits: &[&Record],
        shown: &Shown,
        may_interleave: bool,
    ) -> Result<(), Violation> {
        match shown {
            Shown::Number(number) => check_counter(edits, *number),
            Shown::Entries(entries) => keyed::check(self, edits, entries),
            Shown::Sequence(items) => sequence::check(edits, items, may_interleave),
        }
    }
}

impl fmt::Display for Semantics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NAMES[*self as usize].1[0])
    }
}

/// A command as a specification sees it, with keys and values as text.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    Count(i128),
    /// Sets or removes a key. A set's elements are keys with an empty value, and a register has the empty key.
    Write(String, Option<String>),
    Insert(usize, Vec<String>),
    /// The position and the number of elements.
    Delete(usize, usize),
}

/// A view as a specification sees it.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shown {
    Number(i128),
    /// Keys and values, as in [`Action::Write`].
    Entries(Vec<(String, String)>),
    Sequence(Vec<String>),
}

/// What is known about one edit. A simulation knows everything; in a live system, deliveries and losses are hidden.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) id: usize,
    pub(crate) action: Action,
    /// The author's view before the edit.
    pub(crate) before: Shown,
    /// The edits that the author had certainly seen.
    pub(crate) saw: Known,
    /// A superset of `saw`.
    pub(crate) may_have_seen: Known,
    /// Whether the view may lack this edit.
    pub(crate) is_optional: bool,
}

impl Record {
    /// Describes an edit of a simulation.
    pub(crate) fn exact(id: usize, action: Action, before: Shown, saw: Known) -> Self {
        Record { id, action, before, saw, may_have_seen: saw, is_optional: false }
    }

    /// The number of the edit in the picture.
    fn number(&self) -> usize {
        self.id + 1
    }
}

/// How a view differs from the specification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Violation(pub(crate) String);

fn check_counter(edits: &[&Record], shown: i128) -> Result<(), Violation> {
    let mut sums = BTreeSet::from([0_i128]);
    for edit in edits {
        let Action::Count(amount) = edit.action else { continue };
        let with_edit = Vec::from_iter(sums.iter().map(|sum| sum.saturating_add(amount)));
        if !edit.is_optional {
            sums.clear();
        }
        sums.extend(with_edit);
    }
    if sums.contains(&shown) {
        return Ok(());
    }
    let sums = Vec::from_iter(sums.iter().map(i128::to_string)).join(" or ");
    Err(Violation(format!("the edits add up to {sums}, so an increment was lost or counted twice")))
}
