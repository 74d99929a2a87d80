//! [`Faces`] holds the optional traits that a kit uses as function pointers, so that `World` needs no bounds
//! for them.

use std::rc::Rc;

use super::model::{Codec, Deltas, History, Known, Model, Ops, Spec};
use super::semantics::{Action, Record, Semantics, Shown, Violation};

/// The effect of a message on its receiver.
pub(super) type Packet<T> = Rc<dyn Fn(&mut T)>;

/// Computes the expected view from a history.
type SpecFn<T> = fn(&History<'_, <T as Model>::Command>) -> <T as Model>::View;

pub(super) struct OpFace<T: Model> {
    /// Makes an edit and returns its operation.
    pub(super) prepare: fn(&mut T, u64, &T::Command) -> Packet<T>,
    pub(super) causal: bool,
    pub(super) once: bool,
}

pub(super) struct CodecFace<T> {
    pub(super) write: fn(&T) -> Vec<u8>,
    pub(super) read: fn(u8, &[u8]) -> Result<T, String>,
    pub(super) canonical: bool,
}

/// A ready-made specification, with the translations that it needs. If one returns `None`, the check is skipped.
pub(super) struct SemanticsFace<T: Model> {
    pub(super) semantics: Semantics,
    pub(super) action: fn(&T::Command) -> Option<Action>,
    pub(super) shown: fn(&T::View) -> Option<Shown>,
}

pub(super) struct Faces<T: Model> {
    /// Computes the delta that the first replica has and the second lacks.
    pub(super) delta: Option<fn(&T, &T) -> Packet<T>>,
    pub(super) op: Option<OpFace<T>>,
    pub(super) codec: Option<CodecFace<T>>,
    pub(super) spec: Option<SpecFn<T>>,
    pub(super) semantics: Option<SemanticsFace<T>>,
}

impl<T: Model> Default for Faces<T> {
    fn default() -> Self {
        Faces { delta: None, op: None, codec: None, spec: None, semantics: None }
    }
}

impl<T: Model> Faces<T> {
    pub(super) fn has_specification(&self) -> bool {
        self.spec.is_some() || self.semantics.is_some()
    }

    /// Encodes a state, if equal states must have equal bytes.
    pub(super) fn canonical(&self, state: &T) -> Option<Vec<u8>> {
        self.codec.as_ref().filter(|codec| codec.canonical).map(|codec| (codec.write)(state))
    }

    /// Describes an edit for the ready-made specification, if there is one.
    pub(super) fn record(
        &self,
        id: usize,
        command: &T::Command,
        before: &T::View,
        saw: Known,
    ) -> Option<Record> {
        let face = self.semantics.as_ref()?;
        Some(Record::exact(id, (face.action)(command)?, (face.shown)(before)?, saw))
    }

    /// Checks a view against the ready-made specification, if there is one.
    pub(super) fn violation<'a>(
        &self,
        edits: impl Iterator<Item = Option<&'a Record>>,
        view: &T::View,
    ) -> Option<(Semantics, Violation)> {
        let SemanticsFace { semantics, shown, .. } = self.semantics.as_ref()?;
        let violation = semantics.check(&edits.collect::<Option<Vec<_>>>()?, &shown(view)?).err()?;
        Some((*semantics, violation))
    }
}

impl<T: Model + 'static> Faces<T> {
    pub(super) fn deltas(&mut self)
    where
        T: Deltas,
    {
        self.delta = Some(|from, to| {
            let delta = from.delta_since(&to.version());
            Rc::new(move |to: &mut T| to.apply_delta(&delta))
        });
    }

    pub(super) fn ops(&mut self)
    where
        T: Ops,
    {
        self.op = Some(OpFace {
            prepare: |state, now, command| {
                let op = state.prepare(now, command);
                Rc::new(move |to: &mut T| to.effect(&op))
            },
            causal: T::CAUSAL,
            once: T::ONCE,
        });
    }

    pub(super) fn codec(&mut self)
    where
        T: Codec,
    {
        self.codec = Some(CodecFace { write: T::to_bytes, read: T::from_bytes, canonical: T::CANONICAL });
    }

    pub(super) fn spec(&mut self)
    where
        T: Spec,
    {
        self.spec = Some(|history| T::spec(history));
    }
}
