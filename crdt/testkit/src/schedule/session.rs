//! Generates schedules that resemble a session of an app: mostly edits, in bursts, with a mix of commands that changes.
//!
//! With independent choices, a type that has twenty commands would hardly ever get three undos in a row, or ten edits of
//! one list. Each phase of a session therefore draws its choices from a few values. The kit need not know what they mean.

use super::{Form, Kind, Schedule, Step};
use crate::rng::Rng;
use crate::topology::Topology;

impl Schedule {
    /// The length is between an eighth of `max_steps` and all of it.
    pub(crate) fn session(rng: &mut Rng, replicas: (u8, u8), max_steps: usize, kinds: &[Kind]) -> Self {
        // Half of the sessions are crowded: at least three writers keep syncing with each other, which tangles the history.
        let is_crowded = rng.one_in(2);
        let (least, most) = replicas;
        let least = if is_crowded { 3.clamp(least, most) } else { least };
        let halvings = rng.below(if is_crowded { 2 } else { 3 });
        let longest = (max_steps.min(Self::MAX_STEPS) >> halvings).max(1);
        let len = longest - rng.below(longest / 2);

        // An ordinary schedule provides the replicas, their links and the faults.
        let mut schedule = Schedule::random(rng, (least, most), len, kinds);
        let mut faults = std::mem::take(&mut schedule.steps);
        faults.retain(|step| step.kind() > Kind::Sync);
        // A replica that joins only at the end shows what a new device gets.
        schedule.late = schedule.late.min(1).min(schedule.replicas - 2);
        let all_forms: &[Form] = &[Form::State, Form::Delta, Form::Delta, Form::Op];
        let mut forms = rng.one_of(&[all_forms, &[Form::Delta], &[Form::Op]]);
        if is_crowded {
            schedule.topology = Topology::Mesh;
            // If there is room, a new device gets the whole history in one exchange.
            schedule.replicas = (schedule.replicas + 1).min(most);
            schedule.late = u8::from(schedule.replicas > 3 && !rng.one_in(4));
            faults.clear();
            forms = rng.one_of(&[forms, &[Form::Delta]]);
        }
        schedule.form = rng.one_of(forms);

        let writers = schedule.replicas - schedule.late;
        let mut links = schedule.links();
        if is_crowded {
            links.retain(|(a, b)| *a.max(b) < usize::from(writers));
        }
        let mut session = Session {
            writers,
            links,
            forms,
            faults,
            edits_per_exchange: rng.one_of(if is_crowded { &[2, 3] } else { &[1, 4, 8, 16] }),
            burst: if is_crowded { 1 } else { rng.one_of(&[1, 3, 8]) },
            phase: rng.one_of(&[8, 32, 256]),
            delays: !is_crowded && rng.one_in(2),
            answers: !is_crowded && rng.one_in(2),
            exchanges_per_restart: rng.one_of(&[2, 8, 256]),
            mix: Mix::new(rng),
            writer: 0,
            steps: Vec::new(),
        };
        while session.steps.len() < len {
            session.extend(rng);
        }
        session.steps.truncate(len);
        Schedule { steps: session.steps, ..schedule }
    }
}

struct Session {
    writers: u8,
    links: Vec<(usize, usize)>,
    forms: &'static [Form],
    faults: Vec<Step>,
    edits_per_exchange: usize,
    exchanges_per_restart: usize,
    /// The average number of edits before a writer is chosen again.
    burst: usize,
    /// The average number of edits with one mix.
    phase: usize,
    /// Whether exchanges are messages that can overtake each other.
    delays: bool,
    /// Whether an immediate exchange goes both ways.
    answers: bool,
    mix: Mix,
    writer: u8,
    steps: Vec<Step>,
}

impl Session {
    fn extend(&mut self, rng: &mut Rng) {
        if !rng.one_in(self.edits_per_exchange + 1) {
            self.edit(rng);
        } else if !self.faults.is_empty() && rng.one_in(6) {
            self.fault(rng);
        } else {
            self.exchange(rng);
        }
    }

    fn edit(&mut self, rng: &mut Rng) {
        if rng.one_in(self.burst) {
            self.writer = rng.below(self.writers.into()) as u8;
        }
        if rng.one_in(self.phase) {
            self.mix = Mix::new(rng);
        }
        self.steps.push(Step::Edit { at: self.writer, bytes: self.mix.choices(rng) });
    }

    fn fault(&mut self, rng: &mut Rng) {
        let mut fault = rng.one_of(&self.faults);
        if let Step::Send { form, .. } = &mut fault {
            *form = rng.one_of(self.forms);
        }
        self.steps.push(fault);
    }

    fn exchange(&mut self, rng: &mut Rng) {
        let (a, b) = rng.one_of(&self.links);
        let (from, to) = if rng.one_in(2) { (a as u8, b as u8) } else { (b as u8, a as u8) };
        let form = rng.one_of(self.forms);
        // An app syncs as soon as it has started, while much of its file is not decoded yet.
        if rng.one_in(self.exchanges_per_restart) {
            self.steps.push(Step::Restart { at: to, damage: [0, 0] });
        }
        if self.delays && !rng.one_in(4) {
            self.steps.push(Step::Send { from, to, form });
            // A second message on the same link can overtake the first, or be combined with it.
            if rng.one_in(2) {
                self.steps.push(Step::Edit { at: from, bytes: self.mix.choices(rng) });
                self.steps.push(Step::Send { from, to, form });
            }
            for _ in 0..rng.below(3) {
                self.steps.push(Step::Deliver { pick: rng.next() as u8, again: false });
            }
            return;
        }
        self.steps.push(Step::Sync { from, to, form });
        if self.answers {
            self.steps.push(Step::Sync { from: to, to: from, form });
        }
    }
}

/// The values that each of the first four choices of a command can have. An empty list allows all.
/// The fifth choice is always free, because further ones are derived from it.
struct Mix([Vec<u8>; 4]);

impl Mix {
    fn new(rng: &mut Rng) -> Self {
        Mix(std::array::from_fn(|choice| {
            // The first choice usually selects the kind of command, and the later ones its target.
            let sizes = if choice == 0 { [0, 0, 2, 3, 4, 8] } else { [0, 0, 0, 0, 1, 3] };
            let size = rng.one_of(&sizes);
            (0..size).map(|_| rng.next() as u8).collect()
        }))
    }

    fn choices(&self, rng: &mut Rng) -> [u8; 5] {
        std::array::from_fn(|choice| match self.0.get(choice) {
            Some(values) if !values.is_empty() => rng.one_of(values),
            _ => rng.next() as u8,
        })
    }
}
