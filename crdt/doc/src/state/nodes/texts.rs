//! [`Texts`]: finds and lists the texts of a document, including those that order its lists.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::OnceLock;

use crdt_core::Span;
use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use smallvec::SmallVec;

use super::Nodes;
use super::children;
use super::node::{NodeIdx, NodeText};
use super::saved::{BlockKey, Saved};
use super::stored_texts::{Position, StoredText, StoredTexts};
use super::table::Table;
use super::text_block::TextBlockWriter;
use crate::compress::file_block::{BlockWriter, FileBlock, SaveMode};
use crate::state::path::{Key, Path};
use crate::text::{SavedHistory, Text};

/// Texts with their paths, in the order of those.
pub(crate) type TouchedTexts<'a> = SmallVec<(Path, &'a Text), 1>;

/// The texts of a document in which anything was ever written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Texts<'a>(&'a Nodes);

/// A range of paths.
#[derive(Clone, Copy)]
enum PathRange<'p> {
    /// From one path up to but not including another. `None` is no limit.
    Between(Option<&'p Path>, Option<&'p Path>),
    /// A path and all below it.
    Below(&'p Path),
}

impl<'p> PathRange<'p> {
    fn start(self) -> &'p [Key] {
        match self {
            PathRange::Between(from, _) => from.map_or(&[], Path::keys),
            PathRange::Below(path) => path.keys(),
        }
    }

    /// Whether a path that is not before the range is in it.
    fn reaches(self, path: &Path) -> bool {
        match self {
            PathRange::Between(_, to) => to.is_none_or(|to| path < to),
            PathRange::Below(above) => path.keys().starts_with(above.keys()),
        }
    }
}

/// A text that may not have been decoded yet.
#[derive(Clone, Copy)]
enum Source<'a> {
    Node(&'a NodeText),
    Stored(&'a StoredTexts, &'a StoredText),
}

impl<'a> Source<'a> {
    fn text(self) -> Option<&'a Text> {
        match self {
            Source::Node(own) => Some(&own.text),
            Source::Stored(texts, stored) => texts.text_of(stored),
        }
    }

    /// Where the encoding of a long text is kept.
    fn block(self) -> Option<&'a OnceLock<FileBlock>> {
        match self {
            Source::Node(own) => Some(&own.block),
            Source::Stored(_, stored) => stored.block(),
        }
    }
}

impl Nodes {
    #[inline]
    pub(crate) fn texts(&self) -> Texts<'_> {
        Texts(self)
    }
}

impl<'a> Texts<'a> {
    pub(crate) fn get(self, path: &Path) -> Option<&'a Text> {
        self.0.view_at(path).text()
    }

    pub(crate) fn contains(self, path: &Path) -> bool {
        self.get(path).is_some()
    }

    pub(crate) fn is_empty(self) -> bool {
        !self.0.root().node.has_texts()
    }

    /// All in the order of their paths.
    pub(crate) fn iter(self) -> impl Iterator<Item = (Path, &'a Text)> {
        decoded(self.within(PathRange::Between(None, None)))
    }

    /// All paths in order.
    pub(crate) fn paths(self) -> impl Iterator<Item = Path> {
        self.within(PathRange::Between(None, None)).map(|(path, _)| path.into_owned())
    }

    /// The texts at a path and below it, in order.
    pub(crate) fn below(self, path: &Path) -> impl Iterator<Item = (Path, &'a Text)> {
        decoded(self.within(PathRange::Below(path)))
    }

    /// Merges the texts that are in nodes with those that are still stored.
    fn within(self, range: PathRange<'_>) -> impl Iterator<Item = (Cow<'a, Path>, Source<'a>)> {
        let table = &self.0.table;
        let in_nodes = TextNodes::new(table, range).map(|(node, own)| (table.path(node), own));
        let mut in_nodes = in_nodes.take_while(move |(path, _)| range.reaches(path)).peekable();
        let stored = self.0.stored_texts.as_deref().into_iter();
        let mut stored = stored.flat_map(move |texts| stored_within(texts, range)).peekable();
        std::iter::from_fn(move || {
            let order = match (in_nodes.peek(), stored.peek()) {
                (Some((own, _)), Some((other, _))) => own.cmp(other),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            if order.is_lt() {
                in_nodes.next().map(|(path, own)| (Cow::Owned(path), Source::Node(own)))
            } else {
                stored.next().map(|(path, source)| (Cow::Borrowed(path), source))
            }
        })
    }

    /// The texts that have operations in these sorted spans, in the order of their paths. Takes `O(log n)` for each
    /// span and each text found.
    pub(crate) fn touched_by(self, spans: &[Span]) -> TouchedTexts<'a> {
        if self.is_empty() {
            return TouchedTexts::new();
        }
        self.touched_among(&self.0.text_candidates(spans), spans)
    }

    /// Like [`touched_by`](Self::touched_by), once the nodes that may hold those texts have been found.
    #[inline]
    pub(crate) fn touched_among(self, candidates: &[NodeIdx], spans: &[Span]) -> TouchedTexts<'a> {
        let nodes = self.0;
        let mut found = TouchedTexts::new();
        for &node in candidates {
            if let Some(own) = nodes.table.node(node).text()
                && own.text.touches(spans)
            {
                found.push((nodes.path(node), &own.text));
            }
        }
        if let Some(stored) = &nodes.stored_texts {
            stored.candidates(spans, &mut |path| {
                if let Some(text) = self.get(path).filter(|text| text.touches(spans)) {
                    found.push((path.clone(), text));
                }
            });
        }
        if found.len() > 1 {
            found.lean_sort_unstable_by(|a: &(Path, &Text), b| a.0.cmp(&b.0));
            found.dedup_by(|a, b| a.0 == b.0);
        }
        found
    }

    /// The characters that these events inserted.
    pub(crate) fn inserted_by(self, events: &DotRanges) -> DotRanges {
        let mut inserted = Vec::new();
        for span in events.iter_ranges() {
            for (_, text) in self.touched_by(&[span]) {
                inserted.extend(text.ops(span).filter_map(|(at, op)| op.inserted(at)));
            }
        }
        inserted.into_iter().collect()
    }

    /// Writes the directory of the texts to an indexed file. `history` encodes the history of one that has changed.
    /// Returns the number of blocks.
    pub(super) fn save(self, out: &mut BlockWriter, history: &dyn Fn(&Path, &Text) -> SavedHistory) -> usize {
        let mode = out.mode();
        let encode =
            |from: Option<&Path>, to: Option<&Path>| self.encode(PathRange::Between(from, to), mode, history);
        let directory = self.0.open_texts.saved_directory().updated(mode, &encode);
        let blocks = directory.blocks().len();
        out.body.u64(blocks as u64);
        directory.write(out);
        self.0.open_texts.note_saved(directory);
        blocks
    }

    fn encode(
        self,
        range: PathRange<'_>,
        mode: SaveMode,
        history: &dyn Fn(&Path, &Text) -> SavedHistory,
    ) -> Vec<Saved<Path>> {
        let mut blocks = Vec::new();
        // The block that is being written, and the path of its latest text.
        let mut open: Option<(TextBlockWriter, Cow<'_, Path>)> = None;
        for (path, source) in self.within(range) {
            let mut writer = match open.take() {
                Some((writer, _)) if !path.is_boundary() => writer,
                ended => {
                    blocks.extend(ended.map(|(writer, last)| writer.finish(last.into_owned())));
                    TextBlockWriter::new(path.clone().into_owned(), mode)
                }
            };
            if let Some(block) = source.block().and_then(OnceLock::get).filter(|block| mode.can_copy(block)) {
                writer.push_block(&path, block);
            } else if let Some(text) = source.text()
                && let Some(block) = writer.push(&path, text, history(&path, text))
                && let Some(kept) = source.block()
            {
                kept.get_or_init(|| block);
            }
            open = Some((writer, path));
        }
        blocks.extend(open.map(|(writer, last)| writer.finish(last.into_owned())));
        blocks
    }
}

fn decoded<'a>(
    texts: impl Iterator<Item = (Cow<'a, Path>, Source<'a>)>,
) -> impl Iterator<Item = (Path, &'a Text)> {
    // A malformed text reads as one that was never written.
    texts.filter_map(|(path, source)| {
        Some((path.into_owned(), source.text().filter(|text| text.is_written())?))
    })
}

/// The stored texts in a range that no node has claimed.
fn stored_within<'a>(
    texts: &'a StoredTexts,
    range: PathRange<'_>,
) -> impl Iterator<Item = (&'a Path, Source<'a>)> {
    let mut next = texts.seek(Position::default(), |path| path < range.start());
    std::iter::from_fn(move || {
        loop {
            let (position, path) = next.filter(|(_, path)| range.reaches(path))?;
            let stored = texts.at(position);
            next = texts.seek(position.next(), |_| false);
            if let Some(stored) = stored.filter(|stored| !stored.is_claimed()) {
                return Some((path, Source::Stored(texts, stored)));
            }
        }
    })
}

/// Iterates over the nodes that hold a text, in the order of their paths. Closed blocks have none.
struct TextNodes<'a> {
    table: &'a Table,
    first: Option<NodeIdx>,
    /// For each level, the nodes that are still to be visited.
    levels: SmallVec<children::Iter<'a>, 4>,
}

impl<'a> TextNodes<'a> {
    /// Starts at the beginning of a range. It may go on beyond the end of one that is not [`PathRange::Below`].
    fn new(table: &'a Table, range: PathRange<'_>) -> Self {
        let mut nodes = TextNodes { table, first: Some(NodeIdx::ROOT), levels: SmallVec::new() };
        for key in range.start() {
            let Some(parent) = nodes.first.take() else { break };
            let Some(branch) = table.node(parent).branch() else { break };
            let mut later = branch.children.iter_from(table.gap_before(parent, key));
            if later.clone().next().is_some_and(|next| table.node(next).key == *key) {
                nodes.first = later.next();
            }
            if let PathRange::Between(..) = range {
                nodes.levels.push(later);
            }
        }
        nodes
    }
}

impl<'a> Iterator for TextNodes<'a> {
    type Item = (NodeIdx, &'a NodeText);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some(number) = self.first.take().or_else(|| self.levels.last_mut()?.next()) else {
                self.levels.pop()?;
                continue;
            };
            let node = self.table.node(number);
            if !node.has_texts() {
                continue;
            }
            if let Some(branch) = node.branch() {
                self.levels.push(branch.children.iter());
            }
            if let Some(own) = node.text().filter(|own| own.text.is_written()) {
                return Some((number, own));
            }
        }
    }
}
