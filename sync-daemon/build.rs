//! Makes the daemon smaller in a release build without debug information: the linker strips its symbols and, if
//! it can, merges identical functions.
//!
//! Settings in the workspace's profile would not do, because Cargo leaves that profile out of the package.
//!
//! It also passes the level of optimization to the program, whose demo says when its times mean little.

use std::env::var;
use std::process::Command;

const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=OPT_LEVEL={}", var("OPT_LEVEL").unwrap_or_default());
    let is = |name: &str, value: &str| var(name).is_ok_and(|actual| actual == value);
    // On macOS and Windows the linker has no such options, or keeps the symbols in another file.
    if is("PROFILE", "release") && is("DEBUG", "false") && is("CARGO_CFG_TARGET_OS", "linux") {
        println!("cargo::rustc-link-arg-bins=-Wl,--strip-all");
        if links_with(FOLD_IDENTICAL_CODE).unwrap_or(false) {
            println!("cargo::rustc-link-arg-bins={FOLD_IDENTICAL_CODE}");
        }
    }
}

/// Whether an empty program links with this option. LLD and mold know `--icf`, but GNU ld does not.
fn links_with(option: &str) -> Result<bool, Box<dyn std::error::Error>> {
    let dir = var("OUT_DIR")?;
    let source = format!("{dir}/probe.rs");
    std::fs::write(&source, "fn main() {}")?;
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.args([&source, "--out-dir", &dir, "--target", &var("TARGET")?, &format!("-Clink-arg={option}")]);
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(var("CARGO_ENCODED_RUSTFLAGS")?.split('\x1f').filter(|flag| !flag.is_empty()));
    Ok(rustc.output()?.status.success())
}
