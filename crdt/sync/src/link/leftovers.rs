//! [`Leftovers`]: the documents under [deleted prefixes](crate::deleted_prefixes) that the peer still has.
//!
//! An app keeps such documents until it has dealt with their deletion, and offers them whenever the digests differ. So a daemon
//! remembers their versions for as long as the link lasts, and counts them in its digest. The range index does not have them,
//! so each search would list them all again, and searches become rare while there are any.
//!
//! A daemon removes such documents by itself. Two of them must not answer each other's answers, so each sends
//! a [notice](Cause::DeletedPrefix) before its first answer, and the other then ignores its dead documents.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::deleted_prefixes::{Fate, is_part};
use crate::docs::Docs;
use crate::docs::tombstone::REUSED;
use crate::frame::Frame;
use crate::frame::refused::{Cause, RefusedFrame};
use crate::link::{Fault, Link};
use crate::{Deleted, DocId, Document, Kind};

/// How many version entries are kept for a daemon and for a client. With more, the digests stay different.
const MAX_FOR_DAEMON: usize = 1 << 19;
const MAX_FOR_CLIENT: usize = 1 << 14;
/// What a name counts for, in version entries.
const NAME_ENTRIES: usize = 2;
/// The most writers in a version that is sent back.
const MAX_WRITERS: usize = 1024;
/// A search starts when the digests have differed this often in a row, and then after twice as many rounds, up to a limit.
const FIRST_SEARCH: u32 = 4;
const MAX_ROUNDS_APART: u32 = 128;

#[derive(Clone, Debug, Default)]
pub(crate) struct Leftovers {
    docs: SortedMap<DocId, (Kind, VersionVector)>,
    entries: usize,
    /// The documents to answer about, and those of them about which the peer is also told why it cannot send them.
    to_answer: SortedSet<DocId>,
    to_tell: SortedSet<DocId>,
    /// Whether a search has been under way since the peer's last digest, so that it must go on.
    has_grown: bool,
    unequal_digests: u32,
    is_search_paused: bool,
    /// Between daemons: whether this side and the peer have sent a notice.
    has_told: bool,
    is_told: bool,
}

impl Leftovers {
    /// Whether the peer has edits among them, which no acknowledgement may cover.
    pub(crate) fn has_edits(&self) -> bool {
        self.iter().any(|(_, kind, version)| is_edit(kind, version))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.iter().map(|(doc, (kind, version))| (doc, *kind, version))
    }

    /// Whether any of them counts in a digest. A peer can also ask about a name of which it has nothing.
    pub(crate) fn has_versions(&self) -> bool {
        self.iter().any(|(.., version)| !version.is_empty())
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.to_answer.is_empty()
    }

    pub(crate) fn is_search_paused(&self) -> bool {
        self.is_search_paused
    }

    /// Handles the notice of another daemon, which needs no answers because it knows deleted prefixes.
    pub(crate) fn handle_notice(&mut self) {
        self.is_told = true;
        self.to_answer.clear();
        self.to_tell.clear();
        self.clear();
    }

    /// Allows a search after the next digest, because the peer wants other documents.
    pub(crate) fn resume_search(&mut self) {
        self.has_grown = true;
        self.is_search_paused = false;
    }

    /// Forgets the documents. The next search finds those that the peer still has.
    pub(crate) fn clear(&mut self) {
        self.docs.retain(|doc, _| self.to_answer.contains(doc));
        self.entries = self.docs.values().map(|(_, version)| NAME_ENTRIES + version.len()).sum();
        self.is_search_paused = false;
    }

    /// Decides whether a search may follow the peer's digest.
    pub(crate) fn record_digest(&mut self, is_equal: bool) {
        let has_grown = std::mem::take(&mut self.has_grown);
        self.is_search_paused = false;
        if is_equal {
            self.unequal_digests = 0;
        }
        if !self.has_versions() || has_grown && !is_equal {
            return;
        }
        self.unequal_digests = self.unequal_digests.saturating_add(u32::from(!is_equal));
        let rounds = self.unequal_digests;
        let is_due =
            rounds >= FIRST_SEARCH && (rounds.is_power_of_two() || rounds.is_multiple_of(MAX_ROUNDS_APART));
        if is_due {
            // The difference may be that the peer has dropped some of them.
            self.clear();
        } else {
            self.is_search_paused = true;
        }
    }

    /// Adds to what the peer is known to have of a document. Returns all of that, unless there is no room for it.
    fn add(
        &mut self,
        doc: &DocId,
        kind: Kind,
        theirs: &VersionVector,
        limit: usize,
    ) -> Option<&VersionVector> {
        let known = self.docs.get(doc).map(|(_, version)| version);
        let before = known.map_or(0, |version| NAME_ENTRIES + version.len());
        let version = known.cloned().unwrap_or_default().merged(theirs);
        let entries = self.entries - before + NAME_ENTRIES + version.len();
        if entries > limit || version.len() > MAX_WRITERS {
            return None;
        }
        self.entries = entries;
        self.has_grown |= before == 0;
        self.docs.insert(doc.clone(), (kind, version));
        self.docs.get(doc).map(|(_, version)| version)
    }
}

/// Whether a dead document has something that an app waits to be confirmed in vain: content, or the reuse of its name.
fn is_edit(kind: Kind, version: &VersionVector) -> bool {
    if kind == Kind::DELETED { version.get(REUSED) > 0 } else { !version.is_empty() }
}

impl Link {
    /// Handles a Have or a delta of a dead document, which has these events.
    pub(crate) fn record_leftover(
        &mut self,
        doc: &DocId,
        kind: Kind,
        theirs: &VersionVector,
        is_delta: bool,
    ) {
        let is_client = self.handshake.is_client();
        let limit = if is_client { MAX_FOR_CLIENT } else { MAX_FOR_DAEMON };
        let leftovers = &mut self.leftovers;
        // A peer that does not read its messages must not fill the queue of answers either.
        if leftovers.is_told || leftovers.to_answer.len() >= limit {
            return;
        }
        let knows = leftovers.add(doc, kind, theirs, limit).is_some_and(Deleted::is_gone);
        // Another daemon gets the record, and is told only about the edits that it sends before that.
        if is_delta || is_client && !knows && !is_part(doc) {
            leftovers.to_tell.insert(doc.clone());
        }
        leftovers.to_answer.insert(doc.clone());
    }

    /// Tells an app which of the names that it has subscribed to are under deleted prefixes, if `is_new` selects them. An app
    /// does not offer a document that it has only opened, so it would otherwise learn that from its first edit.
    pub(crate) fn queue_notices<D: Document>(&mut self, docs: &Docs<D>, is_new: impl Fn(&DocId) -> bool) {
        if D::IS_CLIENT_ONLY || !self.handshake.is_client() {
            return;
        }
        for doc in &self.scope.interest().names {
            let has_room = self.leftovers.to_answer.len() < MAX_FOR_CLIENT;
            if has_room && matches!(docs.fate(doc), Fate::Deleted(_)) && !is_part(doc) && is_new(doc) {
                self.leftovers.to_tell.insert(doc.clone());
                self.leftovers.to_answer.insert(doc.clone());
            }
        }
    }

    /// Answers about one dead document.
    pub(crate) fn stage_leftover<D: Document>(&mut self, docs: &Docs<D>) -> Result<(), Fault> {
        let Some(doc) = self.leftovers.to_answer.pop_first() else { return Ok(()) };
        let is_told = self.leftovers.to_tell.remove(&doc);
        let known = self.leftovers.docs.get(&doc).cloned();
        let fate = docs.fate(&doc);
        let is_first = self.handshake.is_daemon() && !std::mem::replace(&mut self.leftovers.has_told, true);
        let notice = match fate {
            Fate::Deleted(prefix) if is_told || is_first => {
                Some(format!("{prefix} was deleted with all its documents, and has not been reused"))
            }
            _ if is_first => {
                Some("this document was deleted with its prefix, which has been reused".to_owned())
            }
            _ => None,
        };
        if let Some(reason) = notice {
            self.wire.stage(&Frame::Refused(RefusedFrame::new(doc.clone(), Cause::DeletedPrefix, reason)));
        }
        let Some((kind, version)) = known else { return Ok(()) };
        // An app must not believe that its edits have arrived. Anything else is repeated back, so that the peer does not send it.
        if self.handshake.is_client() && is_edit(kind, &version) && !is_part(&doc) {
            return Ok(());
        }
        let index = self.doc_index(&doc, kind)?;
        let entries = self.wire.encode_version(&version)?;
        self.wire.stage(&Frame::Have { doc: index, version: entries.clone(), ages: Vec::new() });
        if self.handshake.is_client() && kind == Kind::DELETED && !version.is_empty() {
            self.wire.stage(&Frame::Ack { doc: index, version: entries });
        }
        Ok(())
    }

    /// Drops all that the link knows about a document which has been removed here.
    pub(crate) fn drop_doc(&mut self, doc: &DocId) {
        self.requests.cancel(doc);
        self.announcements.release(doc);
        self.docs.remove(doc);
    }
}
