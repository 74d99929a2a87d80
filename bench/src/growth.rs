//! The growth table: what everyday operations of this library cost in documents of size n and 10 n.

mod operations;
mod session;

use std::fmt::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::alloc::counted;
use crate::measure::{timed, us};
use crate::report::number;
use crate::rows::Unit;
use operations::{OPERATIONS, Operation};
use session::Session;

#[derive(clap::Args, Debug)]
pub(crate) struct Options {
    /// The smaller size; the larger is ten times this
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(2_000..))]
    size: u32,
    /// Only operations whose name contains this; may be repeated. No files are written then
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// The folder for growth.md and growth.csv
    #[arg(long, value_name = "DIR", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/results"))]
    out: PathBuf,
}

/// The number of timed batches, of which the median counts. An untimed one comes first.
const BATCHES: usize = 5;

/// The number of operations in a batch.
const BATCH: usize = 100;

/// A batch ends early after this time.
const BATCH_LIMIT: Duration = Duration::from_millis(200);

/// The ratios above which a row is flagged. For the time of one operation, a logarithm gives 1.25 and a scan
/// gives 10; the rest is room for cache misses. For the memory of the document, n log n gives 12.5.
const MAX_TIME_RATIO: f64 = 3.0;
const MAX_MEMORY_RATIO: f64 = 15.0;

/// The costs at one size.
#[derive(Clone, Copy, Debug)]
struct Cost {
    /// The time of one operation.
    micros: f64,
    /// The memory of the document before the operations.
    bytes: f64,
}

/// Measures the operations, and prints each row as soon as it is known.
pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let is_wanted =
        |name: &str| options.only.is_empty() || options.only.iter().any(|only| name.contains(only));
    let wanted: Vec<&Operation> = OPERATIONS.iter().filter(|operation| is_wanted(operation.name)).collect();
    ensure!(!wanted.is_empty(), "--only {} leaves nothing to do", options.only.join(" --only "));

    let n = options.size as usize;
    let mut md = format!(
        "| Operation, n = {} | µs at n | µs at 10 n | Ratio | KB at n | KB at 10 n | Ratio |\n|---|{}\n",
        number(n as f64, Unit::Count),
        "---:|".repeat(6)
    );
    print!("{md}");
    let mut csv = String::from("operation,size,microseconds,bytes\n");
    for operation in wanted {
        let [small, large] = [measure(operation, n)?, measure(operation, 10 * n)?];
        let time = columns([small.micros, large.micros], MAX_TIME_RATIO);
        let memory = columns([small.bytes / 1e3, large.bytes / 1e3], MAX_MEMORY_RATIO);
        let row = format!("| {} | {time} | {memory} |", operation.title);
        println!("{row}");
        writeln!(md, "{row}")?;
        for (size, Cost { micros, bytes }) in [(n, small), (10 * n, large)] {
            writeln!(csv, "{},{size},{micros},{bytes}", operation.name)?;
        }
    }
    if options.only.is_empty() {
        std::fs::create_dir_all(&options.out)
            .with_context(|| format!("cannot make the folder {}", options.out.display()))?;
        for (name, text) in [("growth.md", md), ("growth.csv", csv)] {
            let path = options.out.join(name);
            std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    Ok(())
}

/// Two figures and their ratio, which is bold if it exceeds `max_ratio`.
fn columns([small, large]: [f64; 2], max_ratio: f64) -> String {
    let ratio = large / small;
    let bold = if ratio > max_ratio { "**" } else { "" };
    format!("{} | {} | {bold}{ratio:.1}{bold}", number(small, Unit::Us), number(large, Unit::Us))
}

fn measure(operation: &Operation, size: usize) -> anyhow::Result<Cost> {
    let (doc, bytes, _) = counted(|| (operation.document)(size));
    let mut session = Session::new(doc, size);
    let mut batch = || {
        let began = Instant::now();
        let in_time = (0..BATCH).take_while(|i| i % 10 != 1 || began.elapsed() < BATCH_LIMIT);
        let (count, took) = timed(|| in_time.map(|_| session.step(operation.run)).sum::<usize>());
        us(took) / count as f64
    };
    batch();
    let mut times = [(); BATCHES].map(|()| batch());
    times.sort_by(f64::total_cmp);
    session.check().with_context(|| format!("{} at size {size}", operation.name))?;
    Ok(Cost { micros: times[BATCHES / 2], bytes })
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_operation_runs_and_the_replicas_agree() {
        for operation in super::OPERATIONS {
            super::measure(operation, 2_000).unwrap();
        }
    }
}
