//! [`Search`] visits every combination of the states that the replicas can go through.
//!
//! The network is as hostile as it can be: whatever a replica could ever have sent may arrive at any later time, any
//! number of times. A point of the search is therefore the *trail* of states that each replica has had. Paths that
//! give the same trails are merged.
//!
//! A delivery such as a duplicate should not lead anywhere new. If it does, or if the type has no fingerprints that could
//! tell, it is a *detour*. Detours could go on for ever, so each is checked, but a pass follows only so many.

use rustc_hash::{FxHashMap, FxHashSet};

use super::path::{Attempt, Path};
use super::space::{Change, Forms, Local, Outcome, Space};
use super::{Coverage, Scope};
use crate::law::Law;
use crate::schedule::{Form, Step};

/// With more states than these in memory, the search gives up.
const MAX_LOCALS: usize = 4_000_000;
const MAX_POINTS: usize = 50_000_000;
/// The passes with a detour may visit as many points as those without, and at least this many.
const MIN_DETOUR_POINTS: u64 = 4_000;

/// Why a pass has ended early.
pub(super) enum Stop {
    Broken(Law),
    /// The caller has ended the search, or a limit has.
    Limit,
}

pub(super) struct Search<'a, 'f> {
    states: &'a mut Space<'f>,
    forms: Forms,
    scope: Scope,
    more: &'a mut dyn FnMut(u64) -> bool,
    path: Path,
    attempt: Option<Attempt>,
    outcomes: FxHashMap<(Local, Change), Outcome>,
    /// The receivers, senders and third replicas for which the laws of an exchange have been checked.
    exchanges: FxHashSet<[Local; 3]>,
    /// The points of this pass, each with its detours left, and the deltas that were in flight when it was visited.
    visited: FxHashMap<([u32; 8], u8), Vec<u64>>,
    /// The number of edits in this pass.
    total: u8,
    detours_left: u8,
    has_skipped_detour: bool,
    has_skipped_op: bool,
    max_points: u64,
    points: u64,
    /// The number of points with nothing left to do.
    ends: u64,
}

impl<'a, 'f> Search<'a, 'f> {
    pub(super) fn new(states: &'a mut Space<'f>, scope: Scope, more: &'a mut dyn FnMut(u64) -> bool) -> Self {
        Search {
            forms: states.forms(),
            states,
            scope,
            more,
            path: Path::default(),
            attempt: None,
            outcomes: FxHashMap::default(),
            exchanges: FxHashSet::default(),
            visited: FxHashMap::default(),
            total: 0,
            detours_left: 0,
            has_skipped_detour: false,
            has_skipped_op: false,
            max_points: u64::MAX,
            points: 0,
            ends: 0,
        }
    }

    /// Returns the number of points visited, and of complete schedules among them.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.points, self.ends)
    }

    /// Returns the steps that lead to what was checked last.
    pub(super) fn steps(&self, stop_clocks: bool) -> Vec<Step> {
        self.attempt
            .and_then(|attempt| self.path.steps(self.states, attempt, stop_clocks))
            .unwrap_or_default()
    }

    /// Searches with more and more edits, so that a small failure is found soon. Returns a law that may be broken.
    pub(super) fn run(&mut self, coverage: &mut Coverage) -> Option<Law> {
        let initial = Vec::from_iter((0..self.scope.replicas).map(|at| self.states.create(at)));
        coverage.has_fingerprints = self.states.has_fingerprints();
        let mut result = self.deepen(&initial, 0, &mut coverage.edits);
        coverage.is_complete = result.is_ok();
        if self.has_skipped_detour {
            let mut edits = 0;
            if result.is_ok() {
                let ends = self.ends;
                self.max_points = self.points + self.points.max(MIN_DETOUR_POINTS);
                result = self.deepen(&initial, 1, &mut edits);
                self.ends = ends;
            }
            coverage.edits_with_detour = Some(edits);
        }
        coverage.has_skipped_op = self.has_skipped_op;
        if let Err(Stop::Broken(law)) = result { Some(law) } else { None }
    }

    /// Sets `completed` to the number of edits of each pass that it finishes.
    fn deepen(&mut self, initial: &[Local], detours: u8, completed: &mut u8) -> Result<(), Stop> {
        for total in 1..=self.scope.total {
            self.path = Path::new(initial);
            self.visited.clear();
            self.total = total;
            self.detours_left = detours;
            self.ends = 0;
            self.visit()?;
            *completed = total;
        }
        Ok(())
    }

    fn visit(&mut self) -> Result<(), Stop> {
        let count = self.visited.len();
        let deltas = self.visited.entry((self.path.key(), self.detours_left)).or_default();
        // Another interleaving of the same trails can have other deltas in flight.
        let has_new_deltas = self.forms.has_deltas && self.path.add_meetings(deltas);
        let is_new = self.visited.len() > count;
        if !is_new && !has_new_deltas {
            return Ok(());
        }
        self.points += u64::from(is_new);
        let is_too_large =
            self.points > self.max_points || count > MAX_POINTS || self.states.len() > MAX_LOCALS;
        if is_too_large || !(self.more)(self.points) {
            return Err(Stop::Limit);
        }
        let replicas = 0..self.path.replicas();
        if is_new {
            let known = |at| self.states.info(self.path.current(at)).outcome.known;
            let has_settled = replicas.clone().all(|at| known(at) == known(0));
            self.ends += u64::from(has_settled && self.path.edits().len() == usize::from(self.total));
            for to in replicas.clone() {
                replicas
                    .clone()
                    .filter(|from| *from != to)
                    .try_for_each(|from| self.check_exchange(from, to))?;
            }
        }
        // Symmetry cannot be exploited, because the numbers of replicas break ties.
        for at in replicas {
            self.try_edits(at)?;
            self.try_states(at)?;
            self.try_ops(at)?;
            self.try_deltas(at)?;
        }
        Ok(())
    }

    fn try_edits(&mut self, at: u8) -> Result<(), Stop> {
        let own_edits = self.states.info(self.path.current(at)).own_edits;
        if own_edits == self.scope.edits || self.path.edits().len() == usize::from(self.total) {
            return Ok(());
        }
        (0..self.scope.commands).try_for_each(|choice| self.try_change(at, Change::Edit(choice), None))
    }

    fn try_states(&mut self, at: u8) -> Result<(), Stop> {
        for from in (0..self.path.replicas()).filter(|from| *from != at) {
            for position in 0..self.path.trail(from).len() {
                let sent = self.path.trail(from)[position];
                let unchanged = (!self.is_news(at, sent)).then(|| self.path.current(at));
                self.try_change(at, self.message(sent), unchanged)?;
            }
            if self.forms.has_codec {
                // An immediate exchange does not go through the encoding.
                let sent = self.path.current(from);
                let expected = self.expected(at, sent);
                self.try_change(at, Change::Merge(sent), expected)?;
            }
        }
        Ok(())
    }

    fn try_ops(&mut self, at: u8) -> Result<(), Stop> {
        let current = self.path.current(at);
        let known = self.states.info(current).outcome.known;
        for index in 0..if self.forms.has_ops { self.path.edits().len() } else { 0 } {
            let edit = self.path.edits()[index];
            let info = self.states.edit_info(edit);
            let is_duplicate = known.contains(info.slot);
            let is_early = self.forms.causal && !known.includes(&info.saw);
            if info.author != at && !is_early && !(is_duplicate && self.forms.once) {
                self.try_change(at, Change::Op(edit), is_duplicate.then_some(current))?;
            }
        }
        Ok(())
    }

    fn try_deltas(&mut self, at: u8) -> Result<(), Stop> {
        for (of, since) in if self.forms.has_deltas { self.path.deltas_to(at) } else { Vec::new() } {
            let is_immediate =
                since == self.path.current(at) && of == self.path.current(self.states.info(of).at);
            // Without fingerprints, following deltas as well as states would double the search at each exchange.
            let is_ordinary = is_immediate && self.is_news(at, of) && self.states.has_fingerprints();
            let expected = if is_ordinary { None } else { self.expected(at, of) };
            self.try_change(at, Change::Delta { of, since }, expected)?;
        }
        Ok(())
    }

    fn message(&self, state: Local) -> Change {
        if self.forms.has_codec { Change::Decode(state) } else { Change::Merge(state) }
    }

    fn is_news(&self, at: u8, sent: Local) -> bool {
        let known = |local| self.states.info(local).outcome.known;
        !known(self.path.current(at)).includes(&known(sent))
    }

    /// Returns the state that a replica should have once it has the edits of `sent`.
    fn expected(&mut self, at: u8, sent: Local) -> Option<Local> {
        let current = self.path.current(at);
        if self.is_news(at, sent) {
            self.outcome(current, self.message(sent), true).local
        } else {
            Some(current)
        }
    }

    fn outcome(&mut self, local: Local, change: Change, keep: bool) -> Outcome {
        if let Some(outcome) = self.outcomes.get(&(local, change)).filter(|it| it.local.is_some() || !keep) {
            return *outcome;
        }
        let outcome = self.states.apply(local, change, keep);
        self.outcomes.insert((local, change), outcome);
        outcome
    }

    /// Checks a change and searches on from its result. If that is not the `expected` state, it is a detour.
    fn try_change(&mut self, at: u8, change: Change, expected: Option<Local>) -> Result<(), Stop> {
        let attempt = Attempt::Change { at, change };
        self.attempt = Some(attempt);
        let is_overtaking =
            matches!(change, Change::Op(_)) && self.path.edits().len() > crate::world::OPS_AT_ONCE;
        if is_overtaking && self.path.steps(self.states, attempt, false).is_none() {
            self.has_skipped_op = true;
            return Ok(());
        }
        let before = self.path.current(at);
        let may_follow = expected.is_none() || self.detours_left > 0;
        let outcome = self.outcome(before, change, may_follow);
        self.check_state(outcome).map_err(Stop::Broken)?;
        if outcome.local == Some(before) || expected.is_some() && outcome.local == expected {
            return Ok(());
        }
        let Some(after) = outcome.local.filter(|_| may_follow) else {
            self.has_skipped_detour = true;
            return Ok(());
        };
        let edit = self.states.info(after).last_edit.filter(|_| matches!(change, Change::Edit(_)));
        if edit.is_some() && self.outcome(after, Change::Merge(before), false).view != outcome.view {
            return Err(Stop::Broken(Law::Inflation));
        }
        let detours = u8::from(expected.is_some());
        self.detours_left -= detours;
        self.path.push(at, change, after, edit);
        self.visit()?;
        self.path.pop();
        self.detours_left += detours;
        Ok(())
    }

    fn check_state(&self, outcome: Outcome) -> Result<(), Law> {
        let all = (0..self.path.replicas()).flat_map(|at| self.path.trail(at));
        let mut earlier = all.map(|local| &self.states.info(*local).outcome);
        let diverges =
            earlier.find(|it| it.known == outcome.known).is_some_and(|it| it.class != outcome.class);
        outcome.broken.or(diverges.then_some(Law::Convergence)).map_or(Ok(()), Err)
    }

    /// Checks the laws that a simulation checks at an immediate exchange.
    fn check_exchange(&mut self, from: u8, to: u8) -> Result<(), Stop> {
        let third = (0..self.path.replicas()).find(|at| *at != from && *at != to);
        let [x, y, z] = [to, from, third.unwrap_or(to)].map(|at| self.path.current(at));
        if !self.exchanges.insert([x, y, z]) {
            return Ok(());
        }
        let require = |holds: bool, law| if holds { Ok(()) } else { Err(Stop::Broken(law)) };
        self.attempt = Some(Attempt::Exchange { from, to, form: Form::State });
        let xy = self.merged(&[x, y]);
        require(xy.class == self.merged(&[y, x]).class, Law::Commutative)?;
        require(self.merged(&[x, x]).view == self.states.info(x).outcome.view, Law::Idempotent)?;
        require(self.merged(&[x, y, y]).view == xy.view, Law::Idempotent)?;
        require(self.merged(&[x, y, x]).view == xy.view, Law::Inflation)?;
        if third.is_some() {
            let yz = self.outcome(y, Change::Merge(z), true).local.unwrap_or(y);
            require(self.merged(&[x, y, z]).class == self.merged(&[x, yz]).class, Law::Associative)?;
        }
        if self.forms.has_deltas {
            self.attempt = Some(Attempt::Exchange { from, to, form: Form::Delta });
            require(
                self.outcome(x, Change::Delta { of: y, since: x }, false).class == xy.class,
                Law::DeltaIsState,
            )?;
        }
        if self.forms.has_ops {
            self.attempt = Some(Attempt::Exchange { from, to, form: Form::Op });
            let known = self.states.info(x).outcome.known;
            let is_lacking = |edit: &u32| {
                let slot = self.states.edit_info(*edit).slot;
                xy.known.contains(slot) && !known.contains(slot)
            };
            let mut ops =
                Vec::from_iter(self.path.edits().iter().copied().filter(is_lacking).map(Change::Op));
            require(self.changed(x, &ops).class == xy.class, Law::OpIsState)?;
            ops.reverse();
            require(self.forms.causal || self.changed(x, &ops).class == xy.class, Law::OpIsState)?;
        }
        Ok(())
    }

    /// Merges the other states into the first.
    fn merged(&mut self, states: &[Local]) -> Outcome {
        self.changed(states[0], &Vec::from_iter(states[1..].iter().copied().map(Change::Merge)))
    }

    fn changed(&mut self, start: Local, changes: &[Change]) -> Outcome {
        let mut outcome = self.states.info(start).outcome;
        for (index, change) in changes.iter().enumerate() {
            outcome = self.outcome(outcome.local.unwrap_or(start), *change, index + 1 < changes.len());
        }
        outcome
    }
}
