//! Applies several deltas or operations that arrive together: one by one, shuffled, or combined into one.

use super::{Checks, World};
use crate::erased::{Packet, State};
use crate::faces::Combine;
use crate::law::{Checked, Law};
use crate::model::Known;
use crate::rng::Rng;
use crate::schedule::Form;

// The bits of a schedule's `graph_seed` that select these ways. Replay files depend on them.
const COMBINES: u8 = 128;
const NESTS: u8 = 64;
const SHUFFLES: u8 = 32;
/// The most batches into which shuffled packets are combined.
const BATCHES: usize = 3;

impl World<'_> {
    fn does(&self, way: u8) -> bool {
        self.schedule.graph_seed & way != 0
    }

    pub(super) fn combine(&self, form: Form) -> Option<Combine> {
        self.faces.combine(form).filter(|_| self.does(COMBINES))
    }

    /// Few deltas are in flight together, so some schedules combine that of an immediate exchange with its duplicate.
    pub(super) fn doubles_delta(&self, from: u8) -> bool {
        self.combine(Form::Delta).is_some() && self.does(NESTS) && !self.is_buffering(from)
    }

    /// `brings` are the edits in the packets.
    pub(super) fn apply(&mut self, to: u8, form: Form, mut packets: Vec<Packet>, brings: Known) -> Checked {
        let is_bundle = packets.len() > 1;
        // With copies, a law tries the reverse order instead.
        let may_shuffle = form == Form::Op && self.faces.has_early_ops() && self.checks < Checks::Copies;
        if is_bundle && may_shuffle && self.does(SHUFFLES) {
            let order = Rng::new(self.schedule.graph_seed.into()).sample(packets.len(), packets.len());
            self.note(to, '◆', || {
                format!("in the order {:?}", Vec::from_iter(order.iter().map(|index| index + 1)))
            });
            packets = order.iter().map(|index| packets[*index].clone()).collect();
        }
        let Some(combine) = self.combine(form).filter(|_| is_bundle) else {
            one_by_one(&packets, &mut self.node_mut(to).state);
            return Ok(());
        };

        // A later exchange would repair what the combined packet lacks, so it is compared with its parts now.
        let mut known = self.node(to).known;
        known.join(&brings);
        let compares =
            self.checks > Checks::End && self.faces.is_deterministic && !self.edits.has_buffered(known);
        let copy = compares.then(|| self.node(to).state.clone());

        // Of shuffled operations, each batch can both need and release some of the others.
        let batches = if self.does(SHUFFLES) { BATCHES } else { 1 };
        for batch in packets.chunks(packets.len().div_ceil(batches).max(2)) {
            let combined = self.combined(to, form, combine, batch);
            combined.apply_to(&mut self.node_mut(to).state);
        }
        let Some(mut copy) = copy else { return Ok(()) };
        one_by_one(&packets, &mut copy);
        let law = if form == Form::Op { Law::OpIsState } else { Law::DeltaIsState };
        let view = self.node(to).state.view();
        self.laws.alike(law, &[to], [("one by one", &copy.view()), ("combined", &view)])
    }

    /// A server that compacts its log also combines what was combined before.
    fn combined(&mut self, to: u8, form: Form, combine: Combine, packets: &[Packet]) -> Packet {
        let count = packets.len();
        if count <= 2 || !self.does(NESTS) {
            self.note(to, '⊕', || format!("combines {count} {form}s"));
            return combine(&self.node(to).state, packets);
        }
        let first_end = count.div_ceil(2);
        let may_overlap = form == Form::Delta || !self.faces.takes_ops_once();
        let second_start = first_end - usize::from(may_overlap);
        self.note(to, '⊕', || format!("combines {form}s 1-{first_end} and {}-{count}", second_start + 1));
        let receiver = &self.node(to).state;
        let first = combine(receiver, &packets[..first_end]);
        let second = combine(receiver, &packets[second_start..]);
        combine(receiver, &[first, second])
    }
}

fn one_by_one(packets: &[Packet], receiver: &mut State) {
    for packet in packets {
        packet.apply_to(receiver);
    }
}
