//! [`Op`]: a text operation as it is sent in a delta, and its encoding. It uses full ids, and borrows its text.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::{Dot, Span};
use smallvec::SmallVec;

use super::MAX_ENTRY_LEN;
use crate::text::rope::metrics::{byte_from_end, byte_of_char};

/// An operation of one replica; it takes one event for each of its characters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Op<'a> {
    /// Inserts `len` characters, from left to right, between these two, as the author saw them.
    Insert { left: Option<Dot>, right: Option<Dot>, text: &'a str, len: u64 },
    /// Deletes `len` characters of one replica: `target` and those numbered after it, or before it if `back`.
    Delete { target: Dot, len: u64, back: bool },
}

/// Operations on one text, by replica and number; a keystroke is one.
pub(crate) type Ops<'a> = SmallVec<(Dot, Op<'a>), 1>;

impl<'a> Op<'a> {
    pub(crate) fn len(&self) -> u64 {
        match self {
            Op::Insert { len, .. } | Op::Delete { len, .. } => *len,
        }
    }

    /// The events of the operation, the first of which is `at`.
    pub(crate) fn events(&self, at: Dot) -> Span {
        Span { replica: at.replica, after: at.seq - 1, to: at.seq + self.len() - 1 }
    }

    /// The characters of an insertion, the first of which is `at`; `None` for a deletion.
    pub(crate) fn inserted(&self, at: Dot) -> Option<Span> {
        matches!(self, Op::Insert { .. }).then(|| self.events(at))
    }

    /// The characters that a deletion names; `None` if numbers are out of range, and for an insertion.
    pub(crate) fn targets(&self) -> Option<Span> {
        let Op::Delete { target, len, back } = self else { return None };
        let (after, to) = match back {
            false => (target.seq.checked_sub(1)?, target.seq.checked_add(len.checked_sub(1)?)?),
            true => (target.seq.checked_sub(*len)?, target.seq),
        };
        Some(Span { replica: target.replica, after, to })
    }

    /// The characters that the operation needs. The last of a deleted range stands for all of it.
    #[inline]
    pub(crate) fn references(&self) -> [Option<Dot>; 2] {
        match *self {
            Op::Insert { left, right, .. } => [left, right],
            Op::Delete { .. } => [self.targets().map(|span| Dot::new(span.replica, span.to)), None],
        }
    }

    /// Whether `known` holds for all characters that the operation refers to.
    pub(crate) fn all_references(&self, known: impl Fn(Span) -> bool) -> bool {
        let one = |dot: &Dot| {
            let after = dot.seq.checked_sub(1);
            after.is_some_and(|after| known(Span { replica: dot.replica, after, to: dot.seq }))
        };
        match self {
            Op::Insert { left, right, .. } => left.iter().chain(right).all(one),
            Op::Delete { .. } => self.targets().is_some_and(known),
        }
    }

    /// The part of the operation from its `skip`-th event on, with at most `take` events; the first event of the
    /// whole operation is `at`.
    pub(crate) fn part(self, at: Dot, skip: u64, take: u64) -> Op<'a> {
        let rest = take.min(self.len() - skip);
        if rest == self.len() {
            return self;
        }
        match self {
            Op::Insert { left, right, text, len } => {
                let left = if skip == 0 { left } else { Some(Dot::new(at.replica, at.seq + skip - 1)) };
                // Typing continues behind pasted text, near its end.
                let byte = |chars: u64| match (len - chars) as usize {
                    _ if len == text.len() as u64 => chars as usize,
                    0 => text.len(),
                    left if left < chars as usize => byte_from_end(text, left),
                    _ => byte_of_char(text, chars as usize),
                };
                let text = text.get(byte(skip)..byte(skip + rest)).unwrap_or_default();
                Op::Insert { left, right, text, len: rest }
            }
            Op::Delete { target, back, .. } => {
                let seq = if back { target.seq - skip } else { target.seq + skip };
                // A deletion of one character has no direction, so it has only one form.
                Op::Delete { target: Dot::new(target.replica, seq), len: rest, back: back && rest > 1 }
            }
        }
    }
}

const DELETE: u8 = 1;
/// An insertion right after the author's previous event; otherwise the left neighbour follows.
const AFTER_PREVIOUS: u8 = 2;
const NO_LEFT: u8 = 4;
const NO_RIGHT: u8 = 8;
/// A deletion that runs backwards.
const BACK: u8 = 2;
/// A deletion of one character; otherwise the length follows.
const ONE: u8 = 4;

/// Writes what [`decode`] reads. `ops` returns the operations among the events of a span.
#[inline]
pub(in crate::text) fn encode_all<'a, I: Iterator<Item = (Dot, Op<'a>)>>(
    spans: &[Span],
    ops: impl Fn(Span) -> I,
    w: &mut Writer,
) {
    for span in spans {
        w.counted(|w| {
            let mut count = 0;
            let mut end = span.after;
            ops(*span).for_each(|(at, op)| {
                w.u64(at.seq - end - 1);
                encode(at, &op, w);
                end = at.seq + op.len() - 1;
                count += 1;
            });
            count
        });
    }
}

fn encode(at: Dot, op: &Op<'_>, w: &mut Writer) {
    match op {
        Op::Insert { left, right, text, .. } => {
            let previous = Dot::new(at.replica, at.seq.saturating_sub(1));
            let after_previous = *left == Some(previous);
            let mut kind = if after_previous { AFTER_PREVIOUS } else { 0 };
            kind |= if left.is_none() { NO_LEFT } else { 0 } | if right.is_none() { NO_RIGHT } else { 0 };
            w.u8(kind);
            left.filter(|_| !after_previous).into_iter().for_each(|left| w.dot(left));
            right.iter().for_each(|right| w.dot(*right));
            w.str(text);
        }
        Op::Delete { target, len, back } => {
            let one = *len == 1;
            w.u8(DELETE | if *back { BACK } else { 0 } | if one { ONE } else { 0 });
            w.dot(*target);
            if !one {
                w.u64(*len);
            }
        }
    }
}

fn decode_op<'a>(at: Dot, r: &mut Reader<'a>) -> Result<Op<'a>, DecodeError> {
    let kind = r.u8()?;
    if kind & DELETE == 0 { decode_insert(at, kind, r) } else { decode_delete(kind, r) }
}

fn decode_delete<'a>(kind: u8, r: &mut Reader<'a>) -> Result<Op<'a>, DecodeError> {
    if kind & !(DELETE | BACK | ONE) != 0 {
        return Err(r.invalid("unknown kind of deletion"));
    }
    let target = r.dot()?;
    let one = kind & ONE != 0;
    let (len, back) = (if one { 1 } else { r.u64()? }, kind & BACK != 0);
    if len < 2 && !one || one && back {
        return Err(r.invalid("non-canonical encoding of a deletion"));
    }
    if len > MAX_ENTRY_LEN {
        return Err(r.limit("length of a deletion"));
    }
    let op = Op::Delete { target, len, back };
    op.targets().map(|_| op).ok_or_else(|| r.invalid("a deletion's sequence numbers are out of range"))
}

fn decode_insert<'a>(at: Dot, kind: u8, r: &mut Reader<'a>) -> Result<Op<'a>, DecodeError> {
    if kind & !(AFTER_PREVIOUS | NO_LEFT | NO_RIGHT) != 0 || kind & (AFTER_PREVIOUS | NO_LEFT) == 6 {
        return Err(r.invalid("unknown kind of insertion"));
    }
    let previous = Dot::new(at.replica, at.seq - 1);
    let left = match kind & (AFTER_PREVIOUS | NO_LEFT) {
        AFTER_PREVIOUS => Some(previous),
        NO_LEFT => None,
        _ => Some(r.dot()?).filter(|left| *left != previous),
    };
    if left.is_none() && kind & NO_LEFT == 0 || left == Some(Dot::new(at.replica, 0)) {
        return Err(r.invalid("non-canonical encoding of a left neighbour"));
    }
    let right = if kind & NO_RIGHT != 0 { None } else { Some(r.dot()?) };
    let (text, len) = decode_inserted(r)?;
    Ok(Op::Insert { left, right, text, len })
}

/// All ASCII characters in order.
const ASCII: &str = {
    const BYTES: [u8; 128] = {
        let mut bytes = [0; 128];
        let mut code = 0;
        while code < 128 {
            bytes[code as usize] = code;
            code += 1;
        }
        bytes
    };
    match str::from_utf8(&BYTES) {
        Ok(all) => all,
        Err(_) => "",
    }
};

/// Reads the text of an insertion, and counts its characters.
#[inline]
fn decode_inserted<'a>(r: &mut Reader<'a>) -> Result<(&'a str, u64), DecodeError> {
    let bytes = r.bytes()?;
    // A keystroke or a list element is one ASCII character, which needs neither validating nor counting.
    if let [code] = *bytes
        && let Some(text) = ASCII.get(usize::from(code)..usize::from(code) + 1)
    {
        return Ok((text, 1));
    }
    let text = str::from_utf8(bytes).map_err(|_| r.invalid("text is not UTF-8"))?;
    if text.is_empty() {
        return Err(r.invalid("empty insertion"));
    }
    Ok((text, text.chars().count() as u64))
}

/// For each span: the number of operations, then each as `gap since the last operation's end, kind, fields`.
pub(in crate::text) fn decode<'a>(spans: &[Span], r: &mut Reader<'a>) -> Result<Ops<'a>, DecodeError> {
    let mut ops = Ops::new();
    for span in spans {
        let mut end = span.after;
        for _ in 0..r.count(4)? {
            let gap = r.u64()?;
            let first = end.checked_add(gap).and_then(|n| n.checked_add(1)).filter(|first| *first <= span.to);
            let at = Dot::new(
                span.replica,
                first.ok_or_else(|| r.invalid("an operation starts outside its span"))?,
            );
            let op = decode_op(at, r)?;
            end = at
                .seq
                .checked_add(op.len() - 1)
                .filter(|end| *end <= span.to)
                .ok_or_else(|| r.invalid("an operation ends outside its span"))?;
            ops.push((at, op));
        }
    }
    Ok(ops)
}
