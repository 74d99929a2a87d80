//! Compiles the main module and that of the vaults, and writes them and their bindings into `src/generated` of the package.
//!
//! The module is embedded in a JavaScript file, because that is the only kind of file that every bundler carries along
//! without a plugin. It is compressed first, so that Base64 adds almost nothing to a compressed download.

mod fold;
mod renumber;
mod reorder;
mod similarity;
mod streams;

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use wasm_bindgen_cli_support::Bindgen;

const TARGET: &str = "wasm32-unknown-unknown";

fn main() -> Result<()> {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("no parent directory")?;
    let out = crate_dir.join("../src/generated");
    let target_dir = env::var_os("CARGO_TARGET_DIR").map_or(crate_dir.join("target"), PathBuf::from);
    // By itself, `opt-level = "z"` does not even inline the small functions of iterators. With this threshold, the module
    // is about as fast as with "s", and much smaller.
    let main = compile(crate_dir, &target_dir, "crdt-wasm", "-Cllvm-args=-inline-threshold=35")?;
    let finished = embed(&main, &out, "")?;
    // Apps that use the slim entry points serve this file.
    fs::write(out.join("crdt.wasm"), finished)?;
    // A vault hashes only small entries, so size matters more there. In one folder, builds with different flags would
    // replace each other's dependencies every time.
    let flag = "--cfg=sha2_backend_soft=\"compact\"";
    embed(&compile(crate_dir, &target_dir.join("vault-wasm"), "vault-wasm", flag)?, &out, "vault-")?;
    Ok(())
}

/// Writes the bindings of a module and the file that embeds it, with a prefix before their names. Returns the
/// module as it is embedded.
fn embed(module: &Path, out: &Path, prefix: &str) -> Result<Vec<u8>> {
    Bindgen::new()
        .input_path(module)
        .out_name(&format!("{prefix}bindings"))
        .web(true)?
        .typescript(true)
        .omit_default_module_path(true)
        .generate(out)?;

    let file = |name: &str| out.join(format!("{prefix}{name}"));
    guard_exports(&file("bindings.js"))?;
    let mut bytes = fs::read(file("bindings_bg.wasm"))?;
    // A profiler needs the names of the functions.
    if !env::args().any(|argument| argument == "--names") {
        bytes = fold::fold_functions(bytes)?;
        bytes = reorder::sort_functions(&bytes)?;
        wasmparser::validate(&bytes)?;
    }
    let compressed = gzip(&streams::split(&bytes))?;
    let base64 = data_encoding::BASE64.encode(&compressed);
    fs::write(file("module.js"), format!("export default '{base64}'\n"))?;
    fs::write(file("module.d.ts"), "declare const gzipInBase64: string\nexport default gzipInBase64\n")?;
    fs::remove_file(file("bindings_bg.wasm"))?;
    fs::remove_file(file("bindings_bg.wasm.d.ts"))?;
    println!("{prefix}module has {} bytes, and {} with gzip", bytes.len(), compressed.len());
    Ok(bytes)
}

/// Makes the bindings call the module through `guard` of `js/src/crash.ts`. wasm-bindgen has no hook for a trap.
fn guard_exports(bindings: &Path) -> Result<()> {
    const ASSIGNMENT: &str = "wasm = instance.exports;";
    let source = fs::read_to_string(bindings)?;
    ensure!(source.contains(ASSIGNMENT), "{} no longer contains `{ASSIGNMENT}`", bindings.display());
    let guarded = source.replace(ASSIGNMENT, "wasm = guard(instance.exports);");
    Ok(fs::write(bindings, guarded + "\nimport { guard } from '../crash.js';\n")?)
}

/// Zopfli takes some seconds, and makes smaller files than zlib or libdeflate, in the same format.
fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    // Further iterations gain hardly anything, but the sections of a module gain from blocks of their own.
    let iteration_count = NonZeroU64::new(5).context("no iterations")?;
    let options = zopfli::Options { iteration_count, maximum_block_splits: 1000, ..Default::default() };
    let mut compressed = Vec::new();
    zopfli::compress(options, zopfli::Format::Gzip, bytes, &mut compressed)?;
    Ok(compressed)
}

/// Returns the path of the compiled module.
fn compile(crate_dir: &Path, target_dir: &Path, package: &str, flag: &str) -> Result<PathBuf> {
    // Without rustup, or with the target installed, this does nothing. Cargo reports a missing target.
    let _ = Command::new("rustup").args(["--quiet", "target", "add", TARGET]).output();
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(["build", "--release", "--package", package, "--target", TARGET]);
    cargo.arg("--manifest-path").arg(crate_dir.join("Cargo.toml")).arg("--target-dir").arg(target_dir);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", rustc_flags(crate_dir, flag).join("\x1f"));
    ensure!(cargo.status().context("cannot run cargo")?.success(), "the module does not compile");
    Ok(target_dir.join(TARGET).join("release").join(package.replace('-', "_")).with_extension("wasm"))
}

fn rustc_flags(crate_dir: &Path, first: &str) -> Vec<String> {
    let mut flags = vec![first.to_owned()];
    // With these names, a profile shows the type arguments of each function.
    flags.push("-Csymbol-mangling-version=v0".to_owned());
    // Panic messages name source files, and should not reveal where the package was built.
    let repository = crate_dir.ancestors().nth(2).map(PathBuf::from);
    for directory in [repository, env::var_os("CARGO_HOME").map(PathBuf::from)].into_iter().flatten() {
        flags.push(format!("--remap-path-prefix={}=", directory.display()));
    }
    flags
}
