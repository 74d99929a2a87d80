//! Measures what an app's backend uses, against the real program: HTTP writes, the change feed and imports.
//!
//! `cargo bench --profile release -p sync-daemon --bench backend` runs all three; `-- writes`, `-- feed` or
//! `-- import` runs one. Memory is read from `/proc`, so it needs Linux.

#[path = "backend/feed.rs"]
mod feed;
#[path = "backend/import.rs"]
mod import;
#[path = "../tests/support/mod.rs"]
mod support;
#[path = "backend/writes.rs"]
mod writes;

use std::time::Duration;

use anyhow::{Result, bail};

const PATIENCE: Duration = Duration::from_secs(60);

/// The duration that this share of the sorted samples does not exceed, in milliseconds.
fn percentile_ms(sorted: &[Duration], share: f64) -> f64 {
    let rank = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).map_or(f64::NAN, |sample| sample.as_secs_f64() * 1e3)
}

#[tokio::main]
async fn main() -> Result<()> {
    // Cargo adds `--bench`.
    let mut parts: Vec<String> = std::env::args().skip(1).filter(|arg| !arg.starts_with('-')).collect();
    if parts.is_empty() {
        parts = ["writes", "feed", "import"].map(String::from).into();
    }
    for part in parts {
        match part.as_str() {
            "writes" => writes::run().await?,
            "feed" => feed::run().await?,
            "import" => import::run().await?,
            _ => bail!("unknown benchmark {part:?}: expected writes, feed or import"),
        }
    }
    Ok(())
}
