//! Converts the facts and the steps of a pair. `js/src/vault/steps.ts` has their types.

use crdt_core::{Delta, VersionVector};
use crdt_vault::bridge::{Carrier, Document, Facts, Finding, Step};
use wasm_bindgen::prelude::*;

use crate::errors::{code_of, invalid};
use crate::{Result, bytes, list, text};

#[wasm_bindgen]
extern "C" {
    pub type RawFacts;

    #[wasm_bindgen(method, getter, js_name = nowMs)]
    fn now_ms(this: &RawFacts) -> f64;
    #[wasm_bindgen(method, getter, js_name = document)]
    fn document(this: &RawFacts) -> String;
    #[wasm_bindgen(method, getter, js_name = version)]
    fn version(this: &RawFacts) -> Vec<u8>;
    #[wasm_bindgen(method, getter, js_name = offered)]
    fn offered(this: &RawFacts) -> Option<Vec<u8>>;
    #[wasm_bindgen(method, getter, js_name = hasUnsent)]
    fn has_unsent(this: &RawFacts) -> bool;
    #[wasm_bindgen(method, getter, js_name = carrier)]
    fn carrier(this: &RawFacts) -> String;
    #[wasm_bindgen(method, getter, js_name = isKeyringBehind)]
    fn is_keyring_behind(this: &RawFacts) -> bool;
    #[wasm_bindgen(method, getter, js_name = isKeyringUnsaved)]
    fn is_keyring_unsaved(this: &RawFacts) -> bool;
    #[wasm_bindgen(method, getter, js_name = hasOtherTabs)]
    fn has_other_tabs(this: &RawFacts) -> bool;
    #[wasm_bindgen(method, getter, js_name = isUrgent)]
    fn is_urgent(this: &RawFacts) -> bool;
}

impl RawFacts {
    pub(crate) fn read(&self) -> Result<Facts> {
        let document = match self.document().as_str() {
            "present" => Document::Present,
            "deleted" => Document::Deleted,
            "deleted-by-name" => Document::DeletedByName,
            _ => Document::Unnamed,
        };
        let carrier = match self.carrier().as_str() {
            "current" => Carrier::Current,
            "refused" => Carrier::Refused,
            "deleted" => Carrier::Deleted,
            _ => Carrier::Behind,
        };
        Ok(Facts {
            now_ms: self.now_ms() as u64,
            document,
            version: decode(&self.version())?,
            offered: self.offered().as_deref().map(decode).transpose()?,
            has_unsent: self.has_unsent(),
            carrier,
            is_keyring_behind: self.is_keyring_behind(),
            is_keyring_unsaved: self.is_keyring_unsaved(),
            has_other_tabs: self.has_other_tabs(),
            is_urgent: self.is_urgent(),
        })
    }
}

/// A version is a delta without a body, as in `js/wasm/src/spans.rs`.
pub(crate) fn decode(version: &[u8]) -> Result<VersionVector> {
    Ok(Delta::from_bytes(version)
        .map_err(invalid)?
        .spans
        .iter()
        .map(|span| (span.replica, span.to))
        .collect())
}

pub(crate) fn encode(version: &VersionVector) -> Vec<u8> {
    Delta { spans: version.since(&VersionVector::new()).collect(), ..Delta::default() }.to_bytes()
}

#[wasm_bindgen(js_name = countEvents)]
pub fn count_events(version: &[u8]) -> Result<f64> {
    Ok(decode(version)?.total() as f64)
}

pub(crate) fn describe(step: Step) -> JsValue {
    list(match step {
        Step::Apply(deltas) => {
            let deltas = deltas.into_iter().map(|(key, delta)| list([text(key), bytes(&delta.to_bytes())]));
            vec![text("apply"), list(deltas)]
        }
        Step::SealEdits(since) => vec![text("seal-edits"), bytes(&encode(&since))],
        Step::RemoveDeadMarks => vec![text("remove-dead-marks")],
        Step::SealSnapshot => vec![text("seal-snapshot")],
        Step::PublishDeletion(key, deletion) => vec![text("publish-deletion"), text(key), bytes(&deletion)],
        Step::DeleteDocument => vec![text("delete-document")],
        Step::DeleteCarrier => vec![text("delete-carrier")],
        Step::RestoreDocument => vec![text("restore-document")],
        Step::RestoreCarrier => vec![text("restore-carrier")],
        Step::Rest(rest) => {
            let findings = list(rest.findings.into_iter().map(describe_finding));
            vec![text("rest"), findings, rest.is_waiting.into(), rest.wake_ms.map(|ms| ms as f64).into()]
        }
    })
}

fn describe_finding(finding: Finding) -> JsValue {
    list(match finding {
        Finding::Unreadable(fault) => vec![text("unreadable"), fault.is_final().into(), text(fault)],
        Finding::RemovedAuthor(_) => vec![text("removed-author")],
        Finding::Erased => vec![text("erased")],
        Finding::Deleted => vec![text("deleted")],
        Finding::Unsent(error) => vec![text("unsent"), text(code_of(&error)), text(error)],
    })
}
