//! Holds a write with a base to the rule of a three-way merge.
//!
//! A CRDT merges any two edits, but not always into something that either side meant. Say that a backend deletes a line,
//! while somebody presses Enter at its end and types a comment:
//!
//! ```text
//! base          written       current       predicted     merged on trial
//! log();        charge();     log();        // limit      (an empty line)
//! charge();                   // limit      charge();     // limitcharge();
//!                             charge();
//! ```
//!
//! So the three versions are aligned first, which finds the places that both sides have changed, and predicts the page. Then
//! the edit is merged into a copy of the document. Where that differs from the page, the write's change of that place is taken
//! back as a conflict, and the rest is tried again.
//!
//! This compares what the document shows, so it is the same for every kind of document, and leaves alone what a kind merges well.
//!
//! | file | contents |
//! |---|---|
//! | `shown.rs` | a version in which each part says what it is |
//! | `letters.rs`, `words.rs`, `lines.rs` | any form of text as letters, words and lines |
//! | `alignment.rs`, `tables.rs` | which element of a list, and which column, continues which |
//! | `moves.rs`, `cuts.rs` | values that have gone to another place, and lines that were split or joined |
//! | `merge.rs`, `lists.rs`, `sentences.rs` | what of the write stays, and the page that this predicts |
//! | `halves.rs` | changes that must be left out together, because words have gone from one to the other |
//! | `page.rs` | compares that page with the trial |

mod alignment;
mod cuts;
mod halves;
mod letters;
mod lines;
mod lists;
mod merge;
mod moves;
mod page;
mod sentences;
mod shown;
mod tables;
#[cfg(test)]
#[cfg(feature = "gateways")]
mod tests;
mod words;

use std::collections::BTreeSet;

use crdt::doc::Value;
use serde::{Deserialize, Serialize};

use super::{JsonError, JsonOptions};
use letters::OBJECT;
use merge::{Merge, Versions};
use moves::Name;
pub(super) use shown::Types;
use shown::{Part, Shown};

/// How often changes are taken back from a write. If it still fails, it conflicts as a whole.
const MAX_ROUNDS: usize = 8;

/// How many characters of each version a conflict quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// A place that both a write and others have changed since the base. Long contents are shortened.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Conflict {
    /// A JSON pointer into the rich view of the base.
    pub path: String,
    /// In a text with several lines, the number of the line in the base, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// What the base has there.
    pub base: String,
    /// What the write has there.
    pub written: String,
    /// What the document has there.
    pub current: String,
    /// Whether the two changes would fit together, if this kind of document could make them in place.
    #[serde(skip)]
    pub(super) needs_copy: bool,
}

impl Conflict {
    fn of(versions: Versions<'_>) -> Conflict {
        let texts = versions.map(|version| version.map(|part| part.readable()).unwrap_or_default());
        if texts[0] != texts[1] || texts[0] != texts[2] {
            return Conflict::quoting(texts);
        }
        // Only their formatting differs.
        Conflict::quoting(
            versions.map(|version| version.map(|part| part.to_value().to_string()).unwrap_or_default()),
        )
    }

    fn quoting(texts: [String; 3]) -> Conflict {
        let [base, written, current] = texts.map(|text| {
            let text = text.replace(OBJECT, " ");
            let text = text.trim();
            let mut quoted: String = text.chars().take(MAX_QUOTED_CHARS).collect();
            if quoted.len() < text.len() {
                quoted.push('…');
            }
            quoted
        });
        Conflict { path: String::new(), line: None, base, written, current, needs_copy: false }
    }
}

/// One version of a document.
pub(super) struct Snapshot {
    shown: Part,
    /// What is in its trash, if the writer has declared that deletions go there.
    trash: BTreeSet<Name>,
}

impl Snapshot {
    pub(super) fn new(plain: &Value, rich: Value, types: &dyn Types, trash: &[Value]) -> Self {
        let mut names = BTreeSet::new();
        for record in trash {
            Name::collect(&Shown::data(record), &mut names);
        }
        Snapshot { shown: Shown::of(plain, rich, types), trash: names }
    }
}

/// An edit of the base, which can be replaced with a smaller one.
pub(super) trait Proposal {
    /// The base with the edit in it.
    fn edited(&self) -> Snapshot;

    /// Merges the edit into a copy of the document.
    fn merge_on_trial(&mut self) -> Result<Snapshot, JsonError>;

    /// Replaces the edit with one that gives the base this content.
    fn replace(&mut self, content: Value) -> Result<(), JsonError>;

    /// Makes later replacements in another way, which may merge better. Returns whether there is one.
    fn change_method(&mut self) -> bool;
}

/// Takes out of an edit what others have done already, and what conflicts with their changes. Returns the conflicts.
pub(super) fn settle(
    proposal: &mut dyn Proposal,
    base: &Snapshot,
    current: &Snapshot,
    options: &JsonOptions,
) -> Result<Vec<Conflict>, JsonError> {
    let mut conflicts = Vec::new();
    for round in 1.. {
        let edited = proposal.edited();
        if edited.shown == base.shown {
            break;
        }
        let versions = [base, &edited, current];
        let mut merge = Merge::new(versions, options);
        let mut outcome = merge.run();
        if !merge.pass.has_taken_back {
            let Err(causes) = outcome.page.check(Some(&proposal.merge_on_trial()?.shown)) else { break };
            if proposal.change_method() {
                proposal.replace(edited.shown.to_value())?;
                continue;
            }
            merge.blame(causes);
            outcome = merge.run();
        }
        // What is left of the write may be no valid page, such as a list item that has lost its paragraph.
        let rest = outcome.kept.filter(|rest| *rest != edited.shown && round < MAX_ROUNDS);
        if rest.is_some_and(|rest| proposal.replace(rest.to_value()).is_ok()) {
            conflicts.append(&mut merge.pass.conflicts);
            continue;
        }
        conflicts.push(Conflict::of(versions.map(|version| Some(&version.shown))));
        proposal.replace(base.shown.to_value())?;
        break;
    }
    Ok(conflicts)
}
