//! Strips the daemon's symbols in a release build without debug information, which saves a quarter of its size.
//!
//! `strip = true` in the workspace's profile would not do: Cargo leaves that profile out of the package.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| std::env::var(name).is_ok_and(|actual| actual == value);
    // On macOS and Windows the linker has no such option, or keeps the symbols in another file.
    if is("PROFILE", "release") && is("DEBUG", "false") && is("CARGO_CFG_TARGET_OS", "linux") {
        println!("cargo::rustc-link-arg-bins=-Wl,--strip-all");
    }
}
