//! Shrinks a failing schedule: it removes steps and simplifies the rest, as long as the same law breaks.
//!
//! Zeller, Hildebrandt, "Simplifying and isolating failure-inducing input", 2002.

use super::schedule::{Form, Schedule, Step};
use super::topology::Topology;

/// Returns the smallest schedule for which `fails` holds that it finds in `tries` runs.
pub(super) fn shrink(schedule: Schedule, tries: usize, fails: &dyn Fn(&Schedule) -> bool) -> Schedule {
    let mut shrinker = Shrinker { best: schedule, tries, fails };
    loop {
        let before = shrinker.best.clone();
        shrinker.fewer_steps();
        shrinker.fewer_pairs();
        shrinker.fewer_replicas();
        shrinker.simpler_links();
        shrinker.simpler_steps();
        if shrinker.best == before || shrinker.tries == 0 {
            return shrinker.best;
        }
    }
}

/// It has no type parameter, so that it is compiled only once.
struct Shrinker<'a> {
    best: Schedule,
    tries: usize,
    fails: &'a dyn Fn(&Schedule) -> bool,
}

impl Shrinker<'_> {
    /// Keeps a candidate if it still fails.
    fn offer(&mut self, candidate: Schedule) -> bool {
        // A replay goes through the encoding, which cannot express an exchange between replicas that are not linked.
        let candidate = Schedule::from_bytes(&candidate.to_bytes());
        if self.tries == 0 || candidate == self.best {
            return false;
        }
        self.tries -= 1;
        let kept = (self.fails)(&candidate);
        if kept {
            self.best = candidate;
        }
        kept
    }

    /// Removes ranges of steps, and halves their length in each round.
    fn fewer_steps(&mut self) {
        let mut size = self.best.steps.len();
        while size > 0 {
            let mut at = 0;
            while at < self.best.steps.len() {
                let mut candidate = self.best.clone();
                candidate.steps.drain(at..(at + size).min(candidate.steps.len()));
                if !self.offer(candidate) {
                    at += size;
                }
            }
            size /= 2;
        }
    }

    /// Removes pairs of steps. Some can only go together, such as two edits that keep two counters equal.
    fn fewer_pairs(&mut self) {
        let mut first = 0;
        while first < self.best.steps.len().min(24) {
            let second = (first + 1..self.best.steps.len()).find(|second| {
                let mut candidate = self.best.clone();
                candidate.steps.remove(*second);
                candidate.steps.remove(first);
                self.offer(candidate)
            });
            if second.is_none() {
                first += 1;
            }
        }
    }

    /// Removes each replica with its steps.
    fn fewer_replicas(&mut self) {
        for gone in (0..self.best.replicas).rev() {
            if self.best.replicas == 2 {
                return;
            }
            let mut candidate = self.best.clone();
            candidate.replicas -= 1;
            candidate.late = candidate.late.min(candidate.replicas - 1);
            candidate.topology = Topology::Mesh;
            candidate.steps.retain_mut(|step| {
                let mut kept = true;
                for at in step.replicas().into_iter().flatten() {
                    kept &= *at != gone;
                    *at -= u8::from(*at > gone);
                }
                kept
            });
            self.offer(candidate);
        }
    }

    /// Tries a full mesh, no late replicas, and whole states in the final exchange.
    fn simpler_links(&mut self) {
        self.offer(Schedule { topology: Topology::Mesh, graph_seed: 0, ..self.best.clone() });
        self.offer(Schedule { graph_seed: 0, ..self.best.clone() });
        // The seed also selects the values, which the failure may need.
        self.offer(Schedule { topology: Topology::Mesh, ..self.best.clone() });
        self.offer(Schedule { late: 0, ..self.best.clone() });
        self.offer(Schedule { form: Form::State, ..self.best.clone() });
    }

    fn simpler_steps(&mut self) {
        for i in 0..self.best.steps.len() {
            for simpler in self.best.steps.get(i).map(simpler).unwrap_or_default() {
                let mut candidate = self.best.clone();
                candidate.steps[i] = simpler;
                if self.offer(candidate) {
                    break;
                }
            }
            self.simpler_bytes(i);
        }
    }

    /// Lowers the choices of an edit.
    fn simpler_bytes(&mut self, i: usize) {
        // One run can save many here, which matters for live systems.
        let mut candidate = self.best.clone();
        if let Some(Step::Edit { bytes, .. }) = candidate.steps.get_mut(i) {
            *bytes = [0; 5];
            self.offer(candidate);
        }
        for byte in 0..5 {
            for shape in [|_| 0, |b: u8| b % 2, |b: u8| b % 3, |b: u8| b / 2, |b: u8| b.saturating_sub(1)] {
                let mut candidate = self.best.clone();
                if let Some(Step::Edit { bytes, .. }) = candidate.steps.get_mut(i) {
                    bytes[byte] = shape(bytes[byte]);
                    self.offer(candidate);
                }
            }
        }
    }
}

/// Returns simpler steps that could replace this one.
fn simpler(step: &Step) -> Vec<Step> {
    match *step {
        Step::Sync { from, to, form } if form != Form::State => {
            vec![Step::Sync { from, to, form: Form::State }]
        }
        Step::Send { from, to, form } => {
            vec![Step::Sync { from, to, form: Form::State }, Step::Sync { from, to, form }]
        }
        Step::Deliver { pick, again } => {
            let mut all = vec![Step::Deliver { pick, again: false }; usize::from(again)];
            all.extend((0..pick.min(4)).map(|pick| Step::Deliver { pick, again }));
            all
        }
        Step::Lose { pick } => (0..pick.min(4)).map(|pick| Step::Lose { pick }).collect(),
        Step::Rollback { at } => vec![Step::Restart { at, damage: [0, 0] }],
        Step::Restart { at, damage } if damage != [0, 0] => vec![Step::Restart { at, damage: [0, 0] }],
        Step::Skew { at, ms } => {
            let easier = [0, 10, -10, 100, -100, 1_000, -1_000, 60_000, -60_000, ms / 2].into_iter();
            easier.filter(|less| less.abs() < ms.abs()).map(|ms| Step::Skew { at, ms }).collect()
        }
        _ => vec![],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;
    use crate::rng::Rng;

    #[test]
    fn every_candidate_survives_its_encoding() {
        for seed in 0..50 {
            let schedule = Schedule::random(&mut Rng::new(seed), (4, 8), 24, &Kind::ALL);
            let least = schedule.steps.len() / 2;
            shrink(schedule, 1_000, &|schedule| {
                assert_eq!(Schedule::from_bytes(&schedule.to_bytes()), *schedule);
                schedule.steps.len() >= least
            });
        }
    }
}
