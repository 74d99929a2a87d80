//! [`Pair`]: brings one document and its carrier up to date with each other.

use std::time::Duration;

use crdt::sync::{DocId, Kind};
use crdt::{ApplyError, Replicated, VersionVector};
use crdt_vault::{BATCH_MS, CarrierId, Keyring, Log, PATIENCE_MS, QUIET_MS};
use sync_daemon_client::{Documents, PeerError};
use tokio::time::Instant;

use crate::carriers::{Carriers, Entries, random};
use crate::error::Error;
use crate::event::Cause;

/// The two stores, and the keys for translating between them.
pub(super) struct Sides<'a> {
    pub(super) documents: &'a Documents,
    pub(super) carriers: &'a Carriers,
    pub(super) keyring: &'a Keyring,
}

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) causes: Vec<Cause>,
    /// When to look again, because something has been put off.
    pub(super) again: Option<Instant>,
    /// The fingerprints of the two versions, if they agree.
    pub(super) mark: Option<(u128, u128)>,
    /// How many events of this device the carrier has, if that is known.
    pub(super) sealed: Option<u64>,
}

pub(super) struct Pair {
    id: CarrierId,
    carrier: DocId,
    doc: Option<DocId>,
    log: Log,
    /// Edits are collected until then.
    next_seal: Instant,
    /// Since when entries have waited for their keys.
    incomplete_since: Option<Instant>,
    /// Whether this device has sealed an edit or met a refusal since it last looked at the size of a snapshot.
    may_shrink: bool,
    is_refused: bool,
}

impl Pair {
    pub(super) fn new(id: CarrierId, carrier: DocId) -> Self {
        Pair {
            id,
            carrier,
            doc: None,
            log: Log::new(id),
            next_seal: Instant::now(),
            incomplete_since: None,
            may_shrink: false,
            is_refused: false,
        }
    }

    pub(super) fn doc(&self) -> Option<&DocId> {
        self.doc.as_ref()
    }

    pub(super) fn next_seal(&self) -> Instant {
        self.next_seal
    }

    /// Says whether a daemon refuses the carrier.
    pub(super) fn set_refused(&mut self, is_refused: bool) {
        self.may_shrink |= is_refused && !self.is_refused;
        self.is_refused = is_refused;
    }

    /// `doc` is the name of the local document, if there is one, and a daemon has `delivered` events of this device.
    /// With `is_urgent`, edits are sealed at once.
    pub(super) async fn update(
        &mut self,
        sides: &Sides<'_>,
        doc: Option<DocId>,
        delivered: u64,
        is_urgent: bool,
    ) -> Result<Outcome, Error> {
        let (carrier_version, entries) = sides.carriers.read(&self.carrier).await?;
        self.log.replace(entries.iter().map(|(key, bytes)| (key.as_str(), &bytes[..])));
        self.log.read(sides.keyring);
        self.doc = doc.or_else(|| self.log.name()?.parse().ok());

        let mut outcome = Outcome::default();
        let mut version = VersionVector::new();
        if let Some(doc) = self.doc.clone() {
            if let Some(causes) = self.follow_deletion(sides, &doc, delivered).await? {
                let there = sides.carriers.client().version(&self.carrier).await?.fingerprint();
                let here = sides.documents.version(&doc).await?.fingerprint();
                let mark = causes.is_empty().then_some((there, here));
                return Ok(Outcome { mark, causes, again: None, sealed: Some(delivered) });
            }
            version = self.import(sides, &doc, &mut outcome).await?;
            outcome.sealed = Some(own_events(sides.keyring, &self.log.covered(&version)));
            self.export(sides, &doc, &version, is_urgent, &mut outcome).await?;
            if outcome.again.is_none() && sides.keyring.check_writer().is_ok() {
                outcome.again = self.shrink(sides, &doc, &version, is_urgent).await?;
            }
        }
        outcome
            .causes
            .extend(self.log.problems(&version).into_iter().map(|problem| Cause::of(problem.fault)));
        // After a write, the carrier's event leads here again.
        let agree = outcome.causes.is_empty() && outcome.again.is_none();
        outcome.mark = agree.then(|| (carrier_version.fingerprint(), version.fingerprint()));
        Ok(outcome)
    }

    /// Removes the entries that cannot be read. Their authors write them again if they are genuine.
    pub(super) async fn clean(&self, sides: &Sides<'_>) -> Result<(), Error> {
        let version = match &self.doc {
            Some(doc) => sides.documents.version(doc).await?,
            None => VersionVector::new(),
        };
        let keys = Vec::from_iter(self.log.problems(&version).into_iter().map(|problem| problem.key));
        if !keys.is_empty() {
            sides.carriers.write(&self.carrier, Entries::new(), keys).await?;
        }
        Ok(())
    }

    /// If either side is deleted, passes that on, and returns what is wrong.
    async fn follow_deletion(
        &self,
        sides: &Sides<'_>,
        doc: &DocId,
        delivered: u64,
    ) -> Result<Option<Vec<Cause>>, Error> {
        let Sides { documents, carriers, keyring } = sides;
        let is_deleted_here = documents.is_deleted(doc).await;
        let client = carriers.client();
        let is_deleted_there =
            client.is_deleted(&self.carrier).await || client.has_deletion_conflict(&self.carrier).await;
        if !is_deleted_here && !is_deleted_there {
            return Ok(None);
        }
        let key = self.id.to_string();
        let proof = carriers.read_one(carriers.deletions(), &key).await?;
        let is_proven = proof.is_some_and(|proof| keyring.proves_deletion(self.id, &proof));
        if !is_deleted_here {
            if !is_proven {
                return Ok(Some(vec![Cause::Erased]));
            }
            if own_events(keyring, &documents.version(doc).await?) > delivered {
                return Ok(Some(vec![Cause::Deleted]));
            }
            documents.delete(doc).await?;
        } else if !is_proven {
            match keyring.seal_deletion(self.id, &mut random) {
                Ok(proof) => carriers.write(carriers.deletions(), [(key, proof)].into(), Vec::new()).await?,
                Err(_) if is_deleted_there => {}
                Err(error) => return Ok(Some(vec![Cause::Unsent(error)])),
            }
        }
        client.delete(&self.carrier).await?;
        Ok(Some(Vec::new()))
    }

    /// Applies the new entries, and returns the version of the document.
    async fn import(
        &mut self,
        sides: &Sides<'_>,
        doc: &DocId,
        outcome: &mut Outcome,
    ) -> Result<VersionVector, Error> {
        let before = sides.documents.version(doc).await?;
        let mut version = before.clone();
        loop {
            let mut has_gap = false;
            for (key, signer, delta) in self.log.pending(&version) {
                match sides.documents.apply(doc, Kind::DOC, delta).await {
                    // A device that downloads a document cannot tell when its edits were made.
                    Ok(_) if !before.is_empty() && !sides.keyring.is_present(signer) => {
                        outcome.causes.push(Cause::RemovedAuthor(signer));
                    }
                    Ok(_) => {}
                    Err(PeerError::Apply(ApplyError::Missing)) => has_gap = true,
                    Err(PeerError::Apply(_)) => self.log.reject(&key),
                    Err(error) => return Err(error.into()),
                }
            }
            let reached = sides.documents.read(doc, |doc| doc.version().clone()).await?.unwrap_or_default();
            if !has_gap || reached == version {
                return Ok(reached);
            }
            version = reached;
        }
    }

    /// Seals what the carrier lacks.
    async fn export(
        &mut self,
        sides: &Sides<'_>,
        doc: &DocId,
        version: &VersionVector,
        is_urgent: bool,
        outcome: &mut Outcome,
    ) -> Result<(), Error> {
        let now = Instant::now();
        let is_incomplete = self.log.problems(version).iter().any(|problem| !problem.fault.is_final());
        self.incomplete_since = is_incomplete.then(|| self.incomplete_since.unwrap_or(now));
        let Some(since) = self.log.due(sides.keyring, version) else { return Ok(()) };
        let is_edited = self.log.lacks_own(sides.keyring, version);
        if let Err(error) = sides.keyring.check_writer() {
            outcome.causes.extend(is_edited.then_some(Cause::Unsent(error)));
            return Ok(());
        }
        // What seems to be missing may be in a snapshot whose key is about to arrive.
        let patience =
            self.incomplete_since.filter(|_| !is_edited).map(|at| at + Duration::from_millis(PATIENCE_MS));
        let start = patience.unwrap_or(self.next_seal);
        if now < start && !is_urgent {
            outcome.again = Some(start);
            return Ok(());
        }

        self.may_shrink = !since.is_empty();
        self.next_seal = now + Duration::from_millis(BATCH_MS);
        self.seal(sides, doc, since, usize::MAX).await
    }

    /// After a pause in this device's edits, seals a snapshot if that frees enough room.
    async fn shrink(
        &mut self,
        sides: &Sides<'_>,
        doc: &DocId,
        version: &VersionVector,
        is_urgent: bool,
    ) -> Result<Option<Instant>, Error> {
        let limit = self.log.shrink_limit(version, self.is_refused).filter(|_| self.may_shrink);
        let Some(limit) = limit else { return Ok(None) };
        let start = self.next_seal + Duration::from_millis(QUIET_MS);
        if Instant::now() < start && !is_urgent {
            return Ok(Some(start));
        }
        self.may_shrink = false;
        self.seal(sides, doc, VersionVector::new(), limit).await.map(|()| None)
    }

    /// Writes the delta since a version to the carrier, unless it has `limit` bytes.
    async fn seal(
        &mut self,
        sides: &Sides<'_>,
        doc: &DocId,
        since: VersionVector,
        limit: usize,
    ) -> Result<(), Error> {
        let from = since.clone();
        let read = sides.documents.read(doc, move |doc| (doc.version().clone(), doc.delta_since(&from)));
        let Some((version, delta)) = read.await?.filter(|(_, delta)| delta.body.len() < limit) else {
            return Ok(());
        };
        let write = self.log.seal(sides.keyring, doc.as_str(), (&since, &version), delta, &mut random)?;
        Ok(sides.carriers.write(&self.carrier, [(write.key, write.bytes)].into(), write.removed).await?)
    }
}

/// How many events of a version this device has written.
fn own_events(keyring: &Keyring, version: &VersionVector) -> u64 {
    version
        .iter()
        .filter(|(replica, _)| replica.at_site(keyring.site()) == *replica)
        .map(|(_, events)| events)
        .sum()
}
