//! [`World`] runs a schedule on a set of replicas and the messages between them, and checks the laws on the way.
//!
//! Each replica is one value that is changed in place from the first step to the last. Laws that ask what else could have
//! happened, such as the merge in the other direction, are checked on copies.

mod bundle;
mod edits;
mod exchange;
mod laws;
mod repairs;
mod restart;

use std::ops::Range;

use crdt_core::testkit::Pick;

use crate::erased::{Command, State, View};
use crate::faces::Faces;
use crate::law::{Broken, Checked, Law};
use crate::model::{Event, Known};
use crate::report::Counts;
use crate::schedule::{Choices, Form, Kind, Schedule, Step};
use crate::semantics::Palette;
use crate::trace::{End, Mark, Snapshot, Trace};
use edits::Edits;
use exchange::Message;
use laws::{Laws, Observed, Reading};

/// The most operations that one step sends.
pub(super) const OPS_AT_ONCE: usize = 4;
/// The time at the start of a schedule, in milliseconds.
pub(super) const START_TIME: u64 = 1_000;

/// Returns the true time during a step, counting steps from 1. The clock ticks seldom, so that nearby edits often tie.
pub(super) fn clock(step: usize) -> u64 {
    (START_TIME + step as u64) / 8 * 8
}

/// Returns [`Pick::unique`] for a replica that has made `edits` edits. It does not depend on the other replicas' edits.
pub(super) fn unique_number(at: u8, edits: usize, replicas: u8) -> u32 {
    edits as u32 * u32::from(replicas) + u32::from(at) + 1
}

/// How closely a schedule is checked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Checks {
    /// The replicas are compared at the end. That is cheapest, and finds faults that a read would repair.
    End,
    /// A replica is read and compared after each of its changes.
    Steps,
    /// The laws that need copies are checked as well.
    Copies,
}

/// How exactly a run must tell where it has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Pace {
    /// Looking at a view of another process takes a round trip, so such views are all compared at the end.
    Bulk,
    /// The run stops at the first broken law.
    Exact,
    /// It also records its events for a picture.
    Traced,
}

/// A replica.
struct Node {
    state: State,
    /// `None` if it has not been read since its last change.
    view: Option<View>,
    known: Known,
    /// Its id, which differs from its index after a rollback.
    me: u8,
    here: bool,
    skew: i64,
    saved: Option<(State, Known)>,
}

impl Node {
    fn replace(&mut self, state: State, known: Known, me: u8) {
        self.state = state;
        self.known = known;
        self.me = me;
    }
}

pub(super) struct World<'a> {
    faces: &'a Faces,
    schedule: &'a Schedule,
    checks: Checks,
    nodes: Vec<Node>,
    links: Vec<(usize, usize)>,
    edits: Edits<'a>,
    laws: Laws<'a>,
    /// Views that have yet to be compared with the specification, if that is done only at the end.
    unspecified: Option<Vec<(u8, Known, View)>>,
    flight: Vec<Message>,
    sent: usize,
    sides: u8,
    next_me: u8,
    steps: usize,
    /// Whether a replica may have made repairs that others with the same edits lack.
    awaits_repairs: bool,
    /// Whether edits are made as operations, if the type has those.
    prepares: bool,
    choices: Choices,
    palette: Palette,
    needed_choices: Choices,
    /// How many steps of each kind have run.
    kinds: [u64; Kind::ALL.len()],
    trace: Option<Trace>,
}

impl<'a> World<'a> {
    pub(super) fn new(
        faces: &'a Faces,
        schedule: &'a Schedule,
        choices: Choices,
        checks: Checks,
        pace: Pace,
    ) -> Self {
        let checks = if faces.why_no_copies().is_none() { checks } else { checks.min(Checks::Steps) };
        let postpones = faces.flush.is_some() && pace == Pace::Bulk;
        World {
            faces,
            schedule,
            checks,
            nodes: Vec::new(),
            links: schedule.links(),
            edits: Edits::new(faces),
            laws: Laws::new(faces, postpones),
            unspecified: postpones.then(Vec::new),
            flight: Vec::new(),
            sent: 0,
            sides: 0,
            next_me: schedule.replicas,
            steps: 0,
            awaits_repairs: faces.repairs,
            prepares: checks == Checks::Copies || schedule.sends_ops(),
            choices,
            palette: Palette::of(schedule.graph_seed),
            needed_choices: Choices::Five,
            kinds: Default::default(),
            trace: (pace == Pace::Traced).then(|| Trace::new(schedule.replicas)),
        }
    }

    /// Creates the replicas. This is the first call of the type, which may panic.
    pub(super) fn start(&mut self) {
        self.report_progress();
        let schedule = self.schedule;
        let first_late = schedule.replicas - schedule.late.min(schedule.replicas - 1);
        for me in 0..schedule.replicas {
            let state = (self.faces.create)(me);
            let view = (self.checks > Checks::End).then(|| state.view());
            let here = me < first_late;
            self.nodes.push(Node { state, view, known: Known::default(), me, here, skew: 0, saved: None });
        }
    }

    /// Runs a step, unless it is impossible now. Returns whether it ran.
    pub(super) fn step(&mut self, step: &Step) -> Checked<bool> {
        self.steps += 1;
        match *step {
            Step::Edit { at, bytes } if self.is_here(at) => self.edit(at, bytes)?,
            Step::Sync { from, to, form } if self.joined(from, to) => self.sync(from, to, form)?,
            Step::Send { from, to, form } if self.joined(from, to) => self.send(from, to, form)?,
            Step::Deliver { pick, again } if !self.flight.is_empty() => {
                let pick = usize::from(pick) % self.flight.len();
                if !self.deliver(pick, again)? {
                    return Ok(false);
                }
            }
            Step::Lose { pick } if !self.flight.is_empty() => {
                let message = self.flight.remove(usize::from(pick) % self.flight.len());
                self.mark(|| Mark::Lost { from: message.from, to: message.to, number: message.number });
            }
            Step::Cut { sides } if sides != self.sides => {
                self.sides = sides;
                self.mark(|| Mark::Cut { sides });
            }
            Step::Heal if self.sides != 0 => {
                self.sides = 0;
                self.mark(|| Mark::Heal);
            }
            Step::Restart { at, damage } if self.is_here(at) && self.may_export(at) => {
                self.restart(at, damage)?
            }
            Step::Save { at } if self.is_here(at) && self.may_export(at) && self.faces.can_keep_states() => {
                self.back_up(at)?
            }
            Step::Rollback { at } if self.is_here(at) => self.rollback(at)?,
            Step::Copy { at, of } if at != of && self.is_here(at) && self.is_here(of) => self.copy(at, of)?,
            Step::Skew { at, ms } => {
                self.node_mut(at).skew = ms;
                self.note(at, '◷', || format!("clock off by {ms} ms"));
            }
            Step::Join { at } if !self.is_here(at) => self.join(at)?,
            _ => return Ok(false),
        }
        self.kinds[step.kind() as usize] += 1;
        Ok(true)
    }

    /// Ends the faults, and lets neighbours exchange until all have every edit. The messages in flight arrive afterwards.
    pub(super) fn settle(&mut self, form: Form) -> Checked {
        self.mark(|| Mark::Settle);
        self.sides = 0;
        for at in self.replicas() {
            if !self.is_here(at) {
                self.join(at)?;
            }
        }
        for _ in 0..self.nodes.len() {
            for (a, b) in self.links.clone() {
                for (from, to) in [(a, b), (b, a)] {
                    if !self.nodes[to].known.includes(&self.nodes[from].known) {
                        self.sync(from as u8, to as u8, form)?;
                    }
                }
            }
        }
        let same = self.nodes.windows(2).all(|pair| pair[0].known == pair[1].known);
        debug_assert!(same, "one round for each replica is enough for any topology");
        while !self.flight.is_empty() {
            if !self.deliver(0, false)? {
                self.flight.remove(0);
            }
        }
        if self.awaits_repairs {
            self.settle_repairs(form)?;
        }
        if self.checks == Checks::End {
            self.checks = Checks::Steps;
            for at in self.replicas() {
                self.mark(|| Mark::Read { at });
                self.read_and_check(at)?;
            }
        }
        // All running replicas can agree on a value that their files do not hold. With two builds, B has the older one.
        if self.faces.reload.is_some() && self.may_export(1) {
            self.restart(1, [0, 0])?;
        }
        self.check_postponed()
    }

    fn replicas(&self) -> Range<u8> {
        0..self.nodes.len() as u8
    }

    fn node(&self, at: u8) -> &Node {
        &self.nodes[usize::from(at)]
    }

    fn node_mut(&mut self, at: u8) -> &mut Node {
        &mut self.nodes[usize::from(at)]
    }

    fn is_here(&self, at: u8) -> bool {
        self.node(at).here
    }

    /// Whether a replica may be holding an operation back. How much of it the view shows is then up to the type.
    fn is_buffering(&self, at: u8) -> bool {
        self.edits.has_buffered(self.node(at).known)
    }

    fn checks_copies(&self, at: u8) -> bool {
        self.checks == Checks::Copies && !self.is_buffering(at)
    }

    fn joined(&self, from: u8, to: u8) -> bool {
        let side = |at: u8| self.sides >> at & 1;
        from != to && self.is_here(from) && self.is_here(to) && side(from) == side(to)
    }

    /// Records an event. It must come before the call of the type, so that the picture has it if the call panics.
    fn mark(&mut self, mark: impl FnOnce() -> Mark) {
        if let Some(trace) = &mut self.trace {
            // If a call that was put off fails, the picture must end at its event.
            self.faces.flush();
            trace.marks.push((mark(), None));
            self.report_progress();
        }
    }

    fn report_progress(&self) {
        if let Some(observe) = &self.faces.observer {
            observe(self.schedule, self.trace.as_ref().map_or(0, |trace| trace.marks.len()));
        }
    }

    fn note(&mut self, at: u8, sign: char, label: impl FnOnce() -> String) {
        self.mark(|| Mark::Note { at, sign, label: label() });
    }

    fn view(&mut self, at: u8) -> View {
        let Node { view, state, .. } = self.node_mut(at);
        view.get_or_insert_with(|| state.view()).clone()
    }

    /// Stores the view of a replica's new state, and attaches it to the last event.
    fn show(&mut self, at: u8, view: &View) {
        let node = &mut self.nodes[usize::from(at)];
        if let Some((_, shown)) = self.trace.as_mut().and_then(|trace| trace.marks.last_mut()) {
            *shown = Some(Snapshot { at, view: format!("{view:?}"), internals: node.state.internals() });
        }
        node.view = Some(view.clone());
    }

    /// The command that an edit with these choices would make now, as pictures show it; `None` if it would be skipped.
    pub(super) fn preview(&mut self, at: u8, bytes: &[u8; 5]) -> Option<String> {
        self.is_here(at).then(|| format!("{:?}", self.command(at, bytes)))
    }

    fn command(&mut self, at: u8, bytes: &[u8; 5]) -> Command {
        let edits = self.edits.count_of(at);
        let pick = match self.choices {
            Choices::Five => Pick::new(bytes),
            Choices::Unlimited => Pick::unlimited(bytes),
            Choices::WithPalette => Pick::unlimited(bytes).with_palette(self.palette),
        };
        let mut pick = pick.for_edit(unique_number(at, edits, self.nodes.len() as u8));
        // This is set first, in case the type panics.
        let needed_before = std::mem::replace(&mut self.needed_choices, self.choices);
        let command = self.node(at).state.command(&mut pick);
        let needed = if pick.needed_palette() {
            Choices::WithPalette
        } else if pick.needed_unlimited() {
            Choices::Unlimited
        } else {
            Choices::Five
        };
        self.needed_choices = needed.max(needed_before);
        command
    }

    fn edit(&mut self, at: u8, bytes: [u8; 5]) -> Checked {
        let id = self.edits.len();
        if id == Known::MAX {
            return Ok(());
        }
        let command = self.command(at, &bytes);
        let Node { known: saw, me, skew, .. } = *self.node(at);
        let now = clock(self.steps).saturating_add_signed(skew);
        let needs_view = self.checks > Checks::End || self.faces.semantics.is_some();
        let old_view = needs_view.then(|| self.view(at));
        self.mark(|| Mark::Edit { at, label: format!("{}: {command:?}", id + 1) });

        let before = self.checks_copies(at).then(|| self.node(at).state.clone());
        let state = &mut self.nodes[usize::from(at)].state;
        let op = self.faces.op.filter(|_| self.prepares).map(|op| (op.prepare)(state, now, &command));
        if op.is_none() {
            state.edit(now, &command);
        } else if let Some(before) = &before {
            let edited = before.with(&|copy| copy.edit(now, &command));
            let sides = [("by the edit", &edited.view()), ("by its operation", &state.view())];
            self.laws.alike(Law::OpIsState, &[at], sides)?;
        }
        let causal = self.edits.is_causal(saw);
        self.edits.push(Event { replica: at, me, now, command, id, saw, causal }, op, old_view.clone());
        self.node_mut(at).known.insert(id);

        let mut result = match before {
            Some(before) => self.check_inflation(at, &before),
            None => self.changed(at),
        };
        if let Err(broken) = &mut result
            && broken.law == Law::Spec
            && self.node(at).view == old_view
        {
            broken.sides.push((format!("edit {}", id + 1), "had no effect at its author".to_owned()));
        }
        result
    }

    /// Checks a replica after an edit, and first that its state from before the edit does not take the edit back.
    fn check_inflation(&mut self, at: u8, before: &State) -> Checked {
        let reading = self.read(at);
        self.show(at, &reading.view);
        let merged = self.node(at).state.with(&before.sender());
        let sides = [("after the edit", &reading.view), ("after merging the earlier state", &merged.view())];
        self.laws.alike(Law::Inflation, &[at], sides)?;
        self.check(at, reading)
    }

    fn join(&mut self, at: u8) -> Checked {
        self.node_mut(at).here = true;
        self.mark(|| Mark::Join { at });
        self.changed(at)
    }

    fn changed(&mut self, at: u8) -> Checked {
        if self.checks == Checks::End {
            self.node_mut(at).view = None;
            return Ok(());
        }
        self.read_and_check(at)
    }

    fn read(&self, at: u8) -> Reading {
        Observed::new(self.faces, &self.node(at).state).into_reading()
    }

    fn read_and_check(&mut self, at: u8) -> Checked {
        self.check(at, self.read(at))
    }

    /// Checks the laws that hold in every state of a replica.
    fn check(&mut self, at: u8, reading: Reading) -> Checked {
        let view = reading.view.clone();
        self.show(at, &view);
        self.laws.count(Law::Invariant);
        if let Err(what) = self.node(at).state.invariant() {
            let mut broken = Broken::raised(Law::Invariant, &[at], "invariant", &what);
            broken.sides.push(("state".to_owned(), format!("{view:?}")));
            return Err(broken);
        }
        if self.is_buffering(at) || self.awaits_repairs {
            return Ok(());
        }
        let known = self.node(at).known;
        let is_first = self.laws.converges(at, known, reading)?;
        // An equal view of the same edits has been compared with the specification already.
        if !is_first {
            return Ok(());
        }
        match &mut self.unspecified {
            Some(postponed) => postponed.push((at, known, view)),
            None => self.edits.check_specification(&mut self.laws, at, known, &view)?,
        }
        Ok(())
    }

    fn check_postponed(&mut self) -> Checked {
        for (at, known, view) in self.unspecified.take().unwrap_or_default() {
            self.edits.check_specification(&mut self.laws, at, known, &view)?;
        }
        self.laws.check_postponed()
    }

    /// The replicas whose views are known.
    pub(super) fn ends(&self) -> Vec<End> {
        let end = |(at, node): (u8, &Node)| {
            let view = format!("{:?}", node.view.as_ref()?);
            Some(End { at, view, known: Some(node.known.iter().collect()) })
        };
        (0..).zip(&self.nodes).filter_map(end).collect()
    }

    pub(super) fn counts(&self) -> Counts {
        Counts { kinds: self.kinds, ..*self.laws.counts() }
    }

    /// The oldest format of replay files that would give the same run.
    pub(super) fn needed_choices(&self) -> Choices {
        self.needed_choices
    }

    pub(super) fn take_trace(&mut self) -> Option<Trace> {
        self.trace.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kit, Model};

    /// A set of authors, as bits. Its bug is that its view also counts the merges that brought nothing new.
    #[derive(Clone)]
    struct CountsMerges {
        me: u8,
        edits: u64,
        idle_merges: u8,
    }

    impl Model for CountsMerges {
        type Command = ();
        type View = (u64, u8);

        fn new(me: u8) -> Self {
            CountsMerges { me, edits: 0, idle_merges: 0 }
        }

        fn command(&self, _pick: &mut Pick<'_>) {}

        fn edit(&mut self, _now: u64, _command: &()) {
            self.edits |= 1 << self.me;
        }

        fn merge(&mut self, other: &Self) {
            self.idle_merges += u8::from(self.edits | other.edits == self.edits);
            self.edits |= other.edits;
        }

        fn sender(&self) -> impl Fn(&mut Self) {
            |other| {
                if self.edits | other.edits != other.edits {
                    other.merge(self);
                }
            }
        }

        fn view(&self) -> (u64, u8) {
            (self.edits, self.idle_merges)
        }
    }

    #[test]
    fn a_sender_that_skips_receivers_does_not_hide_a_bug_in_merge() {
        let failure = Kit::<CountsMerges>::new().exhaustive(2, 1, 1).failure;
        assert_eq!(failure.and_then(|failure| failure.law()), Some(Law::Idempotent));
    }
}
