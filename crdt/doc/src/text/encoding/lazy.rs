//! [`LazyText`]: a text loaded from a file. It can be read at once, and decodes its history when first needed.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use crdt_core::codec::{DecodeError, Reader};
use crdt_core::{ReplicaId, Span};
use smallvec::SmallVec;

use crate::compress::Compressed;
use crate::graph::StoredGraph;

use super::columns;
use crate::text::Text;
use crate::text::compact::{Flat, MAX_SHORT};
use crate::text::core::Core;
use crate::text::gc::history;
use crate::text::representation::Representation;
use crate::text::rope::btree::BTree;
use crate::text::rope::flat::FlatIndex;
use crate::text::rope::view::Pieces;

/// What all texts of one file need to decode their histories.
#[derive(Debug)]
pub(crate) struct TextSource {
    graph: Arc<StoredGraph>,
    replicas: Vec<ReplicaId>,
    is_shallow: bool,
    /// Whether the operations use the compact encoding for ids, and the character order is stored as runs.
    short: bool,
}

impl TextSource {
    pub(crate) fn new(graph: Arc<StoredGraph>, short: bool) -> TextSource {
        TextSource { replicas: graph.replicas(), is_shallow: graph.is_cut(), graph, short }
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
    blocks: OnceLock<Box<FlatIndex>>,
}

impl Pieces for LazyText {
    fn tree(&self) -> &BTree {
        self.blocks().tree()
    }

    fn piece(&self, number: usize) -> (&str, usize) {
        self.blocks().block(&self.visible, number)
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
            blocks: OnceLock::new(),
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

    /// Whether some of these events are in the file.
    pub(in crate::text) fn has_some_of(&self, span: &Span) -> bool {
        let events = self.source.graph.events();
        let of = events.binary_search_by_key(&span.replica, |known| known.replica);
        of.is_ok_and(|at| events[at].after.max(span.after) < events[at].to.min(span.to))
    }

    fn blocks(&self) -> &FlatIndex {
        self.blocks.get_or_init(|| Box::new(FlatIndex::of(&self.visible)))
    }

    /// The text with its history, decoded on the first call. If the history is malformed despite the file's
    /// checksum, the result is empty.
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
    pub(in crate::text) fn events(&self) -> Result<Vec<Span>, DecodeError> {
        let TextSource { graph, replicas, is_shallow, .. } = &*self.source;
        let mut r = Reader::new(&self.history, &[]);
        if *is_shallow {
            Compressed::skip(&mut r)?;
            history::events(&Compressed::read(&mut r)?, graph.events(), replicas)
        } else {
            columns::events(&Compressed::read(&mut r)?, graph.linear_order())
        }
    }

    /// A malformed history gives an empty text in the full representation, which alone tolerates edits at positions
    /// that only the visible text had.
    fn decode_or_empty(&self) -> Text {
        self.decode().unwrap_or_else(|_| Text::of_core(Core::default()))
    }

    fn decode(&self) -> Result<Text, DecodeError> {
        let TextSource { graph, replicas, is_shallow, short } = &*self.source;
        let mut r = Reader::new(&self.history, &[]);
        let (first, second) = (Compressed::read(&mut r)?, Compressed::read(&mut r)?);
        if *is_shallow {
            let core = history::decode(&first, *short, &second, &self.visible, graph.events(), replicas)?;
            return Ok(Text::of_core(core));
        }
        let order = graph.linear_order();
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
