//! Finds the texts and lists that several replicas have started concurrently with the same content.
//!
//! The document does not record where a first write ends, and users go on editing their copies. So this compares what
//! each replica still shows, and deleting a copy settles the conflict.

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId};

use super::{ConflictFinder, as_scalar};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::graph::derived::is_derived_id;
use crate::state::path::{Name, Path};
use crate::text::Text;
use crate::value::Value;

/// Texts that agree up to one of these characters have the same heading.
const HEADING_ENDS: [char; 2] = [':', '\n'];

impl ConflictFinder<'_> {
    pub(super) fn start_conflicts(&self) -> Vec<Conflict> {
        if !self.state.is_declared() {
            return Vec::new();
        }
        self.state.texts().iter().filter_map(|(path, text)| self.start_conflict(&path, text)).collect()
    }

    /// `text` is the text at the path, or the order of the list there.
    pub(super) fn start_conflict(&self, path: &Path, text: &Text) -> Option<Conflict> {
        // Two replicas never create the same list element.
        path.parent()?.1.name.as_str()?;
        let starters = self.starters(text);
        if starters.len() < 2 || !self.state.shows(path) {
            return None;
        }
        let content =
            |author| if path.is_list() { self.elements_by(path, author) } else { typed_by(text, author) };
        let copies: Vec<(ReplicaId, Value)> =
            starters.into_iter().map(|author| (author, content(author))).collect();
        let mut doubled = Vec::new();
        for (author, copy) in &copies {
            if copies.iter().any(|(other, value)| other != author && start_alike(copy, value)) {
                doubled.push(Candidate { value: as_scalar(copy.clone()), author: *author, stamp: None });
            }
        }
        let (winner, losers) = doubled.split_first()?;
        Some(Conflict::new(self.state.pointer(path)?, Rule::StartedTwice, winner.clone(), losers.to_vec()))
    }

    /// The users whose first visible character or element was written without seeing that of anybody else.
    fn starters(&self, text: &Text) -> Vec<ReplicaId> {
        let mut firsts = SortedMap::<ReplicaId, Dot>::new();
        for dot in text.dots() {
            let first = firsts.entry(dot.replica).or_insert(dot);
            *first = dot.min(*first);
        }
        let graph = self.state.graph();
        // A text may have many writers and few starts, so each is compared only with the starts found so far.
        let mut starts: Vec<Dot> = Vec::new();
        for first in firsts.into_values() {
            if !starts.iter().any(|start| graph.saw(first, *start)) {
                starts.retain(|start| !graph.saw(*start, first));
                starts.push(first);
            }
        }
        starts.into_iter().map(|start| start.replica).filter(|author| !is_derived_id(*author)).collect()
    }

    /// The elements that a replica has inserted, oldest first. Those with ids conflict as [`Rule::SameId`].
    fn elements_by(&self, list: &Path, author: ReplicaId) -> Value {
        let has_id = |element: Dot| {
            let record = self.state.shown_path(list, &Name::Item(element));
            record.is_some_and(|record| self.id_of(&record).is_some())
        };
        let mut elements = self.state.elements(list);
        elements.retain(|element| element.replica == author && !has_id(*element));
        elements.lean_sort_unstable();
        Value::List(elements.into_iter().map(|element| self.state.element_value(list, element)).collect())
    }
}

fn typed_by(text: &Text, author: ReplicaId) -> Value {
    let own = text.dots().zip(text.chars()).filter(|(dot, _)| dot.replica == author);
    Value::from(own.map(|(_, character)| character).collect::<String>())
}

/// Whether two texts or lists were probably equal before their authors went on editing them.
fn start_alike(a: &Value, b: &Value) -> bool {
    if let Some((a, b)) = a.as_str().zip(b.as_str()) {
        let mut shared = a.chars().zip(b.chars()).take_while(|(a, b)| a == b);
        return a.starts_with(b) || b.starts_with(a) || shared.any(|(end, _)| HEADING_ENDS.contains(&end));
    }
    let (a, b) = (a.as_list().unwrap_or_default(), b.as_list().unwrap_or_default());
    a.iter().zip(b).any(|(a, b)| a == b || have_same_labels(a, b))
}

/// Whether two maps agree in the strings that both have filled in, and there is one.
fn have_same_labels(a: &Value, b: &Value) -> bool {
    let Some((a, b)) = a.as_map().zip(b.as_map()) else { return false };
    let strings = a.iter().filter_map(|(key, value)| value.as_str().zip(b.get(key)?.as_str()));
    let mut labels = strings.filter(|(a, b)| !a.is_empty() && !b.is_empty()).peekable();
    labels.peek().is_some() && labels.all(|(a, b)| a == b)
}
