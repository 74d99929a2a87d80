//! Measures what an app's backend uses, against the real program: HTTP writes, the change feed and imports.
//!
//! `cargo bench --profile release -p sync-daemon --bench backend` runs all three; `-- writes`, `-- feed` or
//! `-- import` runs one. Memory is read from `/proc`, so it needs Linux.

#[path = "backend/feed.rs"]
mod feed;
#[path = "backend/import.rs"]
mod import;
#[path = "backend/support.rs"]
mod support;
#[path = "backend/writes.rs"]
mod writes;

use std::path::Path;

use anyhow::{Result, bail};

#[tokio::main]
async fn main() -> Result<()> {
    let program = Path::new(env!("CARGO_BIN_EXE_sync-daemon"));
    // Cargo adds `--bench`.
    let mut parts: Vec<String> = std::env::args().skip(1).filter(|arg| !arg.starts_with('-')).collect();
    if parts.is_empty() {
        parts = ["writes", "feed", "import"].map(String::from).into();
    }
    for part in parts {
        match part.as_str() {
            "writes" => writes::run(program).await?,
            "feed" => feed::run(program).await?,
            "import" => import::run(program).await?,
            _ => bail!("unknown benchmark {part:?}: expected writes, feed or import"),
        }
    }
    Ok(())
}
