//! Reads a value without the parts that its type cannot read, such as the records of a later release.
//!
//! Serde stops at the first error, and tells only its path. Reading again after each one would take quadratic time, so
//! each part is tried alone, in a value that has nothing else: `{"cards": [card]}` for one card of a board. Errors
//! above the part, such as the fields that this value lacks, are ignored.

use serde::de::DeserializeOwned;

use super::{ValueError, ValueErrorKind};
use crate::value::Value;
use crate::value::pointer::{point, point_at};

/// The most keys that a map may have for each to be left out in turn.
const MAX_FIELDS: usize = 64;

/// A part of a value that the app's type cannot read. See [`Value::hydrate_fitting`].
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Unfit {
    /// The JSON pointer of the part. Its indices count the hidden elements too.
    pub path: String,
    /// The part as it is stored.
    pub value: Value,
    /// Why the type cannot read it.
    pub reason: ValueErrorKind,
}

impl Value {
    /// Like [`hydrate`](Self::hydrate), but hides and returns the smallest parts that do not fit the type. Those are
    /// elements of lists, entries of maps, and fields that are optional or have a default. A struct whose required
    /// field does not fit is hidden as a whole.
    ///
    /// # Errors
    /// The value does not fit even without those parts.
    ///
    /// ```
    /// use crdt::doc::Value;
    /// let prices = Value::List(vec![3.into(), "free".into(), 5.into()]);
    /// let (fitting, hidden) = prices.hydrate_fitting::<Vec<u32>>()?;
    /// assert_eq!((fitting, &hidden[0].path[..]), (vec![3, 5], "/1"));
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn hydrate_fitting<T: DeserializeOwned>(&self) -> Result<(T, Vec<Unfit>), ValueError> {
        let error = match self.hydrate() {
            Ok(read) => return Ok((read, Vec::new())),
            Err(error) => error,
        };
        let read = |value: &Value| value.hydrate::<T>().map(drop);
        let mut search = Search { read, keys: Vec::new(), path: String::new(), hidden: Vec::new() };
        let fitting = search.fit(self).map_err(|_| error)?;
        Ok((fitting.hydrate()?, search.hidden))
    }
}

struct Search<'v> {
    read: fn(&Value) -> Result<(), ValueError>,
    /// The way to the part that is being tried, with `None` for each list.
    keys: Vec<Option<&'v str>>,
    /// The JSON pointer of that part.
    path: String,
    hidden: Vec<Unfit>,
}

/// Why a part does not fit.
struct Misfit {
    reason: ValueErrorKind,
    /// Whether the error is in one of its children. Serde does not tell that for tagged and flattened values.
    is_inside: bool,
}

impl<'v> Search<'v> {
    /// Returns the part without the children that are hidden.
    fn fit(&mut self, part: &'v Value) -> Result<Value, ValueErrorKind> {
        let Err(misfit) = self.try_alone(part) else { return Ok(part.clone()) };
        let known = self.hidden.len();
        let fitting = if misfit.is_inside {
            Some(self.fit_children(part))
        } else {
            self.without_one_field(part, &misfit)
        };
        if let Some(fitting) = fitting.filter(|fitting| self.try_alone(fitting).is_ok()) {
            return Ok(fitting);
        }
        // The part is hidden as a whole, for the first reason that was found in it.
        self.hidden.truncate(known);
        Err(misfit.reason)
    }

    fn fit_children(&mut self, part: &'v Value) -> Value {
        match part {
            Value::Scalar(_) => part.clone(),
            Value::List(elements) => {
                let mut fitting = Vec::new();
                for (index, element) in elements.iter().enumerate() {
                    let len = self.path.len();
                    point_at(&mut self.path, index);
                    fitting.extend(self.fit_child(None, element));
                    self.path.truncate(len);
                }
                Value::List(fitting)
            }
            Value::Map(entries) => {
                let mut fitting = Vec::new();
                for (key, entry) in entries {
                    let len = self.path.len();
                    point(&mut self.path, key);
                    fitting.extend(self.fit_child(Some(key), entry).map(|entry| (key.clone(), entry)));
                    self.path.truncate(len);
                }
                Value::map_of(fitting)
            }
        }
    }

    /// `None` if the child is hidden.
    fn fit_child(&mut self, key: Option<&'v str>, child: &'v Value) -> Option<Value> {
        self.keys.push(key);
        let fitting = self.fit(child);
        self.keys.pop();
        if let Err(reason) = &fitting {
            self.hidden.push(Unfit { path: self.path.clone(), value: child.clone(), reason: reason.clone() });
        }
        fitting.ok()
    }

    /// Finds the field to blame in a map whose error names none, by leaving out each in turn.
    fn without_one_field(&mut self, part: &Value, misfit: &Misfit) -> Option<Value> {
        let entries = part.as_map().filter(|entries| entries.len() <= MAX_FIELDS)?;
        for (key, field) in entries {
            let mut others = entries.clone();
            others.remove(key);
            let others = Value::Map(others);
            if self.try_alone(&others).is_ok() {
                let mut path = self.path.clone();
                point(&mut path, key);
                self.hidden.push(Unfit { path, value: field.clone(), reason: misfit.reason.clone() });
                return Some(others);
            }
        }
        None
    }

    fn try_alone(&self, part: &Value) -> Result<(), Misfit> {
        let mut value = part.clone();
        for key in self.keys.iter().rev() {
            value = match key {
                Some(key) => Value::map_of([((*key).to_owned(), value)]),
                None => Value::List(vec![value]),
            };
        }
        let Err(error) = (self.read)(&value) else { return Ok(()) };
        // The value has only one way down, so the length of the error's path says where it is.
        let depth = error.path().matches('/').count();
        if depth < self.keys.len() {
            return Ok(());
        }
        Err(Misfit { reason: error.kind().clone(), is_inside: depth > self.keys.len() })
    }
}
