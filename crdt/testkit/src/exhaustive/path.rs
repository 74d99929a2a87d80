//! [`Path`]: the changes that lead to the current point of the search, and their translation into steps.

use rustc_hash::FxHashMap;

use super::space::{Change, EditId, Local, Space};
use crate::schedule::{Form, Step};
use crate::world::{OPS_AT_ONCE, START_TIME, clock};

/// One change of one replica.
#[derive(Clone, Copy)]
struct Move {
    at: u8,
    change: Change,
    reached: Local,
}

/// What the search is checking at the end of its path.
#[derive(Clone, Copy)]
pub(super) enum Attempt {
    Change {
        at: u8,
        change: Change,
    },
    /// The laws of an immediate exchange.
    Exchange {
        from: u8,
        to: u8,
        form: Form,
    },
}

#[derive(Default)]
pub(super) struct Path {
    moves: Vec<Move>,
    /// The states that each replica has had. The last is its current one.
    trails: Vec<Vec<Local>>,
    /// For each replica, the numbers of the beginnings of its trail.
    prefixes: Vec<Vec<u32>>,
    prefix_numbers: FxHashMap<(u32, Local), u32>,
    edits: Vec<EditId>,
    /// The positions in two trails that were current at the same time, so that a delta may have been sent.
    meetings: Vec<Meeting>,
    meeting_numbers: FxHashMap<Meeting, usize>,
}

/// Two replicas in ascending order, each with a position in its trail.
type Meeting = [(u8, u8); 2];

impl Path {
    pub(super) fn new(initial: &[Local]) -> Self {
        let replicas = initial.len() as u8;
        Path {
            trails: initial.iter().map(|local| vec![*local]).collect(),
            prefixes: vec![vec![0]; initial.len()],
            meetings: (0..replicas).flat_map(|b| (0..b).map(move |a| [(a, 0), (b, 0)])).collect(),
            ..Path::default()
        }
    }

    pub(super) fn replicas(&self) -> u8 {
        self.trails.len() as u8
    }

    pub(super) fn trail(&self, at: u8) -> &[Local] {
        &self.trails[usize::from(at)]
    }

    pub(super) fn current(&self, at: u8) -> Local {
        self.trail(at).last().copied().unwrap_or_default()
    }

    /// The edits so far, in the order in which they were made.
    pub(super) fn edits(&self) -> &[EditId] {
        &self.edits
    }

    /// Identifies the trails. It does not depend on how the changes of different replicas were interleaved.
    pub(super) fn key(&self) -> [u32; 8] {
        std::array::from_fn(|at| {
            self.prefixes.get(at).and_then(|prefixes| prefixes.last()).copied().unwrap_or(0)
        })
    }

    /// Lists the deltas that may be in flight to a replica, as the sender's state and the receiver's at that time.
    pub(super) fn deltas_to(&self, to: u8) -> Vec<(Local, Local)> {
        let state = |(at, position): (u8, u8)| self.trail(at)[usize::from(position)];
        let directions = self.meetings.iter().flat_map(|[a, b]| [(*a, *b), (*b, *a)]);
        directions.filter(|(_, since)| since.0 == to).map(|(of, since)| (state(of), state(since))).collect()
    }

    /// Adds this path's meetings to a bit set. Returns whether any was new.
    pub(super) fn add_meetings(&mut self, bits: &mut Vec<u64>) -> bool {
        let mut has_new = false;
        for meeting in &self.meetings {
            let next = self.meeting_numbers.len();
            let number = *self.meeting_numbers.entry(*meeting).or_insert(next);
            bits.resize(bits.len().max(number / 64 + 1), 0);
            has_new |= bits[number / 64] >> (number % 64) & 1 == 0;
            bits[number / 64] |= 1 << (number % 64);
        }
        has_new
    }

    /// `edit` is the edit that the change has made, if it is one.
    pub(super) fn push(&mut self, at: u8, change: Change, reached: Local, edit: Option<EditId>) {
        self.moves.push(Move { at, change, reached });
        self.edits.extend(edit);
        self.trails[usize::from(at)].push(reached);
        let (parent, next) = (self.key()[usize::from(at)], self.prefix_numbers.len() as u32 + 1);
        self.prefixes[usize::from(at)].push(*self.prefix_numbers.entry((parent, reached)).or_insert(next));
        let end = |at: u8| (at, self.trails[usize::from(at)].len() as u8 - 1);
        let others = (0..self.trails.len() as u8).filter(|other| *other != at);
        self.meetings.extend(others.map(|other| [end(at.min(other)), end(at.max(other))]));
    }

    pub(super) fn pop(&mut self) {
        let Some(Move { at, change, .. }) = self.moves.pop() else { return };
        self.edits.truncate(self.edits.len() - usize::from(matches!(change, Change::Edit(_))));
        self.trails[usize::from(at)].pop();
        self.prefixes[usize::from(at)].pop();
        self.meetings.truncate(self.meetings.len() + 1 - self.trails.len());
    }

    /// Translates the path and an attempt into steps. With `stop_clocks`, they also cancel the passing of time.
    ///
    /// Returns `None` if an operation overtakes more others than a schedule can send at once.
    pub(super) fn steps(&self, states: &Space<'_>, attempt: Attempt, stop_clocks: bool) -> Option<Vec<Step>> {
        let mut changes = Vec::from_iter(self.moves.iter().map(|step| (step.at, step.change)));
        if let Attempt::Change { at, change } = attempt {
            changes.push((at, change));
        }
        let moments = self.moments();
        let origin = |(index, (at, change)): (usize, &(u8, Change))| {
            self.origin(states, &moments[..=index], *at, *change)
        };
        let origins = changes.iter().enumerate().map(origin).collect::<Option<Vec<_>>>()?;

        let (mut steps, mut in_flight, mut picks) = (Vec::new(), 0, vec![0; changes.len()]);
        for (index, (at, _)) in changes.iter().enumerate() {
            for (later, origin) in origins.iter().enumerate() {
                if let Origin::Message { moment, from, form, count, position } = *origin
                    && moment == index
                {
                    steps.push(Step::Send { from, to: changes[later].0, form });
                    picks[later] = (in_flight + position) as u8;
                    in_flight += count;
                }
            }
            match origins[index] {
                Origin::Edit(choice) => {
                    let drift = clock(steps.len() + 2) - START_TIME;
                    steps.extend(stop_clocks.then_some(Step::Skew { at: *at, ms: -(drift as i64) }));
                    steps.push(Step::Edit { at: *at, bytes: [choice, 0, 0, 0, 0] });
                }
                Origin::Exchange { from, form } => steps.push(Step::Sync { from, to: *at, form }),
                Origin::Message { .. } => {
                    // Messages that were picked before have left the queue.
                    let is_gone = |other: &usize| {
                        matches!(origins[*other], Origin::Message { .. }) && picks[*other] < picks[index]
                    };
                    let pick = picks[index] - (0..index).filter(is_gone).count() as u8;
                    steps.push(Step::Deliver { pick, again: false });
                }
            }
        }
        if let Attempt::Exchange { from, to, form } = attempt {
            steps.push(Step::Sync { from, to, form });
        }
        Some(steps)
    }

    /// Returns the states of all replicas before each move, and at the end.
    fn moments(&self) -> Vec<Vec<Local>> {
        let mut now = Vec::from_iter(self.trails.iter().map(|trail| trail[0]));
        let mut moments = vec![now.clone()];
        for step in &self.moves {
            now[usize::from(step.at)] = step.reached;
            moments.push(now.clone());
        }
        moments
    }

    /// Finds the latest moment at which the message for a change can have been sent.
    fn origin(&self, states: &Space<'_>, moments: &[Vec<Local>], at: u8, change: Change) -> Option<Origin> {
        let known = |moment: &[Local], at: u8| states.info(moment[usize::from(at)]).outcome.known;
        let (of, since, form) = match change {
            Change::Edit(choice) => return Some(Origin::Edit(choice)),
            Change::Merge(of) | Change::Decode(of) => (of, None, Form::State),
            Change::Delta { of, since } => (of, Some(since), Form::Delta),
            Change::Op(edit) => {
                let (from, slot) = (states.edit_info(edit).author, states.edit_info(edit).slot);
                let moment = moments.iter().rposition(|moment| !known(moment, at).contains(slot))?;
                let (sender, receiver) = (known(&moments[moment], from), known(&moments[moment], at));
                let slots = self.edits.iter().map(|edit| states.edit_info(*edit).slot);
                let lacking = slots.filter(|slot| sender.contains(*slot) && !receiver.contains(*slot));
                let sent = Vec::from_iter(lacking.take(OPS_AT_ONCE));
                let position = sent.iter().position(|other| *other == slot)?;
                return Some(Origin::Message { moment, from, form: Form::Op, count: sent.len(), position });
            }
        };
        let moment = moments
            .iter()
            .rposition(|moment| moment.contains(&of) && since.is_none_or(|since| moment.contains(&since)))?;
        let from = states.info(of).at;
        if moment + 1 == moments.len() && !matches!(change, Change::Decode(_)) {
            return Some(Origin::Exchange { from, form });
        }
        Some(Origin::Message { moment, from, form, count: 1, position: 0 })
    }
}

/// How a change comes about in a schedule.
#[derive(Clone, Copy)]
enum Origin {
    Edit(u8),
    Exchange {
        from: u8,
        form: Form,
    },
    /// The message at `position` among the `count` that are sent at a moment.
    Message {
        moment: usize,
        from: u8,
        form: Form,
        count: usize,
        position: usize,
    },
}
