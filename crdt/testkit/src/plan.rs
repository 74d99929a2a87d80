//! [`Plan`]: which schedules a kit runs, and how closely it checks each.

use crate::rng::Rng;
use crate::schedule::{Kind, Schedule, Step};
use crate::topology::Topology;
use crate::world::Checks;

/// The default for the most steps. It is also the most at which running replicas are copied.
pub(super) const SHORT_STEPS: usize = 40;
/// The default for running replicas, whose steps are cheap because they are seldom copied.
const LONG_STEPS: usize = 160;
/// The most steps of a random schedule that copies running replicas. Its cost grows with the square of its length.
pub(super) const COPIED_STEPS: usize = 12;

type Generator = fn(&mut Rng, (u8, u8), usize, &[Kind]) -> Schedule;

#[derive(Clone, Copy, Default)]
pub(super) struct Plan {
    pub(super) is_running: bool,
    /// Whether running replicas are copied in a third of the schedules, and not only in a few short ones.
    pub(super) is_thorough: bool,
    pub(super) has_rollbacks: bool,
    pub(super) has_clones: bool,
    pub(super) has_true_clocks: bool,
    /// Whether the other replicas exchange only with the first.
    pub(super) is_star: bool,
    /// The user's limits. Without them, schedules from bytes are run unchanged.
    pub(super) replicas: Option<(u8, u8)>,
    pub(super) steps: Option<usize>,
}

/// How one random schedule is made and checked.
pub(super) struct Recipe {
    generator: Generator,
    pub(super) max_steps: usize,
    pub(super) checks: Checks,
}

impl Plan {
    /// Returns the kinds of step that are enabled.
    pub(super) fn kinds(&self) -> Vec<Kind> {
        let is_enabled = |kind: &Kind| match kind {
            Kind::Save | Kind::Rollback => self.has_rollbacks,
            Kind::Copy => self.has_clones,
            Kind::Skew => !self.has_true_clocks,
            _ => true,
        };
        Kind::ALL.into_iter().filter(is_enabled).collect()
    }

    /// The recipe for the schedule at `index` in a batch.
    pub(super) fn recipe(&self, batch: u64, index: u64) -> Recipe {
        let faulty: Generator = if index % 3 == 2 { Schedule::colliding } else { Schedule::random };
        if !self.is_running {
            // Most mistakes show in the first batch, in a schedule with many faults and few edits.
            let generator = if batch > 0 && index % 3 == 1 { Schedule::session } else { faulty };
            return Recipe {
                generator,
                max_steps: self.steps.unwrap_or(SHORT_STEPS),
                checks: Checks::Copies,
            };
        }
        let most = self.steps.unwrap_or(LONG_STEPS);
        let (generator, max_steps, checks): (Generator, _, _) = if self.is_thorough {
            match index % 16 {
                0 | 10 => (faulty, SHORT_STEPS, Checks::Copies),
                2 | 7 | 11 | 14 => (Schedule::colliding, SHORT_STEPS, Checks::Copies),
                1 | 5 | 9 | 13 => (faulty, SHORT_STEPS, Checks::Steps),
                4 => (Schedule::session, 2 * SHORT_STEPS, Checks::Steps),
                12 => (Schedule::overtaking, SHORT_STEPS, Checks::Steps),
                _ => (Schedule::session, most, Checks::End),
            }
        } else {
            // Reading a library's document costs several edits, and most of its bugs need many edits.
            match index % 32 {
                7 => (faulty, COPIED_STEPS, Checks::Copies),
                0 | 13 | 20 => (faulty, SHORT_STEPS, Checks::Steps),
                5 | 16 | 27 => (Schedule::overtaking, SHORT_STEPS, Checks::Steps),
                10 | 24 => (Schedule::session, SHORT_STEPS, Checks::Steps),
                _ => (Schedule::session, most, Checks::End),
            }
        };
        Recipe { generator, max_steps: max_steps.min(most), checks }
    }

    pub(super) fn generate(&self, recipe: &Recipe, rng: &mut Rng) -> Schedule {
        self.linked((recipe.generator)(rng, self.replicas.unwrap_or((2, 4)), recipe.max_steps, &self.kinds()))
    }

    /// Restricts a schedule to the links that this plan allows.
    pub(super) fn linked(&self, mut schedule: Schedule) -> Schedule {
        if !self.is_star {
            return schedule;
        }
        schedule.topology = Topology::Star;
        for (index, step) in schedule.steps.iter_mut().enumerate() {
            if let Step::Sync { from, to, .. } | Step::Send { from, to, .. } = step
                && *from != 0
                && *to != 0
            {
                // The server takes the place of either client in turn, so that there are as many uploads as downloads.
                let replaced = if index % 2 == 0 { to } else { from };
                *replaced = 0;
            }
        }
        schedule
    }

    /// Restricts a schedule to the kinds of step, the replicas and the length that this plan allows.
    pub(super) fn fitted(&self, mut schedule: Schedule) -> Schedule {
        let kinds = self.kinds();
        schedule.steps.retain(|step| kinds.contains(&step.kind()));
        schedule.steps.truncate(self.steps.unwrap_or(Schedule::MAX_STEPS));
        let mut bytes = schedule.to_bytes();
        if let (Some((low, high)), Some(replicas)) = (self.replicas, bytes.first_mut())
            && !(low..=high).contains(&schedule.replicas)
        {
            // Decoding the bytes again maps the steps onto the new number of replicas.
            *replicas = low - 2 + *replicas % (high - low + 1);
        }
        self.linked(Schedule::from_bytes(&bytes))
    }
}
