//! [`Recorder`]: records what one transaction or merge changes, for patches, conflict reports and undo.
//!
//! Before a container first changes, the recorder saves the old state of the affected part. Afterwards,
//! [`Recorder::patches`] compares that with the document, so the cost depends only on the size of the change.
//!
//! | file | purpose |
//! |---|---|
//! | `list_diff.rs`, `set_diff.rs`, `tree_diff.rs`, `marks_diff.rs` | compute the patches of lists and logs, sets, trees, and marks |
//! | `set_values.rs` | turns the splices of a set into its whole value |
//! | `visibility.rs` | adjusts the patches where a name now shows a container of another type |
//! | `deleted_keys.rs` | reports a deleted or replaced key by its whole new value |
//! | `replacement.rs` | records what a snapshot changes |

mod deleted_keys;
mod list_diff;
mod marks_diff;
mod replacement;
mod set_diff;
pub(crate) mod set_values;
mod tree_diff;
mod visibility;

use std::collections::BTreeMap;

use crdt_core::context::DotRanges;
use crdt_core::log::Log;
use crdt_core::util::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Span};

use crate::change::Patch;
use crate::state::State;
use crate::state::container::{Children, Container};
use crate::state::generation::Generation;
use crate::state::list::List;
use crate::state::marks::{Index, MarkChanges};
use crate::state::path::{ContainerType, Key, Path};
use crate::state::tree::TreeState;
use crate::text::{Text, TextPatch};
use crate::undo::inverse::{Inverse, Inverses};
use crate::value::{Scalar, Value};
use list_diff::{ListDiff, LogDiff, Splice};
use set_diff::{Set, SetDiff};
use set_values::SetValues;
use tree_diff::TreeDiff;
use visibility::Visibility;

/// The changes made so far by the running transaction or merge.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorder {
    /// Whether there is a listener, so that patches are needed.
    watched: bool,
    /// The containers that changed, with their old values.
    touched: SortedMap<Path, Option<Value>>,
    /// The lists that changed, with the elements they had.
    lists: SortedMap<Path, ListDiff>,
    /// The logs that changed, with the entries they had.
    logs: SortedMap<Path, LogDiff>,
    /// The sets that changed, with the members they had.
    sets: SortedMap<Path, SetDiff>,
    /// The trees that changed, with where their nodes were.
    trees: SortedMap<Path, TreeDiff>,
    /// The keys whose current generation may have changed, by the paths of their registers, with the old one.
    generations: SortedMap<Path, Generation>,
    texts: Vec<(Path, TextPatch)>,
    /// For texts that had marks before: the spans that were inserted, each in one place.
    inserted: SortedMap<Path, Vec<Span>>,
    /// The marks that were added and removed, by the paths of their texts.
    marks: SortedMap<Path, MarkChanges>,
    /// How to undo it, if that is wanted.
    inverses: Option<Inverses>,
    /// What a merge moved, at each list and tree.
    moved: SortedMap<Path, Moved>,
    /// The dots that a merge removed and that another event had removed too.
    contested: DotRanges,
    /// The events that a merge added.
    new_events: DotRanges,
}

/// The elements or nodes that a merge moved in one list or tree, and the nodes whose moves were ignored
/// before it because they formed a cycle.
#[derive(Clone, Default, Debug)]
pub(crate) struct Moved {
    pub(crate) placed: SortedSet<Dot>,
    pub(crate) gave_way: SortedSet<Dot>,
}

impl Recorder {
    pub(crate) fn new(watched: bool, inverses: Option<Inverses>) -> Self {
        Recorder { watched, inverses, ..Recorder::default() }
    }

    pub(crate) fn wants_patches(&self) -> bool {
        self.watched
    }

    pub(crate) fn wants_inverses(&self) -> bool {
        self.inverses.is_some()
    }

    /// Records that a container changed. `before` is its old value, from [`before`](Self::before).
    pub(crate) fn touch(&mut self, path: &Path, before: Option<Value>) {
        if !self.touched.contains_key(path) {
            self.touched.insert(path.clone(), before);
        }
    }

    pub(crate) fn has_touched(&self, path: &Path) -> bool {
        self.touched.contains_key(path)
    }

    /// Reads the old value of a container that is about to change, unless patches are not needed or it has
    /// changed already. A map or a large set is returned empty, because its entries are recorded separately.
    pub(crate) fn before(&self, path: &Path, root: &Children) -> Option<Value> {
        let wanted = self.watched && !self.touched.contains_key(path);
        match root.container_at(path.keys()).filter(|_| wanted)? {
            container @ Container::Map(_) => {
                self.was_shown(path, container).then(|| Value::Map(BTreeMap::new()))
            }
            Container::Log(_) => None, // recorded by its entries
            _ if self.sets.get(path).is_some_and(SetDiff::was_large) => Some(Value::List(Vec::new())),
            container => container.leaf(),
        }
    }

    /// Records what is at placeholders of a list before they change.
    pub(crate) fn list(&mut self, path: &Path, state: &State, placeholders: impl Iterator<Item = Dot>) {
        if self.watched {
            let list = state.list(path);
            let order = state.texts().get(path);
            let before = match self.lists.get_mut(path) {
                Some(before) => before,
                None => self.lists.entry(path.clone()).or_insert_with(|| ListDiff::new(list, order)),
            };
            before.note(list, order, placeholders);
        }
    }

    /// Records what is at all placeholders of a list.
    pub(crate) fn whole_list(&mut self, path: &Path, state: &State) {
        let order = state.texts().get(path).into_iter();
        self.list(path, state, order.flat_map(Text::dots));
    }

    /// Records entries of a log before they are added or removed.
    pub(crate) fn log(&mut self, path: &Path, root: &Children, entries: impl Iterator<Item = Dot>) {
        if self.watched {
            let log = root.container_at(path.keys()).and_then(Container::log);
            let logged = match self.logs.get_mut(path) {
                Some(logged) => logged,
                None => self.logs.entry(path.clone()).or_insert_with(|| LogDiff::new(log)),
            };
            logged.note(log, entries);
        }
    }

    /// Records members of a set before they are added or removed.
    pub(crate) fn set(&mut self, path: &Path, root: &Children, members: &[&Scalar]) {
        if self.watched {
            let set = root.container_at(path.keys()).and_then(Set::of);
            self.sets.entry(path.clone()).or_insert_with(|| SetDiff::new(set)).note(set, members);
        }
    }

    /// The members of the set at a path that may have changed.
    pub(crate) fn members(&self, path: &Path) -> impl Iterator<Item = &Scalar> {
        self.sets.get(path).into_iter().flat_map(SetDiff::members)
    }

    /// The splices of a large set; `None` if the container at the path is reported by its whole value.
    fn set_patches(
        &self,
        state: &State,
        path: &Path,
        pointer: impl FnOnce() -> Option<String>,
    ) -> Option<Vec<Patch>> {
        let before = self.sets.get(path).filter(|before| before.was_large())?;
        let set = state.container(path.keys()).and_then(Set::of)?;
        pointer().map_or(Some(Vec::new()), |pointer| before.patches(set, &pointer))
    }

    /// Records where nodes of a tree are before they are created, moved or removed.
    pub(crate) fn tree(&mut self, path: &Path, root: &Children, nodes: impl Iterator<Item = Dot>) {
        if self.watched {
            let tree = root.container_at(path.keys()).and_then(Container::tree).map(TreeState::nodes);
            let before = match self.trees.get_mut(path) {
                Some(before) => before,
                None => self.trees.entry(path.clone()).or_insert_with(|| TreeDiff::new(tree)),
            };
            before.note(tree, nodes);
        }
    }

    /// Records a change of a text; one that continues the last change is merged with it.
    pub(crate) fn text(&mut self, path: &Path, patch: TextPatch) {
        match self.texts.last_mut().filter(|(last, _)| last == path) {
            Some((_, last)) if last.goes_on(&patch) => last.extend(patch),
            _ => self.texts.push((path.clone(), patch)),
        }
    }

    /// Records what was inserted in a text that has marks.
    pub(crate) fn inserted(&mut self, path: &Path, spans: impl IntoIterator<Item = Span>) {
        match self.inserted.get_mut(path) {
            Some(all) => all.extend(spans),
            None => drop(self.inserted.insert(path.clone(), spans.into_iter().collect())),
        }
    }

    /// Records which marks of a text were added and removed.
    pub(crate) fn marks(&mut self, path: &Path, changes: MarkChanges) {
        self.marks.entry(path.clone()).or_default().extend(changes);
    }

    /// The marks that were added and removed, by the paths of their texts.
    pub(crate) fn new_marks(&self) -> impl Iterator<Item = (&Path, &MarkChanges)> {
        self.marks.iter()
    }

    /// The patches of the attributes of texts.
    fn mark_patches(&self, state: &State, shown: impl Fn(&Path) -> Option<String>, patches: &mut Vec<Patch>) {
        let (nothing, none) = (MarkChanges::default(), Index::default());
        let marked = self.inserted.keys().filter(|path| state.has_marks(path));
        let paths: SortedSet<Path> = marked.chain(self.marks.keys()).cloned().collect();
        for path in &paths {
            if let (Some(pointer), Some(text)) = (shown(path), state.texts().get(path)) {
                let index = state.marks_of(path).unwrap_or(&none);
                let changes = self.marks.get(path).unwrap_or(&nothing);
                let inserted = self.inserted.get(path).map_or(&[][..], Vec::as_slice);
                patches.extend(marks_diff::patches(&pointer, text, index, changes, inserted));
            }
        }
    }

    pub(crate) fn inverse(&mut self, inverse: Inverse) {
        if let Some(inverses) = &mut self.inverses {
            inverses.note(inverse);
        }
    }

    pub(crate) fn inverses(&mut self) -> Option<&mut Inverses> {
        self.inverses.as_mut()
    }

    pub(crate) fn take_inverses(&mut self) -> Option<Inverses> {
        self.inverses.take()
    }

    /// Goes on recording inverses after [`take_inverses`](Self::take_inverses).
    pub(crate) fn resume_inverses(&mut self, inverses: Inverses) {
        self.inverses = Some(inverses);
    }

    /// Records the state of the container at `path` before a join touches it. `containers` are the local and the
    /// incoming one, and `ended` are the dots that the incoming side has seen.
    pub(crate) fn before_join(
        &mut self,
        path: &Path,
        key: &Key,
        containers: [Option<&Container>; 2],
        ended: &DotRanges,
        state: &State,
    ) {
        let root = state.root();
        match key.ty {
            ContainerType::List => {
                let empty = List::default();
                let [here, there] = containers.map(|side| side.and_then(Container::list).unwrap_or(&empty));
                self.list(path, state, here.slots_changed_by(there, ended));
            }
            ContainerType::Tree => {
                let empty = TreeState::default();
                let [here, there] = containers.map(|side| side.and_then(Container::tree).unwrap_or(&empty));
                self.tree(path, root, here.nodes().put_by(there.nodes(), ended).into_iter());
            }
            ContainerType::Set | ContainerType::RwSet => {
                let [here, there] = containers.map(|side| side.and_then(Set::of));
                let mut members = there.map(Set::written).unwrap_or_default();
                members.extend(here.into_iter().flat_map(|here| here.written_by(ended)));
                self.set(path, root, &members);
            }
            ContainerType::Log => {
                let logs = containers.into_iter().flatten().filter_map(Container::log);
                self.log(path, root, logs.flat_map(|log| log.written_by(ended)));
            }
            _ => {}
        }
        self.generation(path, root);
        if !key.ty.nests() {
            self.touch(path, self.before(path, root));
        }
    }

    /// Records what a merge of `there` into `here` will move in the list or tree at a path.
    pub(crate) fn moves(&mut self, path: &Path, here: Option<&Container>, there: Option<&Container>) {
        let placed = match there {
            Some(Container::List(list)) => list.moved().collect(),
            Some(Container::Tree(tree)) => tree.placed().collect(),
            _ => SortedSet::new(),
        };
        let gave_way = match here {
            Some(Container::Tree(tree)) => tree.gave_way().collect(),
            _ => SortedSet::new(),
        };
        self.moved.insert(path.clone(), Moved { placed, gave_way });
    }

    /// What a merge moved, at each list and tree.
    pub(crate) fn moved(&self) -> &SortedMap<Path, Moved> {
        &self.moved
    }

    /// The events that a merge added.
    pub(crate) fn new_events(&self) -> &DotRanges {
        &self.new_events
    }

    pub(crate) fn set_new_events(&mut self, events: DotRanges) {
        self.new_events = events;
    }

    /// The dots that a merge removed and that another event had removed too.
    pub(crate) fn contested(&self) -> &DotRanges {
        &self.contested
    }

    pub(crate) fn set_contested(&mut self, dots: DotRanges) {
        self.contested = dots;
    }

    /// The trees in which a merge may have changed something.
    pub(crate) fn changed_trees(&self) -> SortedSet<Path> {
        let changed = self.texts().chain(self.touched()).flat_map(Path::trees_above);
        changed.chain(self.moved.keys().filter(|path| path.is_tree()).cloned()).collect()
    }

    /// The list elements that were at a touched placeholder, each with the path of its list.
    pub(crate) fn elements(&self) -> impl Iterator<Item = (Path, Dot)> + '_ {
        self.lists.iter().flat_map(|(path, before)| before.elements().map(|element| (path.clone(), element)))
    }

    /// The lists that changed.
    pub(crate) fn lists(&self) -> impl Iterator<Item = &Path> {
        self.lists.keys()
    }

    /// The texts that changed.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &Path> {
        self.texts.iter().map(|(path, _)| path)
    }

    /// The paths of the containers that changed.
    pub(crate) fn touched(&self) -> impl Iterator<Item = &Path> {
        self.touched.keys()
    }

    /// Builds the patches, in this order: lists, logs and trees from the outside in, texts, their attributes,
    /// and other values. Paths refer to the current document. The patch that inserts a list element includes
    /// all of its content.
    pub(crate) fn patches(&self, state: &State, sets: &mut SetValues) -> Vec<Patch> {
        let mut patches = Vec::new();
        let mut came = SortedSet::new();
        let visibility = Visibility::of(self, state);
        let pointer = |path: &Path, came: &SortedSet<Dot>| {
            // Content of a new element or node is part of the patch that creates it.
            let is_new = path.items().any(|element| came.contains(&element));
            if is_new { None } else { state.pointer(path).filter(|_| state.is_in_view(path)) }
        };
        let shown =
            |path: &Path, came: &SortedSet<Dot>| pointer(path, came).filter(|_| !visibility.is_muted(path));
        // A path sorts before those below it, so each pointer is valid by the time its patch is applied.
        let mut structures = SortedSet::new();
        structures.extend(self.lists.keys().chain(self.logs.keys()).chain(self.trees.keys()));
        structures.extend(&visibility.reset);
        for path in structures {
            let Some(pointer) = shown(path, &came) else { continue };
            if visibility.reset.contains(path) {
                patches.push(Patch::Value { path: pointer.clone(), value: Some(empty_value(path)) });
            }
            self.structure_patches(state, (path, &pointer), &mut came, &mut patches);
        }
        for (path, patch) in &self.texts {
            if let Some(path) = shown(path, &came) {
                patches.push(Patch::Text { path, patch: patch.clone() });
            }
        }
        self.mark_patches(state, |path| shown(path, &came), &mut patches);
        for (path, before) in self.touched.iter().filter(|(path, _)| !path.is_hidden()) {
            if let Some(splices) = self.set_patches(state, path, || shown(path, &came)) {
                sets.report(state, path, splices, &mut patches);
                continue;
            }
            let value = state.value_of(path);
            // A write that lost, or that repeats the current value, changes nothing visible.
            if value != *before
                && let Some(path) = shown(path, &came)
            {
                patches.push(Patch::Value { path, value });
            }
        }
        for path in &visibility.whole {
            let Some((above, key)) = path.parent() else { continue };
            let above = Path::from(above);
            let Some(pointer) = shown(&above, &came).and_then(|_| state.pointer(path)) else { continue };
            let value = match key.item_name() {
                Some(item) if came.contains(&item) => continue,
                Some(node) if above.is_tree() => Some(state.node_data(&above, node)),
                Some(element) => Some(state.element_value(&above, element)),
                None => state.value_of(path),
            };
            patches.push(Patch::Value { path: pointer, value });
        }
        self.report_deleted_keys(state, &mut patches, sets);
        patches
    }

    /// Adds the patches of the list, log or tree at a path. `came` collects the new elements and nodes.
    fn structure_patches(
        &self,
        state: &State,
        (path, pointer): (&Path, &str),
        came: &mut SortedSet<Dot>,
        patches: &mut Vec<Patch>,
    ) {
        if let (Some(before), Some(order)) = (self.lists.get(path), state.texts().get(path)) {
            let value = |element| state.element_value(path, element);
            for Splice { index, gone, come } in before.splices(state.list(path), order) {
                list_patches((pointer, index), (&gone, &come), &value, came, patches);
            }
        }
        if let Some(before) = self.logs.get(path) {
            let nothing = Log::default();
            let log = state.container(path.keys()).and_then(Container::log).unwrap_or(&nothing);
            let value = |entry| log.get(entry).cloned().unwrap_or_default().into();
            for Splice { index, gone, come } in before.splices(log) {
                list_patches((pointer, index), (&gone, &come), &value, came, patches);
            }
        }
        if let Some(before) = self.trees.get(path) {
            let nothing = TreeState::default();
            let after = state.container(path.keys()).and_then(Container::tree).unwrap_or(&nothing);
            for patch in before.patches(after.nodes(), came, |node| state.node_data(path, node)) {
                patches.push(Patch::Tree { path: pointer.to_owned(), patch });
            }
        }
    }
}

/// The value of the text, map, list or tree at a path while it is empty.
fn empty_value(path: &Path) -> Value {
    match path.parent().map(|(_, key)| key.ty) {
        Some(ContainerType::Text) => "".into(),
        Some(ContainerType::Map) => Value::Map(BTreeMap::new()),
        _ => Value::List(Vec::new()),
    }
}

/// The smallest removals and insertions that turn one order of elements into another, from an index on.
fn list_patches(
    (pointer, from): (&str, usize),
    (old, new): (&[Dot], &[Dot]),
    value: &dyn Fn(Dot) -> Value,
    came: &mut SortedSet<Dot>,
    out: &mut Vec<Patch>,
) {
    let stays = common(old, new);
    let (mut i, mut j, mut index) = (0, 0, from);
    for kept in stays.iter().copied().map(Some).chain([None]) {
        let to_kept = |from: &[Dot]| from.iter().take_while(|dot| Some(**dot) != kept).count();
        let (gone, come) = (to_kept(&old[i..]), to_kept(&new[j..]));
        if gone + come > 0 {
            let inserted = new[j..j + come].iter();
            came.extend(inserted.clone());
            let inserted = inserted.copied().map(value).collect();
            out.push(Patch::List { path: pointer.to_owned(), index, removed: gone, inserted });
        }
        (i, j, index) = (i + gone + 1, j + come + 1, index + come + 1);
    }
}

/// A longest common subsequence of both orders: the longest increasing run of new places, in the old order. `O(n log
/// n)`.
pub(crate) fn common(old: &[Dot], new: &[Dot]) -> Vec<Dot> {
    let prefix = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let (old, rest) = (&old[prefix..], &new[prefix..]);
    let place: SortedMap<Dot, usize> = rest.iter().enumerate().map(|(i, dot)| (*dot, i)).collect();
    // `tails[n]`: the run of length n + 1 that ends earliest, as an index into `links`.
    let (mut tails, mut links): (Vec<usize>, Vec<(usize, Option<usize>)>) = (Vec::new(), Vec::new());
    for at in old.iter().filter_map(|dot| place.get(dot)).copied() {
        let length = tails.partition_point(|tail| links[*tail].0 < at);
        links.push((at, length.checked_sub(1).map(|i| tails[i])));
        let link = links.len() - 1;
        match tails.get_mut(length) {
            Some(tail) => *tail = link,
            None => tails.push(link),
        }
    }
    let mut run = Vec::new();
    let mut link = tails.last().copied();
    while let Some((at, before)) = link.map(|link| links[link]) {
        run.push(rest[at]);
        link = before;
    }
    run.reverse();
    new[..prefix].iter().copied().chain(run).collect()
}
