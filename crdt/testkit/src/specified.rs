//! The methods of [`Kit`] that select a [ready-made specification](crate::semantics).

use std::fmt::Debug;

use crate::semantics::{Action, ListCommand, MapCommand, Semantics, SetCommand, Shown, TextCommand};
use crate::{Kit, Model};

fn text(value: impl Debug) -> String {
    format!("{value:?}")
}

fn elements(view: impl IntoIterator<Item: Debug>) -> Shown {
    Shown::Entries(view.into_iter().map(|element| (text(element), String::new())).collect())
}

fn values(view: impl IntoIterator<Item: Debug>) -> Shown {
    Shown::Entries(view.into_iter().map(|value| (String::new(), text(value))).collect())
}

/// The [ready-made specifications](crate::semantics). They compare keys, values and elements by their `Debug` output.
impl<T: Model + 'static> Kit<T> {
    /// Checks a [counter](Semantics::Counter). A command is the amount to add.
    pub fn counter(self) -> Self
    where
        T::Command: TryInto<i128>,
        T::View: TryInto<i128>,
    {
        self.semantics(
            Semantics::Counter,
            |amount| amount.clone().try_into().ok().map(Action::Count),
            |view| view.clone().try_into().ok().map(Shown::Number),
        )
    }

    /// Checks a [grow-only set](Semantics::GrowOnlySet). A command is the element to add.
    pub fn grow_only_set(self) -> Self
    where
        T::View: IntoIterator<Item = T::Command>,
    {
        let action = |element: &T::Command| Some(Action::Write(text(element), Some(String::new())));
        self.semantics(Semantics::GrowOnlySet, action, |view| Some(elements(view.clone())))
    }

    /// Checks an [add-wins set](Semantics::AddWinsSet).
    pub fn add_wins_set<E: Debug>(self) -> Self
    where
        T::Command: Into<SetCommand<E>>,
        T::View: IntoIterator<Item = E>,
    {
        self.set(Semantics::AddWinsSet)
    }

    /// Checks a [remove-wins set](Semantics::RemoveWinsSet).
    pub fn remove_wins_set<E: Debug>(self) -> Self
    where
        T::Command: Into<SetCommand<E>>,
        T::View: IntoIterator<Item = E>,
    {
        self.set(Semantics::RemoveWinsSet)
    }

    fn set<E: Debug>(self, semantics: Semantics) -> Self
    where
        T::Command: Into<SetCommand<E>>,
        T::View: IntoIterator<Item = E>,
    {
        let action = |command: &T::Command| match command.clone().into() {
            SetCommand::Add(element) => Some(Action::Write(text(element), Some(String::new()))),
            SetCommand::Remove(element) => Some(Action::Write(text(element), None)),
        };
        self.semantics(semantics, action, |view| Some(elements(view.clone())))
    }

    /// Checks a [last-writer-wins register](Semantics::LwwRegister). A command is the value to write, and the view is
    /// that value or an `Option` of it.
    pub fn lww_register(self) -> Self
    where
        T::View: Into<Option<T::Command>>,
    {
        let action = |value: &T::Command| Some(Action::Write(String::new(), Some(text(value))));
        self.semantics(Semantics::LwwRegister, action, |view| Some(values(view.clone().into())))
    }

    /// Checks a [multi-value register](Semantics::MvRegister). A command is the value to write.
    pub fn mv_register(self) -> Self
    where
        T::View: IntoIterator<Item = T::Command>,
    {
        let action = |value: &T::Command| Some(Action::Write(String::new(), Some(text(value))));
        self.semantics(Semantics::MvRegister, action, |view| Some(values(view.clone())))
    }

    /// Checks a [map](Semantics::Map).
    pub fn map<K: Debug, V: Debug>(self) -> Self
    where
        T::Command: Into<MapCommand<K, V>>,
        T::View: IntoIterator<Item = (K, V)>,
    {
        let action = |command: &T::Command| match command.clone().into() {
            MapCommand::Set(key, value) => Some(Action::Write(text(key), Some(text(value)))),
            MapCommand::Remove(key) => Some(Action::Write(text(key), None)),
        };
        self.semantics(Semantics::Map, action, |view| {
            Some(Shown::Entries(
                view.clone().into_iter().map(|(key, value)| (text(key), text(value))).collect(),
            ))
        })
    }

    /// Checks a [list](Semantics::List).
    pub fn list<E: Debug>(self) -> Self
    where
        T::Command: Into<ListCommand<E>>,
        T::View: IntoIterator<Item = E>,
    {
        let action = |command: &T::Command| match command.clone().into() {
            ListCommand::Insert(at, element) => Some(Action::Insert(at, vec![text(element)])),
            ListCommand::Delete(at) => Some(Action::Delete(at, 1)),
        };
        let shown = |view: &T::View| Some(Shown::Sequence(view.clone().into_iter().map(text).collect()));
        self.semantics(Semantics::List, action, shown)
    }

    /// Checks a [text](Semantics::Text).
    pub fn text(self) -> Self
    where
        T::Command: Into<TextCommand>,
        T::View: AsRef<str>,
    {
        let action = |command: &T::Command| match command.clone().into() {
            TextCommand::Insert(at, run) => Some(Action::Insert(at, run.chars().map(text).collect())),
            TextCommand::Delete(at, count) => Some(Action::Delete(at, count)),
        };
        let shown = |view: &T::View| Some(Shown::Sequence(view.as_ref().chars().map(text).collect()));
        self.semantics(Semantics::Text, action, shown)
    }
}
