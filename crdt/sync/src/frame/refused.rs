//! The Refused frame. It has no field for its [`Cause`], which travels as the start of its text. Only this module knows that.

use crdt_core::codec::{DecodeError, Reader, Writer};

use crate::DocId;
use crate::frame::{MAX_LABEL, read_doc_id, read_label};

/// What a refusal means for the edits of its receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    /// They are not taken on this link.
    Lasting,
    /// They are [withheld](crate::Withholding) for now.
    Withheld,
    /// They are withheld because their timestamps are ahead of the sender's clock.
    ClockSkew,
    /// Their document is under a [deleted prefix](crate::link::leftovers).
    DeletedPrefix,
}

impl Cause {
    /// What precedes the reason on the wire. These are part of the protocol, and must not be reworded.
    fn tag(self) -> &'static str {
        match self {
            Cause::Lasting => "",
            Cause::Withheld => "withheld: ",
            Cause::ClockSkew => "clock skew: ",
            Cause::DeletedPrefix => "deleted prefix: ",
        }
    }
}

/// The body of a Refused frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RefusedFrame {
    pub(crate) name: DocId,
    pub(crate) cause: Cause,
    /// The reason in words, which is only ever shown.
    pub(crate) reason: String,
}

impl RefusedFrame {
    /// A frame with as much of the reason as fits.
    pub(crate) fn new(name: DocId, cause: Cause, mut reason: String) -> Self {
        reason.truncate(reason.floor_char_boundary(MAX_LABEL - cause.tag().len()));
        RefusedFrame { name, cause, reason }
    }

    pub(super) fn write(&self, w: &mut Writer) {
        w.str(self.name.as_str());
        w.str(&[self.cause.tag(), &self.reason].concat());
    }

    pub(super) fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (name, text) = (read_doc_id(r)?, read_label(r)?);
        let (cause, reason) = [Cause::Withheld, Cause::ClockSkew, Cause::DeletedPrefix]
            .into_iter()
            .find_map(|cause| Some((cause, text.strip_prefix(cause.tag())?)))
            .unwrap_or((Cause::Lasting, &text));
        Ok(RefusedFrame { name, cause, reason: reason.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::Frame;

    fn frame(cause: Cause, reason: &str) -> Frame {
        Frame::Refused(RefusedFrame::new("a".parse().unwrap(), cause, reason.to_owned()))
    }

    fn read(bytes: &[u8]) -> Frame {
        Frame::read(&mut Reader::new(bytes, &[])).unwrap().unwrap()
    }

    #[test]
    fn the_tags_of_causes_are_frozen() {
        for (cause, text) in [
            (Cause::Lasting, "why"),
            (Cause::Withheld, "withheld: why"),
            (Cause::ClockSkew, "clock skew: why"),
            (Cause::DeletedPrefix, "deleted prefix: why"),
        ] {
            let length = text.len() as u8;
            let bytes = [&[31, 3 + length, 1, b'a', length], text.as_bytes()].concat();
            assert_eq!(frame(cause, "why").to_bytes(), bytes);
            assert_eq!(read(&bytes), frame(cause, "why"));
        }
    }

    #[test]
    fn a_long_reason_is_cut_between_characters_and_keeps_its_cause() {
        let sent = frame(Cause::ClockSkew, &"€".repeat(MAX_LABEL));
        assert_eq!(read(&sent.to_bytes()), frame(Cause::ClockSkew, &"€".repeat(337)));
    }
}
