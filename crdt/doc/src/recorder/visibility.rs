//! [`Visibility`]: finds the places where a change made a name show a container of another type.
//!
//! Several containers can share a name, and only one of them is shown. The patches of a container describe
//! its own content, so they are only meaningful while that container is the one that is shown.

use crdt_core::util::sorted::{SortedMap, SortedSet};

use super::{Recorder, empty_value};
use crate::state::State;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::TextPatch;

/// How the patches of a change must be adjusted for containers that appeared or disappeared.
#[derive(Debug, Default)]
pub(super) struct Visibility {
    /// Containers whose patches are left out, together with those of everything below them.
    muted: SortedSet<Path>,
    /// Containers that now hide another value. A patch sets each to an empty value before its own patches.
    pub(super) reset: SortedSet<Path>,
    /// Containers whose whole value is reported after all other patches.
    pub(super) whole: SortedSet<Path>,
}

impl Visibility {
    pub(super) fn of(recorder: &Recorder, state: &State) -> Visibility {
        if is_typing(recorder, state) {
            return Visibility::default();
        }
        let before = Before::new(recorder, state);
        let mut visibility = Visibility::default();
        let mut checked = SortedSet::new();
        for path in before.changed.iter().copied() {
            let Some((_, key)) = path.parent() else { continue };
            if key.ty == ContainerType::Present {
                visibility.check_element(&before, path);
                continue;
            }
            let (was_visible, is_visible) = (before.was_visible(path), state.is_visible(path));
            // In a cleared map, these patches might not fit the old value, and the map's own patch covers them.
            let is_unreliable = match key.ty {
                ContainerType::Tree | ContainerType::Log => true,
                _ => !was_visible && !is_visible,
            };
            if is_unreliable && before.is_in_cleared_map(path) {
                visibility.muted.insert(path.clone());
            }
            if was_visible && is_visible {
                continue;
            }
            if !is_visible {
                visibility.check_node_data(state, path);
            }
            for depth in (1..=path.depth()).rev() {
                let path = Path::from(&path.keys()[..depth]);
                if !checked.insert(path.clone()) {
                    break;
                }
                visibility.check_name(&before, &path);
            }
        }
        visibility
    }

    /// Whether the patches of the container at a path are left out.
    pub(super) fn is_muted(&self, path: &Path) -> bool {
        !self.muted.is_empty()
            && (1..=path.depth()).any(|depth| self.muted.contains(&Path::from(&path.keys()[..depth])))
    }

    /// Reports a list element as a whole if it has lost the marker that says which container it holds.
    /// Deletions from its text are still reported, for editors that follow only that text.
    fn check_element(&mut self, before: &Before<'_>, marker: &Path) {
        let state = before.state;
        let Some((list, key)) = marker.parent() else { return };
        let list = Path::from(list);
        if key.item_name().is_some_and(|element| state.container_kind(&list, element).is_none())
            && state.pointer(marker).is_some()
        {
            let had_text = before.was_visible(&marker.beside(ContainerType::Text));
            let muted = Key::all_named(&key.name).filter(|key| !(had_text && key.is_text()));
            self.muted.extend(muted.map(|key| list.child(key)));
            self.whole.insert(marker.beside(ContainerType::Register));
        }
    }

    /// Reports the data of a tree node if it has become empty. Unlike other empty maps, it is still shown.
    fn check_node_data(&mut self, state: &State, emptied: &Path) {
        let keys = emptied.keys();
        let Some(item) = keys.iter().rposition(|key| key.item_name().is_some()) else { return };
        let data = Path::from(&keys[..=item]);
        if Path::from(&keys[..item]).is_tree() && !self.whole.contains(&data) && !state.is_visible(&data) {
            self.whole.insert(data);
        }
    }

    /// Compares what was shown under the name of a container with what is shown now.
    fn check_name(&mut self, before: &Before<'_>, path: &Path) {
        let state = before.state;
        let Some((above, key)) = path.parent() else { return };
        let above = Path::from(above);
        if above.is_tree() {
            return; // a node always holds a map
        }
        let is_new = |path: &Path| state.is_visible(path) && !before.was_visible(path);
        if key.ty <= ContainerType::Map && before.is_in_cleared_map(path) && is_new(path) {
            self.reset.insert(path.clone()); // it may replace a value that was not recorded
        }
        let kind = key.item_name().and_then(|element| state.container_kind(&above, element));
        let is_element = key.item_name().is_some();
        let named = || Key::all_named(&key.name).map(|key| key.ty).filter(|ty| *ty != ContainerType::Present);
        let is_in_use = |ty| {
            let other = path.beside(ty);
            before.changed_below(&other).next().is_some() || state.is_visible(&other)
        };
        if (!is_element || kind == Some(key.ty)) && !named().any(|ty| ty != key.ty && is_in_use(ty)) {
            return;
        }

        let was_visible = named().find(|ty| before.was_visible(&path.beside(*ty)));
        let is_visible = named().find(|ty| state.is_visible(&path.beside(*ty)));
        let (old, new) = (was_visible.or(kind), is_visible.or(kind));
        let hides_old = is_visible.filter(|new| was_visible.is_none_or(|old| *new < old));
        let reported = match hides_old {
            _ if old == new => new,
            _ if !is_element && (old.is_none() || new.is_none()) => old.or(new),
            Some(ty) if was_visible == ty.placeholder() && before.was_empty(&path.beside(ty)) => new,
            Some(ty @ (ContainerType::Text | ContainerType::Map | ContainerType::Tree)) => {
                self.reset.insert(path.beside(ty));
                new
            }
            _ => {
                self.whole.insert(path.beside(new.unwrap_or(ContainerType::Register)));
                was_visible
            }
        };
        self.muted.extend(named().filter(|ty| Some(*ty) != reported).map(|ty| path.beside(ty)));
    }
}

/// Whether a change is a single edit of a text that had characters before and still has some. Most changes
/// are like this, and they can be recognized without allocating.
fn is_typing(recorder: &Recorder, state: &State) -> bool {
    let Recorder { texts, touched, lists, logs, trees, .. } = recorder;
    let [(path, patch)] = texts.as_slice() else { return false };
    let inserted = match patch {
        TextPatch::Insert { text, .. } => text.chars().count(),
        TextPatch::Delete { .. } => 0,
    };
    let is_alone = touched.is_empty() && lists.is_empty() && logs.is_empty() && trees.is_empty();
    is_alone && state.texts().get(path).is_some_and(|text| text.len() > inserted)
}

impl Recorder {
    /// The changed containers, unless it is evident that each of them was visible before and still is.
    pub(crate) fn may_have_appeared(&self, state: &State) -> Vec<&Path> {
        if is_typing(self, state) {
            return Vec::new();
        }
        let is_overwritten = |path: &Path| path.is_register() && state.container(path.keys()).is_some();
        let touched = self.touched.iter().filter(|(path, old)| old.is_none() || !is_overwritten(path));
        touched.map(|(path, _)| path).chain(self.texts()).chain(self.lists.keys()).collect()
    }

    /// Keeps the names, each with its parent, under which a container has appeared or disappeared.
    pub(crate) fn retain_changed_types(&self, state: &State, names: &mut SortedSet<(Path, Name)>) {
        if !names.is_empty() {
            let before = Before::new(self, state);
            names.retain(|(parent, name)| {
                let mut paths = Key::all_named(name).map(|key| parent.child(key));
                paths.any(|path| state.is_visible(&path) != before.was_visible(&path))
            });
        }
    }

    /// Whether a container had content other than text when the change began. This is for the middle of a
    /// change, just before the container is cleared.
    pub(super) fn was_shown(&self, path: &Path, container: &Container) -> bool {
        let recorded = match container {
            Container::Map(children) => {
                let mut current =
                    children.iter().filter(|(key, _)| self.was_current(path, Some(children), key));
                return current.any(|(key, child)| self.was_shown(&path.child(key.clone()), child));
            }
            Container::List(_) => self.lists.get(path).map(|list| list.was_shown),
            Container::Log(_) => self.logs.get(path).map(|log| log.was_shown),
            Container::Tree(tree) => {
                Some(self.trees.get(path).map_or(!tree.is_empty(), |tree| tree.was_shown))
            }
            _ => self.touched.get(path).map(Option::is_some),
        };
        recorded.unwrap_or_else(|| container.shows())
    }
}

/// The document before a change, as far as it follows from the recorder and the current document.
struct Before<'a> {
    recorder: &'a Recorder,
    state: &'a State,
    /// The containers that changed.
    changed: SortedSet<&'a Path>,
    /// How many characters each changed text has gained.
    growth: SortedMap<&'a Path, isize>,
}

impl<'a> Before<'a> {
    fn new(recorder: &'a Recorder, state: &'a State) -> Self {
        let mut growth = SortedMap::new();
        for (path, patch) in &recorder.texts {
            *growth.entry(path).or_default() += match patch {
                TextPatch::Insert { text, .. } => text.chars().count() as isize,
                TextPatch::Delete { len, .. } => -(len.chars() as isize),
            };
        }
        let mut changed = SortedSet::new();
        changed.extend(growth.keys().copied());
        changed.extend(recorder.lists.keys().chain(recorder.logs.keys()).chain(recorder.trees.keys()));
        let is_marks = |path: &Path| path.parent().is_some_and(|(_, key)| key.ty == ContainerType::Marks);
        changed.extend(recorder.touched.keys().filter(|path| !is_marks(path)));
        Before { recorder, state, changed, growth }
    }

    /// The changed containers at a path and below it.
    fn changed_below<'b>(&'b self, path: &'b Path) -> impl Iterator<Item = &'b Path> {
        let from = self.changed.range::<&Path, _>(path..).copied();
        from.take_while(|below| below.keys().starts_with(path.keys()))
    }

    /// Whether a local edit removed a map above this path. The old values in such a map are not recorded,
    /// except for its texts and lists.
    fn is_in_cleared_map(&self, path: &Path) -> bool {
        let keys = path.keys();
        (1..keys.len()).any(|depth| {
            keys[depth - 1].ty == ContainerType::Map
                && self.recorder.touched.contains_key(&Path::from(&keys[..depth]))
        })
    }

    /// Whether the placeholder of the container at a path showed it as empty, so that its own patches apply.
    fn was_empty(&self, path: &Path) -> bool {
        let Some((_, key)) = path.parent() else { return false };
        let Some(placeholder) = key.ty.placeholder().map(|ty| path.beside(ty)) else { return false };
        let before = self.recorder.touched.get(&placeholder).cloned();
        before.unwrap_or_else(|| self.state.value_of(&placeholder)) == Some(empty_value(path))
    }

    /// Whether the container at a path had visible content. For a map, this visits entries until it finds one.
    fn was_visible(&self, path: &Path) -> bool {
        let Before { recorder, state, .. } = self;
        let Some((_, key)) = path.parent() else { return true };
        let recorded = match key.ty {
            ContainerType::Text => {
                let len = state.texts().get(path).map_or(0, |text| text.len());
                self.growth.get(path).map(|growth| len as isize > *growth)
            }
            ContainerType::List => recorder.lists.get(path).map(|list| list.was_shown),
            ContainerType::Log => recorder.logs.get(path).map(|log| log.was_shown),
            ContainerType::Tree => recorder.trees.get(path).map(|tree| tree.was_shown),
            ContainerType::Map if self.changed_below(path).next().is_some() => {
                let children = state.children(path);
                let changed = self.changed_below(path).filter_map(|below| below.keys().get(path.depth()));
                let mut seen = SortedSet::new();
                let keys = state.child_keys(path, children).chain(changed).filter(|key| seen.insert(*key));
                let mut keys = keys.filter(|key| recorder.was_current(path, children, key));
                let was_cleared = recorder.touched.get(path).is_some_and(Option::is_some);
                Some(was_cleared || keys.any(|key| self.was_visible(&path.child(key.clone()))))
            }
            _ => recorder.touched.get(path).map(Option::is_some),
        };
        recorded.unwrap_or_else(|| state.is_visible(path))
    }
}
