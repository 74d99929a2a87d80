//! Divides a step between the parts of its initial content.
//!
//! A device adds all of its initial content in one step. A device with another release of the app has only some of
//! those parts, so each of its versions lies in the middle of that step.

use crdt_core::{ReplicaId, Span, VersionVector};

use crate::changes::observers::Observers;
use crate::encoding::history::Step;
use crate::graph::derived::Purpose;
use crate::merge::apply_stored;
use crate::merge::diff::Diff;
use crate::state::State;

pub(super) fn is_initial(span: &Span) -> bool {
    matches!(Purpose::of(span.replica), Some(Purpose::Initial | Purpose::InitialType))
}

impl Step {
    /// The whole step if `version` contains it, or else the initial content that the two have in common.
    pub(super) fn until(self, version: &VersionVector) -> Option<Step> {
        if self.delta.is_known_to(version) {
            return Some(self);
        }
        let mut common = VersionVector::new();
        for span in &self.delta.spans {
            if is_initial(span) && span.to <= version.get(span.replica) {
                common.advance(span.replica, span.to);
            }
        }
        if common.is_empty() {
            return None;
        }
        let mut state = State::new(ReplicaId::MIN);
        apply_stored(&mut state, &mut Observers::default(), &self.delta).ok()?;
        // After garbage collection, nothing tells which initial values the step has overwritten.
        if !state.forgotten().is_empty() {
            return None;
        }
        let delta = Diff::new(&state, &VersionVector::new()).events_until(&common);
        state.check().ok()?;
        Some(Step { delta, ..self })
    }
}
