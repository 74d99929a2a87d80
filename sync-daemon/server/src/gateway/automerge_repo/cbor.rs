//! Flat CBOR maps of texts and bytes, for what the gateway reads and says besides its session.

use std::convert::Infallible;

use minicbor::data::Type;
use minicbor::{Decoder, Encoder, decode, encode};

/// How many entries of a map are searched.
const MAX_ENTRIES: u64 = 16;

/// A map of a few texts, and the field `data` if it is given.
pub(super) fn map(texts: &[[&str; 2]], data: Option<&[u8]>) -> Vec<u8> {
    let write = || -> Result<_, encode::Error<Infallible>> {
        let mut map = Encoder::new(Vec::new());
        map.map(texts.len() as u64 + u64::from(data.is_some()))?;
        for [key, value] in texts {
            map.str(key)?.str(value)?;
        }
        if let Some(data) = data {
            map.str("data")?.bytes(data)?;
        }
        Ok(map.into_writer())
    };
    write().unwrap_or_default()
}

/// The values of these fields of a map, if they are texts or bytes and come before anything malformed.
pub(super) fn fields<'a, const N: usize>(bytes: &'a [u8], names: [&str; N]) -> [Option<&'a [u8]>; N] {
    let mut values = [None; N];
    let mut map = Decoder::new(bytes);
    for _ in 0..map.map().ok().flatten().unwrap_or(0).min(MAX_ENTRIES) {
        let (Ok(key), Ok(value)) = (map.str(), content(&mut map)) else { break };
        if let Some((_, slot)) = names.iter().zip(&mut values).find(|(name, _)| **name == key) {
            *slot = value;
        }
    }
    values
}

/// Reads an item, and returns its content if it is a text or bytes.
fn content<'a>(item: &mut Decoder<'a>) -> Result<Option<&'a [u8]>, decode::Error> {
    match item.datatype()? {
        Type::String => item.str().map(|text| Some(text.as_bytes())),
        Type::Bytes => item.bytes().map(Some),
        _ => item.skip().map(|()| None),
    }
}
