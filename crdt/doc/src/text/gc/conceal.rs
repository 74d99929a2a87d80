//! Encodes a text as if its deleted characters were [erased](super::erase), without changing or replaying it.

use crdt_core::codec::{DecodeError, Writer};
use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use super::erase::{ERASED, erase_in};
use crate::compress::Compressed;
use crate::text::Text;
use crate::text::compact::Compact;
use crate::text::oplog::op::{self, Op};

/// What an encoding has in the place of deleted text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DeletedText {
    Kept,
    Erased,
}

impl DeletedText {
    /// The section of a history that has the deleted text.
    pub(in crate::text) fn pack(self, text: String) -> Compressed {
        match self {
            DeletedText::Kept => Compressed::new(text.into_bytes()),
            DeletedText::Erased => erased_section(text.chars().count()),
        }
    }

    /// Like [`pack`](Self::pack), for a section that is packed already.
    pub(in crate::text) fn repack(self, section: Compressed) -> Result<Compressed, DecodeError> {
        if self == DeletedText::Kept || section.is_empty() {
            return Ok(section);
        }
        Ok(erased_section(characters_in(&section.unpack()?)))
    }
}

/// The number of characters in some UTF-8.
pub(in crate::text) fn characters_in(text: &[u8]) -> usize {
    str::from_utf8(text).map_or(text.len(), |text| text.chars().count())
}

pub(in crate::text) fn erased_section(characters: usize) -> Compressed {
    Compressed::repeated(ERASED as u8, characters)
}

impl Text {
    /// The characters that these events have inserted, and that any event has deleted.
    pub(crate) fn tombstones_among(&self, spans: &[Span]) -> Vec<Span> {
        let mut tombstones = Vec::new();
        if let Some(Compact::Appended(_)) = self.for_events(spans).compact() {
            return tombstones;
        }
        let spans = self.narrowed(spans);
        for mut rest in spans.iter().flat_map(|span| self.ops(*span)).filter_map(|(at, op)| op.inserted(at)) {
            while rest.after < rest.to {
                let first = Dot::new(rest.replica, rest.after + 1);
                let run = Span { to: rest.to.min(rest.after + self.run_len(first) as u64), ..rest };
                if self.position_of(first).is_none() {
                    tombstones.push(run);
                }
                rest.after = run.to;
            }
        }
        tombstones
    }

    /// Like [`encode`](Self::encode), with some characters erased.
    pub(crate) fn encode_without(&self, erased: &DotRanges, spans: &[Span], w: &mut Writer) {
        for span in spans {
            let text_of = |at: Dot, op: Op<'_>| match op {
                Op::Insert { text, .. } if erased.overlaps(op.events(at)) => {
                    let mut rest = String::with_capacity(text.len());
                    erase_in(text, op.events(at), erased, &mut rest);
                    Some(rest)
                }
                _ => None,
            };
            let ops = Vec::from_iter(self.ops(*span).map(|(at, op)| (at, op, text_of(at, op))));
            let ops = |_| {
                ops.iter().map(|(at, op, changed)| match (*op, changed) {
                    (Op::Insert { left, right, len, .. }, Some(text)) => {
                        (*at, Op::Insert { left, right, len, text })
                    }
                    (op, _) => (*at, op),
                })
            };
            op::encode_all(&[*span], ops, w);
        }
    }
}
