//! [`Guard`]: keeps an automerge-repo client from writing as the actor of another subject, and attributes its
//! changes.
//!
//! Clients do not say which actor they use, and send whatever the daemon lacks. An actor therefore becomes a
//! client's only with a change that it has evidently just made.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crdt::automerge::AutomergeDoc;
use crdt::automerge::repo::Session;
use crdt::sync::{DocId, Millis, Role, Sender};
use crdt::{ApplyError, Delta, Replicated};

use crate::authors::{Identity, report_refusal};
use crate::lane::driver::Driver;
use crate::metrics::Metrics;
use crate::platform;

/// How far the date of a change that was just made may be from the daemon's clock, in milliseconds.
const JUST_NOW: Millis = 3_000;
/// For how long after the loss of a link to a daemon its clients are expected to fail over, in milliseconds.
const FAILOVER: Millis = 60_000;

/// The checks for one exchange of messages between a client and a document.
pub(super) struct Guard {
    /// `None` if the client is exempt from them.
    sender: Option<Sender>,
    /// Whether the client had delivered all that it held before these messages.
    was_in_sync: bool,
    /// The dates, in seconds since 1970, of changes that are too new to have reached the client from a daemon.
    just_made: Option<RangeInclusive<u64>>,
    metrics: Metrics,
}

impl Guard {
    /// `writer` is given for a client that may write.
    pub(super) fn new(
        driver: &Driver,
        now: Millis,
        doc: &DocId,
        session: &Session,
        writer: Option<&Identity>,
    ) -> Self {
        let sender = writer.and_then(|identity| identity.sender(driver, doc));
        // `now` counts from the start of this daemon, before which clients may have had another.
        let just_made = (sender.is_some() && !may_lag(driver, now)).then(|| {
            let wall = platform::wall_clock_ms();
            wall.saturating_sub(JUST_NOW.min(now)) / 1000..=(wall + JUST_NOW) / 1000
        });
        Guard { sender, was_in_sync: session.is_in_sync(doc), just_made, metrics: driver.metrics.clone() }
    }

    /// The new changes of the client that it may make. The others wait in the session.
    pub(super) fn news(
        &self,
        session: &mut Session,
        id: &DocId,
        doc: &AutomergeDoc,
    ) -> Result<Option<Delta>, ApplyError> {
        let Some(sender) = &self.sender else { return session.news(id, doc) };
        let mut refused = BTreeSet::new();
        let news = session.news_if(id, doc, |authors, actor| {
            let is_allowed = sender.may_use(authors, actor);
            refused.extend((!is_allowed).then_some(actor));
            is_allowed
        });
        for actor in refused {
            report_refusal(&self.metrics, id, actor, sender.subject().map(|subject| &**subject));
        }
        news
    }

    /// Applies and attributes the result of [`news`](Self::news). Returns whether the document has changed.
    pub(super) fn apply(&self, doc: &mut AutomergeDoc, delta: &Delta) -> Result<bool, ApplyError> {
        let new = doc.apply(delta)?.novel;
        if let Some(sender) = &self.sender {
            let is_just_made = |replica| {
                let date =
                    doc.first_change(replica).and_then(|change| u64::try_from(change.timestamp()).ok());
                date.zip(self.just_made.as_ref()).is_some_and(|(date, dates)| dates.contains(&date))
            };
            let is_own =
                matches!(*new, [only] if self.was_in_sync || only.after == 0 && is_just_made(only.replica));
            let authors = doc.authors_mut();
            for (events, attribution) in sender.admit(authors, &new, |_| is_own).unwrap_or_default() {
                authors.attribute(events, &attribution);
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
