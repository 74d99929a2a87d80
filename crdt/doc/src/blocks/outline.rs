//! [`Outline`]: the tree of a rich text, which an editor keeps up to date.

use std::ops::Range;

use crdt_core::util::sorted::SortedMap;
use serde_json::Value as Json;

use super::error::{BlocksError, invalid};
use super::format::{NODE, Node, PARENTS};
use super::lines::{Line, Lines};
use super::pieces::{Kind, Piece, Pieces, View};
use super::schema::Schema;
use super::table::{self, Column};
use super::tree::{ROOT, Source, Tree, nest};
use crate::api::doc::Doc;
use crate::text::Side;
use crate::value::Scalar;

/// The content of a row, as pieces of text with their inline attributes.
pub type Runs<'a> = Vec<(String, Vec<(&'a str, &'a Scalar)>)>;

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

/// What the JavaScript package needs to bind an editor. It may change in any release.
///
/// A *row* is a block without children. An *offset* counts the UTF-16 code units of the rows in the order in which they
/// are shown, and one more before each row. An *index* counts those of the text.
#[derive(Clone, Default, Debug)]
pub struct Outline {
    schema: Schema,
    pieces: Pieces,
    layout: Layout,
    /// The offset before each row, and that of the end.
    offsets: Vec<usize>,
}

#[derive(Clone, Default, Debug)]
struct Layout {
    lines: Lines,
    tree: Tree<Source>,
    /// The node of each row.
    rows: Vec<usize>,
    row_of_piece: Vec<Option<usize>>,
    /// The columns of each table.
    columns: SortedMap<usize, Vec<Column>>,
    is_outdated: bool,
}

impl Layout {
    fn new(pieces: &[Piece], view: View<'_>, schema: &Schema) -> Layout {
        let lines = Lines::new(pieces, view);
        let mut tree = nest(&lines, pieces, schema);
        let mut columns = SortedMap::new();
        for node in tree.numbers().rev() {
            // Only a faulty program puts text directly in a table, and that is then shown as it is stored.
            let has_text =
                |child: &usize| tree[*child].data.line.is_some_and(|line| lines.all[line].has_text(pieces));
            if tree[node].children.iter().any(has_text) {
                continue;
            }
            table::remove_if_hollow(&mut tree, node);
            if tree.is_table(node) {
                columns
                    .insert(node, table::arrange(&mut tree, node, &|line| lines.all[line].is_blank(pieces)));
            }
        }
        let rows = tree.leaves(ROOT);
        let mut row_of_piece = vec![None; pieces.len()];
        let mut is_outdated = false;
        for (row, node) in rows.iter().enumerate() {
            let Some(line) = tree[*node].data.line.map(|line| &lines.all[line]) else { continue };
            line.pieces.iter().for_each(|piece| row_of_piece[*piece] = Some(row));
            is_outdated |= line.is_outdated;
        }
        Layout { lines, tree, rows, row_of_piece, columns, is_outdated }
    }

    fn pieces_of(&self, node: usize) -> &[usize] {
        self.tree[node].data.line.map_or(&[], |line| &self.lines.all[line].pieces)
    }

    /// Whether a row looks like one of another layout, apart from its content.
    fn is_like(&self, node: usize, other: &Layout, other_node: usize) -> bool {
        let (a, b) = (&self.tree, &other.tree);
        a[node].node.has_same_markup(&b[other_node].node)
            && a.opened_by(node).count() == b.opened_by(other_node).count()
            && a.ancestors(node).count() == b.ancestors(other_node).count()
            && a.ancestors(node)
                .zip(b.ancestors(other_node))
                .all(|(x, y)| a[x].node.has_same_markup(&b[y].node))
    }
}

impl Outline {
    /// An outline without rows, for an editor with this schema.
    ///
    /// # Errors
    /// The schema is not JSON.
    pub fn new(schema: &str) -> Result<Outline, BlocksError> {
        Ok(Outline { schema: Schema::new(parse(schema)?), ..Outline::default() })
    }

    pub(super) fn of(view: View<'_>) -> Outline {
        let mut outline = Outline::default();
        outline.read(Some(view), 0, 0);
        outline
    }

    /// Reads a text again, of which `head` code units at the start and `tail` at the end have not changed.
    pub fn refresh(&mut self, doc: &Doc, pointer: Option<&str>, head: usize, tail: usize) -> Splice {
        let view = pointer.and_then(|pointer| View::of(doc, pointer));
        let (head, tail) = view.map_or((0, 0), |View { text, .. }| {
            (text.utf16_to_char(head), text.len() - text.utf16_to_char(text.len_utf16().saturating_sub(tail)))
        });
        self.read(view, head, tail)
    }

    fn read(&mut self, view: Option<View<'_>>, head: usize, tail: usize) -> Splice {
        let old_count = self.pieces.all().len();
        let reread = self.pieces.read(view, head, tail);
        let pieces = self.pieces.all();
        let blanks_matter = !self.layout.columns.is_empty() || self.layout.lines.has_duplicates;
        let splice = if reread.has_same_heads && !(reread.has_other_blanks && blanks_matter) {
            let rows = || self.layout.row_of_piece[reread.pieces.clone()].iter().flatten().copied();
            let (from, end) =
                rows().min().zip(rows().max()).map_or((0, 0), |(first, last)| (first, last + 1));
            Splice { from, removed: end - from, inserted: end - from }
        } else {
            let layout = view.map(|view| Layout::new(pieces, view, &self.schema)).unwrap_or_default();
            let (old, new) = (std::mem::replace(&mut self.layout, layout), &self.layout);
            let old_number = |piece: &usize| match *piece {
                piece if piece < reread.pieces.start => Some(piece),
                piece if piece < reread.pieces.end => None,
                piece => Some(piece + old_count - pieces.len()),
            };
            let is_same = |(a, b): &(&usize, &usize)| {
                new.pieces_of(**b).iter().map(old_number).eq(old.pieces_of(**a).iter().copied().map(Some))
                    && old.is_like(**a, new, **b)
            };
            let from = old.rows.iter().zip(&new.rows).take_while(is_same).count();
            let same_end =
                old.rows[from..].iter().rev().zip(new.rows[from..].iter().rev()).take_while(is_same).count();
            Splice {
                from,
                removed: old.rows.len() - from - same_end,
                inserted: new.rows.len() - from - same_end,
            }
        };
        self.update_offsets(splice);
        splice
    }

    fn update_offsets(&mut self, Splice { from, removed, inserted }: Splice) {
        if self.offsets.is_empty() {
            self.offsets.push(0);
        }
        let (mut end, old_end) = (self.offsets[from], self.offsets[from + removed]);
        let ends = (from..from + inserted).map(|row| {
            end += 1 + self.pieces_of(row).map(|piece| piece.content16().len()).sum::<usize>();
            end
        });
        let ends: Vec<usize> = ends.collect();
        self.offsets.splice(from + 1..from + removed + 1, ends);
        self.offsets[from + inserted + 1..].iter_mut().for_each(|offset| *offset = *offset - old_end + end);
    }

    /// The JSON of a row with its ancestors, of which those that start with it have `start`.
    pub fn description(&self, row: usize) -> String {
        let (tree, Some(leaf)) = (self.tree(), self.rows().get(row).copied()) else { return String::new() };
        let opened = tree.opened_by(leaf).count();
        let parent = |(level, above): (usize, usize)| {
            let mut markup = tree[above].node.markup();
            markup.extend((level < opened).then(|| ("start".to_owned(), true.into())));
            Json::Object(markup)
        };
        let mut parents: Vec<Json> = tree.ancestors(leaf).enumerate().map(parent).collect();
        parents.reverse();
        let mut markup = tree[leaf].node.markup();
        markup.extend((!parents.is_empty()).then(|| (PARENTS.to_owned(), parents.into())));
        Json::Object(markup).to_string()
    }

    /// The content of each of these rows.
    pub fn content<'a>(&self, doc: &'a Doc, pointer: &str, rows: Range<usize>) -> Vec<Runs<'a>> {
        View::of(doc, pointer).map(|view| self.runs(view, rows)).unwrap_or_default()
    }

    pub(super) fn runs<'a>(&self, view: View<'a>, rows: Range<usize>) -> Vec<Runs<'a>> {
        let mut all = vec![Runs::new(); rows.len()];
        let ranges =
            rows.enumerate().flat_map(|(index, row)| self.ranges(row).map(move |range| (index, range)));
        view.visit(&ranges.collect::<Vec<_>>(), |index, range, attributes| {
            let inline: Vec<_> =
                attributes.iter().filter(|(key, _)| !key.starts_with('$') || *key == NODE).collect();
            match all[index].last_mut() {
                Some((text, previous)) if *previous == inline => text.extend(view.text.chunks_in(range)),
                _ => all[index].push((view.text.slice(range), inline)),
            }
        });
        all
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
        let Some((found, row)) = nearest.find_map(|piece| Some((piece, self.layout.row_of_piece[piece]?)))
        else {
            return 0;
        };
        let earlier = self.layout.pieces_of(self.rows()[row]).iter().take_while(|piece| **piece != found);
        let content = pieces[found].content16();
        let within = index.min(content.end).saturating_sub(content.start);
        self.offsets[row] + 1 + earlier.map(|piece| pieces[*piece].content16().len()).sum::<usize>() + within
    }

    /// The row that an offset is in or at the end of, and the code units of its content before the offset.
    pub(super) fn row_at(&self, offset: usize) -> Option<(usize, usize)> {
        let starts = &self.offsets[..self.rows().len()];
        let row = starts.partition_point(|start| *start < offset).saturating_sub(1);
        Some((row, offset.saturating_sub(starts.get(row)? + 1)))
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.schema
    }

    pub(super) fn tree(&self) -> &Tree<Source> {
        &self.layout.tree
    }

    /// The node of each row.
    pub(super) fn rows(&self) -> &[usize] {
        &self.layout.rows
    }

    pub(super) fn node_of(&self, row: usize) -> &Node {
        &self.tree()[self.rows()[row]].node
    }

    pub(super) fn line_of(&self, row: usize) -> Option<&Line> {
        self.tree()[*self.rows().get(row)?].data.line.map(|line| &self.layout.lines.all[line])
    }

    pub(super) fn pieces(&self) -> &[Piece] {
        self.pieces.all()
    }

    pub(super) fn pieces_of(&self, row: usize) -> impl Iterator<Item = &Piece> {
        self.line_of(row).into_iter().flat_map(|line| &line.pieces).map(|piece| &self.pieces.all()[*piece])
    }

    /// Where the content of a row is in the text.
    pub(super) fn ranges(&self, row: usize) -> impl Iterator<Item = Range<usize>> {
        self.pieces_of(row).map(Piece::content)
    }

    /// The place of a piece after the moves.
    pub(super) fn rank(&self, piece: usize) -> usize {
        self.layout.lines.ranks[piece]
    }

    /// The empty lines that are not shown.
    pub(super) fn hidden_lines(&self) -> impl Iterator<Item = &Line> {
        self.layout.lines.all.iter().filter(|line| self.layout.row_of_piece[line.pieces[0]].is_none())
    }

    pub(super) fn columns(&self, table: usize) -> &[Column] {
        self.layout.columns.get(&table).map_or(&[], Vec::as_slice)
    }

    /// Whether some rows are described without their ids.
    pub(super) fn is_outdated(&self) -> bool {
        self.layout.is_outdated
    }

    pub(super) fn text_len(&self) -> usize {
        self.pieces.text_len()
    }
}

pub(super) fn parse(json: &str) -> Result<Json, BlocksError> {
    serde_json::from_str(json).map_err(|error| invalid(error.to_string()))
}
