//! [`MapMut::update`]: reads a value, lets the user change it, and writes back only those changes.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::missing_parents;
use super::narrow::{Versions, narrow};
use crate::api::edit::MapMut;
use crate::changes::undo::inverse::Inverses;
use crate::matching::ids::changed_id;
use crate::reconcile::changes;
use crate::reconcile::form::{self, Overlap};
use crate::reconcile::moves::carried::{Carried, Containers};
use crate::reconcile::moves::{declared, relocation};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node};
use crate::value::Value;
use crate::value::convert::node::Node;
use crate::value::convert::serialize::to_node;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;

impl MapMut<'_> {
    /// Reads the value at a path, calls `change` with it, and writes what `change` has changed. Returns the result
    /// of `change`. The path is as for [`put_value`](Self::put_value), and the edits are those of
    /// [`reconcile`](Self::reconcile).
    ///
    /// Whatever `change` leaves alone stays as the document has it. That includes the defaults of fields that the
    /// document lacks, keys that the type does not know, and fields that are stored under an alias. If a change
    /// inside a defaulted struct needs the other fields to be readable, they are written so that they lose against
    /// concurrent writes.
    ///
    /// If there is no value at the path, `change` gets `None`, an empty collection, or a struct of defaults.
    ///
    /// # Errors
    /// Those of [`hydrate`](Self::hydrate) and [`reconcile`](Self::reconcile). Nothing is written then. The changes
    /// are written whatever `change` returns, even if that is an error; see [`try_update`](Self::try_update).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// #[derive(serde::Serialize, serde::Deserialize, Default)]
    /// #[serde(default)]
    /// struct Settings {
    ///     theme: String,
    ///     zoom: u32,
    /// }
    /// let (mut laptop, mut phone) = (Doc::new(ReplicaId::from_u128(1)), Doc::new(ReplicaId::from_u128(2)));
    /// laptop.transact(1, |tx| tx.update("/settings", |it: &mut Settings| it.theme = "dark".into()))?;
    /// phone.transact(2, |tx| tx.update("/settings", |it: &mut Settings| it.zoom = 2))?;
    /// laptop.merge(&phone)?;
    /// assert_eq!(laptop.to_string(), r#"{"settings":{"theme":"dark","zoom":2}}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn update<T: Serialize + DeserializeOwned, R>(
        &mut self,
        path: &str,
        change: impl FnOnce(&mut T) -> R,
    ) -> Result<R, ValueError> {
        self.update_with(path, &Shape::new(), change)
    }

    /// Like [`update`](Self::update), with a [`Shape`] that names texts, counters, flags, sets and the keys of
    /// lists.
    ///
    /// # Errors
    /// Those of [`hydrate`](Self::hydrate) and [`reconcile_with`](Self::reconcile_with). Nothing is written then.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Shape};
    /// # use std::collections::BTreeMap;
    /// let shape = Shape::new().counter("/*");
    /// let vote = |votes: &mut BTreeMap<String, i64>| *votes.entry("tea".into()).or_default() += 1;
    /// let (mut alice, mut bob) = (Doc::new(ReplicaId::from_u128(1)), Doc::new(ReplicaId::from_u128(2)));
    /// alice.transact(1, |tx| tx.update_with("/votes", &shape, vote))?;
    /// bob.transact(2, |tx| tx.update_with("/votes", &shape, vote))?;
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/votes/tea"), Some(2.into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn update_with<T: Serialize + DeserializeOwned, R>(
        &mut self,
        path: &str,
        shape: &Shape,
        change: impl FnOnce(&mut T) -> R,
    ) -> Result<R, ValueError> {
        self.try_update_with(path, shape, |value| Ok(change(value)))
    }

    /// Like [`update`](Self::update), but writes nothing if `change` fails.
    ///
    /// # Errors
    /// That of `change`, and those of [`update`](Self::update).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let book = |seats: &mut Vec<u32>| -> Result<(), Box<dyn std::error::Error>> {
    ///     seats.push(7);
    ///     Err("the flight is full".into())
    /// };
    /// assert!(doc.transact(0, |tx| tx.try_update("/seats", book)).is_err());
    /// assert_eq!(doc.to_string(), "{}");
    /// ```
    pub fn try_update<T: Serialize + DeserializeOwned, R, E: From<ValueError>>(
        &mut self,
        path: &str,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        self.try_update_with(path, &Shape::new(), change)
    }

    /// Like [`update_with`](Self::update_with), but writes nothing if `change` fails.
    ///
    /// # Errors
    /// That of `change`, and those of [`update_with`](Self::update_with).
    pub fn try_update_with<T: Serialize + DeserializeOwned, R, E: From<ValueError>>(
        &mut self,
        path: &str,
        shape: &Shape,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        let (mut value, update) = self.begin_update::<T>(path, shape)?;
        let before = to_node(&value);
        let result = change(&mut value)?;
        update.write(self, before, to_node(&value))?;
        Ok(result)
    }

    /// Saves a form: writes what has changed between `base`, which the form showed when it was opened, and `edited`.
    /// The edits that have arrived since then stay. Returns the parts that both sides have changed.
    ///
    /// For the next save of the same form, read a new base. The old one would repeat the insertions and the additions to
    /// counters.
    ///
    /// # Errors
    /// Those of [`update_with`](Self::update_with). It is also an error if the record at the path is gone, or if
    /// an index leads to one with another id now. Saving the whole list or document follows the record instead.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Shape};
    /// use serde_json::json;
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let shape = Shape::new().text("/notes");
    /// let base = json!({"title": "Depot", "notes": "Visited."});
    /// doc.transact(0, |tx| tx.reconcile_with("", &base, &shape))?;
    /// doc.transact(1, |tx| tx.text("notes").insert(8, " No gas."));
    ///
    /// let edited = json!({"title": "North depot", "notes": "Visited twice."});
    /// let overlaps = doc.transact(2, |tx| tx.update_from("", &shape, &base, &edited))?;
    /// assert_eq!(doc.to_string(), r#"{"notes":"Visited twice. No gas.","title":"North depot"}"#);
    /// assert_eq!(overlaps[0].path, "/notes");
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn update_from<T: Serialize + DeserializeOwned>(
        &mut self,
        path: &str,
        shape: &Shape,
        base: &T,
        edited: &T,
    ) -> Result<Vec<Overlap>, ValueError> {
        let (now, update) = self.begin_update::<T>(path, shape)?;
        let merged = update.merge_form(self, [to_node(base), to_node(edited), to_node(&now)]);
        let (merged, overlaps) = merged.map_err(|error| error.under_all(&keys_of(path)))?;
        // The type sorts its sets, and checks that the two sides have not made a value that it could not read.
        update.write(self, to_node(&now), reread::<T>(&merged, false))?;
        Ok(overlaps)
    }

    /// Like [`update_with`](Self::update_with), for the structs of another language. `before` is what the app reads from the
    /// present value, and `after` is what it has made of that.
    #[doc(hidden)]
    pub fn update_structs<T: Serialize + DeserializeOwned>(
        &mut self,
        path: &str,
        shape: &Shape,
        before: &T,
        after: &T,
    ) -> Result<(), ValueError> {
        let stored = self.find(path);
        self.0.state().check()?;
        let update = Update { path, shape, stored, reads_alias: false, is_foreign: true, read: reread::<T> };
        update.write(self, to_node(before), to_node(after))
    }

    /// Reads the value that an update is to change.
    fn begin_update<'a, T: Serialize + DeserializeOwned>(
        &self,
        path: &'a str,
        shape: &'a Shape,
    ) -> Result<(T, Update<'a>), ValueError> {
        let mut stored = self.find(path);
        self.0.state().check()?;
        if shape.is_declared() && path.is_empty() && self.0.depth() == 0 {
            shape.check_view::<T>(&|| stored.clone())?;
        }
        let (value, reads_alias) = match self.hydrate_found(stored.as_mut(), path) {
            Ok(read) => read,
            Err(error) => (read_in_spite_of_error(stored.as_ref(), shape).ok_or(error)?, false),
        };
        Ok((value, Update { path, shape, stored, reads_alias, is_foreign: false, read: reread::<T> }))
    }
}

/// What an update starts with if there is no value, or if the type can read only a part of it.
fn read_in_spite_of_error<T: DeserializeOwned>(stored: Option<&Value>, shape: &Shape) -> Option<T> {
    let Some(stored) = stored else {
        let empty = [Value::Map(BTreeMap::new()), Value::List(Vec::new())];
        return empty.iter().find_map(|empty| empty.hydrate().ok());
    };
    if !shape.hides_unfit() {
        return None;
    }
    let (value, hidden) = stored.hydrate_fitting().ok()?;
    // If all fits, the error was about a field that has been edited under two names.
    (!hidden.is_empty()).then_some(value)
}

fn reread<T: Serialize + DeserializeOwned>(value: &Value, hides_unfit: bool) -> Result<Node, ValueError> {
    let read: T = if hides_unfit { value.hydrate_fitting()?.0 } else { value.hydrate()? };
    to_node(&read)
}

/// The part of an update that does not depend on the type of the value.
struct Update<'a> {
    path: &'a str,
    shape: &'a Shape,
    stored: Option<Value>,
    /// Whether `stored` lacks the name of a field, because the document has a better value under its alias.
    reads_alias: bool,
    /// Whether the app's type is in another language, so that `read` gives a value as it is.
    is_foreign: bool,
    /// Reads a value into the user's type, perhaps without its unfit parts, and serializes that again.
    read: fn(&Value, bool) -> Result<Node, ValueError>,
}

impl Update<'_> {
    fn with_shape(
        &self,
        node: Result<Node, ValueError>,
        place: &dyn Fn() -> Vec<String>,
    ) -> Result<Node, ValueError> {
        let mut node = node?;
        self.shape.apply_at(&mut node, place)?;
        Ok(node)
    }

    /// What the app would write back after reading a value.
    fn reading(&self, value: &Value, place: &dyn Fn() -> Vec<String>) -> Option<Node> {
        self.with_shape((self.read)(value, self.shape.hides_unfit()), place).ok()
    }

    fn merge_form(
        &self,
        map: &MapMut<'_>,
        versions: [Result<Node, ValueError>; 3],
    ) -> Result<(Value, Vec<Overlap>), ValueError> {
        let [base, mine, theirs] =
            versions.map(|version| self.with_shape(version, &|| map.keys_to(self.path)));
        let (base, mine, theirs) = (base?, mine?, theirs?);
        // A struct that was deleted while its form was open may read as its defaults, which nobody has written.
        if self.stored.is_none() && matches!(theirs, Node::Map(..)) && !base.equals(&theirs) {
            return Err(ValueErrorKind::NotFound.into());
        }
        // An index leads to another record once a colleague has inserted one above it.
        let is_element = keys_of(self.path).last().is_some_and(|key| key.parse::<usize>().is_ok());
        if is_element && changed_id(&base, &theirs).is_some() {
            return Err(form::refusal("another record is in the place of the one that the form has shown"));
        }
        let (merged, overlaps) = form::merge([&base, &mine, &theirs], self.shape.id_scope())?;
        Ok((merged.to_value(), overlaps))
    }

    fn write(
        self,
        map: &mut MapMut<'_>,
        before: Result<Node, ValueError>,
        after: Result<Node, ValueError>,
    ) -> Result<(), ValueError> {
        let (keys, place) = (keys_of(self.path), map.keys_to(self.path));
        let mut before = before.map_err(|error| error.under_all(&keys))?;
        let mut after = self.with_shape(after, &|| place.clone()).map_err(|error| error.under_all(&keys))?;
        // The change may be what makes the value fit its shape.
        _ = self.shape.apply_at(&mut before, &|| place.clone());
        let is_foreign = self.is_foreign;
        if is_foreign {
            changes::mark_variants_as_structs(&mut before);
            changes::mark_variants_as_structs(&mut after);
        }
        let placed = self.shape.with_places_resolved(&mut after, &place);
        let read = |value: &Value| self.reading(value, &|| place.clone());

        if let Some(stored) = self.stored.as_ref().filter(|_| !self.reads_alias)
            && let Some((inner, part)) = narrow(Versions { stored, before: &before, after: &after })
            && let keys = [&keys[..], &inner].concat()
            // A plain value may look like a map, but is only ever written as a whole.
            && map.container_at(&keys).is_some_and(|path| path.is_movable())
        {
            // The app's type can read only the whole value, so a version of the part is put into a copy of that.
            let read = |value: &Value| {
                let mut whole = Node::of_value(stored);
                *whole.below_mut(&inner)? = Node::of_value(value);
                read(&whole.to_value())?.below(&inner).cloned()
            };
            let shape = &placed.below(&inner);
            let target = Target {
                keys,
                shape,
                stored: Some(part.stored),
                reads_alias: false,
                is_foreign,
                read: &read,
            };
            return target.write(map, part.before, part.after);
        }
        let Update { shape, reads_alias, .. } = self;
        Target { keys, shape, stored: self.stored.as_ref(), reads_alias, is_foreign, read: &read }
            .write(map, &before, &after)
    }
}

/// The place that an update writes to: its whole value, or the part that has all changes.
struct Target<'a> {
    keys: Vec<String>,
    shape: &'a Shape,
    stored: Option<&'a Value>,
    reads_alias: bool,
    is_foreign: bool,
    /// What the app would write back after reading a value there.
    read: &'a dyn Fn(&Value) -> Option<Node>,
}

impl Target<'_> {
    fn write(&self, map: &mut MapMut<'_>, before: &Node, after: &Node) -> Result<(), ValueError> {
        if before.equals(after) {
            return Ok(());
        }
        let keys = &self.keys;
        let (node, mut carried) = self.changed(map, before, after);
        if let Some(read_whole) = self.shape.whole().filter(|_| self.stored.is_none()) {
            missing_parents::check(map, keys, &node, read_whole)?;
        }
        // An undo must not bring such a name back, because it would then count as an edit and hide the alias.
        if let Some(stored) = self.stored.filter(|_| self.reads_alias) {
            let earlier = map.0.swap_inverses(Inverses::default());
            let result = write_node(map, keys, Node::of_value(stored), &Shape::new(), Mode::Reconcile);
            earlier.into_iter().for_each(|earlier| _ = map.0.swap_inverses(earlier));
            result?;
        }
        let values = (self.stored, node);
        let moved = if self.shape.declares_anything() {
            let reader = |value: &Value| Some((self.read)(value)?.to_value());
            declared::write(map, keys, values, self.shape, Mode::Reconcile, Some(&reader))?
        } else {
            relocation::reconcile(map, keys, values, self.shape)?
        };
        // A record that has really moved still has its containers.
        let has_moved = |keys: &[String]| (0..keys.len()).any(|len| moved.contains(&keys[..len]));
        carried.retain(|field| !has_moved(field.keys()));
        carried.into_iter().try_for_each(|field| field.write(map, self.shape))
    }

    /// The stored value with the user's changes, and the fields that moved records take along.
    fn changed(&self, map: &MapMut<'_>, before: &Node, after: &Node) -> (Node, Vec<Carried>) {
        let reads_back = |value: &Value| (self.read)(value).is_some_and(|read| read.equals(after));
        let containers = LazyCell::new(|| Containers::of(map, &self.keys, self.stored));
        let has_more = |record: &Value| containers.has(record);
        let (node, moved) = if self.is_foreign {
            changes::apply_to_structs(self.stored, (before, after), &has_more)
        } else {
            changes::apply(self.stored, (before, after), &reads_back, &has_more)
        };
        let mut carried = Vec::new();
        if !moved.is_empty() {
            Carried::find(&node, &mut self.keys.clone(), (&moved, &containers), &mut carried);
        }
        (node, carried)
    }
}
