//! [`ContainerId`]: names a map, list or text wherever it is.

use crdt_core::codec::{DecodeError, from_bytes, to_bytes};

use crate::state::State;
use crate::state::nodes::moves::Address;
use crate::state::path::Path;
use crate::state::pointers::Found;

/// The identity of a map, list or text. It is the same on every replica, and stays the same when the container
/// [moves](crate::MapMut::move_value), so you can store it or send it as presence.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.list("todo").push_map().put("what", "milk"));
/// let card = doc.container_id("/todo/0").unwrap();
/// doc.transact(1, |tx| tx.list("done").move_here(0, &card))?;
/// assert_eq!(doc.locate(&card).as_deref(), Some("/done/0"));
/// # Ok::<(), crdt::doc::MoveError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ContainerId(Address);

impl ContainerId {
    /// The id of the container that is stored at a path, if it is one that can move.
    pub(crate) fn of(path: Path) -> Option<ContainerId> {
        path.is_movable().then_some(ContainerId(Address(path)))
    }

    pub(crate) fn at_pointer(state: &State, pointer: &str) -> Option<ContainerId> {
        match state.resolve(pointer)? {
            Found::At(path) => ContainerId::of(path),
            Found::Whole | Found::Below(_) => None,
        }
    }

    /// Where the container is stored; `None` if the document does not show it.
    pub(crate) fn path(&self, state: &State) -> Option<Path> {
        Some(state.current_path(&self.0.0)).filter(|path| state.shows(path))
    }

    /// Where the container was stored when this id was taken, whether or not the document shows it.
    pub(crate) fn home(&self) -> &Path {
        &self.0.0
    }

    /// The id as bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        to_bytes(&self.0)
    }

    /// Reads what [`to_bytes`](Self::to_bytes) wrote.
    ///
    /// # Errors
    /// For all other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<ContainerId, DecodeError> {
        from_bytes(bytes).map(ContainerId)
    }
}

impl std::hash::Hash for ContainerId {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.to_bytes().hash(hasher);
    }
}
