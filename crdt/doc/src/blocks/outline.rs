//! [`Outline`]: the rows of a rich text, which an editor keeps up to date.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use smallvec::SmallVec;

use super::containers::ChangedFields;
use super::error::{BlocksError, parse_json};
use super::first_form;
use super::format::{ATOM, ATTRS, MARKS, TYPE};
use super::inline::{Runs, read_runs};
use super::layout::{Layout, Stored};
use super::node::Node;
use super::pieces::{Kind, Piece, Pieces, Reread};
use super::schema::Schema;
use super::sections::{Section, Sections, name_of};
use super::slots::sequence;
use super::view::View;
use crate::api::doc::Doc;
use crate::text::Side;

/// The fields of a node that an editor gets.
const SHOWN_FIELDS: [&str; 4] = [TYPE, ATTRS, MARKS, ATOM];

/// How often a change may turn out to affect further sections, before all are laid out at once.
const MAX_WIDENINGS: usize = 3;

/// Rows that replace others.
#[derive(Clone, Copy, Debug)]
pub struct Splice {
    /// The first row.
    pub from: usize,
    /// How many rows there were.
    pub removed: usize,
    /// How many there are.
    pub inserted: usize,
}

impl Splice {
    /// The range in which two lists differ.
    fn between<T: PartialEq>(old: &[T], new: &[T]) -> Splice {
        let is_same = |(a, b): &(&T, &T)| a == b;
        let from = old.iter().zip(new).take_while(is_same).count();
        let same_end = old[from..].iter().rev().zip(new[from..].iter().rev()).take_while(is_same).count();
        Splice { from, removed: old.len() - from - same_end, inserted: new.len() - from - same_end }
    }
}

#[derive(Clone, Debug)]
struct Row {
    pieces: SmallVec<usize, 1>,
    /// How many ancestors it shares with the row before it.
    continues: usize,
    /// Its other ancestors, outermost first, and then its block.
    nodes: SmallVec<Arc<Node>, 1>,
    /// Whether it also has an ancestor that the editor cannot show.
    is_in_hidden: bool,
}

impl Row {
    fn new(layout: &Layout, row: usize) -> Row {
        let (tree, leaf) = (&layout.tree, layout.rows[row]);
        let mut nodes = SmallVec::inline([Arc::clone(&tree[leaf].node)]);
        for above in tree.opened_by(leaf) {
            nodes.insert(0, Arc::clone(&tree[above].node));
        }
        let continues = tree.ancestors(leaf).count() + 1 - nodes.len();
        let is_in_hidden = tree.ancestors(leaf).chain([leaf]).any(|node| !tree[node].data.unknown.is_empty());
        Row { pieces: SmallVec::from(layout.pieces_of(row)), continues, nodes, is_in_hidden }
    }
}

/// Rows are equal if an editor cannot tell them apart.
impl PartialEq for Row {
    fn eq(&self, other: &Row) -> bool {
        let looks_same = |(a, b): (&Arc<Node>, &Arc<Node>)| {
            Arc::ptr_eq(a, b) || SHOWN_FIELDS.iter().all(|field| a.get(field) == b.get(field))
        };
        self.pieces == other.pieces
            && self.continues == other.continues
            && self.is_in_hidden == other.is_in_hidden
            && self.nodes.len() == other.nodes.len()
            && self.nodes.iter().zip(&other.nodes).all(looks_same)
    }
}

/// What the JavaScript package needs to bind an editor. It may change in any release.
///
/// A *row* is a block without children. An *offset* counts the UTF-16 code units of the rows in the order in which they
/// are shown, and one more before each row. An *index* counts those of the text.
#[derive(Clone, Default, Debug)]
pub struct Outline {
    schema: Schema,
    pieces: Pieces,
    fields: ChangedFields,
    /// The pieces in the order that the moves give them.
    sequence: Vec<usize>,
    sections: Sections,
    rows: Vec<Row>,
    row_of_piece: Vec<Option<usize>>,
    /// The offset before each row, and that of the end.
    offsets: Vec<usize>,
    /// Whether the text is one section because some of it lacks ids.
    is_indivisible: bool,
    /// The sections that were laid out last, with their layout. The next edit is likely to need it.
    recent: (Range<usize>, Layout),
}

impl Outline {
    /// An outline without rows, for an editor with this schema.
    ///
    /// # Errors
    /// The schema is not JSON.
    pub fn new(schema: &str) -> Result<Outline, BlocksError> {
        Ok(Outline { schema: Schema::new(parse_json(schema)?), ..Outline::default() })
    }

    pub(super) fn of(view: View<'_>) -> Outline {
        let mut outline = Outline::default();
        outline.read(view, 0, 0);
        outline
    }

    /// Reads a text again, of which `head` code units at the start and `tail` at the end have not changed.
    pub fn refresh(&mut self, doc: &Doc, pointer: Option<&str>, head: usize, tail: usize) -> Splice {
        let Some(view) = pointer.and_then(|pointer| View::of(doc, pointer)) else {
            let removed = self.rows.len();
            *self = Outline { schema: self.schema.clone(), ..Outline::default() };
            return Splice { from: 0, removed, inserted: 0 };
        };
        let text = view.text;
        let tail_start = text.utf16_to_char(text.len_utf16().saturating_sub(tail));
        self.read(view, text.utf16_to_char(head), text.len() - tail_start)
    }

    fn read(&mut self, view: View<'_>, head: usize, tail: usize) -> Splice {
        let reread = self.pieces.read(view, head, tail);
        let splice = self.retyped_rows(&reread).unwrap_or_else(|| self.restructure(view, &reread));
        self.update_offsets(splice);
        splice
    }

    /// The rows whose content has changed; `None` if the structure may have changed too.
    fn retyped_rows(&self, reread: &Reread) -> Option<Splice> {
        if !reread.has_same_heads {
            return None;
        }
        let own = &self.row_of_piece[reread.pieces.clone()];
        let from = own.iter().flatten().min().map_or(0, |first| *first);
        let end = own.iter().flatten().max().map_or(0, |last| last + 1);
        let heeds_blanks =
            || own.contains(&None) || self.sections.heed_blanks(self.sections.around_rows(from..end));
        if reread.has_other_blanks && heeds_blanks() {
            return None;
        }
        Some(Splice { from, removed: end - from, inserted: end - from })
    }

    /// Lays out again the sections that a change affects.
    fn restructure(&mut self, view: View<'_>, reread: &Reread) -> Splice {
        let old_len = self.sequence.len();
        let mut changed = self.reorder(reread);
        let mut widenings = 0;
        let (layout, sections) = loop {
            let old = self.sections.pieces(&changed);
            let own = &self.sequence[old.start..old.end + self.sequence.len() - old_len];
            let (layout, sections) = Layout::new(self.stored(view), own);
            let needed = self.sections.with_dependents(changed.clone(), &sections);
            if needed == changed {
                break (layout, if self.is_indivisible { vec![Section::union(sections)] } else { sections });
            }
            widenings += 1;
            changed = if widenings < MAX_WIDENINGS { needed } else { self.sections.numbers() };
        };

        let old_rows = self.sections.rows(&changed);
        let rows: Vec<Row> = (0..layout.rows.len()).map(|row| Row::new(&layout, row)).collect();
        let mut splice = Splice::between(&self.rows[old_rows.clone()], &rows);
        splice.from += old_rows.start;
        self.rows.splice(old_rows, rows);
        self.recent = (changed.start..changed.start + sections.len(), layout);
        self.sections.replace(changed, sections);
        self.row_of_piece = vec![None; self.pieces.all().len()];
        for (number, row) in self.rows.iter().enumerate() {
            for piece in &row.pieces {
                self.row_of_piece[*piece] = Some(number);
            }
        }
        splice
    }

    /// Brings the sequence, the changed fields and the numbers of the pieces up to date. Returns the sections in which
    /// something has changed.
    fn reorder(&mut self, reread: &Reread) -> Range<usize> {
        let pieces = self.pieces.all();
        let mut old = std::mem::replace(&mut self.sequence, sequence(pieces));
        for piece in &mut old {
            *piece = reread.renumber(*piece);
        }
        for row in &mut self.rows {
            for piece in &mut row.pieces {
                *piece = reread.renumber(*piece);
            }
        }
        let mut names = Vec::new();
        if reread.has_fields {
            let old = std::mem::replace(&mut self.fields, ChangedFields::of(pieces));
            names.extend(old.differences(&self.fields).map(|id| name_of(id)));
        }

        let was_indivisible = self.is_indivisible;
        let unchecked = if was_indivisible { pieces } else { &pieces[reread.pieces.clone()] };
        self.is_indivisible =
            unchecked.iter().any(|piece| piece.head.kind != Kind::Slot && first_form::lacks_ids(&piece.head));
        if was_indivisible || self.is_indivisible {
            return self.sections.numbers();
        }

        // A piece without a marker may continue the line before it, so the range must start and end at markers.
        let Splice { from, removed, inserted } = Splice::between(&old, &self.sequence);
        let lacks_marker = |piece: &&usize| pieces[**piece].head.kind != Kind::Marked;
        let following = self.sequence[from + inserted..].iter().take_while(lacks_marker).count();
        let mut changed =
            self.sections.with_names(self.sections.around_pieces(from..from + removed + following), names);
        let starts_without_marker = |sections: &Range<usize>| {
            self.sequence.get(self.sections.pieces(sections).start).filter(lacks_marker).is_some()
        };
        if changed.start > 0 && starts_without_marker(&changed) {
            changed.start -= 1;
        }
        changed
    }

    fn update_offsets(&mut self, Splice { from, removed, inserted }: Splice) {
        if self.offsets.is_empty() {
            self.offsets.push(0);
        }
        let (mut end, old_end) = (self.offsets[from], self.offsets[from + removed]);
        let mut ends = Vec::with_capacity(inserted);
        for row in from..from + inserted {
            end += 1 + self.pieces_of(row).map(|piece| piece.content16().len()).sum::<usize>();
            ends.push(end);
        }
        self.offsets.splice(from + 1..from + removed + 1, ends);
        for offset in &mut self.offsets[from + inserted + 1..] {
            *offset = *offset - old_end + end;
        }
    }

    /// How many ancestors a row shares with the one before it, the JSON of its other ancestors and of its block, and
    /// whether it has hidden ones.
    pub fn description(&self, row: usize) -> (usize, Vec<String>, bool) {
        let Some(Row { continues, nodes, is_in_hidden, .. }) = self.rows.get(row) else {
            return Default::default();
        };
        let nodes = nodes.iter().map(|node| node.format(&|field| SHOWN_FIELDS.contains(&field)));
        (*continues, nodes.collect(), *is_in_hidden)
    }

    /// The content of each of these rows.
    pub fn content<'a>(&self, doc: &'a Doc, pointer: &str, rows: Range<usize>) -> Vec<Runs<'a>> {
        View::of(doc, pointer).map(|view| self.runs(view, rows)).unwrap_or_default()
    }

    pub(super) fn runs<'a>(&self, view: View<'a>, rows: Range<usize>) -> Vec<Runs<'a>> {
        let mut ranges = Vec::with_capacity(rows.len());
        for (index, row) in rows.clone().enumerate() {
            ranges.extend(self.pieces_of(row).map(|piece| (index, piece.content())));
        }
        read_runs(view, &ranges, rows.len())
    }

    /// The index of an offset, and the side of its neighbour that a cursor can take there: `wanted`, unless that
    /// neighbour is in another row. `None` in a row that only completes a table.
    pub fn index_at(&self, offset: usize, wanted: Side) -> Option<(usize, Side)> {
        let Some((row, mut rest)) = self.row_at(offset) else { return Some((0, Side::After)) };
        let mut pieces = self.pieces_of(row).peekable();
        let mut is_first = true;
        while let Some(piece) = pieces.next() {
            let content = piece.content16();
            if rest == 0 && is_first && piece.head.kind != Kind::Marked {
                return Some((content.start, Side::Before));
            } else if rest < content.len() {
                return Some((content.start + rest, wanted));
            } else if pieces.peek().is_none() || (rest == content.len() && wanted == Side::After) {
                return Some((content.end, Side::After));
            }
            (rest, is_first) = (rest - content.len(), false);
        }
        None
    }

    /// The offset of an index, for a cursor on this side of its neighbour.
    pub fn offset_at(&self, index: usize, side: Side) -> usize {
        let pieces = self.pieces.all();
        let before = pieces.partition_point(|piece| piece.range16.start < index);
        let starts_here = |piece: &Piece| piece.range16.start == index && piece.head.kind != Kind::Marked;
        let next =
            Some(before).filter(|next| side == Side::Before && pieces.get(*next).is_some_and(starts_here));
        let mut nearest = next.into_iter().chain((0..before).rev()).chain(before..pieces.len());
        let Some((found, row)) = nearest.find_map(|piece| Some((piece, self.row_of_piece[piece]?))) else {
            return 0;
        };
        let earlier = self.rows[row].pieces.iter().take_while(|piece| **piece != found);
        let content = pieces[found].content16();
        let within = index.min(content.end).saturating_sub(content.start);
        self.offsets[row] + 1 + earlier.map(|piece| pieces[*piece].content16().len()).sum::<usize>() + within
    }

    /// The row that an offset is in or at the end of, and the code units of its content before the offset.
    pub(super) fn row_at(&self, offset: usize) -> Option<(usize, usize)> {
        let starts = &self.offsets[..self.rows.len()];
        let row = starts.partition_point(|start| *start < offset).saturating_sub(1);
        Some((row, offset.saturating_sub(starts.get(row)? + 1)))
    }

    fn stored<'a>(&'a self, view: View<'a>) -> Stored<'a> {
        Stored { view, pieces: self.pieces.all(), fields: &self.fields, schema: &self.schema }
    }

    /// The layout of some sections. The text must be as it was read.
    pub(super) fn layout(&self, view: View<'_>, sections: &Range<usize>) -> Cow<'_, Layout> {
        if self.recent.0 == *sections {
            return Cow::Borrowed(&self.recent.1);
        }
        Cow::Owned(Layout::new(self.stored(view), &self.sequence[self.sections.pieces(sections)]).0)
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.schema
    }

    pub(super) fn sections(&self) -> &Sections {
        &self.sections
    }

    pub(super) fn sequence(&self) -> &[usize] {
        &self.sequence
    }

    pub(super) fn pieces(&self) -> &[Piece] {
        self.pieces.all()
    }

    pub(super) fn pieces_of(&self, row: usize) -> impl Iterator<Item = &Piece> {
        self.rows[row].pieces.iter().map(|piece| &self.pieces.all()[*piece])
    }

    pub(super) fn is_shown(&self, piece: usize) -> bool {
        self.row_of_piece[piece].is_some()
    }

    /// The types of the rows that have text.
    pub(super) fn text_types(&self) -> impl Iterator<Item = &str> {
        let has_text = |row: &usize| self.pieces_of(*row).any(|piece| !piece.content().is_empty());
        (0..self.rows.len()).filter(has_text).filter_map(|row| Some(self.rows[row].nodes.last()?.kind()))
    }

    pub(super) fn row_types(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().filter_map(|row| Some(row.nodes.last()?.kind()))
    }

    pub(super) fn row_count(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn text_len(&self) -> usize {
        self.pieces.text_len()
    }
}
