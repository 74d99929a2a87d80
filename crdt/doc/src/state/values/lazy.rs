//! [`LazyValue`]: reads maps entry by entry, for a binding that builds its own objects.

use std::collections::VecDeque;

use crdt_core::set::AwSet;

use super::showing_among;
use crate::state::State;
use crate::state::container::Container;
use crate::state::nodes::{NodeRef, View};
use crate::state::path::{ContainerType, Name, Path};
use crate::state::pointers::Found;
use crate::value::{Scalar, Value};

/// A value that may not have been read yet. It can then turn out not to exist.
#[derive(Debug)]
pub struct LazyValue<'a>(Source<'a>);

#[derive(Debug)]
enum Source<'a> {
    Container(&'a View<'a>),
    Read(Value),
}

/// The commonest values, which can be read without a copy.
#[derive(Debug)]
pub enum BorrowedValue<'a> {
    /// A plain value.
    Scalar(&'a Scalar),
    /// A text.
    Text(&'a str),
    /// A set that has members.
    Set(&'a AwSet<Scalar>),
}

/// Takes an entry, and returns whether its value exists. If not, it may get another value for that key.
type Visit<'v> = &'v mut dyn FnMut(&str, LazyValue<'_>) -> bool;

impl From<Value> for LazyValue<'_> {
    fn from(value: Value) -> Self {
        LazyValue(Source::Read(value))
    }
}

impl LazyValue<'_> {
    /// Reads all of it.
    pub fn into_value(self) -> Option<Value> {
        match self.0 {
            Source::Container(view) => view.value(),
            Source::Read(value) => Some(value),
        }
    }

    /// The value, if it exists and needs no copy.
    pub fn borrowed(&self) -> Option<BorrowedValue<'_>> {
        let Source::Container(view) = &self.0 else { return None };
        if view.ty() == ContainerType::Text {
            return view.text()?.as_str().filter(|text| !text.is_empty()).map(BorrowedValue::Text);
        }
        match view.node()?.leaf_container()? {
            Container::Register(register) => register.get().map(BorrowedValue::Scalar),
            Container::Set(set) if !set.is_empty() => Some(BorrowedValue::Set(set)),
            _ => None,
        }
    }

    /// Whether it is a map that [`visit_entries`](Self::visit_entries) can read.
    pub fn has_entries(&self) -> bool {
        match &self.0 {
            Source::Container(view) => view.ty() == ContainerType::Map,
            Source::Read(value) => matches!(value, Value::Map(_)),
        }
    }

    /// Passes on the entries of a map in the order of their keys. Returns whether the map exists.
    pub fn visit_entries(self, visit: Visit<'_>) -> bool {
        match self.0 {
            Source::Container(view) => view.visit_entries(visit) || view.is_away(),
            Source::Read(Value::Map(entries)) => {
                for (key, value) in entries {
                    visit(&key, value.into());
                }
                true
            }
            Source::Read(_) => false,
        }
    }
}

impl View<'_> {
    /// Visits what [`entries`](Self::entries) would return. Returns whether there was any.
    fn visit_entries(&self, visit: Visit<'_>) -> bool {
        if self.node().is_some_and(NodeRef::has_generations) {
            return self.visit_current_entries(visit);
        }
        let mut any = false;
        // Of the values with one key, the first that exists is shown.
        let mut taken = None;
        self.for_each_child_inline(
            #[inline(always)]
            |key, child| {
                let Name::Str(name) = &key.name else { return };
                if taken.as_ref() == Some(name) || !visit(name, LazyValue(Source::Container(child))) {
                    return;
                }
                any = true;
                if child.may_have_namesakes() {
                    taken = Some(name.clone());
                }
            },
        );
        any
    }

    /// For a map in which keys were deleted or replaced. The keys in their first generation are stored before all others,
    /// so they wait for their turn among those.
    fn visit_current_entries(&self, visit: Visit<'_>) -> bool {
        let mut entries = Entries { visit, last: None };
        let mut waiting: VecDeque<(Name, Value)> = VecDeque::new();
        let mut may_show = showing_among(self.node());
        self.for_each_candidate(|key, child| {
            // Each record is followed by its placeholder, which this skips early.
            let is_hidden = key.ty == ContainerType::EmptyMap && entries.last.as_ref() == Some(&key.name);
            if is_hidden || matches!(key.name, Name::Item(_)) || !may_show(key, child) {
                return false;
            }
            if matches!(key.name, Name::Str(_)) {
                let Some(value) = child.value() else { return false };
                waiting.push_back((key.name.clone(), value));
                return true;
            }
            while waiting.front().is_some_and(|(name, _)| name.as_str() <= key.name.as_str()) {
                if let Some((name, value)) = waiting.pop_front() {
                    entries.offer(&name, Source::Read(value));
                }
            }
            entries.offer(&key.name, Source::Container(child))
        });
        for (name, value) in waiting {
            entries.offer(&name, Source::Read(value));
        }
        entries.last.is_some()
    }
}

/// Passes on the first value that exists under each key, in whichever generation.
struct Entries<'v> {
    visit: Visit<'v>,
    last: Option<Name>,
}

impl Entries<'_> {
    /// Returns whether the value is shown.
    fn offer(&mut self, name: &Name, source: Source<'_>) -> bool {
        let Some(key) = name.as_str() else { return false };
        let is_taken = self.last.as_ref().and_then(Name::as_str) == Some(key);
        let is_shown = !is_taken && (self.visit)(key, LazyValue(source));
        if is_shown {
            self.last = Some(name.clone());
        }
        is_shown
    }
}

impl State {
    /// See [`Ref::read_lazily`](crate::Ref::read_lazily).
    pub(crate) fn read_lazily(&self, pointer: &str, read: &mut dyn FnMut(LazyValue<'_>) -> bool) -> bool {
        let mut read_at = |path: &Path| read(LazyValue(Source::Container(&self.view_at(path))));
        let exists = match self.resolve(pointer) {
            Some(Found::Whole) => read_at(&Path::default()),
            Some(Found::At(path)) => read_at(&path),
            _ => false,
        };
        // An empty container may have a value although its view has none.
        exists || self.get(pointer).is_some_and(|value| read(value.into()))
    }
}
