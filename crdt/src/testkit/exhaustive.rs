//! Every schedule of a small scope, without luck.
//!
//! Most mistakes show with three replicas and a few edits; there, counting is better than chance. Schedules that begin
//! alike are played as one: the search goes on from a world, and back to it.

use std::fmt;

use super::kit::{Kit, caught};
use super::model::Model;
use super::schedule::{Form, Schedule, Step};
use super::sim::Topology;
use super::story::Story;
use super::world::{Checked, OPS_AT_ONCE};

/// Which schedules are all: those of so many replicas, edits and commands.
///
/// ```
/// use crdt::testkit::Scope;
/// assert_eq!(Scope::new(2, 3, 4).to_string(), "2 replicas × 3 edits, 4 commands");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scope {
    /// From 2 to 8.
    pub replicas: u8,
    /// How many edits one replica makes at most.
    pub edits: u8,
    /// How many edits all make together, at most. If that is fewer than each could make, they are shared out in every way.
    pub total: u8,
    /// How many commands there are: those of [`Model::command`] with the first byte 0, 1, 2 …
    pub commands: u8,
}

impl Scope {
    /// Each replica makes all of its edits.
    pub const fn new(replicas: u8, edits: u8, commands: u8) -> Self {
        Scope { replicas, edits, total: u8::MAX, commands }
    }

    /// So many edits together, by any of the replicas.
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

/// What was counted.
#[derive(Clone, Default, Debug)]
pub struct Exhausted {
    /// Schedules played: every one of the scope, or those before the failure.
    pub schedules: u64,
    /// States of the whole world that the laws were checked in. What schedules have in common is counted once.
    pub states: u64,
    /// Edits that changed what their replica shows. If there are none nothing was tried: the first
    /// [commands](Model::command) do nothing.
    pub edits: u64,
    /// A schedule that breaks a law, made small.
    pub failure: Option<Box<Story>>,
}

impl<T: Model + 'static> Kit<T> {
    /// Plays every schedule in which each of `replicas` (2 to 8) makes `edits` edits, each of `commands` commands
    /// (those of [`Model::command`] with the first byte 0, 1, 2 …), in every order. Before each edit a replica may take
    /// in what one other has, in any form that the kit has: a state, a delta, operations. Or the states of two others, if
    /// neither has all that the other has. Or there comes a single message: an operation that overtakes others, or a delta
    /// or an operation that came before. At the end all exchange everything, once in each form, and then comes what is
    /// still on its way.
    ///
    /// The count grows fast: of states alone, with 2 commands, 2 replicas and 3 edits are tens of thousands, 3 and 2
    /// some millions; with deltas and operations, many times as many.
    pub fn exhaustive(&self, replicas: u8, edits: u8, commands: u8) -> Exhausted {
        self.exhaustive_while(Scope::new(replicas, edits, commands), |_| true)
    }

    /// Like [`exhaustive`](Self::exhaustive), for any scope and for as long as the caller says, who is given the number of states.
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
        // The search ended where a law broke: the way there breaks it again.
        let failure = found.err().map(|broken| self.failure(schedule, usize::MAX, *broken));
        Exhausted { schedules, states: world.states(), edits: world.edits(), failure }
    }
}

/// What the search does with a world, whatever its type under test: so it is compiled once and not for each.
pub(super) trait Explored {
    /// Keeps the world as it is, to [go back](Self::back) to. Steps after it are edits, exchanges and messages.
    fn keep(&mut self);
    /// Makes the world what it was when it was last kept.
    fn back(&mut self);
    /// How many edits one knows that none of the others does.
    fn lacks(&self, others: &[u8], from: u8) -> usize;
    /// To whom each message on its way goes.
    fn receivers(&self) -> Vec<u8>;
    /// In how many states the laws were checked.
    fn states(&self) -> u64;
    /// How many edits changed what their replica shows.
    fn edits(&self) -> u64;
    fn step(&mut self, step: &Step) -> Checked<bool>;
    fn settle(&mut self, form: Form) -> Checked;
}

struct Search<'a> {
    world: &'a mut dyn Explored,
    /// The way to where the search is.
    schedule: Schedule,
    /// How many edits each may still make, and all together.
    left: Vec<u8>,
    total: u8,
    commands: u8,
    forms: Vec<Form>,
    schedules: u64,
    more: &'a mut dyn FnMut(u64) -> bool,
}

impl Search<'_> {
    /// Goes on from here; `false` when it is to end.
    fn next(&mut self) -> Checked<bool> {
        if !(self.more)(self.world.states()) {
            return Ok(false);
        }
        if self.total == 0 || self.left.iter().all(|n| *n == 0) {
            return self.end().map(|()| true);
        }
        // Who edits first matters: replicas that are alike still have numbers, which decide ties.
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

    /// What may come to a replica before it edits.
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
                    // So that an edit may have seen concurrent ones of two others. Which comes first does not matter: at
                    // each exchange the laws say so.
                    let beside = |other: &u8| {
                        self.world.lacks(&[at, from], *other) > 0 && self.world.lacks(&[at, *other], from) > 0
                    };
                    let others = (from + 1..replicas).filter(beside);
                    all.extend(others.map(|from| vec![sync, Step::Sync { from, to: at, form }]));
                    continue;
                }
                // The same stays on its way, to come again.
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

    /// All have made their edits: they exchange everything, in each form.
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
