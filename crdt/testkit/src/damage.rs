//! Corrupts encoded bytes, to test decoders.

/// Returns `bytes` with one corruption, of the kind that the kit passes to
/// [`Codec::from_bytes`](super::Codec::from_bytes) at a restart.
///
/// `place` selects the position and `fault` the corruption: truncation, a byte that is off by one, flipped
/// bits, a few bytes replaced by one zero, or a huge varint. Input that is almost valid reaches more of a
/// decoder than random bytes do.
///
/// ```
/// use crdt::testkit::damaged;
/// assert_eq!(damaged(&[7, 7, 7], [1, 0]), [7]);
/// assert_eq!(damaged(&[7, 7, 7], [1, 1]), [7, 8, 7]);
/// ```
#[doc(alias = "corrupt")]
pub fn damaged(bytes: &[u8], [place, fault]: [u8; 2]) -> Vec<u8> {
    // `place` selects one of 256 segments. If they are longer than a byte, `fault` selects the offset.
    let (stretch, size) = (bytes.len().div_ceil(256).max(1), usize::from(fault / 8));
    let at = (usize::from(place) * stretch + usize::from(fault) % stretch) % bytes.len().max(1);
    let (before, [byte, after @ ..]) = bytes.split_at(at) else { return Vec::new() };
    match fault % 8 {
        0 => before.to_vec(),
        1 => [before, &[byte.wrapping_add(1)], after].concat(),
        2 => [before, &[byte.wrapping_sub(1)], after].concat(),
        3 => [before, &[0], after.get(size % 4..).unwrap_or_default()].concat(),
        4 => [before, &[0xff; 9][size % 5..], &[*byte], after].concat(),
        5 => [before, &[byte ^ 1 << (size % 8)], after].concat(),
        _ => [before, &[byte ^ fault], after].concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_reaches_every_byte_of_a_long_file() {
        let all = (0..=255).flat_map(|place| (0..16).map(move |fault| damaged(&[7; 1_000], [place, fault])));
        let mut is_hit = [false; 1_000];
        all.for_each(|bytes| is_hit[bytes.iter().take_while(|byte| **byte == 7).count()] = true);
        assert_eq!(is_hit, [true; 1_000]);
    }
}
