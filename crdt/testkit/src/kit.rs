//! [`Kit`] configures and runs the tests of one type.

use std::fmt;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::time::Duration;

use crdt_core::testkit::situation::Situations;

use crate::engine::Engine;
use crate::exhaustive::{Coverage, ExhaustiveReport, Scope};
use crate::faces::Faces;
use crate::model::{Codec, CombineDeltas, CombineOps, Deltas, Model, Ops, Reload, Spec};
use crate::plan::Plan;
use crate::play::Play;
use crate::report::Report;
use crate::schedule::{Choices, Schedule};
use crate::semantics::{Action, Semantics, Shown};
use crate::steering::Steering;
use crate::story::{Counterexample, ReplayError};

/// The test runner for one type, configured with the interfaces and faults to test.
///
/// By default, the kit tests what every [`Model`] supports: edits and merges of whole states. It injects
/// clock skew, restarts, replicas that join late, network partitions, and lost, duplicated and reordered
/// messages. The builder methods add more.
///
/// ```
/// use crdt::testkit::{Kit, Law, Model, Pick};
///
/// /// A last-writer-wins flag that has no rule for ties.
/// #[derive(Clone, Default)]
/// struct MyFlag {
///     on: bool,
///     at: u64,
/// }
///
/// impl Model for MyFlag {
///     type Command = bool;
///     type View = bool;
///     fn new(_me: u8) -> Self {
///         MyFlag::default()
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> bool {
///         pick.flip()
///     }
///     fn edit(&mut self, _now: u64, on: &bool) {
///         *self = MyFlag { on: *on, at: self.at + 1 };
///     }
///     fn merge(&mut self, other: &Self) {
///         if other.at >= self.at {
///             *self = other.clone();
///         }
///     }
///     fn view(&self) -> bool {
///         self.on
///     }
/// }
///
/// let report = Kit::<MyFlag>::new().run(1, 1_000);
/// let failure = report.failure.expect("a tie is found");
/// assert_eq!(failure.law(), Some(Law::Commutative));
/// println!("{failure}"); // draws the counterexample
/// ```
pub struct Kit<T: Model> {
    engine: Engine,
    model: PhantomData<fn() -> T>,
}

impl<T: Model> fmt::Debug for Kit<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plan = &self.engine.plan;
        f.debug_struct("Kit").field("kinds", &plan.kinds()).field("replicas", &plan.replicas).finish()
    }
}

impl<T: Model + 'static> Default for Kit<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Model + 'static> Kit<T> {
    /// Creates a kit that merges whole states. Its random schedules have 2 to 4 replicas and up to 40 steps.
    pub fn new() -> Self {
        let engine = Engine {
            type_name: std::any::type_name::<T>(),
            faces: Faces::of::<T>(),
            plan: Plan::default(),
            situations: Situations::new(T::SITUATIONS.iter().copied()),
            rehearse: None,
            shrink_time: None,
            steering: Steering::default(),
            control: None,
        };
        Kit { engine, model: PhantomData }
    }

    pub(super) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Tests the replicas as an app runs them. Use it for a whole library, and for any type that is slow to clone, such as
    /// one with a [`Replayed`](crate::Replayed) value.
    ///
    /// Schedules have up to 160 steps. The laws that need clones are checked on a sample of short schedules, and many
    /// schedules read the replicas only at the end. This also turns on [`buffers`](Self::buffers).
    pub fn running(mut self) -> Self {
        self.engine.plan.is_running = true;
        self.buffers(true)
    }

    /// Makes a [running](Self::running) kit check the laws that need clones on a third of its schedules. That suits a small
    /// type, whose mistakes are in the rules of its merge.
    pub fn thorough(mut self) -> Self {
        self.engine.plan.is_thorough = true;
        self
    }

    /// Declares that the same calls can give another state, as with random ids or the undo of yrs. The kit then makes no
    /// copies: it leaves out the laws that need them and the exhaustive search, and a replay may not fail every time.
    pub fn nondeterministic(mut self) -> Self {
        self.engine.faces.is_deterministic = false;
        self
    }

    /// Sets whether a replica may hold an early operation back until its dependencies arrive. It then need not show, send
    /// or save that operation, but must apply it in the end. This matters only if [`Ops::CAUSAL`] is `false`.
    pub fn buffers(mut self, may_buffer: bool) -> Self {
        self.engine.faces.buffers = may_buffer;
        self
    }

    /// Also exchanges deltas, and checks that they have the same effect as whole states.
    pub fn deltas(mut self) -> Self
    where
        T: Deltas,
    {
        self.engine.faces.add_deltas::<T>();
        self
    }

    /// Also exchanges operations, and checks that they have the same effect as whole states.
    pub fn ops(self) -> Self
    where
        T: Ops,
    {
        self.ops_with(T::CAUSAL, T::ONCE)
    }

    /// Like [`ops`](Self::ops), for a type whose needs are known only at run time.
    #[doc(hidden)]
    pub fn ops_with(mut self, causal: bool, once: bool) -> Self
    where
        T: Ops,
    {
        self.engine.faces.add_ops::<T>(causal, once);
        self
    }

    /// Like [`deltas`](Self::deltas), and half of the schedules combine deltas that are in flight to the same replica.
    pub fn combine_deltas(mut self) -> Self
    where
        T: CombineDeltas,
    {
        self.engine.faces.add_combined_deltas::<T>();
        self.deltas()
    }

    /// Like [`ops`](Self::ops), and half of the schedules combine several operations into one.
    pub fn combine_ops(mut self) -> Self
    where
        T: CombineOps,
    {
        self.engine.faces.add_combined_ops::<T>();
        self.ops()
    }

    /// Also saves and loads a replica when it restarts, and checks that it shows the same afterwards.
    pub fn reload(mut self) -> Self
    where
        T: Reload,
    {
        self.engine.faces.add_reload::<T>();
        self
    }

    /// Also tests the encoding: states are sent and stored as bytes, and corrupt bytes must not cause a
    /// panic.
    pub fn codec(self) -> Self
    where
        T: Codec,
    {
        self.codec_with(T::CANONICAL)
    }

    /// Like [`codec`](Self::codec), for a type whose promise is known only at run time.
    #[doc(hidden)]
    pub fn codec_with(mut self, canonical: bool) -> Self
    where
        T: Codec,
    {
        self.engine.faces.add_codec::<T>(canonical);
        self
    }

    /// Also compares each replica's view with the type's own specification. There are also
    /// [ready-made ones](crate::semantics).
    pub fn spec(mut self) -> Self
    where
        T: Spec,
    {
        self.engine.faces.add_spec::<T>();
        self
    }

    /// Selects a ready-made specification for a type whose commands and views need their own translation.
    #[doc(hidden)]
    pub fn semantics(
        mut self,
        semantics: Semantics,
        action: fn(&T::Command) -> Option<Action>,
        shown: fn(&T::View) -> Option<Shown>,
    ) -> Self {
        self.engine.faces.add_semantics(semantics, action, shown);
        self
    }

    /// Lets a [`list`](Self::list) or a [`text`](Self::text) interleave concurrent runs of insertions, as fractional
    /// indexes do. Each element must still be where its author put it.
    pub fn allow_interleaving(mut self) -> Self {
        self.engine.faces.allows_interleaving = true;
        self
    }

    /// Also restores replicas from old backups. The kit calls [`Model::reborn`] after each restore.
    pub fn rollback(mut self) -> Self {
        self.engine.plan.has_rollbacks = true;
        self
    }

    /// Also clones replicas, so that two write under the same id. Few types tolerate this.
    pub fn copies(mut self) -> Self {
        self.engine.plan.has_clones = true;
        self
    }

    /// Turns off clock skew, so that all replicas read the same time.
    #[doc(alias = "no_clock_skew")]
    pub fn true_clocks(mut self) -> Self {
        self.engine.plan.has_true_clocks = true;
        self
    }

    /// Makes replica 0 a server, and the others its clients, which never exchange with each other. Only the laws that need no
    /// copies are checked then, and there is no exhaustive search.
    pub fn star(mut self) -> Self {
        self.engine.plan.is_star = true;
        self.engine.faces.has_server = true;
        self
    }

    /// Declares that a replica may edit when it receives something, for example to file a card whose column is gone.
    ///
    /// Replicas with the same edits may then differ for a while. The kit compares them at the end of a schedule, once exchanges
    /// change no view, and reports repairs that never end. It checks invariants as usual, but no law that needs copies.
    pub fn repairs(mut self) -> Self {
        self.engine.faces.repairs = true;
        self
    }

    /// Compares the type with another build of it. `control` runs its argument with that build in the place of the usual one.
    #[doc(hidden)]
    pub fn against(mut self, control: fn(&mut dyn FnMut())) -> Self {
        self.engine.control = Some(control);
        self
    }

    /// Sets the range for the number of replicas. It is clamped to `2..=8`.
    pub fn replicas(mut self, replicas: RangeInclusive<u8>) -> Self {
        let [low, high] = [replicas.start(), replicas.end()].map(|n| *n.clamp(&2, &Schedule::MAX_REPLICAS));
        self.engine.plan.replicas = Some((low, high.max(low)));
        self
    }

    /// Sets the maximum number of steps in a schedule, up to [`Schedule::MAX_STEPS`].
    pub fn steps(mut self, most: usize) -> Self {
        self.engine.plan.steps = Some(most);
        self
    }

    /// Names situations that a run must [reach](super::reach), in addition to [`Model::SITUATIONS`].
    pub fn situations(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let known = self.engine.situations.counts().map(|(name, _)| name.to_owned());
        self.engine.situations = Situations::new(known.chain(names.into_iter().map(Into::into)));
        self
    }

    /// Lets a type whose calls are round trips, such as one in another process, make them in bulk.
    ///
    /// Before each batch of random schedules, the kit calls `rehearse` with a function that plays the whole batch and
    /// ignores the results. During that function the type can return placeholders that are equal to everything, and
    /// note the calls. It can then fetch all answers at once, before the batch is played in earnest.
    pub fn rehearse(mut self, rehearse: fn(&dyn Fn())) -> Self {
        self.engine.rehearse = Some(rehearse);
        self
    }

    /// Lets a type send its calls ahead of their results. `flush` waits for them, and panics if one has failed.
    #[doc(hidden)]
    pub fn flush_with(mut self, flush: fn()) -> Self {
        self.engine.faces.flush = Some(flush);
        self
    }

    /// Limits the time for shrinking a failure. The counterexample then depends on the speed of the machine.
    pub fn shrink_for(mut self, time: Duration) -> Self {
        self.engine.shrink_time = Some(time);
        self
    }

    /// Runs up to `schedules` random schedules generated from `seed`. Stops at the first failure and shrinks
    /// it. Once a schedule has reached a rare [situation](super::reach), half of them are variations of such schedules.
    pub fn run(&self, seed: u64, schedules: u64) -> Report {
        self.run_while(seed, |report| report.schedules < schedules)
    }

    /// Like [`run`](Self::run), but continues while `more` returns `true`. Use it for progress reports and
    /// time limits.
    pub fn run_while(&self, seed: u64, mut more: impl FnMut(&Report) -> bool) -> Report {
        self.engine.run_while(seed, &mut more)
    }

    /// Decodes any bytes as a schedule and runs it. Call this from fuzz targets and property tests.
    ///
    /// # Errors
    /// Returns the shrunk counterexample if a law fails.
    pub fn check(&self, bytes: &[u8]) -> Result<(), Box<Counterexample>> {
        self.check_schedule(Schedule::from_bytes(bytes))
    }

    /// Runs one schedule. Steps of kinds that are not enabled are skipped, and the limits set by
    /// [`replicas`](Self::replicas) and [`steps`](Self::steps) apply.
    ///
    /// # Errors
    /// Returns the shrunk counterexample if a law fails.
    pub fn check_schedule(&self, schedule: Schedule) -> Result<(), Box<Counterexample>> {
        self.engine.check(schedule)
    }

    /// Runs a line from [`Counterexample::replay`] exactly as recorded, without shrinking.
    ///
    /// # Errors
    /// Fails if the text is not a valid replay, or if a law fails.
    pub fn replay(&self, text: &str) -> Result<(), ReplayError> {
        self.engine.replay(text)
    }

    /// Runs a schedule and returns its trace, whether or not a law fails.
    pub fn draw(&self, schedule: Schedule) -> Counterexample {
        self.engine.draw(schedule, Choices::WithPalette)
    }

    /// Runs every schedule in which each of `replicas` replicas (2 to 8) makes up to `edits` edits.
    ///
    /// Each edit is one of `commands` commands, which come from [`Model::command`] with a first byte of 0, 1,
    /// 2 and so on. Any replica can receive any state, delta or operation that another could have sent, at any later
    /// time. The clocks stand still, and no replica restarts. [`exhaust`](Self::exhaust) reports what else was left out.
    ///
    /// The search grows quickly with its scope. It is much smaller, and leaves out less, if the type implements
    /// [`Model::internals`], because it can then merge equal states.
    pub fn exhaustive(&self, replicas: u8, edits: u8, commands: u8) -> ExhaustiveReport {
        self.exhaustive_while(Scope::new(replicas, edits, commands), |_| true)
    }

    /// Like [`exhaustive`](Self::exhaustive), but for any scope. Continues while `more`, which receives the
    /// number of states checked so far, returns `true`.
    pub fn exhaustive_while(&self, scope: Scope, more: impl FnMut(u64) -> bool) -> ExhaustiveReport {
        self.exhaust(scope, more).0
    }

    /// Like [`exhaustive_while`](Self::exhaustive_while), and also returns what the search has covered.
    pub fn exhaust(&self, scope: Scope, mut more: impl FnMut(u64) -> bool) -> (ExhaustiveReport, Coverage) {
        self.engine.exhaust(scope, &mut more)
    }
}
