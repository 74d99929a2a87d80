//! The driver's part in a shared store: it keeps the node up to date with the documents in use, and with no others.
//!
//! A document is *followed* while a link, a waiter or a recent request needs it. The lane subscribes to it on the bus,
//! then reads its state from the store, and only then handles what needed it. No query runs in the lane itself.

mod damage;
mod follower;
mod links;
mod queries;
mod retries;
mod rewind;
mod working_set;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Interest, Kind, LinkId, Millis, Offloaded, Output};
use crdt::{Delta, Replicated, VersionVector};
use sync_daemon_store::storage::Violation;
use sync_daemon_store::storage::shared::{Failure, Loaded, Report, Signal, Topic, Update, Want, apply_all};
use tokio::sync::oneshot;

use super::offload::After;
use super::{Command, Driver, LaneStore};
use crate::lane::{OFFLOAD_BYTES, OFFLOAD_EVENTS};
pub(super) use follower::Follower;
use follower::{Commits, Effect, Losses, Unreadable};
pub(super) use links::{Admission, LinkHolds};

impl Driver {
    /// Handles a command now if its document is followed, and otherwise once it is.
    pub(super) fn follow_then(&mut self, now: Millis, doc: DocId, command: Command) {
        let ready = match self.store.follower_mut().filter(|_| self.node.config().carries(&doc)) {
            Some(follower) => follower.admit(now, doc, command),
            None => Some(command),
        };
        ready.into_iter().for_each(|command| self.handle_command(command));
    }

    /// Replies once the node has everything that the store has of a document now.
    pub(crate) fn refresh(&mut self, now: Millis, doc: &DocId, reply: oneshot::Sender<()>) {
        match self.store.follower_mut() {
            Some(follower) => follower.refresh(now, doc, reply),
            None => drop(reply.send(())),
        }
    }

    /// Whether the node knows of commits to a document that it has not applied, or has applied out of order.
    pub fn lacks_commits(&self, doc: &DocId) -> bool {
        self.store.follower().is_some_and(|follower| follower.has_gap(doc))
    }

    /// Handles what the store and the bus have reported, and the follower's timers.
    pub(super) fn handle_reports(&mut self, now: Millis) {
        let Some(follower) = self.store.follower_mut() else { return };
        // In this order, no report is of a later generation than the lane.
        let reports = follower.mailbox().take();
        let is_new = follower.follow_generation(now, &self.node);
        let present = follower.generation();
        if is_new {
            self.renew_author();
        }
        for (generation, report) in reports {
            if generation == present {
                self.handle_report(now, report);
            } else {
                self.handle_earlier_report(now, report);
            }
        }
        let Some(follower) = self.store.follower_mut() else { return };
        let is_awaited = |doc: &DocId| self.waiters.has_any(doc) || self.waiting_for_load.contains_key(doc);
        follower.handle_timeout(now, &mut self.node, &self.quotas, &is_awaited);
    }

    /// Publishes this turn's presence and broadcasts, and starts the queries that have become necessary.
    pub(super) fn flush_follower(&mut self) {
        if let Some(follower) = self.store.follower_mut() {
            follower.flush(self.clock.now(), &mut self.node);
        }
    }

    /// Handles a report of a generation that has ended. Its numbers mean nothing now, and its commits may be lost.
    fn handle_earlier_report(&mut self, now: Millis, report: Report) {
        match report {
            // The comparison with the store has to wait until such a change is decided, and then stores it again.
            Report::Durable(doc, update) if self.write_ahead.guard(&doc).is_some() => {
                self.finish_commit(now, &doc, update.version);
            }
            Report::Refused(..) | Report::Outdated(..) => self.handle_report(now, report),
            Report::Heard(signal) if !matches!(signal, Signal::Committed(..)) => {
                self.handle_signal(now, signal)
            }
            _ => {}
        }
    }

    fn handle_report(&mut self, now: Millis, report: Report) {
        let LaneStore::Shared { follower, holds } = &mut self.store else { return };
        match report {
            Report::Heard(signal) => self.handle_signal(now, signal),
            Report::Durable(doc, update) => {
                let version = update.version.clone();
                follower.receive_own(&doc, update);
                self.finish_commit(now, &doc, version);
                self.apply_updates(now, &doc);
            }
            Report::Refused(doc, violation) => {
                follower.want(&doc);
                if self.write_ahead.carries_lost_commits(&doc) {
                    follower.doubt(now, &doc);
                }
                if violation.is_some() || self.write_ahead.has_unguarded(&doc) {
                    self.refuse_write_ahead(now, &doc, violation.unwrap_or(Violation::Conflict));
                }
            }
            Report::Outdated(doc, true) => self.handle_outdated_guard(now, &doc),
            Report::Outdated(_, false) => {}
            Report::Reconnected => follower.check_now(),
            Report::Resubscribed => {
                follower.check_now();
                follower.join_again();
                self.node.relay_presence_again(&Interest::everything());
            }
            Report::Fetched(wants, found, failed) => self.handle_fetched(now, &wants, found, failed),
            Report::Damaged(doc) => follower.suspect(doc),
            Report::ReadBack(docs, damaged) => {
                follower.finish_read_back(&docs);
                self.mend(damaged);
            }
            Report::Unlisted(prefix, reason) => {
                let links = holds.users_of_prefix(&prefix);
                self.refuse_links(links, &reason);
            }
            Report::Heads(heads) => {
                heads.into_iter().for_each(|(doc, head)| self.receive_update(now, &doc, head))
            }
            Report::Listed(prefix, horizon) => {
                follower.finish_listing(prefix, horizon);
                holds.resume(now, follower, &mut self.node);
            }
            Report::Changed(prefixes, page) => follower.finish_check(&prefixes, page),
            Report::Loaded(doc, Ok(loaded)) => self.handle_loaded(now, doc, loaded),
            Report::Loaded(doc, Err(failure)) => {
                if let Some(unreadable) = follower.fail_load(now, &doc, failure) {
                    // Dropping the work tells its callers.
                    self.waiting_for_load.remove(&doc);
                    self.refuse_links_of(&doc, unreadable);
                }
            }
        }
    }

    fn handle_signal(&mut self, now: Millis, signal: Signal) {
        // A folder's channel also carries documents that nobody follows here.
        let hears = |doc: &DocId| self.store.follower().is_some_and(|follower| follower.hears(doc));
        match signal {
            Signal::Committed(doc, update) if hears(&doc) => self.receive_update(now, &doc, update),
            Signal::Presence(presence) if hears(&presence.doc) => {
                self.node.apply_relayed_presence(now, presence)
            }
            // A backend can listen to the messages of rooms that are not followed.
            Signal::Broadcast(broadcast) if self.node.config().carries(&broadcast.doc) => {
                if self.node.broadcast(&broadcast) {
                    self.deliver_broadcast(broadcast);
                }
            }
            Signal::Joined(_, Topic::Doc(doc)) => self.node.relay_presence_again(&Interest::one(doc)),
            Signal::Joined(_, Topic::Prefix(prefix)) => {
                self.node.relay_presence_again(&Interest { prefixes: vec![prefix], names: Vec::new() });
            }
            Signal::Committed(..) | Signal::Presence(_) | Signal::Broadcast(_) => {}
        }
    }

    fn handle_fetched(
        &mut self,
        now: Millis,
        wants: &[Want],
        found: Vec<(DocId, Update)>,
        failed: Vec<(DocId, Failure)>,
    ) {
        for (doc, failure) in failed {
            if let Some(unreadable) =
                self.store.follower_mut().and_then(|it| it.fail_fetch(now, &doc, failure))
            {
                self.refuse_links_of(&doc, unreadable);
            }
        }
        let Some(follower) = self.store.follower_mut() else { return };
        let commands = follower.finish_fetch(now, wants, found, self.node.deleted_prefixes());
        for want in wants {
            self.apply_updates(now, &want.doc);
        }
        commands.into_iter().for_each(|command| self.handle_command(command));
        if let LaneStore::Shared { follower, holds } = &mut self.store {
            holds.resume(now, follower, &mut self.node);
        }
    }

    fn handle_loaded(&mut self, now: Millis, doc: DocId, loaded: Loaded) {
        let Some(follower) = self.store.follower_mut() else { return };
        let Losses { has_lost, has_new_damage } = follower.finish_load(&self.node, &doc, &loaded);
        if has_new_damage {
            self.renew_author();
        }
        if has_lost {
            self.restart_links_of(&doc);
        }
        if let Some((content, _)) = &loaded.read {
            // The document may have grown since the node asked for it.
            self.learn(now, &doc, content.kind(), content.version());
        }
        self.finish_load(now, doc, loaded.read);
    }

    /// Closes the links that use a document which cannot be read. A link that only has its prefix may not need it, and is
    /// closed only once.
    fn refuse_links_of(&mut self, doc: &DocId, Unreadable { reason, is_news }: Unreadable) {
        let LaneStore::Shared { holds, .. } = &self.store else { return };
        let links = holds.users_of(doc, is_news);
        self.refuse_links(links, &reason);
    }

    /// During an outage, links stay open for their other documents.
    fn refuse_links(&mut self, links: Vec<LinkId>, reason: &str) {
        if self.store.follower().is_some_and(|follower| !follower.has_outage()) {
            let reason = format!("the database has failed: {reason}");
            links.into_iter().for_each(|link| self.send_away(link, &reason));
        }
    }

    fn receive_update(&mut self, now: Millis, doc: &DocId, update: Update) {
        let is_wanted =
            self.node.config().carries(doc) && !self.node.deleted_prefixes().is_dead(doc, update.kind);
        if let Some(follower) = self.store.follower_mut().filter(|_| is_wanted) {
            follower.receive(doc, update);
            self.apply_updates(now, doc);
        }
    }

    /// Applies the updates of a document that are next in order. While it is offloaded or being loaded, they wait.
    pub(super) fn apply_updates(&mut self, now: Millis, doc: &DocId) {
        if !self.settle_doubt(now, doc) {
            return;
        }
        while let Some(follower) = self.store.follower_mut()
            && let Some(Commits { kind, version, effect }) = follower.next_commits(now, &self.node, doc)
        {
            self.quotas.record_existing(doc);
            match effect {
                Effect::Known => {}
                Effect::Apply(deltas) => {
                    let is_long = deltas.iter().map(|delta| delta.body.len()).sum::<usize>() >= OFFLOAD_BYTES
                        || deltas.iter().any(|delta| delta.events() >= OFFLOAD_EVENTS);
                    self.run_job(now, doc, is_long, Box::new(|offloaded| apply_deltas(offloaded, deltas)));
                }
                Effect::Announce => self.learn(now, doc, kind, &version),
                Effect::Record => drop(self.node.learn_stored(now, doc, kind, &version)),
            }
            if self.node.kind(doc) == Some(kind) {
                self.mark_durable(now, doc, version);
            }
        }
    }

    /// Tells the node, and the peer's listeners, of stored events in a document whose content is not needed for that.
    pub(super) fn learn(&mut self, now: Millis, doc: &DocId, kind: Kind, version: &VersionVector) {
        let novel = self.node.learn_stored(now, doc, kind, version);
        if !novel.is_empty() && kind != Kind::DELETED {
            self.publish(Output::Changed { doc: doc.clone(), novel, from: None });
        }
    }
}

fn apply_deltas(offloaded: &mut Offloaded<AnyDoc>, deltas: Vec<Delta>) -> After {
    if let Err(error) = apply_all(deltas, &mut |delta| offloaded.apply_stored(delta)) {
        tracing::error!(doc = %offloaded.id(), %error, "cannot apply a stored delta; peers that have its edits send them again");
    }
    After::Nothing
}
