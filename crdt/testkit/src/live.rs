//! Tests live systems, whose replicas cannot be copied or rewound. `crdt-fuzz external live` is built on this.
//!
//! A run uses a [`Schedule`] like any other, so it is shrunk, drawn and replayed in the same way. `run.rs` says what the
//! steps mean here.

mod generate;
mod ledger;
mod run;

use std::cell::RefCell;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt_core::testkit::Pick;
use crdt_core::testkit::situation::Situations;

use crate::exhaustive::{Coverage, ExhaustiveReport, Scope};
use crate::guide::{Batch, Outcome};
use crate::law::{Broken, Law};
use crate::play::{More, Play};
use crate::report::Report;
use crate::rng::{Rng, mix};
use crate::schedule::{Choices, Kind, Schedule};
use crate::semantics::{Action, Semantics, Shown};
use crate::shrink::shrink;
use crate::story::{self, Counterexample, ReplayError};
use crate::subject::Subject;
use crate::trace::Trace;
use run::Finished;

/// How often a failing schedule is run before it counts as one that does not repeat.
const ATTEMPTS: u32 = 5;
/// How often a shrunk schedule is run to see how well it repeats.
const CONFIRMATIONS: u32 = 3;
/// The least patience during shrinking.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);
/// The unit in which a step gives the length of a pause.
const PAUSE_UNIT: Duration = Duration::from_millis(10);

const NO_NEW_DEVICE: &str =
    "the server's storage was not checked: no new device has asked it for an edit that was reported as saved";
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
    /// Delays all messages from and to the server by this time. It is called only with [`Extras::latency`].
    fn set_latency(&mut self, _latency: Duration) -> Result<(), String> {
        Err("the system cannot delay messages".to_owned())
    }
    /// Closes or opens the view of a replica, which keeps running. A replica starts with an open view, and is neither read
    /// nor edited without one. It is called only with [`Extras::can_close_view`].
    fn set_view_open(&mut self, _replica: u8, _is_open: bool) -> Result<(), String> {
        Err("the system cannot close a view".to_owned())
    }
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

/// The faults and checks that a system has to ask for. The default has none of them.
#[derive(Clone, Copy, Default, Debug)]
#[non_exhaustive]
pub struct Extras {
    /// Whether a new device must get all saved edits from the server alone. It is a further replica, whose number follows
    /// those of the others. This needs a server, and replicas that report their edits as saved and can be killed or
    /// disconnected.
    pub has_new_device: bool,
    /// Whether a connected replica breaks [`Law::Progress`] if it does not report its edits as saved in time.
    pub must_report_saved: bool,
    /// Whether [`System::set_view_open`] may be called.
    pub can_close_view: bool,
    /// The delay that most schedules pass to [`System::set_latency`]. This needs a server.
    pub latency: Duration,
    /// See [`Kit::allow_interleaving`](crate::Kit::allow_interleaving).
    pub allows_interleaving: bool,
}

impl Extras {
    fn asks_new_device(&self, settings: &Settings) -> bool {
        let can_isolate = settings.can_disconnect || settings.can_kill;
        self.has_new_device && settings.has_server && settings.reports_saved && can_isolate
    }
}

struct Live {
    settings: Settings,
    extras: Extras,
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
    subject_with(name, settings, Extras::default(), create)
}

/// Like [`subject`], with further faults and checks.
pub fn subject_with(
    name: &'static str,
    settings: Settings,
    mut extras: Extras,
    create: impl Fn() -> Box<dyn System> + Sync + 'static,
) -> Subject {
    if !settings.has_server {
        extras.latency = Duration::ZERO;
    }
    let live = Live { settings, extras, create: Box::new(create), times: Mutex::default() };
    Subject::of(name, "a live system", Box::new(live))
}

impl Live {
    fn times(&self) -> MutexGuard<'_, Times> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn play(&self, schedule: &Schedule) -> Finished {
        self.play_with(schedule, self.settings.patience)
    }

    fn play_with(&self, schedule: &Schedule, patience: Duration) -> Finished {
        let settings = Settings { patience, ..self.settings };
        let finished = run::run(&settings, &self.extras, &mut *(self.create)(), schedule);
        let mut times = self.times();
        times.total += finished.took;
        times.longest_wait = times.longest_wait.max(finished.longest_wait);
        finished
    }

    /// Runs a schedule until it breaks a law, at most `attempts` times.
    fn play_until_broken(&self, schedule: &Schedule, attempts: u32) -> Counterexample {
        let mut trace = Trace::new(schedule.replicas);
        for _ in 0..attempts {
            trace = self.play(schedule).trace;
            if trace.broken.is_some() {
                break;
            }
        }
        Counterexample::new(schedule.clone(), Choices::Five, trace)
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
    fn failure(&self, schedule: Schedule, trace: Trace, law: Law) -> Box<Counterexample> {
        let Settings { patience, shrink_time, .. } = self.settings;
        let deadline = self.times().total.saturating_add(shrink_time);
        let has_time = || self.times().total < deadline;
        let mut story = Counterexample::new(schedule.clone(), Choices::Five, trace);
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

    fn generate(&self, rng: &mut Rng) -> Schedule {
        generate::schedule(&self.settings, &self.extras, rng)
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
        } else if self.settings.has_server && report.counts.kinds[Kind::Copy as usize] == 0 {
            report.caveats.push(NO_NEW_DEVICE);
        }
        report
    }

    fn empty_report(&self) -> Report {
        Report::new(Situations::default(), self.settings.semantics.is_some())
    }

    fn run_batch(&self, _: &Batch, _: &mut Report, _: More<'_>) -> Option<Vec<Outcome>> {
        None
    }

    fn check(&self, schedule: Schedule) -> Result<(), Box<Counterexample>> {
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

    fn draw(&self, schedule: Schedule, _: Choices) -> Counterexample {
        self.play_until_broken(&schedule, 1)
    }

    fn allows(&self, _: &Schedule) -> bool {
        true
    }

    fn exhaust(&self, _: Scope, _: &mut dyn FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage) {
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
