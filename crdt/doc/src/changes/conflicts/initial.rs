//! Finds the keys that show [superseded initial content](crate::state::initial), or that of another version of the app.

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Dot, Span};

use super::{ConflictFinder, as_scalar};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::Recorder;
use crate::graph::derived::is_derived_id;
use crate::state::initial::InitialContent;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Scalar;

impl ConflictFinder<'_> {
    pub(super) fn initial_conflicts(&self) -> Vec<Conflict> {
        let initial = InitialContent::of(self.state);
        if initial.is_empty() {
            return Vec::new();
        }
        let mut found = SortedSet::new();
        let mut maps = self.shown_initial_records();
        maps.push(Path::default());
        while let Some(map) = maps.pop() {
            let mut keys = self.state.keys_below(&map);
            keys.dedup_by(|a, b| a.name == b.name);
            for key in keys.iter().filter_map(|key| key.name.as_str()) {
                let list = map.child(Key::new(key, ContainerType::List));
                if !initial.authors(&map, key).is_empty() || !initial.placers(&list).is_empty() {
                    found.insert((map.clone(), key.to_owned()));
                    maps.push(map.child(Key::new(key, ContainerType::Map)));
                }
            }
        }
        for text in self.state.marked_texts().filter(|text| !initial.block_authors(text).is_empty()) {
            if let Some((map, Key { name: Name::Str(key), .. })) = text.parent() {
                found.insert((map.into(), key.to_string()));
            }
        }
        found.iter().filter_map(|(map, key)| self.initial_conflict(&initial, map, key)).collect()
    }

    fn shown_initial_records(&self) -> Vec<Path> {
        let nodes = self.state.nodes();
        let records = nodes.records().into_iter().filter(|record| nodes.is_initial_record(*record));
        records.map(|record| nodes.path(record)).filter(|home| self.state.shows(home)).collect()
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
        let nodes = self.state.nodes();
        let has_derived = new.iter_ranges().any(|span| is_derived_id(span.replica));
        let mut keys = SortedSet::new();
        for node in recorder.changed() {
            let path = &nodes.path(node);
            let authors = match path.parent().map(|(_, key)| key.ty) {
                Some(ContainerType::Text) => initial.block_authors(path),
                Some(ContainerType::List) => initial.placers(path),
                _ => &[],
            };
            if let Some((map, Key { name: Name::Str(key), .. })) = path.parent()
                && !authors.is_empty()
                && (has_derived || initial.has_unaware(new, authors))
            {
                keys.insert((map.into(), key.clone()));
            }
            // An edit of a record that has given way may concern any list around it.
            if self.is_in_hidden_record(node) {
                return self.initial_conflicts();
            }
            // The first two keys of a path in an initial record lead to its home.
            let is_in_record = nodes.upwards(node).any(|(above, _)| nodes.is_initial_record(above));
            let start = if is_in_record { 2 } else { 0 };
            // Initial content is under the first key that is no map, or in an enum above it.
            for (depth, key) in path.keys().iter().enumerate().skip(start) {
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
                    is_first(&span) && initial.is_unaware(Dot::new(span.replica, span.after + 1), authors)
                };
                let has_rival = || {
                    key.ty != ContainerType::Map
                        && container == *path
                        && initial.has_unaware(new, authors)
                        && new.iter_ranges().any(may_supersede)
                };
                let entry = (map, name.clone());
                if !keys.contains(&entry) && (has_derived || element.is_some_and(is_in_hidden) || has_rival())
                {
                    keys.insert(entry);
                }
            }
        }
        keys.iter().filter_map(|(map, key)| self.initial_conflict(&initial, map, key)).collect()
    }

    fn is_in_hidden_record(&self, node: NodeIdx) -> bool {
        let nodes = self.state.nodes();
        nodes.shown_upwards(node).any(|above| nodes.is_initial_record(above) && !nodes.is_away(above))
    }

    fn initial_conflict(&self, initial: &InitialContent<'_>, map: &Path, key: &str) -> Option<Conflict> {
        let mut withdrawals = initial.withdrawals(map, key);
        withdrawals.extend(initial.block_withdrawals(&map.child(Key::new(key, ContainerType::Text))));
        let Some(shown) = withdrawals.first() else { return self.other_initial_conflict(initial, map, key) };
        let path = self.state.shown_path(map, &Name::from(key))?;
        let value = as_scalar(self.state.entry_value(map, key)?);
        let author = self.last_event(&path).unwrap_or(shown.event).replica;
        Some(Conflict {
            path: self.state.pointer(&path)?,
            mark: None,
            item: None,
            trashed: None,
            rule: Rule::InitialContent,
            winner: Candidate { value, author, stamp: None },
            losers: vec![Candidate { value: Scalar::Null, author: shown.event.replica, stamp: None }],
        })
    }

    fn other_initial_conflict(
        &self,
        initial: &InitialContent<'_>,
        map: &Path,
        key: &str,
    ) -> Option<Conflict> {
        let path = self.state.shown_path(map, &Name::from(key)).filter(|_| self.state.is_declared())?;
        let (author, displaced) = initial.displaced(map, key, &path)?;
        let value = as_scalar(self.state.entry_value(map, key)?);
        let register = self.state.shown_register(&path.beside(ContainerType::Register));
        let earlier = |author| {
            let written =
                register.and_then(|all| all.candidates().find(|(event, ..)| event.replica == author));
            let value = written.map_or(Scalar::Null, |(.., value)| value.clone());
            Candidate { value, author, stamp: None }
        };
        let losers = displaced.into_iter().map(earlier).collect();
        let winner = Candidate { value, author, stamp: None };
        Some(Conflict::new(self.state.pointer(&path)?, Rule::OtherInitialContent, winner, losers))
    }
}
