//! The header of a payload in the framed form, which tells the version of the type that wrote it.
//! `docs/internals/formats.md` specifies it.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::crc32;

/// No payload without a header begins like this, and releases that know only those refuse it.
const MARK: [u8; 2] = [0, 1];

/// Identifies an encoded description among those of one document.
pub(super) type Fingerprint = [u8; 4];

pub(super) fn fingerprint(description: &[u8]) -> Fingerprint {
    crc32(description).to_le_bytes()
}

pub(super) struct Header<'a> {
    /// The description of the type that wrote the payload. It is in this entry, or in one that this follows.
    pub(super) writer: Fingerprint,
    /// The encoded descriptions that the entry adds to the document.
    pub(super) descriptions: Vec<&'a [u8]>,
}

impl<'a> Header<'a> {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.raw(&MARK);
        w.raw(&self.writer);
        w.u64(self.descriptions.len() as u64);
        self.descriptions.iter().for_each(|description| w.bytes(description));
        w.into_body()
    }

    /// Divides a payload into its header, if it has one, and its body.
    pub(super) fn split(payload: &'a [u8]) -> Result<(Option<Header<'a>>, &'a [u8]), DecodeError> {
        let Some(rest) = payload.strip_prefix(&MARK) else { return Ok((None, payload)) };
        let mut r = Reader::new(rest, &[]);
        let writer = [r.u8()?, r.u8()?, r.u8()?, r.u8()?];
        let descriptions = (0..r.count(1)?).map(|_| r.bytes()).collect::<Result<_, _>>()?;
        Ok((Some(Header { writer, descriptions }), r.raw(r.remaining())?))
    }
}
