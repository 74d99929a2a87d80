//! Situations: what a test ought to reach, and how often it did.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

thread_local! {
    static WATCH: RefCell<Option<Watch>> = const { RefCell::new(None) };
}

/// The run on this thread.
struct Watch {
    names: Arc<[String]>,
    step: usize,
    reached: Reached,
}

/// For each situation, the step at which a run first reached it.
pub type Reached = Vec<Option<usize>>;

/// Records that the running schedule has reached a situation, such as "two moves made a cycle".
///
/// Call it from any method of a `Model`. The name must be among
/// `Model::SITUATIONS` or `Kit::situations`. Other names, and
/// calls outside a run, are ignored.
///
/// ```
/// use crdt::testkit::{Kit, Model, Pick, reach};
///
/// #[derive(Clone)]
/// struct Highest(u8);
///
/// impl Model for Highest {
///     type Command = u8;
///     type View = u8;
///     const SITUATIONS: &[&str] = &["a write was too low", "a write was above 200"];
///
///     fn edit(&mut self, _now: u64, number: &u8) {
///         if *number < self.0 {
///             reach("a write was too low");
///         } else if *number > 200 {
///             reach("a write was above 200");
///         }
///         self.0 = self.0.max(*number);
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u8 {
///         pick.below(100) as u8
///     }
///     # fn new(_me: u8) -> Self { Highest(0) }
///     # fn merge(&mut self, other: &Self) { self.0 = self.0.max(other.0) }
///     # fn view(&self) -> u8 { self.0 }
/// }
///
/// let report = Kit::<Highest>::new().run(1, 200);
/// assert!(report.failure.is_none() && !report.passed());
/// assert_eq!(Vec::from_iter(report.situations().unreached()), ["a write was above 200"]);
/// ```
pub fn reach(situation: &str) {
    WATCH.with_borrow_mut(|watch| {
        if let Some(Watch { names, step, reached }) = watch
            && let Some(index) = names.iter().position(|name| name == situation)
        {
            reached[index].get_or_insert(*step);
        }
    });
}

/// Calls [`reach`] if a condition holds.
pub fn reach_if(condition: bool, situation: &str) {
    if condition {
        reach(situation);
    }
}

/// Tells [`reach`] which step of the schedule is running.
pub fn begin_step(step: usize) {
    WATCH.with_borrow_mut(|watch| watch.iter_mut().for_each(|watch| watch.step = step));
}

/// How many runs have reached each of some situations. `Display` prints a line for each.
///
/// ```
/// use crdt::testkit::{Situations, reach_if};
///
/// let mut situations = Situations::new(["an even number", "a large number"]);
/// for number in 0..10 {
///     situations.observe(|| reach_if(number % 2 == 0, "an even number"));
/// }
/// assert_eq!(Vec::from_iter(situations.counts()), [("an even number", 5), ("a large number", 0)]);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Situations {
    names: Arc<[String]>,
    counts: Vec<u64>,
    runs: u64,
}

impl Situations {
    /// Starts to count these situations. Repeated names are left out.
    pub fn new(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut unique: Vec<String> = Vec::new();
        for name in names.into_iter().map(Into::into) {
            if !unique.contains(&name) {
                unique.push(name);
            }
        }
        Situations { counts: vec![0; unique.len()], names: unique.into(), runs: 0 }
    }

    /// Calls `run`, and counts each situation that it [reaches](reach) on this thread once.
    pub fn observe<R>(&mut self, run: impl FnOnce() -> R) -> R {
        self.observe_steps(run).0
    }

    /// Also returns the step at which each situation was reached.
    #[doc(hidden)]
    pub fn observe_steps<R>(&mut self, run: impl FnOnce() -> R) -> (R, Reached) {
        let watch = Watch { names: Arc::clone(&self.names), step: 0, reached: vec![None; self.names.len()] };
        let outer = WATCH.replace(Some(watch));
        let result = run();
        let reached = WATCH.replace(outer).map(|watch| watch.reached).unwrap_or_default();
        self.runs += 1;
        self.counts.iter_mut().zip(&reached).for_each(|(count, step)| *count += u64::from(step.is_some()));
        (result, reached)
    }

    /// Returns each situation, and the number of runs that have reached it.
    pub fn counts(&self) -> impl Iterator<Item = (&str, u64)> {
        self.names.iter().map(String::as_str).zip(self.counts.iter().copied())
    }

    /// Returns the situations that no run has reached.
    pub fn unreached(&self) -> impl Iterator<Item = &str> {
        self.counts().filter(|(_, count)| *count == 0).map(|(name, _)| name)
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Adds the counts of other runs with the same situations.
    #[doc(hidden)]
    pub fn add(&mut self, other: &Situations) {
        self.runs += other.runs;
        self.counts.iter_mut().zip(&other.counts).for_each(|(count, more)| *count += more);
    }
}

impl fmt::Display for Situations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.counts().try_for_each(|(name, count)| match count {
            0 => writeln!(f, "  {:>17}  {name}", "NEVER REACHED"),
            _ => writeln!(f, "  {count:>9} {:>6.2}%  {name}", 100.0 * count as f64 / self.runs as f64),
        })
    }
}
