//! [`Columns`]: how one side has changed the columns of a table. Its first row says that for all rows, because the cells
//! of the others are often equal or empty.

use crdt::doc::ElementMatch;

use super::alignment::Alignment;
use super::page::{Expected, Page};
use super::shown::{ListKind, Part};

#[derive(Clone)]
pub(super) struct Columns {
    /// The number of columns in the base.
    width: usize,
    matches: Vec<ElementMatch>,
    /// Whether a column has a new header and other contents in every row, so that it may be another one.
    has_replacement: bool,
}

impl Columns {
    /// `None` if the side has removed the first row.
    pub(super) fn of(base: &[Part], rows: &Alignment<'_>) -> Option<Columns> {
        let (old, new) = (base.first()?.elements(), rows.version(0)?.elements());
        let matches = match_cells(old, new);
        let kept_rows =
            Vec::from_iter((0..base.len()).filter_map(|row| Some((&base[row], rows.version(row)?))));
        let is_replaced = |(to, matched): (usize, &ElementMatch)| {
            let (ElementMatch::Kept(from) | ElementMatch::Moved(from)) = *matched else { return false };
            kept_rows.iter().all(|(old, new)| old.elements().get(from) != new.elements().get(to))
        };
        let has_replacement = kept_rows.len() > 1 && matches.iter().enumerate().any(is_replaced);
        Some(Columns { width: old.len(), matches, has_replacement })
    }

    fn are_changed(&self) -> bool {
        !self.matches.iter().copied().eq((0..self.width).map(ElementMatch::Kept))
    }
}

/// Unless some cells have changed places, as many as before are the same cells with other contents.
fn match_cells(old: &[Part], new: &[Part]) -> Vec<ElementMatch> {
    let matches = Alignment::new(old, new, ListKind::Cells, None).matches().to_vec();
    let is_shifted = |(to, matched): (usize, &ElementMatch)| match *matched {
        ElementMatch::Kept(from) | ElementMatch::Moved(from) => {
            from != to && old[from] == new[to] && !old[from].readable().trim().is_empty()
        }
        _ => false,
    };
    if old.len() == new.len() && !matches.iter().enumerate().any(is_shifted) {
        return (0..old.len()).map(ElementMatch::Kept).collect();
    }
    matches
}

pub(super) fn align_cells<'v>(old: &'v [Part], new: &'v [Part], columns: Option<&Columns>) -> Alignment<'v> {
    match columns.filter(|columns| (columns.width, columns.matches.len()) == (old.len(), new.len())) {
        Some(columns) => Alignment::of_matches(old, new, columns.matches.clone()),
        // A row with merged cells has columns of its own.
        None => Alignment::of_matches(old, new, match_cells(old, new)),
    }
}

/// What becomes of a row that one side has added, if the other has changed the columns.
pub(super) fn with_other_columns(row: &Part, [own, other]: [Option<&Columns>; 2]) -> Option<Expected> {
    if other?.has_replacement {
        return Some(Expected::Nothing);
    }
    let other = other.filter(|columns| columns.are_changed())?;
    let cells = row.elements();
    let Some(block) =
        row.as_block().filter(|_| cells.len() == other.width && !own.is_some_and(Columns::are_changed))
    else {
        return Some(Expected::Nothing);
    };
    let cell = |matched: &ElementMatch| match *matched {
        ElementMatch::Kept(from) | ElementMatch::Moved(from) => Page::of(cells.get(from)),
        _ => Page::new(Expected::BlankCell),
    };
    let content = Expected::List(other.matches.iter().map(cell).collect(), Vec::new());
    Some(Expected::Block(block.clone(), Box::new(Page::new(content))))
}
