//! [`Guard`]: keeps a Yjs client from writing under the client id of another subject, and attributes its edits.
//!
//! Clients send whatever the daemon lacks, including the edits of others. An update with such edits is not an
//! error: it is withheld, and the client is asked again once they have arrived from their authors.

use crdt::sync::Sender;
use crdt::yjs::YjsDoc;
use crdt::{ApplyError, ReplicaId, Replicated, Span};

use crate::authors::attribute_yjs_update;

/// The most ticks between two requests for an update that was withheld.
const MAX_BACKOFF: u32 = 32;

/// How an update came.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// As the answer to a request for everything that the document lacks.
    Answer,
    /// Unasked, as edits do.
    Edit,
}

#[derive(Default)]
pub(super) struct Guard {
    /// The rules for the current inputs; `None` if the client is exempt from them.
    sender: Option<Sender>,
    /// Whether the client has shown its own id in its awareness.
    has_shown_id: bool,
    /// The events of others for which an update was withheld, until the client is asked again.
    awaited: Vec<Span>,
    /// The ticks until the client is asked even if they have not arrived, and how many it was last time.
    ticks_left: u32,
    backoff: u32,
    /// One refused id for each withheld update, to be reported.
    refused: Vec<ReplicaId>,
}

impl Guard {
    pub(super) fn set_sender(&mut self, sender: Option<Sender>) {
        self.sender = sender;
    }

    pub(super) fn set_has_shown_id(&mut self, has_shown_id: bool) {
        self.has_shown_id = has_shown_id;
    }

    pub(super) fn take_refused(&mut self) -> Vec<ReplicaId> {
        std::mem::take(&mut self.refused)
    }

    /// Whether an update was withheld, and the client has not been asked for it again.
    pub(super) fn is_waiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Lets a tick pass. Returns `true` if it is time to ask the client again.
    pub(super) fn tick(&mut self, doc: &YjsDoc) -> bool {
        self.ticks_left = self.ticks_left.saturating_sub(1);
        let has_arrived = |span: &Span| doc.version().get(span.replica) >= span.to;
        let is_due = self.is_waiting() && (self.ticks_left == 0 || self.awaited.iter().all(has_arrived));
        if is_due {
            self.awaited.clear();
        }
        is_due
    }

    /// Applies an update with `take` and returns its result, or `None` if the update is withheld.
    pub(super) fn take(
        &mut self,
        doc: &mut YjsDoc,
        update: &[u8],
        origin: Origin,
        take: impl FnOnce(&mut YjsDoc) -> Result<bool, ApplyError>,
    ) -> Result<Option<bool>, ApplyError> {
        let Some(sender) = &self.sender else { return take(doc).map(Some) };
        let (mut new, before) = (doc.new_events(update)?, doc.version().clone());
        // Without awareness, only an edit shows which id the client uses itself.
        let is_own = origin == Origin::Edit && !self.has_shown_id && new.len() == 1;
        let foreign = match sender.admit(doc.authors_mut(), &new, |_| is_own) {
            Ok(attributed) => {
                let taken = take(doc)?;
                attribute_yjs_update(doc, &before, attributed, sender.subject());
                if origin == Origin::Answer {
                    (self.awaited, self.backoff) = (Vec::new(), 0);
                }
                return Ok(Some(taken));
            }
            Err(foreign) => foreign,
        };
        // The author of the withheld edits may never return, so the client's own do not wait unless they must.
        let is_foreign = |replica| foreign.binary_search_by_key(&replica, |span| span.replica).is_ok();
        new.retain(|span| !is_foreign(span.replica));
        if origin == Origin::Answer
            && let Ok(attributed) = sender.admit(doc.authors_mut(), &new, |_| false)
            && doc.take_without(update, is_foreign)?
        {
            attribute_yjs_update(doc, &before, attributed, sender.subject());
        }
        self.refused.extend(foreign.first().map(|span| span.replica));
        if !self.is_waiting() {
            self.backoff = (self.backoff * 2).clamp(1, MAX_BACKOFF);
            self.ticks_left = self.backoff;
        }
        self.awaited = foreign;
        Ok(None)
    }
}
