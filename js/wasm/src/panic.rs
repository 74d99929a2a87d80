//! Passes the message of a panic to JavaScript, which would otherwise see only a trap. The module of the vaults shares this file.

use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "../crash.js")]
extern "C" {
    #[wasm_bindgen(js_name = notePanic)]
    fn note_panic(message: &str);
}

#[wasm_bindgen(start)]
fn install_hook() {
    std::panic::set_hook(Box::new(|panic| note_panic(&panic.to_string())));
}
