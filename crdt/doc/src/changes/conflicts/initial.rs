//! Finds the keys that show [superseded initial content](crate::state::initial).

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Dot, Span};

use super::{ConflictFinder, as_scalar};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::Recorder;
use crate::graph::derived::is_derived_id;
use crate::state::initial::InitialContent;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Scalar;

impl ConflictFinder<'_> {
    pub(super) fn initial_conflicts(&self) -> Vec<Conflict> {
        let (initial, mut found) = (InitialContent::of(self.state), Vec::new());
        let mut maps = Vec::from_iter((!initial.is_empty()).then(Path::default));
        while let Some(map) = maps.pop() {
            let mut keys = self.state.keys_below(&map);
            keys.dedup_by(|a, b| a.name == b.name);
            for key in keys.iter().filter_map(|key| key.name.as_str()) {
                if !initial.authors(&map, key).is_empty() {
                    found.extend(self.initial_conflict(&initial, &map, key));
                    maps.push(map.child(Key::new(key, ContainerType::Map)));
                }
            }
        }
        found
    }

    /// The conflicts of this kind that a merge created.
    pub(super) fn new_initial_conflicts(&self, recorder: &Recorder) -> Vec<Conflict> {
        let new = recorder.new_events();
        if new.is_empty() {
            return Vec::new();
        }
        let initial = InitialContent::of(self.state);
        if initial.is_empty() {
            return Vec::new();
        }
        let mut keys = SortedSet::new();
        for node in recorder.changed() {
            let path = &self.state.nodes().path(node);
            // Initial content is under the first key that is no map, or in an enum above it.
            for (depth, key) in path.keys().iter().enumerate() {
                let (Name::Str(name), map) = (&key.name, Path::from(&path.keys()[..depth])) else { break };
                let authors = initial.authors(&map, name);
                if authors.is_empty() {
                    break;
                }
                let (container, element) =
                    (map.child(key.clone()), path.keys().get(depth + 1).and_then(Key::item_name));
                let is_in_hidden =
                    |element: Dot| authors.contains(&element.replica) && self.is_gone(&container, element);
                // If the author has written to a text or list before, its new events know at least as much.
                let is_first = |span: &Span| {
                    let earlier = [Span { after: 0, to: span.after, ..*span }];
                    span.after == 0
                        || !self.state.texts().get(&container).is_some_and(|text| text.touches(&earlier))
                };
                let may_supersede = |span: Span| {
                    is_derived_id(span.replica)
                        || key.ty != ContainerType::Map
                            && container == *path
                            && is_first(&span)
                            && initial.is_unaware(Dot::new(span.replica, span.after + 1), authors)
                };
                let entry = (map, name.clone());
                if !keys.contains(&entry)
                    && (element.is_some_and(is_in_hidden) || new.iter_ranges().any(may_supersede))
                {
                    keys.insert(entry);
                }
            }
        }
        keys.iter().filter_map(|(map, key)| self.initial_conflict(&initial, map, key)).collect()
    }

    fn initial_conflict(&self, initial: &InitialContent<'_>, map: &Path, key: &str) -> Option<Conflict> {
        let withdrawals = initial.withdrawals(map, key);
        let shown = withdrawals.first()?;
        let path = self.state.shown_path(map, &Name::from(key))?;
        let value = as_scalar(self.state.entry_value(map, key)?);
        let author = self.last_event(&path).unwrap_or(shown.event).replica;
        Some(Conflict {
            path: self.state.pointer(&path)?,
            mark: None,
            item: None,
            rule: Rule::InitialContent,
            winner: Candidate { value, author, stamp: None },
            losers: vec![Candidate { value: Scalar::Null, author: shown.event.replica, stamp: None }],
        })
    }
}
