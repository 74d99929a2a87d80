//! Reads a document as plain data, or through typed views.

use std::fmt;

use crdt_core::Dot;
use crdt_core::log::Log;
#[cfg(feature = "serde")]
use serde::de::DeserializeOwned;

use super::Doc;
#[cfg(feature = "serde")]
use crate::api::read::aliases::hydrate_found;
use crate::api::read::display::write_outline;
use crate::api::read::refs::Ref;
use crate::api::read::tree::TreeView;
use crate::api::schema::{FieldRef, Schema};
use crate::changes::change::Conflict;
use crate::state::path::Path;
use crate::text::Text;
#[cfg(feature = "serde")]
use crate::value::convert::ValueError;
use crate::value::{Scalar, Value};

impl Doc {
    /// Returns the whole document as plain data. Texts become strings, and trees become lists of rows (see
    /// [`TreeView`]). Containers without visible content are left out, unless they are list
    /// elements or were made by [`create_map`](crate::MapMut::create_map),
    /// [`create_list`](crate::MapMut::create_list) or [`create_text`](crate::MapMut::create_text).
    ///
    /// If containers of several types share a name, only the first in this order is shown: text, list, map,
    /// set, counter, flag, multi-value register, register, tree, max register, min register,
    /// [`dw_flag`](crate::MapMut::dw_flag), [`rw_set`](crate::MapMut::rw_set), log. An empty text
    /// counts as a register, and an empty list or map comes last.
    pub fn value(&self) -> Value {
        self.state.value()
    }

    /// Returns the value at a JSON pointer (RFC 6901) such as `/form/name`. A string without a leading slash
    /// is a key of the root map, and the empty string selects the whole document.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("title", "Shopping"));
    /// assert_eq!(doc.get("title"), Some("Shopping".into())); // or "/title"
    /// doc.transact(0, |tx| tx.list("todo").push_map().put("what/when", "milk"));
    /// assert_eq!(doc.get("/todo/0/what~1when"), Some("milk".into())); // `~1` is a slash in a key
    /// assert_eq!(doc.get("/todo/1"), None);
    /// ```
    pub fn get(&self, pointer: &str) -> Option<Value> {
        self.state.get(pointer)
    }

    /// Returns the text at a JSON pointer or root key; `None` if no text was ever written there.
    pub fn text(&self, pointer: &str) -> Option<&Text> {
        self.state.text(pointer)
    }

    /// Returns the log at a JSON pointer or root key; `None` if there is none, or if a container of another
    /// type hides it.
    pub fn log(&self, pointer: &str) -> Option<&Log<Scalar>> {
        self.state.log(pointer)
    }

    /// Lists the conflicts between concurrent edits that no later edit has resolved. [`Conflict`] describes
    /// which are reported.
    ///
    /// This scans all containers and the removal log, and searches the event graph once for each removed tree
    /// node. A later call repeats the answer without a scan if one replica has since only edited texts and plain values
    /// that are in no conflict.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(1_000, |tx| tx.put("title", "Launch"));
    /// bob.transact(2_000, |tx| tx.put("title", "Ship it"));
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// let conflicts = alice.conflicts();
    /// assert_eq!((conflicts[0].path.as_str(), &conflicts[0].winner.value), ("/title", &"Ship it".into()));
    /// assert_eq!(conflicts[0].losers[0].value, "Launch".into());
    /// alice.transact(3_000, |tx| tx.put("title", "Ship the launch")); // settles it
    /// assert!(alice.conflicts().is_empty());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.observers.conflicts(&self.state)
    }

    /// Refers to whatever is at a JSON pointer.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.map("trip").list("todo").push("tickets"));
    /// assert_eq!(doc.at_pointer("/trip/todo").list_len(), Some(1));
    /// ```
    pub fn at_pointer(&self, pointer: &str) -> Ref<'_> {
        Ref::new(&self.state, pointer)
    }

    /// The root with this name, as the start of a path.
    pub fn root(&self, name: &str) -> Ref<'_> {
        self.at_pointer("").at(name)
    }

    /// The tree at a JSON pointer, or in the root of that name. `None` if no node is shown.
    pub fn tree(&self, pointer: &str) -> Option<TreeView<'_>> {
        TreeView::at_pointer(&self.state, pointer)
    }

    /// The id of the element at an index of the list at `pointer`. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.list("todo").push("tea"));
    /// let tea = doc.element_id("/todo", 0).unwrap();
    /// doc.transact(0, |tx| tx.list("todo").insert(0, "milk"));
    /// assert_eq!(doc.element_index("/todo", tea), Some(1));
    /// doc.transact(0, |tx| tx.list("todo").delete(1));
    /// assert_eq!(doc.element_index("/todo", tea), None);
    /// ```
    pub fn element_id(&self, pointer: &str, index: usize) -> Option<Dot> {
        let (path, _) = self.state.list_path(pointer).filter(|(_, len)| index < *len)?;
        self.state.element(&path, index)
    }

    /// The index of an element in the list at `pointer`; `None` if it is not there. `O(log n)`.
    pub fn element_index(&self, pointer: &str, element: Dot) -> Option<usize> {
        self.state.index(&self.state.list_path(pointer)?.0, element)
    }

    /// Reads the value at a JSON pointer or root key into a `Deserialize` type. The empty path reads the whole
    /// document. If there is no value, an `Option` reads as `None`.
    ///
    /// # Errors
    /// There is no value at the path, or it does not fit the type. The error names the part that does not fit.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// #[derive(serde::Deserialize)]
    /// struct Person {
    ///     name: String,
    ///     born: Option<u16>,
    /// }
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.map("owner").put("name", "Ada"));
    /// let owner: Person = doc.hydrate("/owner")?;
    /// assert_eq!((owner.name.as_str(), owner.born), ("Ada", None));
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    #[cfg(feature = "serde")]
    pub fn hydrate<T: DeserializeOwned>(&self, path: &str) -> Result<T, ValueError> {
        let mut pointer = String::new();
        crate::value::pointer::keys_of(path)
            .iter()
            .for_each(|key| crate::value::pointer::point(&mut pointer, key));
        hydrate_found((&self.state, &pointer), self.get(path).as_mut(), path).map(|(value, _)| value)
    }

    /// The whole document, read as a struct of yours; see [`schema`](crate::schema).
    pub fn read_as<T: Schema>(&self) -> T::Ref<'_> {
        T::read(FieldRef::new(&self.state, Path::default()))
    }
}

/// Writes JSON. The alternate form (`{:#}`) writes one line for each value, with its authors.
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// let mut alice = Doc::new(ReplicaId::from_u128(0xa));
/// let mut bob = Doc::new(ReplicaId::from_u128(0xb));
/// alice.transact(1_000, |tx| {
///     tx.text("note").insert(0, "milk");
///     tx.map("form").put("title", "Launch");
/// });
/// bob.transact(2_000, |tx| {
///     tx.counter("votes").add(3);
///     tx.map("form").put("title", "Ship it");
/// });
/// alice.apply(&bob.delta_since(alice.version()))?;
/// assert_eq!(alice.to_string(), r#"{"form":{"title":"Ship it"},"note":"milk","votes":3}"#);
/// assert_eq!(format!("{alice:#}"), "\
/// form:
///   title: \"Ship it\" by 0000000b at 2000 ms, over \"Launch\" by 0000000a at 1000 ms
/// note: \"milk\" (4 by 0000000a)
/// votes: 3 (3 by 0000000b)");
/// # Ok::<(), crdt::ApplyError>(())
/// ```
impl fmt::Display for Doc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() { write_outline(f, &self.state) } else { self.value().fmt(f) }
    }
}
