//! Exhaustive search: runs every schedule up to a small size.
//!
//! Most bugs appear with three replicas and a few edits, and at that size enumeration is more reliable than
//! random testing. The search only finds a failure. It then becomes a schedule, which is run, shrunk and drawn like any
//! other.

mod path;
mod search;
mod space;

use std::fmt;

use super::faces::Faces;
use super::law::Broken;
use super::model::Known;
use super::panics::caught;
use super::schedule::{Schedule, Step};
use super::story::Counterexample;
use search::Search;
use space::Space;

/// The bounds of an exhaustive search.
///
/// ```
/// use crdt::testkit::Scope;
/// assert_eq!(Scope::new(2, 3, 4).to_string(), "2 replicas × 3 edits, 4 commands");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scope {
    /// The number of replicas, from 2 to 8.
    pub replicas: u8,
    /// The maximum number of edits by one replica.
    pub edits: u8,
    /// The maximum number of edits in total. If it is less than `replicas * edits`, every way to divide the
    /// edits among the replicas is tried.
    pub total: u8,
    /// The number of commands to try. They come from [`Model::command`](crate::Model::command) with a first byte of 0, 1, 2 and so
    /// on.
    pub commands: u8,
}

impl Scope {
    /// Creates a scope in which each replica makes `edits` edits.
    pub const fn new(replicas: u8, edits: u8, commands: u8) -> Self {
        Scope { replicas, edits, total: u8::MAX, commands }
    }

    /// Creates a scope with `total` edits, divided among the replicas in every way.
    ///
    /// ```
    /// use crdt::testkit::Scope;
    /// assert_eq!(Scope::shared(3, 4, 2).to_string(), "3 replicas with 4 edits among them, 2 commands");
    /// ```
    pub const fn shared(replicas: u8, total: u8, commands: u8) -> Self {
        Scope { replicas, edits: total, total, commands }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scope { replicas, edits, total, commands } = *self;
        if total >= replicas.saturating_mul(edits) {
            write!(f, "{replicas} replicas × {edits} edits")?;
        } else if total <= edits {
            write!(f, "{replicas} replicas with {total} edits among them")?;
        } else {
            write!(f, "{replicas} replicas with {total} edits among them, at most {edits} each")?;
        }
        write!(f, ", {commands} command{}", if commands == 1 { "" } else { "s" })
    }
}

/// The statistics and the result of an exhaustive search.
#[derive(Clone, Default, Debug)]
pub struct ExhaustiveReport {
    /// The number of different ways in which all edits were made and reached all replicas. Schedules that take each
    /// replica through the same states count once.
    pub schedules: u64,
    /// The number of states of the whole system in which the laws were checked.
    pub states: u64,
    /// The number of edits that changed a replica's view. Zero means that the search tested nothing, because
    /// the first [commands](crate::Model::command) have no effect.
    pub edits: u64,
    /// The first failure, after shrinking.
    pub failure: Option<Box<Counterexample>>,
}

/// How much of its scope an exhaustive search has covered.
#[derive(Clone, Default, Debug)]
pub struct Coverage {
    is_complete: bool,
    /// The number of edits up to which the search is complete.
    edits: u8,
    /// The same for schedules with one detour, if there were detours. See [`search`].
    edits_with_detour: Option<u8>,
    commands: u8,
    has_fingerprints: bool,
    has_skipped_op: bool,
    has_skipped_early_ops: bool,
}

impl Coverage {
    /// Whether the search has reached the end of its scope, and was not stopped by its caller or for lack of memory.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Whether every order of edits and deliveries was searched, with any delays, losses and duplicates.
    pub fn has_every_order(&self) -> bool {
        self.is_complete
            && self.edits_with_detour.is_none()
            && !self.has_skipped_op
            && !self.has_skipped_early_ops
    }

    /// Describes each kind of schedule that was not searched.
    pub fn left_out(&self) -> Vec<String> {
        let mut all = Vec::new();
        if !self.is_complete {
            all.push(format!(
                "some schedules with {} or more edits, because the search was stopped",
                self.edits + 1
            ));
        }
        if let Some(edits) = self.edits_with_detour {
            let (delta, reason) = match self.has_fingerprints {
                true => ("a late delta", "such messages change the internal state"),
                false => ("a delta", "the type has no `internals` by which to recognize equal states"),
            };
            let first = if edits < self.edits {
                format!(", or the first one in schedules with {} or more edits", edits + 1)
            } else {
                String::new()
            };
            all.push(format!(
                "what follows the second message that is a duplicate, out of date or {delta}{first}, because {reason}"
            ));
        }
        if self.has_skipped_early_ops {
            all.push("operations that arrive early, unless `buffers` is turned off".to_owned());
        }
        if self.has_skipped_op {
            all.push("operations that overtake four or more others".to_owned());
        }
        all.push(format!(
            "every command whose first choice is not among the first {}, or that has a later choice other than the first",
            self.commands
        ));
        all.push("restarts, backups and the passing of time".to_owned());
        all
    }
}

/// Makes a counterexample of the first of these schedules that fails, or else of the failure that the search has seen.
type Explain<'a> = &'a dyn Fn(&[Schedule; 3], Box<Broken>) -> Box<Counterexample>;

pub(super) fn search(
    faces: &Faces,
    scope: Scope,
    more: &mut dyn FnMut(u64) -> bool,
    explain: Explain<'_>,
) -> (ExhaustiveReport, Coverage) {
    let replicas = scope.replicas.clamp(2, Schedule::MAX_REPLICAS);
    let edits = scope.edits.min((Known::MAX / usize::from(Schedule::MAX_REPLICAS)) as u8);
    let total = scope.total.min(replicas.saturating_mul(edits));
    let scope = Scope { replicas, edits, total, commands: scope.commands.max(1) };

    let mut space = Space::new(faces, replicas);
    let mut search = Search::new(&mut space, scope, more);
    let has_skipped_early_ops = faces.buffers && faces.has_early_ops();
    let mut coverage = Coverage { commands: scope.commands, has_skipped_early_ops, ..Coverage::default() };
    let no_sides: &[(&str, String)] = &[];
    let found =
        caught(|| search.run(&mut coverage).map_or(Ok(()), |law| Err(Broken::new(law, &[], no_sides))));
    let failure = found.err().map(|broken| {
        let schedule = |stop_clocks| Schedule {
            replicas,
            steps: search.steps(stop_clocks),
            ..Schedule::from_bytes(&[])
        };
        // The final exchange of every schedule can often take the place of a last step.
        let mut shorter = schedule(false);
        if let Some(&Step::Sync { form, .. }) = shorter.steps.last() {
            shorter.steps.pop();
            shorter.form = form;
        }
        explain(&[shorter, schedule(false), schedule(true)], broken)
    });
    let (states, schedules) = search.counts();
    (ExhaustiveReport { schedules, states, edits: space.effective_edits(), failure }, coverage)
}
