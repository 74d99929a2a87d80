//! Finds the values that a value of another type with the same name hides.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedSet;

use super::{ConflictFinder, as_scalar, is_initial};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::Recorder;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::{Scalar, Value};

impl ConflictFinder<'_> {
    /// The conflicts of all names that have several types.
    pub(super) fn type_conflicts(&self) -> Vec<Conflict> {
        let (mut names, mut previous) = (SortedSet::new(), None);
        // The containers with one name are adjacent, unless the first has children. Those and texts are looked up.
        self.state.root().walk(&Path::default(), &mut |parent, _, child| {
            let key = child.key();
            let repeats = previous.replace(key.name.clone()).is_some_and(|name| name == key.name);
            if (repeats || key.ty.nests()) && self.has_several_types(parent, &key.name) {
                names.insert((parent.clone(), key.name.clone()));
            }
            true
        });
        for text in self.state.texts().paths() {
            names.extend(self.names_with_several_types(&text));
        }
        names.iter().filter_map(|(parent, name)| self.type_conflict(parent, name)).collect()
    }

    /// Adds the conflicts of the names under which a change has made a container appear or disappear.
    #[inline]
    pub(super) fn add_new_type_conflicts(&self, recorder: &Recorder, found: &mut Vec<Conflict>) {
        let nodes = self.state.nodes();
        let mut shared = Vec::new();
        for changed in recorder.changed() {
            for (node, _) in nodes.upwards_in_record(changed) {
                let namesakes = nodes.namesakes(node);
                let is_shared =
                    namesakes.has_several() && namesakes.iter().filter(|ty| is_value(*ty)).count() > 1;
                if is_shared && !recorder.stays_visible(self.state, changed) {
                    shared.push(node);
                }
            }
        }
        if !shared.is_empty() {
            self.add_changed_type_conflicts(recorder, shared.into_iter().collect(), found);
        }
    }

    fn add_changed_type_conflicts(
        &self,
        recorder: &Recorder,
        mut shared: SortedSet<NodeIdx>,
        found: &mut Vec<Conflict>,
    ) {
        let nodes = self.state.nodes();
        recorder.retain_changed_types(self.state, &mut shared);
        let mut names = SortedSet::new();
        for node in shared {
            names.extend(nodes.parent(node).map(|parent| (nodes.path(parent), nodes.key(node).name.clone())));
        }
        found.extend(names.iter().filter_map(|(parent, name)| self.type_conflict(parent, name)));
    }

    /// The names on a path that may show one of several types, each with its parent.
    pub(super) fn names_with_several_types(&self, path: &Path) -> Vec<(Path, Name)> {
        let keys = path.keys().iter().enumerate();
        let names = keys.map(|(depth, key)| (Path::from(&path.keys()[..depth]), key.name.clone()));
        names.filter(|(parent, name)| self.has_several_types(parent, name)).collect()
    }

    fn has_several_types(&self, parent: &Path, name: &Name) -> bool {
        self.state.keys_named(parent, name).filter(|key| is_value(key.ty)).nth(1).is_some()
    }

    pub(super) fn type_conflict(&self, parent: &Path, name: &Name) -> Option<Conflict> {
        let keys = self.state.keys_named(parent, name).filter(|key| is_value(key.ty));
        let paths: Vec<Path> = keys
            .map(|key| self.state.stored_path(parent, key))
            .filter(|path| self.state.is_visible(path))
            .collect();
        let (shown, hidden) = paths.split_first()?;
        let hidden = hidden.iter().filter(|path| !self.is_placeholder(path, shown));
        let mut losers: Vec<Candidate> = hidden.filter_map(|path| self.candidate(path)).collect();
        losers.retain(|loser| !is_initial(loser.author));
        let path =
            self.state.pointer(shown).filter(|_| !losers.is_empty() && self.state.is_in_view(shown))?;
        let winner = self.candidate(shown)?;
        losers.retain(|loser| loser.value != winner.value);
        let conflict = Conflict::new(path, Rule::OtherType, winner, losers);
        Some(conflict).filter(|conflict| !conflict.losers.is_empty())
    }

    /// Whether a hidden value is null, or what the shown container is while it is empty.
    fn is_placeholder(&self, hidden: &Path, shown: &Path) -> bool {
        let empty: Scalar = match shown.keys().last().map(|key| key.ty) {
            Some(ContainerType::Text) => "".into(),
            Some(ContainerType::Counter) => 0.into(),
            Some(ContainerType::Flag) => false.into(),
            _ => Scalar::Null,
        };
        let is_empty =
            |value| matches!(value, Value::Scalar(plain) if plain == empty || plain == Scalar::Null);
        hidden.is_register() && self.state.value_of(hidden).is_some_and(is_empty)
    }

    fn candidate(&self, path: &Path) -> Option<Candidate> {
        let value = as_scalar(self.state.value_of(path)?);
        Some(Candidate { value, author: self.last_event(path)?.replica, stamp: None })
    }

    /// The greatest of the events that wrote the container at a path. Initial content counts last.
    pub(in crate::changes) fn last_event(&self, path: &Path) -> Option<Dot> {
        let mut last = None;
        self.state
            .for_each_event(path, &mut |event| last = last.max(Some((!is_initial(event.replica), event))));
        last.map(|(_, event)| event)
    }
}

/// Whether a container holds a value, and does not only describe another one.
fn is_value(ty: ContainerType) -> bool {
    use ContainerType::{Deleted, EmptyList, EmptyMap, Marks, Present};
    !matches!(ty, Present | Marks | EmptyList | EmptyMap | Deleted)
}
