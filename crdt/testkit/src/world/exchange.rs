//! The steps that carry edits from one replica to another, at once or as messages.

use super::laws::{Exchange, Observed};
use super::{OPS_AT_ONCE, World};
use crate::erased::Packet;
use crate::law::Checked;
use crate::model::Known;
use crate::schedule::Form;
use crate::trace::Mark;

/// The most messages that are combined into one.
const COMBINED_MESSAGES: usize = 3;

#[derive(Clone)]
pub(super) struct Message {
    pub(super) number: usize,
    pub(super) from: u8,
    pub(super) to: u8,
    form: Form,
    packet: Packet,
    brings: Known,
    /// The edits that must arrive first if delivery is causal.
    needs: Known,
}

impl World<'_> {
    /// Gives a replica all that another one has.
    pub(super) fn sync(&mut self, from: u8, to: u8, form: Form) -> Checked {
        let form = self.form(from, form);
        self.mark(|| Mark::Sync { from, to, form });
        let checks_copies = self.checks_copies(from) && self.checks_copies(to);
        let before = checks_copies.then(|| (self.node(to).state.clone(), self.view(to)));
        let brings = self.node(from).known;

        let packets = match (form, self.faces.delta) {
            (Form::Op, _) => self.edits.ops(brings.without(self.node(to).known)),
            (Form::Delta, Some(delta)) => {
                let delta = delta(&self.node(from).state, &self.node(to).state);
                vec![delta; if self.doubles_delta(from) { 2 } else { 1 }]
            }
            _ => Vec::new(),
        };
        if form != Form::State {
            self.apply(to, form, packets.clone(), brings)?;
        } else if let Ok([sender, receiver]) = self.nodes.get_disjoint_mut([from, to].map(usize::from)) {
            sender.state.sender()(&mut receiver.state);
        }
        let Some((before, old_view)) = before else {
            self.learn(to, form, brings);
            return self.changed(to);
        };

        let third = self.replicas().find(|at| *at != from && *at != to && self.checks_copies(*at));
        let state = |at: u8| &self.nodes[usize::from(at)].state;
        let after = Observed::new(self.faces, state(to));
        let exchange = Exchange { from, to, sender: state(from), before: &before, after: &after };
        match form {
            Form::State => self.laws.merged(&exchange, &old_view, third.map(|at| (at, state(at))))?,
            Form::Delta => self.laws.took_delta(&exchange)?,
            Form::Op => self.laws.took_ops(&exchange, &packets)?,
        }
        let reading = after.into_reading();
        self.learn(to, form, brings);
        self.check(to, reading)
    }

    pub(super) fn send(&mut self, from: u8, to: u8, form: Form) -> Checked {
        let form = self.form(from, form);
        let known = self.node(from).known;
        if form == Form::Op {
            let lacking = known.without(self.node(to).known);
            for (id, packet) in lacking.iter().zip(self.edits.ops(lacking)).take(OPS_AT_ONCE) {
                let number = self.announce(from, to, form);
                let (brings, needs) = (Known::from_iter([id]), self.edits.dependencies(id));
                self.flight.push(Message { number, from, to, form, packet, brings, needs });
            }
            return Ok(());
        }
        if form == Form::State && !self.faces.can_keep_states() {
            return self.sync(from, to, form);
        }
        if form == Form::State && self.faces.reload.is_some() {
            self.note(from, '▣', || "saves a state to send".to_owned());
        }
        let number = self.announce(from, to, form);
        let (sender, receiver) = (self.node(from), self.node(to));
        let packet = match (form, self.faces.delta) {
            (Form::Delta, Some(delta)) => delta(&sender.state, &receiver.state),
            _ => Packet::of_state(self.through_storage(from, &sender.state, sender.me)?),
        };
        self.flight.push(Message { number, from, to, form, packet, brings: known, needs: Known::default() });
        Ok(())
    }

    /// Numbers a new message, and draws it.
    fn announce(&mut self, from: u8, to: u8, form: Form) -> usize {
        self.sent += 1;
        let number = self.sent;
        self.mark(|| Mark::Send { from, to, form, number });
        number
    }

    /// Returns whether the message was delivered. Otherwise it stays in flight.
    pub(super) fn deliver(&mut self, pick: usize, again: bool) -> Checked<bool> {
        let Message { to, form, .. } = self.flight[pick];
        if !self.may_arrive(&self.flight[pick], self.node(to).known) {
            return Ok(false);
        }
        let mut packets = Vec::new();
        let mut brings = Known::default();
        for message in self.arriving_with(pick) {
            let Message { from, number, .. } = message;
            self.mark(|| Mark::Arrive { from, to, number, again });
            if !again {
                self.flight.retain(|other| other.number != number);
            }
            brings.join(&message.brings);
            packets.push(message.packet);
        }
        self.apply(to, form, packets, brings)?;
        self.learn(to, form, brings);
        self.changed(to)?;
        Ok(true)
    }

    /// A message in flight, followed by those that are combined with it.
    fn arriving_with(&self, pick: usize) -> Vec<Message> {
        let first = &self.flight[pick];
        let mut arriving = vec![first.clone()];
        if self.combine(first.form).is_none() {
            return arriving;
        }
        let mut known = self.node(first.to).known;
        known.join(&first.brings);
        for other in &self.flight {
            let fits = other.number != first.number && other.to == first.to && other.form == first.form;
            // A delta may lack what its sender was holding back, and then arrives alone.
            let is_whole =
                |message: &Message| message.form == Form::Op || !self.edits.has_buffered(message.brings);
            if fits
                && is_whole(first)
                && is_whole(other)
                && arriving.len() < COMBINED_MESSAGES
                && self.may_arrive(other, known)
            {
                known.join(&other.brings);
                arriving.push(other.clone());
            }
        }
        arriving
    }

    /// Whether the network, and the guarantees that the type needs, let a message reach a receiver with these edits.
    fn may_arrive(&self, message: &Message, known: Known) -> bool {
        let is_too_early = !self.faces.has_early_ops() && !known.includes(&message.needs);
        let is_duplicate = message.form == Form::Op && known.includes(&message.brings);
        let is_refused = is_too_early || is_duplicate && self.faces.takes_ops_once();
        self.joined(message.from, message.to) && !is_refused
    }

    /// Records that a replica has received these edits.
    fn learn(&mut self, to: u8, form: Form, brings: Known) {
        if form != Form::Op {
            let buffered = self.edits.buffered(brings);
            self.resend(to, buffered.without(self.node(to).known));
        }
        self.node_mut(to).known.join(&brings);
    }

    /// A state, a delta or a file may or may not include the operations that its replica was holding back. Whoever gets
    /// it also gets those operations, so that the kit still knows exactly which edits each replica has.
    pub(super) fn resend(&mut self, to: u8, buffered: Known) {
        for op in self.edits.ops(buffered) {
            op.apply_to(&mut self.node_mut(to).state);
        }
    }

    /// Whether a replica may send or save its state. It may not if [`resend`](Self::resend) could then deliver an
    /// operation twice to a type that does not allow that.
    pub(super) fn may_export(&self, at: u8) -> bool {
        !self.faces.takes_ops_once() || !self.is_buffering(at)
    }

    fn form(&self, from: u8, wanted: Form) -> Form {
        if self.may_export(from) { self.faces.form(wanted) } else { Form::Op }
    }
}
