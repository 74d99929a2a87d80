//! Finds the edits that a concurrent change of a record's [variant](crate::state::variants) hides.

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{ConflictFinder, as_scalar};
use crate::changes::change::{Conflict, Rule};
use crate::changes::recorder::Recorder;
use crate::state::path::{ContainerType, Key, Path};
use crate::state::variants::Variant;
use crate::value::Scalar;

impl ConflictFinder<'_> {
    /// Adds the conflicts of this kind that a merge created.
    pub(super) fn add_new_variant_conflicts(&self, recorder: &Recorder, found: &mut Vec<Conflict>) {
        let nodes = self.state.nodes();
        let notes = Variant::key();
        let mut records = SortedSet::new();
        for node in recorder.changed().flat_map(|changed| nodes.shown_upwards(changed)) {
            if nodes.key(node).ty == ContainerType::Map && nodes.get(node).contains(&notes) {
                records.insert(nodes.path(node));
            }
        }
        for (conflict, events) in records.iter().flat_map(|record| self.variant_conflicts(record)) {
            if events.iter().any(|event| recorder.new_events().contains(*event)) {
                found.push(conflict);
            }
        }
    }

    /// The conflicts of the hidden fields of a record, each with the events involved.
    pub(super) fn variant_conflicts(&self, record: &Path) -> Vec<(Conflict, Vec<Dot>)> {
        let variants = self.state.variants(record);
        // A record in the trash has a conflict of its own, with all that its deletion had not seen.
        let Some(first) = variants.first().filter(|_| self.state.is_declared() && self.state.shows(record))
        else {
            return Vec::new();
        };
        let tag = self.state.child_path(record, Key::new(first.tag.as_str(), ContainerType::Register));
        let Some(tag) = self.state.shown_register(&tag) else { return Vec::new() };
        let Some((change, _, name)) = tag.latest() else { return Vec::new() };

        let mut keys = self.state.keys_below(record);
        keys.dedup_by(|a, b| a.name == b.name);
        let mut found = Vec::new();
        for key in keys {
            let Some(field) = key.name.as_str().filter(|field| hides(&variants, name, field)) else {
                continue;
            };
            let Some(place) = self.state.shown_path(record, &key.name) else { continue };
            let mut lost = self.written_beside(&place, change);
            // A change that has lost may have seen an edit, and hidden it on purpose.
            for (other, ..) in tag.candidates().filter(|(.., name)| hides(&variants, name, field)) {
                lost.retain(|(event, _)| !self.state.graph().saw(other, *event));
            }
            let Some((mut conflict, events)) = self.loss(&place, None, change, lost) else { continue };
            conflict.rule = Rule::OtherVariant;
            conflict.winner.value = name.clone();
            found.push((conflict, events));
        }
        found
    }

    /// What the replicas that have edited a container concurrently with an event have left in it.
    fn written_beside(&self, place: &Path, change: Dot) -> Vec<(Dot, Scalar)> {
        let (nodes, graph) = (self.state.nodes(), self.state.graph());
        let mut unseen = Vec::new();
        self.state.for_each_event(place, &mut |event| unseen.push((event, ())));
        if graph.retain_unseen(change, &mut unseen).is_none() {
            return Vec::new();
        }
        // Typing that goes on after the change has arrived must not settle the conflict, so the first event decides.
        let mut firsts = SortedMap::new();
        for (event, ()) in unseen {
            let first = firsts.entry(event.replica).or_insert(event);
            *first = event.min(*first);
        }
        firsts.retain(|_, first| !graph.saw(*first, change));
        let is_concurrent = |event: &Dot| firsts.get(&event.replica).is_some_and(|first| first <= event);

        let mut lost = if firsts.is_empty() { Vec::new() } else { self.left_at(place) };
        // The empty string is the placeholder of a text.
        lost.retain(|(event, value)| is_concurrent(event) && *value != Scalar::from(""));
        let guests = nodes.number_at(place).map(|number| nodes.records_below(number).guests);
        for guest in guests.unwrap_or_default() {
            let arrival = nodes.entry_of(guest).and_then(|(placements, _)| placements.latest());
            match arrival.filter(|(event, ..)| is_concurrent(event)).zip(nodes.view(guest).value()) {
                Some(((event, ..), value)) => lost.push((event, as_scalar(value))),
                None => lost.append(&mut self.written_beside(&nodes.path(guest), change)),
            }
        }
        lost
    }
}

/// Whether the variant with a name is known to lack a field that another one has.
fn hides(variants: &[Variant], name: &Scalar, field: &str) -> bool {
    let (own, others): (Vec<_>, Vec<_>) = variants.iter().partition(|variant| variant.name == *name);
    let has_field = |variant: &&Variant| variant.fields.iter().any(|other| other == field);
    let Some(first) = own.first().filter(|_| !own.iter().any(has_field)) else { return false };
    // A key that no note names may be an optional field of a variant whose note is incomplete.
    others.iter().any(|other| has_field(other) || first.is_complete && !other.is_complete)
}
