//! Copies the edits of an initial record to its twin, which another version of the app has written.
//!
//! Each edited field is copied by [derived events](crate::graph::derived) that depend only on that field. They merge with the
//! twin's field as concurrent edits do, and count once however many replicas make them. If the field is edited
//! further, its new copy supersedes the earlier ones.

use crdt_core::{Delta, Dot, Hlc, ReplicaId, VersionVector};

use crate::api::doc::derived::derive;
use crate::api::edit::MapMut;
use crate::graph::derived::{Family, Purpose};
use crate::reconcile::part::Part;
use crate::reconcile::plan::Pair;
use crate::reconcile::writer::map::write_entry;
use crate::state::State;
use crate::state::container::Container;
use crate::state::initial::{Edit, InitialContent, Withdrawal};
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Key, Name, Path};

/// The copies that the list under a key lacks, and the withdrawals of what they supersede.
pub(super) fn copies(
    state: &State,
    known: &InitialContent<'_>,
    map: &Path,
    key: &str,
) -> (Vec<Delta>, Vec<Withdrawal>) {
    let record_twins = &known.record_twins(map, key);
    let mut copier = Copier { state, known, record_twins, copies: Vec::new(), superseded: Vec::new() };
    let list = map.child(Key::new(key, ContainerType::List));
    let record = |element| list.child(Key::item(element, ContainerType::Map));
    for twins in known.twins(map, key) {
        copier.move_records(&record(twins.yielding), &record(twins.staying), twins.yielding);
        copier.copy_map(&record(twins.yielding), &record(twins.staying));
    }
    for (record, twin) in record_twins {
        let home = state.nodes().path(*record);
        let Some(element) = twin.items().last() else { continue };
        copier.move_records(&home, twin, element);
        copier.copy_map(&home, twin);
    }
    (copier.copies, copier.superseded)
}

struct Copier<'a> {
    state: &'a State,
    known: &'a InitialContent<'a>,
    record_twins: &'a [(NodeIdx, Path)],
    copies: Vec<Delta>,
    superseded: Vec<Withdrawal>,
}

impl Copier<'_> {
    /// In a document with moves, the records of users move to the twin, so that they stay the same records.
    fn move_records(&mut self, parent: &Path, twin: &Path, event: Dot) {
        let keys = if parent.is_list() {
            let elements = self.state.elements(parent).into_iter();
            elements.filter_map(|element| self.state.shown(parent, &Name::Item(element))).collect()
        } else {
            self.state.keys_below(parent)
        };
        for key in keys {
            let path = parent.child(key.clone());
            if self.is_moved(parent, &key.name) {
                if let Some(route) = self.state.route(twin).filter(|_| !self.gives_way(parent, key)) {
                    self.superseded.push(Withdrawal {
                        path,
                        edit: Edit::MoveToTwin(route.into_owned()),
                        event,
                    });
                }
            } else if !parent.is_list() && matches!(key.ty, ContainerType::Map | ContainerType::List) {
                self.move_records(&path, &twin.child(key), event);
            }
        }
    }

    /// Whether a child is an initial record that has a twin of its own, or that nobody has edited.
    fn gives_way(&self, parent: &Path, key: Key) -> bool {
        let Some(record) = self.state.initial_record_at(&self.state.stored_path(parent, key)) else {
            return false;
        };
        self.record_twins.iter().any(|(yielding, _)| *yielding == record)
            || !self.known.has_edit(record, &|_| true)
    }

    fn is_moved(&self, parent: &Path, name: &Name) -> bool {
        let is_record_of_user =
            |element: &Dot| is_user(element.replica) && self.state.container_kind(parent, *element).is_some();
        self.state.has_guest(parent, name)
            || self.state.nodes().has_moves()
                && matches!(name, Name::Item(element) if is_record_of_user(element))
    }

    fn copy_map(&mut self, from: &Path, to: &Path) {
        for child in self.state.keys_below(from) {
            let Some(key) = child.name.as_str() else { continue };
            if self.is_moved(from, &self.state.current_name(from, key)) {
                continue;
            }
            if child.ty == ContainerType::Map {
                self.copy_map(&from.child(child.clone()), &to.child(child.clone()));
            } else {
                self.copy_container(from, to, key, &child);
            }
        }
    }

    fn copy_container(&mut self, from: &Path, to: &Path, key: &str, child: &Key) {
        let source = from.child(child.clone());
        let target = to.child(child.clone());
        let mut parents = VersionVector::new();
        self.state.for_each_event(&source, &mut |event| _ = parents.advance(event.replica, event.seq));
        let is_edited = parents.iter().any(|(author, _)| is_user(author));
        if !is_edited {
            return;
        }
        for element in to.items() {
            parents.advance(element.replica, element.seq);
        }
        // A deleted key has only its generation to copy.
        let generation = self.state.current_name(from, key).generation();
        let content = match child.ty {
            ContainerType::Generation => None,
            _ if self.state.view_at(from).first_visible(&child.name).as_ref() != Some(child) => return,
            _ => self.edited_part(from, key, &source, &target),
        };
        let stamp = self.state.shown_register(&source).and_then(|register| register.stamp());
        let family = Family::new(Purpose::Conversion, &[source.to_bytes(), target.to_bytes()].concat());
        let copy = derive(family, &parents, &|tx| {
            let map = tx.resumed(to, key, generation, stamp.unwrap_or(Hlc::ZERO));
            if let Some(content) = &content {
                write_entry(&mut MapMut(map), key, Pair::Known(None, content));
            }
        });
        let Some(author) = copy.spans.first().map(|span| span.replica) else { return };
        let is_new = !copy.is_known_to(self.state.version());
        if is_new || self.state.any_event_under(to, &child.name, &|event| event.replica == author) {
            self.known.supersede(&target, family, author, &mut self.superseded);
        }
        if is_new {
            self.copies.push(copy);
        }
    }

    /// Whether a counter holds the number that it has started from. A plain number in its place does not count.
    fn has_start(&self, counter: &Path) -> bool {
        let conversions = Family::new(Purpose::Conversion, &counter.to_bytes());
        let mut found = false;
        self.state.for_each_event(counter, &mut |event| {
            found |= Purpose::of(event.replica) == Some(Purpose::Initial);
            found |= Family::of(event.replica, Purpose::Conversion) == Some(conversions);
        });
        found
    }

    /// The content of a container, without the initial content that would add up with that of the twin.
    fn edited_part(&self, map: &Path, key: &str, source: &Path, target: &Path) -> Option<Part> {
        if let Some(Container::Counter(counter)) = self.state.container(source.keys()) {
            let is_whole = !self.has_start(target);
            let added = counter.by_replica().filter(|(id, _)| is_whole || is_user(*id));
            let sum = added.fold(0_i64, |sum, (_, n)| sum.saturating_add(n));
            return Some(Part::Leaf(ContainerType::Counter, sum.into()));
        }
        let mut part = Part::named(self.state, map, &Name::from(key))?;
        if let Part::List(elements) = &mut part {
            let is_edit = |event: Dot| is_user(event.replica);
            elements.retain(|(id, _)| !self.is_moved(source, &Name::Item(*id)));
            elements.retain(|(id, _)| self.state.any_event_under(source, &Name::Item(*id), &is_edit));
        }
        Some(part)
    }
}

/// Whether an id writes for a user. The source of a copy is itself copied to the record that stays.
fn is_user(author: ReplicaId) -> bool {
    !matches!(Purpose::of(author), Some(Purpose::Initial | Purpose::Conversion))
}
