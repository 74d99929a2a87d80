//! Records what the join of a delta changes.

use std::cell::LazyCell;

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{Recorder, Subject};
use crate::state::State;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::state::list::List;
use crate::state::nodes::{Join, NodeIdx};
use crate::state::path::{ContainerType, Key};
use crate::state::tree::TreeState;

/// What only a merge records.
#[derive(Clone, Debug, Default)]
pub(super) struct Merged {
    /// What it moved, at each list and tree.
    moved: SortedMap<NodeIdx, Moved>,
    /// The dots that it removed and that another event had removed too.
    contested: DotRanges,
    /// The events that it added.
    new_events: DotRanges,
}

impl Merged {
    #[inline]
    pub(super) fn clear(&mut self) {
        if !self.new_events.is_empty() || !self.moved.is_empty() || !self.contested.is_empty() {
            *self = Merged::default();
        }
    }
}

/// The elements or nodes that a merge moved in one list or tree, and the nodes whose moves were ignored
/// before it because they formed a cycle.
#[derive(Clone, Default, Debug)]
pub(crate) struct Moved {
    pub(crate) placed: SortedSet<Dot>,
    pub(crate) gave_way: SortedSet<Dot>,
}

/// A container that a merge is about to change.
#[derive(Clone, Copy)]
pub(super) struct Meeting<'a> {
    pub(super) parent: Subject<'a>,
    pub(super) key: &'a Key,
    pub(super) here: Subject<'a>,
    pub(super) incoming: Option<&'a Container>,
}

impl Recorder {
    /// Records the state of all containers that a join will touch.
    pub(crate) fn before_join(&mut self, state: &State, join: &Join<'_>) {
        let ended = LazyCell::new(|| join.ended());
        let nodes = state.nodes();
        for target in join.targets() {
            let Some(parent) = nodes.parent(target.node) else { continue };
            let meeting = Meeting {
                parent: Subject::of(state, parent),
                key: nodes.key(target.node),
                here: Subject::of(state, target.node),
                incoming: join.incoming(target),
            };
            self.before_meeting(meeting, &|| &ended);
            if target.gets_elements {
                self.touch(target.node, None);
            }
        }
    }

    /// Records the state of one container. `ended` returns the dots that the incoming side has seen.
    pub(super) fn before_meeting<'e>(&mut self, meeting: Meeting<'_>, ended: &dyn Fn() -> &'e DotRanges) {
        let Meeting { parent, key, here, incoming } = meeting;
        let containers = || [here.old.container(), incoming];
        match key.ty {
            ContainerType::List => self.before_list(here, incoming.and_then(Container::list), ended),
            ContainerType::Tree => {
                let empty = TreeState::default();
                let [ours, theirs] =
                    containers().map(|side| side.and_then(Container::tree).unwrap_or(&empty));
                self.tree(here, ours.nodes().put_by(theirs.nodes(), ended()).into_iter());
                let moved = Moved { placed: theirs.placed().collect(), gave_way: ours.gave_way().collect() };
                self.merged.moved.insert(here.node, moved);
            }
            ty if ty.is_set() => {
                let [ours, theirs] = containers().map(|side| side.and_then(Set::of));
                let mut members = theirs.map(Set::written).unwrap_or_default();
                members.extend(ours.into_iter().flat_map(|ours| ours.written_by(ended())));
                self.set(here, &members);
            }
            ContainerType::Log => {
                let logs = containers().into_iter().flatten().filter_map(Container::log);
                self.log(here, logs.flat_map(|log| log.written_by(ended())));
            }
            _ => {}
        }
        // A moved element is in its list only while it has content.
        if let Some(element) = key.item_name()
            && let Some(moves) = parent.old.moves()
        {
            self.list(parent, moves.all_slots(element).into_iter());
        }
        self.generation(parent, key);
        if !key.ty.nests() {
            self.touch(here.node, self.old_value(here));
        }
    }

    /// Records the placeholders of the elements whose slots may change.
    fn before_list<'e>(
        &mut self,
        list: Subject<'_>,
        incoming: Option<&List>,
        ended: &dyn Fn() -> &'e DotRanges,
    ) {
        let placed: SortedSet<Dot> = incoming.into_iter().flat_map(List::moved).collect();
        let mut elements = placed.clone();
        if let Some(moves) = list.old.moves() {
            elements.extend(moves.moved_by(ended()));
        }
        for element in elements {
            self.list(list, list.old.slots_of(element).into_iter());
            self.list(
                list,
                incoming.map_or_else(|| vec![element], |moves| moves.all_slots(element)).into_iter(),
            );
        }
        if !placed.is_empty() {
            self.merged.moved.insert(list.node, Moved { placed, gave_way: SortedSet::new() });
        }
    }

    /// What a merge moved, at each list and tree.
    pub(crate) fn moved(&self) -> &SortedMap<NodeIdx, Moved> {
        &self.merged.moved
    }

    /// The events that a merge added.
    pub(crate) fn new_events(&self) -> &DotRanges {
        &self.merged.new_events
    }

    pub(crate) fn set_new_events(&mut self, events: DotRanges) {
        self.merged.new_events = events;
    }

    /// The dots that a merge removed and that another event had removed too.
    pub(crate) fn contested(&self) -> &DotRanges {
        &self.merged.contested
    }

    pub(crate) fn set_contested(&mut self, dots: DotRanges) {
        self.merged.contested = dots;
    }
}
