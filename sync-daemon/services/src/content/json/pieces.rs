//! Writes the text of a large PUT in pieces, because a parsed value takes up to a hundred times as much memory.
//!
//! Each long array or object that is new to the document is cut down to its first member. What remains is the *head*,
//! which is written like any other content. The members that were cut off are then appended, a piece at a time. A list
//! that the document has already stays whole, because its elements have to be matched.

use std::borrow::Cow;
use std::ops::Range;

use crdt::doc::Value;
use crdt::internal::sorted::SortedSet;
use json_patch::jsonptr::{Pointer, PointerBuf};
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use super::target::{Outline, Target};
use super::{JsonError, JsonOptions, commit, convert, mistakes, parse};

/// Longer values are cut, into pieces of about this many bytes.
const PIECE_BYTES: usize = 64 << 10;
/// Deeper values are not cut, because each level goes through their text again.
const MAX_LEVELS: usize = 8;

/// The text of a well-formed JSON object that is long enough to be cut.
#[derive(Clone, Debug)]
pub struct LongObject(Box<[u8]>);

impl LongObject {
    pub(super) fn new(text: &[u8]) -> Option<Self> {
        let decoded = crdt_input::decode(text).ok()?;
        let text = decoded.as_bytes();
        let is_long_object = text.len() > PIECE_BYTES
            && text.trim_ascii_start().starts_with(b"{")
            && serde_json::from_slice::<IgnoredAny>(text).is_ok();
        is_long_object.then(|| LongObject(text.into()))
    }

    pub(super) fn text(&self) -> &[u8] {
        &self.0
    }

    /// Makes this the content of a document. Returns `false`, and writes nothing, if the object has to be parsed as a
    /// whole. That includes one with a fault, whose place a piece cannot tell.
    pub(super) fn put(&self, target: &mut dyn Target, options: &JsonOptions) -> Result<bool, JsonError> {
        // A record that has moved into a piece would be deleted by the head, and a template is known by all its content.
        if options.has_movables() || options.has_templates() {
            return Ok(false);
        }
        // A formatted text cannot be cut, because its parts are not appended to it.
        if options.needs_whole_lists() || options.is_rich() || target.formatted(Pointer::root())?.is_some() {
            return Ok(false);
        }
        let (mut cutter, mut head) = (Cutter { target, options, pieces: Vec::new() }, Vec::new());
        cutter.cut(self.0.trim_ascii(), Pointer::root(), false, &mut head);
        let pieces = cutter.pieces;
        let checked = |text: &[u8], path: &Pointer| {
            let value = parse_at(text, path).ok()?;
            (options.is_empty() || target.check(path, &value, false, options).is_ok()).then_some(value)
        };
        let are_valid = pieces.iter().all(|piece| checked(&piece.text(), &piece.path).is_some());
        let Some(value) = checked(&head, Pointer::root()).filter(|_| are_valid) else { return Ok(false) };
        drop(head);
        commit::set(target, Pointer::root(), value.into(), options)?;
        append(&pieces, target, options).map(|()| true)
    }
}

/// Some members of an array or object, or all of a string.
struct Piece<'a> {
    path: PointerBuf,
    /// The whole value at `path`.
    whole: &'a [u8],
    /// The members, with commas between them.
    members: Cow<'a, [u8]>,
}

impl Piece<'_> {
    /// The piece as a JSON value.
    fn text(&self) -> Cow<'_, [u8]> {
        match self.whole {
            [open @ (b'[' | b'{'), .., close] => [&[*open], &*self.members, &[*close]].concat().into(),
            string => string.into(),
        }
    }
}

fn append(pieces: &[Piece<'_>], target: &mut dyn Target, options: &JsonOptions) -> Result<(), JsonError> {
    let mut written_whole = None;
    for piece @ Piece { path, whole, .. } in pieces {
        if written_whole.is_some_and(|outer| path.starts_with(outer)) {
            continue;
        }
        if let ([b'[', ..], Outline::List(_)) | ([b'{', ..], Outline::Map) | ([b'"', ..], Outline::Other) =
            (whole, target.outline(path))
        {
            target.append(path, parse_at(&piece.text(), path)?, options)?;
        } else {
            // The head has become a container that is written as a whole, such as a set.
            target.set(path, &parse_at(whole, path)?.into(), options)?;
            written_whole = Some(&**path);
        }
    }
    Ok(())
}

fn parse_at(text: &[u8], path: &Pointer) -> Result<Value, JsonError> {
    let json = parse::json(text)?;
    parse::check(&json, path)?;
    mistakes::check_bytes(&json, path, &mut || Ok(Json::Null))?;
    Ok(match json {
        Json::Object(entries) if path.is_root() => convert::to_map(entries),
        json => convert::to_value(json),
    })
}

struct Cutter<'a, 'b> {
    target: &'b dyn Target,
    options: &'b JsonOptions,
    /// Each value that was cut has at least one. Those of the values inside it follow directly after its own.
    pieces: Vec<Piece<'a>>,
}

impl<'a> Cutter<'a, '_> {
    /// Adds the head of a value to `head`, and the rest to the pieces. `is_new` says that the document lacks its parent.
    fn cut(&mut self, text: &'a [u8], path: &Pointer, is_new: bool, head: &mut Vec<u8>) {
        if text.len() <= PIECE_BYTES || path.count() > MAX_LEVELS {
            return head.extend_from_slice(text);
        }
        let outline = if is_new { Outline::Absent } else { self.target.outline(path) };
        match (text, outline) {
            ([b'[', ..], Outline::Absent) => self.cut_members(text, path, true, head),
            ([b'{', ..], Outline::Absent | Outline::Map) if has_independent_keys(text) => {
                self.cut_members(text, path, outline == Outline::Absent, head);
            }
            ([b'"', ..], Outline::Absent) if self.target.wants_string_appended(path, self.options) => {
                head.extend_from_slice(b"\"\"");
                self.pieces.push(Piece { path: path.to_buf(), whole: text, members: Cow::default() });
            }
            _ => head.extend_from_slice(text),
        }
    }

    fn cut_members(&mut self, text: &'a [u8], path: &Pointer, is_new: bool, head: &mut Vec<u8>) {
        let (start, mut own, mut run) = (self.pieces.len(), Vec::new(), 0..0);
        head.extend(text.first());
        for (index, member) in members(text).enumerate() {
            let child = || path.with_trailing_token(member.key().unwrap_or_else(|| index.to_string()));
            // A key that the head lacked would be deleted.
            let stays = index == 0 || !is_new && self.target.outline(&child()) != Outline::Absent;
            let is_long = member.value.len() > PIECE_BYTES;
            if !run.is_empty() && (stays || is_long || run.len() > PIECE_BYTES) {
                own.push(Cow::Borrowed(&text[std::mem::take(&mut run)]));
            }
            if stays {
                head.extend((index > 0).then_some(b','));
                self.cut_member(&member, &child(), is_new, head);
            } else if is_long {
                let mut alone = Vec::new();
                self.cut_member(&member, &child(), true, &mut alone);
                own.push(alone.into());
            } else {
                run = if run.is_empty() { member.range.start } else { run.start }..member.range.end;
            }
        }
        head.extend(text.last());
        own.push(Cow::Borrowed(&text[run]));
        let own = own.into_iter().map(|members| Piece { path: path.to_buf(), whole: text, members });
        self.pieces.splice(start..start, own);
    }

    fn cut_member(&mut self, member: &Member<'a>, path: &Pointer, is_new: bool, head: &mut Vec<u8>) {
        if let Some(key) = member.key {
            head.extend_from_slice(key);
            head.push(b':');
        }
        self.cut(member.value, path, is_new, head);
    }
}

/// The text of an element of an array, or of an entry of an object.
struct Member<'a> {
    key: Option<&'a [u8]>,
    value: &'a [u8],
    /// Where both are in the text of the array or object.
    range: Range<usize>,
}

impl Member<'_> {
    fn key(&self) -> Option<String> {
        serde_json::from_slice(self.key?).ok()
    }
}

/// The members of a well-formed array or object.
fn members(text: &[u8]) -> impl Iterator<Item = Member<'_>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = after_punctuation(rest)?;
        let (start, mut key) = (text.len() - rest.len(), None);
        if text.starts_with(b"{") {
            key = Some(take_value(&mut rest)?);
            rest = after_punctuation(rest)?;
        }
        let value = take_value(&mut rest)?;
        Some(Member { key, value, range: start..text.len() - rest.len() })
    })
}

/// Skips a bracket, a comma or a colon, and the white space around it.
fn after_punctuation(text: &[u8]) -> Option<&[u8]> {
    Some(text.trim_ascii_start().get(1..)?.trim_ascii_start())
}

fn take_value<'a>(text: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    text.split_off(..values.byte_offset())
}

/// Whether no entry of an object overwrites another, and no part of it can look like bytes.
fn has_independent_keys(object: &[u8]) -> bool {
    let mut keys = SortedSet::from([convert::BYTES.to_owned()]);
    members(object).all(|member| member.key().is_some_and(|key| keys.insert(key)))
}
