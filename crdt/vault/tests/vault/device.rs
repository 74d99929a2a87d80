//! A device with one document, whose shell around the bridge keeps everything in memory.

use std::collections::BTreeMap;

use crdt::doc::Value;
use crdt::{ApplyError, Doc, ReplicaId, Replicated, VersionVector};
use crdt_vault::bridge::{Carrier, Document, Facts, Pair, Step};
use crdt_vault::{ENTRIES, Invitation, Keyring, Phrase, Role};

pub(crate) const NAME: &str = "diary/secret-name";

pub(crate) fn random(bytes: &mut [u8]) {
    fastrand::fill(bytes);
}

pub(crate) fn any_id() -> ReplicaId {
    ReplicaId::from_u128(fastrand::u128(..))
}

pub(crate) fn entries(carrier: &Doc) -> BTreeMap<String, Vec<u8>> {
    let Some(Value::Map(values)) = carrier.get("/log") else { return BTreeMap::new() };
    values.into_iter().map(|(key, value)| (key, value.as_bytes().unwrap().to_vec())).collect()
}

pub(crate) fn learn(keyring: &mut Keyring, from: &Keyring) {
    keyring.add_records(from.records().map(|(_, bytes)| bytes));
}

pub(crate) struct Device {
    pub(crate) keyring: Keyring,
    pub(crate) doc: Doc,
    pub(crate) carrier: Doc,
    pub(crate) is_deleted: bool,
    pub(crate) deletions: BTreeMap<String, Vec<u8>>,
    /// How often the carrier's name was reused, and whether the latest carrier is deleted. The greater one wins.
    carrier_life: (u32, bool),
    now_ms: u64,
    pair: Option<Pair>,
}

/// A clone is the same device after a restart.
impl Clone for Device {
    fn clone(&self) -> Self {
        Device {
            keyring: self.keyring.clone(),
            doc: self.doc.clone(),
            carrier: self.carrier.clone(),
            deletions: self.deletions.clone(),
            pair: None,
            ..*self
        }
    }
}

impl Device {
    pub(crate) fn new(keyring: Keyring) -> Self {
        Device {
            doc: Doc::new(any_id().at_site(keyring.site())),
            carrier: Doc::new(any_id()),
            is_deleted: false,
            deletions: BTreeMap::new(),
            carrier_life: (0, false),
            now_ms: 0,
            pair: None,
            keyring,
        }
    }

    pub(crate) fn owner() -> (Self, Phrase) {
        let (keyring, phrase) = Keyring::create("Ada", &mut random).unwrap();
        (Device::new(keyring), phrase)
    }

    pub(crate) fn invite(&mut self, role: Role, name: &str) -> Device {
        let invitation = self.keyring.invite(role, name, u64::MAX, &mut random).unwrap();
        self.admit(&invitation)
    }

    pub(crate) fn link(&mut self, name: &str) -> Device {
        let invitation = self.keyring.invite_device(name, u64::MAX, &mut random).unwrap();
        self.admit(&invitation)
    }

    pub(crate) fn admit(&mut self, invitation: &Invitation) -> Device {
        let mut new = Device::new(Keyring::join(invitation, &mut random));
        self.pull(&new);
        new.pull(self);
        new
    }

    pub(crate) fn text(&self) -> String {
        let body = self.doc.get("/body").filter(|_| !self.is_deleted);
        body.and_then(|body| body.as_str().map(str::to_owned)).unwrap_or_default()
    }

    pub(crate) fn write(&mut self, text: &str) {
        let end = self.text().chars().count();
        self.doc.transact(1, |tx| tx.text("body").insert(end, text));
        self.bridge();
    }

    pub(crate) fn pull(&mut self, other: &Device) {
        learn(&mut self.keyring, &other.keyring);
        let owed = other.keyring.owed_deletions().map(|(key, bytes)| (key, bytes.to_vec()));
        for (key, bytes) in owed.chain(other.deletions.clone()) {
            self.add_deletion(key, bytes);
        }
        self.keyring.settle(0, &mut random);
        self.pull_carrier(other);
    }

    /// The carrier of a document can arrive before that of the members.
    pub(crate) fn pull_carrier(&mut self, other: &Device) {
        self.advance_carrier(other.carrier_life);
        if self.carrier_life == other.carrier_life {
            self.carrier.merge(&other.carrier).unwrap();
        }
        self.bridge();
    }

    pub(crate) fn delete(&mut self) {
        self.is_deleted = true;
        self.bridge();
    }

    /// Anyone with a token can do this.
    pub(crate) fn delete_carrier(&mut self) {
        self.advance_carrier((self.carrier_life.0, true));
    }

    pub(crate) fn scrub(&mut self) {
        self.pair.as_mut().unwrap().scrub();
        self.bridge();
    }

    pub(crate) fn faults(&self) -> Vec<crdt_vault::Fault> {
        let problems = self.pair.iter().flat_map(|pair| pair.log().problems(self.doc.version()));
        problems.map(|problem| problem.fault).collect()
    }

    /// Runs the bridge until nothing is left that a sync would wait for.
    pub(crate) fn bridge(&mut self) {
        self.run(false);
    }

    /// Also lets the bridge do what only frees room.
    pub(crate) fn idle(&mut self) {
        self.run(true);
    }

    fn run(&mut self, is_idle: bool) {
        let Some(carrier) = self.keyring.carrier(NAME) else { return };
        let mut pair = self.pair.take().unwrap_or_else(|| Pair::new(carrier));
        for _ in 0..32 {
            let entries = entries(&self.carrier);
            pair.log_mut().replace(entries.iter().map(|(key, bytes)| (key.as_str(), &bytes[..])));
            pair.log_mut().read(&self.keyring);
            match pair.step(&self.keyring, &self.facts(), &mut random) {
                Step::Apply(deltas) => {
                    for (key, delta) in deltas {
                        if !matches!(self.doc.apply(&delta), Ok(_) | Err(ApplyError::Missing)) {
                            pair.log_mut().reject(&key);
                        }
                    }
                }
                Step::SealEdits(since) => self.seal(&mut pair, &since),
                Step::RemoveDeadMarks => {
                    self.doc.remove_dead_marks();
                }
                Step::SealSnapshot => self.seal(&mut pair, &VersionVector::new()),
                Step::PublishDeletion(key, bytes) => self.add_deletion(key, bytes),
                Step::DeleteDocument => self.is_deleted = true,
                Step::DeleteCarrier => self.delete_carrier(),
                Step::RestoreDocument => {
                    self.doc = Doc::new(any_id().at_site(self.keyring.site()));
                    self.is_deleted = false;
                }
                Step::RestoreCarrier => self.advance_carrier((self.carrier_life.0 + 1, false)),
                Step::Rest(rest) => {
                    let Some(wake_ms) = rest.wake_ms.filter(|_| is_idle || rest.is_waiting) else {
                        self.pair = Some(pair);
                        return;
                    };
                    self.now_ms = wake_ms;
                }
            }
        }
        panic!("the bridge does not come to rest");
    }

    fn facts(&self) -> Facts {
        Facts {
            now_ms: self.now_ms,
            document: if self.is_deleted { Document::Deleted } else { Document::Present },
            version: self.doc.version().clone(),
            carrier: if self.carrier_life.1 { Carrier::Deleted } else { Carrier::Current },
            ..Facts::default()
        }
    }

    fn add_deletion(&mut self, key: String, bytes: Vec<u8>) {
        self.keyring.add_deletion(&key, &bytes);
        self.deletions.insert(key, bytes);
    }

    fn advance_carrier(&mut self, life: (u32, bool)) {
        if life > self.carrier_life {
            self.carrier_life = life;
            self.carrier = Doc::new(any_id());
        }
    }

    fn seal(&mut self, pair: &mut Pair, since: &VersionVector) {
        let version = self.doc.version();
        let mut copy = self.doc.clone();
        if since.is_empty() {
            copy.erase_deleted(version);
        }
        let sealed = pair.seal(&self.keyring, NAME, (since, version), copy.delta_since(since), &mut random);
        let Some(write) = sealed.unwrap() else { return };
        let mut kept = entries(&self.carrier);
        kept.retain(|key, _| !write.removed.contains(key));
        self.carrier.transact(1, |tx| {
            if !write.removed.is_empty() {
                tx.remove(ENTRIES);
                for (key, bytes) in kept {
                    tx.map(ENTRIES).put(&key, bytes);
                }
            }
            tx.map(ENTRIES).put(&write.key, write.bytes);
        });
    }
}

/// Lets all devices exchange everything.
pub(crate) fn sync(devices: &mut [&mut Device]) {
    for _ in 0..3 {
        for to in 0..devices.len() {
            for from in (0..devices.len()).filter(|from| *from != to) {
                let [to, from] = devices.get_disjoint_mut([to, from]).unwrap();
                to.pull(from);
            }
        }
    }
}
