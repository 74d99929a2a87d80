//! The order in which people expect names: `shop-9` before `shop-10`.

/// A key for sorting, in which numbers are padded to one width.
pub(super) fn key(name: &str) -> Vec<u8> {
    const WIDTH: usize = 20;
    let mut key = Vec::new();
    for run in name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()) {
        if run.iter().all(u8::is_ascii_digit) {
            key.extend(std::iter::repeat_n(b'0', WIDTH.saturating_sub(run.len())));
        }
        key.extend_from_slice(run);
    }
    key
}
