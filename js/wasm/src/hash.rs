//! [`Sha256`]: the hash of an attachment. The Web Crypto API cannot hash a file piece by piece, and is missing without HTTPS.

use sha2::Digest;
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
#[derive(Default)]
pub struct Sha256(sha2::Sha256);

#[wasm_bindgen]
impl Sha256 {
    #[wasm_bindgen(constructor)]
    pub fn new() -> Sha256 {
        Sha256::default()
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn digest(&self) -> Vec<u8> {
        self.0.clone().finalize().to_vec()
    }
}
