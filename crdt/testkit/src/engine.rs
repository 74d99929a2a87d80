//! [`Engine`] runs, shrinks and draws the schedules of one type. It is what a [`Kit`](crate::Kit) configures.

use std::time::Duration;

use crdt_core::testkit::situation::{self, Situations};

use crate::exhaustive::{self, Coverage, ExhaustiveReport, Scope};
use crate::faces::Faces;
use crate::guide::{BATCH, Batch, Guides, Outcome};
use crate::law::{Broken, Law};
use crate::panics::{caught, quietly};
use crate::plan::{COPIED_STEPS, Plan, SHORT_STEPS};
use crate::play::{More, Play};
use crate::report::{Counts, Report};
use crate::rng::Rng;
use crate::schedule::{Choices, Kind, Schedule};
use crate::shrink::shrink;
use crate::story::{self, Counterexample, ReplayError};
use crate::time::now;
use crate::trace::Trace;
use crate::world::{Checks, Pace, World};

const SHRINK_TRIES: usize = 20_000;
const NEEDS_COPIES: &str = "this law was checked on copies that repeat a replica's calls; \
    if the type uses random ids or the system clock, declare it `nondeterministic`";
const NO_COPIES: &str =
    "a `nondeterministic` type cannot be copied, which the laws of merge and exhaustive searches need";
const FEW_COPIES: &str =
    "the laws of merge were checked on a sample of short schedules; `thorough` checks more";
const NEEDS_NO_READS: &str = "this failure shows only if the replicas are not read after each step";

/// See [`Kit::rehearse`](crate::Kit::rehearse).
type Rehearse = fn(&dyn Fn());

#[derive(Clone)]
pub(super) struct Engine {
    pub(super) type_name: &'static str,
    pub(super) faces: Faces,
    pub(super) plan: Plan,
    pub(super) situations: Situations,
    pub(super) rehearse: Option<Rehearse>,
    pub(super) shrink_time: Option<Duration>,
}

/// A broken law, with the index of the step at which it was noticed.
struct Failure {
    step: usize,
    broken: Box<Broken>,
}

struct Played {
    failure: Option<Failure>,
    counts: Counts,
    needed_choices: Choices,
    /// Empty unless tracing was requested.
    trace: Trace,
}

impl Engine {
    /// The ways in which a given schedule is run, from the cheapest to the most thorough.
    fn checks_for(&self, schedule: &Schedule) -> &'static [Checks] {
        match (self.plan.is_running, schedule.steps.len()) {
            (false, _) => &[Checks::Copies],
            (true, ..=SHORT_STEPS) => &[Checks::End, Checks::Steps, Checks::Copies],
            (true, _) => &[Checks::End, Checks::Steps],
        }
    }

    /// Shrinks a schedule that has failed, and traces the result.
    fn counterexample(
        &self,
        mut schedule: Schedule,
        found_by: Checks,
        failure: Failure,
    ) -> Box<Counterexample> {
        let from = schedule.steps.len();
        // If calls were sent ahead, only a traced run tells the step that has failed.
        let traced = self.play_with(&schedule, Choices::WithPalette, found_by, Pace::Traced);
        let failure = traced.failure.unwrap_or(failure);
        schedule.steps.truncate(failure.step.saturating_add(1));

        let mut story = Counterexample::new(schedule.clone(), traced.needed_choices, traced.trace);
        if self.shrink_time != Some(Duration::ZERO) {
            let shrunk = self.shrunk(schedule, found_by, failure.broken.law);
            // A flaky failure can lead the shrinker to a schedule that passes.
            if shrunk.law().is_some() {
                story = shrunk;
            }
        }
        story.from = from;
        if story.trace.broken.is_none() {
            let mut broken = *failure.broken;
            let again = "the law holds: the type is not deterministic";
            broken.sides.push(("on a second run".to_owned(), again.to_owned()));
            story.trace.broken = Some(broken);
        }
        Box::new(story)
    }

    fn shrunk(&self, mut schedule: Schedule, found_by: Checks, law: Law) -> Counterexample {
        let deadline = self.shrink_time.and_then(|time| now().checked_add(time));
        let has_time = || deadline.is_none_or(|deadline| now() < deadline);
        let smallest = |schedule, checks, law| {
            let is_same = |failure: Failure| failure.broken.law == law;
            let fails = |candidate: &Schedule| {
                has_time() && self.play(candidate, checks).failure.is_some_and(is_same)
            };
            shrink(schedule, SHRINK_TRIES, &fails)
        };
        schedule = smallest(schedule, found_by, law);
        // More checks notice a fault earlier and name its law more exactly. Now the schedule is short enough for them.
        for checks in [Checks::Steps, Checks::Copies] {
            let is_cheap = checks < Checks::Copies || schedule.steps.len() <= COPIED_STEPS;
            let is_worthwhile = checks > found_by && is_cheap && has_time();
            if is_worthwhile && let Some(earlier) = self.play(&schedule, checks).failure {
                schedule = smallest(schedule, checks, earlier.broken.law);
            }
        }
        let unfinished = (!has_time()).then(|| "the time for shrinking ran out".to_owned());
        let mut story = self.draw(schedule, Choices::WithPalette);
        story.remark = story.remark.or(unfinished);
        story
    }

    /// Says what is special about a failure of running replicas that only these checks find.
    fn remark(&self, schedule: &Schedule, choices: Choices, checks: Checks) -> Option<&'static str> {
        match checks {
            Checks::End => Some(NEEDS_NO_READS),
            Checks::Copies if self.plan.is_running => {
                let without_copies = self.play_with(schedule, choices, Checks::Steps, Pace::Bulk);
                without_copies.failure.is_none().then_some(NEEDS_COPIES)
            }
            _ => None,
        }
    }

    /// Traces one run of a schedule, with the checks that [`Play::draw`] tries first.
    pub(super) fn trace(&self, schedule: Schedule) -> Counterexample {
        let checks = self.checks_for(&schedule);
        self.trace_with(schedule, Choices::WithPalette, checks[checks.len() - 1])
    }

    fn trace_with(&self, schedule: Schedule, choices: Choices, checks: Checks) -> Counterexample {
        let Played { trace, needed_choices, .. } = self.play_with(&schedule, choices, checks, Pace::Traced);
        Counterexample::new(schedule, needed_choices, trace)
    }

    fn play(&self, schedule: &Schedule, checks: Checks) -> Played {
        self.play_with(schedule, Choices::WithPalette, checks, Pace::Exact)
    }

    fn play_with(&self, schedule: &Schedule, choices: Choices, checks: Checks, pace: Pace) -> Played {
        let mut world = World::new(&self.faces, schedule, choices, checks, pace);
        let mut step = 0;
        let result = caught(|| {
            world.start();
            for next in &schedule.steps {
                world.step(next)?;
                step += 1;
                situation::begin_step(step);
            }
            world.settle(schedule.form)
        });

        let ends =
            if pace == Pace::Traced { quietly(|| world.ends()).unwrap_or_default() } else { Vec::new() };
        let counts = world.counts();
        let needed_choices = world.needed_choices();
        let trace = world.take_trace().unwrap_or(Trace::new(schedule.replicas));
        let dropped = caught(|| {
            drop(world);
            // A call that was put off, such as freeing a damaged replica, must not fail during the next schedule.
            self.faces.flush();
            Ok(())
        });
        let broken = result.and(dropped).err();
        let trace = Trace { ends, broken: broken.as_deref().cloned(), ..trace };
        Played { failure: broken.map(|broken| Failure { step, broken }), counts, needed_choices, trace }
    }
}

impl Play for Engine {
    fn run_while(&self, seed: u64, more: More<'_>) -> Report {
        let mut report = self.empty_report();
        let mut guides = Guides::new(!self.situations.is_empty());
        for number in 0.. {
            let Some(guide) = guides.for_batch(number) else { break };
            let batch = Batch { seed, number, len: BATCH, guide };
            let Some(outcomes) = self.run_batch(&batch, &mut report, more) else { break };
            guides.push(outcomes);
        }
        report
    }

    fn empty_report(&self) -> Report {
        let mut report = Report::new(self.situations.clone(), self.faces.has_specification());
        if !self.faces.is_deterministic {
            report.caveats.push(NO_COPIES);
        } else if self.plan.is_running && !self.plan.is_thorough {
            report.caveats.push(FEW_COPIES);
        }
        report
    }

    fn run_batch(&self, batch: &Batch, report: &mut Report, more: More<'_>) -> Option<Vec<Outcome>> {
        let cases = batch.cases(&self.plan);
        let mut outcomes = Vec::new();
        for (index, case) in cases.iter().enumerate() {
            if !more(report) {
                return None;
            }
            if let Some(rehearse) = self.rehearse.filter(|_| index == 0) {
                rehearse(&|| {
                    for case in &cases {
                        self.play(&case.schedule, case.checks);
                    }
                });
            }
            let schedule = case.schedule.clone();
            let play = || self.play_with(&schedule, Choices::WithPalette, case.checks, Pace::Bulk);
            let (played, reached) = report.situations.observe_steps(play);
            report.schedules += 1;
            report.counts.add(&played.counts);
            if let Some(failure) = played.failure {
                report.failure = Some(self.counterexample(schedule, case.checks, failure));
                return None;
            }
            outcomes.push(Outcome { schedule, is_variation: case.is_variation, reached });
        }
        Some(outcomes)
    }

    fn check(&self, schedule: Schedule) -> Result<(), Box<Counterexample>> {
        let schedule = self.plan.fitted(schedule);
        for &checks in self.checks_for(&schedule) {
            if let Some(failure) = self.play(&schedule, checks).failure {
                return Err(self.counterexample(schedule, checks, failure));
            }
        }
        Ok(())
    }

    fn replay(&self, text: &str) -> Result<(), ReplayError> {
        let (schedule, choices) = story::parse(text)?;
        let story = self.draw(schedule, choices);
        story.law().map_or(Ok(()), |_| Err(ReplayError::Failed(Box::new(story))))
    }

    /// A replay does not say which checks have found its failure, so this tries them all.
    fn draw(&self, schedule: Schedule, choices: Choices) -> Counterexample {
        let mut stories = Vec::new();
        for &checks in self.checks_for(&schedule).iter().rev() {
            let mut story = self.trace_with(schedule.clone(), choices, checks);
            if story.law().is_some() {
                story.remark = self.remark(&schedule, choices, checks).map(str::to_owned);
                return story;
            }
            stories.push(story);
        }
        stories.swap_remove(0)
    }

    fn allows(&self, schedule: &Schedule) -> bool {
        // Shrinking may leave fewer replicas than random schedules have.
        let replicas = self.plan.replicas.map(|(_, most)| (2, most));
        let plan = Plan { replicas, ..self.plan };
        plan.fitted(schedule.clone()) == *schedule
    }

    fn exhaust(&self, scope: Scope, more: &mut dyn FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage) {
        if !self.faces.is_deterministic {
            return Default::default();
        }
        exhaustive::search(&self.faces, scope, more, &|schedules, broken| {
            for schedule in schedules {
                if let Some(failure) = self.play(schedule, Checks::Copies).failure {
                    return self.counterexample(schedule.clone(), Checks::Copies, failure);
                }
            }
            self.counterexample(schedules[0].clone(), Checks::Copies, Failure { step: usize::MAX, broken })
        })
    }

    fn example(&self, seed: u64) -> Schedule {
        let mut kinds = self.plan.kinds();
        kinds.retain(|kind| *kind != Kind::Copy);
        self.plan.fitted(Schedule::random(&mut Rng::new(seed), (3, 3), 24, &kinds))
    }

    fn source(&self) -> String {
        let Engine { faces, plan, .. } = self;
        let semantics = faces.semantics.as_ref().map(|face| face.semantics.to_string().replace('-', "_"));
        let switches = [
            (plan.is_running, "running"),
            (plan.is_thorough, "thorough"),
            (!faces.is_deterministic, "nondeterministic"),
            (faces.delta.is_some(), "deltas"),
            (faces.op.is_some(), "ops"),
            (faces.combine_deltas.is_some(), "combine_deltas"),
            (faces.combine_ops.is_some(), "combine_ops"),
            (faces.codec.is_some(), "codec"),
            (faces.reload.is_some(), "reload"),
            (faces.spec.is_some(), "spec"),
            (semantics.is_some(), semantics.as_deref().unwrap_or_default()),
            (faces.allows_interleaving, "allow_interleaving"),
            (plan.has_rollbacks, "rollback"),
            (plan.has_clones, "copies"),
            (plan.has_true_clocks, "true_clocks"),
        ];
        let mut calls = String::new();
        for (is_on, method) in switches {
            if is_on {
                calls += &format!(".{method}()");
            }
        }
        if faces.buffers != plan.is_running {
            calls += &format!(".buffers({})", faces.buffers);
        }
        if let Some((least, most)) = plan.replicas {
            calls += &format!(".replicas({least}..={most})");
        }
        if let Some(most) = plan.steps {
            calls += &format!(".steps({most})");
        }
        // Keep only the last segment of each path, because the modules may be private.
        let paths = self.type_name.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
        let name: String = paths.filter_map(|path| path.rsplit("::").next()).collect();
        format!("crdt::testkit::Kit::<{name}>::new(){calls}")
    }

    fn with_steps(&self, most: usize) -> Option<Box<dyn Play>> {
        let plan = Plan { steps: Some(most), ..self.plan };
        Some(Box::new(Engine { plan, ..self.clone() }))
    }
}
