//! JSON pointers (RFC 6901), by which apps name the values of a document.

use std::borrow::Cow;

/// A key as a JSON pointer has it.
pub fn escape_key(key: &str) -> Cow<'_, str> {
    let is_plain = !key.bytes().any(|byte| byte == b'~' || byte == b'/');
    if is_plain { key.into() } else { key.replace('~', "~0").replace('/', "~1").into() }
}

/// The key that a segment of a JSON pointer names.
pub fn unescape_key(segment: &str) -> Cow<'_, str> {
    if segment.contains('~') { segment.replace("~1", "/").replace("~0", "~").into() } else { segment.into() }
}

/// The unescaped keys of a JSON pointer (RFC 6901); `None` if it does not start with `/`.
pub(crate) fn segments(pointer: &str) -> Option<impl Iterator<Item = String> + '_> {
    if !pointer.is_empty() && !pointer.starts_with('/') {
        return None;
    }
    Some(pointer.split('/').skip(1).map(|key| unescape_key(key).into_owned()))
}

/// Adds a key to a JSON pointer.
pub(crate) fn point(pointer: &mut String, key: &str) {
    pointer.push('/');
    pointer.push_str(&escape_key(key));
}

/// Appends an index of a list to a JSON pointer.
pub(crate) fn point_at(pointer: &mut String, index: usize) {
    pointer.push('/');
    push_digits(pointer, index);
}

/// This is several times as fast as `write!`.
fn push_digits(pointer: &mut String, number: usize) {
    if number >= 10 {
        push_digits(pointer, number / 10);
    }
    pointer.push(char::from(b'0' + (number % 10) as u8));
}

/// The keys of a path as [`Doc::get`](crate::Doc::get) takes it: a JSON pointer, or one key without a leading slash.
pub(crate) fn keys_of(path: &str) -> Vec<String> {
    segments(path).map_or_else(|| vec![path.to_owned()], Iterator::collect)
}
