//! Exposes `crdt-vault` to `js/src/vault/`. It has no documents: versions and deltas come from the main module as bytes.
//! Records are returned as arrays, which the TypeScript side gives their types.

mod errors;
mod keyring;
mod pair;
#[path = "../../src/panic.rs"]
mod panic;
mod steps;

use std::fmt::Display;

use crdt_vault::{FileKey, Invitation, Phrase};
use js_sys::{Array, Uint8Array};
use wasm_bindgen::prelude::*;

use errors::error;

type Result<T> = std::result::Result<T, JsValue>;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = crypto, js_name = getRandomValues)]
    fn random(bytes: &mut [u8]);
}

fn text(value: impl Display) -> JsValue {
    value.to_string().into()
}

fn bytes(bytes: &[u8]) -> JsValue {
    Uint8Array::from(bytes).into()
}

fn list(items: impl IntoIterator<Item = JsValue>) -> JsValue {
    Array::from_iter(items).into()
}

#[wasm_bindgen(js_name = vaultOfInvitation)]
pub fn vault_of_invitation(invitation: &str) -> Result<String> {
    Ok(invitation.parse::<Invitation>().map_err(error)?.vault().to_string())
}

#[wasm_bindgen(js_name = vaultOfPhrase)]
pub fn vault_of_phrase(phrase: &str) -> Result<String> {
    Ok(phrase.parse::<Phrase>().map_err(error)?.vault().to_string())
}

#[wasm_bindgen(js_name = newFileKey)]
pub fn new_file_key() -> String {
    FileKey::generate(&mut random).reveal()
}

#[wasm_bindgen(js_name = sealChunk)]
pub fn seal_chunk(key: &str, position: u32, chunk: &[u8]) -> Result<Vec<u8>> {
    Ok(key.parse::<FileKey>().map_err(error)?.seal_chunk(position, chunk))
}

#[wasm_bindgen(js_name = openChunk)]
pub fn open_chunk(key: &str, position: u32, chunk: &[u8]) -> Result<Vec<u8>> {
    key.parse::<FileKey>().and_then(|key| key.open_chunk(position, chunk)).map_err(error)
}
