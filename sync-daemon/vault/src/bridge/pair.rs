//! [`Pair`]: carries out the steps that bring one document and its carrier up to date with each other.

use std::time::Duration;

use crdt::sync::{DocId, Kind};
use crdt::{ApplyError, Delta, Doc, Replicated, VersionVector};
use crdt_vault::bridge::{self, Carrier, Document, Facts, Rest, Step};
use crdt_vault::{BATCH_MS, CarrierId, Fault, Keyring};
use sync_daemon_client::{Documents, PeerError};
use tokio::time::Instant;

use crate::carriers::{Carriers, Entries, random};
use crate::error::Error;
use crate::event::Cause;
use crate::files;
use crate::membership::Membership;

/// After this many steps, other documents get their turn. An app that keeps editing always has more to seal.
const MAX_STEPS: usize = 16;

/// The two stores, and the keys for translating between them.
pub(super) struct Sides<'a> {
    pub(super) documents: &'a Documents,
    pub(super) carriers: &'a Carriers,
    pub(super) membership: &'a mut Membership,
}

/// What the bridge knows about a document.
pub(super) struct Known {
    /// The name of the local document, if there is one.
    pub(super) doc: Option<DocId>,
    /// How many events of this device a daemon has.
    pub(super) delivered: u64,
    pub(super) is_refused: bool,
    pub(super) is_urgent: bool,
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
    carrier: DocId,
    doc: Option<DocId>,
    machine: bridge::Pair,
    /// The document behind the name of the carrier that was last given the files of this device.
    with_files: DocId,
    /// The start of the machine's clock.
    started: Instant,
}

impl Pair {
    pub(super) fn new(id: CarrierId, carrier: DocId) -> Self {
        Pair {
            with_files: carrier.clone(),
            carrier,
            doc: None,
            machine: bridge::Pair::new(id),
            started: Instant::now(),
        }
    }

    pub(super) fn doc(&self) -> Option<&DocId> {
        self.doc.as_ref()
    }

    pub(super) fn next_seal(&self) -> Instant {
        self.started + Duration::from_millis(self.machine.batch_end_ms())
    }

    pub(super) fn scrub(&mut self) {
        self.machine.scrub();
    }

    pub(super) async fn update(&mut self, sides: &mut Sides<'_>, mut known: Known) -> Result<Outcome, Error> {
        let client = sides.carriers.client();
        sides.carriers.yield_to_tombstone(&self.carrier).await?;
        let carrier_version = client.version(&self.carrier).await?;
        let entries = sides.carriers.read(&self.carrier).await?;
        let log = self.machine.log_mut();
        log.replace(entries.iter().map(|(key, bytes)| (key.as_str(), &bytes[..])));
        log.read(&sides.membership.keyring());
        self.doc = known.doc.take().or_else(|| log.name()?.parse().ok());

        for _ in 0..MAX_STEPS {
            let keyring = sides.membership.keyring();
            let facts = self.facts(sides, &known).await?;
            match self.machine.step(&keyring, &facts, &mut random) {
                Step::Rest(rest) => {
                    self.return_files(sides, &facts).await?;
                    return Ok(self.outcome(rest, &keyring, &facts, &carrier_version, known.delivered));
                }
                // This store cannot delete a document that it does not have.
                Step::DeleteDocument if facts.version.is_empty() => return Ok(Outcome::default()),
                // This store has no way to keep the edits of a deleted document over a restart.
                Step::DeleteDocument if facts.has_unsent => {
                    let sealed = Some(known.delivered);
                    return Ok(Outcome { causes: vec![Cause::Deleted], sealed, ..Outcome::default() });
                }
                step => self.perform(sides, step).await?,
            }
        }
        Ok(Outcome { again: Some(Instant::now() + Duration::from_millis(BATCH_MS)), ..Outcome::default() })
    }

    /// Removes the entries with certain faults. Their authors write them again if they are genuine.
    pub(super) async fn clean(&self, sides: &Sides<'_>, is_removed: fn(Fault) -> bool) -> Result<(), Error> {
        let version = match &self.doc {
            Some(doc) => sides.documents.version(doc).await?,
            None => VersionVector::new(),
        };
        let problems = self.machine.log().problems(&version).into_iter();
        let keys =
            Vec::from_iter(problems.filter(|problem| is_removed(problem.fault)).map(|problem| problem.key));
        if !keys.is_empty() {
            sides.carriers.write(&self.carrier, Entries::new(), keys).await?;
        }
        Ok(())
    }

    /// A restored carrier starts without files, and the device that has restored it may not have all of them.
    async fn return_files(&mut self, sides: &Sides<'_>, facts: &Facts) -> Result<(), Error> {
        let client = sides.carriers.client();
        let current = client.resolve(&self.carrier).await?;
        let is_restored = current != self.with_files && facts.carrier != Carrier::Deleted;
        let may_upload =
            facts.document == Document::Present && sides.membership.keyring().check_writer().is_ok();
        if let Some(doc) = self.doc.as_ref().filter(|_| is_restored && may_upload) {
            files::copy_all(&sides.documents.attachments(doc), &client.attachments(&self.carrier)).await?;
            self.with_files = current;
        }
        Ok(())
    }

    async fn facts(&self, sides: &Sides<'_>, known: &Known) -> Result<Facts, Error> {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let mut facts = Facts { now_ms, is_urgent: known.is_urgent, ..Facts::default() };
        if sides.carriers.is_deleted(&self.carrier).await? {
            facts.carrier = Carrier::Deleted;
            facts.is_keyring_behind = !sides.carriers.has_caught_up().await;
        } else if known.is_refused {
            facts.carrier = Carrier::Refused;
        }

        let Some(doc) = &self.doc else { return Ok(Facts { document: Document::Unnamed, ..facts }) };
        facts.version = sides.documents.version(doc).await?;
        if sides.documents.is_deleted(&sides.documents.resolve(doc).await?).await {
            facts.document = Document::Deleted;
        } else {
            facts.has_unsent = own_events(&sides.membership.keyring(), &facts.version) > known.delivered;
        }
        Ok(facts)
    }

    fn outcome(
        &self,
        rest: Rest,
        keyring: &Keyring,
        facts: &Facts,
        carrier_version: &VersionVector,
        delivered: u64,
    ) -> Outcome {
        // After a write, the carrier's event leads here again.
        let agree = rest.findings.is_empty() && rest.wake_ms.is_none();
        let covered = self.machine.log().covered(&facts.version);
        Outcome {
            causes: rest.findings.into_iter().map(Cause::of_finding).collect(),
            again: rest.wake_ms.map(|ms| self.started + Duration::from_millis(ms)),
            mark: agree.then(|| (carrier_version.fingerprint(), facts.version.fingerprint())),
            sealed: Some(if facts.carrier == Carrier::Deleted {
                delivered
            } else {
                own_events(keyring, &covered)
            }),
        }
    }

    async fn perform(&mut self, sides: &mut Sides<'_>, step: Step) -> Result<(), Error> {
        let client = sides.carriers.client();
        // A pair without a name only rests.
        let Some(doc) = &self.doc.clone() else { return Ok(()) };
        match step {
            Step::Apply(deltas) => self.apply(sides.documents, doc, deltas).await?,
            Step::SealEdits(since) => self.seal(sides, doc, since).await?,
            Step::RemoveDeadMarks => {
                sides.documents.edit(doc, |doc, _| doc.remove_dead_marks()).await?.into_value();
            }
            Step::SealSnapshot => self.seal(sides, doc, VersionVector::new()).await?,
            Step::PublishDeletion(key, bytes) => sides.membership.publish_deletion(key, bytes).await?,
            Step::DeleteDocument => {
                sides.documents.delete(doc).await?;
            }
            Step::DeleteCarrier => {
                client.delete(&self.carrier).await?;
            }
            Step::RestoreDocument => {
                sides.documents.reuse_name(doc).await?;
            }
            Step::RestoreCarrier => {
                client.reuse_name(&self.carrier).await?;
                self.machine.log_mut().replace([]);
            }
            Step::Rest(_) => {}
        }
        Ok(())
    }

    async fn apply(
        &mut self,
        documents: &Documents,
        doc: &DocId,
        deltas: Vec<(String, Delta)>,
    ) -> Result<(), Error> {
        for (key, delta) in deltas {
            match documents.apply(doc, Kind::DOC, delta).await {
                Ok(_) | Err(PeerError::Apply(ApplyError::Missing)) => {}
                Err(PeerError::Apply(_)) => self.machine.log_mut().reject(&key),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn seal(&mut self, sides: &Sides<'_>, doc: &DocId, since: VersionVector) -> Result<(), Error> {
        let from = since.clone();
        let read = sides.documents.read(doc, move |doc| (doc.version().clone(), delta_of(doc, &from)));
        let Some((version, delta)) = read.await? else { return Ok(()) };
        let keyring = sides.membership.keyring();
        if let Some(write) =
            self.machine.seal(&keyring, doc.as_str(), (&since, &version), delta, &mut random)?
        {
            sides.carriers.write(&self.carrier, [(write.key, write.bytes)].into(), write.removed).await?;
        }
        Ok(())
    }
}

/// The edits since a version, or for the empty version a snapshot without the deleted text.
fn delta_of(doc: &Doc, since: &VersionVector) -> Delta {
    if !since.is_empty() {
        return doc.delta_since(since);
    }
    // The document itself keeps the text, for its history.
    let mut copy = doc.clone();
    copy.erase_deleted(doc.version());
    copy.delta_since(since)
}

/// How many events of a version this device has written.
fn own_events(keyring: &Keyring, version: &VersionVector) -> u64 {
    version
        .iter()
        .filter(|(replica, _)| replica.at_site(keyring.site()) == *replica)
        .map(|(_, events)| events)
        .sum()
}
