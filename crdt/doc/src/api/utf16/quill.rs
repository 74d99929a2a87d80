//! Quill deltas with lengths in UTF-16 code units: applies them to a text, and builds them from patches.

use crdt_core::internal::sorted::SortedMap;

use std::collections::BTreeMap;

use super::char_within;
use crate::api::edit::{RichTextError, TextMut};
use crate::changes::change::Patch;
use crate::state::marks::Expand;
use crate::text::{Text, TextPatch};
use crate::value::pointer::point;
use crate::value::{Scalar, Value};

impl TextMut<'_> {
    /// Like [`apply_delta`](Self::apply_delta), with lengths in UTF-16 code units, as Quill itself counts
    /// them. The delta is a list of operations, or an object with that list under `"ops"`.
    ///
    /// # Errors
    /// See [`RichTextError`]; the text is then unchanged. An operation that ends inside a surrogate pair gives
    /// [`SplitsCharacter`](RichTextError::SplitsCharacter).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::{Expand, Value}};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "👋!"));
    /// let delta: Value = serde_json::from_str(r#"{"ops": [{"retain": 2}, {"insert": " hello"}]}"#)?;
    /// doc.transact(0, |tx| tx.text("note").apply_delta_utf16(&delta, |_| Expand::After))?;
    /// assert_eq!(doc.get("/note"), Some("👋 hello!".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn apply_delta_utf16(
        &mut self,
        delta: &Value,
        expand: impl Fn(&str) -> Expand,
    ) -> Result<(), RichTextError> {
        let delta = with_lengths_in_chars(delta, self)?;
        self.apply_delta(&delta, expand)
    }
}

/// Converts the lengths in a delta for `text` to characters. Malformed operations are left for
/// [`TextMut::apply_delta`] to reject.
fn with_lengths_in_chars(delta: &Value, text: &Text) -> Result<Value, RichTextError> {
    let mut ops = delta.pointer("/ops").unwrap_or(delta).as_list().ok_or(RichTextError::Shape)?.to_vec();
    let (mut units, mut chars) = (0_usize, 0);
    for op in &mut ops {
        let Value::Map(op) = op else { continue };
        let key = if op.contains_key("retain") { "retain" } else { "delete" };
        let Some(length) = op.get_mut(key) else { continue };
        let Some(n) = length.as_i64().filter(|n| *n > 0) else { continue };
        units = units.saturating_add(usize::try_from(n).unwrap_or(usize::MAX));
        let end = char_within(text, units).ok_or(RichTextError::PastEnd)?;
        if text.char_to_utf16(end) != units {
            return Err(RichTextError::SplitsCharacter);
        }
        *length = ((end - chars) as i64).into();
        chars = end;
    }
    Ok(Value::List(ops))
}

/// Combines the patches of one text into a single Quill delta, with lengths in UTF-16 code units. Pass the
/// result to Quill's `updateContents`. It is an empty list if the patches do not change that text.
///
/// `pointer` is the JSON pointer of the text, or its key in the root map. The patches must be consecutive ones
/// of a document, such as those of a [`Change`](crate::Change). For `k` patches this takes `O(k log k)`
/// steps, whatever the length of the text.
///
/// Returns `None` if the pointer may now lead to another value, because a patch replaced the text or something
/// above it, or shifted the list element or tree node that holds it. Load the editor again from
/// [`Doc::to_delta`](crate::Doc::to_delta) in that case.
///
/// ```
/// use crdt::doc::{Expand, patches_to_delta_utf16};
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// alice.transact(0, |tx| tx.text("note").insert(0, "👋!"));
/// let mut bob = alice.fork(ReplicaId::from_u128(2));
/// bob.record_patches();
/// alice.transact(0, |tx| tx.text("note").insert_with(1, "hi", [("bold", true)], |_| Expand::After));
/// bob.apply(&alice.delta_since(bob.version()))?;
/// let delta = patches_to_delta_utf16(&bob.take_patches(), "/note").unwrap();
/// assert_eq!(delta.to_string(), r#"[{"retain":2},{"attributes":{"bold":true},"insert":"hi"}]"#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
pub fn patches_to_delta_utf16(patches: &[Patch], pointer: &str) -> Option<Value> {
    let mut root = String::new();
    let pointer = if pointer.starts_with('/') {
        pointer
    } else {
        point(&mut root, pointer);
        &root
    };
    let mut deltas = Vec::new();
    for patch in patches {
        match patch {
            Patch::Text { path, patch } if path == pointer => deltas.push(match patch {
                TextPatch::Insert { pos, text } => {
                    Ops::at(pos.utf16(), Op::Insert(text.encode_utf16().collect(), Format::new()))
                }
                TextPatch::Delete { pos, len } => Ops::at(pos.utf16(), Op::Delete(len.utf16())),
            }),
            Patch::Mark { path, range, key, value } if path == pointer => {
                let format = Format::from([(key.as_str(), value.as_ref())]);
                let len = range.end.utf16().saturating_sub(range.start.utf16());
                deltas.push(Ops::at(range.start.utf16(), Op::Retain(len, format)));
            }
            // The text is empty at this point: it is about to get its first characters, or has lost its last.
            Patch::Value { path, value: Some(value) } if path == pointer && value.as_str() == Some("") => {}
            patch if displaces(patch, pointer) => return None,
            _ => {}
        }
    }
    Some(compose_all(&mut deltas).into_value())
}

/// Whether a pointer may lead to another value after a patch than before it.
fn displaces(patch: &Patch, pointer: &str) -> bool {
    let Some(rest) = pointer.strip_prefix(patch.path()) else { return false };
    let Some(below) = rest.strip_prefix('/') else { return rest.is_empty() };
    match patch {
        Patch::List { index, .. } => {
            let element = below.split('/').next().and_then(|element| element.parse::<usize>().ok());
            element.is_none_or(|element| *index <= element)
        }
        _ => true,
    }
}

/// Composes consecutive deltas in halves, so that each operation is copied `O(log k)` times.
fn compose_all<'a>(deltas: &mut [Ops<'a>]) -> Ops<'a> {
    match deltas {
        [] => Ops::default(),
        [only] => std::mem::take(only),
        _ => {
            let (first, second) = deltas.split_at_mut(deltas.len() / 2);
            compose_all(first).compose(&compose_all(second))
        }
    }
}

/// Attributes by key. `None` removes an attribute.
type Format<'a> = SortedMap<&'a str, Option<&'a Scalar>>;

/// One operation of a delta.
#[derive(Clone, Debug)]
enum Op<'a> {
    Insert(Vec<u16>, Format<'a>),
    Retain(usize, Format<'a>),
    Delete(usize),
}

impl Op<'_> {
    fn len(&self) -> usize {
        match self {
            Op::Insert(text, _) => text.len(),
            Op::Retain(len, _) | Op::Delete(len) => *len,
        }
    }
}

/// A delta in Quill's canonical form: neighbours that can be merged are merged, and an insertion comes before
/// a deletion at the same position.
#[derive(Debug, Default)]
struct Ops<'a>(Vec<Op<'a>>);

impl<'a> Ops<'a> {
    /// The delta with one operation at a position.
    fn at(pos: usize, op: Op<'a>) -> Self {
        let mut ops = Ops::default();
        ops.push(Op::Retain(pos, Format::new()));
        ops.push(op);
        ops
    }

    fn push(&mut self, op: Op<'a>) {
        match (self.0.last_mut(), op) {
            (_, op) if op.len() == 0 => {}
            (Some(Op::Delete(len)), Op::Delete(more)) => *len += more,
            (Some(Op::Retain(len, format)), Op::Retain(more, same)) if *format == same => *len += more,
            (Some(Op::Insert(text, format)), Op::Insert(more, same)) if *format == same => text.extend(more),
            (Some(Op::Delete(_)), insert @ Op::Insert(..)) => {
                let delete = self.0.pop();
                self.push(insert);
                self.0.extend(delete);
            }
            (_, op) => self.0.push(op),
        }
    }

    /// The delta with the effect of this one followed by `next`.
    fn compose(&self, next: &Ops<'a>) -> Ops<'a> {
        let mut out = Ops::default();
        let mut first = Reader { ops: &self.0, offset: 0 };
        for op in &next.0 {
            let mut left = op.len();
            if let Op::Insert(..) = op {
                out.push(op.clone());
                continue;
            }
            while left > 0 {
                // A delta implicitly retains everything after its last operation.
                let mut part = first.take(left).unwrap_or(Op::Retain(left, Format::new()));
                if !matches!(part, Op::Delete(_)) {
                    left -= part.len();
                }
                match (&mut part, op) {
                    (Op::Insert(_, format), Op::Retain(_, changes)) => {
                        format.extend(changes);
                        format.retain(|_, value| value.is_some());
                    }
                    (Op::Retain(_, format), Op::Retain(_, changes)) => format.extend(changes),
                    (Op::Insert(..), _) => continue,
                    (Op::Retain(len, _), _) => part = Op::Delete(*len),
                    (Op::Delete(_), _) => {}
                }
                out.push(part);
            }
        }
        while let Some(rest) = first.take(usize::MAX) {
            out.push(rest);
        }
        out
    }

    fn into_value(mut self) -> Value {
        self.0.pop_if(|op| matches!(op, Op::Retain(_, format) if format.is_empty()));
        let to_value = |op| {
            let (key, value, format) = match op {
                Op::Insert(text, format) => ("insert", String::from_utf16_lossy(&text).into(), format),
                Op::Retain(len, format) => ("retain", (len as i64).into(), format),
                Op::Delete(len) => ("delete", (len as i64).into(), Format::new()),
            };
            let mut op = BTreeMap::<String, Value>::new();
            op.insert(key.to_owned(), value);
            if !format.is_empty() {
                let attribute = |(key, value): (&str, Option<&Scalar>)| {
                    (key.to_owned(), value.cloned().unwrap_or_default().into())
                };
                op.insert("attributes".to_owned(), Value::map_of(format.into_iter().map(attribute)));
            }
            Value::Map(op)
        };
        Value::List(self.0.into_iter().map(to_value).collect())
    }
}

/// Reads the operations of a delta in parts.
struct Reader<'r, 'a> {
    ops: &'r [Op<'a>],
    /// How much of the first operation has been read.
    offset: usize,
}

impl<'a> Reader<'_, 'a> {
    /// The next part, which covers at most `most` code units of the delta's result. A deletion covers none,
    /// and is returned whole.
    fn take(&mut self, most: usize) -> Option<Op<'a>> {
        let (op, rest) = self.ops.split_first()?;
        let len = most.min(op.len() - self.offset);
        let part = match op {
            Op::Insert(text, format) => Op::Insert(text[self.offset..][..len].to_vec(), format.clone()),
            Op::Retain(_, format) => Op::Retain(len, format.clone()),
            Op::Delete(len) => Op::Delete(*len),
        };
        self.offset += part.len();
        if self.offset == op.len() {
            (self.ops, self.offset) = (rest, 0);
        }
        Some(part)
    }
}
