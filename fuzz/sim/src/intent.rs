//! The laws of intent: a merged document has what its users meant, and not only the same value everywhere.
//!
//! [`check`] lets three replicas edit a board of cards, as apps do: each reads a value, changes it and writes it back.
//! One uses the structs of an old version of the app and is upgraded halfway, one those of the new version, and one
//! JSON. They undo and redo, and merge after each round. Every value that they write is unique, and names its card.
//! [`check_moves`] does the same for records that move between lists and keys. [`check_schemas`] generates the schema too.
//!
//! ```
//! for seed in 0..10 {
//!     crdt_sim::intent::check(seed)?;
//! }
//! # Ok::<(), crdt_sim::intent::Violation>(())
//! ```

mod app;
mod generated;
mod moves;
mod places;

use std::collections::BTreeSet;
use std::fmt;

use crdt_core::{ReplicaId, Replicated};
use crdt_doc::{Conflict, Doc, UndoManager, UndoOptions};
use crdt_testkit::internal::Rng;

use app::{Action, App};
use places::{Place, Places};

pub use generated::check_schemas;
pub use moves::check_moves;

const ROUNDS: usize = 6;
/// The most steps of one replica between two merges.
const MAX_STEPS: usize = 4;

/// What a document must do, beyond converging.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Law {
    /// A place that only one user has changed keeps that change.
    SoleChangeStays,
    /// An edit stays on the record in which it was made.
    EditStaysOnItsRecord,
    /// Writing back an unchanged value writes nothing.
    UnchangedWritesNothing,
    /// Nothing that was written vanishes without a deletion that covers it, or a listed conflict.
    NothingVanishes,
    /// An undo removes nothing that another user has written.
    UndoTakesOnlyItsOwn,
    /// Every version of the app can read the document, and all replicas agree after a merge.
    StaysReadable,
    /// A record that moves is in exactly one place, unless it was deleted.
    RecordIsInOnePlace,
    /// With one user, edits, undo, redo and loading give what they give on plain data.
    PlainData,
    /// Whatever is shown was written by somebody, and is shown once.
    NothingIsInvented,
}

/// A run that has broken a law. It displays the steps that led there.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Violation {
    /// The law.
    pub law: Law,
    /// What was found.
    pub detail: String,
    /// The steps of the run.
    pub steps: Vec<String>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "law broken: {:?}: {}", self.law, self.detail)?;
        self.steps.iter().try_for_each(|step| writeln!(f, "  {step}"))
    }
}

impl std::error::Error for Violation {}

/// Checks all laws on the run that a seed determines.
///
/// # Errors
/// The first law that is broken.
pub fn check(seed: u64) -> Result<(), Violation> {
    let mut run = Run::new(seed).map_err(|(law, detail)| Violation { law, detail, steps: Vec::new() })?;
    let result = (0..ROUNDS).try_for_each(|round| run.round(round));
    result.map_err(|(law, detail)| Violation { law, detail, steps: run.steps })
}

type Checked = Result<(), (Law, String)>;

fn require(holds: bool, law: Law, detail: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err((law, detail())) }
}

fn unreadable(error: impl fmt::Display) -> (Law, String) {
    (Law::StaysReadable, error.to_string())
}

struct User {
    name: char,
    app: App,
    doc: Doc,
    undo: UndoManager,
}

/// What the users have done since the last merge.
#[derive(Default)]
struct Round {
    /// The cards that were deleted, even if an undo has restored them since.
    deleted: BTreeSet<String>,
    /// The places that each user has changed, even if it has changed them back.
    touched: [BTreeSet<Place>; 3],
    /// The names of the users who have undone a step.
    undoers: BTreeSet<char>,
    /// The values that were written for the first time.
    written: BTreeSet<String>,
}

struct Run {
    random: Rng,
    users: [User; 3],
    steps: Vec<String>,
}

impl Run {
    fn new(seed: u64) -> Result<Self, (Law, String)> {
        let mut first = Doc::new(ReplicaId::from_u128(9));
        first.transact(1, app::create).map_err(unreadable)?;
        let users = [('A', App::Old), ('B', App::New), ('C', App::Json)].map(|(name, app)| {
            let mut doc = first.fork(ReplicaId::from_u128(name.into()));
            let undo = UndoManager::new(&mut doc, UndoOptions::default());
            User { name, app, doc, undo }
        });
        Ok(Run { random: Rng::new(seed), users, steps: Vec::new() })
    }

    fn round(&mut self, round: usize) -> Checked {
        if round == ROUNDS / 2 {
            self.users[0].app = App::New;
            self.steps.push("A upgrades".into());
        }
        let base = Places::of(&self.users[0].doc);
        let mut done = Round::default();
        for _ in 0..self.random.below(3 * MAX_STEPS) {
            let user = self.random.below(3);
            self.step(user, &mut done)?;
        }
        let before = self.users.each_ref().map(|user| Places::of(&user.doc));
        self.merge()?;
        let merged = Places::of(&self.users[0].doc);
        let stray = merged.stray_value();
        require(stray.is_none(), Law::EditStaysOnItsRecord, || stray.unwrap_or_default())?;
        done.check(&base, &before, &merged, &self.users[0].doc.conflicts())
    }

    fn step(&mut self, index: usize, round: &mut Round) -> Checked {
        let (user, number) = (&mut self.users[index], self.steps.len());
        let (now, before) = (1_000 * (number as u64 + 1), Places::of(&user.doc));
        let version = user.doc.version().clone();
        let kind = self.random.below(10);
        let name = user.name;
        match kind {
            0 | 1 => {
                self.steps.push(format!("{name} undoes"));
                user.undo.undo(&mut user.doc, now);
                round.undoers.insert(name);
                let lost = before.value_of_others_missing_in(&Places::of(&user.doc), name);
                require(lost.is_none(), Law::UndoTakesOnlyItsOwn, || lost.unwrap_or_default())?;
            }
            2 => {
                self.steps.push(format!("{name} redoes"));
                user.undo.redo(&mut user.doc, now);
            }
            3 => {
                self.steps.push(format!("{name} writes back"));
                user.doc.transact(now, |tx| user.app.edit(tx, &Action::None)).map_err(unreadable)?;
                require(*user.doc.version() == version, Law::UnchangedWritesNothing, || name.into())?;
            }
            _ => {
                let action = Action::choose(&mut self.random, &before, &format!("{name}{number}"));
                self.steps.push(format!("{name} does {action:?}"));
                user.doc.transact(now, |tx| user.app.edit(tx, &action)).map_err(unreadable)?;
                round.written.extend(action.value().map(str::to_owned));
            }
        }
        let after = Places::of(&user.doc);
        round.deleted.extend(before.cards_missing_in(&after));
        round.touched[index].extend(before.changed_in(&after));
        Ok(())
    }

    fn merge(&mut self) -> Checked {
        self.steps.push("all merge".into());
        for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
            let delta = self.users[from].doc.delta_since(self.users[to].doc.version());
            self.users[to].doc.apply(&delta).map_err(unreadable)?;
        }
        let first = &self.users[0].doc;
        let agree = self.users.iter().all(|user| user.doc.value() == first.value());
        require(agree, Law::StaysReadable, || "the replicas differ".into())?;
        app::read(first).map_err(unreadable)
    }
}

impl Round {
    /// Compares the merged document with what each user had made of the `base`.
    fn check(&self, base: &Places, before: &[Places; 3], merged: &Places, conflicts: &[Conflict]) -> Checked {
        let is_listed = |value: &str| {
            let mut losers = conflicts.iter().flat_map(|conflict| &conflict.losers);
            losers.any(|loser| loser.value.to_string().contains(value))
        };
        // An undo can restore a hidden value, while its author takes it back without seeing it.
        let may_be_withdrawn = |value: &str| {
            !self.written.contains(value) && self.undoers.iter().any(|user| places::is_by(value, *user))
        };
        for place in Places::union(before.iter().chain([base, merged])) {
            let writers = before.iter().zip(&self.touched).filter(|(_, touched)| touched.contains(place));
            let changes: Vec<Option<&str>> = writers.map(|(user, _)| user.get(place)).collect();
            let (result, is_covered) = (merged.get(place), self.deleted.contains(&place.card));
            let detail =
                || format!("{place:?} was {:?}, became {changes:?} and is {result:?}", base.get(place));
            match changes[..] {
                [] if !is_covered => require(result == base.get(place), Law::NothingVanishes, detail)?,
                [change, ..] if !is_covered && changes.iter().all(|other| *other == change) => {
                    require(
                        result == change || change.is_some_and(may_be_withdrawn),
                        Law::SoleChangeStays,
                        detail,
                    )?;
                }
                _ => {
                    let written = || changes.iter().flatten().filter(|value| self.written.contains(**value));
                    // A deleted card is listed with the values that it would show.
                    let is_kept = written().all(|value| result == Some(value) || is_listed(value))
                        || is_covered && written().any(|value| is_listed(value));
                    require(is_kept, Law::NothingVanishes, detail)?;
                }
            }
        }
        Ok(())
    }
}
