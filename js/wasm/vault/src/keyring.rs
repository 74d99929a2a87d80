//! [`RawKeyring`]: one device of a vault.

use crdt_vault::{Access, Keyring, Member, Role, Standing};
use js_sys::{Date, Uint8Array};
use wasm_bindgen::prelude::*;

use crate::errors::invalid;
use crate::{Result, bytes, error, list, random, text};

#[wasm_bindgen]
pub struct RawKeyring {
    pub(crate) inner: Keyring,
    /// The phrase of a new vault, until it is taken.
    phrase: Option<String>,
}

pub(crate) fn now() -> u64 {
    Date::now() as u64
}

fn role_name(role: Role) -> &'static str {
    match role {
        Role::Reader => "reader",
        Role::Writer => "writer",
        Role::Owner => "owner",
    }
}

fn standing_name(standing: Standing) -> JsValue {
    text(match standing {
        Standing::Removed => "removed",
        Standing::Expired => "expired",
        Standing::Invited => "invited",
        Standing::Active => "active",
    })
}

fn describe(member: Member) -> JsValue {
    let devices =
        member.devices.into_iter().map(|it| list([text(it.id), text(it.name), standing_name(it.standing)]));
    list([
        text(member.id),
        text(member.name),
        standing_name(member.standing),
        text(role_name(member.role)),
        list(devices),
    ])
}

fn copy(records: &[Uint8Array]) -> Vec<Vec<u8>> {
    records.iter().map(Uint8Array::to_vec).collect()
}

impl From<Keyring> for RawKeyring {
    fn from(inner: Keyring) -> Self {
        RawKeyring { inner, phrase: None }
    }
}

#[wasm_bindgen]
impl RawKeyring {
    pub fn create(name: &str) -> Result<RawKeyring> {
        let (inner, phrase) = Keyring::create(name, &mut random).map_err(error)?;
        Ok(RawKeyring { inner, phrase: Some(phrase.reveal()) })
    }

    #[wasm_bindgen(js_name = takePhrase)]
    pub fn take_phrase(&mut self) -> String {
        self.phrase.take().unwrap_or_default()
    }

    pub fn join(invitation: &str) -> Result<RawKeyring> {
        Ok(Keyring::join(&invitation.parse().map_err(error)?, &mut random).into())
    }

    pub fn recover(phrase: &str, records: Vec<Uint8Array>, name: &str) -> Result<RawKeyring> {
        let (phrase, records) = (phrase.parse().map_err(error)?, copy(&records));
        Keyring::recover(&phrase, records.iter().map(Vec::as_slice), name, &mut random)
            .map(Into::into)
            .map_err(error)
    }

    pub fn load(secret: &[u8]) -> Result<RawKeyring> {
        Keyring::load(secret).map(Into::into).map_err(error)
    }

    pub fn secret(&self) -> Vec<u8> {
        self.inner.secret().to_vec()
    }

    #[wasm_bindgen(js_name = hasUsed)]
    pub fn has_used(&self, invitation: &str) -> bool {
        invitation.parse().is_ok_and(|invitation| self.inner.has_used(&invitation))
    }

    pub fn vault(&self) -> String {
        self.inner.vault().to_string()
    }

    pub fn device(&self) -> String {
        self.inner.device().to_string()
    }

    /// The id that this device writes under in the place of another.
    pub fn author(&self, replica: &str) -> Result<String> {
        Ok(replica.parse::<crdt_core::ReplicaId>().map_err(invalid)?.at_site(self.inner.site()).to_string())
    }

    /// The role or the reason for having none, and that in words.
    pub fn access(&self) -> JsValue {
        let access = self.inner.access(now());
        let name = match access {
            Access::Member(role) => role_name(role),
            Access::Waiting => "waiting",
            Access::Expired => "expired",
            Access::Removed => "removed",
            _ => "refused",
        };
        list([text(name), text(access)])
    }

    /// The key and the bytes of each record.
    pub fn records(&self) -> JsValue {
        list(self.inner.records().map(|(key, record)| list([text(key), bytes(record)])))
    }

    /// Returns for each record whether its fault is final and that in words, or nothing if it is valid.
    #[wasm_bindgen(js_name = addRecords)]
    pub fn add_records(&mut self, records: Vec<Uint8Array>) -> JsValue {
        let records = copy(&records);
        self.inner.add_records(records.iter().map(Vec::as_slice));
        let faults = records.iter().map(|record| self.inner.fault_of(record));
        list(
            faults.map(|fault| fault.map_or(JsValue::UNDEFINED, |it| list([it.is_final().into(), text(it)]))),
        )
    }

    pub fn settle(&mut self) {
        self.inner.settle(now(), &mut random);
    }

    #[wasm_bindgen(js_name = settleDevices)]
    pub fn settle_devices(&mut self) {
        self.inner.settle_devices(now(), &mut random);
    }

    #[wasm_bindgen(js_name = hasApplicant)]
    pub fn has_applicant(&self) -> bool {
        self.inner.has_applicant(now())
    }

    #[wasm_bindgen(js_name = nextExpiry)]
    pub fn next_expiry(&self) -> Option<f64> {
        self.inner.next_expiry(now()).map(|ms| ms as f64)
    }

    /// Without `may_write`, it invites another device of this member.
    pub fn invite(
        &mut self,
        may_write: Option<bool>,
        name: &str,
        lifetime_ms: Option<f64>,
    ) -> Result<String> {
        let end =
            now().saturating_add(lifetime_ms.map_or(crdt_vault::INVITATION_LIFETIME_MS, |ms| ms as u64));
        let invitation = match may_write {
            Some(true) => self.inner.invite(Role::Writer, name, end, &mut random),
            Some(false) => self.inner.invite(Role::Reader, name, end, &mut random),
            None => self.inner.invite_device(name, end, &mut random),
        };
        invitation.map(|invitation| invitation.reveal()).map_err(error)
    }

    pub fn remove(&mut self, id: &str) -> Result<()> {
        id.parse().and_then(|id| self.inner.remove(id, &mut random)).map_err(error)
    }

    pub fn members(&self) -> JsValue {
        list(self.inner.members(now()).into_iter().map(describe))
    }

    #[wasm_bindgen(js_name = authorOf)]
    pub fn author_of(&self, replica: &str) -> JsValue {
        replica
            .parse()
            .ok()
            .and_then(|it| self.inner.author_of(it, now()))
            .map_or(JsValue::UNDEFINED, describe)
    }

    pub fn carrier(&self, name: &str) -> Option<String> {
        self.inner.carrier(name).map(|carrier| carrier.to_string())
    }

    /// Returns the carrier of a deletion that is new.
    #[wasm_bindgen(js_name = addDeletion)]
    pub fn add_deletion(&mut self, key: &str, deletion: &[u8]) -> Option<String> {
        self.inner.add_deletion(key, deletion).map(|carrier| carrier.to_string())
    }

    #[wasm_bindgen(js_name = hasDeletions)]
    pub fn has_deletions(&self, carrier: &str) -> bool {
        carrier.parse().is_ok_and(|carrier| self.inner.has_deletions(carrier))
    }

    /// The key and the bytes of each.
    #[wasm_bindgen(js_name = owedDeletions)]
    pub fn owed_deletions(&self) -> JsValue {
        list(self.inner.owed_deletions().map(|(key, deletion)| list([text(&key), bytes(deletion)])))
    }
}
