//! Where the initial records of a declared shape are stored, and how their places rank.
//!
//! One release starts with the columns `[todo, done]`, and the next with `[todo, review, done]`. Both store `todo` at
//! the same home in the [annex](Key::annex), so it is one record. Each release *places* it in the list as a move would,
//! and the stamps decide which placement counts:
//!
//! | stamp | placement |
//! |---|---|
//! | below [`PINNED`] | that of a release. The longer list wins, so `review` is between the others. |
//! | [`PINNED`] | the same, once a user has put something into that list |
//! | from [`MOVED`] on | a user's move |

use crdt_core::Hlc;

use crate::graph::derived::hash;
use crate::state::State;
use crate::state::nodes::{NodeIdx, Nodes};
use crate::state::path::{ContainerType, Key, Path};
use crate::value::Scalar;

pub(crate) const PINNED: Hlc = Hlc::new(1, 0);
pub(crate) const MOVED: Hlc = Hlc::new(2, 0);

const PREFIX: &str = "initial:";

/// The home of the record with an id. `keys` lead to its list and have no indexes, as in `/columns/cards`. So a card is
/// the same one in any column, and differs from a column with its id.
pub(crate) fn home(keys: &str, field: &str, id: &Scalar) -> Path {
    let identity = hash(format!("{keys}\0{field}\0{id}").as_bytes());
    let name = format!("{PREFIX}{identity:016x}");
    Path::from(Key::annex(ContainerType::Map)).child(Key::new(name.as_str(), ContainerType::Map))
}

impl Nodes {
    pub(crate) fn is_initial_record(&self, node: NodeIdx) -> bool {
        self.parent(node).is_some_and(|parent| self.is_annex(parent))
            && self.key(node).name.as_str().is_some_and(|name| name.starts_with(PREFIX))
    }

    /// Whether the placement of a record with this stamp is nobody's move.
    pub(crate) fn is_initial_placement(&self, record: NodeIdx, stamp: Hlc) -> bool {
        stamp < MOVED && self.is_initial_record(record)
    }
}

impl State {
    pub(crate) fn initial_record_at(&self, home: &Path) -> Option<NodeIdx> {
        let nodes = self.nodes();
        nodes.number_at(home).filter(|node| nodes.is_initial_record(*node) && nodes.is_live_record(*node))
    }
}
