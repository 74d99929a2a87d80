//! Tests live systems, whose replicas cannot be copied or rewound. `crdt-fuzz external live` is built on this.
//!
//! A run uses a [`Schedule`] like any other, so it is shrunk, drawn and replayed in the same way. `run.rs` says what the
//! steps mean here.

mod ledger;
mod run;

use std::cell::RefCell;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt_core::testkit::Pick;
use crdt_core::testkit::situation::Situations;

use crate::exhaustive::{Coverage, Exhausted, Scope};
use crate::guide::{Batch, Outcome};
use crate::kit::ReplayError;
use crate::law::{Broken, Law};
use crate::report::Report;
use crate::schedule::{Choices, Form, Schedule, Step};
use crate::semantics::{Action, Semantics, Shown};
use crate::shrink::shrink;
use crate::sim::{Rng, mix};
use crate::story::{self, Story};
use crate::subject::{More, Play, Subject};
use crate::trace::Trace;
use run::Finished;

/// How often a failing schedule is run before it counts as one that does not repeat.
const ATTEMPTS: u32 = 5;
/// How often a shrunk schedule is run to see how well it repeats.
const CONFIRMATIONS: u32 = 3;
/// The least patience during shrinking.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);

const NO_DURABILITY: &str =
    "durability was not checked: no process was killed after an edit had been reported as saved";

/// A process of the system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Node {
    /// A replica that is edited and read.
    Replica(u8),
    /// The server, which is only started and killed.
    Server,
}

/// What a replica shows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reading {
    /// Equal views must have the same text.
    pub text: String,
    /// The view for the specification, if there is one.
    pub shown: Option<Shown>,
}

/// An edit that is yet to be made.
#[derive(Clone, Debug)]
pub struct Command {
    /// The command in the form that [`System::edit`] understands.
    pub text: String,
    /// The command as the picture shows it.
    pub label: String,
    /// The command for the specification, if there is one.
    pub action: Option<Action>,
}

/// One deployment, which starts empty. Dropping it must end all its processes. Errors are messages.
#[allow(clippy::missing_errors_doc)]
pub trait System {
    /// Starts a node, at first or after it was killed. A replica starts connected.
    fn start(&mut self, node: Node) -> Result<(), String>;
    /// Ends a node without letting it finish anything.
    fn kill(&mut self, node: Node) -> Result<(), String>;
    /// Connects or disconnects a replica.
    fn set_connected(&mut self, replica: u8, is_connected: bool) -> Result<(), String>;
    /// Returns the view of a replica.
    fn read(&mut self, replica: u8) -> Result<Reading, String>;
    /// Chooses a command for a replica that shows `view`.
    fn command(&mut self, replica: u8, view: &Reading, pick: &mut Pick<'_>) -> Result<Command, String>;
    /// Makes an edit. Returns `false`, and does nothing, if the replica no longer shows `view`.
    fn edit(&mut self, replica: u8, view: &Reading, command: &Command) -> Result<bool, String>;
    /// Whether a replica reports all its edits as saved.
    fn is_saved(&mut self, replica: u8) -> Result<bool, String>;
    /// Lets time pass.
    fn sleep(&mut self, time: Duration);
    /// The time since the system was created.
    fn elapsed(&self) -> Duration;
}

/// What a system can do, and how it is tested.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The specification of its views.
    pub semantics: Option<Semantics>,
    /// Whether it has a [`Node::Server`].
    pub has_server: bool,
    /// Whether its replicas can be killed.
    pub can_kill: bool,
    /// Whether its replicas can be disconnected.
    pub can_disconnect: bool,
    /// Whether [`System::is_saved`] may be called.
    pub reports_saved: bool,
    /// The least and the greatest number of replicas, without the server.
    pub replicas: (u8, u8),
    /// The most steps in a schedule.
    pub steps: usize,
    /// How long replicas may be wrong without changing, once all are running and connected.
    pub patience: Duration,
    /// The time for shrinking a failure.
    pub shrink_time: Duration,
}

struct Live {
    settings: Settings,
    create: Box<dyn Fn() -> Box<dyn System> + Sync>,
    times: Mutex<Times>,
}

#[derive(Default)]
struct Times {
    /// The time that all runs have taken.
    total: Duration,
    /// The longest time that replicas have needed to become right.
    longest_wait: Duration,
}

/// Returns a subject that runs each schedule on a new system from `create`.
pub fn subject(
    name: &'static str,
    settings: Settings,
    create: impl Fn() -> Box<dyn System> + Sync + 'static,
) -> Subject {
    Subject::of(
        name,
        "a live system",
        Box::new(Live { settings, create: Box::new(create), times: Mutex::default() }),
    )
}

impl Live {
    fn times(&self) -> MutexGuard<'_, Times> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn play(&self, schedule: &Schedule) -> Finished {
        self.play_with(schedule, self.settings.patience)
    }

    fn play_with(&self, schedule: &Schedule, patience: Duration) -> Finished {
        let finished = run::run(&Settings { patience, ..self.settings }, &mut *(self.create)(), schedule);
        let mut times = self.times();
        times.total += finished.took;
        times.longest_wait = times.longest_wait.max(finished.longest_wait);
        finished
    }

    /// Runs a schedule until it breaks a law, at most `attempts` times.
    fn play_until_broken(&self, schedule: &Schedule, attempts: u32) -> Story {
        let mut trace = Trace::new(schedule.replicas);
        for _ in 0..attempts {
            trace = self.play(schedule).trace;
            if trace.broken.is_some() {
                break;
            }
        }
        Story::new(schedule.clone(), Choices::Five, trace)
    }

    /// Runs a schedule, and returns its trace if it breaks `law`.
    fn fails(&self, schedule: &Schedule, law: Law, patience: Duration) -> Option<Trace> {
        // An edit that is lost even when nothing is killed breaks the specification, which is the simpler failure.
        let is_same =
            |broken: &Broken| broken.law == law || (law, broken.law) == (Law::Durability, Law::Spec);
        Some(self.play_with(schedule, patience).trace)
            .filter(|trace| trace.broken.as_ref().is_some_and(is_same))
    }

    /// Shrinks a schedule that has broken a law, and says how well the result repeats.
    fn failure(&self, schedule: Schedule, trace: Trace, law: Law) -> Box<Story> {
        let Settings { patience, shrink_time, .. } = self.settings;
        let deadline = self.times().total.saturating_add(shrink_time);
        let has_time = || self.times().total < deadline;
        let mut story = Story::new(schedule.clone(), Choices::Five, trace);
        let Some(passes) = (0..ATTEMPTS).position(|_| self.fails(&schedule, law, patience).is_some()) else {
            story.remark =
                Some(format!("the failure did not happen again in {ATTEMPTS} runs, so it was not shrunk"));
            return Box::new(story);
        };

        // A candidate must fail twice, so that the result does not depend on luck more than the original does.
        let attempts = if passes == 0 { 2 } else { 4 + 2 * passes };
        let accepted = RefCell::new(Vec::new());
        shrink(schedule, 20_000, &|candidate| {
            // Each failing run uses up its patience, so shrinking waits only a few times as long as the system needs.
            let short = (4 * self.times().longest_wait).max(SHORT_PATIENCE).min(patience);
            let mut runs = (0..attempts).map(|_| has_time() && self.fails(candidate, law, short).is_some());
            let fails = runs.by_ref().take(attempts - 1).any(|fails| fails) && runs.any(|fails| fails);
            accepted.borrow_mut().extend(fails.then(|| candidate.clone()));
            fails
        });
        let unfinished = if has_time() { "" } else { "; the time for shrinking ran out" };
        story.remark = Some(format!("the failure repeats{unfinished}"));
        for small in accepted.into_inner().into_iter().rev() {
            let mut traces =
                Vec::from_iter((0..CONFIRMATIONS).filter_map(|_| self.fails(&small, law, patience)));
            let repeats = traces.len();
            if let Some(trace) = traces.pop() {
                (story.schedule, story.trace) = (small, trace);
                story.remark =
                    Some(format!("it failed again in {repeats} of {CONFIRMATIONS} runs{unfinished}"));
                break;
            }
        }
        Box::new(story)
    }

    /// Generates a schedule. Runs are slow, so it has far more faults than one for simulated replicas.
    fn generate(&self, rng: &mut Rng) -> Schedule {
        let Settings { has_server, can_kill, can_disconnect, reports_saved, replicas: (least, most), .. } =
            self.settings;
        let clients = least + rng.below(usize::from(most - least) + 1) as u8;
        let replicas = clients + u8::from(has_server);
        let len = self.settings.steps - rng.below(self.settings.steps / 2 + 1);
        // Each schedule leaves out some kinds of fault, as those for simulated replicas do.
        let [cuts, kills] = [can_disconnect, can_kill || has_server].map(|can| can && rng.below(4) > 0);
        let mut steps = Vec::new();
        while steps.len() < len {
            let [client, a, b, c, d, e, sides, _] = rng.next().to_le_bytes();
            let client = client % clients;
            let victim = if has_server && (!can_kill || a % 2 == 0) { clients } else { client };
            match rng.below(24) {
                0..12 => steps.push(Step::Edit { at: client, bytes: [a, b, c, d, e] }),
                12..14 => steps.push(Step::Sync { from: 0, to: 1, form: Form::State }),
                14..17 if cuts => steps.push(Step::Cut { sides: sides & (u8::MAX >> (8 - clients)) }),
                17 if cuts => steps.push(Step::Heal),
                18 if kills => steps.push(Step::Rollback { at: victim }),
                19 if kills => steps.push(Step::Join { at: victim }),
                20 if kills => steps.push(Step::Restart { at: victim, damage: [0; 2] }),
                21 if kills => steps.push(Step::Lose { pick: 0 }),
                22.. if kills && reports_saved => {
                    steps.extend([Step::Save { at: 0 }, Step::Lose { pick: 0 }])
                }
                _ => {}
            }
        }
        Schedule { replicas, steps, ..Schedule::from_bytes(&[]) }
    }
}

impl Play for Live {
    fn run_while(&self, seed: u64, more: More<'_>) -> Report {
        let mut report = self.empty_report();
        let mut rng = Rng::new(mix(seed));
        while report.failure.is_none() && more(&report) {
            let schedule = self.generate(&mut rng);
            let Finished { trace, counts, .. } = self.play(&schedule);
            report.schedules += 1;
            report.counts.add(&counts);
            let law = trace.broken.as_ref().map(|broken| broken.law);
            report.failure = law.map(|law| self.failure(schedule, trace, law));
        }
        if report.counts.laws[Law::Durability as usize] == 0 {
            report.caveats.push(NO_DURABILITY);
        }
        report
    }

    fn empty_report(&self) -> Report {
        Report::new(Situations::default(), self.settings.semantics.is_some())
    }

    fn run_batch(&self, _: &Batch, _: &mut Report, _: More<'_>) -> Option<Vec<Outcome>> {
        None
    }

    fn check(&self, schedule: Schedule) -> Result<(), Box<Story>> {
        let trace = self.play(&schedule).trace;
        trace
            .broken
            .as_ref()
            .map(|broken| broken.law)
            .map_or(Ok(()), |law| Err(self.failure(schedule, trace, law)))
    }

    fn replay(&self, text: &str) -> Result<(), ReplayError> {
        let story = self.play_until_broken(&story::parse(text)?.0, ATTEMPTS);
        story.law().map_or(Ok(()), |_| Err(ReplayError::Failed(Box::new(story))))
    }

    fn draw(&self, schedule: Schedule, _: Choices) -> Story {
        self.play_until_broken(&schedule, 1)
    }

    fn allows(&self, _: &Schedule) -> bool {
        true
    }

    fn exhaust(&self, _: Scope, _: &mut dyn FnMut(u64) -> bool) -> (Exhausted, Coverage) {
        Default::default()
    }

    fn example(&self, seed: u64) -> Schedule {
        self.generate(&mut Rng::new(mix(seed)))
    }

    fn source(&self) -> String {
        String::new()
    }

    fn is_live(&self) -> bool {
        true
    }
}
