//! [`Past`]: what a compact file has of a text besides its visible characters.
//!
//! A short text has only its history, which it decodes at its first edit. A long one has these nested blocks:
//!
//! ```text
//! history  [layout  segment*]
//! ```

use std::sync::{Arc, OnceLock};

use crdt_core::codec::DecodeError;
use crdt_core::context::DotRanges;
use crdt_core::{Span, VersionVector};

use super::histories::{Histories, History};
use super::layout;
use super::segment::Segment;
use crate::compress::file::File;
use crate::compress::file_block::{BlockReader, FileBlock};
use crate::text::Text;
use crate::text::core::Core;

/// Segments take several times the room of a history. A save folds them into it once they have a quarter of its bytes
/// and this many more, which costs a constant time for each operation.
const FREE_SEGMENT_BYTES: usize = 512;

#[derive(Clone, Debug)]
pub(crate) struct Past {
    histories: Arc<Histories>,
    index: usize,
    layout: Option<FileBlock>,
    segments: Vec<FileBlock>,
    /// The events of its turns and segments.
    events: OnceLock<Box<DotRanges>>,
}

impl Past {
    pub(crate) fn of_short(histories: &Arc<Histories>, index: usize) -> Past {
        Past {
            histories: Arc::clone(histories),
            index,
            layout: None,
            segments: Vec::new(),
            events: OnceLock::new(),
        }
    }

    pub(crate) fn of_long(r: &mut BlockReader<'_>, file: &Arc<File>) -> Result<Past, DecodeError> {
        let mut past = Past::of_short(&Histories::new(r.nested()?, file), 0);
        if file.horizon().is_empty() {
            past.layout = r.nested().ok();
            past.segments = std::iter::from_fn(|| r.nested().ok()).collect();
        }
        Ok(past)
    }

    /// The block of a long text in a file with this version, with its deleted text erased.
    pub(crate) fn without_deleted_text(
        long: &FileBlock,
        version: &VersionVector,
    ) -> Result<FileBlock, DecodeError> {
        let mut blocks = long.nested().to_vec();
        // A text that was only appended to has no past.
        let Some(history) = blocks.first_mut() else { return Ok(long.clone()) };
        *history = Histories::without_deleted_text(history)?;
        for segment in blocks.iter_mut().skip(2) {
            *segment = Segment::decode(segment, version)?.without_deleted_text().encode();
        }
        Ok(long.with_nested(blocks))
    }

    pub(super) fn has_layout(&self) -> bool {
        self.layout.is_some()
    }

    fn file(&self) -> &File {
        self.histories.file()
    }

    /// The result of decoding a part. If that has failed, this records the damage.
    fn checked<T>(&self, decoded: Result<T, DecodeError>) -> Option<T> {
        self.file().damage().or_empty(decoded.map(Some), &|w| {
            for block in [self.histories.block()].into_iter().chain(&self.layout).chain(&self.segments) {
                block.encode(w);
            }
        })
    }

    /// The history, if that is all there is, and a new file can have the same.
    pub(super) fn only_history(&self) -> Option<&History> {
        if self.layout.is_some() || !self.file().horizon().is_empty() {
            return None;
        }
        self.checked(self.histories.get(self.index))
    }

    /// The visible characters with their ids, if the file has a layout for them.
    pub(in crate::text) fn present(&self, visible: &str) -> Option<Core> {
        self.checked(layout::decode(self.layout.as_ref()?, visible, self.file().version()))
    }

    /// Whether it may have operations among these events. Nothing is decoded if they are later than the file.
    pub(in crate::text) fn may_have(&self, spans: &[Span]) -> bool {
        if self.events.get().is_none() && !spans.iter().any(|span| self.file().has_some_of(*span)) {
            return false;
        }
        let events = self.events.get_or_init(|| {
            let history = self.checked(self.histories.get(self.index));
            let turns = history.map(|history| history.turns.clone());
            Box::new(self.with_segments(turns.unwrap_or_default()).into_iter().collect())
        });
        spans.iter().any(|span| events.overlaps(*span))
    }

    /// The events of each operation.
    pub(super) fn events(&self) -> Vec<Span> {
        let events = self.histories.get(self.index).and_then(|history| history.events(self.file()));
        self.with_segments(self.checked(events).unwrap_or_default())
    }

    fn with_segments(&self, mut events: Vec<Span>) -> Vec<Span> {
        for segment in &self.segments {
            segment.for_each_span(false, Some(self.file().damage()), &mut |span| events.push(span));
        }
        events
    }

    /// Decodes the whole text, which shows `visible` after the `unsaved` operations. Its ids must be those of `present`,
    /// if that has been in use. Returns `None` if the past is damaged.
    pub(in crate::text) fn open(
        &self,
        visible: &str,
        unsaved: Segment,
        present: Option<&Text>,
    ) -> Option<Text> {
        let decode = || {
            let mut segments = Vec::new();
            for block in &self.segments {
                segments.push(Segment::decode(block, self.file().version())?);
            }
            if !unsaved.ops().is_empty() {
                segments.push(unsaved);
            }
            let history = self.histories.get(self.index)?;
            let [first, second] = &history.sections;
            let whole = history.source(self.file()).decode([first, second], &segments, visible)?;
            if present.is_some_and(|present| !present.dots().eq(whole.dots())) {
                return Err(DecodeError::Invalid {
                    at: 0,
                    what: "the layout of a text does not match its history",
                });
            }
            Ok(whole)
        };
        self.checked(decode())
    }

    /// The nested blocks of the text with one more segment, unless it is time to fold the segments into the history.
    pub(in crate::text) fn appended(&self, unsaved: &Segment, layout: FileBlock) -> Option<Vec<FileBlock>> {
        let history = self.histories.block();
        let mut segments = self.segments.clone();
        segments.push(unsaved.encode());
        let bytes: usize = segments.iter().map(FileBlock::own_len).sum();
        let has_room = bytes <= history.own_len() / 4 + FREE_SEGMENT_BYTES;
        has_room.then(|| [history.clone(), layout].into_iter().chain(segments).collect())
    }
}
