//! Edits a text so that it reads as a given tree, and keeps all that the two have in common.
//!
//! | module | job |
//! |---|---|
//! | `scope` | the part of the text that an edit touches |
//! | `wanted` | the tree to write, from an edit and the rows around it |
//! | `characters` | keeps the stored characters that the editor has named |
//! | `guesses` | matches the other blocks by their content |
//! | `grid`, `identity` | finds the rows, columns, blocks and containers that stay |
//! | `ancestors` | lists the stored and the wanted ancestors of a node |
//! | `holders` | the pieces that have the marks for changed fields |
//! | `copies` | the fields in which the copies of a container disagree |
//! | `fields` | writes the changed fields, and the descriptions on markers |
//! | `sequence` | finds what must move |
//! | `remains` | marks the text of deleted and joined blocks |
//! | `rows` | deletes, joins, moves, splits and inserts |
//! | `marks` | writes the marks and inline nodes of the content |
//! | `editor` | the entry points for an editor, with a shortcut for typing |
//! | `ascending` | the longest ascending subsequence, which is what need not move |

mod ancestors;
mod ascending;
mod characters;
mod copies;
mod editor;
mod fields;
mod grid;
mod guesses;
mod holders;
mod identity;
mod marks;
mod remains;
mod rows;
mod scope;
mod sequence;
mod wanted;

use super::edit::Edit;
use super::error::BlocksError;
use super::first_form;
use super::outline::Outline;
use super::view::View;
use crate::api::edit::TextMut;
use ancestors::stored_parents;
use characters::Characters;
use identity::Ids;
use scope::Scope;
use wanted::Wanted;

pub(super) fn write(text: &mut TextMut<'_>, outline: &Outline, edit: Edit) -> Result<(), BlocksError> {
    let scope = &Scope::new(outline, View::editing(text), &edit)?;
    let mut wanted = Wanted::new(edit, scope)?;
    let mut ids = Ids::new(text.next_event(), wanted.is_initial);
    let mut characters = Characters::new(&mut wanted, scope, View::editing(text));
    // The clear matches tell which rows and columns of a table have stayed. The others are then sought within each cell.
    guesses::match_distinctive(&mut characters, &mut wanted, scope);
    grid::identify(&mut wanted, scope, &characters, &mut ids);
    guesses::match_the_rest(&mut characters, &mut wanted, scope);
    identity::identify(&mut wanted, scope, &mut ids);

    for (row, node) in scope.rows().iter().enumerate() {
        if let Some(line) = scope.line_of(row).filter(|line| line.is_outdated) {
            first_form::upgrade(text, line, &stored_parents(scope, *node), scope.pieces());
        }
    }
    let changed = fields::write(text, scope, &mut wanted);
    let sequence = sequence::plan(&wanted, scope, &mut ids);
    rows::write(text, scope, &wanted, &sequence, &changed);
    Ok(())
}
