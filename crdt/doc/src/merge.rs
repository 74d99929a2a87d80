//! Merging: computing the delta that another replica lacks, and applying another replica's delta.
//!
//! This file applies deltas. A delta is decoded and validated before the document changes, so a rejected delta
//! leaves the document as it was.
//!
//! | file | purpose |
//! |---|---|
//! | `diff.rs` | computes the delta between two versions |
//! | `split.rs` | finds the versions at which a large delta may be divided |
//! | `validate.rs` | checks that a delta fits the document |
//! | `causality.rs` | checks that text edits refer only to characters that their author had seen |
//! | `screen.rs` | keeps a client's delta from changing events that are here already |
//! | `contradiction.rs` | finds out whether two documents have different events under the same ids |
//! | `run_index.rs` | finds the runs of a delta's events in which a text was edited |
//! | `clock_skew.rs` | holds back events whose timestamps are too far in the future |

mod causality;
mod clock_skew;
mod contradiction;
mod diff;
mod run_index;
mod screen;
mod split;
pub(super) mod validate;

use std::collections::BTreeMap;

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, DotStore};
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Span};
use smallvec::SmallVec;

use crate::graph::{Ancestry, GraphError};
use crate::text::{Ops, Text};

use super::encoding::delta::{StateDelta, decode, deletes, in_order};
use super::encoding::snapshot::is_snapshot;
use super::path::{ContainerType, Key, Path};
use super::state::container::{Children, Container};
use super::state::marks::{MarkChanges, Marks};
use super::{Doc, Origin, read};
use run_index::RunIndex;
use validate::{Source, UNKNOWN_ANCHOR};

impl Doc {
    /// Validates a delta or snapshot and joins it into the document. Fails if a new event has a timestamp after
    /// `latest_ms`.
    pub(super) fn apply_from(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        if is_snapshot(delta) {
            self.validate_spans(&delta.spans)?;
            return self.apply_snapshot(delta, latest_ms, source);
        }
        if delta.is_known_to(self.graph.version()) {
            return Ok(Applied::default());
        }

        // Decode and validate. The content of the document does not change here.
        self.validate_spans(&delta.spans)?;
        let table: SmallVec<[ReplicaId; 4]> = delta.replicas().collect();
        let body = decode(delta, &table)?;
        let ordered = self.graph.order(&delta.spans, &body.parents).map_err(|error| match error {
            GraphError::Missing => ApplyError::Missing,
            GraphError::Cycle => ApplyError::Refused("the dependencies of the events form a cycle"),
            GraphError::Late => ApplyError::Late,
        })?;
        let seen = self.graph.check_horizon(&ordered, &body.parents).map_err(|_| ApplyError::Late)?;
        let marks = if body.is_text_only() { Vec::new() } else { body.state.marks() };
        self.validate(delta, &ordered, &body, &marks)?;
        self.validate_timestamps(delta, &body.state.fragment, latest_ms)?;
        if source == Source::Peer {
            // The ancestry cache must not keep answers about events that are then rejected.
            causality::check(&self.graph, &mut self.ancestry, &ordered, &body.parents, &body.texts)
                .inspect_err(|_| self.ancestry = Ancestry::default())?;
        }

        // Join. A list has its elements in the containers and its order in a text, so record it before either
        // changes.
        self.observers.begin_merge();
        self.record_lists(&ordered, &body.texts);
        let mark_changes = if body.is_text_only() {
            BTreeMap::new()
        } else {
            self.join_state(&delta.spans, &body.state, !marks.is_empty())
        };
        if let Err(refused) = self.join_texts(&ordered, &body.texts) {
            self.observers.take_recorder();
            self.ancestry = Ancestry::default();
            return Err(refused);
        }
        if !mark_changes.is_empty() {
            self.update_mark_indexes(mark_changes);
        }

        // Add the new events to the graph, and report the change.
        let version = self.graph.version();
        let unseen_part = |span: &Span| {
            let after = version.get(span.replica).max(span.after);
            (after < span.to).then_some(Span { after, ..*span })
        };
        if let Some(recorder) = self.observers.recorder_mut() {
            recorder.new_events = delta.spans.iter().filter_map(unseen_part).collect();
        }
        let new_events = match (delta.spans.as_slice(), ordered.as_slice()) {
            ([_], [_]) => None, // `ordered` is the answer already, which saves an allocation
            (spans, _) => Some(spans.iter().filter_map(unseen_part).collect()),
        };
        self.graph.extend(&ordered, &body.parents, seen);
        if let Some(recorder) = self.observers.take_recorder() {
            self.notify(Origin::Remote, &recorder);
        }
        Ok(Applied { novel: new_events.unwrap_or(ordered) })
    }

    /// Records the list elements at the placeholders that a delta is about to insert or delete.
    fn record_lists(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) {
        let Some(recorder) = self.observers.recorder_mut() else { return };
        let runs = RunIndex::new(ordered, texts.len());
        for (path, ops) in texts.iter().filter(|(path, _)| path.is_list()) {
            let runs = runs.of(ops);
            let inserted = in_order(&runs, ops).filter_map(|(at, op)| op.inserted(at)).flat_map(Span::dots);
            let targets = deletes(ops, self.graph.version());
            let order = self.texts.get(path).into_iter();
            let deleted = order
                .flat_map(|order| targets.iter_ranges().flat_map(move |span| order.visible_within(span)));
            recorder.list(path, &self.root, &self.texts, inserted.chain(deleted));
        }
    }

    /// Joins a delta's containers and removals. Returns the marks that this added and removed, by text.
    fn join_state(
        &mut self,
        spans: &[Span],
        delta: &StateDelta,
        has_marks: bool,
    ) -> BTreeMap<Path, MarkChanges> {
        let mut theirs: CausalContext = spans.iter().copied().collect();
        for span in delta.removals.removed().iter_ranges() {
            theirs.insert_span(span);
        }
        let ended: DotRanges = theirs.iter_ranges().collect();
        let ours = CausalContext::from(self.graph.version().clone());
        let mut mark_changes = BTreeMap::new();
        let mut recorder = self.observers.recorder_mut();
        if recorder.is_some() || !self.marks.is_empty() || has_marks {
            for_each_touched(&self.root, &delta.fragment, &ended, |path, key, here, there| {
                if key.ty == ContainerType::Marks {
                    let [here, there] = [here, there].map(|container| container.and_then(Container::marks));
                    let changes = Marks::changes(here, &ours, there, &ended);
                    mark_changes.insert(path.beside(ContainerType::Text), changes);
                }
                if let Some(recorder) = &mut recorder {
                    recorder.before_join(path, key, [here, there], &ended, &self.root, &self.texts);
                    if key.ty.nests() {
                        recorder.moves(path, here, there);
                    }
                }
            });
        }
        self.observers.track_removals(&self.removals, &delta.removals);
        self.root.join(&ours, &delta.fragment, &theirs, &mut Changes::default());
        self.removals.merge_after(&delta.removals, self.graph.forgotten());
        mark_changes
    }

    /// Applies text operations in causal order. This can fail only for a delta of a single operation, which
    /// validation skips, and then nothing has changed.
    fn join_texts(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) -> Result<(), ApplyError> {
        let runs = RunIndex::new(ordered, texts.len());
        for (path, ops) in texts {
            let (_, text) = self.texts.edit(path);
            let mut recorder = self.observers.recorder_mut().filter(|_| !path.is_list());
            let (mut patches, mut inserted) = (Vec::new(), Vec::new());
            let is_marked = recorder.is_some() && self.marks.contains_key(path);
            in_order(&runs.of(ops), ops).try_for_each(|(at, part)| {
                let wanted = recorder.is_some().then_some(&mut patches);
                if is_marked {
                    inserted.extend(part.inserted(at));
                }
                text.apply(at, part, wanted).ok_or(UNKNOWN_ANCHOR)
            })?;
            if let Some(recorder) = &mut recorder {
                for patch in patches {
                    recorder.text(path, patch);
                }
                recorder.inserted(path, inserted);
            }
            if path.is_list()
                && let Some(list) = read::list_mut(&mut self.root, path)
            {
                let deleted: DotRanges = ops.iter().filter_map(|(_, op)| op.targets()).collect();
                for span in deleted.iter_ranges() {
                    list.deleted(span);
                }
            }
        }
        self.texts.note_merge(self.graph.version(), texts);
        Ok(())
    }

    /// Updates the mark indexes. This must follow the join of the texts, as marks may be anchored to new
    /// characters.
    fn update_mark_indexes(&mut self, changes: BTreeMap<Path, MarkChanges>) {
        let empty = Text::default(); // marks may arrive before any text
        for (path, changes) in changes.into_iter().filter(|(_, changes)| !changes.is_empty()) {
            let text = self.texts.get(&path).unwrap_or(&empty);
            if read::marks_at(&self.root, &path).is_none() {
                self.marks.remove(&path);
            } else if let Some(index) = self.marks.entry(path.clone()).or_default().get_mut() {
                for mark in &changes.added {
                    index.insert(mark.clone(), text);
                }
                for mark in &changes.removed {
                    index.remove(mark, text);
                }
            }
            if let Some(recorder) = self.observers.recorder_mut() {
                recorder.marks(&path, changes);
            }
        }
    }
}

/// Calls `f` for each container that joining `fragment` into `root` will touch: those in `fragment`, and those
/// that hold a dot in `ended`. `f` gets the path, its last key, the local container and the incoming one.
pub(super) fn for_each_touched(
    root: &Children,
    fragment: &Children,
    ended: &DotRanges,
    mut f: impl FnMut(&Path, &Key, Option<&Container>, Option<&Container>),
) {
    let empty = Children::default();
    let mut stack = vec![(Path::default(), Some(root), Some(fragment))];
    while let Some((path, here, there)) = stack.pop() {
        let (here, there) = (here.unwrap_or(&empty), there.unwrap_or(&empty));
        let mut keys = here.keys_within(ended);
        keys.extend(there.iter().map(|(key, _)| key.clone()));
        for key in keys {
            let child = path.child(key.clone());
            let containers = [here, there].map(|children| children.get(&key));
            f(&child, &key, containers[0], containers[1]);
            if key.ty.nests() {
                let [here, there] = containers.map(|container| container.and_then(Container::children));
                stack.push((child, here, there));
            }
        }
    }
}
