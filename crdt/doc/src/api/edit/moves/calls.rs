//! The calls that move a map, list or text to another list or key, and that find it again.

use crdt_core::messages;

use crate::api::doc::Doc;
use crate::api::edit::{Destination, ListMut, MapMut, Place};
use crate::api::read::container_id::ContainerId;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::pointers::Found;
use crate::value::pointer::{keys_of, point, point_at};
use crate::value::{Scalar, Value};

/// Why a move was refused. Nothing has been written.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MoveError {
    /// The value that is to move does not exist, or has been deleted.
    NotFound,
    /// The value is not a map, list or text under a key or in a list.
    NotMovable,
    /// The destination is neither a key of a map nor an index of a list.
    NoDestination,
    /// The destination is inside the value.
    IntoItself,
    /// The document would be nested more than [`Doc::MAX_DEPTH`] levels deep.
    TooDeep,
    /// A record in the trash cannot go back, because its list or map is deleted or its key is taken.
    NoOrigin,
}

messages! { MoveError {
    Self::NotFound => "the value that is to move does not exist",
    Self::NotMovable => "only a map, list or text that is under a key or in a list can move",
    Self::NoDestination => "the destination of the move is neither a key of a map nor an index of a list",
    Self::IntoItself => "a value cannot move into itself",
    Self::TooDeep => "the move would nest the document too deeply",
    Self::NoOrigin => "the old place of the record is deleted or taken; restore that first, or name a destination",
} }

impl Doc {
    /// Whether any replica has [enabled moves](MapMut::enable_moves) in this document.
    pub fn has_moves(&self) -> bool {
        self.state().nodes().has_moves()
    }

    /// The id of the map, list or text at a JSON pointer.
    pub fn container_id(&self, pointer: &str) -> Option<ContainerId> {
        ContainerId::at_pointer(self.state(), pointer)
    }

    /// The JSON pointer that a container has now; `None` if it has been deleted. `O(log n)` for each level.
    pub fn locate(&self, id: &ContainerId) -> Option<String> {
        self.state().pointer(&id.path(self.state())?)
    }

    /// The JSON pointer of the first map that has `id` in a field. This reads the whole document, so keep the
    /// [`container_id`](Self::container_id) of a record that you look for often.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.list("todo").push_map().put("id", 7));
    /// assert_eq!(doc.find_record("id", 7).as_deref(), Some("/todo/0"));
    /// ```
    pub fn find_record(&self, field: &str, id: impl Into<Scalar>) -> Option<String> {
        let mut pointer = String::new();
        find_below(&self.value(), field, &Value::Scalar(id.into()), &mut pointer).then_some(pointer)
    }
}

/// Searches a value for a map with an id, and extends `pointer` to lead there.
fn find_below(value: &Value, field: &str, id: &Value, pointer: &mut String) -> bool {
    let start = pointer.len();
    match value {
        Value::Scalar(_) => {}
        Value::Map(entries) if entries.get(field) == Some(id) => return true,
        Value::Map(entries) => {
            for (key, entry) in entries {
                point(pointer, key);
                if find_below(entry, field, id, pointer) {
                    return true;
                }
                pointer.truncate(start);
            }
        }
        Value::List(elements) => {
            for (index, element) in elements.iter().enumerate() {
                point_at(pointer, index);
                if find_below(element, field, id, pointer) {
                    return true;
                }
                pointer.truncate(start);
            }
        }
    }
    false
}

impl MapMut<'_> {
    /// Lets the containers of this document move, for good and on all replicas. The first move does this too.
    ///
    /// Programs that predate this method refuse the document from then on, and report that.
    pub fn enable_moves(&mut self) {
        self.0.enable_moves();
    }

    /// Moves the map, list or text at `from` to `to`. It takes concurrent edits and cursors with it, and the time and
    /// the bytes of the move do not depend on what it holds. This [enables moves](Self::enable_moves).
    ///
    /// Both paths are JSON pointers that start at this map, and lead through the document as it is before the move.
    /// The last step of `to` is the index that the value will have, `-` for the end of a list, or a key, whose value
    /// is replaced. If the map or list of that step is missing or null, it is created.
    ///
    /// | concurrently, another replica | result |
    /// |---|---|
    /// | edits the value | both take effect |
    /// | moves it elsewhere | the later move wins |
    /// | moves the destination into it | the later move is reverted |
    /// | deletes it, or a container around it | it is deleted |
    /// | deletes the destination, or replaces that key later | it stays where it was |
    ///
    /// [`Doc::conflicts`] lists each move that does not take effect. In a document with a declared shape, deleted
    /// records go to the trash, and the rows about deletions differ; `docs/apps/moves.md` has those rules.
    ///
    /// # Errors
    /// See [`MoveError`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.list("todo").push_map().put("what", "milk"));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// alice.transact(1, |tx| tx.move_value("/todo/0", "/done/-"))?;
    /// bob.transact(1, |tx| tx.list("todo").map(0).unwrap().put("what", "oat milk"));
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.to_string(), r#"{"done":[{"what":"oat milk"}],"todo":[]}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn move_value(&mut self, from: &str, to: &str) -> Result<(), MoveError> {
        let record = match self.resolve(&keys_of(from)).ok_or(MoveError::NotFound)? {
            Found::At(path) => ContainerId::of(path).ok_or(MoveError::NotMovable)?,
            Found::Whole | Found::Below(_) => return Err(MoveError::NotMovable),
        };
        let keys = keys_of(to);
        let (last, above) = keys.split_last().ok_or(MoveError::NoDestination)?;
        let parent = self.parent_for(above, last).ok_or(MoveError::NoDestination)?;
        let mut parent = self.0.at_node(parent);
        let destination = match (parent.view().ty(), last.parse()) {
            (ContainerType::Map, _) => Destination::Key(last),
            (ContainerType::List, _) if last == "-" => Destination::Index(usize::MAX),
            (ContainerType::List, Ok(index)) if index <= parent.view().list_len() => {
                Destination::Index(index)
            }
            _ => return Err(MoveError::NoDestination),
        };
        parent.move_here(&record, destination)
    }

    /// [Moves](Self::move_value) a map, list or text to a key of this map, in place of the key's value.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_here(&mut self, key: &str, container: &ContainerId) -> Result<(), MoveError> {
        self.0.move_here(container, Destination::Key(key))
    }

    /// The id of this map; `None` for the root, and for the data of a tree node.
    pub fn container_id(&self) -> Option<ContainerId> {
        ContainerId::of(self.0.path())
    }

    /// What is at some keys below this map.
    fn resolve(&self, keys: &[String]) -> Option<Found> {
        let state = self.0.state();
        let mut pointer = state.pointer(&self.0.path())?;
        for key in keys {
            point(&mut pointer, key);
        }
        state.resolve(&pointer)
    }

    /// The path of the container at some keys below this map.
    pub(crate) fn container_at(&self, keys: &[String]) -> Option<Path> {
        if keys.is_empty() {
            return Some(self.0.path());
        }
        match self.resolve(keys)? {
            Found::At(path) => Some(path),
            Found::Whole | Found::Below(_) => None,
        }
    }

    /// The container at some keys, or else an empty one in which `last` can be a step.
    fn parent_for(&mut self, keys: &[String], last: &str) -> Option<NodeIdx> {
        // Null stands for an optional list or map that is absent.
        let is_null =
            |path: &Path| path.is_register() && self.0.state().value_of(path) == Some(Scalar::Null.into());
        if let Some(path) = self.container_at(keys).filter(|path| !is_null(path)) {
            return Some(self.0.at(&path).number());
        }
        let (key, above) = keys.split_last()?;
        let map = self.container_at(above)?;
        let mut map = self.0.at(&map);
        if map.view().ty() != ContainerType::Map || map.depth() >= Doc::MAX_DEPTH {
            return None;
        }
        let ty = if matches!(last, "-" | "0") { ContainerType::List } else { ContainerType::Map };
        Some(map.child(Key::new(key.as_str(), ty)).number())
    }
}

impl ListMut<'_> {
    /// [Moves](MapMut::move_value) a map, list or text to an index of this list; past the end, to the end.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_here(&mut self, index: usize, container: &ContainerId) -> Result<(), MoveError> {
        self.0.move_here(container, Destination::Index(index))
    }

    /// The id of this list.
    pub fn container_id(&self) -> Option<ContainerId> {
        ContainerId::of(self.0.path())
    }
}

impl Place<'_> {
    fn move_here(&mut self, container: &ContainerId, destination: Destination<'_>) -> Result<(), MoveError> {
        self.rouse_on(container.home());
        let trashed = || Some(container.home().clone()).filter(|home| self.state().is_in_trash(home));
        let home = container.path(self.state()).or_else(trashed).ok_or(MoveError::NotFound)?;
        let record = self.at(&home).number();
        self.check_move(record)?;
        if !self.shows_at(record, &destination) {
            self.at_node(record).keep_parent();
            self.at_node(record).lift();
            if let Destination::Key(key) = destination
                && self.view().shown(&Name::from(key)).is_some()
            {
                // The map loses an entry, and has to stay even if a concurrent move takes the new one too.
                self.keep_under_key();
                self.trash_replaced(key);
            }
            self.put_record(record, destination);
        }
        Ok(())
    }

    /// Checks that a record would be shown in this map or list.
    pub(crate) fn check_move(&self, record: NodeIdx) -> Result<(), MoveError> {
        let (state, path) = (self.state(), self.path());
        if self.is_inside(record) {
            return Err(MoveError::IntoItself);
        }
        if state.pointer(&path).is_none() || !state.is_in_view(&path) {
            return Err(MoveError::NoDestination);
        }
        if fits_at(state.nodes(), record, self.depth() + 1) { Ok(()) } else { Err(MoveError::TooDeep) }
    }

    /// Whether this place is a record, or is shown in it.
    pub(crate) fn is_inside(&self, record: NodeIdx) -> bool {
        self.nodes().shown_upwards(self.number()).any(|above| above == record)
    }

    /// Whether a record is at a destination in this map or list already.
    fn shows_at(&self, record: NodeIdx, destination: &Destination<'_>) -> bool {
        let nodes = self.state().nodes();
        let Some(slot) = nodes.shown_in(record).filter(|slot| slot.parent == self.number()) else {
            return false;
        };
        match (destination, nodes.shown_item(record)) {
            (Destination::Key(key), _) => slot.name.as_str() == Some(key),
            (Destination::Index(index), Some(element)) => {
                let last = self.view().list_len().saturating_sub(1);
                self.view().index_of(element) == Some(last.min(*index))
            }
            _ => false,
        }
    }
}

/// Whether a record can be shown at a depth.
fn fits_at(nodes: &Nodes, record: NodeIdx, depth: usize) -> bool {
    // Measuring a record takes time in proportion to its size, so it is left out while no record comes near the limit.
    let descent = depth.saturating_sub(nodes.shown_depth(record));
    let deepest = depth.max(nodes.greatest_record_depth() + descent);
    descent == 0 || deepest <= Doc::MAX_DEPTH / 2 || depth + height(&nodes.view(record)) <= Doc::MAX_DEPTH
}

/// The number of levels below a container.
fn height(container: &View<'_>) -> usize {
    let visible = container.children().filter(|(_, child)| child.is_visible());
    visible.map(|(_, child)| 1 + height(&child)).max().unwrap_or(0)
}
