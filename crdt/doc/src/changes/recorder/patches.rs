//! Turns the records of a change into patches.

use std::collections::BTreeMap;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::log::Log;
use crdt_core::{Dot, Span};

use super::list_diff::{Splice, common};
use super::set_values::SetValues;
use super::visibility::Visibility;
use super::{Diff, Record, Recorder, marks_diff};
use crate::changes::change::Patch;
use crate::state::State;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::state::marks::{Index, MarkChanges};
use crate::state::nodes::{NodeIdx, View};
use crate::state::path::{ContainerType, Key};
use crate::state::tree::TreeState;
use crate::value::Value;

impl Recorder {
    /// Adds the patches to an empty list, in this order: lists, logs and trees from the outside in, texts, their attributes,
    /// and other values. Paths refer to the current document. The patch that inserts a list element includes
    /// all of its content.
    pub(crate) fn add_patches(
        &self,
        state: &State,
        visibility: Option<&Visibility>,
        sets: &mut SetValues,
        patches: &mut Vec<Patch>,
    ) {
        let mut builder = Builder { recorder: self, state, visibility, came: SortedSet::new(), patches };
        // A path sorts before those below it, so each pointer is valid by the time its patch is applied.
        let (only, sorted);
        let order: &[(NodeIdx, &Record)] = match self.records.last_key_value() {
            Some((node, record)) if self.records.len() == 1 && visibility.is_none() => {
                only = [(*node, record)];
                &only
            }
            _ => {
                sorted = builder.records_by_path();
                &sorted
            }
        };
        for (node, record) in order {
            if matches!(record.diff, Diff::List(_) | Diff::Log(_) | Diff::Tree(_)) || builder.is_reset(*node)
            {
                builder.add_structure(*node, &record.diff);
            }
        }
        builder.add_texts();
        if !self.inserted.is_empty() || !self.marks.is_empty() {
            builder.add_marks();
        }
        for (node, record) in order {
            if record.is_touched && !state.nodes().key(*node).ty.is_hidden() {
                builder.add_value(*node, record, sets);
            }
        }
        if let Some(visibility) = visibility {
            builder.add_whole_values(visibility);
        }
        if !self.generations.is_empty() || state.nodes().has_moves() {
            self.report_deleted_keys(state, patches, sets);
        }
    }
}

struct Builder<'a> {
    recorder: &'a Recorder,
    state: &'a State,
    visibility: Option<&'a Visibility>,
    /// The new list elements and tree nodes. Their content is part of the patch that creates them.
    came: SortedSet<Dot>,
    patches: &'a mut Vec<Patch>,
}

impl<'a> Builder<'a> {
    /// All records, and an empty one for each container that is reset and has none.
    fn records_by_path(&self) -> Vec<(NodeIdx, &'a Record)> {
        static UNCHANGED: Record = Record { is_touched: false, old_value: None, diff: Diff::None };
        let records = &self.recorder.records;
        let mut nodes: Vec<NodeIdx> = records.keys().copied().collect();
        if let Some(visibility) = self.visibility {
            nodes.extend(visibility.reset.iter().filter(|node| !records.contains_key(node)));
        }
        self.state.nodes().sort_by_path(&mut nodes);
        if self.state.nodes().has_moves() {
            // The path of a moved record says nothing about the containers that show it.
            nodes.lean_sort_by_key(|node| self.state.nodes().shown_depth(*node));
        }
        nodes.into_iter().map(|node| (node, records.get(&node).unwrap_or(&UNCHANGED))).collect()
    }

    #[inline]
    fn is_reset(&self, node: NodeIdx) -> bool {
        self.visibility.is_some_and(|visibility| visibility.reset.contains(&node))
    }

    /// The JSON pointer of a node, if its own patches are to be reported.
    #[inline]
    fn pointer(&self, node: NodeIdx) -> Option<String> {
        let is_muted =
            self.visibility.is_some_and(|visibility| visibility.is_muted(self.state.nodes(), node));
        if is_muted || !self.came.is_empty() && self.is_in_new_item(node) {
            return None;
        }
        self.state.shown_pointer(node)
    }

    fn is_in_new_item(&self, node: NodeIdx) -> bool {
        let nodes = self.state.nodes();
        let mut items = nodes.shown_upwards(node).filter_map(|above| nodes.shown_item(above));
        items.any(|item| self.came.contains(&item))
    }

    #[inline]
    fn add_structure(&mut self, node: NodeIdx, diff: &Diff) {
        let Some(pointer) = self.pointer(node) else { return };
        let now = self.state.nodes().view(node);
        if self.is_reset(node) {
            self.patches.push(Patch::Value { path: pointer.clone(), value: Some(empty_value(now.ty())) });
        }
        if let Diff::List(list) = diff
            && let Some((index, elements)) = list.only_insertion(&now)
        {
            return self.add_insertion(&now, pointer, index, elements);
        }
        self.add_differences(diff, &now, pointer);
    }

    #[inline]
    fn add_insertion(&mut self, list: &View<'_>, pointer: String, index: usize, elements: Span) {
        let mut inserted = Vec::with_capacity(elements.len() as usize);
        for element in elements.dots() {
            inserted.push(list.element_value(element));
        }
        self.patches.push(Patch::List { path: pointer, index, removed: 0, inserted });
        // If nothing else has changed, no other patch can be inside these elements.
        if self.recorder.records.len() > 1 {
            self.came.extend(elements.dots());
        }
    }

    #[inline(never)]
    fn add_differences(&mut self, diff: &Diff, now: &View<'_>, pointer: String) {
        match diff {
            Diff::List(before) => {
                self.add_splices(before.splices(now), pointer, &|item| now.element_value(item))
            }
            Diff::Log(before) => {
                let nothing = Log::default();
                let log = now.container().and_then(Container::log).unwrap_or(&nothing);
                let value = |entry| log.get(entry).cloned().unwrap_or_default().into();
                self.add_splices(before.splices(log), pointer, &value);
            }
            Diff::Tree(before) => {
                let nothing = TreeState::default();
                let tree = now.container().and_then(Container::tree).unwrap_or(&nothing);
                for patch in before.patches(tree.nodes(), &mut self.came, |node| now.node_data(node)) {
                    self.patches.push(Patch::Tree { path: pointer.clone(), patch });
                }
            }
            Diff::None | Diff::Text(_) | Diff::Set(_) => {}
        }
    }

    /// Adds the smallest removals and insertions that have the effect of some splices.
    fn add_splices(&mut self, splices: Vec<Splice>, pointer: String, value: &dyn Fn(Dot) -> Value) {
        for Splice { mut index, gone, come } in splices {
            let stays = common(&gone, &come);
            let (mut old, mut new) = (gone.as_slice(), come.as_slice());
            for kept in stays.into_iter().map(Some).chain([None]) {
                let until_kept = |all: &[Dot]| all.iter().take_while(|item| Some(**item) != kept).count();
                let removed = until_kept(old);
                let inserted = &new[..until_kept(new)];
                if removed > 0 || !inserted.is_empty() {
                    self.came.extend(inserted);
                    let values = inserted.iter().copied().map(value).collect();
                    self.patches.push(Patch::List {
                        path: pointer.clone(),
                        index,
                        removed,
                        inserted: values,
                    });
                }
                index += inserted.len() + 1;
                old = old.get(removed + 1..).unwrap_or_default();
                new = new.get(inserted.len() + 1..).unwrap_or_default();
            }
        }
    }

    fn add_texts(&mut self) {
        for (text, patch) in &self.recorder.texts {
            if let Some(path) = self.pointer(*text) {
                self.patches.push(Patch::Text { path, patch: patch.clone() });
            }
        }
    }

    /// Adds the patches of the attributes of texts.
    #[inline(never)]
    fn add_marks(&mut self) {
        let Recorder { inserted, marks, .. } = self.recorder;
        let still_marked = inserted.keys().filter(|text| self.state.has_marks_at(**text));
        let mut texts: Vec<NodeIdx> = still_marked.chain(marks.keys()).copied().collect();
        self.state.nodes().sort_by_path(&mut texts);
        texts.dedup();
        let (no_changes, no_marks) = (MarkChanges::default(), Index::default());
        for node in texts {
            let Some(pointer) = self.pointer(node) else { continue };
            let text = self.state.nodes().text(node);
            let index = self.state.mark_index(node).unwrap_or(&no_marks);
            let changes = marks.get(&node).unwrap_or(&no_changes);
            let inserted = inserted.get(&node).map_or(&[][..], Vec::as_slice);
            self.patches.extend(marks_diff::patches(&pointer, text, index, changes, inserted));
        }
    }

    fn add_value(&mut self, node: NodeIdx, record: &Record, sets: &mut SetValues) {
        let Some(pointer) = self.pointer(node) else { return };
        let now = self.state.nodes().view(node);
        // A large set is reported by its splices, unless they are as long as its whole value.
        if let Diff::Set(before) = &record.diff
            && before.was_large()
            && let Some(set) = now.container().and_then(Set::of)
            && let Some(splices) = before.patches(set, &pointer)
        {
            return sets.report(self.state, &self.state.nodes().path(node), splices, self.patches);
        }
        let value = now.value();
        // A write that lost, or that repeats the current value, changes nothing visible.
        if value != record.old_value {
            self.patches.push(Patch::Value { path: pointer, value });
        }
    }

    /// Adds the whole value of each name that shows a container of another type now.
    fn add_whole_values(&mut self, visibility: &Visibility) {
        let nodes = self.state.nodes();
        let mut whole = Vec::new();
        for (parent, key) in &visibility.whole {
            whole.push((nodes.path(*parent).child(key.clone()), *parent, key));
        }
        whole.lean_sort_by(|a, b| a.0.cmp(&b.0));
        for (path, parent, key) in whole {
            let is_new = key.item_name().is_some_and(|item| self.came.contains(&item));
            if !is_new
                && self.pointer(parent).is_some()
                && let Some(pointer) = self.state.pointer(&path)
            {
                self.patches.push(Patch::Value { path: pointer, value: value_at(&nodes.view(parent), key) });
            }
        }
    }
}

fn value_at(parent: &View<'_>, key: &Key) -> Option<Value> {
    match key.item_name() {
        Some(node) if parent.ty() == ContainerType::Tree => Some(parent.node_data(node)),
        Some(element) => Some(parent.element_value(element)),
        None => parent.child(key).value(),
    }
}

/// The value of a text, map, list or tree while it is empty.
pub(super) fn empty_value(ty: ContainerType) -> Value {
    match ty {
        ContainerType::Text => "".into(),
        ContainerType::Map => Value::Map(BTreeMap::new()),
        _ => Value::List(Vec::new()),
    }
}
