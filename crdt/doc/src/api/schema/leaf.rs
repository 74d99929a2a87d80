//! The schema field types that have no nested fields: registers, sets, counters, flags, logs and texts.

use std::fmt;
use std::marker::PhantomData;

use crdt_core::{Dot, Hlc};

use super::{Element, Field, FieldMut, FieldRef, Kind, Plain};
use crate::api::edit::TextMut;
use crate::state::container::Container;
use crate::state::path::ContainerType;
use crate::text;
use crate::value::Scalar;

/// A plain value; of concurrent writes the one with the later stamp wins, and
/// [`Doc::conflicts`](crate::Doc::conflicts) reports the others.
#[derive(Debug)]
pub struct Register<T>(PhantomData<fn() -> T>);

/// A plain value that keeps all concurrent writes until the next one.
#[derive(Debug)]
pub struct Values<T>(PhantomData<fn() -> T>);

/// A set of plain values; adding beats concurrent removing.
#[derive(Debug)]
pub struct Set<T>(PhantomData<fn() -> T>);

/// A sum to which everybody can add.
#[derive(Debug)]
pub struct Counter(());

/// A truth value; enabling beats concurrent disabling.
#[derive(Debug)]
pub struct Flag(());

/// A truth value; disabling beats concurrent enabling.
#[derive(Debug)]
pub struct DwFlag(());

/// A set of plain values; removing beats concurrent adding.
#[derive(Debug)]
pub struct RwSet<T>(PhantomData<fn() -> T>);

/// The greatest number ever set; see [`ExtremeMut`](crate::ExtremeMut).
#[derive(Debug)]
pub struct Max(());

/// The least number ever set; see [`Max`].
#[derive(Debug)]
pub struct Min(());

/// Entries that everybody can append, ordered by time; see [`LogMut`](crate::LogMut).
#[derive(Debug)]
pub struct Log<T>(PhantomData<fn() -> T>);

/// A text for collaborative editing, with marks. It is edited by [`TextMut`] and read as a
/// [`text::Text`]; [`Doc::spans`](crate::Doc::spans) reads the marks at its
/// [`pointer`](FieldRef::pointer).
#[derive(Debug)]
pub struct Text(());

field!([T: Plain] Register<T>: Register);
field!([T: Plain] Values<T>: Values);
field!([T: Plain] Set<T>: Set);
field!([] Counter: Counter);
field!([] Flag: Flag);
field!([] DwFlag: DwFlag);
field!([T: Plain] RwSet<T>: RwSet);
field!([] Max: Max);
field!([] Min: Min);
field!([T: Plain] Log<T>: Log);

/// Gives the reader and the editor of a field the same `get`.
macro_rules! get {
    ($($(#[$doc:meta])* $field:ty: $value:ty = |$at:ident| $read:expr;)*) => {$(
        impl FieldRef<'_, $field> {
            $(#[$doc])*
            pub fn get(&self) -> $value {
                let $at = self;
                $read
            }
        }

        impl FieldMut<'_, $field> {
            $(#[$doc])*
            pub fn get(&self) -> $value {
                self.read().get()
            }
        }
    )*};
}

get! {
    /// The sum; 0 if nothing was added.
    Counter: i64 = |at| at.state.count(&at.path);
    /// Whether the flag is enabled.
    Flag: bool = |at| at.state.is_enabled(&at.path);
    /// Whether the flag is enabled.
    DwFlag: bool = |at| at.state.is_enabled(&at.path);
    /// The number; `None` if none was set.
    Max: Option<i64> = |at| at.container()?.number();
    /// The number; `None` if none was set.
    Min: Option<i64> = |at| at.container()?.number();
}

impl<T: Plain> Element for Register<T> {}

impl<T: Plain> FieldRef<'_, Register<T>> {
    /// The value; `None` if none was written, or one that is not a `T`.
    pub fn get(&self) -> Option<T> {
        match self.container()? {
            Container::Register(register) => T::from_scalar(register.get()?),
            _ => None,
        }
    }
}

impl<T: Plain> FieldMut<'_, Register<T>> {
    /// Writes the value.
    pub fn set(&mut self, value: impl Into<T>) {
        self.place.put(value.into().into_scalar());
    }
}

impl<'a, T: Plain> FieldRef<'a, Values<T>> {
    /// The values, in the same order on every replica.
    pub fn iter(&self) -> impl Iterator<Item = T> + use<'a, T> {
        let values = match self.container() {
            Some(Container::Values(values)) => Some(values.iter()),
            _ => None,
        };
        values.into_iter().flatten().filter_map(T::from_scalar)
    }
}

impl<T: Plain> FieldMut<'_, Values<T>> {
    /// Writes a value in place of all present ones; concurrent writes are kept beside it.
    pub fn offer(&mut self, value: impl Into<T>) {
        self.place.offer(value.into().into_scalar());
    }
}

/// The methods of a set. The two kinds differ only in what `remove` promises.
macro_rules! set {
    ($set:ident, $remove:literal) => {
        impl<'a, T: Plain> FieldRef<'a, $set<T>> {
            /// The members, in their order.
            pub fn iter(&self) -> impl Iterator<Item = T> + use<'a, T> {
                self.state.members(&self.path).filter_map(T::from_scalar)
            }

            /// Whether a value is a member.
            pub fn contains(&self, member: impl Into<T>) -> bool {
                let member = member.into().into_scalar();
                let has = |member: &Scalar| self.state.has_member(&self.path, member);
                has(&member) || member.as_whole().is_some_and(|whole| has(&whole))
            }
        }

        impl<T: Plain> FieldMut<'_, $set<T>> {
            /// Whether a value is a member.
            pub fn contains(&self, member: impl Into<T>) -> bool {
                self.read().contains(member)
            }

            /// Adds a member.
            pub fn insert(&mut self, member: impl Into<T>) {
                self.place.set_member(member.into().into_scalar(), true);
            }

            #[doc = $remove]
            pub fn remove(&mut self, member: impl Into<T>) {
                let member = member.into().into_scalar();
                if let Some(whole) = member.as_whole() {
                    self.place.set_member(whole, false);
                }
                self.place.set_member(member, false);
            }
        }
    };
}

set!(Set, "Removes a member. If another replica adds it concurrently, it stays.");
set!(RwSet, "Removes a member, even if another replica adds it concurrently.");

impl FieldMut<'_, Counter> {
    /// Adds `n`, which may be negative.
    pub fn add(&mut self, n: i64) {
        self.place.count(n);
    }

    /// Sets the counter to zero, so that only concurrent additions remain; see
    /// [`CounterMut::reset`](crate::CounterMut::reset).
    pub fn reset(&mut self) {
        self.place.reset();
    }
}

impl FieldMut<'_, Flag> {
    /// Raises the flag.
    pub fn enable(&mut self) {
        self.place.set_flag(true);
    }

    /// Lowers the flag. If another replica raises it concurrently, it stays raised.
    pub fn disable(&mut self) {
        self.place.set_flag(false);
    }
}

impl FieldMut<'_, DwFlag> {
    /// Raises the flag.
    pub fn enable(&mut self) {
        self.place.set_flag(true);
    }

    /// Lowers the flag, even if another replica raises it concurrently.
    pub fn disable(&mut self) {
        self.place.set_flag(false);
    }
}

impl FieldMut<'_, Max> {
    /// Sets a number, unless the current one is greater.
    pub fn set(&mut self, n: i64) {
        self.place.put_unrecorded(n.into());
    }
}

impl FieldMut<'_, Min> {
    /// Sets a number, unless the current one is less.
    pub fn set(&mut self, n: i64) {
        self.place.put_unrecorded(n.into());
    }
}

impl<'a, T: Plain> FieldRef<'a, Log<T>> {
    /// The entries.
    pub fn iter(&self) -> impl Iterator<Item = T> + use<'a, T> {
        self.stamped().map(|(_, _, entry)| entry)
    }

    /// The entries, each with its time and the event that wrote it.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Log, Map};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(5, |tx| tx.edit_as::<Map<Log<i64>>>().entry("sizes").append(7));
    /// let sizes = doc.read_as::<Map<Log<i64>>>().get("sizes").unwrap();
    /// assert!(sizes.stamped().all(|(at, _, size)| (at.millis(), size) == (5, 7)));
    /// ```
    pub fn stamped(&self) -> impl Iterator<Item = (Hlc, Dot, T)> + use<'a, T> {
        let entries = self.container().and_then(Container::log).map(|log| log.stamped());
        entries.into_iter().flatten().filter_map(|(at, by, entry)| Some((at, by, T::from_scalar(entry)?)))
    }
}

impl<T: Plain> FieldMut<'_, Log<T>> {
    /// Appends an entry after all present ones.
    pub fn append(&mut self, entry: impl Into<T>) {
        self.place.append(entry.into().into_scalar());
    }
}

impl Field for Text {
    type Ref<'a> = FieldRef<'a, Self>;
    type Mut<'a> = TextMut<'a>;
    const KIND: Kind = Kind(ContainerType::Text);

    fn read(at: FieldRef<'_, Self>) -> FieldRef<'_, Self> {
        at
    }

    fn edit(at: FieldMut<'_, Self>) -> TextMut<'_> {
        at.place.into_edited_text()
    }
}

impl Element for Text {}
impl super::Container for Text {}

impl<'a> FieldRef<'a, Text> {
    /// The text; `None` if nothing was ever written, or only a plain string. The other methods and `Display` show
    /// such a string too.
    pub fn get(&self) -> Option<&'a text::Text> {
        self.state.texts().get(&self.path).filter(|text| text.is_written())
    }

    /// The number of characters.
    pub fn len(&self) -> usize {
        match self.state.plain_string(&self.path) {
            Some(string) => string.chars().count(),
            None => self.get().map_or(0, text::Text::len),
        }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The characters, without marks.
impl fmt::Display for FieldRef<'_, Text> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.state.plain_string(&self.path) {
            Some(string) => f.write_str(string),
            None => self.get().map_or(Ok(()), |text| text.fmt(f)),
        }
    }
}
