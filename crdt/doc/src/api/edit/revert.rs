//! The edits by which an undo reverts a write to a register, flag or set. They take back only what the replicas in
//! `own` have written, and leave whatever others have written there since, or concurrently.

use crdt_core::context::CausalContext;
use crdt_core::dots::{Changes, DotStore};
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, ReplicaId, Span};

use super::Place;
use crate::changes::recorder::Subject;
use crate::changes::undo::inverse::{Inverse, Write};
use crate::state::authorship::is_foreign;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::value::Scalar;

impl Place<'_> {
    /// Takes back the write `new` of a last-writer-wins register, and restores `old`.
    pub(crate) fn revert_overwrite(&mut self, old: Option<Write>, new: Option<&Write>, own: &[ReplicaId]) {
        let candidates = match self.container() {
            Some(Container::Register(register)) => register.candidates().collect(),
            _ => Vec::new(),
        };
        // An undo restores a value as a new event. Those of others keep its timestamp.
        let is_own = |event: &Dot| !is_foreign(*event, own);
        let equal = || candidates.iter().filter(|(_, _, value)| new.is_some_and(|new| new.value == **value));
        let written = equal()
            .find(|(event, ..)| is_own(event))
            .or_else(|| equal().find(|(_, stamp, _)| new.is_some_and(|new| new.stamp == *stamp)))
            .map(|(event, ..)| *event);
        if written.is_some() != new.is_some() {
            return;
        }
        // The copy of another replica does not count, because that may have removed it again.
        let is_there = |old: &Write| {
            candidates
                .iter()
                .any(|(event, _, value)| Some(*event) != written && is_own(event) && **value == old.value)
        };
        let is_duplicate = new.is_none() && old.as_ref().is_some_and(is_there);
        match (old.filter(|_| !is_duplicate), written) {
            (Some(old), _) => self.restore_write(old, new.cloned().zip(written)),
            (None, Some(event)) => self.retract(event),
            (None, None) => {}
        }
    }

    /// Writes an earlier value with its timestamp in place of one write, so that it loses against those of others. They
    /// may be undone too, and the register must not be empty then.
    fn restore_write(&mut self, old: Write, replaced: Option<(Write, Dot)>) {
        let restored = Write { event: self.state().next_event(1), ..old };
        let replaced = replaced.map(|(write, event)| Write { event, ..write });
        let ended: CausalContext = replaced.iter().map(|write| Span::from(write.event)).collect();
        self.mutate(|container, cx| {
            replaced.iter().for_each(|write| cx.remove(write.event));
            let register = LwwRegister::single(cx.add(), restored.stamp, restored.value.clone());
            let other = Container::Register(register);
            container.join(&CausalContext::default(), &other, &ended, &mut Changes::default());
        });
        self.undoable(|place| {
            Some(Inverse::Overwrite { path: place.path(), old: replaced, new: Some(restored) })
        });
    }

    /// Gives a multi-value register its earlier value, or clears it.
    pub(crate) fn revert_offer(&mut self, old: Option<Scalar>, own: &[ReplicaId]) {
        if !self.retract_if_shared(None, own) {
            match old {
                Some(old) => self.offer(old),
                None => self.clear(),
            }
        }
    }

    /// Adds a member to a set again, or takes it out.
    pub(crate) fn revert_member(&mut self, member: Scalar, put_in: bool, own: &[ReplicaId]) {
        if !self.defer_to_others(Some(&member), put_in, own) {
            self.member(member, put_in);
        }
    }

    /// Enables a flag again, or disables it.
    pub(crate) fn revert_flag(&mut self, enable: bool, own: &[ReplicaId]) {
        if !self.defer_to_others(None, enable, own) {
            self.flag(enable);
        }
    }

    /// Returns `true` if the edits of others decide about this member or, for `None`, this flag.
    fn defer_to_others(&mut self, member: Option<&Scalar>, put_in: bool, own: &[ReplicaId]) -> bool {
        if !put_in {
            return self.retract_if_shared(member, own);
        }
        // Where removal wins, undo must not override that of another replica.
        let votes = self.container().and_then(|container| container.votes(member));
        votes.is_some_and(|(_, removed)| removed.iter().any(|(dot, ())| is_foreign(dot, own)))
    }

    /// If others have written this member, or for `None` this flag or register, takes back only the own writes of
    /// it, and returns `true`.
    fn retract_if_shared(&mut self, member: Option<&Scalar>, own: &[ReplicaId]) -> bool {
        let Some(container) = self.container() else { return false };
        let mut events = Vec::new();
        match (container, member, container.votes(member)) {
            (_, _, Some((added, _))) => added.for_each_dot(&mut |event| events.push(event)),
            (Container::Set(set), Some(member), _) => events.extend(set.writers(member)),
            (_, None, _) => container.for_each_dot(&mut |event| events.push(event)),
            _ => {}
        }
        let is_shared = events.iter().any(|event| is_foreign(*event, own));
        for event in events.into_iter().filter(|event| is_shared && !is_foreign(*event, own)) {
            self.retract(event);
        }
        is_shared
    }

    /// Removes the value that `event` wrote here, if it still exists.
    pub(crate) fn retract(&mut self, event: Dot) {
        let only = Span { replica: event.replica, after: event.seq - 1, to: event.seq };
        let written = self.container().map(|container| container.part(&[only].into_iter().collect()));
        let Some(written) = written.filter(|written| !written.is_bottom()) else { return };
        self.undoable(|place| Inverse::rewrite(&written, &place.path()));
        if let Some((recorder, state)) = self.doc.recording() {
            let subject = Subject::of(state, self.node);
            if let Some(set) = Set::of(&written) {
                recorder.set(subject, &Vec::from_iter(set.members()));
            } else if written.log().is_some() {
                recorder.log(subject, core::iter::once(event));
            }
        }
        self.mutate(|container, cx| {
            let seen = [only].into_iter().collect();
            container.join(&CausalContext::default(), &Container::Empty, &seen, &mut Changes::default());
            cx.remove(event);
            cx.event();
        });
    }
}
