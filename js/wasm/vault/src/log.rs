//! [`RawLog`]: the entries and the presence of one document.

use crdt_core::{Delta, VersionVector};
use crdt_vault::{Log, Presences};
use js_sys::Uint8Array;
use wasm_bindgen::prelude::*;

use crate::keyring::{RawKeyring, now};
use crate::{Result, bytes, error, list, random, text};

#[wasm_bindgen]
pub struct RawLog {
    log: Log,
    presences: Presences,
}

/// A version is a delta without a body, as in `js/wasm/src/spans.rs`.
fn decode(version: &[u8]) -> Result<VersionVector> {
    Ok(Delta::from_bytes(version).map_err(error)?.spans.iter().map(|span| (span.replica, span.to)).collect())
}

fn encode(version: &VersionVector) -> Vec<u8> {
    Delta { spans: version.since(&VersionVector::new()).collect(), ..Delta::default() }.to_bytes()
}

#[wasm_bindgen]
impl RawLog {
    #[wasm_bindgen(constructor)]
    pub fn new(carrier: &str) -> Result<RawLog> {
        let carrier = carrier.parse().map_err(error)?;
        Ok(RawLog { log: Log::new(carrier), presences: Presences::new(carrier) })
    }

    pub fn set(&mut self, key: &str, entry: Option<Vec<u8>>) {
        self.log.set(key, entry.as_deref());
    }

    pub fn replace(&mut self, keys: Vec<String>, entries: Vec<Uint8Array>) {
        let entries = Vec::from_iter(entries.iter().map(Uint8Array::to_vec));
        self.log.replace(keys.iter().map(String::as_str).zip(entries.iter().map(Vec::as_slice)));
    }

    /// Returns the name of the document, once it is known.
    pub fn read(&mut self, keyring: &RawKeyring) -> Option<String> {
        self.log.read(&keyring.inner);
        self.log.name().map(str::to_owned)
    }

    /// The key and the delta of each entry to apply, and whether its signer is still a member.
    pub fn pending(&self, keyring: &RawKeyring, version: &[u8]) -> Result<JsValue> {
        let pending = self.log.pending(&decode(version)?).into_iter();
        Ok(list(pending.map(|(key, signer, delta)| {
            list([text(key), bytes(&delta.to_bytes()), keyring.inner.is_present(signer).into()])
        })))
    }

    pub fn reject(&mut self, key: &str) {
        self.log.reject(key);
    }

    /// For each unused entry, whether its fault is final, that in words, and its key.
    pub fn problems(&self, version: &[u8]) -> Result<JsValue> {
        let problems = self.log.problems(&decode(version)?).into_iter();
        Ok(list(problems.map(|it| list([it.fault.is_final().into(), text(it.fault), text(it.key)]))))
    }

    pub fn covered(&self, version: &[u8]) -> Result<Vec<u8>> {
        Ok(encode(&self.log.covered(&decode(version)?)))
    }

    pub fn due(&self, keyring: &RawKeyring, version: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.log.due(&keyring.inner, &decode(version)?).as_ref().map(encode))
    }

    #[wasm_bindgen(js_name = shrinkLimit)]
    pub fn shrink_limit(&self, version: &[u8], is_refused: bool) -> Result<Option<usize>> {
        Ok(self.log.shrink_limit(&decode(version)?, is_refused))
    }

    #[wasm_bindgen(js_name = lacksOwn)]
    pub fn lacks_own(&self, keyring: &RawKeyring, version: &[u8]) -> Result<bool> {
        Ok(self.log.lacks_own(&keyring.inner, &decode(version)?))
    }

    /// Returns the key and the bytes of the entry, and the keys that it replaces.
    pub fn seal(
        &mut self,
        keyring: &RawKeyring,
        name: &str,
        since: &[u8],
        version: &[u8],
        delta: &[u8],
    ) -> Result<JsValue> {
        let (versions, delta) =
            ((&decode(since)?, &decode(version)?), Delta::from_bytes(delta).map_err(error)?);
        let write = self.log.seal(&keyring.inner, name, versions, delta, &mut random).map_err(error)?;
        Ok(list([text(write.key), bytes(&write.bytes), list(write.removed.into_iter().map(text))]))
    }

    #[wasm_bindgen(js_name = sealPresence)]
    pub fn seal_presence(&mut self, keyring: &RawKeyring, replica: &str, value: &[u8]) -> Option<Vec<u8>> {
        self.presences.seal(&keyring.inner, replica.parse().ok()?, now(), value, &mut random).ok()
    }

    /// Returns the replica id and the value, or nothing.
    #[wasm_bindgen(js_name = openPresence)]
    pub fn open_presence(&mut self, keyring: &RawKeyring, sealed: &[u8]) -> JsValue {
        let opened = self.presences.open(&keyring.inner, sealed);
        opened.map_or(JsValue::UNDEFINED, |(replica, value)| list([text(replica), bytes(&value)]))
    }
}
