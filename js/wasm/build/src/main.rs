//! Compiles the module, and writes it and its bindings into `src/generated` of the package.
//!
//! The module is embedded in a JavaScript file, because that is the only kind of file that every bundler carries along
//! without a plugin. It is compressed first, so that Base64 adds almost nothing to a compressed download.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use wasm_bindgen_cli_support::Bindgen;

const TARGET: &str = "wasm32-unknown-unknown";

fn main() -> Result<()> {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("no parent directory")?;
    let module = compile(crate_dir)?;
    let out = crate_dir.join("../src/generated");
    let mut bindgen = Bindgen::new();
    bindgen
        .input_path(module)
        .out_name("bindings")
        .web(true)?
        .typescript(true)
        .omit_default_module_path(true);
    bindgen.remove_name_section(true).remove_producers_section(true).generate(&out)?;

    let file = out.join("bindings_bg.wasm");
    let (bytes, mut gzip) = (fs::read(&file)?, GzEncoder::new(Vec::new(), Compression::best()));
    gzip.write_all(&bytes)?;
    let compressed = gzip.finish()?;
    let base64 = data_encoding::BASE64.encode(&compressed);
    fs::write(out.join("module.js"), format!("export default '{base64}'\n"))?;
    fs::write(out.join("module.d.ts"), "declare const gzipInBase64: string\nexport default gzipInBase64\n")?;
    fs::remove_file(file)?;
    fs::remove_file(out.join("bindings_bg.wasm.d.ts"))?;
    println!("the module has {} bytes, and {} with gzip", bytes.len(), compressed.len());
    Ok(())
}

/// Returns the path of the compiled module.
fn compile(crate_dir: &Path) -> Result<PathBuf> {
    // Without rustup, or with the target installed, this does nothing. Cargo reports a missing target.
    let _ = Command::new("rustup").args(["--quiet", "target", "add", TARGET]).output();
    let target_dir = env::var_os("CARGO_TARGET_DIR").map_or(crate_dir.join("target"), PathBuf::from);
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(["build", "--release", "--package", "crdt-wasm", "--target", TARGET]);
    cargo.arg("--manifest-path").arg(crate_dir.join("Cargo.toml")).arg("--target-dir").arg(&target_dir);
    ensure!(cargo.status().context("cannot run cargo")?.success(), "the module does not compile");
    Ok(target_dir.join(TARGET).join("release/crdt_wasm.wasm"))
}
