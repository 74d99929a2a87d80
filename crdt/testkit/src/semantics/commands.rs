//! The commands of the ready-made specifications, and the methods of [`Kit`] that select one.

use std::fmt::Debug;

use crdt_core::testkit::Pick;

use super::{Action, Semantics, Shown};
use crate::{Kit, Model};

/// How many elements or keys the commands choose from. With few of them, edits often collide.
const KEYS: usize = 3;
/// The most characters that one command inserts.
const RUN: usize = 3;

/// A command of a set.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetCommand<E = u8> {
    /// Adds an element.
    Add(E),
    /// Removes an element.
    Remove(E),
}

impl SetCommand {
    /// Chooses a command for one of three elements.
    pub fn pick(pick: &mut Pick<'_>) -> Self {
        let command = if pick.flip() { SetCommand::Remove } else { SetCommand::Add };
        command(pick.below(KEYS) as u8)
    }
}

/// A command of a map.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MapCommand<K = u8, V = u32> {
    /// Sets a key to a value.
    Set(K, V),
    /// Removes a key.
    Remove(K),
}

impl MapCommand {
    /// Chooses a command for one of three keys. No two edits write the same value.
    pub fn pick(pick: &mut Pick<'_>) -> Self {
        let removes = pick.below(3) == 1;
        let key = pick.below(KEYS) as u8;
        if removes { MapCommand::Remove(key) } else { MapCommand::Set(key, pick.unique()) }
    }
}

/// A command of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListCommand<E = u32> {
    /// Inserts an element at an index. No two edits may insert the same value.
    Insert(usize, E),
    /// Deletes the element at an index.
    Delete(usize),
}

impl ListCommand {
    /// Chooses a command for a list of `len` elements.
    pub fn pick(pick: &mut Pick<'_>, len: usize) -> Self {
        match pick.below(4) {
            1 if len > 0 => ListCommand::Delete(pick.below(len)),
            2 => ListCommand::Insert(len, pick.unique()),
            _ => ListCommand::Insert(pick.below(len + 1), pick.unique()),
        }
    }
}

/// A command of a text. Positions count Unicode scalar values, as `str::chars` does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TextCommand {
    /// Inserts characters at a position. No character may be inserted twice.
    Insert(usize, String),
    /// Deletes a number of characters from a position.
    Delete(usize, usize),
}

impl TextCommand {
    /// Chooses a command for a text of `len` characters. The third character of an insertion is an emoji, which exposes a
    /// type that counts bytes or UTF-16 code units.
    pub fn pick(pick: &mut Pick<'_>, len: usize) -> Self {
        match ListCommand::pick(pick, len) {
            ListCommand::Delete(at) => TextCommand::Delete(at, 1 + pick.below(RUN.min(len - at))),
            ListCommand::Insert(at, unique) => {
                let first = RUN * (unique as usize - 1);
                // Zero selects two characters, which is the shortest run that can be interleaved.
                let count = 1 + (1 + pick.below(RUN)) % RUN;
                TextCommand::Insert(at, (first..first + count).map(character).collect())
            }
        }
    }
}

fn character(number: usize) -> char {
    if number % RUN == RUN - 1
        && let Some(emoji) = ('\u{1f400}'..='\u{1f64f}').nth(number / RUN)
    {
        return emoji;
    }
    let latin = ('a'..='z').chain('A'..='Z').chain('0'..='9').chain('à'..='ö').chain('ø'..='ɏ');
    latin.chain('\u{4e00}'..='\u{9fff}').nth(number).unwrap_or(char::REPLACEMENT_CHARACTER)
}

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
