//! [`Standing`]: compares the heads that a client reports with a document, to see what the sync protocol leaves unsaid.
//!
//! A client that may only read stops sending changes, so only its heads show that it has edits. And Automerge does not answer a
//! message whose heads equal its own, although the client may not know yet that they do.

use automerge::sync::{BloomFilter, ChunkList, Have, Message, MessageVersion};
use automerge::transaction::Transactable;
use automerge::{ChangeHash, ReadDoc};
use crdt::Replicated;
use crdt::automerge::AutomergeDoc;
use crdt::automerge::repo::Session;
use crdt::sync::DocId;

use super::cbor;

const SCHEME: &str = "automerge:";
/// How many heads of one message are compared.
const MAX_HEADS: usize = 4_096;
/// How many of the heads that a document lacks are remembered.
const MAX_UNSTORED: usize = 8;

/// A sync message of a client that has a copy of the document.
pub(super) struct Report {
    /// The document, if its id is valid.
    pub(super) doc: Option<DocId>,
    pub(super) heads: Vec<ChangeHash>,
}

impl Report {
    /// Reads the start of a message. Other messages, and those without heads, give `None`.
    pub(super) fn of(message: &[u8]) -> Option<Self> {
        let [kind, id, data] = cbor::fields(message, ["type", "documentId", "data"]);
        if kind? != b"sync" {
            return None;
        }
        // A byte with the version comes first, then the number of heads in LEB128.
        let data = data?.get(1..)?;
        let (count, rest) = data.split_at_checked(data.iter().take(4).position(|byte| *byte < 0x80)? + 1)?;
        let count = count.iter().rev().fold(0, |count, byte| (count << 7) | usize::from(byte & 0x7f));
        let heads = rest.chunks(size_of::<ChangeHash>()).take(count.min(MAX_HEADS));
        let mut heads = Vec::from_iter(heads.filter_map(|head| head.try_into().ok().map(ChangeHash)));
        heads.sort_unstable();
        let id = str::from_utf8(id?).ok().filter(|id| id.len() <= DocId::MAX_BYTES);
        let doc = id.and_then(|id| format!("{SCHEME}{id}").parse().ok());
        (!heads.is_empty()).then_some(Report { doc, heads })
    }
}

/// How one client's copy of a document relates to the daemon's.
#[derive(Default)]
pub(super) struct Standing {
    /// The heads that the client has reported since the last exchange.
    reported: Vec<ChangeHash>,
    /// Heads of a client that may only read, which the document lacks.
    unstored: Vec<ChangeHash>,
    /// How many changes the document had when an exchange last told the client its heads.
    told: u64,
    /// Heads that the client has to be told, although the session has no message for it.
    unconfirmed: Option<Vec<ChangeHash>>,
}

impl Standing {
    pub(super) fn report(&mut self, heads: Vec<ChangeHash>) {
        self.reported = heads;
    }

    /// Compares the copies at the end of an exchange, in which the session has replied or not.
    pub(super) fn compare(
        &mut self,
        session: &Session,
        id: &DocId,
        doc: &AutomergeDoc,
        may_write: bool,
        has_replied: bool,
    ) {
        let reported = std::mem::take(&mut self.reported);
        if !may_write {
            let heads = if reported.is_empty() { &self.unstored } else { &reported };
            let missing = ReadDoc::get_missing_deps(doc.automerge(), heads);
            self.unstored = missing.iter().take(MAX_UNSTORED).copied().collect();
        }
        let total = doc.version().total();
        if has_replied {
            self.told = total;
        } else if self.told != total && !session.is_in_sync(id) && reported == doc.automerge().base_heads() {
            (self.told, self.unconfirmed) = (total, Some(reported));
        }
    }

    /// Whether the client may only read, and has changes that the document lacks.
    pub(super) fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Ends an exchange, and returns the message with the daemon's heads if the client still needs one.
    pub(super) fn finish(&mut self, doc: &DocId, daemon: impl ToString, client: &str) -> Option<Vec<u8>> {
        self.reported = Vec::new();
        let heads = self.unconfirmed.take()?;
        let have = vec![Have { last_sync: heads.clone(), bloom: BloomFilter::default() }];
        // Without flags, the client keeps those that it was sent before.
        let (changes, version) = (ChunkList::empty(), MessageVersion::V1);
        let data = Message { heads, need: Vec::new(), have, changes, flags: None, version }.encode();
        let (id, daemon) = (doc.as_str().strip_prefix(SCHEME)?, daemon.to_string());
        let texts = [["type", "sync"], ["senderId", &daemon], ["targetId", client], ["documentId", id]];
        Some(cbor::map(&texts, Some(&data)))
    }
}
