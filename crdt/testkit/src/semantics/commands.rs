//! The commands of the ready-made specifications.

use crdt_core::testkit::{Palette, Pick};

/// How many elements or keys the commands choose from. With few of them, edits often collide.
const KEYS: usize = 3;
/// How many values the commands choose from, in a schedule that repeats them.
const VALUES: usize = 3;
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
    /// Chooses a command for one of three keys. In about half of the schedules, no two edits write the same value.
    /// In the others, the values are 0, 1 and 2.
    pub fn pick(pick: &mut Pick<'_>) -> Self {
        let removes = pick.below(3) == 1;
        let key = pick.below(KEYS) as u8;
        if removes {
            return MapCommand::Remove(key);
        }
        match pick.palette() {
            Palette::Distinct => MapCommand::Set(key, pick.unique()),
            _ => MapCommand::Set(key, pick.below(VALUES) as u32),
        }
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
    /// Chooses a command for a list of `len` elements. In some schedules, one element is zero.
    pub fn pick(pick: &mut Pick<'_>, len: usize) -> Self {
        let element = match pick.palette() {
            Palette::Distinct => pick.unique(),
            _ => pick.unique() - 1,
        };
        Self::pick_with(pick, len, element)
    }

    fn pick_with(pick: &mut Pick<'_>, len: usize, element: u32) -> Self {
        match pick.below(4) {
            1 if len > 0 => ListCommand::Delete(pick.below(len)),
            2 => ListCommand::Insert(len, element),
            _ => ListCommand::Insert(pick.below(len + 1), element),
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
    /// type that counts bytes or UTF-16 code units. A few insertions are empty.
    pub fn pick(pick: &mut Pick<'_>, len: usize) -> Self {
        match ListCommand::pick_with(pick, len, pick.unique()) {
            ListCommand::Delete(at) => TextCommand::Delete(at, 1 + pick.below(RUN.min(len - at))),
            ListCommand::Insert(at, unique) => {
                let first = RUN * (unique as usize - 1);
                // Zero selects two characters, which is the shortest run that can be interleaved.
                let count = 1 + (1 + pick.below(RUN)) % RUN;
                if pick.palette() == Palette::Strings && pick.below(4) == 1 {
                    return TextCommand::Insert(at, String::new());
                }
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
