//! UniFFI's generator, which UniFFI publishes only as a library.

fn main() {
    uniffi::uniffi_bindgen_main();
}
