//! [`Texts`]: the texts of a document by path, including the placeholder texts that order its lists.

use crate::clock::context::DotRanges;
use crate::text::Text;
use crate::util::sorted_map::SortedMap;

use crate::doc::path::Path;

/// Texts by path. The text edited last is found without a search, because the next edit is usually there too.
#[derive(Clone, Debug, Default)]
pub(in crate::doc) struct Texts {
    all: SortedMap<Path, Text>,
    /// The position in `all` of the text that was edited last. It is only a hint: insertions may have shifted
    /// it.
    last: (usize, usize),
}

impl Texts {
    pub(in crate::doc) fn get(&self, path: &Path) -> Option<&Text> {
        self.all.get(path)
    }

    pub(in crate::doc) fn contains(&self, path: &Path) -> bool {
        self.is_last(|last| last == path) || self.all.get(path).is_some()
    }

    #[inline]
    fn is_last(&self, is: impl FnOnce(&Path) -> bool) -> bool {
        self.all.entry_at(self.last).is_some_and(|(last, _)| is(last))
    }

    pub(in crate::doc) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// All in the order of their paths.
    pub(in crate::doc) fn iter(&self) -> impl Iterator<Item = (&Path, &Text)> {
        self.all.iter()
    }

    /// All paths in order.
    pub(in crate::doc) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.all.keys()
    }

    /// The paths from a given one on, in order.
    pub(in crate::doc) fn paths_from<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        self.all.onward(path).map(|(path, _)| path).skip_while(move |before| *before < path)
    }

    /// The last path up to a given one.
    pub(in crate::doc) fn last_up_to(&self, path: &Path) -> Option<&Path> {
        self.all.onward(path).next().map(|(last, _)| last).filter(|last| *last <= path)
    }

    /// The last path in order.
    pub(in crate::doc) fn last_path(&self) -> Option<&Path> {
        self.all.keys().next_back()
    }

    /// The characters that these events inserted.
    pub(in crate::doc) fn inserted_by(&self, events: &DotRanges) -> DotRanges {
        let ops = self.iter().flat_map(|(_, text)| events.iter_ranges().flat_map(|span| text.ops(span)));
        ops.filter_map(|(at, op)| op.inserted(at)).collect()
    }

    /// Changes each text.
    pub(in crate::doc) fn each(&mut self, mut change: impl FnMut(&Path, &mut Text)) {
        self.all.retain(|path, text| {
            change(path, text);
            true
        });
    }

    /// Inserts a text at a path where there is none.
    pub(in crate::doc) fn insert(&mut self, path: Path, text: Text) {
        self.all.insert(path, text);
    }

    /// The text at a path for editing; a new one if there was none.
    pub(in crate::doc) fn edit(&mut self, path: &Path) -> (&Path, &mut Text) {
        if !self.is_last(|last| last == path) {
            self.last = self.all.place_or_default(path);
        }
        self.all.entry_at_mut(self.last)
    }

    /// The text at a root for editing; a new one if there was none.
    #[inline]
    pub(in crate::doc) fn edit_root(&mut self, root: &str) -> (&Path, &mut Text) {
        if !self.is_last(|last| last.is_root_text(root)) {
            self.last = self.all.place_or_default(&Path::root_text(root));
        }
        self.all.entry_at_mut(self.last)
    }
}
