//! [`Arrangement`]: where the containers of an excerpt were, so that restoring it moves them back and need not copy them.

use crate::api::edit::{Destination, Place};
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Name, Path};

#[derive(Clone, Debug, Default)]
pub(super) struct Arrangement {
    /// The container of the excerpt itself, and then all inside it. Outer ones come first.
    containers: Vec<Placed>,
}

#[derive(Clone, Debug)]
struct Placed {
    home: Path,
    /// The index of the map or list that showed it, and its name there.
    parent: usize,
    name: Name,
}

impl Arrangement {
    pub(super) fn of(state: &State, top: Path) -> Self {
        let mut containers = vec![Placed { home: top, parent: 0, name: Name::from("") }];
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
            for name in names {
                if let Some(home) = state.shown_path(&path, &name).filter(Path::is_movable) {
                    containers.push(Placed { home, parent, name });
                }
            }
            parent += 1;
        }
        Arrangement { containers }
    }

    /// Moves each container back whose old list or map still exists, if the excerpt is of the container at `top`.
    /// Anywhere else, restoring it makes a copy.
    pub(super) fn restore(&self, place: &mut Place<'_>, top: &Path) {
        let Some((_, inside)) = self.containers.split_first().filter(|(first, _)| first.home == *top) else {
            return;
        };
        let strays: Vec<_> =
            inside.iter().filter_map(|placed| Some((self.stray(place.state(), placed)?, placed))).collect();
        // All leave first, because one may have taken the key of another.
        for (record, _) in strays.iter().rev() {
            place.at_node(*record).keep_parent();
            place.at_node(*record).lift();
        }
        for (record, placed) in strays {
            let mut parent = place.at(&self.containers[placed.parent].home);
            // The order of each list is restored afterwards.
            let destination = placed.name.as_str().map_or(Destination::Index(usize::MAX), Destination::Key);
            if parent.check_move(record).is_ok() {
                parent.put_record(record, destination);
            }
        }
        place.release_all();
    }

    /// The record that was placed so, if it is somewhere else now and can go back.
    fn stray(&self, state: &State, placed: &Placed) -> Option<NodeIdx> {
        let nodes = state.nodes();
        let record = nodes.number_at(&placed.home).filter(|node| nodes.is_record(*node))?;
        let now = nodes.shown_in(record)?;
        let parent = &self.containers[placed.parent].home;
        let has_stayed = nodes.path(now.parent) == *parent && now.name.as_str() == placed.name.as_str();
        let top = nodes.number_at(&self.containers[0].home)?;
        let surrounds_excerpt = nodes.shown_upwards(top).any(|above| above == record);
        (!has_stayed && !surrounds_excerpt && state.shows(&placed.home) && state.shows(parent))
            .then_some(record)
    }
}
