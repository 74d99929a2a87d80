//! Flat CBOR maps of texts and bytes (RFC 8949, section 3.1), for what the gateway reads and says besides its session.

const BYTES: u8 = 2;
const TEXT: u8 = 3;
const MAP: u8 = 5;
/// The major types whose items contain others: arrays, maps and tags.
const NESTED: std::ops::RangeInclusive<u8> = 4..=6;
/// The additional information for a length of 32 bits.
const LENGTH_32: u8 = 26;
/// How many entries of a map are searched.
const MAX_ENTRIES: u64 = 16;

/// A map of a few texts, and the field `data` if it is given.
pub(super) fn map(texts: &[[&str; 2]], data: Option<&[u8]>) -> Vec<u8> {
    let mut bytes = vec![(MAP << 5) | (texts.len() as u8 + u8::from(data.is_some()))];
    let texts = texts.iter().flatten().map(|text| (TEXT, text.as_bytes()));
    let data = data.into_iter().flat_map(|data| [(TEXT, &b"data"[..]), (BYTES, data)]);
    for (major, content) in texts.chain(data) {
        bytes.push((major << 5) | LENGTH_32);
        bytes.extend((content.len() as u32).to_be_bytes());
        bytes.extend(content);
    }
    bytes
}

/// The values of these fields of a map, as far as they come before its first nested value.
pub(super) fn fields<'a, const N: usize>(mut bytes: &'a [u8], names: [&str; N]) -> [Option<&'a [u8]>; N] {
    let mut values = [None; N];
    let Some((MAP, entries)) = head(&mut bytes) else { return values };
    for _ in 0..entries.min(MAX_ENTRIES) {
        let (Some(key), Some(value)) = (item(&mut bytes), item(&mut bytes)) else { break };
        if let Some((_, slot)) = names.iter().zip(&mut values).find(|(name, _)| name.as_bytes() == key) {
            *slot = Some(value);
        }
    }
    values
}

/// Reads an item that is not nested. Only texts and bytes have content.
fn item<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    match head(bytes)? {
        (BYTES | TEXT, length) => bytes.split_off(..usize::try_from(length).ok()?),
        (major, _) => (!NESTED.contains(&major)).then_some(&[]),
    }
}

/// Reads the major type and the argument of an item.
fn head(bytes: &mut &[u8]) -> Option<(u8, u64)> {
    let first = *bytes.split_off_first()?;
    let argument = match first & 0x1f {
        small @ ..24 => small.into(),
        size @ 24..28 => {
            let digits = bytes.split_off(..1_usize << (size - 24))?;
            digits.iter().fold(0, |number, digit| (number << 8) | u64::from(*digit))
        }
        _ => return None,
    };
    Some((first >> 5, argument))
}
