//! [`Scope`]: the sections of a text that an edit touches. The writer looks at nothing else.

use std::borrow::Cow;
use std::ops::Range;

use crate::blocks::edit::Edit;
use crate::blocks::error::BlocksError;
use crate::blocks::layout::Layout;
use crate::blocks::lines::Line;
use crate::blocks::node::Node;
use crate::blocks::outline::Outline;
use crate::blocks::pieces::Piece;
use crate::blocks::schema::Schema;
use crate::blocks::table::Column;
use crate::blocks::tree::{Source, Tree};
use crate::blocks::view::View;

/// Its rows are numbered from its start. Pieces and offsets are those of the whole outline.
pub(super) struct Scope<'a> {
    outline: &'a Outline,
    layout: Cow<'a, Layout>,
    schema: Schema,
    /// How many rows precede it.
    first_row: usize,
    /// The piece that is shown last before it.
    previous: Option<usize>,
    /// For each of its pieces, the place after the moves.
    ranks: Vec<usize>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(outline: &'a Outline, view: View<'_>, edit: &Edit) -> Result<Self, BlocksError> {
        let Range { mut start, end } = edit.window;
        if view.text.len() != outline.text_len() || start > end || end > outline.row_count() {
            return Err(BlocksError::Stale);
        }
        if edit.rows.first().is_some_and(|first| first.continues > 0) {
            start = start.saturating_sub(1);
        }
        let all = outline.sections();
        let mut sections = all.around_rows(start..end);
        // Where the edit makes two containers meet, it has to store whether they stay apart.
        if edit.rows.is_empty() || edit.rows.iter().any(|row| row.continues + row.opens.len() > 0) {
            sections = all.with_containers_beside(sections);
        }

        let own = all.pieces(&sections);
        let mut ranks = vec![0; outline.pieces().len()];
        for rank in own.clone() {
            ranks[outline.sequence()[rank]] = rank;
        }
        let layout = outline.layout(view, &sections);
        let rows = all.rows(&sections);
        if layout.rows.len() != rows.len() {
            return Err(BlocksError::Stale);
        }
        let previous = outline.sequence()[..own.start].last().copied();
        Ok(Scope { outline, layout, schema: edit.schema.clone(), first_row: rows.start, previous, ranks })
    }

    /// The numbers here of some rows of the outline.
    pub(super) fn own_rows(&self, rows: &Range<usize>) -> Range<usize> {
        rows.start - self.first_row..rows.end - self.first_row
    }

    /// The row that an offset is in or at the end of, and the code units of its content before the offset.
    pub(super) fn row_at(&self, offset: usize) -> Option<(usize, usize)> {
        let (row, within) = self.outline.row_at(offset)?;
        Some((row.checked_sub(self.first_row)?, within))
    }

    /// Whether the whole text has no rows.
    pub(super) fn is_text_empty(&self) -> bool {
        self.outline.row_count() == 0
    }

    pub(super) fn previous_piece(&self) -> Option<&Piece> {
        Some(&self.pieces()[self.previous?])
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

    /// Whether the editor shows a row as a plain block, because it has no placeholder for it.
    pub(super) fn has_stand_in(&self, row: usize) -> bool {
        let leaf = &self.tree()[self.rows()[row]];
        !self.schema.can_show(&leaf.node, &self.tree()[leaf.parent].node)
    }

    pub(super) fn line(&self, line: usize) -> &Line {
        &self.layout.lines[line]
    }

    pub(super) fn line_of(&self, row: usize) -> Option<&Line> {
        self.layout.line_of(row)
    }

    pub(super) fn pieces(&self) -> &[Piece] {
        self.outline.pieces()
    }

    /// Where the content of a row is in the text.
    pub(super) fn ranges(&self, row: usize) -> impl Iterator<Item = Range<usize>> {
        self.layout.pieces_of(row).iter().map(|piece| self.pieces()[*piece].content())
    }

    /// The place of a piece after the moves.
    pub(super) fn rank(&self, piece: usize) -> usize {
        self.ranks[piece]
    }

    /// The empty lines that are not shown.
    pub(super) fn hidden_lines(&self) -> impl Iterator<Item = &Line> {
        self.layout.lines.iter().filter(|line| !self.outline.is_shown(line.pieces[0]))
    }

    pub(super) fn columns(&self, table: usize) -> &[Column] {
        self.layout.columns.get(&table).map_or(&[], Vec::as_slice)
    }
}
