//! [`Guide`] keeps the schedules that have reached rare situations, and makes variations of them.
//!
//! Schedules run in batches. A batch is guided by a fixed number of earlier batches and by no others, so that a run is
//! the same on any number of threads.

use std::collections::VecDeque;
use std::sync::Arc;

use crdt_core::testkit::situation::Reached;

use super::plan::Plan;
use super::rng::{Rng, mix};
use super::schedule::{Schedule, Step};
use super::world::Checks;

/// The number of schedules in a batch.
pub(super) const BATCH: u64 = 64;
/// The most batches that can run at once if there are situations.
const MAX_PARALLEL: u64 = 64;
/// A situation is rare if fewer than one in so many random schedules reach it.
const RARE: u64 = 20;
/// How many schedules are kept for each situation.
const KEPT: usize = 32;

/// Consecutive schedules of a run.
pub(super) struct Batch {
    /// The seed of the run.
    pub(super) seed: u64,
    pub(super) number: u64,
    /// At most [`BATCH`].
    pub(super) len: u64,
    pub(super) guide: Arc<Guide>,
}

/// A schedule that is yet to be run.
pub(super) struct Case {
    pub(super) schedule: Schedule,
    pub(super) checks: Checks,
    pub(super) is_variation: bool,
}

impl Batch {
    pub(super) fn cases(&self, plan: &Plan) -> Vec<Case> {
        let generate = |index: u64| {
            // Each schedule has its own seed. Mixing keeps runs with adjacent seeds from sharing schedules.
            let mut rng = Rng::new(Rng::new(mix(self.seed).wrapping_add(self.number * BATCH + index)).next());
            let recipe = plan.recipe(self.number, index);
            let random = plan.generate(&recipe, &mut rng);
            let varied = self.guide.vary(&random, recipe.max_steps, &mut rng);
            Case { is_variation: varied.is_some(), schedule: varied.unwrap_or(random), checks: recipe.checks }
        };
        (0..self.len).map(generate).collect()
    }
}

/// A schedule that has run without a failure.
pub(super) struct Outcome {
    pub(super) schedule: Schedule,
    pub(super) is_variation: bool,
    pub(super) reached: Reached,
}

/// What some batches have shown.
#[derive(Clone, Default)]
pub(super) struct Guide {
    /// The number of schedules that were not variations.
    random: u64,
    pools: Vec<Pool>,
}

/// The schedules that have reached one situation.
#[derive(Clone, Default)]
struct Pool {
    all: u64,
    /// How many of them were not variations.
    random: u64,
    /// The latest ones, each with the step that reached the situation.
    kept: VecDeque<(Arc<Schedule>, usize)>,
}

impl Guide {
    fn learn(&mut self, Outcome { schedule, is_variation, reached }: Outcome) {
        let schedule = Arc::new(schedule);
        self.random += u64::from(!is_variation);
        self.pools.resize_with(reached.len(), Pool::default);
        for (pool, step) in self.pools.iter_mut().zip(reached) {
            let Some(step) = step else { continue };
            pool.all += 1;
            pool.random += u64::from(!is_variation);
            if pool.kept.len() == KEPT {
                pool.kept.pop_front();
            }
            pool.kept.push_back((Arc::clone(&schedule), step));
        }
    }

    /// Varies a schedule that has reached a rare situation, if there is one, but only half of the time. The new steps
    /// come from `random`.
    fn vary(&self, random: &Schedule, max_steps: usize, rng: &mut Rng) -> Option<Schedule> {
        let is_rare = |pool: &&Pool| pool.all > 0 && pool.random * RARE < self.random;
        let rare: Vec<&Pool> = self.pools.iter().filter(is_rare).collect();
        if rare.is_empty() || rng.below(2) == 0 {
            return None;
        }
        // Of two choices, take the rarer situation, and the schedule that leaves more room for new steps.
        let pool = [(); 2].map(|()| rare[rng.below(rare.len())]).into_iter().min_by_key(|pool| pool.all)?;
        let kept = [(); 2].map(|()| &pool.kept[rng.below(pool.kept.len())]);
        let (parent, step) = kept.into_iter().min_by_key(|(_, step)| *step)?;

        let mut start = Schedule::clone(parent);
        start.steps.truncate(step + 1);
        if rng.below(2) == 0 {
            disturb(&mut start.steps, rng);
        }
        // As bytes, the new steps fit the replicas and links of any schedule.
        let bytes = start.to_bytes().into_iter().chain(random.to_bytes().into_iter().skip(8));
        let mut varied = Schedule::from_bytes(&Vec::from_iter(bytes));
        varied.steps.truncate(max_steps);
        Some(varied)
    }
}

/// Removes a step, swaps it with the next one, or changes one choice of an edit.
fn disturb(steps: &mut Vec<Step>, rng: &mut Rng) {
    let (at, how, len) = (rng.below(steps.len()), rng.below(4), steps.len());
    match steps.get_mut(at) {
        None => {}
        Some(Step::Edit { bytes, .. }) if how == 0 => bytes[rng.below(bytes.len())] = rng.next() as u8,
        Some(_) if how == 1 && at + 1 < len => steps.swap(at, at + 1),
        Some(_) => _ = steps.remove(at),
    }
}

/// Collects the outcomes of batches in order, and hands out the guide for each later batch.
pub(super) struct Guides {
    has_situations: bool,
    guide: Arc<Guide>,
    /// The number of batches that the guide has learned from.
    learned: u64,
    /// The outcomes of the batches after those.
    waiting: VecDeque<Vec<Outcome>>,
}

impl Guides {
    pub(super) fn new(has_situations: bool) -> Self {
        Guides { has_situations, guide: Arc::default(), learned: 0, waiting: VecDeque::new() }
    }

    /// Adds the outcomes of the next batch.
    pub(super) fn push(&mut self, outcomes: Vec<Outcome>) {
        self.waiting.extend(self.has_situations.then_some(outcomes));
    }

    /// The guide for a batch, or `None` until the batches that it depends on have ended. Ask for batches in order.
    pub(super) fn for_batch(&mut self, batch: u64) -> Option<Arc<Guide>> {
        // At first each finding matters, and later it is more useful to keep many threads busy.
        let ignored = batch.div_ceil(8).min(MAX_PARALLEL - 1);
        while self.has_situations && self.learned < batch - ignored {
            let guide = Arc::make_mut(&mut self.guide);
            self.waiting.pop_front()?.into_iter().for_each(|outcome| guide.learn(outcome));
            self.learned += 1;
        }
        Some(Arc::clone(&self.guide))
    }
}
