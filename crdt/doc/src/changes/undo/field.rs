//! [`Field`]: a text or counter of a deleted record. Unlike other values, two restored copies of one would add up.

use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::inverse::Inverse;
use crate::state::State;
use crate::state::container::Container;
use crate::state::leaf::LeafWrite;
use crate::state::path::Path;

/// What a text or counter held when its record was deleted.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Field {
    pub(crate) path: Path,
    /// Whether another replica had written a part of it.
    pub(crate) is_shared: bool,
    /// What each replica had added to a counter.
    pub(crate) shares: Vec<(ReplicaId, i64)>,
    pub(crate) content: Vec<Inverse>,
}

impl Field {
    /// The inverse for the text or counter at a path, whose `content` is about to be deleted.
    pub(super) fn inverse(state: &State, path: &Path, content: Vec<Inverse>) -> Inverse {
        let is_shared = state.is_shared(path, &[state.author()]);
        let shares = shares_of(state, path);
        Inverse::RestoreField(Box::new(Field { path: path.clone(), is_shared, shares, content }))
    }

    /// What the counter lacks. A concurrent addition has kept the whole share of its author.
    pub(crate) fn missing_count(&self, state: &State) -> i64 {
        let kept = shares_of(state, &self.path);
        let mut missing = 0_i64;
        for (author, share) in &self.shares {
            if kept.iter().all(|(other, _)| other != author) {
                missing = missing.saturating_add(*share);
            }
        }
        missing
    }

    /// The content without the characters that others have replaced, or deleted and restored.
    pub(crate) fn missing_content(self, state: &State) -> Vec<Inverse> {
        let replaced = deleted_by_typists(state, &self.path);
        let mut missing = Vec::new();
        for inverse in self.content {
            let Inverse::Insert { path, first, left, text, style } = inverse else {
                missing.push(inverse);
                continue;
            };
            let mut continues = false;
            for (seq, character) in (first.seq..).zip(text.chars()) {
                let first = Dot::new(first.replica, seq);
                let is_missing = !replaced.contains(first);
                match missing.last_mut() {
                    _ if !is_missing => {}
                    Some(Inverse::Insert { text, .. }) if continues => text.push(character),
                    _ => {
                        let text = character.into();
                        missing.push(Inverse::Insert {
                            path: path.clone(),
                            first,
                            left,
                            text,
                            style: style.clone(),
                        });
                    }
                }
                continues = is_missing;
            }
        }
        missing
    }
}

/// The characters that the authors of a deleted text's remains have deleted. Whoever has only deleted the record as
/// well has left no remains.
fn deleted_by_typists(state: &State, path: &Path) -> DotRanges {
    let Some(text) = state.texts().get(path) else { return DotRanges::default() };
    let mut typists = VersionVector::new();
    for Dot { replica, .. } in text.dots().filter(|dot| dot.replica != state.author()) {
        typists.advance(replica, state.version().get(replica));
    }
    let events: Vec<Span> = typists.since(&VersionVector::new()).collect();
    text.deleted_by(&events).into_iter().collect()
}

fn shares_of(state: &State, path: &Path) -> Vec<(ReplicaId, i64)> {
    match state.container(path.keys()) {
        Some(Container::Counter(counter)) => counter.by_replica().collect(),
        _ => Vec::new(),
    }
}

/// Whether the content of a key appears once if several replicas restore it in its old generation.
pub(crate) fn merges_with_itself(content: &[Inverse]) -> bool {
    content.iter().all(|inverse| match inverse {
        Inverse::Leaf(_, LeafWrite::Append(..) | LeafWrite::Offer(_)) | Inverse::RestoreNode { .. } => false,
        Inverse::RestoreField(field) => field.path.parent().is_some_and(|(_, key)| key.item_name().is_none()),
        _ => true,
    })
}

/// Decides how the fields of one undo step are restored.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restoration {
    has_rival: bool,
    derived_copies: usize,
    /// The generation registers of the keys that the step has left to others.
    yielded_keys: Vec<Path>,
}

impl Restoration {
    /// Each derived copy adds a writer to the document for good.
    const MAX_DERIVED_COPIES: usize = 64;

    /// Records that another replica has deleted a record of the step too, and so may restore it.
    pub(crate) fn note_rival(&mut self) {
        self.has_rival = true;
    }

    pub(crate) fn has_rival(&self) -> bool {
        self.has_rival
    }

    /// Records that a key keeps the value of another replica, so the step must not write its own into that.
    pub(crate) fn note_yielded_key(&mut self, register: Path) {
        self.yielded_keys.push(register);
    }

    pub(crate) fn note_reopened_key(&mut self, register: &Path) {
        self.yielded_keys.retain(|yielded| yielded != register);
    }

    /// Whether a path leads through a key that the step has left to others.
    pub(crate) fn has_yielded(&self, path: &Path) -> bool {
        !self.yielded_keys.is_empty()
            && path.generation_registers().any(|key| self.yielded_keys.contains(&key))
    }

    /// Counts a derived copy, and returns whether the step may make it.
    pub(crate) fn take_derived_copy(&mut self) -> bool {
        self.derived_copies += 1;
        self.derived_copies <= Self::MAX_DERIVED_COPIES
    }
}
