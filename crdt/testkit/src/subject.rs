//! [`Subject`] is a named, type-erased kit, so that one program can test many types.

use std::fmt;

use super::exhaustive::{Coverage, ExhaustiveReport, Scope};
use super::kit::Kit;
use super::model::Model;
use super::play::Play;
use super::report::Report;
use super::schedule::{Choices, Schedule};
use super::steering::Steering;
use super::story::{Counterexample, ReplayError};

/// A named [`Kit`] for [`cli`](super::cli()) to list and run.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::testkit::{Kit, Subject};
///
/// let set = Subject::new("aw-set", "add wins", Kit::<Replica<AwSet<u8>>>::new().deltas());
/// assert!(set.run_while(1, &mut |report| report.schedules < 50).failure.is_none());
/// ```
pub struct Subject {
    name: &'static str,
    about: &'static str,
    wrong: bool,
    kit: Box<dyn Play>,
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subject").field("name", &self.name).field("wrong", &self.wrong).finish()
    }
}

impl Subject {
    /// Creates a subject with a name and a one-line description.
    pub fn new<T: Model + 'static>(name: &'static str, about: &'static str, kit: Kit<T>) -> Self {
        Self::of(name, about, Box::new(kit.engine().clone()))
    }

    pub(super) fn of(name: &'static str, about: &'static str, kit: Box<dyn Play>) -> Self {
        Subject { name, about, wrong: false, kit }
    }

    /// Creates a subject with a known bug. Its test fails if the kit does not find the bug.
    pub fn wrong<T: Model + 'static>(name: &'static str, mistake: &'static str, kit: Kit<T>) -> Self {
        Subject { wrong: true, ..Self::new(name, mistake, kit) }
    }

    /// Returns the name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the description, or the known bug.
    pub fn about(&self) -> &'static str {
        self.about
    }

    /// Whether the subject has a known bug.
    pub fn is_wrong(&self) -> bool {
        self.wrong
    }

    /// See [`Play::with_steps`].
    pub(super) fn with_steps(&self, most: usize) -> Option<Subject> {
        Some(Subject { kit: self.kit.with_steps(most)?, ..*self })
    }

    /// See [`Play::steered`].
    pub(super) fn steered(&self, steering: &Steering) -> Option<Subject> {
        Some(Subject { kit: self.kit.steered(steering)?, ..*self })
    }

    pub(super) fn kit(&self) -> &dyn Play {
        &*self.kit
    }

    /// Runs random schedules. See [`Kit::run_while`].
    pub fn run_while(&self, seed: u64, more: &mut dyn FnMut(&Report) -> bool) -> Report {
        self.kit.run_while(seed, more)
    }

    /// Runs one schedule. See [`Kit::check_schedule`].
    ///
    /// # Errors
    /// Returns the shrunk counterexample if a law fails.
    pub fn check_schedule(&self, schedule: Schedule) -> Result<(), Box<Counterexample>> {
        self.kit.check(schedule)
    }

    /// Runs the schedule that the bytes encode. See [`Kit::check`].
    ///
    /// # Errors
    /// Returns the shrunk counterexample if a law fails.
    pub fn check(&self, bytes: &[u8]) -> Result<(), Box<Counterexample>> {
        self.kit.check(Schedule::from_bytes(bytes))
    }

    /// Runs a recorded schedule. See [`Kit::replay`].
    ///
    /// # Errors
    /// Fails if the text is not a valid replay, or if a law fails.
    pub fn replay(&self, text: &str) -> Result<(), ReplayError> {
        self.kit.replay(text)
    }

    /// Traces a schedule. See [`Kit::draw`].
    pub fn draw(&self, schedule: Schedule) -> Counterexample {
        self.kit.draw(schedule, Choices::WithPalette)
    }

    /// Runs every schedule in a scope. See [`Kit::exhaustive_while`].
    pub fn exhaustive_while(&self, scope: Scope, more: &mut dyn FnMut(u64) -> bool) -> ExhaustiveReport {
        self.exhaust(scope, more).0
    }

    /// Runs every schedule in a scope, and says what was covered. See [`Kit::exhaust`].
    pub fn exhaust(&self, scope: Scope, more: &mut dyn FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage) {
        self.kit.exhaust(scope, more)
    }
}
