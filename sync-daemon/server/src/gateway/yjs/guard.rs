//! [`Guard`]: keeps a Yjs client from writing under a client id that another subject protects, and attributes
//! its edits.
//!
//! Clients send whatever the daemon lacks, including the edits of others. An update with such edits is kept
//! until it is known who uses their ids. If it is refused, the client is told, and is asked again later.

use crdt::sync::Sender;
use crdt::yjs::YjsDoc;
use crdt::{ApplyError, ReplicaId, Replicated, Span, VersionVector};
use sync_daemon_engine::authors::{Patience, attribute_yjs_update};
use sync_daemon_engine::net::budget::{Budget, Permit};
use sync_daemon_store::backoff::Backoff;

/// The ticks between two requests for an update that was withheld double from the first value to the second.
const FIRST_BACKOFF: u32 = 4;
const MAX_BACKOFF: u32 = 32;
/// How many bytes all connections together may keep of withheld updates. Clients are asked again for the others.
static KEPT: Budget = Budget::new(4 * crdt::sync::MAX_TRANSFER);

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
    /// The id of the last edit that a client without awareness has made.
    edited_as: Option<ReplicaId>,
    withheld: Option<Withheld>,
    /// One refused id for each refused update, to be reported.
    refused: Vec<ReplicaId>,
}

/// Updates that could not be accepted, until the client's answer to a later request is.
struct Withheld {
    /// The events of others that they have.
    foreign: Vec<Span>,
    /// All events that they have.
    offered: VersionVector,
    /// The updates themselves, until they are applied or refused.
    updates: Vec<(Vec<u8>, Origin)>,
    room: Permit,
    patience: Patience,
    /// The id because of which they are refused, once that is settled.
    refused_for: Option<ReplicaId>,
    /// Whether the client was asked for them again.
    is_asked: bool,
    /// The ticks until the client is asked even if nothing has changed.
    ticks_left: u32,
    backoff: Backoff<u32>,
}

impl Withheld {
    fn new() -> Self {
        Withheld {
            foreign: Vec::new(),
            offered: VersionVector::new(),
            updates: Vec::new(),
            room: KEPT.permit(),
            patience: Patience::start(),
            refused_for: None,
            is_asked: true,
            ticks_left: 0,
            backoff: Backoff::new(FIRST_BACKOFF, MAX_BACKOFF),
        }
    }

    fn keep(&mut self, update: &[u8], origin: Origin) {
        if self.refused_for.is_none() && self.room.resize(self.room.held() + update.len()) {
            self.updates.push((update.to_vec(), origin));
        }
    }

    fn take_updates(&mut self) -> Vec<(Vec<u8>, Origin)> {
        self.room.resize(0);
        std::mem::take(&mut self.updates)
    }
}

impl Guard {
    pub(super) fn set_sender(&mut self, sender: Option<Sender>) {
        self.sender = sender;
    }

    pub(super) fn set_has_shown_id(&mut self, has_shown_id: bool) {
        self.has_shown_id = has_shown_id;
    }

    pub(super) fn edited_as(&self) -> Option<ReplicaId> {
        self.edited_as
    }

    pub(super) fn take_refused(&mut self) -> Vec<ReplicaId> {
        std::mem::take(&mut self.refused)
    }

    /// The id because of which the client's edits are refused now.
    pub(super) fn refusal(&self) -> Option<ReplicaId> {
        self.withheld.as_ref()?.refused_for
    }

    /// The ids whose users decide about the withheld updates.
    pub(super) fn doubts(&self) -> Vec<ReplicaId> {
        self.withheld.iter().flat_map(|withheld| &withheld.foreign).map(|span| span.replica).collect()
    }

    /// The last event under an id in the withheld updates.
    pub(super) fn offered(&self, replica: ReplicaId) -> u64 {
        self.withheld.as_ref().map_or(0, |withheld| withheld.offered.get(replica))
    }

    /// The size of the updates that may still be applied without the client's help.
    pub(super) fn kept_bytes(&self) -> usize {
        self.withheld.as_ref().map_or(0, |withheld| withheld.room.held())
    }

    /// Whether an update was withheld, and no later answer of the client has been accepted.
    pub(super) fn is_withholding(&self) -> bool {
        self.withheld.is_some()
    }

    /// Whether an update was withheld, and the client has not been asked for it again.
    pub(super) fn is_waiting(&self) -> bool {
        self.withheld.as_ref().is_some_and(|withheld| !withheld.is_asked)
    }

    /// Lets a tick pass.
    pub(super) fn tick(&mut self) {
        if let Some(withheld) = &mut self.withheld {
            withheld.ticks_left = withheld.ticks_left.saturating_sub(1);
        }
    }

    /// Applies the kept updates if they are allowed now, or refuses them if the time is up. Returns `true` if
    /// it is time to ask the client again.
    pub(super) fn review(&mut self, doc: &mut YjsDoc) -> Result<bool, ApplyError> {
        let (Some(sender), Some(withheld)) = (&self.sender, &mut self.withheld) else { return Ok(false) };
        let version = doc.version().clone();
        let authors = doc.authors_mut();
        let is_open =
            |span: &&Span| version.get(span.replica) < span.to && !sender.may_deliver(authors, **span);
        let mut open = withheld.foreign.iter().filter(is_open).peekable();
        let first = open.peek().copied().copied();
        let denied = open.find(|span| sender.is_denied(authors, **span)).copied();
        if let Some(first) = first {
            if withheld.refused_for.is_none() && withheld.patience.has_ended(denied.is_some()) {
                withheld.refused_for = Some(denied.unwrap_or(first).replica);
                self.refused.extend(withheld.refused_for);
                withheld.take_updates();
            }
            let is_due = withheld.refused_for.is_some() && withheld.ticks_left == 0;
            return Ok(is_due && !std::mem::replace(&mut withheld.is_asked, true));
        }
        // The answer to this request settles the acknowledgements, and brings what was not kept.
        let must_ask = !std::mem::replace(&mut withheld.is_asked, true);
        withheld.foreign.clear();
        for (update, origin) in withheld.take_updates() {
            self.apply(doc, &update, origin, |doc| match origin {
                Origin::Answer => doc.take(&update).map(|_| true),
                Origin::Edit => doc.take_whole(&update),
            })?;
        }
        Ok(must_ask)
    }

    /// Applies an update with `take` and returns its result, or `None` if the update is withheld.
    pub(super) fn take(
        &mut self,
        doc: &mut YjsDoc,
        update: &[u8],
        origin: Origin,
        take: impl FnOnce(&mut YjsDoc) -> Result<bool, ApplyError>,
    ) -> Result<Option<bool>, ApplyError> {
        let taken = self.apply(doc, update, origin, take)?;
        if origin == Origin::Answer && taken.is_some() {
            self.withheld = None;
        }
        Ok(taken)
    }

    fn apply(
        &mut self,
        doc: &mut YjsDoc,
        update: &[u8],
        origin: Origin,
        take: impl FnOnce(&mut YjsDoc) -> Result<bool, ApplyError>,
    ) -> Result<Option<bool>, ApplyError> {
        let Some(sender) = &self.sender else { return take(doc).map(Some) };
        let (new, before) = (doc.new_events(update)?, doc.version().clone());
        // A user who has only reconnected must not be named as an editor.
        if origin == Origin::Answer && new.is_empty() && doc.only_tidies(update)? {
            return take(doc).map(Some);
        }
        // Without awareness, only an edit shows which id the client uses itself.
        let is_own = origin == Origin::Edit && !self.has_shown_id && new.len() == 1;
        let foreign = match sender.admit(doc.authors_mut(), &new, |_| is_own) {
            Ok(attributed) => {
                let taken = take(doc)?;
                attribute_yjs_update(doc, &before, attributed, sender.subject());
                self.edited_as = new.first().filter(|_| is_own).map(|span| span.replica).or(self.edited_as);
                // An edit that builds on kept updates is applied after them.
                let kept = self.withheld.as_mut().filter(|it| !taken && !it.updates.is_empty());
                return Ok(kept.map_or(Some(taken), |withheld| {
                    withheld.keep(update, origin);
                    None
                }));
            }
            Err(foreign) => foreign,
        };
        // The withheld edits may never be accepted, so the client's own do not wait unless they must.
        let is_foreign = |replica| foreign.binary_search_by_key(&replica, |span| span.replica).is_ok();
        let own = Vec::from_iter(new.iter().copied().filter(|span| !is_foreign(span.replica)));
        if origin == Origin::Answer
            && let Ok(attributed) = sender.admit(doc.authors_mut(), &own, |_| false)
            && doc.take_without(update, is_foreign)?
        {
            attribute_yjs_update(doc, &before, attributed, sender.subject());
        }
        if self.withheld.as_ref().map_or(sender.is_strict(), |withheld| withheld.refused_for.is_some()) {
            self.refused.extend(foreign.first().map(|span| span.replica));
        }
        let withheld = self.withheld.get_or_insert_with(Withheld::new);
        if std::mem::take(&mut withheld.is_asked) {
            withheld.ticks_left = withheld.backoff.advance();
        }
        if withheld.foreign.is_empty() && withheld.refused_for.is_none() {
            withheld.patience = Patience::start();
        }
        withheld.keep(update, origin);
        (withheld.foreign, withheld.offered) = (foreign, new.iter().map(|it| (it.replica, it.to)).collect());
        Ok(None)
    }
}
