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
use crate::text::Text;
use crate::text::compact::{Flat, MAX_SHORT};
use crate::text::core::Core;
use crate::text::gc::history;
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
    /// Whether the operations use the compact encoding for ids, and the character order is stored as runs.
    short: bool,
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
    pub(crate) fn new(graph: Arc<StoredGraph>, short: bool) -> TextSource {
        TextSource {
            replicas: graph.replicas(),
            is_shallow: graph.is_cut(),
            damage: graph.damage().clone(),
            events: Events::File(graph),
            short,
        }
    }

    pub(super) fn standalone(
        replicas: Vec<ReplicaId>,
        turns: Vec<Span>,
        is_shallow: bool,
        damage: &Damage,
    ) -> TextSource {
        TextSource { events: Events::Turns(turns), replicas, is_shallow, short: true, damage: damage.clone() }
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
}

/// A text whose history is not decoded yet.
#[derive(Clone, Debug)]
pub(in crate::text) struct LazyText {
    visible: Box<str>,
    /// Two [`Compressed`] sections as they are in the file: the operations and the deleted text, or in a shallow
    /// file the order of all characters and the operations.
    history: SmallVec<[u8; 16]>,
    source: Arc<TextSource>,
    decoded: OnceLock<Box<Text>>,
    /// Finds places in a long text; built when first needed.
    sections: OnceLock<Box<FlatIndex>>,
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
        Ok(LazyText {
            visible: visible.into(),
            history: SmallVec::from_slice(r.raw(end.position() - r.position())?),
            source: Arc::clone(source),
            decoded: OnceLock::new(),
            sections: OnceLock::new(),
        })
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
    pub(in crate::text) fn has_some_of(&self, span: &Span) -> bool {
        let overlaps = |known: &Span| known.after.max(span.after) < known.to.min(span.to);
        match (&self.source.events, self.source.replicas.binary_search(&span.replica)) {
            (_, Err(_)) => false,
            (Events::File(graph), Ok(at)) => overlaps(&graph.events()[at]),
            // Many turns are searched faster once they are decoded.
            (Events::Turns(turns), Ok(_)) => {
                turns.len() > MAX_SCANNED
                    || turns.iter().any(|turn| turn.replica == span.replica && overlaps(turn))
            }
        }
    }

    /// The turns and the sections of a standalone history.
    pub(super) fn standalone(&self) -> Option<(&[Span], &[u8])> {
        let Events::Turns(turns) = &self.source.events else { return None };
        Some((turns, &self.history))
    }

    /// The sections of the history, if they are those of a file with exactly these events.
    pub(in crate::text) fn history_among(&self, events: &[Span]) -> Option<[Compressed; 2]> {
        // Comparing more events for each text could take longer than encoding it.
        let is_worthwhile = self.source.short && events.len() <= self.history.len();
        if !matches!(&self.source.events, Events::File(graph) if is_worthwhile && graph.events() == events) {
            return None;
        }
        let mut r = Reader::new(&self.history, &[]);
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
        if self.decoded.get().is_none() && self.is_short() && self.history.len() <= MAX_SHORT {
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
        let Ok(text) = self.decode() else { return false };
        let is_forged = text.compact().is_none() && text.core().has_forged_neighbours();
        self.decoded.get_or_init(|| packed(text));
        !is_forged
    }

    /// The events of each operation. This is much faster than decoding the history, as it replays nothing.
    pub(in crate::text) fn events(&self) -> Vec<Span> {
        self.or_empty(self.decode_events())
    }

    fn or_empty<T: Default>(&self, decoded: Result<T, DecodeError>) -> T {
        self.source.damage.or_empty(decoded, &|w| {
            w.str(&self.visible);
            w.raw(&self.history);
        })
    }

    fn decode_events(&self) -> Result<Vec<Span>, DecodeError> {
        let source @ TextSource { replicas, is_shallow, .. } = &*self.source;
        let mut r = Reader::new(&self.history, &[]);
        if *is_shallow {
            Compressed::skip(&mut r)?;
            history::events(&Compressed::read(&mut r)?, source.remembered(), replicas)
        } else {
            columns::events(&Compressed::read(&mut r)?, &source.linear_order())
        }
    }

    /// A malformed history gives an empty text in the full representation, which alone tolerates edits at positions
    /// that only the visible text had.
    fn decode_or_empty(&self) -> Text {
        self.or_empty(self.decode().map(Some)).unwrap_or_else(|| Text::of_core(Core::default()))
    }

    fn decode(&self) -> Result<Text, DecodeError> {
        let source @ TextSource { replicas, is_shallow, short, .. } = &*self.source;
        let mut r = Reader::new(&self.history, &[]);
        let (first, second) = (Compressed::read(&mut r)?, Compressed::read(&mut r)?);
        if *is_shallow {
            let core =
                history::decode(&first, *short, &second, &self.visible, source.remembered(), replicas)?;
            return Ok(Text::of_core(core));
        }
        let order = &*source.linear_order();
        if second.is_empty()
            && let Some(appended) = columns::decode_appended(&first, &self.visible, order)
        {
            return Ok(Text(Representation::Appended(Box::new(appended))));
        }
        let deleted = str::from_utf8(&second).map_err(|_| r.invalid("text is not UTF-8"))?;
        columns::decode(&first, *short, &self.visible, deleted, order, replicas).map(Text::of_core)
    }
}

fn packed(mut text: Text) -> Box<Text> {
    text.pack();
    Box::new(text)
}
