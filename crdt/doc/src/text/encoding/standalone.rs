//! [`Standalone`]: the history of a text in an encoding that depends on nothing else in its document, so that a file
//! can copy it for as long as the text does not change.
//!
//! ```text
//! ids  = 2 × n      { first dot, step, length }*     a text that was only appended to, which needs no history
//!      | 2 × n + 1  { replica, gap, length }*        turns, followed by the two sections of the history
//! ```
//!
//! A *turn* is a span of one author's events, and the operations are in the order of the turns. `gap` counts from the
//! author's previous turn, or from the garbage collection horizon. In a shallow file, each author has one turn.

use std::sync::Arc;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::histories::History;
use super::lazy::{LazyText, TextSource};
use super::{columns, order};
use crate::compress::damage::Damage;
use crate::compress::{Compressed, MIN_LEN};
use crate::graph::LinearOrder;
use crate::text::compact::Compact;
use crate::text::compact::appended::{Appended, Ids};
use crate::text::core::Core;
use crate::text::gc::history;
use crate::text::oplog::op::Op;
use crate::text::representation::Representation;
use crate::text::{Text, small};

/// The most bytes of a text that shares its block with others.
pub(super) const MAX_SHARING: usize = small(2048, 48);
/// The most bytes of an appended text, other than the order of a list.
const MAX_APPENDED: usize = 2048;

/// The encoded history of a text.
#[derive(Debug)]
pub(crate) struct Standalone {
    ids: CharacterIds,
    sections: Vec<u8>,
}

/// Which events wrote a text.
#[derive(Debug)]
pub(crate) struct CharacterIds(Kind);

#[derive(Debug)]
enum Kind {
    Appended(Ids),
    Turns { turns: Vec<Span>, is_shallow: bool },
}

impl Text {
    /// Encodes the history. `anchors` returns the characters to which marks are anchored.
    pub(crate) fn standalone(&self, horizon: &VersionVector, anchors: &dyn Fn() -> DotRanges) -> Standalone {
        if !horizon.is_empty() {
            return Standalone::of(shallow(&self.decoded().settled(), horizon, &anchors()));
        }
        if let Some((turns, sections)) = self.stored().and_then(LazyText::standalone) {
            let ids = CharacterIds(Kind::Turns { turns: turns.to_vec(), is_shallow: false });
            return Standalone { ids, sections: sections.to_vec() };
        }
        let text = self.decoded();
        if let Some(Compact::Appended(appended)) = text.compact() {
            return Standalone::appended(appended.ids().clone());
        }
        let core = text.settled();
        let turns = order::turns(&core);
        Standalone::if_appended(&text, &core, &turns).unwrap_or_else(|| Standalone::of(full(&core, turns)))
    }
}

/// The ids of the characters, if each operation appends to the one before.
fn appended_ids(core: &Core, turns: &[Span]) -> Option<Ids> {
    let (mut ids, mut last) = (Ids::default(), None);
    for (at, op) in turns.iter().flat_map(|turn| core.ops(*turn)) {
        let Op::Insert { left, right: None, len, .. } = op else { return None };
        // Insertions can be longer than the text, if later operations delete them.
        ids.len().checked_add(u32::try_from(len).ok()?).filter(|_| left == last)?;
        ids.push(at, len as u32);
        last = Some(Dot::new(at.replica, at.seq + len - 1));
    }
    last.map(|_| ids)
}

pub(super) fn full(core: &Core, turns: Vec<Span>) -> History {
    let (ops, deleted) = columns::encode(core, &LinearOrder::new(turns.clone()), &authors_of(&turns));
    History { turns, is_shallow: false, sections: [ops, deleted.into_bytes()] }
}

pub(super) fn shallow(core: &Core, horizon: &VersionVector, anchors: &DotRanges) -> History {
    let pieces = core.needed(anchors);
    // One replica of the horizon tells the text that the history of its document is incomplete.
    let authors = pieces.iter().map(|piece| core.dot(piece.first).replica);
    let authors = authors.chain(horizon.iter().take(1).map(|(replica, _)| replica));
    let mut ends = SortedMap::new();
    ends.extend(authors.map(|author| (author, horizon.get(author))));
    ends.extend(core.events().map(|span| (span.replica, span.to)));
    let turn = |(replica, to): (ReplicaId, u64)| Span { replica, after: horizon.get(replica).min(to), to };
    let turns: Vec<Span> = ends.into_iter().map(turn).collect();
    let sections = history::encode(core, &pieces, &turns, &authors_of(&turns));
    History { turns, is_shallow: true, sections }
}

impl Standalone {
    pub(super) fn appended(ids: Ids) -> Standalone {
        Standalone { ids: CharacterIds(Kind::Appended(ids)), sections: Vec::new() }
    }

    pub(super) fn if_appended(text: &Text, core: &Core, turns: &[Span]) -> Option<Standalone> {
        appended_ids(core, turns).filter(|_| Appended::can_hold(&text.to_string())).map(Standalone::appended)
    }

    fn of(History { turns, is_shallow, sections: [first, second] }: History) -> Standalone {
        let mut w = Writer::new();
        Compressed::numbers(first).encode(&mut w);
        Compressed::new(second).encode(&mut w);
        Standalone { ids: CharacterIds(Kind::Turns { turns, is_shallow }), sections: w.into_body() }
    }

    /// Whether a text with this history is small enough to share a block with others.
    pub(crate) fn is_short(&self, text: &Text) -> bool {
        let history = Compressed::unpacked_len(&mut Reader::new(&self.sections, &[]));
        text.len_utf8() <= MAX_SHARING && history.is_ok_and(|len| len < MIN_LEN)
    }

    pub(crate) fn encode_ids(&self, w: &mut Writer) {
        match &self.ids.0 {
            Kind::Appended(ids) => {
                w.u64(ids.runs().len() as u64 * 2);
                for (first, step, len) in ids.runs() {
                    w.dot(first);
                    w.u64(step);
                    w.u64(len);
                }
            }
            Kind::Turns { turns, is_shallow } => {
                w.u64(turns.len() as u64 * 2 + 1);
                encode_turns(turns, *is_shallow, w, &mut Writer::replica);
            }
        }
    }

    /// The compressed sections, which follow the ids.
    pub(crate) fn sections(&self) -> &[u8] {
        &self.sections
    }
}

/// The replicas of some spans, sorted and each once.
pub(super) fn authors_of(spans: &[Span]) -> Vec<ReplicaId> {
    let mut authors: Vec<ReplicaId> = spans.iter().map(|span| span.replica).collect();
    authors.lean_sort_unstable();
    authors.dedup();
    authors
}

impl CharacterIds {
    /// Reads what [`Standalone::encode_ids`] wrote into a file with this version and horizon.
    pub(crate) fn decode(
        r: &mut Reader<'_>,
        version: &VersionVector,
        horizon: &VersionVector,
    ) -> Result<CharacterIds, DecodeError> {
        let (head, is_shallow) = (r.u64()?, !horizon.is_empty());
        match head & 1 {
            0 if is_shallow => Err(r.invalid("a text of a shallow file lacks its layout")),
            0 => decode_appended(head / 2, r, version).map(Kind::Appended),
            _ => decode_turns(head / 2, r, &mut |r| r.replica(), version, horizon)
                .map(|turns| Kind::Turns { turns, is_shallow }),
        }
        .map(CharacterIds)
    }

    /// The text with these ids and this visible content. It takes the sections of its history from `r`.
    pub(crate) fn into_text(
        self,
        visible: &[u8],
        r: &mut Reader<'_>,
        damage: &Damage,
    ) -> Result<Text, DecodeError> {
        let visible = str::from_utf8(visible).map_err(|_| r.invalid("text is not UTF-8"))?;
        match self.0 {
            Kind::Appended(ids) => {
                appended_text(visible, ids).ok_or_else(|| r.invalid("the text does not match its history"))
            }
            Kind::Turns { turns, is_shallow } => {
                let source = Arc::new(TextSource::standalone(authors_of(&turns), turns, is_shallow, damage));
                Ok(Text(Representation::Stored(Box::new(LazyText::read(visible, r, &source)?))))
            }
        }
    }
}

/// The text whose characters have these ids; `None` if they do not match.
fn appended_text(visible: &str, ids: Ids) -> Option<Text> {
    let (appended, can_hold) = (Appended::new(visible, ids), Appended::can_hold(visible));
    match appended.flat().chars {
        chars if chars == 0 || chars != visible.chars().count() => None,
        _ if can_hold => Some(Text(Representation::Appended(Box::new(appended)))),
        // Only test builds hold less than the format allows.
        _ => (visible.len() <= MAX_APPENDED).then(|| Text::of_core(appended.into_core())),
    }
}

fn decode_appended(runs: u64, r: &mut Reader<'_>, version: &VersionVector) -> Result<Ids, DecodeError> {
    // A run takes at least three bytes.
    let mut ids = Ids::with_capacity(runs.min(r.remaining() as u64 / 3) as usize);
    let mut ends = SortedMap::new();
    for _ in 0..runs {
        let (first, step, len) = (r.dot()?, r.u64()?, r.u64()?);
        let last = len.checked_sub(1).and_then(|more| more.checked_mul(step)?.checked_add(first.seq));
        let last = last.filter(|last| *last <= version.get(first.replica));
        let follows = |last: &u64| runs == 1 || ends.insert(first.replica, *last) < Some(first.seq);
        if last.filter(follows).is_none() || !ids.push_run(first, step, len) {
            return Err(r.invalid("the characters of a text have invalid ids"));
        }
    }
    Ok(ids)
}

pub(super) fn encode_turns(
    turns: &[Span],
    is_shallow: bool,
    w: &mut Writer,
    name: &mut dyn FnMut(&mut Writer, ReplicaId),
) {
    let mut ends = SortedMap::new();
    for turn in turns {
        let previous = ends.insert(turn.replica, turn.to).unwrap_or(0);
        name(w, turn.replica);
        w.u64(if is_shallow { 0 } else { turn.after - previous });
        w.u64(turn.len());
    }
}

pub(super) fn decode_turns(
    count: u64,
    r: &mut Reader<'_>,
    writer: &mut dyn FnMut(&mut Reader<'_>) -> Result<ReplicaId, DecodeError>,
    version: &VersionVector,
    horizon: &VersionVector,
) -> Result<Vec<Span>, DecodeError> {
    let (mut turns, mut ends, mut events) = (Vec::<Span>::new(), SortedMap::new(), 0_u64);
    for _ in 0..count {
        let (replica, gap, len) = (writer(r)?, r.u64()?, r.u64()?);
        let end = ends.entry(replica).or_insert_with(|| horizon.get(replica));
        let after = end.saturating_add(gap);
        (*end, events) = (after.saturating_add(len), events.saturating_add(len));
        let is_in_order = match horizon.is_empty() {
            true => len > 0,
            false => gap == 0 && turns.last().is_none_or(|last| last.replica < replica),
        };
        if !is_in_order || *end > version.get(replica) || events > Dot::MAX_SEQ {
            return Err(r.invalid("the operations of a text have invalid events"));
        }
        turns.push(Span { replica, after, to: *end });
    }
    turns.shrink_to_fit();
    Ok(turns)
}
