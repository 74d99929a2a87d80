//! Reading inside a transaction. Everything here shows the edits that the transaction has made so far.

use crdt_core::tree::NodeId;
use crdt_core::util::sort::LeanSort;

use crate::path::Name;
use crate::schema::Schema;
use crate::state::container::Container;
use crate::{Doc, Ref, Scalar, TreeView, Value};

use super::{CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, SetMut, TreeMut, Tx};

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
        self.0.0.doc()
    }

    /// The value at a JSON pointer or root key; see [`Doc::get`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.map("form").put("name", "Ada");
    ///     assert_eq!(tx.get("/form/name"), Some("Ada".into()));
    ///     assert_eq!(tx.root("form").at("name").read::<String>().as_deref(), Some("Ada"));
    /// });
    /// ```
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
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut form = tx.map("form");
    ///     form.put("name", "Ada");
    ///     assert_eq!(form.get("name"), Some("Ada".into()));
    ///     assert!(form.contains_key("name") && form.keys().eq(["name"]));
    ///     assert!(form.len() == 1 && !form.is_empty());
    ///     assert_eq!(form.value().to_string(), r#"{"name":"Ada"}"#);
    /// });
    /// ```
    pub fn get(&self, key: &str) -> Option<Value> {
        self.0.doc().entry_value(self.0.path(), key)
    }

    /// Whether anything is visible under a key.
    pub fn contains_key(&self, key: &str) -> bool {
        self.0.doc().shown(self.0.path(), &Name::from(key)).is_some()
    }

    /// The keys with visible content, in order. The iterator does not borrow the map, so you can edit the
    /// map in a loop over its keys. `O(n)`.
    pub fn keys(&self) -> impl Iterator<Item = String> + use<> {
        let (doc, path) = (self.0.doc(), self.0.path());
        let mut names = Vec::new();
        for key in doc.keys_below(path, doc.children(path)) {
            if let Some(name) = key.name.as_str()
                && doc.is_visible(&path.child(key.clone()))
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
        match self.0.path().depth() {
            0 => self.0.doc().value(),
            _ => self.0.doc().value_of(self.0.path()).unwrap_or_else(|| Value::Map(Default::default())),
        }
    }
}

impl ListMut<'_> {
    /// The value of the element at `index`; `None` if there is no such element.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut days = tx.list("days");
    ///     days.push("Monday");
    ///     days.push("Tuesday");
    ///     assert_eq!(days.get(0), Some("Monday".into()));
    ///     assert_eq!(days.iter().position(|day| day == "Tuesday".into()), Some(1));
    ///     assert_eq!(days.value().to_string(), r#"["Monday","Tuesday"]"#);
    /// });
    /// ```
    pub fn get(&self, index: usize) -> Option<Value> {
        Some(self.0.doc().element_value(self.0.path(), self.element(index)?))
    }

    /// The values of the elements, in order. `O(n)`.
    pub fn iter(&self) -> impl Iterator<Item = Value> {
        let (doc, path) = (self.0.doc(), self.0.path());
        doc.elements(path).into_iter().map(move |element| doc.element_value(path, element))
    }

    /// The whole list as plain data.
    pub fn value(&self) -> Value {
        self.0.doc().value_of(self.0.path()).unwrap_or(Value::List(Vec::new()))
    }
}

impl TreeMut<'_> {
    /// The tree for reading; `None` if it never had a node.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, tree::Position};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let chapter = book.create(None, Position::Last);
    ///     assert!(book.contains(chapter));
    ///     assert!(book.view().unwrap().walk().eq([(0, chapter)]));
    /// });
    /// ```
    pub fn view(&self) -> Option<TreeView<'_>> {
        self.0.doc().tree_view(self.0.path().clone())
    }

    /// Whether a node exists and has not been removed.
    pub fn contains(&self, node: NodeId) -> bool {
        self.view().is_some_and(|tree| tree.contains(node))
    }
}

impl CounterMut<'_> {
    /// The sum; 0 if nothing was added.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.counter("votes").add(2);
    ///     assert_eq!(tx.counter("votes").get(), 2);
    /// });
    /// ```
    pub fn get(&self) -> i64 {
        match self.0.container() {
            Some(Container::Counter(counter)) => counter.get(),
            _ => 0,
        }
    }
}

impl SetMut<'_> {
    /// Whether a value is a member.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut tags = tx.set("tags");
    ///     tags.insert("new");
    ///     assert!(tags.contains("new") && tags.iter().eq([&"new".into()]));
    ///     assert!(tags.len() == 1 && !tags.is_empty());
    /// });
    /// ```
    pub fn contains(&self, member: impl Into<Scalar>) -> bool {
        match self.0.container() {
            Some(Container::Set(set)) => set.contains(&member.into()),
            Some(Container::RwSet(set)) => set.contains(&member.into()),
            _ => false,
        }
    }

    /// The members, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Scalar> {
        let (add_wins, remove_wins) = match self.0.container() {
            Some(Container::Set(set)) => (Some(set.iter()), None),
            Some(Container::RwSet(set)) => (None, Some(set.iter())),
            _ => (None, None),
        };
        add_wins.into_iter().flatten().chain(remove_wins.into_iter().flatten())
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        match self.0.container() {
            Some(Container::Set(set)) => set.len(),
            Some(Container::RwSet(set)) => set.len(),
            _ => 0,
        }
    }

    /// Whether the set has no members.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }
}

impl FlagMut<'_> {
    /// Whether the flag is enabled.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.flag("done").enable();
    ///     assert!(tx.flag("done").get());
    /// });
    /// ```
    pub fn get(&self) -> bool {
        match self.0.container() {
            Some(Container::Flag(flag)) => flag.is_enabled(),
            Some(Container::DwFlag(flag)) => flag.is_enabled(),
            _ => false,
        }
    }
}

impl ExtremeMut<'_> {
    /// The number; `None` if none was set.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.max("best").set(7);
    ///     tx.max("best").set(5);
    ///     assert_eq!(tx.max("best").get(), Some(7));
    /// });
    /// ```
    pub fn get(&self) -> Option<i64> {
        match self.0.container()? {
            Container::Max(register) => register.get().copied(),
            Container::Min(register) => register.get().copied(),
            _ => None,
        }
    }
}

impl LogMut<'_> {
    /// The entries, ordered by time.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut chat = tx.log("chat");
    ///     chat.append("hello");
    ///     assert_eq!(chat.iter().next_back(), Some(&"hello".into()));
    ///     assert!(chat.len() == 1 && !chat.is_empty());
    /// });
    /// ```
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
