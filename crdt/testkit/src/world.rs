//! [`World`] runs a schedule on a set of replicas and the messages between them, and checks the laws after
//! each step.

use std::cell::OnceCell;
use std::rc::Rc;

use crdt_core::testkit::Pick;

use super::damage::damaged;
use super::faces::{Faces, Packet};
use super::law::{Broken, Law};
use super::model::{Event, History, Known, Model};
use super::schedule::{Form, Schedule, Step};
use super::trace::{Mark, Trace};

/// How many operations leave in one step.
pub(super) const OPS_AT_ONCE: usize = 4;

pub(super) type Checked<R = ()> = Result<R, Box<Broken>>;

/// A replica. What is large in it is shared, so that a world can be kept and gone back to.
struct Node<T: Model> {
    state: Rc<T>,
    view: Rc<T::View>,
    known: Known,
    /// Its own number; another than its index after a rollback.
    me: u8,
    here: bool,
    skew: i64,
    saved: Option<(Rc<T>, Known)>,
}

impl<T: Model> Clone for Node<T> {
    fn clone(&self) -> Self {
        let Node { state, view, known, me, here, skew, saved } = self;
        let (state, view, saved) = (Rc::clone(state), Rc::clone(view), saved.clone());
        Node { state, view, known: *known, me: *me, here: *here, skew: *skew, saved }
    }
}

struct Message<T> {
    number: usize,
    from: u8,
    to: u8,
    form: Form,
    packet: Packet<T>,
    brings: Known,
    /// What the receiver must know before.
    needs: Known,
}

impl<T> Clone for Message<T> {
    fn clone(&self) -> Self {
        Message { packet: Rc::clone(&self.packet), ..*self }
    }
}

/// A state, and all by which it is compared.
struct Whole<T: Model> {
    state: T,
    /// If equal states are to be equal bytes.
    bytes: Option<Vec<u8>>,
    view: OnceCell<T::View>,
}

impl<T: Model> Whole<T> {
    fn view(&self) -> &T::View {
        self.view.get_or_init(|| self.state.view())
    }
}

/// What was once seen of a set of edits.
struct Seen<V> {
    known: Known,
    view: Rc<V>,
    bytes: Option<Vec<u8>>,
    at: u8,
}

/// How often what was done.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Counts {
    pub(super) kinds: [u64; 14],
    pub(super) laws: [u64; 12],
    /// Edits that changed what their replica shows.
    pub(super) edits: u64,
}

impl Counts {
    pub(super) fn add(&mut self, other: &Counts) {
        self.kinds.iter_mut().zip(other.kinds).for_each(|(a, b)| *a += b);
        self.laws.iter_mut().zip(other.laws).for_each(|(a, b)| *a += b);
        self.edits += other.edits;
    }
}

/// A world as it was, to go back to; of what only grows, how much there was.
struct Before<T: Model> {
    nodes: Vec<Node<T>>,
    flight: Vec<Message<T>>,
    events: usize,
    seen: usize,
    sent: usize,
    time: u64,
}

pub(super) struct World<'a, T: Model> {
    faces: &'a Faces<T>,
    nodes: Vec<Node<T>>,
    links: Vec<(usize, usize)>,
    events: Vec<Event<T::Command>>,
    ops: Vec<Option<Packet<T>>>,
    flight: Vec<Message<T>>,
    sent: usize,
    sides: u8,
    seen: Vec<Seen<T::View>>,
    next_me: u8,
    time: u64,
    kept: Vec<Before<T>>,
    pub(super) counts: Counts,
    pub(super) trace: Option<Trace>,
}

impl<'a, T: Model + 'static> World<'a, T> {
    pub(super) fn new(faces: &'a Faces<T>, schedule: &Schedule, traced: bool) -> Self {
        let here = schedule.replicas - schedule.late.min(schedule.replicas - 1);
        let node = |me| {
            let state = T::new(me);
            let view = Rc::new(state.view());
            Node {
                state: Rc::new(state),
                view,
                known: Known::default(),
                me,
                here: me < here,
                skew: 0,
                saved: None,
            }
        };
        World {
            faces,
            nodes: (0..schedule.replicas).map(node).collect(),
            links: schedule.links(),
            events: Vec::new(),
            ops: Vec::new(),
            flight: Vec::new(),
            sent: 0,
            sides: 0,
            seen: Vec::new(),
            next_me: schedule.replicas,
            time: 1_000,
            kept: Vec::new(),
            counts: Counts::default(),
            trace: traced.then(|| Trace::new(schedule.replicas)),
        }
    }

    /// One step, if it can be done now; whether it could.
    pub(super) fn step(&mut self, step: &Step) -> Checked<bool> {
        self.time += 1;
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
            Step::Restart { at, damage } if self.is_here(at) => self.restart(at, damage)?,
            Step::Save { at } if self.is_here(at) => {
                let node = &mut self.nodes[usize::from(at)];
                node.saved = Some((Rc::clone(&node.state), node.known));
                self.mark(|| Mark::Save { at });
            }
            Step::Rollback { at } if self.is_here(at) => self.rollback(at)?,
            Step::Copy { at, of } if at != of && self.is_here(at) && self.is_here(of) => self.copy(at, of)?,
            Step::Skew { at, ms } => {
                self.nodes[usize::from(at)].skew = ms;
                self.mark(|| Mark::Skew { at, ms });
            }
            Step::Join { at } if !self.is_here(at) => self.join(at)?,
            _ => return Ok(false),
        }
        self.counts.kinds[step.kind() as usize] += 1;
        Ok(true)
    }

    /// The faults end; everyone exchanges with its neighbours until all know all. What is still on its way comes then.
    pub(super) fn settle(&mut self, form: Form) -> Checked {
        self.mark(|| Mark::Settle);
        self.sides = 0;
        for at in 0..self.nodes.len() as u8 {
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
        debug_assert!(same, "as many rounds as replicas bring everything everywhere");
        while !self.flight.is_empty() {
            if !self.deliver(0, false)? {
                self.flight.remove(0);
            }
        }
        Ok(())
    }

    fn is_here(&self, at: u8) -> bool {
        self.nodes[usize::from(at)].here
    }

    fn joined(&self, from: u8, to: u8) -> bool {
        let side = |at: u8| self.sides >> at & 1;
        from != to && self.is_here(from) && self.is_here(to) && side(from) == side(to)
    }

    /// Said before the type is called, so that the picture has it if that panics.
    fn mark(&mut self, mark: impl FnOnce() -> Mark) {
        if let Some(trace) = &mut self.trace {
            trace.marks.push((mark(), None));
        }
    }

    /// What a replica shows from now on, by what was marked last.
    fn show(&mut self, at: u8, view: T::View) -> Rc<T::View> {
        let view = Rc::new(view);
        self.nodes[usize::from(at)].view = Rc::clone(&view);
        if let Some((_, shown)) = self.trace.as_mut().and_then(|trace| trace.marks.last_mut()) {
            *shown = Some((at, format!("{view:?}")));
        }
        view
    }

    fn edit(&mut self, at: u8, bytes: [u8; 5]) -> Checked {
        if self.events.len() == Known::MAX {
            return Ok(());
        }
        let node = &mut self.nodes[usize::from(at)];
        // The clock ticks seldom: most edits that are near in time tie.
        let now = (self.time / 8 * 8).saturating_add_signed(node.skew);
        let command = node.state.command(&mut Pick::new(&bytes));
        let (id, saw, me, before) = (self.events.len(), node.known, node.me, Rc::clone(&node.state));
        self.mark(|| Mark::Edit { at, label: format!("{}: {command:?}", id + 1) });
        let mut edited = T::clone(&before);
        edited.edit(now, &command);
        let mut view = edited.view();
        let op = self.faces.op.as_ref().map(|op| {
            let mut prepared = T::clone(&before);
            let op = (op.prepare)(&mut prepared, now, &command);
            (op, prepared)
        });
        if let Some((op, prepared)) = op {
            let by_op = prepared.view();
            self.ops.push(Some(op));
            self.alike(Law::OpIsState, &[at], [("by the edit", &view), ("by its operation", &by_op)])?;
            (edited, view) = (prepared, by_op);
        } else {
            self.ops.push(None);
        }
        let causal = self.is_causal(&saw);
        self.events.push(Event { replica: at, me, now, command, id, saw, causal });
        let again = with(&edited, &before.sender());
        self.counts.edits += u64::from(view != *self.nodes[usize::from(at)].view);
        let view = self.show(at, view);
        let node = &mut self.nodes[usize::from(at)];
        node.known.insert(id);
        node.state = Rc::new(edited);
        self.alike(
            Law::Inflation,
            &[at],
            [("after the edit", &view), ("after merging the earlier state", &again.view())],
        )?;
        self.holds(at, self.canonical(&self.nodes[usize::from(at)].state))
    }

    fn sync(&mut self, from: u8, to: u8, form: Form) -> Checked {
        let form = self.form(form);
        self.mark(|| Mark::Sync { from, to, form });
        let new = match form {
            Form::State => self.join_states(from, to)?,
            Form::Delta | Form::Op => self.take_parts(from, to, form)?,
        };
        let view = new.view.into_inner().unwrap_or_else(|| new.state.view());
        let known = self.nodes[usize::from(from)].known;
        let target = &mut self.nodes[usize::from(to)];
        target.known.join(&known);
        target.state = Rc::new(new.state);
        self.show(to, view);
        self.holds(to, new.bytes)
    }

    /// What one becomes that takes what it lacks as a delta or as operations: what the whole state makes of it.
    fn take_parts(&mut self, from: u8, to: u8, form: Form) -> Checked<Whole<T>> {
        let [source, target] = [from, to].map(|at| &self.nodes[usize::from(at)]);
        let (state, by_state) = (Rc::clone(&target.state), with(&*target.state, &source.state.sender()));
        let (by_state, at) = (("by the whole state", &self.whole(by_state)), [from, to]);
        if let (Form::Delta, Some(delta)) = (form, self.faces.delta) {
            let by_delta = self.whole(with(&*state, &&*delta(&source.state, &state)));
            return self
                .equal(Law::DeltaIsState, &at, by_state, ("by the delta", &by_delta))
                .map(|()| by_delta);
        }
        let lacks = source.known.iter().filter(|id| !target.known.contains(*id));
        let ops: Vec<Packet<T>> = lacks.filter_map(|id| self.ops.get(id)?.clone()).collect();
        let by_ops = self.whole(with(&*state, &|to| ops.iter().for_each(|op| op(to))));
        self.equal(Law::OpIsState, &at, by_state, ("by operations", &by_ops))?;
        if ops.len() > 1 && self.faces.op.as_ref().is_some_and(|op| !op.causal) {
            let backwards = self.whole(with(&*state, &|to| ops.iter().rev().for_each(|op| op(to))));
            self.equal(Law::OpIsState, &at, by_state, ("by operations in reverse order", &backwards))?;
        }
        Ok(by_ops)
    }

    /// The form a message really takes.
    fn form(&self, form: Form) -> Form {
        match form {
            Form::Delta if self.faces.delta.is_none() => Form::State,
            Form::Op if self.faces.op.is_none() => Form::State,
            form => form,
        }
    }

    fn send(&mut self, from: u8, to: u8, form: Form) -> Checked {
        let (source, target) = (&self.nodes[usize::from(from)], &self.nodes[usize::from(to)]);
        let form = self.form(form);
        let all = |packet| vec![(packet, source.known, Known::default())];
        let packets: Vec<(Packet<T>, Known, Known)> = match (form, self.faces.delta) {
            (Form::Op, _) => {
                let lacks = source.known.iter().filter(|id| !target.known.contains(*id));
                let one = |id: usize| {
                    let mut brings = Known::default();
                    brings.insert(id);
                    let packet = self.ops.get(id)?.clone()?;
                    Some((packet, brings, self.events.get(id)?.saw))
                };
                lacks.filter_map(one).take(OPS_AT_ONCE).collect()
            }
            (Form::Delta, Some(delta)) => all(delta(&source.state, &target.state)),
            _ => {
                let state = match &self.faces.codec {
                    Some(codec) => Rc::new(self.read(from, &(codec.write)(&source.state), source.me)?),
                    None => Rc::clone(&source.state),
                };
                all(Rc::new(move |to: &mut T| to.merge(&state)))
            }
        };
        for (packet, brings, needs) in packets {
            self.sent += 1;
            let number = self.sent;
            self.flight.push(Message { number, from, to, form, packet, brings, needs });
            self.mark(|| Mark::Send { from, to, form, number });
        }
        Ok(())
    }

    fn read(&self, at: u8, bytes: &[u8], me: u8) -> Result<T, Box<Broken>> {
        let Some(codec) = &self.faces.codec else { return Ok(T::clone(&self.nodes[usize::from(at)].state)) };
        (codec.read)(me, bytes).map_err(|error| {
            let sides = [("encoded", hex(bytes)), ("decoding error", error)];
            Broken::new(Law::RoundTrip, &[at], &sides)
        })
    }

    /// Whether the message was delivered; else it stays.
    fn deliver(&mut self, pick: usize, again: bool) -> Result<bool, Box<Broken>> {
        let message = &self.flight[pick];
        let (from, to, form, number) = (message.from, message.to, message.form, message.number);
        if !self.joined(from, to) {
            return Ok(false);
        }
        let target = &self.nodes[usize::from(to)];
        if let (Form::Op, Some(face)) = (form, &self.faces.op) {
            let known = target.known.includes(&message.brings);
            if face.causal && !target.known.includes(&message.needs) || face.once && known {
                return Ok(false);
            }
        }
        let message = if again { message.clone() } else { self.flight.remove(pick) };
        self.mark(|| Mark::Arrive { from, to, form, number, again });
        let target = &mut self.nodes[usize::from(to)];
        (message.packet)(Rc::make_mut(&mut target.state));
        target.known.join(&message.brings);
        self.changed(to)?;
        Ok(true)
    }

    fn restart(&mut self, at: u8, damage: [u8; 2]) -> Checked {
        self.flight.retain(|message| message.to != at);
        self.mark(|| Mark::Restart { at });
        let Some(codec) = &self.faces.codec else { return self.changed(at) };
        let node = &self.nodes[usize::from(at)];
        let (bytes, before, me) = ((codec.write)(&node.state), Rc::clone(&node.view), node.me);
        let back = self.read(at, &bytes, me)?;
        let after = back.view();
        let again = (codec.write)(&back);
        self.alike(Law::RoundTrip, &[at], [("before encoding", &before), ("after decoding", &after)])?;
        if codec.canonical && bytes != again {
            let sides = [("encoded", hex(&bytes)), ("encoded again", hex(&again))];
            return Err(Broken::new(Law::RoundTrip, &[at], &sides));
        }
        if let Ok(odd) = (codec.read)(me, &damaged(&bytes, damage)) {
            let _ = odd.view();
        }
        self.nodes[usize::from(at)].state = Rc::new(back);
        self.show(at, after);
        self.holds(at, codec.canonical.then_some(bytes))
    }

    fn rollback(&mut self, at: u8) -> Checked {
        self.flight.retain(|message| message.to != at);
        let me = self.next_me;
        self.next_me = self.next_me.wrapping_add(1);
        self.mark(|| Mark::Rollback { at });
        let node = &self.nodes[usize::from(at)];
        let (mut state, known) = match (&node.saved, &self.faces.codec) {
            (Some((saved, known)), Some(codec)) => (self.read(at, &(codec.write)(saved), me)?, *known),
            (Some((saved, known)), None) => (T::clone(saved), *known),
            (None, _) => (T::new(me), Known::default()),
        };
        state.reborn(me);
        let node = &mut self.nodes[usize::from(at)];
        (node.me, node.known, node.state) = (me, known, Rc::new(state));
        self.changed(at)
    }

    fn copy(&mut self, at: u8, of: u8) -> Checked {
        self.flight.retain(|message| message.to != at);
        let source = &self.nodes[usize::from(of)];
        let (state, known, me) = (Rc::clone(&source.state), source.known, source.me);
        let node = &mut self.nodes[usize::from(at)];
        (node.state, node.known, node.me, node.saved) = (state, known, me, None);
        self.mark(|| Mark::Copy { at, of });
        self.changed(at)
    }

    fn join(&mut self, at: u8) -> Checked {
        self.nodes[usize::from(at)].here = true;
        self.mark(|| Mark::Join { at });
        self.changed(at)
    }

    /// What one becomes that takes the other's state; with the laws of merge tried on both and a third.
    fn join_states(&mut self, from: u8, to: u8) -> Checked<Whole<T>> {
        let third = (0..self.nodes.len() as u8).find(|at| *at != from && *at != to);
        let state = |at: u8| Rc::clone(&self.nodes[usize::from(at)].state);
        let (x, y, z, at) = (state(to), state(from), third.map(state), [to, from]);
        let x_view = Rc::clone(&self.nodes[usize::from(to)].view);
        let (x, y) = (&*x, &*y);
        let (x_sent, y_sent) = (x.sender(), y.sender());
        let (xy, yx) = (self.whole(with(x, &y_sent)), self.whole(with(y, &x_sent)));
        // Here `merge` itself, as a sender may leave one alone that knows all.
        let x_merged = |to: &mut T| to.merge(x);
        let (xx, xyx, xyy) = (with(x, &x_merged), with(&xy.state, &x_merged), with(&xy.state, &y_sent));
        self.equal(Law::Commutative, &at, ("① ⊔ ②", &xy), ("② ⊔ ①", &yx))?;
        self.alike(Law::Idempotent, &at, [("① ⊔ ①", &xx.view()), ("①", &x_view)])?;
        self.alike(Law::Idempotent, &at, [("① ⊔ ②", xy.view()), ("(① ⊔ ②) ⊔ ②", &xyy.view())])?;
        self.alike(Law::Inflation, &at, [("① ⊔ ②", xy.view()), ("(① ⊔ ②) ⊔ ①", &xyx.view())])?;
        if let (Some(third), Some(z)) = (third, z) {
            let z_sent = z.sender();
            let (xy_z, yz) = (with(&xy.state, &z_sent), with(y, &z_sent));
            let x_yz = with(x, &yz.sender());
            let (left, right, at) = (self.whole(xy_z), self.whole(x_yz), [to, from, third]);
            self.equal(Law::Associative, &at, ("(① ⊔ ②) ⊔ ③", &left), ("① ⊔ (② ⊔ ③)", &right))?;
        }
        Ok(xy)
    }

    fn whole(&self, state: T) -> Whole<T> {
        Whole { bytes: self.canonical(&state), state, view: OnceCell::new() }
    }

    /// Its bytes, if equal states are to be equal bytes.
    fn canonical(&self, state: &T) -> Option<Vec<u8>> {
        self.faces.codec.as_ref().filter(|codec| codec.canonical).map(|codec| (codec.write)(state))
    }

    /// One has another state: what it shows now, and whether all holds of that.
    fn changed(&mut self, at: u8) -> Checked {
        let view = self.nodes[usize::from(at)].state.view();
        self.show(at, view);
        self.holds(at, self.canonical(&self.nodes[usize::from(at)].state))
    }

    /// What holds of one replica after every change; these are the bytes that equal states are to share.
    fn holds(&mut self, at: u8, bytes: Option<Vec<u8>>) -> Checked {
        let node = &self.nodes[usize::from(at)];
        let view = Rc::clone(&node.view);
        self.counts.laws[Law::Invariant as usize] += 1;
        if let Err(what) = node.state.invariant() {
            let sides = [("invariant", what), ("state", format!("{view:?}"))];
            return Err(Broken::new(Law::Invariant, &[at], &sides));
        }
        let known = node.known;
        // Who shows what was shown before needs no second look at what it means.
        let is_new = self.converges(at, known, &view, bytes)?;
        if let Some(spec) = self.faces.spec.filter(|_| is_new)
            && self.is_causal(&known)
        {
            let told = spec(&History { all: &self.events, known });
            self.alike(Law::Spec, &[at], [("the specification says", &told), ("the replica shows", &view)])?;
        }
        Ok(())
    }

    /// Whether causes came before effects, here and wherever these edits were made. Where operations come in any
    /// order, an edit may have replaced what its author did not know yet; of that no specification speaks.
    fn is_causal(&self, known: &Known) -> bool {
        let in_order = self.faces.op.as_ref().is_none_or(|op| op.causal);
        let causal = |event: &Event<T::Command>| event.causal && known.includes(&event.saw);
        in_order || known.iter().filter_map(|id| self.events.get(id)).all(causal)
    }

    /// Who knows the same shows the same, now and earlier. Whether nobody knew just that before.
    fn converges(
        &mut self,
        at: u8,
        known: Known,
        view: &Rc<T::View>,
        bytes: Option<Vec<u8>>,
    ) -> Checked<bool> {
        let Some(seen) = self.seen.iter().find(|seen| seen.known == known) else {
            self.seen.push(Seen { known, view: Rc::clone(view), bytes, at });
            return Ok(true);
        };
        self.counts.laws[Law::Convergence as usize] += 1;
        let who = |at| format!("{} shows", super::law::letter(at));
        if *seen.view != **view {
            let earlier = if seen.at == at { format!("{} earlier", who(at)) } else { who(seen.at) };
            let sides = [(&*earlier, format!("{:?}", seen.view)), (&*who(at), format!("{view:?}"))];
            return Err(Broken::new(Law::Convergence, &[seen.at, at], &sides));
        }
        self.counts.laws[Law::EqualBytes as usize] += u64::from(bytes.is_some());
        if let (Some(a), Some(b)) = (&seen.bytes, &bytes)
            && a != b
        {
            let sides = [(&*who(seen.at), hex(a)), (&*who(at), hex(b))];
            return Err(Broken::new(Law::EqualBytes, &[seen.at, at], &sides));
        }
        Ok(false)
    }

    /// Both show the same. In labels ①, ② and ③ stand for the replicas in `at`.
    fn alike(&mut self, law: Law, at: &[u8], [a, b]: [(&str, &T::View); 2]) -> Checked {
        self.counts.laws[law as usize] += 1;
        if a.1 == b.1 {
            return Ok(());
        }
        let sides = [a, b].map(|(label, view)| (lettered(label, at), format!("{view:?}")));
        Err(Broken::new(law, at, &sides))
    }

    /// Both are the same bytes, where they are to be, and show the same.
    fn equal(&mut self, law: Law, at: &[u8], a: (&str, &Whole<T>), b: (&str, &Whole<T>)) -> Checked {
        let (Some(x), Some(y)) = (&a.1.bytes, &b.1.bytes) else {
            return self.alike(law, at, [(a.0, a.1.view()), (b.0, b.1.view())]);
        };
        self.counts.laws[Law::EqualBytes as usize] += 1;
        if x == y {
            // So they show the same; views are only made to say what differs.
            self.counts.laws[law as usize] += 1;
            return Ok(());
        }
        self.alike(law, at, [(a.0, a.1.view()), (b.0, b.1.view())])?;
        Err(Broken::new(Law::EqualBytes, at, &[(lettered(a.0, at), hex(x)), (lettered(b.0, at), hex(y))]))
    }

    /// What each replica shows now, and which edits it knows.
    pub(super) fn views(&self) -> Vec<(String, Vec<usize>)> {
        self.nodes.iter().map(|node| (format!("{:?}", node.view), node.known.iter().collect())).collect()
    }
}

/// The type-erased interface of a world, so that the search is compiled once for all types under test.
pub(super) trait Explored {
    /// Saves a checkpoint to [return](Self::back) to. Only edits, exchanges and messages may follow it.
    fn keep(&mut self);
    /// Restores the latest checkpoint.
    fn back(&mut self);
    /// Counts the edits that `from` has seen and none of `others` has.
    fn lacks(&self, others: &[u8], from: u8) -> usize;
    /// Returns the receiver of each message in flight.
    fn receivers(&self) -> Vec<u8>;
    /// Returns the number of states in which the laws were checked.
    fn states(&self) -> u64;
    /// Returns the number of edits that changed a view.
    fn edits(&self) -> u64;
    fn step(&mut self, step: &Step) -> Checked<bool>;
    fn settle(&mut self, form: Form) -> Checked;
}

impl<T: Model + 'static> Explored for World<'_, T> {
    fn keep(&mut self) {
        self.kept.push(Before {
            nodes: self.nodes.clone(),
            flight: self.flight.clone(),
            events: self.events.len(),
            seen: self.seen.len(),
            sent: self.sent,
            time: self.time,
        });
    }

    fn back(&mut self) {
        let Some(before) = self.kept.pop() else { return };
        self.events.truncate(before.events);
        self.ops.truncate(before.events);
        self.seen.truncate(before.seen);
        (self.nodes, self.flight, self.sent, self.time) =
            (before.nodes, before.flight, before.sent, before.time);
    }

    fn lacks(&self, others: &[u8], from: u8) -> usize {
        let knows = |at: &u8, id| self.nodes[usize::from(*at)].known.contains(id);
        let known = self.nodes[usize::from(from)].known;
        known.iter().filter(|id| !others.iter().any(|other| knows(other, *id))).count()
    }

    fn receivers(&self) -> Vec<u8> {
        self.flight.iter().map(|message| message.to).collect()
    }

    fn states(&self) -> u64 {
        self.counts.laws[Law::Invariant as usize]
    }

    fn edits(&self) -> u64 {
        self.counts.edits
    }

    fn step(&mut self, step: &Step) -> Checked<bool> {
        World::step(self, step)
    }

    fn settle(&mut self, form: Form) -> Checked {
        World::settle(self, form)
    }
}

/// What a state becomes that takes in what another sends.
fn with<T: Clone>(state: &T, sent: &impl Fn(&mut T)) -> T {
    let mut state = state.clone();
    sent(&mut state);
    state
}

/// A label in which ①, ② and ③ stand for replicas, with their letters.
fn lettered(label: &str, at: &[u8]) -> String {
    let letter = |c: char| ['①', '②', '③'].iter().position(|n| *n == c).and_then(|n| at.get(n));
    label.chars().map(|c| letter(c).map_or(c, |at| super::law::letter(*at))).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kit;

    /// Edits, as bits; and how often it was told nothing new, which it should not show.
    #[derive(Clone)]
    struct Told {
        me: u8,
        edits: u64,
        in_vain: u8,
    }

    impl Model for Told {
        type Command = ();
        type View = (u64, u8);

        fn new(me: u8) -> Self {
            Told { me, edits: 0, in_vain: 0 }
        }

        fn command(&self, _pick: &mut Pick<'_>) {}

        fn edit(&mut self, _now: u64, _command: &()) {
            self.edits |= 1 << self.me;
        }

        fn merge(&mut self, other: &Self) {
            self.in_vain += u8::from(self.edits | other.edits == self.edits);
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
            (self.edits, self.in_vain)
        }
    }

    #[test]
    fn a_sender_that_leaves_one_alone_hides_no_mistake_of_merge() {
        let failure = Kit::<Told>::new().exhaustive(2, 1, 1).failure;
        assert_eq!(failure.and_then(|failure| failure.law()), Some(Law::Idempotent));
    }
}
