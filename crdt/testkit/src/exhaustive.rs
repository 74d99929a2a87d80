//! Exhaustive search: runs every schedule up to a small size.
//!
//! Most bugs appear with three replicas and a few edits, and at that size enumeration is more reliable than
//! random testing. The search is depth-first with backtracking, so a prefix that schedules share runs only
//! once.

use std::fmt;

use super::kit::{Kit, caught};
use super::model::Model;
use super::schedule::{Form, Schedule, Step};
use super::sim::Topology;
use super::story::Story;
use super::world::{Checked, Explored, OPS_AT_ONCE};

/// The bounds of an exhaustive search.
///
/// ```
/// use crdt::testkit::Scope;
/// assert_eq!(Scope::new(2, 3, 4).to_string(), "2 replicas × 3 edits, 4 commands");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scope {
    /// The number of replicas, from 2 to 8.
    pub replicas: u8,
    /// The maximum number of edits by one replica.
    pub edits: u8,
    /// The maximum number of edits in total. If it is less than `replicas * edits`, every way to divide the
    /// edits among the replicas is tried.
    pub total: u8,
    /// The number of commands to try. They come from [`Model::command`] with a first byte of 0, 1, 2 and so
    /// on.
    pub commands: u8,
}

impl Scope {
    /// Creates a scope in which each replica makes `edits` edits.
    pub const fn new(replicas: u8, edits: u8, commands: u8) -> Self {
        Scope { replicas, edits, total: u8::MAX, commands }
    }

    /// Creates a scope with `total` edits, divided among the replicas in every way.
    ///
    /// ```
    /// use crdt::testkit::Scope;
    /// assert_eq!(Scope::shared(3, 4, 2).to_string(), "3 replicas with 4 edits among them, 2 commands");
    /// ```
    pub const fn shared(replicas: u8, total: u8, commands: u8) -> Self {
        Scope { replicas, edits: total, total, commands }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scope { replicas, edits, total, commands } = *self;
        if total >= replicas.saturating_mul(edits) {
            write!(f, "{replicas} replicas × {edits} edits")?;
        } else if total <= edits {
            write!(f, "{replicas} replicas with {total} edits among them")?;
        } else {
            write!(f, "{replicas} replicas with {total} edits among them, at most {edits} each")?;
        }
        write!(f, ", {commands} command{}", if commands == 1 { "" } else { "s" })
    }
}

/// The statistics and the result of an exhaustive search.
#[derive(Clone, Default, Debug)]
pub struct Exhausted {
    /// The number of schedules that were run before the search ended.
    pub schedules: u64,
    /// The number of states in which the laws were checked. Shared prefixes count once.
    pub states: u64,
    /// The number of edits that changed a replica's view. Zero means that the search tested nothing, because
    /// the first [commands](Model::command) have no effect.
    pub edits: u64,
    /// The first failure, after shrinking.
    pub failure: Option<Box<Story>>,
}

impl<T: Model + 'static> Kit<T> {
    /// Runs every schedule in which each of `replicas` replicas (2 to 8) makes `edits` edits, in every order.
    ///
    /// Each edit is one of `commands` commands, which come from [`Model::command`] with a first byte of 0, 1,
    /// 2 and so on. Before each edit, the replica may receive one of the following:
    ///
    /// - everything that one other replica has, as a state, a delta or operations, whichever are enabled;
    /// - the states of two other replicas, if each has edits that the other lacks;
    /// - one message: an operation that overtakes others, or a delta or operation that was sent earlier.
    ///
    /// At the end, all replicas exchange everything, once in each form, and the messages still in flight
    /// arrive.
    ///
    /// The number of schedules grows quickly. With states only and 2 commands, 2 replicas with 3 edits each
    /// give tens of thousands, and 3 replicas with 2 edits each give millions. Deltas and operations multiply
    /// that.
    pub fn exhaustive(&self, replicas: u8, edits: u8, commands: u8) -> Exhausted {
        self.exhaustive_while(Scope::new(replicas, edits, commands), |_| true)
    }

    /// Like [`exhaustive`](Self::exhaustive), but for any scope. Continues while `more`, which receives the
    /// number of states checked so far, returns `true`.
    pub fn exhaustive_while(&self, scope: Scope, mut more: impl FnMut(u64) -> bool) -> Exhausted {
        let Scope { replicas, edits, total, commands } = scope;
        let replicas = replicas.clamp(2, Schedule::MAX_REPLICAS);
        let schedule = Schedule {
            replicas,
            topology: Topology::Mesh,
            graph_seed: 0,
            late: 0,
            form: Form::State,
            steps: Vec::new(),
        };
        let mut world = match caught(|| Ok(self.world(&schedule, false))) {
            Ok(world) => world,
            Err(broken) => {
                return Exhausted {
                    failure: Some(self.failure(schedule, 0, *broken)),
                    ..Exhausted::default()
                };
            }
        };
        let mut search = Search {
            world: &mut world,
            schedule,
            left: vec![edits; usize::from(replicas)],
            total,
            commands: commands.max(1),
            forms: self.forms(),
            schedules: 0,
            more: &mut more,
        };
        let found = caught(|| search.next());
        let Search { schedule, schedules, .. } = search;
        // The search stopped at the failure, so its current path reproduces it.
        let failure = found.err().map(|broken| self.failure(schedule, usize::MAX, *broken));
        Exhausted { schedules, states: world.states(), edits: world.edits(), failure }
    }
}

struct Search<'a> {
    world: &'a mut dyn Explored,
    /// The path to the current state.
    schedule: Schedule,
    /// The edits that remain for each replica; `total` counts those that remain overall.
    left: Vec<u8>,
    total: u8,
    commands: u8,
    forms: Vec<Form>,
    schedules: u64,
    more: &'a mut dyn FnMut(u64) -> bool,
}

impl Search<'_> {
    /// Explores every continuation of the current state. Returns `false` if the search should stop.
    fn next(&mut self) -> Checked<bool> {
        if !(self.more)(self.world.states()) {
            return Ok(false);
        }
        if self.total == 0 || self.left.iter().all(|n| *n == 0) {
            return self.end().map(|()| true);
        }
        // Symmetry cannot be exploited here, because replica ids break ties.
        for at in 0..self.left.len() {
            if self.left[at] == 0 {
                continue;
            }
            for exchange in self.exchanges(at as u8) {
                if !self.edit_after(at, &exchange)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Lists the exchanges that a replica may take part in before it edits.
    fn exchanges(&self, at: u8) -> Vec<Vec<Step>> {
        let mut all = vec![vec![]];
        let on_their_way = self.world.receivers();
        let replicas = self.left.len() as u8;
        for from in 0..replicas {
            let lacks = self.world.lacks(&[at], from);
            for form in self.forms.iter().copied().filter(|_| lacks > 0) {
                let sync = Step::Sync { from, to: at, form };
                if form == Form::State {
                    all.push(vec![sync]);
                    // Let an edit follow concurrent edits of two other replicas. One order is enough, because
                    // the laws of merge are checked at each exchange.
                    let beside = |other: &u8| {
                        self.world.lacks(&[at, from], *other) > 0 && self.world.lacks(&[at, *other], from) > 0
                    };
                    let others = (from + 1..replicas).filter(beside);
                    all.extend(others.map(|from| vec![sync, Step::Sync { from, to: at, form }]));
                    continue;
                }
                // Leave a copy in flight, so that it can arrive again later.
                let send = Step::Send { from, to: at, form };
                all.push(vec![send, sync]);
                // One operation without the others.
                let alone = if form == Form::Op && lacks > 1 { lacks.min(OPS_AT_ONCE) } else { 0 };
                let one = |n| Step::Deliver { pick: (on_their_way.len() + n) as u8, again: false };
                all.extend((0..alone).map(|n| vec![send, one(n)]));
            }
        }
        let late = on_their_way.iter().enumerate().filter(|(_, to)| **to == at);
        all.extend(late.map(|(n, _)| vec![Step::Deliver { pick: n as u8, again: false }]));
        all
    }

    fn edit_after(&mut self, at: usize, exchange: &[Step]) -> Checked<bool> {
        let depth = self.schedule.steps.len();
        self.world.keep();
        let mut can = true;
        for step in exchange {
            can = can && self.step(*step)?;
        }
        self.left[at] -= 1;
        self.total -= 1;
        for command in (0..self.commands).filter(|_| can) {
            self.world.keep();
            self.step(Step::Edit { at: at as u8, bytes: [command, 0, 0, 0, 0] })?;
            if !self.next()? {
                return Ok(false);
            }
            self.schedule.steps.pop();
            self.world.back();
        }
        self.left[at] += 1;
        self.total += 1;
        self.schedule.steps.truncate(depth);
        self.world.back();
        Ok(true)
    }

    fn step(&mut self, step: Step) -> Checked<bool> {
        self.schedule.steps.push(step);
        self.world.step(&step)
    }

    /// Ends a schedule: all replicas exchange everything, once in each form.
    fn end(&mut self) -> Checked {
        for form in self.forms.clone() {
            self.schedule.form = form;
            self.schedules += 1;
            self.world.keep();
            self.world.settle(form)?;
            self.world.back();
        }
        Ok(())
    }
}
