//! The characters and attributes of the stored form.

use crdt_core::Dot;

use crate::graph::derived::hash;

/// The character that starts a block without children.
pub(super) const MARKER: char = '\n';
/// The character that stands for an inline node.
pub(super) const OBJECT: char = '\u{fffc}';
/// The character that stands where moved blocks are shown. It has no width.
pub(super) const SLOT_CHAR: char = '\u{2060}';

/// On a marker: the [`Description`] of its block.
pub(super) const BLOCK: &str = "$block";
/// On the text of a block whose marker was deleted: its description, with [`INTO`] if it was joined.
pub(super) const WAS: &str = "$was";
/// On moved blocks: the id of their slot.
pub(super) const AT: &str = "$at";
/// On a slot: its id.
pub(super) const SLOT: &str = "$slot";
/// On the two deleted characters that end a block.
pub(super) const END: &str = "$end";
/// On a character: its inline node.
pub(super) const NODE: &str = "$node";
/// The value of [`NODE`] on text whose line feeds are not markers.
pub(super) const LITERAL: &str = r#"{"type":"text"}"#;

pub(super) const ID: &str = "id";
pub(super) const TYPE: &str = "type";
pub(super) const ATTRS: &str = "attrs";
pub(super) const MARKS: &str = "marks";
pub(super) const CONTENT: &str = "content";
/// As a changed field: the ancestors of a node.
pub(super) const PARENTS: &str = "parents";
/// The id of the block from which this one was split, directly or not.
pub(super) const FAMILY: &str = "family";
/// The family of the block to which this one was joined.
pub(super) const INTO: &str = "into";
/// Whether a block is something by itself, as an image is, and not a place for text.
pub(super) const ATOM: &str = "atom";
/// Whether a list or quote continues an equal one before it, so that those which two users make at one place become one.
/// Released packages apply this to any container.
pub(super) const JOINS: &str = "joins";

/// Editors walk documents recursively, so a peer must not be able to nest without end.
pub(super) const MAX_PARENTS: usize = 100;

/// The key of the mark that changes a field of a container, or with an empty id, of the block whose marker it covers.
pub(super) fn field_key(id: &str, field: &str) -> String {
    format!("${id}:{field}")
}

/// The id and the field in such a key.
pub(super) fn split_field_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix('$')?.split_once(':')
}

/// The time and the JSON in the value of a container's changed field. The marks for one field need not cover the same
/// markers, so the time decides between them.
pub(super) fn split_time(value: &str) -> (u64, &str) {
    value.split_once(' ').and_then(|(time, json)| Some((time.parse().ok()?, json))).unwrap_or((0, value))
}

/// Eight characters with 48 bits of the hash of some bytes.
pub(super) fn digest(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let hash = hash(bytes);
    (0..8).map(|digit| char::from(DIGITS[(hash >> (6 * digit)) as usize % 64])).collect()
}

/// An id that no other event gives.
pub(super) fn id_of(event: Dot) -> String {
    format!("{}{:x}", digest(event.replica.as_bytes()), event.seq)
}

/// A number that stands for the author of an event.
pub(super) fn tag_of(event: Dot) -> i64 {
    (hash(event.replica.as_bytes()) >> 40) as i64
}
