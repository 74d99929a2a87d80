//! [`Engine`] runs, shrinks and draws the schedules of one type. It is what a [`Kit`](crate::Kit) configures.

mod commands;

use std::time::Duration;

use crdt_core::testkit::situation::{self, Situations};

use crate::exhaustive::{self, Coverage, ExhaustiveReport, Scope};
use crate::faces::Faces;
use crate::guide::{BATCH, Batch, Guides, Outcome};
use crate::identity::Identity;
use crate::law::Broken;
use crate::panics::{caught, quietly};
use crate::plan::{COPIED_STEPS, Plan, SHORT_STEPS};
use crate::play::{More, Play};
use crate::report::{Counts, Report};
use crate::rng::{Rng, mix};
use crate::saved_commands;
use crate::schedule::{Choices, Kind, Schedule, Step};
use crate::shrink::shrink;
use crate::steering::{Steering, kind_of};
use crate::story::{self, Counterexample, ReplayError};
use crate::time::now;
use crate::trace::Trace;
use crate::world::{Checks, Pace, World};

const SHRINK_TRIES: usize = 20_000;
const NEEDS_COPIES: &str = "this law was checked on copies that repeat a replica's calls; \
    if the type uses random ids or the system clock, declare it `nondeterministic`";
const FEW_COPIES: &str =
    "the laws of merge were checked on a sample of short schedules; `thorough` checks more";
const NEEDS_NO_READS: &str = "this failure shows only if the replicas are not read after each step";

/// See [`Kit::rehearse`](crate::Kit::rehearse).
type Rehearse = fn(&dyn Fn());
/// See [`Kit::against`](crate::Kit::against).
type Control = fn(&mut dyn FnMut());
/// Gives an edit at a replica other choices just before it runs, or leaves it out.
type Adjust<'a> = &'a mut dyn FnMut(&mut World<'_>, u8, [u8; 5]) -> Option<[u8; 5]>;

#[derive(Clone)]
pub(super) struct Engine {
    pub(super) type_name: &'static str,
    pub(super) faces: Faces,
    pub(super) plan: Plan,
    pub(super) situations: Situations,
    pub(super) rehearse: Option<Rehearse>,
    pub(super) shrink_time: Option<Duration>,
    pub(super) steering: Steering,
    pub(super) control: Option<Control>,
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

fn unchanged(_: &mut World<'_>, _: u8, bytes: [u8; 5]) -> Option<[u8; 5]> {
    Some(bytes)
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
        let found_as = failure.broken.identity();
        let failure = traced.failure.unwrap_or(failure);
        schedule.steps.truncate(failure.step.saturating_add(1));

        let mut story = Counterexample::new(schedule.clone(), traced.needed_choices, traced.trace);
        if self.shrink_time != Some(Duration::ZERO) {
            let shrunk = self.shrunk(schedule, found_by, failure.broken.identity());
            // A flaky failure can lead the shrinker to a schedule that passes.
            if shrunk.law().is_some() {
                story = shrunk;
            }
        }
        story.from = from;
        story.found_as = Some(found_as);
        if story.trace.broken.is_none() {
            let mut broken = *failure.broken;
            let again = "the law holds: the type is not deterministic";
            broken.sides.push(("on a second run".to_owned(), again.to_owned()));
            story.trace.broken = Some(broken);
        }
        Box::new(story)
    }

    fn shrunk(&self, mut schedule: Schedule, found_by: Checks, mut identity: Identity) -> Counterexample {
        let deadline = self.shrink_time.and_then(|time| now().checked_add(time));
        let has_time = || deadline.is_none_or(|deadline| now() < deadline);
        let smallest = |schedule, checks, identity: &Identity| {
            let is_same = |failure: Failure| failure.broken.identity() == *identity;
            let fails = |candidate: &Schedule| {
                let candidate = self.plan.linked(candidate.clone());
                has_time() && self.play(&candidate, checks).failure.is_some_and(is_same)
            };
            self.plan.linked(shrink(schedule, SHRINK_TRIES, &fails))
        };
        schedule = smallest(schedule, found_by, &identity);
        // More checks notice a fault earlier and name its law more exactly. Now the schedule is short enough for them.
        for checks in [Checks::Steps, Checks::Copies] {
            let is_cheap = checks < Checks::Copies || schedule.steps.len() <= COPIED_STEPS;
            let is_worthwhile = checks > found_by && is_cheap && has_time();
            if is_worthwhile && let Some(earlier) = self.play(&schedule, checks).failure {
                let earlier = earlier.broken.identity();
                if identity.may_become(&earlier) {
                    identity = earlier;
                    schedule = smallest(schedule, checks, &identity);
                }
            }
        }
        let unfinished = (!has_time()).then(|| "the time for shrinking ran out".to_owned());
        let mut story = self.draw_preferring(schedule, Choices::WithPalette, Some(&identity));
        story.remark = story.remark.or(unfinished);
        story
    }

    /// Traces a schedule with each of its checks. Returns the run with the `wanted` failure, or else the first with any.
    fn draw_preferring(
        &self,
        schedule: Schedule,
        choices: Choices,
        wanted: Option<&Identity>,
    ) -> Counterexample {
        let mut stories = Vec::new();
        for &checks in self.checks_for(&schedule).iter().rev() {
            let mut story = self.trace_with(schedule.clone(), choices, checks);
            if let Some(identity) = story.identity() {
                story.remark = self.remark(&schedule, choices, checks).map(str::to_owned);
                if wanted.is_none_or(|wanted| *wanted == identity) {
                    return story;
                }
            }
            stories.push(story);
        }
        let first_failure = stories.iter().position(|story| story.law().is_some());
        stories.swap_remove(first_failure.unwrap_or(0))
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
        self.play_adjusted(schedule, choices, checks, pace, &mut unchanged).0
    }

    /// Runs a random schedule without the commands of these kinds. Returns what is left of it too.
    fn play_without(&self, schedule: &Schedule, checks: Checks, kinds: &[&str]) -> (Played, Schedule) {
        self.play_adjusted(schedule, Choices::WithPalette, checks, Pace::Bulk, &mut |world, at, bytes| {
            // Looking at a command of another process takes a round trip.
            let command = if kinds.is_empty() { None } else { world.preview(at, &bytes) };
            let is_left_out = command.is_some_and(|command| kinds.contains(&kind_of(&command)));
            (!is_left_out).then_some(bytes)
        })
    }

    /// Also returns the schedule that gives the same run without adjustments. If it fails, the other build runs it too.
    fn play_adjusted(
        &self,
        schedule: &Schedule,
        choices: Choices,
        checks: Checks,
        pace: Pace,
        adjust: Adjust<'_>,
    ) -> (Played, Schedule) {
        let (mut played, adjusted) = self.play_once(schedule, choices, checks, pace, adjust);
        if let (Some(failure), Some(control)) = (&mut played.failure, self.control) {
            // The rest of the schedule may end in another fault of that build, which says nothing about this failure.
            let mut start = adjusted.clone();
            start.steps.truncate(failure.step.saturating_add(1));
            failure.broken.is_shared =
                self.is_shared(control, &start, choices, checks, &failure.broken.identity());
            played.trace.broken = Some(Broken::clone(&failure.broken));
        }
        (played, adjusted)
    }

    /// Runs a schedule in the current build alone, and returns it as `adjust` has left it.
    fn play_once(
        &self,
        schedule: &Schedule,
        choices: Choices,
        checks: Checks,
        pace: Pace,
        adjust: Adjust<'_>,
    ) -> (Played, Schedule) {
        let mut adjusted = schedule.clone();
        let mut world = World::new(&self.faces, schedule, choices, checks, pace);
        let mut step = 0;
        let result = caught(|| {
            world.start();
            while let Some(next) = adjusted.steps.get_mut(step) {
                if let Step::Edit { at, bytes } = next {
                    let Some(chosen) = adjust(&mut world, *at, *bytes) else {
                        // The edit takes no step and no time, so the shorter schedule replays exactly this run.
                        adjusted.steps.remove(step);
                        continue;
                    };
                    *bytes = chosen;
                }
                world.step(next)?;
                step += 1;
                situation::begin_step(step);
            }
            world.settle(schedule.form)
        });

        // After a failure, the type may panic again while it is shown or dropped. The first failure is the one to report.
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
        let failure = broken.map(|broken| Failure { step, broken });
        (Played { failure, counts, needed_choices, trace }, adjusted)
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
        if let Some(reason) = self.faces.why_no_copies() {
            report.caveats.push(reason);
        } else if self.plan.is_running && !self.plan.is_thorough {
            report.caveats.push(FEW_COPIES);
        }
        report
    }

    fn run_batch(&self, batch: &Batch, report: &mut Report, more: More<'_>) -> Option<Vec<Outcome>> {
        let cases = batch.cases(&self.plan);
        let mut outcomes = Vec::new();
        let mut rng = Rng::new(mix(batch.seed) ^ mix(batch.number));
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
            let left_out = self.steering.choose(&mut rng);
            let play = || self.play_without(&case.schedule, case.checks, &left_out);
            let ((played, schedule), reached) = report.situations.observe_steps(play);
            report.schedules += 1;
            report.counts.add(&played.counts);
            if let Some(failure) = played.failure {
                if self.steering.ignores(&failure.broken.identity()) {
                    report.set_aside += 1;
                    continue;
                }
                report.failure = Some(self.counterexample(schedule, case.checks, failure));
                return None;
            }
            report.passed_edits += played.counts.kinds[Kind::Edit as usize];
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
        let commands = saved_commands::read(text);
        let schedule = self.with_commands(schedule.clone(), choices, &commands).unwrap_or(schedule);
        let story = self.draw(schedule, choices);
        story.law().map_or(Ok(()), |_| Err(ReplayError::Failed(Box::new(story))))
    }

    /// A replay does not say which checks have found its failure, so this tries them all.
    fn draw(&self, schedule: Schedule, choices: Choices) -> Counterexample {
        self.draw_preferring(schedule, choices, None)
    }

    fn with_commands(
        &self,
        schedule: Schedule,
        choices: Choices,
        commands: &[String],
    ) -> Result<Schedule, String> {
        // With random ids in its commands, a type never makes the same one twice.
        if commands.is_empty() || !self.faces.is_deterministic {
            return Ok(schedule);
        }
        let (schedule, missing) = self.find_commands(&schedule, choices, commands, usize::MAX);
        missing.into_iter().next().map_or(Ok(schedule), Err)
    }

    fn allows(&self, schedule: &Schedule) -> bool {
        // Shrinking may leave fewer replicas than random schedules have.
        let replicas = self.plan.replicas.map(|(_, most)| (2, most));
        let plan = Plan { replicas, ..self.plan };
        plan.fitted(schedule.clone()) == *schedule
    }

    fn exhaust(&self, scope: Scope, more: &mut dyn FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage) {
        if self.faces.why_no_copies().is_some() {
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
            (plan.is_star, "star"),
            (faces.repairs, "repairs"),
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

    fn has_control(&self) -> bool {
        self.control.is_some()
    }

    fn steered(&self, steering: &Steering) -> Option<Box<dyn Play>> {
        Some(Box::new(Engine { steering: steering.clone(), ..self.clone() }))
    }

    fn with_steps(&self, most: usize) -> Option<Box<dyn Play>> {
        let plan = Plan { steps: Some(most), ..self.plan };
        Some(Box::new(Engine { plan, ..self.clone() }))
    }
}
