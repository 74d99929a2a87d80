//! The end of a schedule for a type that edits when it receives something.
//!
//! The kit does not know which of those repairs a replica has. It can compare replicas only once exchanges change nothing.

use super::World;
use crate::erased::View;
use crate::law::{Broken, Checked, Law};
use crate::schedule::Form;
use crate::trace::Mark;

/// A repair may cause another one. After this many rounds, they count as endless.
const MAX_ROUNDS: usize = 32;

impl World<'_> {
    /// Lets all neighbours exchange until their views stay the same, and then compares them.
    pub(super) fn settle_repairs(&mut self, form: Form) -> Checked {
        // No operation carries a repair.
        let form = if form == Form::Op { Form::State } else { form };
        self.mark(|| Mark::Rule("all exchange their repairs"));
        let mut views = self.all_views();
        let mut quiet_rounds = 0;
        for _ in 0..MAX_ROUNDS {
            for (a, b) in self.links.clone() {
                self.sync(a as u8, b as u8, form)?;
                self.sync(b as u8, a as u8, form)?;
            }
            let before = std::mem::replace(&mut views, self.all_views());
            quiet_rounds = if before == views { quiet_rounds + 1 } else { 0 };
            // A repair that changes no view on its way may need a round for each link.
            if quiet_rounds + 1 == self.nodes.len() {
                self.awaits_repairs = false;
                return self.replicas().try_for_each(|at| self.read_and_check(at));
            }
        }
        let sides = [("the repairs", format!("still change a view after {MAX_ROUNDS} rounds of exchanges"))];
        Err(Broken::new(Law::Convergence, &Vec::from_iter(self.replicas()), &sides))
    }

    fn all_views(&mut self) -> Vec<View> {
        self.replicas().map(|at| self.view(at)).collect()
    }
}
