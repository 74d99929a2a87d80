//! [`Faces`] holds the traits that a kit uses as functions of [erased](crate::erased) values.

use std::panic::RefUnwindSafe;
use std::sync::Arc;

use crate::erased::{Command, Packet, State, View};
use crate::model::{
    Codec, CombineDeltas, CombineOps, Deltas, Event, History, Known, Model, Ops, Reload, Spec,
};
use crate::schedule::{Form, Schedule};
use crate::semantics::{Action, Record, Semantics, Shown, Violation};

/// Makes one packet of several, for this receiver.
pub(super) type Combine = fn(&State, &[Packet]) -> Packet;

/// Is told when a schedule begins, and how many events a traced run has begun.
pub(super) type Observer = Arc<dyn Fn(&Schedule, usize) + Send + Sync + RefUnwindSafe>;

/// If it returns `None`, the check is skipped.
type Translate<A, B> = Arc<dyn Fn(&A) -> Option<B> + Send + Sync + RefUnwindSafe>;

#[derive(Clone, Copy)]
pub(super) struct OpFace {
    /// Makes an edit and returns its operation.
    pub(super) prepare: fn(&mut State, u64, &Command) -> Packet,
    pub(super) causal: bool,
    pub(super) once: bool,
}

#[derive(Clone, Copy)]
pub(super) struct CodecFace {
    pub(super) write: fn(&State) -> Vec<u8>,
    pub(super) read: fn(u8, &[u8]) -> Result<State, String>,
    pub(super) canonical: bool,
}

/// A ready-made specification, with the translations that it needs.
#[derive(Clone)]
pub(super) struct SemanticsFace {
    pub(super) semantics: Semantics,
    action: Translate<Command, Action>,
    shown: Translate<View, Shown>,
}

#[derive(Clone)]
pub(super) struct Faces {
    pub(super) create: fn(u8) -> State,
    /// Computes the delta that the first replica has and the second lacks.
    pub(super) delta: Option<fn(&State, &State) -> Packet>,
    pub(super) op: Option<OpFace>,
    pub(super) combine_deltas: Option<Combine>,
    pub(super) combine_ops: Option<Combine>,
    pub(super) codec: Option<CodecFace>,
    pub(super) reload: Option<fn(&State) -> State>,
    /// Computes the expected view from a history.
    pub(super) spec: Option<fn(&History<'_, Command>) -> View>,
    pub(super) semantics: Option<SemanticsFace>,
    pub(super) allows_interleaving: bool,
    pub(super) buffers: bool,
    /// Whether a copy that repeats the calls of a replica is equal to it.
    pub(super) is_deterministic: bool,
    /// Whether replica 0 is a server, and the others can take nothing from each other.
    pub(super) has_server: bool,
    /// Whether a replica may edit when it receives something.
    pub(super) repairs: bool,
    pub(super) flush: Option<fn()>,
    pub(super) observer: Option<Observer>,
}

impl Faces {
    /// Waits for the calls that the type has put off, and panics if one has failed.
    pub(super) fn flush(&self) {
        if let Some(flush) = self.flush {
            flush();
        }
    }

    pub(super) fn has_specification(&self) -> bool {
        self.spec.is_some() || self.semantics.is_some()
    }

    /// Whether operations can arrive before their dependencies.
    pub(super) fn has_early_ops(&self) -> bool {
        self.op.is_some_and(|op| !op.causal)
    }

    /// Why the laws that merge copies of any two replicas cannot be checked, if they cannot.
    pub(super) fn why_no_copies(&self) -> Option<&'static str> {
        if !self.is_deterministic {
            Some(
                "a `nondeterministic` type cannot be copied, which the laws of merge and exhaustive searches need",
            )
        } else if self.has_server {
            Some(
                "clients of a server cannot merge with each other, which the laws of merge and exhaustive searches need",
            )
        } else if self.repairs {
            Some(
                "a type that `repairs` is compared only at the end, without the laws of merge or an exhaustive search",
            )
        } else {
            None
        }
    }

    /// Whether a state can be kept for later, in a message or a backup.
    pub(super) fn can_keep_states(&self) -> bool {
        self.is_deterministic || self.reload.is_some() || self.codec.is_some()
    }

    pub(super) fn takes_ops_once(&self) -> bool {
        self.op.is_some_and(|op| op.once)
    }

    /// Falls back to whole states if a form is not enabled.
    pub(super) fn form(&self, form: Form) -> Form {
        match form {
            Form::Delta if self.delta.is_none() => Form::State,
            Form::Op if self.op.is_none() => Form::State,
            form => form,
        }
    }

    pub(super) fn combine(&self, form: Form) -> Option<Combine> {
        match form {
            Form::State => None,
            Form::Delta => self.combine_deltas,
            Form::Op => self.combine_ops,
        }
    }

    /// Encodes a state, if equal states must have equal bytes.
    pub(super) fn canonical(&self, state: &State) -> Option<Vec<u8>> {
        self.codec.filter(|codec| codec.canonical).map(|codec| (codec.write)(state))
    }

    /// Describes an edit for the ready-made specification, if there is one.
    pub(super) fn record(&self, id: usize, command: &Command, before: &View, saw: Known) -> Option<Record> {
        let face = self.semantics.as_ref()?;
        Some(Record::exact(id, (face.action)(command)?, (face.shown)(before)?, saw))
    }

    /// Checks a view against the ready-made specification, if there is one.
    pub(super) fn violation<'a>(
        &self,
        edits: impl Iterator<Item = Option<&'a Record>>,
        view: &View,
    ) -> Option<(Semantics, Violation)> {
        let SemanticsFace { semantics, shown, .. } = self.semantics.as_ref()?;
        let edits = edits.collect::<Option<Vec<_>>>()?;
        let violation = semantics.check(&edits, &shown(view)?, self.allows_interleaving).err()?;
        Some((*semantics, violation))
    }
}

/// Only these functions are compiled for each type.
impl Faces {
    pub(super) fn of<T: Model + 'static>() -> Self {
        Faces {
            create: |me| State::new(T::new(me)),
            delta: None,
            op: None,
            combine_deltas: None,
            combine_ops: None,
            codec: None,
            reload: None,
            spec: None,
            semantics: None,
            allows_interleaving: false,
            buffers: false,
            is_deterministic: true,
            has_server: false,
            repairs: false,
            flush: None,
            observer: None,
        }
    }

    pub(super) fn add_deltas<T: Deltas + 'static>(&mut self) {
        self.delta = Some(|sender, receiver| {
            let version = receiver.get::<T>().version();
            delta_packet::<T>(sender.get::<T>().delta_since(&version))
        });
    }

    pub(super) fn add_ops<T: Ops + 'static>(&mut self, causal: bool, once: bool) {
        self.op = Some(OpFace {
            prepare: |state, now, command| op_packet::<T>(state.get_mut::<T>().prepare(now, command.get())),
            causal,
            once,
        });
    }

    pub(super) fn add_combined_deltas<T: CombineDeltas + 'static>(&mut self) {
        self.combine_deltas =
            Some(|state, packets| delta_packet::<T>(state.get::<T>().combine_deltas(contents(packets))));
    }

    pub(super) fn add_combined_ops<T: CombineOps + 'static>(&mut self) {
        self.combine_ops =
            Some(|state, packets| op_packet::<T>(state.get::<T>().combine_ops(contents(packets))));
    }

    pub(super) fn add_codec<T: Codec + 'static>(&mut self, canonical: bool) {
        self.codec = Some(CodecFace {
            write: |state| state.get::<T>().to_bytes(),
            read: |me, bytes| T::from_bytes(me, bytes).map(State::new),
            canonical,
        });
    }

    pub(super) fn add_reload<T: Model + Reload + 'static>(&mut self) {
        self.reload = Some(|state| State::new(state.get::<T>().reload()));
    }

    pub(super) fn add_spec<T: Spec + 'static>(&mut self) {
        self.spec = Some(|history| {
            let all = typed_events::<T::Command>(history);
            View::new(T::spec(&History { all: &all, known: history.known }))
        });
    }

    pub(super) fn add_semantics<C: 'static, V: 'static>(
        &mut self,
        semantics: Semantics,
        action: fn(&C) -> Option<Action>,
        shown: fn(&V) -> Option<Shown>,
    ) {
        self.semantics = Some(SemanticsFace {
            semantics,
            action: Arc::new(move |command| action(command.get())),
            shown: Arc::new(move |view| shown(view.get())),
        });
    }
}

fn delta_packet<T: Deltas + 'static>(delta: T::Delta) -> Packet {
    Packet::new(delta, |receiver, packet| receiver.get_mut::<T>().apply_delta(packet.get()))
}

fn op_packet<T: Ops + 'static>(op: T::Op) -> Packet {
    Packet::new(op, |receiver, packet| receiver.get_mut::<T>().effect(packet.get()))
}

fn contents<C: Clone + 'static>(packets: &[Packet]) -> Vec<C> {
    packets.iter().map(|packet| packet.get::<C>().clone()).collect()
}

fn typed_events<C: Clone + 'static>(history: &History<'_, Command>) -> Vec<Event<C>> {
    history.all.iter().map(|event| event.with_command(event.command.get::<C>().clone())).collect()
}
