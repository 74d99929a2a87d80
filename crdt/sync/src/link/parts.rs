//! [`Part`]: what the bytes of an outgoing message are about. A shell that compresses needs that, because the size of
//! two documents that are compressed together tells the writer of one about the other.

use crate::frame::Frame;
use crate::{DocId, Millis};

/// A frame of a message, with the definitions before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Part {
    /// The offset in the message at which it ends.
    pub end: usize,
    /// What its bytes can reveal.
    pub subject: Subject,
    /// For at least how long its content has existed, in milliseconds.
    pub age: Millis,
}

/// What a [`Part`] can reveal, and so who can choose its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// Only indices, counters and hashes.
    Numbers,
    /// The name, writers, content or presence of a document.
    Doc(DocId),
    /// Names and ids that belong to no document which the node has.
    Names,
    /// A message of the shell's own.
    Shell,
}

/// An encoded frame that waits for its message.
#[derive(Clone, Debug)]
pub(crate) struct Staged {
    pub(super) bytes: Vec<u8>,
    pub(super) doc: Option<DocId>,
    pub(super) class: Class,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Class {
    /// It has a name or an id for the frame that follows.
    Definition,
    /// A number that may stand between a definition and its frame.
    Receipt,
    Numbers,
    /// Presence and broadcasts, which can be new while their document is old.
    Ephemeral,
    Other,
}

impl Class {
    pub(super) fn of(frame: &Frame) -> Class {
        use Frame::*;
        match frame {
            DefineDoc { .. } | DefineReplica(_) | Holder(_) => Class::Definition,
            Received(_) => Class::Receipt,
            Presence { .. } | Broadcast { .. } => Class::Ephemeral,
            Have { .. } | Want { .. } | Ack { .. } | AckAll(_) | Prune(_) | Graft(_) => Class::Numbers,
            Digest(_) | Reconcile(_) | Cells { .. } | RequestCells { .. } | Cursor(_) => Class::Numbers,
            Question(_) | Answer { .. } | ResetDictionary => Class::Numbers,
            _ => Class::Other,
        }
    }
}

/// Collects the parts of one message.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    all: Vec<Part>,
    /// Whether definitions follow the last part. They take the subject of the frame that they precede.
    has_definitions: bool,
}

impl Parts {
    /// Adds the frame that ends at `end`. `age_of` gives the time since a document has changed, unless it is empty.
    pub(crate) fn add(&mut self, frame: Staged, end: usize, age_of: impl FnOnce(&DocId) -> Option<Millis>) {
        let (subject, age) = match (frame.class, frame.doc) {
            (Class::Definition, _) => {
                self.has_definitions = true;
                return;
            }
            (Class::Receipt, _) if self.has_definitions => return,
            (Class::Numbers | Class::Receipt, _) if !self.has_definitions => (Subject::Numbers, 0),
            (Class::Ephemeral, Some(doc)) => (Subject::Doc(doc), 0),
            (_, Some(doc)) => age_of(&doc).map_or((Subject::Names, 0), |age| (Subject::Doc(doc), age)),
            (_, None) => (Subject::Names, 0),
        };
        self.has_definitions = false;
        self.all.push(Part { end, subject, age });
    }

    /// The parts of the finished message, which has `len` bytes.
    pub(crate) fn finish(mut self, len: usize) -> Vec<Part> {
        self.all.extend(self.has_definitions.then_some(Part { end: len, subject: Subject::Names, age: 0 }));
        self.all
    }
}
