//! Holds a write with a base to the rule of a three-way merge.
//!
//! A CRDT merges any two edits, but not always into something that either side meant: two corrections of one word give
//! a third, and a block that is replaced with a copy lacks what was typed in it. So the edit is merged into a copy of the
//! document first, and the words of the result are counted. It must gain and lose exactly what the two sides have.
//! Where it does not, the write's change of that place is taken back, and the rest is tried again.
//!
//! This compares JSON, so it is the same for every kind of document, and leaves alone what a kind merges well.
//!
//! | file | contents |
//! |---|---|
//! | `tally.rs` | counts what a version has gained and lost |
//! | `review.rs` | decides which changes of the write stay, and notes the conflicts |
//! | `lists.rs`, `texts.rs` | the same for the elements of a list, and for the words of a text |
//! | `alignment.rs`, `words.rs` | compare two lists, and two texts |
//! | `text.rs`, `lines.rs` | read any form of text as characters or lines, and write it back |

mod alignment;
mod lines;
mod lists;
mod review;
mod tally;
mod text;
mod texts;
mod words;

use crdt::doc::Value;
use serde::{Deserialize, Serialize};

use super::{JsonError, JsonOptions};
use review::{Evidence, Scrutiny};
use tally::{Suspects, Tally};

/// How often a write is merged on trial. If it still fails, it conflicts as a whole.
const MAX_TRIALS: usize = 8;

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

/// One version of a document.
pub(super) struct Snapshot {
    /// Its rich view.
    pub(super) shown: Value,
    /// The records in its trash, if the writer has declared that deletions go there. Their content is not lost.
    pub(super) trash: Vec<Value>,
}

/// An edit of the base, which can be replaced with a smaller one.
pub(super) trait Proposal {
    /// The base with the edit in it.
    fn edited(&self) -> Snapshot;

    /// Merges the edit into a copy of the document.
    fn merge_on_trial(&mut self) -> Result<Trial, JsonError>;

    /// Replaces the edit with one that gives the base this content.
    fn replace(&mut self, content: Value) -> Result<(), JsonError>;
}

pub(super) struct Trial {
    pub(super) merged: Snapshot,
    /// The texts that are complete, but that the merge has put into the wrong block.
    pub(super) displaced: Vec<String>,
}

/// Takes out of an edit what others have done already, and what conflicts with their changes. Returns the conflicts.
pub(super) fn settle(
    proposal: &mut dyn Proposal,
    base: &Snapshot,
    current: &Snapshot,
    options: &JsonOptions,
) -> Result<Vec<Conflict>, JsonError> {
    let theirs = Tally::between(base, current);
    let mut conflicts = Vec::new();
    for trials in 1.. {
        let edited = proposal.edited();
        if edited.shown == base.shown {
            break;
        }
        let ours = Tally::between(base, &edited);
        let Trial { merged, displaced } = proposal.merge_on_trial()?;
        let suspects = Suspects::find(&ours, &theirs, &Tally::between(base, &merged), &displaced);
        let evidence = Evidence { ours, theirs: &theirs, suspects, merged: merged.shown };

        let versions = [&base.shown, &edited.shown, &current.shown];
        let mut reviews =
            Scrutiny::ALL.into_iter().map(|scrutiny| evidence.review(versions, scrutiny, options));
        let smaller = reviews.find(|(rest, _)| *rest != edited.shown);
        match smaller {
            None if evidence.suspects.is_empty() => break,
            Some((rest, found)) if trials < MAX_TRIALS => {
                conflicts.extend(found);
                proposal.replace(rest)?;
            }
            _ => {
                conflicts.push(review::conflict_of_all(versions));
                proposal.replace(base.shown.clone())?;
                break;
            }
        }
    }
    Ok(conflicts)
}
