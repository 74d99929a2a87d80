//! Documents as types: declare a struct once, and read and edit a document through it, checked by the compiler. This
//! only names places of a [`Doc`]: an edit writes the same bytes as the same edit by name, so undo, history,
//! subscriptions and sync work as for any document.
//!
//! ```
//! use crdt::doc::schema::{Counter, Flag, List, Map, Plain, Register, Schema, Set, Text, Tree, Values};
//! use crdt::{Doc, ReplicaId};
//!
//! #[derive(Schema)]
//! struct Board {
//!     title: Register<String>, // the later write wins
//!     notes: Text,             // edited together, with marks
//!     tags: Set<String>,
//!     votes: Counter,
//!     colour: Values<Colour>,  // keeps all concurrent writes
//!     cards: List<Card>,       // elements that move
//!     people: Map<Person>,     // by key
//!     owner: Person,           // a nested struct is a map
//!     outline: Tree<Section>,  // nodes that move
//! }
//!
//! #[derive(Schema)]
//! struct Card {
//!     what: Register<String>,
//!     done: Flag,
//!     parts: List<Card>, // nested to any depth
//! }
//!
//! #[derive(Schema)]
//! struct Person {
//!     born: Register<i64>,
//! }
//!
//! #[derive(Schema)]
//! struct Section {
//!     title: Text,
//! }
//!
//! #[derive(Plain, PartialEq, Debug)]
//! enum Colour {
//!     Red,
//!     Blue,
//! }
//!
//! let mut doc = Doc::new(ReplicaId::from_u128(1));
//! doc.transact(1_000, |tx| {
//!     let mut board = tx.edit_as::<Board>();
//!     board.title().set("Launch");
//!     board.notes().insert(0, "hi");
//!     board.votes().add(2);
//!     board.colour().offer(Colour::Blue);
//!     board.cards().push().what().set("milk");
//!     board.people().entry("ada").born().set(1815);
//! });
//! let board = doc.read_as::<Board>();
//! assert_eq!(board.title().get().as_deref(), Some("Launch"));
//! assert_eq!(board.votes().get(), 2);
//! assert_eq!(board.colour().iter().collect::<Vec<_>>(), [Colour::Blue]);
//! let card = board.cards().at(0).unwrap();
//! assert!(card.what().get().as_deref() == Some("milk") && !card.done().get());
//! assert_eq!(card.what().pointer(), "/cards/0/what"); // as in patches and conflicts
//! assert_eq!(board.people().keys().collect::<Vec<_>>(), ["ada"]);
//! assert_eq!(board.owner().born().get(), None);
//! ```
//!
//! | field | holds | read | edited |
//! |---|---|---|---|
//! | [`Register<T>`] | a plain value; the later write wins | `get` | `set` |
//! | [`Values<T>`] | all concurrent writes of a plain value | `iter` | `offer` |
//! | [`Set<T>`], [`RwSet<T>`] | plain values | `iter`, `contains` | `insert`, `remove` |
//! | [`Counter`] | a sum | `get` | `add` |
//! | [`Flag`], [`DwFlag`] | a truth value | `get` | `enable`, `disable` |
//! | [`Max`], [`Min`] | the greatest, the least number | `get` | `set` |
//! | [`Log<T>`] | plain values ordered by time | `iter`, `stamped` | `append` |
//! | [`Text`] | characters with marks | `get` | [`TextMut`](crate::TextMut) |
//! | [`List<T>`] | structs, texts, maps, lists, registers | `at`, `iter` | `push`, `insert`, `at`, `remove`, `move_to` |
//! | [`Map<T>`] | any field, by key | `get`, `keys`, `iter` | `entry`, `get`, `remove` |
//! | [`Tree<T>`] | structs or maps | `get`, `walk`, `view` | `create`, `get`, `move_to`, `remove` |
//! | a struct | its fields | their names | their names |
//!
//! Concurrent edits merge as [`Doc`] says for each type. Every field can be cleared ([`FieldMut::clear`]), read in
//! the open transaction ([`FieldMut::read`]), and tells its place ([`FieldRef::pointer`]). A missing value reads as
//! nothing: `None`, zero, lowered, empty. Values are [`trait@Plain`]: numbers, strings, bytes, your
//! enums, and `Option`s of these.
//!
//! # Keeping a handle
//!
//! A method such as `cards()` borrows the handle that it is called on, so that you can use that handle again.
//! Each method that returns a handle also has a form with the prefix `into_`, which consumes the handle
//! instead. Use that form to keep the end of a chain in a variable, or to return it from a function:
//!
//! ```
//! use crdt::doc::schema::{Map, Schema, Text};
//! # use crdt::{Doc, ReplicaId};
//! #[derive(Schema)]
//! struct Board {
//!     cards: Map<Card>,
//! }
//! #[derive(Schema)]
//! struct Card {
//!     title: Text,
//! }
//! let mut doc = Doc::new(ReplicaId::from_u128(1));
//! doc.transact(0, |tx| {
//!     let mut title = tx.edit_as::<Board>().into_cards().into_entry("a").into_title();
//!     title.insert(0, "milk");
//!     title.insert(0, "Buy ");
//! });
//! assert_eq!(doc.get("/cards/a/title"), Some("Buy milk".into()));
//! ```
//!
//! # Following one field
//!
//! Patches name places by JSON pointer, which every field has:
//!
//! ```
//! use crdt::doc::schema::{List, Register, Schema};
//! # use crdt::{Doc, ReplicaId};
//! #[derive(Schema)]
//! struct Board {
//!     title: Register<String>,
//!     days: List<Register<String>>,
//! }
//! let mut doc = Doc::new(ReplicaId::from_u128(1));
//! let days = doc.read_as::<Board>().days().pointer();
//! let (sender, heard) = std::sync::mpsc::channel();
//! let _subscription = doc.subscribe(move |change| {
//!     if change.patches.iter().any(|patch| patch.touches(&days)) {
//!         sender.send("days").unwrap();
//!     }
//! });
//! doc.transact(0, |tx| tx.edit_as::<Board>().title().set("A week"));
//! doc.transact(1, |tx| tx.edit_as::<Board>().days().push("Monday"));
//! doc.transact(2, |tx| tx.edit_as::<Board>().days().at(0).unwrap().set("monday"));
//! assert_eq!(heard.try_iter().count(), 2);
//! ```
//!
//! # Versions of a struct
//!
//! Older and newer versions of an app can edit one document. Nothing is checked or converted; each version sees the
//! places that it names.
//!
//! - **A new field** reads as nothing until somebody writes it. A version that does not know a field, not yet or no
//!   longer, leaves it as it is, also in copies, saved files and undo.
//! - **Renaming a field in Rust** is free: `#[crdt(name = "title")]` keeps the name in the document. Another name in
//!   the document is another place: read the old field where the new one is empty.
//! - **A text, counter, flag or set continues from a plain value.** If `title: Register<String>` becomes
//!   `title: Text`, the text shows the string, and its first edit replaces the register. Older versions then read
//!   `None`.
//! - **Any other type is another place** with the same name. Each version reads and writes its own, [`Doc::value`]
//!   shows one of them, and [`Doc::conflicts`] lists the other. Type parameters do not count: `List<Card>` and
//!   `List<Text>` are one list, in which each element has two places.
//! - **A plain value of another type** is in the same place: a `Register<i64>` that holds a string reads as `None`,
//!   and the next write replaces it. The same goes for an enum and a name that only newer versions know; sets and
//!   [`Values`] leave out such members.
//!
//! # Costs
//!
//! Stepping to a field only copies the path, whatever the size of the document. Reading it costs `O(log n)` for each
//! level on the way, not what is beside it.
//!
//! A document nests at most [`Doc::MAX_DEPTH`] levels. What is too deep for all its fields can be read but not
//! edited: `at` and `get` return `None`. Creating something deeper (`push`, `entry`) is a programming error and
//! panics, as it does for edits by name; if users decide on the depth, check [`FieldRef::depth`] first.

use std::fmt;
use std::marker::PhantomData;

use super::doc::Doc;
use super::edit::{Place, Tx};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::{State, container};
use crate::value::{Scalar, Value};

/// A field that is read by [`FieldRef`] and edited by [`FieldMut`].
macro_rules! field {
    ([$($generics:tt)*] $type:ty: $variant:ident) => {
        impl<$($generics)*> Field for $type {
            type Ref<'a> = FieldRef<'a, Self>;
            type Mut<'a> = FieldMut<'a, Self>;
            const KIND: Kind = Kind(ContainerType::$variant);

            fn read(at: FieldRef<'_, Self>) -> FieldRef<'_, Self> {
                at
            }

            fn edit(at: FieldMut<'_, Self>) -> FieldMut<'_, Self> {
                at
            }
        }
    };
}

mod chain;
mod getters;
mod leaf;
mod moves;
mod nested;
mod plain;

#[cfg(feature = "derive")]
#[doc = include_str!("schema/plain.md")]
pub use crdt_derive::Plain;
#[cfg(feature = "derive")]
#[doc = include_str!("schema/derive.md")]
pub use crdt_derive::Schema;
pub use leaf::{Counter, DwFlag, Flag, Log, Max, Min, Register, RwSet, Set, Text, Values};
pub use moves::Id;
pub use nested::{List, Map, Tree};
pub use plain::Plain;

/// What can be declared as a place in a document: the types of this module, and structs that derive `Schema`.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::schema::{Counter, Field, FieldMut, List, Map, Schema};
/// // A field can be passed to a function; its type says what it is.
/// fn count(votes: &mut FieldMut<'_, Counter>) {
///     votes.add(1);
/// }
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| count(&mut tx.edit_as::<Map<Counter>>().entry("ada")));
/// assert_eq!(doc.get("/ada"), Some(1.into()));
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a field of a document",
    label = "not a field",
    note = "a plain value such as `u64`, `String` or `Option<String>` goes into a `Register<T>`",
    note = "fields are `Register<T>`, `Values<T>`, `Set<T>`, `RwSet<T>` and `Log<T>` of plain values, `Counter`, `Flag`, `DwFlag`, `Max`, `Min`, `Text`, `List<T>`, \
            `Map<T>`, `Tree<T>`, and structs that derive `Schema`"
)]
pub trait Field: Sized {
    /// Its reader.
    type Ref<'a>;
    /// Its editor, in a transaction.
    type Mut<'a>;
    #[doc(hidden)]
    const KIND: Kind;
    /// How many levels of declared fields are below it.
    #[doc(hidden)]
    const LEVELS: usize = 0;
    #[doc(hidden)]
    fn read(at: FieldRef<'_, Self>) -> Self::Ref<'_>;
    #[doc(hidden)]
    fn edit(at: FieldMut<'_, Self>) -> Self::Mut<'_>;
}

/// What an element of a [`List`] can hold: a [`Container`], or a plain value in a [`Register`].
#[diagnostic::on_unimplemented(
    message = "an element of a list cannot be `{Self}`",
    label = "not an element",
    note = "elements are structs, `Text`, `List<T>`, `Map<T>`, and plain values in a `Register<T>`"
)]
pub trait Element: Field {}

/// An [`Element`] that is created empty and then filled: a struct, a [`Text`], a [`List`], a [`Map`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be created empty and then filled",
    note = "structs, `Text`, `List<T>` and `Map<T>` can"
)]
pub trait Container: Element {}

/// What a whole document can be, or a node of a [`Tree`]: a struct that derives `Schema`, or a [`Map`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is neither a struct that derives `Schema` nor a `Map`",
    label = "not a struct or map"
)]
pub trait Schema: Container {}

/// The kind of a place.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Kind(ContainerType);

impl Kind {
    pub const MAP: Kind = Kind(ContainerType::Map);
}

/// The greatest of some numbers.
#[doc(hidden)]
pub const fn most(numbers: &[usize]) -> usize {
    match numbers {
        [] => 0,
        [first, rest @ ..] => {
            let most = most(rest);
            if *first > most { *first } else { most }
        }
    }
}

/// Reads a field. Each type of field adds its own methods; the reader of a struct dereferences to this.
pub struct FieldRef<'a, F> {
    state: &'a State,
    path: Path,
    field: PhantomData<fn() -> F>,
}

impl<'a, F> FieldRef<'a, F> {
    pub(super) fn new(state: &'a State, path: Path) -> Self {
        FieldRef { state, path, field: PhantomData }
    }

    fn container(&self) -> Option<&'a container::Container> {
        self.state.container(self.path.keys())
    }

    fn child<T: Field>(&self, key: Key) -> T::Ref<'a> {
        T::read(FieldRef::new(self.state, self.state.child_path(&self.path, key)))
    }

    /// The place as a JSON pointer, as in [`Doc::get`], patches and conflicts. If a field of another type has the
    /// same name and precedence, they mean that one.
    pub fn pointer(&self) -> String {
        // There are readers only for elements and nodes that exist, and the document cannot change meanwhile.
        self.state.pointer(&self.path).unwrap_or_default()
    }

    /// The level of the place: 1 for a root, 2 for an element of a list there. The maximum is [`Doc::MAX_DEPTH`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{List, Schema};
    /// #[derive(Schema)]
    /// struct Part {
    ///     parts: List<Part>,
    /// }
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut whole = tx.edit_as::<Part>();
    ///     let mut parts = whole.parts();
    ///     if parts.read().depth() + 2 <= Doc::MAX_DEPTH {
    ///         parts.push(); // there is room for one, and for its parts
    ///     }
    ///     assert_eq!(parts.read().at(0).unwrap().depth(), 2);
    /// });
    /// ```
    pub fn depth(&self) -> usize {
        self.state.route(&self.path).map_or(0, |route| route.depth())
    }

    /// The content as plain data, including what the type does not know; `None` if nothing is visible.
    pub fn value(&self) -> Option<Value> {
        match self.path.depth() {
            0 => Some(self.state.value()),
            _ => self.state.value_of(&self.path),
        }
    }
}

impl<'a, F: Schema> FieldRef<'a, F> {
    /// A place below this one by its name in the document, declared or not. The derived code calls this.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Register, Schema, Text};
    /// #[derive(Schema)]
    /// struct Page {
    ///     body: Text,
    /// }
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("draft of an older version", true));
    /// let page = doc.read_as::<Page>();
    /// assert_eq!(page.field::<Register<bool>>("draft of an older version").get(), Some(true));
    /// ```
    pub fn field<T: Field>(&self, name: &str) -> T::Ref<'a> {
        self.child::<T>(Key::new(name, T::KIND.0))
    }
}

impl<F> Clone for FieldRef<'_, F> {
    fn clone(&self) -> Self {
        FieldRef::new(self.state, self.path.clone())
    }
}

/// Only the pointer: the document would be long.
impl<F> fmt::Debug for FieldRef<'_, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FieldRef").field(&self.pointer()).finish()
    }
}

/// Edits a field, in a transaction. Each type of field adds its own methods; the editor of a struct dereferences to
/// this.
pub struct FieldMut<'a, F> {
    place: Place<'a>,
    field: PhantomData<fn() -> F>,
}

impl<'a, F> FieldMut<'a, F> {
    fn new(place: Place<'a>) -> Self {
        FieldMut { place, field: PhantomData }
    }

    /// The same field, borrowed from this handle.
    fn reborrow(&mut self) -> FieldMut<'_, F> {
        FieldMut::new(self.place.here())
    }

    fn into_child<T: Field>(self, key: Key) -> T::Mut<'a> {
        T::edit(FieldMut::new(self.place.into_child(key)))
    }

    /// What is below, unless that is too deep for its fields to be edited.
    fn into_found<T: Field>(self, key: Key) -> Option<T::Mut<'a>> {
        let deepest = self.place.depth() + 1 + T::LEVELS;
        (deepest <= Doc::MAX_DEPTH).then(|| self.into_child::<T>(key))
    }

    /// Removes everything visible there, including what the type does not know. Concurrent edits stay. An element of
    /// a list stays in the list, but is empty.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// use crdt::doc::schema::{Map, Register};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// type People = Map<Map<Register<i64>>>;
    /// alice.transact(0, |tx| tx.edit_as::<People>().entry("ada").entry("born").set(1815));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// alice.transact(1, |tx| tx.edit_as::<People>().entry("ada").clear());
    /// bob.transact(1, |tx| tx.edit_as::<People>().entry("ada").entry("died").set(1852)); // concurrently
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.value().to_string(), r#"{"ada":{"died":1852}}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn clear(&mut self) {
        match self.place.path().parent() {
            // Without any value, the element would disappear when it is moved.
            Some((_, Key { name: Name::Item(_), ty: ContainerType::Register })) => {
                self.place.put(Scalar::Null)
            }
            Some(_) => self.place.clear(),
            None => {
                let state = self.place.state();
                for key in state.keys_below(&Path::default()) {
                    self.place.evict(&key.name);
                    self.place.child(key).clear();
                }
            }
        }
    }
}

impl<F: Field> FieldMut<'_, F> {
    /// Reads the field as it is in the open transaction.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Map, Register};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut sizes = tx.edit_as::<Map<Register<i64>>>();
    ///     sizes.entry("a").set(7);
    ///     let larger = sizes.read().get("a").unwrap().get().unwrap() + 1;
    ///     sizes.entry("a").set(larger);
    /// });
    /// assert_eq!(doc.get("/a"), Some(8.into()));
    /// ```
    pub fn read(&self) -> F::Ref<'_> {
        F::read(FieldRef::new(self.place.state(), self.place.path().clone()))
    }
}

impl<F: Schema> FieldMut<'_, F> {
    /// A place below this one by its name in the document, declared or not. The derived code calls this.
    pub fn field<T: Field>(&mut self, name: &str) -> T::Mut<'_> {
        self.reborrow().into_field::<T>(name)
    }
}

impl<F> fmt::Debug for FieldMut<'_, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pointer = self.place.state().pointer(&self.place.path()).unwrap_or_default();
        f.debug_tuple("FieldMut").field(&pointer).finish()
    }
}

impl Tx<'_> {
    /// The whole document, edited as a struct of yours; see [`schema`](crate::schema).
    pub fn edit_as<T: Schema>(&mut self) -> T::Mut<'_> {
        T::edit(FieldMut::new(self.place(&Path::default())))
    }
}
