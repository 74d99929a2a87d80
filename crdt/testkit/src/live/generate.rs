//! Generates the schedules of a live system. Runs are slow, so they have far more faults than those for simulated replicas.

use std::time::Duration;

use super::{Extras, PAUSE_UNIT, Settings};
use crate::rng::Rng;
use crate::schedule::{Form, Schedule, Step};

const WAIT_UNTIL_QUIET: Step = Step::Sync { from: 0, to: 1, form: Form::State };
const WAIT_UNTIL_SAVED: Step = Step::Save { at: 0 };
const KILL_ALL: Step = Step::Lose { pick: 0 };
const NEW_DEVICE: Step = Step::Copy { of: 0, at: 0 };

struct Generator<'a> {
    settings: &'a Settings,
    rng: &'a mut Rng,
    clients: u8,
    has_cuts: bool,
    has_kills: bool,
    steps: Vec<Step>,
}

pub(super) fn schedule(settings: &Settings, extras: &Extras, rng: &mut Rng) -> Schedule {
    let (least, most) = settings.replicas;
    let clients = least + rng.below(usize::from(most - least) + 1) as u8;
    let len = settings.steps - rng.below(settings.steps / 2 + 1);

    // Each schedule leaves out some kinds of fault, as those for simulated replicas do.
    let mut includes = |is_possible: bool| is_possible && rng.below(4) > 0;
    let has_cuts = includes(settings.can_disconnect);
    let has_kills = includes(settings.can_kill || settings.has_server);
    let has_latency = includes(!extras.latency.is_zero());
    let has_closes = includes(extras.can_close_view);
    let has_new_device = includes(extras.asks_new_device(settings));

    let mut generator = Generator { settings, rng, clients, has_cuts, has_kills, steps: Vec::new() };
    if has_latency {
        generator.add_latency(extras.latency);
    }
    // A sequence of steps that belong together counts as one.
    let mut count = 0;
    while count < len {
        if has_latency && generator.rng.below(8) == 0 {
            generator.add_typing(extras.latency);
            count += 1;
        } else if has_closes && generator.rng.below(5) == 0 {
            generator.add_close();
            count += 1;
        } else {
            let before = generator.steps.len();
            generator.add_edit_or_fault();
            count += generator.steps.len() - before;
        }
    }
    if has_new_device {
        generator.insert_new_device();
    }

    let mut steps = generator.steps;
    steps.truncate(Schedule::MAX_STEPS);
    Schedule { replicas: clients + u8::from(settings.has_server), steps, ..Schedule::from_bytes(&[]) }
}

impl Generator<'_> {
    fn any_client(&mut self) -> u8 {
        self.rng.below(usize::from(self.clients)) as u8
    }

    fn add_edit(&mut self, at: u8) {
        let [a, b, c, d, e, ..] = self.rng.next().to_le_bytes();
        self.steps.push(Step::Edit { at, bytes: [a, b, c, d, e] });
    }

    fn add_edit_or_fault(&mut self) {
        let Settings { has_server, can_kill, reports_saved, .. } = *self.settings;
        let (clients, steps) = (self.clients, &mut self.steps);
        let [client, a, b, c, d, e, sides, _] = self.rng.next().to_le_bytes();
        let client = client % clients;
        let victim = if has_server && (!can_kill || a % 2 == 0) { clients } else { client };
        match self.rng.below(24) {
            0..12 => steps.push(Step::Edit { at: client, bytes: [a, b, c, d, e] }),
            12..14 => steps.push(WAIT_UNTIL_QUIET),
            14..17 if self.has_cuts => steps.push(Step::Cut { sides: sides & (u8::MAX >> (8 - clients)) }),
            17 if self.has_cuts => steps.push(Step::Heal),
            18 if self.has_kills => steps.push(Step::Rollback { at: victim }),
            19 if self.has_kills => steps.push(Step::Join { at: victim }),
            20 if self.has_kills => steps.push(Step::Restart { at: victim, damage: [0; 2] }),
            21 if self.has_kills => steps.push(KILL_ALL),
            22.. if self.has_kills && reports_saved => steps.extend([WAIT_UNTIL_SAVED, KILL_ALL]),
            _ => {}
        }
    }

    fn add_latency(&mut self, latency: Duration) {
        let ms = i64::try_from(latency.as_millis()).unwrap_or(i64::MAX);
        // The step belongs to the server, so that it stays when the shrinker removes a client.
        self.steps.push(Step::Skew { at: self.clients, ms });
    }

    /// A user goes on typing while a link connects. Without pauses, all edits would be made before its first message.
    fn add_typing(&mut self, latency: Duration) {
        let at = self.any_client();
        self.add_recovery();
        if self.settings.can_disconnect {
            self.steps.extend([Step::Cut { sides: 1 << at }, Step::Heal]);
        }
        // With two edits in each round trip, these last for five to ten round trips, which covers most handshakes.
        let units = latency.as_millis().div_ceil(PAUSE_UNIT.as_millis());
        let pause = Step::Deliver { pick: u8::try_from(units).unwrap_or(u8::MAX), again: false };
        for _ in 0..10 + self.rng.below(11) {
            self.add_edit(at);
            self.steps.push(pause);
        }
        self.steps.push(WAIT_UNTIL_QUIET);
    }

    /// A user leaves, mostly right after an edit, and sometimes has come back only for that.
    fn add_close(&mut self) {
        let at = self.any_client();
        let close = Step::Send { from: at, to: (at + 1) % self.clients, form: Form::State };
        let is_checked = self.rng.below(4) > 0;
        if is_checked {
            self.add_recovery();
            self.steps.push(WAIT_UNTIL_QUIET);
        }
        if self.rng.below(4) == 0 {
            self.steps.push(close);
        }
        if self.rng.below(8) > 0 {
            self.add_edit(at);
        }
        self.steps.push(close);
        if is_checked {
            self.steps.push(WAIT_UNTIL_QUIET);
        }
    }

    /// Ends all faults. The laws can then be checked at once, before a later restart repairs what has gone wrong.
    fn add_recovery(&mut self) {
        if self.has_kills {
            let processes = self.clients + u8::from(self.settings.has_server);
            self.steps.extend((0..processes).rev().map(|at| Step::Join { at }));
        }
        if self.has_cuts {
            self.steps.push(Step::Heal);
        }
    }

    fn insert_new_device(&mut self) {
        let len = self.steps.len();
        let at = len - self.rng.below(len / 2 + 1);
        // Without a specification, the kit knows what to expect only once the replicas have agreed on a view.
        let wait = if self.settings.semantics.is_some() { WAIT_UNTIL_SAVED } else { WAIT_UNTIL_QUIET };
        self.steps.splice(at..at, [wait, NEW_DEVICE]);
    }
}
