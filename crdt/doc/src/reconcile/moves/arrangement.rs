//! [`Arrangement`]: where the containers of an excerpt were, so that restoring it moves them back and need not copy them.

use crate::api::edit::{Destination, Place};
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::pointer::keys_of;

#[derive(Clone, Debug, Default)]
pub(crate) struct Arrangement {
    /// The container of the excerpt itself, and then all inside it. Outer ones come first.
    containers: Vec<Placed>,
}

#[derive(Clone, Debug)]
struct Placed {
    home: Path,
    /// The index of the map or list that showed it, and its name and position there.
    parent: usize,
    name: Name,
    position: usize,
}

/// A lifted record whose old list or map has to be written again before it can go back.
pub(crate) struct Waiting {
    pub(crate) record: NodeIdx,
    /// Where it is in the excerpt.
    pub(crate) keys: Vec<String>,
}

impl Arrangement {
    pub(crate) fn of(state: &State, top: Path) -> Self {
        let mut containers = vec![Placed { home: top, parent: 0, name: Name::from(""), position: 0 }];
        let mut parent = 0;
        while let Some(Placed { home, .. }) = containers.get(parent) {
            let path = home.clone();
            let view = state.view_at(&path);
            let mut names: Vec<Name> = match view.ty() {
                ContainerType::List => view.elements().into_iter().map(Name::Item).collect(),
                ContainerType::Map => state.keys_below(&path).into_iter().map(|key| key.name).collect(),
                _ => Vec::new(),
            };
            names.dedup();
            for (position, name) in names.into_iter().enumerate() {
                if let Some(home) = state.shown_path(&path, &name).filter(Path::is_movable) {
                    containers.push(Placed { home, parent, name, position });
                }
            }
            parent += 1;
        }
        Arrangement { containers }
    }

    /// Moves each container back whose old list or map still exists, and returns the others, outer ones first.
    /// That applies only if the excerpt is of the container at `top`. Anywhere else, restoring it makes a copy.
    pub(crate) fn restore(&self, place: &mut Place<'_>, top: &Path) -> Vec<Waiting> {
        let mut waiting = Vec::new();
        if self.containers.first().is_none_or(|first| first.home != *top) {
            return waiting;
        }
        let mut strays = Vec::new();
        for index in 1..self.containers.len() {
            place.rouse_on(&self.containers[index].home);
            strays.extend(self.stray(place.state(), index).map(|record| (record, index)));
        }
        // All leave first, because one may have taken the key of another.
        for (record, _) in strays.iter().rev() {
            place.at_node(*record).keep_parent();
            place.at_node(*record).lift();
        }
        for (record, index) in strays {
            let placed = &self.containers[index];
            // The order of each list is restored afterwards.
            let destination = placed.name.as_str().map_or(Destination::Index(usize::MAX), Destination::Key);
            let parent = &self.containers[placed.parent].home;
            if self.is_reachable(place.state(), placed.parent) && place.at(parent).check_move(record).is_ok()
            {
                place.at(parent).put_record(record, destination);
            } else {
                waiting.push(Waiting { record, keys: self.keys_to(index) });
            }
        }
        waiting
    }

    /// Whether a container and all that were around it are shown. If not, restoring them writes new ones.
    fn is_reachable(&self, state: &State, index: usize) -> bool {
        let placed = &self.containers[index];
        index == 0 || (state.shows(&placed.home) && self.is_reachable(state, placed.parent))
    }

    fn keys_to(&self, mut index: usize) -> Vec<String> {
        let mut keys = Vec::new();
        while index > 0 {
            let placed = &self.containers[index];
            keys.push(placed.name.as_str().map_or_else(|| placed.position.to_string(), str::to_owned));
            index = placed.parent;
        }
        keys.reverse();
        keys
    }

    /// The record of a container, if it is somewhere else now and can go back.
    fn stray(&self, state: &State, index: usize) -> Option<NodeIdx> {
        let nodes = state.nodes();
        let placed = &self.containers[index];
        let record = nodes.number_at(&placed.home).filter(|node| nodes.is_record(*node))?;
        if nodes.is_trashed(record) {
            return Some(record);
        }
        let now = nodes.shown_in(record)?;
        let top = &self.containers[0].home;
        let parent = &self.containers[placed.parent].home;
        let is_in_place = if state.shows(parent) {
            nodes.path(now.parent) == *parent && now.name.as_str() == placed.name.as_str()
        } else {
            // An earlier restore may have put it into a new list or map.
            let old_keys = [keys_of(&state.pointer(top)?), self.keys_to(index)].concat();
            keys_of(&state.pointer(&placed.home)?) == old_keys && self.is_new(state, now.parent)
        };
        let surrounds_excerpt = nodes.shown_upwards(nodes.number_at(top)?).any(|above| above == record);
        (!is_in_place && !surrounds_excerpt && state.shows(&placed.home)).then_some(record)
    }

    fn is_new(&self, state: &State, container: NodeIdx) -> bool {
        let path = state.nodes().path(container);
        self.containers.iter().all(|placed| placed.home != path)
    }
}
