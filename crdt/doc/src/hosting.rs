//! What `AnyDoc` needs from a [`Doc`](crate::Doc) in order to host it in a sync node. None of this is public
//! API of the `crdt` crate.

mod bulk;
mod conceal;
pub(crate) mod dead_marks;
mod savepoint;

use crdt_core::Delta;

use crate::api::doc::Doc;
#[cfg(feature = "serde")]
use crate::api::edit::{ListMut, MapMut};
use crate::compress::MAX_RATIO_OF_LONG;
use crate::encoding::history::{self, has_history, split};
use crate::encoding::snapshot::unpacked;
use crate::encoding::stored::{self, is_stored};
#[cfg(feature = "serde")]
use crate::state::path::ContainerType;
use crate::value::Value;

pub use crate::api::doc::lineage::Lineage;
pub use crate::api::read::rich::Formatter;
pub use crate::encoding::runs::{with_runs, without_runs};
#[cfg(feature = "serde")]
pub use crate::matching::elements::{Passage, is_other_record, match_passages};
pub use crate::matching::ids::{IdScope, UNASSIGNED_IDS, block_id, record_id};
pub use crate::matching::text::diff_lines;
#[cfg(feature = "serde")]
pub use crate::reconcile::shape::Rule as ShapeRule;
pub use bulk::{freed_bytes, live_bytes};
pub use savepoint::Savepoint;

impl Doc {
    /// Like [`value`](Self::value), but each formatted text is a list of runs. With the feature `json`, one that has
    /// blocks is the JSON of a ProseMirror document.
    pub fn rich_value(&self) -> Value {
        self.with_formatting("", self.value())
    }

    /// Turns the plain value at a JSON pointer into that of the [rich view](Self::rich_value).
    #[doc(hidden)]
    pub fn with_formatting(&self, pointer: &str, mut value: Value) -> Value {
        #[cfg(feature = "json")]
        let blocks = |pointer: &str| crate::blocks::value_of(self, pointer);
        #[cfg(not(feature = "json"))]
        let blocks = |_: &str| None;
        if self.may_have_marks() {
            Formatter::default().format(self.state(), &mut value, &mut pointer.to_owned(), &blocks);
        }
        value
    }

    /// If not, the rich view is the plain one.
    #[doc(hidden)]
    pub fn may_have_marks(&self) -> bool {
        self.state().may_have_marks()
    }
}

#[cfg(feature = "serde")]
impl MapMut<'_> {
    /// Like [`replace_with_map`](Self::replace_with_map), for an object with fixed fields. In a declared document, undoing
    /// its creation deletes it as a whole, as for a struct, so that a concurrent edit cannot leave a part of it.
    #[doc(hidden)]
    pub fn replace_with_struct(&mut self, key: &str) -> MapMut<'_> {
        if !self.0.state().is_declared() || self.0.view().shown(&key.into()).is_some() {
            return self.replace_with_map(key);
        }
        self.begin_replacement(key);
        self.0.delete_key_on_undo(key);
        self.create_map(key)
    }

    /// Like [`list`](Self::list), for a part of a new value. An undo removes it, even if a later edit has kept it.
    #[doc(hidden)]
    pub fn new_list(&mut self, key: &str) -> ListMut<'_> {
        self.0.unkeep_on_undo(key, ContainerType::List);
        self.list(key)
    }

    /// Like [`new_list`](Self::new_list), for a map.
    #[doc(hidden)]
    pub fn new_map(&mut self, key: &str) -> MapMut<'_> {
        self.0.unkeep_on_undo(key, ContainerType::Map);
        self.map(key)
    }
}

/// How many bytes the compressed parts of a delta count for in memory.
pub fn compressed_weight(delta: &Delta) -> usize {
    if is_stored(delta) {
        return stored::unpacked(delta) / MAX_RATIO_OF_LONG;
    }
    // The events and the history are compressed separately, each up to the limit.
    let unpacked = split(delta).map_or(0, |(events, history)| unpacked(&events).max(history.unpacked()));
    unpacked / MAX_RATIO_OF_LONG
}

/// The delta without its history, or `None` if it has none.
pub fn without_history(delta: &Delta) -> Option<Delta> {
    has_history(delta).then(|| history::without_history(delta).into_owned())
}
