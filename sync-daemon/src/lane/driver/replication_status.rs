//! Queries about replication: which peers have a version, which daemons carry a document, and a lane's
//! progress.

use std::collections::BTreeSet;

use crdt::sync::{DocId, Interest, Kind, LinkId, Role};
use crdt::{Hlc, ReplicaId, VersionVector};

use super::Driver;
use crate::error::PeerError;
use crate::peer::write_concern::Durability;
use crate::platform;
use crate::status::{self, LaneProgress, Status};

impl Driver {
    /// Whether other daemons may send missing documents: this peer is linked to one, or configured to be.
    pub(crate) fn has_daemons(&self) -> bool {
        self.configured_peers > 0 || self.node.links().any(|(_, peer, _)| peer.role == Role::Daemon)
    }

    /// The version of a document, with its heads if it is in memory.
    pub(crate) fn version_with_heads(&self, doc: &DocId) -> Option<VersionVector> {
        let version = self.node.version(doc)?;
        Some(self.node.doc(doc).map_or_else(|| version.clone(), |doc| doc.version_with_heads(version)))
    }

    /// Which disks have the `wanted` version of a document, and how many disks there are. `asked` is the id
    /// of the acknowledgement query that was sent for it, if any.
    pub(crate) fn durability(&self, doc: &DocId, wanted: &VersionVector, asked: Option<u64>) -> Durability {
        let covers = |version: Option<&VersionVector>| version.is_some_and(|version| version.covers(wanted));
        let daemons: Vec<(LinkId, ReplicaId)> = self
            .node
            .links()
            .filter(|(_, peer, _)| peer.role == Role::Daemon)
            .map(|(link, peer, _)| (link, peer.id))
            .collect();
        let own = self.has_store();
        // A peer that this one is configured to stay connected to also counts while it is away.
        let dialed = |link: &LinkId| self.connections.get(link).is_some_and(|connection| connection.dialed);
        let stores = |dialed_here| {
            let these = daemons.iter().filter(move |(link, _)| dialed(link) == dialed_here);
            these.map(|(_, id)| platform::store_of(*id)).collect::<BTreeSet<_>>()
        };
        // Both sides may have dialed.
        let came = stores(false).difference(&stores(true)).count();
        // Several configured peers may be members of one fleet.
        let reached = BTreeSet::from_iter(daemons.iter().filter(|(link, _)| dialed(link)).map(|(_, id)| id));
        let configured = self.configured_peers.saturating_sub(reached.len() - stores(true).len());
        let carries = |link| self.node.peer_interest(link).is_none_or(|interest| interest.includes(doc));
        let strangers =
            daemons.iter().filter(|(link, _)| !carries(*link)).map(|(_, id)| platform::store_of(*id));
        let strangers = strangers.collect::<BTreeSet<_>>().len();
        let own_safe = (own && covers(self.node.durable(doc))).then_some(self.node.config().id);
        let own = own.then_some(own_safe.is_some());
        let theirs = daemons.iter().filter(|(link, _)| covers(self.node.peer_durable(*link, doc)));
        // Two links may lead to the same daemon, and a daemon that restarted may have answered twice.
        let mut counted = BTreeSet::new();
        let mut is_new = |id: &ReplicaId| counted.insert(platform::store_of(*id));
        let by = own_safe.into_iter().chain(theirs.map(|(_, id)| *id)).filter(&mut is_new).collect();
        let here = covers(self.node.version(doc));
        let answers = asked.into_iter().flat_map(|question| self.node.answers(question));
        let beyond = answers.filter(is_new).collect();
        let disks = (usize::from(own.is_some()) + configured + came).saturating_sub(strangers);
        Durability { here, own, by, disks, beyond }
    }

    /// Whether these events of a document are on this peer's disk. Without a disk there is nothing to wait for. For a deleted document
    /// only the deletion counts, as edits made at the same time are lost.
    pub(crate) fn is_saved(&self, doc: &DocId, version: &VersionVector) -> bool {
        let deleted = self.node.kind(doc) == Some(Kind::DELETED);
        let version = if deleted { self.node.version(doc).unwrap_or(version) } else { version };
        let saved = self.node.durable(doc).map_or(version.is_empty(), |durable| durable.covers(version));
        !self.has_store() || saved
    }

    /// For a client: whether these events are on the disk of a daemon. One that has confirmed its own edits may be gone since.
    pub(crate) fn is_confirmed(&self, doc: &DocId, version: &VersionVector) -> bool {
        let own = self.node.config().id;
        let confirmed = self.outbox.remote_version(doc).map_or(0, |version| version.get(own));
        let mut left = version.clone();
        if version.get(own) <= confirmed {
            left.lower(own, 0);
        }
        let covers = |safe: &VersionVector| safe.covers(&left);
        left.is_empty()
            || self.node.links().any(|(link, ..)| self.node.peer_durable(link, doc).is_some_and(covers))
    }

    /// Whether these events are on the disk or never will be, as the store has failed.
    pub(crate) fn is_decided(&self, doc: &DocId, version: &VersionVector) -> bool {
        self.is_saved(doc, version)
            || self.storage.as_ref().is_some_and(|storage| storage.failure().is_some())
    }

    /// What each linked daemon carries or, for documents `written` here, accepts edits to.
    fn carried(&self, written: bool) -> Vec<&Interest> {
        let daemons =
            self.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon).map(|(link, _, _)| link);
        let carries = |link| if written { self.node.peer_takes(link) } else { self.node.peer_interest(link) };
        daemons.filter_map(carries).collect()
    }

    /// Whether no daemon carries a document of an app with the same type or, if it is `written` here, accepts edits to it. Only known once all
    /// configured daemons are linked.
    pub(crate) fn is_stranded(&self, doc: &DocId, written: bool) -> bool {
        let carried = self.carried(written);
        let all = self.node.config().role == Role::Client && carried.len() >= self.configured_peers.max(1);
        all && (!carried.iter().any(|interest| interest.includes(doc)) || self.is_incompatible(doc))
    }

    /// Whether there are linked daemons that carry a document, and all of them have it with another type.
    fn is_incompatible(&self, doc: &DocId) -> bool {
        let carries = |link| self.node.peer_interest(link).is_some_and(|interest| interest.includes(doc));
        let mut links = self.node.links().map(|(link, ..)| link).filter(|link| carries(*link)).peekable();
        links.peek().is_some() && links.all(|link| self.node.is_incompatible(link, doc))
    }

    /// The error for a stranded document, which says what the daemons carry instead.
    pub(crate) fn stranded(&self, doc: &DocId, written: bool) -> Option<PeerError> {
        let words =
            |written| self.carried(written).into_iter().map(status::describe).collect::<Vec<_>>().join(", ");
        if self.is_stranded(doc, false) {
            if self.is_incompatible(doc) {
                return Some(PeerError::Incompatible);
            }
            return Some(PeerError::NotCarried { carried: words(false) });
        }
        if written && self.is_stranded(doc, true) {
            return Some(PeerError::ReadOnly { writable: words(true) });
        }
        written.then(|| self.refusal(doc)).flatten().map(|reason| PeerError::Refused { reason })
    }

    /// Why an app's edits to a document are not accepted, if all linked daemons that could take them have said so.
    fn refusal(&self, doc: &DocId) -> Option<String> {
        let takes = |link: &LinkId| self.node.peer_takes(*link).is_some_and(|taken| taken.includes(doc));
        let daemons = self.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon);
        let said = daemons.map(|(link, ..)| link).filter(takes).map(|link| self.node.withholding(link, doc));
        let said = (self.node.config().role == Role::Client).then(|| said.collect::<Option<Vec<_>>>())??;
        said.first().map(|why| why.reason.clone())
    }

    pub(crate) fn progress(&mut self) -> LaneProgress {
        self.handle_outputs(); // edits are counted from these, and their authors have an answer before the burst ends
        let links: Vec<LinkId> = self.node.links().map(|(link, _, _)| link).collect();
        // Before the first comparison, missing documents are not known.
        let wanted = &self.node.config().interest;
        let wants = !wanted.prefixes.is_empty() || !wanted.names.is_empty();
        let wants = wants && self.node.config().role == Role::Client;
        let mut all = !wants || links.iter().any(|link| self.node.is_in_step(*link));
        all &= !links.iter().any(|link| self.node.lacks(*link));
        let (mut unsynced, mut stranded, mut undurable) = (0, 0, 0);
        for (name, _, version) in self.node.versions() {
            let lacking = |have: &VersionVector| self.outbox.edits(name, version, have);
            let known = links.iter().filter_map(|link| self.node.peer_version(*link, name));
            let theirs = links.iter().filter_map(|link| self.node.peer_durable(*link, name));
            let theirs = joined(theirs.chain(self.outbox.remote_version(name)));
            let waits = lacking(&joined(known.chain([&theirs])));
            unsynced += waits;
            stranded += if waits > 0 && self.is_stranded(name, true) { waits } else { 0 };
            let own = self.node.durable(name).filter(|_| self.has_store());
            undurable += lacking(&joined(own.into_iter().chain([&theirs])));
            all &= links.iter().any(|link| self.node.is_synced(*link, name));
        }
        let (connected, linked) = (!self.connections.is_empty(), !links.is_empty());
        LaneProgress { connected, linked, synced: all, unsynced, stranded, undurable }
    }

    /// The edits that are held back because their timestamps are ahead of the clock.
    fn early(&self) -> Vec<String> {
        let wall = platform::wall_clock_ms();
        let said = |(doc, author, stamp): (&DocId, ReplicaId, Hlc)| {
            let ahead = stamp.millis().saturating_sub(wall).div_ceil(1_000);
            format!("{doc}: edits by {}, {ahead} s ahead", author.short())
        };
        self.node.early().take(status::DEFAULT_LISTED).map(said).collect()
    }

    /// The status of the lane, and of its documents whose names start with `prefix`. Lists its share of `list` documents.
    pub(crate) fn status(&mut self, prefix: &str, list: usize) -> Status {
        Status { undurable: status::undurable(&self.node), ..self.brief_status(prefix, list) }
    }

    /// The status without [`Status::undurable`], whose cost grows with the number of documents in memory.
    pub(crate) fn brief_status(&mut self, prefix: &str, list: usize) -> Status {
        self.handle_outputs(); // edits are counted from these
        let mut status =
            Status { uptime_ms: self.now(), early: self.early(), ..status::of(&self.node, prefix, list) };
        self.report_lag(&mut status);
        status
    }
}

fn joined<'a>(versions: impl Iterator<Item = &'a VersionVector>) -> VersionVector {
    versions.fold(VersionVector::new(), |joined, version| joined.merged(version))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crdt::ReplicaId;
    use crdt::doc::AnyDoc;
    use crdt::sync::{DocId, Interest, Kind};

    use super::Driver;
    use crate::{Peer, PeerConfig};

    /// An app that asked right after an edit, before the lane had ended its turn, was told one edit too few.
    #[tokio::test]
    async fn edits_count_at_once() {
        let note: DocId = "notes/a".parse().unwrap();
        let config = PeerConfig::app("ada", "ws://127.0.0.1:1", Interest::one(note.clone()));
        let (app, id) = (Peer::start(config).await.unwrap(), note.clone());
        let edit_and_ask = move |driver: &mut Driver, now| {
            for n in 0..3 {
                let put = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", n));
                driver.node.edit(now, &id, Kind::DOC, put).unwrap();
            }
            driver.progress().unsynced
        };
        assert_eq!(app.with_doc(&note, edit_and_ask).await.unwrap(), 3);
    }

    /// An edit made while the deletion arrived is lost, and its author waited for it forever.
    #[tokio::test]
    async fn nobody_waits_for_what_was_written_in_a_deleted_document() {
        let dir = tempfile::tempdir().unwrap();
        let config = PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") };
        let daemon = Peer::start(config).await.unwrap();
        let note: DocId = "notes/a".parse().unwrap();
        let write = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", 1));
        let mut version = daemon.edit(&note, write).await.unwrap().version;
        daemon.delete(&note).await.unwrap();
        version.advance(ReplicaId::from_u128(7), 1);
        let durable = tokio::time::timeout(Duration::from_secs(60), daemon.wait_durable(&note, &version));
        durable.await.unwrap().unwrap();
    }
}
