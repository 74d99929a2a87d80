//! Generates short schedules that are dense with exchanges, faults and conflicts.

use super::{Form, Kind, Schedule, Step, form_of};
use crate::rng::Rng;

impl Schedule {
    /// Generates a random schedule. Each schedule omits a random subset of `kinds`, because some bugs appear
    /// only when other faults are absent (Groce and others, "Swarm testing", 2012).
    ///
    /// Reordering needs several messages in flight, which rarely happens by chance. Some schedules therefore
    /// replace each immediate exchange with a send, mostly of operations, followed by a random delivery.
    pub(crate) fn random(rng: &mut Rng, replicas: (u8, u8), max_steps: usize, kinds: &[Kind]) -> Self {
        let swarm = rng.next() | rng.next();
        let kept = |kind: Kind| kind <= Kind::Sync || swarm >> (kind as u32) & 1 == 1;
        let kinds: Vec<Kind> = kinds.iter().copied().filter(|kind| kept(*kind)).collect();
        let most = 2 + rng.below(max_steps.clamp(3, Self::MAX_STEPS) - 2);
        let (delays, steps) = (swarm >> 32 & 1 == 0, 2 + rng.below(most - 1));
        let steps = if delays { most } else { steps };
        let mut bytes = Vec::with_capacity(8 * (steps + 1));
        let (low, high) = replicas;
        let [_, topology, graph_seed, late, form, ..] = rng.next().to_le_bytes();
        let late = if kinds.contains(&Kind::Join) { late } else { 0 };
        let replicas = low + (rng.below(usize::from(high - low) + 1)) as u8;
        bytes.extend([replicas - 2, topology, graph_seed, late, form, 0, 0, 0]);
        while bytes.len() < 8 * (steps + 1) {
            let step = rng.next().to_le_bytes();
            let [what, link, way, form, pick, ..] = step;
            if delays && Kind::of(what) == Kind::Sync {
                let form = if form < 128 { Form::Op as u8 } else { form };
                bytes.extend([Kind::Send.byte(), link, way, form, 0, 0, 0, 0]);
                bytes.extend([Kind::Deliver.byte(), pick, 0, 0, 0, 0, 0, 0]);
            } else if kinds.contains(&Kind::of(what)) {
                bytes.extend(step);
            }
        }
        bytes.truncate(8 * (steps + 1));
        Self::from_bytes(&bytes)
    }

    /// Generates a schedule in which messages of different forms overtake each other on one link.
    ///
    /// In each round, a replica catches up, makes a few edits, and sends a message after each. The receiver gets some of
    /// them in any order. It then often has the same edits as the sender once had, so the two can be compared.
    pub(crate) fn overtaking(rng: &mut Rng, (least, _): (u8, u8), max_steps: usize, _: &[Kind]) -> Self {
        let mut steps = Vec::new();
        for _ in 0..2 {
            let from = rng.below(2) as u8;
            let to = 1 - from;
            steps.push(Step::Sync { from: to, to: from, form: Form::Delta });
            let edits = 2 + rng.below(3);
            for _ in 0..edits {
                steps.push(Step::Edit { at: from, bytes: std::array::from_fn(|_| rng.next() as u8) });
                let form = rng.one_of(&[Form::State, Form::Delta, Form::Delta, Form::Op, Form::Op]);
                steps.push(Step::Send { from, to, form });
            }
            for _ in 0..edits {
                steps.push(Step::Deliver { pick: rng.next() as u8, again: false });
            }
        }
        steps.truncate(max_steps);
        Schedule { replicas: least, graph_seed: rng.next() as u8, steps, ..Schedule::from_bytes(&[]) }
    }

    /// Generates a schedule in which a few fully linked replicas keep editing the same thing.
    ///
    /// Many bugs of merges need several conflicting edits of one element, and a replica that only listens. Independent
    /// commands rarely give that. Here each writer cycles through commands that differ in one choice, which often
    /// means that it adds and removes one element in turn.
    pub(crate) fn colliding(rng: &mut Rng, (low, high): (u8, u8), max_steps: usize, kinds: &[Kind]) -> Self {
        let replicas = (3 + rng.below(2) as u8).clamp(low, high);
        let writers = if rng.below(4) == 0 { replicas } else { 2 };
        let first_writer = rng.below(usize::from(replicas)) as u8;
        let [a, b, c, d, e, form, graph_seed, _] = rng.next().to_le_bytes();
        let varied = [0, 0, 0, 0, 1, 1, 1, 2, 3, 4][rng.below(10)];
        let period = if rng.below(4) == 0 { 3 } else { 2 };
        let delays = kinds.contains(&Kind::Send) && rng.below(4) == 0;

        let mut edits = [0; Self::MAX_REPLICAS as usize];
        let mut steps = Vec::new();
        while steps.len() < max_steps.min(Self::MAX_STEPS) {
            let from = rng.below(usize::from(replicas)) as u8;
            let to = (from + 1 + rng.below(usize::from(replicas) - 1) as u8) % replicas;
            let form = if rng.below(4) == 0 { form_of(form) } else { Form::State };
            steps.push(match rng.below(8) {
                0..4 => {
                    let at = (first_writer + rng.below(usize::from(writers)) as u8) % replicas;
                    let mut bytes = [a, b, c, d, e];
                    bytes[varied] = bytes[varied].wrapping_add(edits[usize::from(at)]);
                    edits[usize::from(at)] = (edits[usize::from(at)] + 1) % period;
                    Step::Edit { at, bytes }
                }
                4 if delays => Step::Send { from, to, form },
                5 if delays => Step::Deliver { pick: rng.next() as u8, again: false },
                _ => Step::Sync { from, to, form },
            });
        }
        Schedule { replicas, graph_seed, form: form_of(form), steps, ..Schedule::from_bytes(&[]) }
    }
}
