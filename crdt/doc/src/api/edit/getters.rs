//! Reading inside a transaction. Everything here shows the edits that the transaction has made so far.

use crdt_core::internal::sort::LeanSort;
use crdt_core::tree::NodeId;

use super::{CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, SetMut, TreeMut, Tx};
use crate::api::doc::Doc;
use crate::api::read::refs::Ref;
use crate::api::read::tree::TreeView;
use crate::api::schema::Schema;
use crate::state::container::Container;
use crate::state::generation::deleted_among;
use crate::state::path::Name;
use crate::value::{Scalar, Value};

impl Tx<'_> {
    /// The document with the edits made so far, for all of its reading methods.
    ///
    /// Do not save it, copy it or send its deltas from inside a transaction. They would hold a part of the
    /// transaction, and if [`try_transact`](Doc::try_transact) then fails, later edits reuse the ids of that
    /// part and replicas diverge.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "hello");
    ///     tx.text("note").mark(0..1, "bold", true, Expand::After);
    ///     assert_eq!(tx.doc().spans("/note").unwrap().count(), 2);
    /// });
    /// ```
    pub fn doc(&self) -> &Doc {
        self.0.0.doc
    }

    /// The value at a JSON pointer or root key; see [`Doc::get`].
    pub fn get(&self, pointer: &str) -> Option<Value> {
        self.doc().get(pointer)
    }

    /// The root with this name, as the start of a path for reading; see [`Doc::root`].
    pub fn root(&self, name: &str) -> Ref<'_> {
        self.doc().root(name)
    }

    /// The whole document, read through a schema; see [`Doc::read_as`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Counter, Map};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.counter("votes").add(2);
    ///     assert_eq!(tx.read_as::<Map<Counter>>().get("votes").unwrap().get(), 2);
    /// });
    /// ```
    pub fn read_as<T: Schema>(&self) -> T::Ref<'_> {
        self.doc().read_as::<T>()
    }
}

impl MapMut<'_> {
    /// The value under a key; `None` if nothing is visible there.
    pub fn get(&self, key: &str) -> Option<Value> {
        self.0.view().entry_value(key)
    }

    /// Whether anything is visible under a key.
    pub fn contains_key(&self, key: &str) -> bool {
        self.0.view().shown(&Name::from(key)).is_some()
    }

    /// The keys with visible content, in order. The iterator does not borrow the map, so you can edit the
    /// map in a loop over its keys. `O(n)`.
    pub fn keys(&self) -> impl Iterator<Item = String> + use<> {
        let mut is_deleted = deleted_among(Some(self.0.node()));
        let mut names = Vec::new();
        for (key, child) in self.0.view().children() {
            if let Some(name) = key.name.as_str()
                && !is_deleted(&key)
                && child.is_visible()
            {
                names.push(name.to_string());
            }
        }
        names.lean_sort_unstable(); // keys that were deleted and created again come last
        names.dedup(); // one name can hold containers of several types
        names.into_iter()
    }

    /// The number of [keys](Self::keys). `O(n)`.
    pub fn len(&self) -> usize {
        self.keys().count()
    }

    /// Whether the map has no [keys](Self::keys). `O(n)`.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The whole map as plain data; see [`Doc::value`].
    pub fn value(&self) -> Value {
        Value::Map(self.0.view().entries())
    }
}

impl ListMut<'_> {
    /// The value of the element at `index`; `None` if there is no such element.
    pub fn get(&self, index: usize) -> Option<Value> {
        Some(self.0.view().element_value(self.element(index)?))
    }

    /// The values of the elements, in order. `O(n)`.
    pub fn iter(&self) -> impl Iterator<Item = Value> {
        let list = self.0.view();
        list.elements().into_iter().map(move |element| list.element_value(element))
    }

    /// The whole list as plain data.
    pub fn value(&self) -> Value {
        self.0.view().value().unwrap_or(Value::List(Vec::new()))
    }
}

impl TreeMut<'_> {
    /// The tree for reading; `None` if it never had a node.
    pub fn view(&self) -> Option<TreeView<'_>> {
        TreeView::new(self.0.state(), self.0.path())
    }

    /// Whether a node exists and has not been removed.
    pub fn contains(&self, node: NodeId) -> bool {
        self.view().is_some_and(|tree| tree.contains(node))
    }
}

impl CounterMut<'_> {
    /// The sum; 0 if nothing was added.
    pub fn get(&self) -> i64 {
        self.0.state().count(&self.0.path())
    }
}

impl SetMut<'_> {
    /// Whether a value is a member.
    pub fn contains(&self, member: impl Into<Scalar>) -> bool {
        self.0.state().has_member(&self.0.path(), &member.into())
    }

    /// The members, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Scalar> {
        self.0.state().members(&self.0.path())
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.0.state().member_count(&self.0.path())
    }

    /// Whether the set has no members.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }
}

impl FlagMut<'_> {
    /// Whether the flag is enabled.
    pub fn get(&self) -> bool {
        self.0.state().is_enabled(&self.0.path())
    }
}

impl ExtremeMut<'_> {
    /// The number; `None` if none was set.
    pub fn get(&self) -> Option<i64> {
        self.0.container()?.number()
    }
}

impl LogMut<'_> {
    /// The entries, ordered by time.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Scalar> {
        self.0.container().and_then(Container::log).into_iter().flat_map(|log| log.iter())
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.0.container().and_then(Container::log).map_or(0, |log| log.len())
    }

    /// Whether the log has no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use crdt_core::ReplicaId;

    use crate::{Doc, Expand};

    #[test]
    fn handles_show_the_edits_of_their_transaction() {
        Doc::new(ReplicaId::from_u128(1)).transact(0, |tx| {
            tx.counter("votes").add(2);
            assert_eq!(tx.counter("votes").get(), 2);
            tx.log("chat").append("hello");
            assert!(tx.log("chat").iter().eq([&"hello".into()]));
            tx.text("note").insert_with(0, "hi", [("bold", true)], |_| Expand::After);
            assert_eq!(tx.text("note").attributes(0).len(), 1);
        });
    }
}
