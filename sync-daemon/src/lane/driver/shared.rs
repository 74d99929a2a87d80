//! The driver's part in a shared store: it keeps the node up to date with the documents in use, and with no others.
//!
//! A document is *followed* while a link, a waiter or a recent request needs it. The lane subscribes to it on the bus,
//! then reads its state from the store, and only then handles what needed it. No query runs in the lane itself.

mod follower;
mod links;
mod queries;
mod read_back;
mod retries;
mod rewind;
mod working_set;

use crdt::doc::AnyDoc;
use crdt::sync::{Broadcast, DocId, Document, Interest, Kind, Lent, Millis, Output};
use crdt::{Delta, Replicated, VersionVector};
use tokio::sync::oneshot;

use super::{Command, Driver};
use crate::lane::OFFLOAD_BYTES;
use crate::storage::shared::{Failure, Loaded, Report, Signal, Topic, Update, Want, apply_all};
use crate::storage::{Guard, Storage, Violation};
use crate::store::Record;
pub(super) use follower::Follower;
use follower::Unneeded;

impl Driver {
    /// Handles a command now if its document is followed, and otherwise once it is.
    pub(super) fn follow_then(&mut self, now: Millis, doc: DocId, command: Command) {
        let ready = match self.follower.as_mut().filter(|_| self.node.config().carries(&doc)) {
            Some(follower) => follower.admit(now, doc, command),
            None => Some(command),
        };
        ready.into_iter().for_each(|command| self.handle_command(command));
    }

    /// Replies once the node has everything that the store has of a document now.
    pub(crate) fn refresh(&mut self, now: Millis, doc: &DocId, reply: oneshot::Sender<()>) {
        match &mut self.follower {
            Some(follower) => follower.refresh(now, doc, reply),
            None => drop(reply.send(())),
        }
    }

    /// Sends a broadcast to the linked daemons and to those that share the store.
    pub(crate) fn broadcast(&mut self, broadcast: &Broadcast) {
        if self.node.broadcast(broadcast) {
            self.relay_broadcast(broadcast);
        }
    }

    pub(super) fn relay_broadcast(&mut self, broadcast: &Broadcast) {
        if let Some(follower) = &mut self.follower {
            follower.signal(Signal::Broadcast(broadcast.clone()));
        }
    }

    /// Passes a delta to the store. See [`Storage::append`].
    pub(super) async fn append(
        &mut self,
        storage: &dyn Storage,
        record: Record,
        guard: Option<Box<Guard>>,
    ) -> Result<(), Violation> {
        let Some(follower) = &mut self.follower else { return storage.append(record, guard).await };
        follower.append(record, guard).await;
        Ok(())
    }

    /// Whether the shared store has commits to a document, none of which can be read.
    pub(super) fn is_wholly_damaged(&self, doc: &DocId) -> bool {
        let Some(follower) = &self.follower else { return false };
        // Before it is loaded, a document without any rows has commits but no events.
        let lacks_rows =
            || follower.set().seq(doc) > 0 && self.node.kind(doc).is_some() && !self.node.is_in_use(doc);
        self.node.version(doc).is_none_or(VersionVector::is_empty)
            && (follower.is_damaged(doc) || lacks_rows())
    }

    /// The number of the last commit to a document that the node has applied.
    pub(super) fn last_commit(&self, doc: &DocId) -> u64 {
        self.follower.as_ref().map_or(0, |follower| follower.set().seq(doc))
    }

    /// Whether the node knows of commits to a document that it has not applied, or has applied out of order.
    pub(crate) fn lacks_commits(&self, doc: &DocId) -> bool {
        self.follower.as_ref().is_some_and(|follower| follower.set().has_gap(doc))
    }

    /// Handles what the store and the bus have reported, and the follower's timers.
    pub(super) fn handle_reports(&mut self, now: Millis) {
        let Some(follower) = &mut self.follower else { return };
        // In this order, no report is of a later generation than the lane.
        let reports = follower.mailbox().take();
        let is_new = follower.follow_generation(now, &|doc| self.node.is_in_use(doc));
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
        let Some(follower) = &mut self.follower else { return };
        let (waiters, waiting_for_load) = (&self.waiters, &self.waiting_for_load);
        let Unneeded { idle, unloaded } =
            follower.handle_timeout(now, &|doc| waiters.has_any(doc) || waiting_for_load.contains_key(doc));
        let (kept, mut idle): (Vec<_>, Vec<_>) = idle.into_iter().partition(|doc| self.awaits_read_back(doc));
        self.read_back(kept);
        self.read_back_suspects();
        for doc in unloaded {
            self.node.loaded(now, &doc, None);
            idle.push(doc);
        }
        let released = self.node.release_idle(idle);
        self.quotas.forget(&released);
        if let Some(follower) = &mut self.follower {
            follower.forget(released);
        }
    }

    /// Publishes this turn's presence and broadcasts, and starts the queries that have become necessary.
    pub(super) fn flush_follower(&mut self) {
        let now = self.now();
        let Some(follower) = &mut self.follower else { return };
        while let Some(presence) = self.node.poll_presence(now) {
            follower.signal(Signal::Presence(presence));
        }
        follower.flush(&|doc| self.node.is_in_use(doc));
    }

    /// Handles a report of a generation that has ended. Its numbers mean nothing now, and its commits may be lost.
    fn handle_earlier_report(&mut self, now: Millis, report: Report) {
        match report {
            // The comparison with the store has to wait until such a change is decided, and then stores it again.
            Report::Durable(doc, update) if self.has_guarded_write_ahead(&doc) => {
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
        let Some(follower) = &mut self.follower else { return };
        match report {
            Report::Heard(signal) => self.handle_signal(now, signal),
            Report::Durable(doc, update) => {
                let version = update.version.clone();
                follower.set_mut().mark_stored(&doc, &version);
                follower.set_mut().receive(&doc, update);
                self.finish_commit(now, &doc, version);
                self.apply_updates(now, &doc);
            }
            Report::Refused(doc, violation) => {
                follower.want(&doc);
                if self.write_ahead.carries_lost_commits(&doc) {
                    follower.doubt(now, &doc);
                }
                if violation.is_some() || self.has_unguarded_write_ahead(&doc) {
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
            Report::ReadBack(docs, damaged) => self.finish_read_back(&docs, damaged),
            Report::Unlisted(prefix, reason) => self.refuse_links_of_prefix(&prefix, &reason),
            Report::Heads(heads) => {
                heads.into_iter().for_each(|(doc, head)| self.receive_update(now, &doc, head))
            }
            Report::Listed(prefix, horizon) => {
                follower.finish_listing(prefix, horizon);
                self.resume_links(now);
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
        let hears = |doc: &DocId| self.follower.as_ref().is_some_and(|follower| follower.set().hears(doc));
        match signal {
            Signal::Committed(doc, update) if hears(&doc) => self.receive_update(now, &doc, update),
            Signal::Presence(presence) if hears(&presence.doc) => {
                self.node.apply_relayed_presence(now, presence)
            }
            Signal::Broadcast(broadcast) if hears(&broadcast.doc) => {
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
            if let Some(unreadable) = self.follower.as_mut().and_then(|it| it.fail_fetch(now, &doc, failure))
            {
                self.refuse_links_of(&doc, unreadable);
            }
        }
        let Some(follower) = &mut self.follower else { return };
        let commands = follower.finish_fetch(now, wants, found);
        for want in wants {
            self.apply_updates(now, &want.doc);
        }
        commands.into_iter().for_each(|command| self.handle_command(command));
        self.resume_links(now);
    }

    fn handle_loaded(&mut self, now: Millis, doc: DocId, Loaded { read, seq, damage }: Loaded) {
        let Some(follower) = &mut self.follower else { return };
        let nothing = VersionVector::new();
        let version = read.as_ref().map_or(&nothing, |(content, _)| content.version());
        let is_same_kind =
            read.as_ref().is_none_or(|(content, _)| self.node.kind(&doc) == Some(content.kind()));
        let has_lost = is_same_kind && self.node.version(&doc).is_some_and(|had| !version.covers(had));
        if has_lost && damage.is_none() {
            // The clients that have the lost events assume that they are here.
            follower.store().reconnect_clients();
        }
        follower.set_mut().mark_stored(&doc, version);
        if follower.finish_load(&doc, seq, damage) {
            self.renew_author();
        }
        if has_lost {
            self.restart_links_of(&doc);
        }
        if let Some((content, _)) = &read {
            // The document may have grown since the node asked for it.
            self.learn(now, &doc, content.kind(), content.version());
        }
        self.finish_load(now, doc, read);
    }

    fn receive_update(&mut self, now: Millis, doc: &DocId, update: Update) {
        if let Some(follower) = self.follower.as_mut().filter(|_| self.node.config().carries(doc)) {
            follower.set_mut().receive(doc, update);
            self.apply_updates(now, doc);
        }
    }

    /// Applies the updates of a document that are next in order. While it is lent or being loaded, they wait.
    pub(super) fn apply_updates(&mut self, now: Millis, doc: &DocId) {
        if !self.settle_doubt(now, doc) {
            return;
        }
        while let Some(follower) = &mut self.follower {
            let is_resident = self.node.doc(doc).is_some();
            if !is_resident && self.node.is_in_use(doc) {
                return;
            }
            let Some(Update { after, seq, kind, version, deltas }) = follower.next_update(now, doc) else {
                return;
            };
            let takes_deltas = is_resident && kind != Kind::DELETED && self.node.kind(doc) == Some(kind);
            let is_known = self.node.version(doc).is_some_and(|here| here.covers(&version));
            if takes_deltas && !is_known && deltas.is_none() {
                follower.want(doc);
                continue;
            }
            let is_news = after > 0 || follower.set().is_followed(doc);
            follower.set_mut().advance(doc, seq);
            self.quotas.record_existing(doc);
            if !takes_deltas && is_news {
                self.learn(now, doc, kind, &version);
            } else if !takes_deltas {
                self.node.learn_stored(now, doc, kind, &version);
            } else if let Some(deltas) = deltas.filter(|_| !is_known) {
                let is_long = deltas.iter().map(|delta| delta.body.len()).sum::<usize>() >= OFFLOAD_BYTES;
                self.work_in(now, doc, is_long, |lent| apply_deltas(lent, deltas), oneshot::channel().0);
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

fn apply_deltas(lent: &mut Lent<AnyDoc>, deltas: Vec<Delta>) {
    if let Err(error) = apply_all(deltas, &mut |delta| lent.apply_stored(delta)) {
        tracing::error!(doc = %lent.id(), %error, "cannot apply a stored delta; peers that have its edits send them again");
    }
}
