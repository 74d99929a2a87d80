//! JSON pointers (RFC 6901), by which apps name the values of a document.

/// The unescaped keys of a JSON pointer (RFC 6901); `None` if it does not start with `/`.
pub(crate) fn segments(pointer: &str) -> Option<impl Iterator<Item = String> + '_> {
    if !pointer.is_empty() && !pointer.starts_with('/') {
        return None;
    }
    Some(pointer.split('/').skip(1).map(|key| key.replace("~1", "/").replace("~0", "~")))
}

/// Adds a key to a JSON pointer.
pub(crate) fn point(pointer: &mut String, key: &str) {
    pointer.push('/');
    for c in key.chars() {
        match c {
            '~' => pointer.push_str("~0"),
            '/' => pointer.push_str("~1"),
            c => pointer.push(c),
        }
    }
}

/// The keys of a path as [`Doc::get`](crate::Doc::get) takes it: a JSON pointer, or one key without a leading slash.
#[cfg(feature = "serde")]
pub(crate) fn keys_of(path: &str) -> Vec<String> {
    segments(path).map_or_else(|| vec![path.to_owned()], Iterator::collect)
}
