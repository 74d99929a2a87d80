//! [`Guard`]: keeps an automerge-repo client from writing as an actor that another subject protects, and
//! attributes its changes.
//!
//! Clients do not say which actor they use, and send whatever the daemon lacks. An actor therefore becomes a
//! client's only with a change that it has evidently just made. Even that is a guess, because the change may have
//! reached it a moment ago from another repo.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crdt::automerge::AutomergeDoc;
use crdt::automerge::repo::Session;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{Basis, DocId, IdUser, Millis, Role, Sender};
use crdt::{ApplyError, Delta, ReplicaId, Replicated, Span};
use sync_daemon_engine::authors::uses::ALL_EVENTS;
use sync_daemon_engine::authors::{Identity, Patience};
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::platform;

/// How far the date of a change that was just made may be from the daemon's clock, in milliseconds.
const JUST_NOW: Millis = 3_000;
/// For how long after the loss of a link to a daemon its clients are expected to fail over, in milliseconds.
const FAILOVER: Millis = 60_000;

/// The checks for what one client sends about one document.
#[derive(Default)]
pub(super) struct Guard {
    /// Whether the client had a copy when it opened the document, so that it may have written in it before.
    came_with_copy: bool,
    /// The client's actor, and whether that is a guess. It is certain only for the creator of the document.
    actor: Option<(ReplicaId, bool)>,
    /// The actors whose changes wait in the session, and since when.
    doubts: SortedSet<ReplicaId>,
    patience: Option<Patience>,
    /// The actor because of which the changes are refused, once that is settled.
    refused_for: Option<ReplicaId>,
    /// The refused actors that are to be reported.
    refused: Vec<ReplicaId>,

    /// The rules for the current messages; `None` if the client is exempt from them.
    sender: Option<Sender>,
    /// Whether the client had delivered all that it held before these messages.
    was_in_sync: bool,
    /// The dates, in seconds since 1970, of changes that are too new to have reached the client from a daemon.
    just_made: Option<RangeInclusive<u64>>,
}

impl Guard {
    pub(super) fn new(came_with_copy: bool) -> Self {
        Guard { came_with_copy, ..Guard::default() }
    }

    /// Prepares for one exchange of messages. `writer` is given for a client that may write.
    pub(super) fn prepare(
        &mut self,
        driver: &mut Driver,
        now: Millis,
        doc: &DocId,
        session: &Session,
        writer: Option<&Identity>,
    ) {
        driver.inquire(now, doc, self.doubts.iter().copied());
        let sender = writer.and_then(|identity| identity.sender(&driver.node, doc));
        // A wrong guess must not lock out the true author when it connects.
        self.sender = sender.map(|it| if self.came_with_copy { it.ignoring_guesses() } else { it });
        // `now` counts from the start of this daemon, before which clients may have had another.
        self.just_made = (self.sender.is_some() && !may_lag(driver, now)).then(|| {
            let wall = platform::wall_clock_ms();
            wall.saturating_sub(JUST_NOW.min(now)) / 1000..=(wall + JUST_NOW) / 1000
        });
        self.was_in_sync = session.is_in_sync(doc);
    }

    /// Ends an exchange, and returns the refused actors to report.
    pub(super) fn finish(&mut self) -> Vec<ReplicaId> {
        self.sender = None;
        std::mem::take(&mut self.refused)
    }

    /// Forgets the waiting changes, because the session has dropped them.
    pub(super) fn give_up(&mut self) {
        (self.doubts, self.patience, self.refused_for) = (SortedSet::new(), None, None);
    }

    /// Whether changes wait, so that they should be checked again after a moment.
    pub(super) fn is_waiting(&self) -> bool {
        !self.doubts.is_empty()
    }

    /// The actor because of which the client's changes are refused now.
    pub(super) fn refusal(&self) -> Option<ReplicaId> {
        self.refused_for
    }

    /// The actor that the client is known or thought to use.
    pub(super) fn own_id(&self, subject: Option<&Arc<str>>) -> Option<(ReplicaId, IdUser)> {
        let ((actor, is_guess), mut user) = (self.actor?, IdUser::new(Some(Arc::clone(subject?))));
        user.is_guess = is_guess;
        Some((actor, user))
    }

    /// The new changes of the client that it may deliver. The others wait in the session.
    pub(super) fn news(
        &mut self,
        session: &mut Session,
        id: &DocId,
        doc: &AutomergeDoc,
    ) -> Result<Option<Delta>, ApplyError> {
        let Some(sender) = &self.sender else { return session.news(id, doc) };
        let (mut doubts, mut denied) = (SortedSet::new(), None);
        let news = session.news_if(id, doc, |authors, actor| {
            let all = Span { replica: actor, after: 0, to: ALL_EVENTS };
            let is_allowed = sender.may_deliver(authors, all);
            doubts.extend((!is_allowed).then_some(actor));
            denied = denied.or(sender.is_denied(authors, all).then_some(actor));
            is_allowed
        });
        if sender.is_strict() {
            self.refused.extend(doubts.difference(&self.doubts));
        }
        // After a failover, the changes of several authors are let in one after another.
        if doubts.is_disjoint(&self.doubts) || matches!(news, Ok(Some(_))) && self.refused_for.is_none() {
            (self.patience, self.refused_for) = (doubts.first().map(|_| Patience::start()), None);
        } else if self.refused_for.is_none() && self.patience.is_some_and(|it| it.has_ended(denied.is_some()))
        {
            self.refused_for = denied.or(doubts.first().copied());
            self.refused.extend(self.refused_for);
        }
        self.doubts = doubts;
        news
    }

    /// Applies and attributes the result of [`news`](Self::news). Returns whether the document has changed.
    pub(super) fn apply(&mut self, doc: &mut AutomergeDoc, delta: &Delta) -> Result<bool, ApplyError> {
        let is_creation = doc.version().is_empty();
        let new = doc.apply(delta)?.novel;
        let Some(sender) = &self.sender else { return Ok(!new.is_empty()) };
        let is_just_made = |replica| {
            let date = doc.first_change(replica).and_then(|change| u64::try_from(change.timestamp()).ok());
            date.zip(self.just_made.as_ref()).is_some_and(|(date, dates)| dates.contains(&date))
        };
        let is_live =
            matches!(*new, [only] if self.was_in_sync || only.after == 0 && is_just_made(only.replica));
        // A repo has one actor in a document, so the live changes of further actors are those of other repos.
        let is_own = is_live && self.actor.is_none();
        let authors = doc.authors_mut();
        for (events, attribution) in sender.admit(authors, &new, |_| is_own).unwrap_or_default() {
            authors.attribute(events, &attribution);
            if is_own && attribution.basis == Basis::Owner {
                self.actor = Some((events.replica, !is_creation));
            }
        }
        Ok(!new.is_empty())
    }
}

/// Whether clients may have received changes from a daemon that this one is out of touch with.
fn may_lag(driver: &Driver, now: Millis) -> bool {
    let is_linked = || driver.node.links().any(|(_, peer, _)| peer.role == Role::Daemon);
    driver.node.last_daemon_loss().is_some_and(|at| now.saturating_sub(at) < FAILOVER)
        || driver.has_daemons() && !is_linked()
}
