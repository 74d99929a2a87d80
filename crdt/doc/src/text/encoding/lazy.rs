//! [`LazyText`]: a text loaded from a file. It can be read at once, and decodes its history when first needed.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use crdt_core::codec::{DecodeError, Reader};
use crdt_core::{ReplicaId, Span};
use smallvec::SmallVec;

use crate::compress::Compressed;
use crate::compress::damage::Damage;
use crate::graph::{LinearOrder, StoredGraph};

use super::columns;
use super::past::Past;
use super::segment::Segment;
use crate::text::Text;
use crate::text::compact::{Flat, MAX_SHORT};
use crate::text::core::Core;
use crate::text::gc::history;
use crate::text::present::Present;
use crate::text::representation::Representation;
use crate::text::rope::btree::BTree;
use crate::text::rope::flat::FlatIndex;
use crate::text::rope::view::Pieces;

/// The most turns that are searched for an event.
const MAX_SCANNED: usize = 32;

/// What a text needs to decode its history.
#[derive(Debug)]
pub(crate) struct TextSource {
    events: Events,
    replicas: Vec<ReplicaId>,
    is_shallow: bool,
    damage: Damage,
}

/// The events that a history refers to.
#[derive(Debug)]
enum Events {
    /// Those of the whole file.
    File(Arc<StoredGraph>),
    /// The turns of a [standalone](super::standalone) history.
    Turns(Vec<Span>),
}

impl TextSource {
    pub(crate) fn new(graph: Arc<StoredGraph>) -> TextSource {
        TextSource {
            replicas: graph.replicas(),
            is_shallow: graph.is_cut(),
            damage: graph.damage().clone(),
            events: Events::File(graph),
        }
    }

    pub(super) fn standalone(
        replicas: Vec<ReplicaId>,
        turns: Vec<Span>,
        is_shallow: bool,
        damage: &Damage,
    ) -> TextSource {
        TextSource { events: Events::Turns(turns), replicas, is_shallow, damage: damage.clone() }
    }

    /// In a shallow file, the events above the horizon, by replica.
    fn remembered(&self) -> &[Span] {
        match &self.events {
            Events::File(graph) => graph.events(),
            Events::Turns(turns) => turns,
        }
    }

    fn linear_order(&self) -> Cow<'_, LinearOrder> {
        match &self.events {
            Events::File(graph) => Cow::Borrowed(graph.linear_order()),
            Events::Turns(turns) => Cow::Owned(LinearOrder::new(turns.clone())),
        }
    }

    /// Whether a history may have some of these events.
    fn has_some_of(&self, span: &Span) -> bool {
        let overlaps = |known: &Span| known.after.max(span.after) < known.to.min(span.to);
        match (&self.events, self.replicas.binary_search(&span.replica)) {
            (_, Err(_)) => false,
            (Events::File(graph), Ok(at)) => overlaps(&graph.events()[at]),
            // Many turns are searched faster once they are decoded.
            (Events::Turns(turns), Ok(_)) => {
                turns.len() > MAX_SCANNED
                    || turns.iter().any(|turn| turn.replica == span.replica && overlaps(turn))
            }
        }
    }

    /// The events of each operation in the section of a history that has those.
    pub(super) fn events(&self, ops: &[u8]) -> Result<Vec<Span>, DecodeError> {
        if self.is_shallow {
            history::events(ops, self.remembered(), &self.replicas)
        } else {
            columns::events(ops, &self.linear_order())
        }
    }

    /// Decodes the two sections of a history, and what was appended to it.
    pub(super) fn decode(
        &self,
        [first, second]: [&[u8]; 2],
        segments: &[Segment],
        visible: &str,
    ) -> Result<Text, DecodeError> {
        let TextSource { replicas, is_shallow, .. } = self;
        if *is_shallow {
            return history::decode(first, second, visible, self.remembered(), replicas).map(Text::of_core);
        }
        let order = &*self.linear_order();
        if second.is_empty()
            && segments.is_empty()
            && let Some(appended) = columns::decode_appended(first, visible, order)
        {
            return Ok(Text(Representation::Appended(Box::new(appended))));
        }
        columns::decode(first, visible, utf8(second)?, segments, order, replicas).map(Text::of_core)
    }
}

/// A text whose history is not decoded yet.
#[derive(Clone, Debug)]
pub(in crate::text) struct LazyText {
    visible: Box<str>,
    history: Undecoded,
    decoded: OnceLock<Box<Text>>,
    /// Finds places in a long text; built when first needed.
    sections: OnceLock<Box<FlatIndex>>,
}

#[derive(Clone, Debug)]
enum Undecoded {
    /// Two [`Compressed`] sections as they are in the file: the operations and the deleted text, or in a shallow
    /// file the order of all characters and the operations.
    Sections(SmallVec<u8, 16>, Arc<TextSource>),
    /// The past in a compact file, and the present once it has been needed.
    Apart(Box<Past>, OnceLock<Option<Box<Present>>>),
}

impl Text {
    /// A text of a compact file.
    pub(crate) fn with_past(visible: &[u8], past: Past) -> Result<Text, DecodeError> {
        let history = Undecoded::Apart(Box::new(past), OnceLock::new());
        Ok(Text(Representation::Stored(Box::new(LazyText::new(utf8(visible)?, history)))))
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, DecodeError> {
    str::from_utf8(bytes).map_err(|_| DecodeError::Invalid { at: 0, what: "text is not UTF-8" })
}

impl Pieces for LazyText {
    fn tree(&self) -> &BTree {
        self.sections().tree()
    }

    fn piece(&self, number: usize) -> (&str, usize) {
        self.sections().section(&self.visible, number)
    }
}

impl LazyText {
    /// Takes the history of a text from `r`, without decoding it.
    pub(in crate::text) fn read(
        visible: &str,
        r: &mut Reader<'_>,
        source: &Arc<TextSource>,
    ) -> Result<LazyText, DecodeError> {
        let mut end = r.clone();
        Compressed::skip(&mut end)?;
        Compressed::skip(&mut end)?;
        let sections = SmallVec::from(r.raw(end.position() - r.position())?);
        Ok(LazyText::new(visible, Undecoded::Sections(sections, Arc::clone(source))))
    }

    fn new(visible: &str, history: Undecoded) -> LazyText {
        LazyText { visible: visible.into(), history, decoded: OnceLock::new(), sections: OnceLock::new() }
    }

    pub(in crate::text) fn past(&self) -> Option<&Past> {
        if let Undecoded::Apart(past, _) = &self.history { Some(past) } else { None }
    }

    /// The present, if the file has a layout for it, and the history has not been decoded anyway.
    pub(in crate::text) fn present(&self) -> Option<&Present> {
        let Undecoded::Apart(past, present) = &self.history else { return None };
        if self.decoded.get().is_some() {
            return None;
        }
        present.get_or_init(|| Present::new(past, &self.visible)).as_deref()
    }

    /// Like [`present`](Self::present), but moves the result out.
    pub(in crate::text) fn take_present(&mut self) -> Option<Box<Present>> {
        self.present()?;
        let Undecoded::Apart(_, present) = &mut self.history else { return None };
        present.take()?
    }

    pub(in crate::text) fn visible(&self) -> &str {
        &self.visible
    }

    /// The visible text, if it is short.
    pub(in crate::text) fn flat(&self) -> Option<Flat<'_>> {
        self.is_short().then(|| Flat { text: &self.visible, chars: self.visible.chars().count() })
    }

    /// The number of characters.
    pub(in crate::text) fn len(&self) -> usize {
        self.flat().map_or_else(|| self.total().chars(), |flat| flat.chars)
    }

    fn is_short(&self) -> bool {
        self.visible.len() <= MAX_SHORT
    }

    /// Whether the text may have some of these events.
    pub(in crate::text) fn has_some_of(&self, spans: &[Span]) -> bool {
        match &self.history {
            Undecoded::Sections(_, source) => spans.iter().any(|span| source.has_some_of(span)),
            Undecoded::Apart(past, _) => past.may_have(spans),
        }
    }

    /// The turns and the sections of a standalone history.
    pub(super) fn standalone(&self) -> Option<(&[Span], &[u8])> {
        let Undecoded::Sections(sections, source) = &self.history else { return None };
        let Events::Turns(turns) = &source.events else { return None };
        Some((turns, sections))
    }

    /// The sections of the history, if they are those of a file with exactly these events.
    pub(in crate::text) fn history_among(&self, events: &[Span]) -> Option<[Compressed; 2]> {
        let Undecoded::Sections(sections, source) = &self.history else { return None };
        // Comparing more events for each text could take longer than encoding it.
        let is_worthwhile = events.len() <= sections.len();
        if !matches!(&source.events, Events::File(graph) if is_worthwhile && graph.events() == events) {
            return None;
        }
        let mut r = Reader::new(sections, &[]);
        Some([Compressed::decode(&mut r).ok()?, Compressed::decode(&mut r).ok()?])
    }

    fn sections(&self) -> &FlatIndex {
        self.sections.get_or_init(|| Box::new(FlatIndex::of(&self.visible)))
    }

    /// The text with its history, decoded on the first call. If the history is malformed despite the file's
    /// checksum, the result is empty, and the damage is recorded.
    pub(in crate::text) fn decoded(&self) -> &Text {
        self.decoded.get_or_init(|| packed(self.decode_or_empty()))
    }

    /// Like [`decoded`](Self::decoded), but keeps the result only if decoding it again could take long.
    pub(in crate::text) fn decoded_once(&self) -> Cow<'_, Text> {
        let has_short_history = match &self.history {
            Undecoded::Sections(sections, _) => sections.len() <= MAX_SHORT,
            Undecoded::Apart(past, _) => !past.has_layout(),
        };
        if self.decoded.get().is_none() && self.is_short() && has_short_history {
            Cow::Owned(self.decode_or_empty())
        } else {
            Cow::Borrowed(self.decoded())
        }
    }

    /// Like [`decoded`](Self::decoded), but moves the result out.
    pub(in crate::text) fn take_decoded(&mut self) -> Text {
        self.decoded.take().map_or_else(|| self.decode_or_empty(), |text| *text)
    }

    /// Decodes the history now; returns whether that succeeded, and will succeed again after more edits and a save.
    pub(in crate::text) fn is_readable(&self) -> bool {
        let Some(text) = self.decode() else { return false };
        let is_forged = text.compact().is_none() && text.core().has_forged_neighbours();
        self.decoded.get_or_init(|| packed(text));
        !is_forged
    }

    /// The events of each operation. This is much faster than decoding the history, as it replays nothing.
    pub(in crate::text) fn events(&self) -> Vec<Span> {
        match &self.history {
            Undecoded::Apart(past, _) => past.events(),
            Undecoded::Sections(sections, source) => {
                let events = self.read_sections(sections, source, |r| {
                    if source.is_shallow {
                        Compressed::skip(r)?;
                    }
                    source.events(&Compressed::read(r)?)
                });
                events.unwrap_or_default()
            }
        }
    }

    /// Returns `None` and records the damage if the sections are malformed.
    fn read_sections<T>(
        &self,
        sections: &[u8],
        source: &TextSource,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Option<T> {
        source.damage.or_empty(read(&mut Reader::new(sections, &[])).map(Some), &|w| {
            w.str(&self.visible);
            w.raw(sections);
        })
    }

    /// A malformed history gives an empty text in the full representation, which alone tolerates edits at positions
    /// that only the visible text had.
    fn decode_or_empty(&self) -> Text {
        self.decode().unwrap_or_else(|| Text::of_core(Core::default()))
    }

    fn decode(&self) -> Option<Text> {
        match &self.history {
            Undecoded::Sections(sections, source) => self.read_sections(sections, source, |r| {
                source.decode([&Compressed::read(r)?, &Compressed::read(r)?], &[], &self.visible)
            }),
            Undecoded::Apart(past, present) => {
                if let Some(Some(present)) = present.get() {
                    return Some(present.open());
                }
                // The layout keeps the value of a text whose past is damaged.
                let whole = past.open(&self.visible, Segment::default(), None);
                whole.or_else(|| past.present(&self.visible).map(Text::of_core))
            }
        }
    }
}

fn packed(mut text: Text) -> Box<Text> {
    text.pack();
    Box::new(text)
}
