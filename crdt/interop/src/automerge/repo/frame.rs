//! Parses one automerge-repo message, a CBOR map, without copying its fields.

use std::convert::Infallible;

use minicbor::data::Type;
use minicbor::decode::Error;
use minicbor::encode::Write;
use minicbor::{Decoder, Encoder};

use super::VERSION;

/// What messages hold; each kind has some of it.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct Frame<'a> {
    pub(super) kind: &'a str,
    pub(super) sender: Option<&'a str>,
    pub(super) target: Option<&'a str>,
    pub(super) doc: Option<&'a str>,
    pub(super) data: Option<&'a [u8]>,
    pub(super) session: Option<&'a str>,
    pub(super) count: Option<u64>,
    pub(super) message: Option<&'a str>,
    /// Whether the version of the protocol that is spoken here is among those that the sender speaks.
    pub(super) speaks: Option<bool>,
    /// The storage id in the metadata of a `peer` message. It is only written.
    pub(super) storage: Option<&'a str>,
}

impl<'a> Frame<'a> {
    /// Reads a message. Fields that are not known are passed by.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (mut d, mut frame) = (Decoder::new(bytes), Frame::default());
        let fields = d.map()?.ok_or(Error::message("indefinite-length maps are not supported"))?;
        for _ in 0..fields {
            let field = d.str()?;
            // What JavaScript leaves undefined is there, as such.
            if matches!(d.datatype()?, Type::Null | Type::Undefined) {
                d.skip()?;
                continue;
            }
            match field {
                "type" => frame.kind = d.str()?,
                "senderId" => frame.sender = Some(d.str()?),
                "targetId" => frame.target = Some(d.str()?),
                "documentId" => frame.doc = Some(d.str()?),
                "data" => frame.data = Some(d.bytes()?),
                "sessionId" => frame.session = Some(d.str()?),
                "count" => frame.count = Some(number(&mut d)?),
                "message" => frame.message = Some(d.str()?),
                "supportedProtocolVersions" => {
                    let versions =
                        d.array()?.ok_or(Error::message("indefinite-length arrays are not supported"))?;
                    let mut speaks = false;
                    for _ in 0..versions {
                        speaks |= d.str()? == VERSION;
                    }
                    frame.speaks = Some(speaks);
                }
                _ => d.skip()?,
            }
        }
        Ok(frame)
    }

    /// Writes a message.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut e = Encoder::new(Out(Vec::new()));
        // Memory takes all that is written.
        let _ = self.write(&mut e);
        e.into_writer().0
    }

    fn write(&self, e: &mut Encoder<Out>) -> Result<(), minicbor::encode::Error<Infallible>> {
        let texts = [
            ("type", Some(self.kind)),
            ("senderId", self.sender),
            ("targetId", self.target),
            ("documentId", self.doc),
            ("sessionId", self.session),
            ("message", self.message),
            ("selectedProtocolVersion", self.speaks.map(|_| VERSION)),
        ];
        let texts = texts.into_iter().filter_map(|(field, text)| Some((field, text?)));
        let others = usize::from(self.data.is_some()) + usize::from(self.count.is_some());
        let peer = usize::from(self.speaks.is_some());
        e.map((texts.clone().count() + others + peer) as u64)?;
        for (field, text) in texts {
            e.str(field)?.str(text)?;
        }
        if peer == 1 {
            e.str("peerMetadata")?.map(1 + u64::from(self.storage.is_some()))?;
            e.str("isEphemeral")?.bool(self.storage.is_none())?;
            if let Some(storage) = self.storage {
                e.str("storageId")?.str(storage)?;
            }
        }
        if let Some(count) = self.count {
            e.str("count")?.u64(count)?;
        }
        if let Some(data) = self.data {
            e.str("data")?.bytes(data)?;
        }
        Ok(())
    }
}

/// JavaScript writes numbers over 32 bits as floating point.
fn number(d: &mut Decoder<'_>) -> Result<u64, Error> {
    match d.datatype()? {
        Type::F32 | Type::F64 => Ok(d.f64()? as u64),
        _ => d.u64(),
    }
}

struct Out(Vec<u8>);

impl Write for Out {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}
