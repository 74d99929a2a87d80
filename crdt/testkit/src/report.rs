//! [`Report`]: the result of a run of random schedules.

use std::fmt;

use crdt_core::testkit::situation::Situations;

use super::law::Law;
use super::schedule::Kind;
use super::story::Counterexample;

/// The caveat for a type without a specification.
pub(super) const ONLY_CONVERGENCE: &str = "only convergence was checked, with any invariant of the type: \
     without a specification, replicas may agree on a wrong value";

/// How often each kind of step was run, and each law was checked.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Counts {
    pub(super) kinds: [u64; Kind::ALL.len()],
    pub(super) laws: [u64; Law::Progress as usize + 1],
}

impl Counts {
    pub(super) fn add(&mut self, other: &Counts) {
        self.kinds.iter_mut().zip(other.kinds).for_each(|(a, b)| *a += b);
        self.laws.iter_mut().zip(other.laws).for_each(|(a, b)| *a += b);
    }
}

/// The statistics and the result of a test run.
#[derive(Clone, Default, Debug)]
pub struct Report {
    /// The number of schedules that were run.
    pub schedules: u64,
    /// The first failure, after shrinking.
    pub failure: Option<Box<Counterexample>>,
    /// How many of the schedules have ended at a failure that was set aside.
    pub(super) set_aside: u64,
    /// The edits of the schedules that have passed.
    pub(super) passed_edits: u64,
    pub(super) counts: Counts,
    pub(super) situations: Situations,
    pub(super) caveats: Vec<&'static str>,
}

impl Report {
    pub(super) fn new(situations: Situations, has_specification: bool) -> Self {
        let caveats = if has_specification { Vec::new() } else { vec![ONLY_CONVERGENCE] };
        Report { situations, caveats, ..Report::default() }
    }

    /// Adds the report of the schedules that followed.
    pub(super) fn add(&mut self, next: Report) {
        self.schedules += next.schedules;
        self.set_aside += next.set_aside;
        self.passed_edits += next.passed_edits;
        self.counts.add(&next.counts);
        self.situations.add(&next.situations);
        self.failure = next.failure;
    }

    /// Whether every law held and every situation was reached.
    pub fn passed(&self) -> bool {
        self.failure.is_none() && self.situations.unreached().next().is_none()
    }

    /// Returns how many schedules have reached each [situation](super::reach).
    pub fn situations(&self) -> &Situations {
        &self.situations
    }

    /// Returns how many steps of each kind were run.
    pub fn steps(&self) -> impl Iterator<Item = (Kind, u64)> + '_ {
        Kind::ALL.into_iter().zip(self.counts.kinds)
    }

    /// Returns how many times each law was checked.
    pub fn laws(&self) -> impl Iterator<Item = (Law, u64)> + '_ {
        let live = [Law::Durability, Law::Progress].map(|law| (law, self.counts.laws[law as usize]));
        Law::ALL.into_iter().zip(self.counts.laws).chain(live.into_iter().filter(|(_, count)| *count > 0))
    }

    /// Returns sentences about what the run has not checked.
    pub fn caveats(&self) -> &[&'static str] {
        &self.caveats
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(failure) = &self.failure {
            return failure.fmt(f);
        }
        let laws = self.laws().filter(|(_, n)| *n > 0).count();
        let kinds = self.steps().filter(|(kind, n)| *n > 0 && *kind > Kind::Sync).count();
        let outcome = if self.passed() { "ok" } else { "every law held, but a situation was never reached" };
        write!(f, "{outcome}: {} schedules, {laws} laws, {kinds} kinds of fault", self.schedules)?;
        self.caveats.iter().try_for_each(|caveat| write!(f, "\n  {caveat}"))?;
        self.situations.to_string().lines().try_for_each(|line| write!(f, "\n{line}"))
    }
}
