//! [`Saving`]: chooses how the history of each text goes into a file in blocks.

use std::cell::OnceCell;

use crdt_core::context::DotRanges;

use super::histories::{Histories, History};
use super::standalone::{self, MAX_SHARING, Standalone};
use super::{layout, order};
use crate::compress::MIN_LEN;
use crate::compress::file_block::{FileBlock, SaveMode};
use crate::graph::{Depths, EventGraph};
use crate::text::compact::Compact;
use crate::text::representation::Representation;
use crate::text::{Text, small};

/// A history with this many bytes has a block of its own.
const MIN_LONG_HISTORY: usize = small(MIN_LEN, 32);

/// The encoded history of a text.
#[derive(Debug)]
pub(crate) enum SavedHistory {
    /// It follows the text. A compact file does this only for a text that was just appended to.
    Inline(Standalone),
    /// It shares its columns with those of other short texts.
    Shared(History),
    /// The nested blocks of a long text's [past](super::past).
    Apart { blocks: Vec<FileBlock>, is_canonical: bool },
}

/// One save of a document.
#[derive(Debug)]
pub(crate) struct Saving<'a> {
    mode: SaveMode,
    graph: &'a EventGraph,
    depths: OnceCell<Depths>,
}

impl<'a> Saving<'a> {
    pub(crate) fn new(mode: SaveMode, graph: &'a EventGraph) -> Self {
        Saving { mode, graph, depths: OnceCell::new() }
    }

    /// `anchors` returns the characters to which marks are anchored.
    pub(crate) fn history(&self, text: &Text, anchors: &dyn Fn() -> DotRanges) -> SavedHistory {
        let horizon = self.graph.forgotten();
        if self.mode == SaveMode::Indexed {
            return SavedHistory::Inline(text.standalone(horizon, anchors));
        }
        if !horizon.is_empty() {
            return without_layout(text, standalone::shallow(&text.decoded().settled(), horizon, &anchors()));
        }
        match &text.0 {
            Representation::Stored(stored) => {
                if let Some(history) = stored.past().and_then(|past| past.only_history()) {
                    return without_layout(text, history.clone());
                }
            }
            Representation::Present(present) if self.mode == SaveMode::Quick => {
                if let Some(blocks) = present.appended(&anchors()) {
                    return SavedHistory::Apart { blocks, is_canonical: false };
                }
            }
            _ => {}
        }
        self.encode(&text.decoded(), anchors)
    }

    fn encode(&self, text: &Text, anchors: &dyn Fn() -> DotRanges) -> SavedHistory {
        if let Some(Compact::Appended(appended)) = text.compact() {
            return SavedHistory::Inline(Standalone::appended(appended.ids().clone()));
        }
        let core = text.settled();
        let turns = order::causal_turns(&core, &|event| {
            self.depths.get_or_init(|| Depths::new(self.graph)).of(event)
        });
        if let Some(appended) = Standalone::if_appended(text, &core, &turns) {
            return SavedHistory::Inline(appended);
        }
        let history = standalone::full(&core, turns);
        // A history that has deleted nothing is no longer than its layout would be.
        let [_, deleted] = &history.sections;
        if deleted.is_empty() || is_short(text, &history) {
            return without_layout(text, history);
        }
        // A block is copied until its text changes, even if its marks do. So equal bytes rule out listing the anchors.
        let anchors = if self.mode == SaveMode::Quick { anchors() } else { DotRanges::new() };
        let blocks = vec![Histories::encode(&[history]), layout::encode(&core, &anchors)];
        SavedHistory::Apart { blocks, is_canonical: anchors.is_empty() }
    }
}

fn is_short(text: &Text, history: &History) -> bool {
    let [first, second] = &history.sections;
    text.len_utf8() <= MAX_SHARING && first.len() + second.len() < MIN_LONG_HISTORY
}

fn without_layout(text: &Text, history: History) -> SavedHistory {
    if is_short(text, &history) {
        return SavedHistory::Shared(history);
    }
    SavedHistory::Apart { blocks: vec![Histories::encode(&[history])], is_canonical: true }
}
