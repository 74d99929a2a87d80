//! [`Report`]: the result of a run of random schedules.

use std::fmt;

use crdt_core::testkit::situation::Situations;

use super::law::Law;
use super::schedule::Kind;
use super::story::Story;
use super::world::Counts;

/// The statistics and the result of a test run.
#[derive(Clone, Default, Debug)]
pub struct Report {
    /// The number of schedules that were run.
    pub schedules: u64,
    /// The first failure, after shrinking.
    pub failure: Option<Box<Story>>,
    pub(super) counts: Counts,
    pub(super) situations: Situations,
}

impl Report {
    pub(super) fn new(situations: Situations) -> Self {
        Report { situations, ..Report::default() }
    }

    /// Adds the report of the schedules that followed.
    pub(super) fn add(&mut self, next: Report) {
        self.schedules += next.schedules;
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
        Law::ALL.into_iter().zip(self.counts.laws)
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
        self.situations.to_string().lines().try_for_each(|line| write!(f, "\n{line}"))
    }
}
