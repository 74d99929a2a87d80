//! [`Play`]: what the command line and the saved failures need from a kit or a live system.

use crate::exhaustive::{Coverage, ExhaustiveReport, Scope};
use crate::guide::{Batch, Outcome};
use crate::report::Report;
use crate::schedule::{Choices, Schedule};
use crate::steering::Steering;
use crate::story::{Counterexample, ReplayError};

/// Decides whether a run goes on.
pub(super) type More<'a> = &'a mut dyn FnMut(&Report) -> bool;

pub(super) trait Play: Sync {
    fn run_while(&self, seed: u64, more: More<'_>) -> Report;
    fn empty_report(&self) -> Report;
    /// Runs a batch, and adds it to `report`. Returns `None` after a failure, or if `more` has ended the run.
    fn run_batch(&self, batch: &Batch, report: &mut Report, more: More<'_>) -> Option<Vec<Outcome>>;
    fn check(&self, schedule: Schedule) -> Result<(), Box<Counterexample>>;
    fn replay(&self, text: &str) -> Result<(), ReplayError>;
    fn draw(&self, schedule: Schedule, choices: Choices) -> Counterexample;
    /// Whether a schedule has only faults that the type claims to tolerate, and no more replicas or steps than it allows.
    fn allows(&self, schedule: &Schedule) -> bool;
    fn exhaust(&self, scope: Scope, more: &mut dyn FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage);
    /// Generates a short schedule to draw.
    fn example(&self, seed: u64) -> Schedule;
    /// A Rust expression that builds the kit, for use where the type is in scope.
    fn source(&self) -> String;

    /// The same kit with another limit on the length of schedules. A live system has none.
    fn with_steps(&self, _most: usize) -> Option<Box<dyn Play>> {
        None
    }

    /// The same kit, but it avoids and ignores some failures. A live system cannot.
    fn steered(&self, _steering: &Steering) -> Option<Box<dyn Play>> {
        None
    }

    /// Changes the choices of a saved schedule, so that its edits have these commands again. Fails with the first command
    /// that no choices give.
    fn with_commands(
        &self,
        schedule: Schedule,
        _choices: Choices,
        _commands: &[String],
    ) -> Result<Schedule, String> {
        Ok(schedule)
    }

    /// Whether another build repeats each schedule that fails.
    fn has_control(&self) -> bool {
        false
    }

    /// Whether its schedules must run one at a time, and not in batches.
    fn is_live(&self) -> bool {
        false
    }
}
