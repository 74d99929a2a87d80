//! A device with one document, which does what the bridges of the clients do.

use std::collections::BTreeMap;

use crdt::doc::Value;
use crdt::{ApplyError, Doc, ReplicaId, Replicated};
use crdt_vault::{ENTRIES, Invitation, Keyring, Log, Phrase, Role};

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
    log: Option<Log>,
}

impl Device {
    pub(crate) fn new(keyring: Keyring) -> Self {
        Device {
            doc: Doc::new(any_id().at_site(keyring.site())),
            carrier: Doc::new(any_id()),
            log: None,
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
        self.doc.get("/body").and_then(|body| body.as_str().map(str::to_owned)).unwrap_or_default()
    }

    pub(crate) fn write(&mut self, text: &str) {
        let end = self.text().chars().count();
        self.doc.transact(1, |tx| tx.text("body").insert(end, text));
        self.bridge();
    }

    pub(crate) fn pull(&mut self, other: &Device) {
        learn(&mut self.keyring, &other.keyring);
        self.keyring.settle(0, &mut random);
        self.carrier.merge(&other.carrier).unwrap();
        self.bridge();
    }

    pub(crate) fn faults(&self) -> Vec<crdt_vault::Fault> {
        let problems = self.log.iter().flat_map(|log| log.problems(self.doc.version()));
        problems.map(|problem| problem.fault).collect()
    }

    pub(crate) fn bridge(&mut self) {
        let Some(carrier) = self.keyring.carrier(NAME) else { return };
        let (log, entries) = (self.log.get_or_insert_with(|| Log::new(carrier)), entries(&self.carrier));
        log.replace(entries.iter().map(|(key, bytes)| (key.as_str(), &bytes[..])));
        log.read(&self.keyring);
        let mut tried = None;
        while tried.as_ref() != Some(self.doc.version()) {
            for (key, _, delta) in log.pending(tried.insert(self.doc.version().clone())) {
                if !matches!(self.doc.apply(&delta), Ok(_) | Err(ApplyError::Missing)) {
                    log.reject(&key);
                }
            }
        }
        let Some(since) = log.due(&self.keyring, self.doc.version()) else { return };
        let (versions, delta) = ((&since, self.doc.version()), self.doc.delta_since(&since));
        if let Ok(write) = log.seal(&self.keyring, NAME, versions, delta, &mut random) {
            self.carrier.transact(1, |tx| {
                if !write.removed.is_empty() {
                    tx.remove(ENTRIES);
                    let kept = entries.into_iter().filter(|(key, _)| !write.removed.contains(key));
                    kept.for_each(|(key, bytes)| tx.map(ENTRIES).put(&key, bytes));
                }
                tx.map(ENTRIES).put(&write.key, write.bytes);
            });
        }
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
