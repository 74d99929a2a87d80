//! Samples the daemons' memory use during the soak test, and prints the results.

use std::fmt::Write as _;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use serde::Serialize;

use super::SoakArgs;
use super::faults::Faults;
use super::ledger::SharedLedger;
use crate::harness::cluster::Cluster;
use crate::output::{self, outln};

/// By the end of a run, memory may have grown by an eighth plus this much. Without a leak it went from 31 to
/// 35 MiB in five minutes, and from 37 to 39 in thirty.
const SLACK_KIB: u64 = 2 << 10;
/// Shorter runs cannot show growth.
const LONG_ENOUGH: Duration = Duration::from_mins(5);

/// The resident memory of each daemon, in KiB.
#[derive(Debug, Default)]
pub(super) struct Samples {
    all: Vec<(Duration, Vec<Option<u64>>)>,
}

impl Samples {
    pub(super) fn take(&mut self, cluster: &Cluster, at: Duration) {
        let resident = |node| cluster.pid(node).and_then(resident_kib);
        self.all.push((at, (0..cluster.members.len()).map(resident).collect()));
    }

    fn last_max(&self) -> u64 {
        self.all.last().and_then(|(_, kib)| kib.iter().flatten().max().copied()).unwrap_or(0)
    }

    /// The maximum of all daemons.
    fn most(&self) -> u64 {
        self.all.iter().flat_map(|(_, kib)| kib.iter().flatten()).max().copied().unwrap_or(0)
    }

    /// The maximum of the first daemon, in the first and in the last third of the run. The others are killed
    /// and start over each time.
    fn thirds(&self) -> [u64; 2] {
        let n = self.all.len();
        let most = |part: &[(Duration, Vec<Option<u64>>)]| {
            part.iter().filter_map(|(_, kib)| kib.first().copied().flatten()).max().unwrap_or(0)
        };
        [0..n / 3, n * 2 / 3..n].map(|part| most(self.all.get(part).unwrap_or_default()))
    }

    /// A diagram of memory over time; dashed lines show where a daemon was killed.
    pub(super) fn svg(&self, faults: &Faults) -> String {
        let (width, height, left, top) = (860.0, 300.0, 60.0, 30.0);
        let end = self.all.last().map_or(1.0, |(at, _)| at.as_secs_f64().max(1.0));
        let most = self.most().max(1) as f64 / 1024.0 * 1.1;
        let x = |at: Duration| left + at.as_secs_f64() / end * (width - left - 20.0);
        let y = |kib: u64| top + (1.0 - kib as f64 / 1024.0 / most) * (height - top - 40.0);
        let mut out = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"system-ui,sans-serif\" \
             font-size=\"12\"><style>text{{fill:#5b6570}}.back{{fill:#fff}}@media(prefers-color-scheme:dark){{.back{{fill:#14171b}}\
             text{{fill:#9aa4af}}}}</style><rect class=\"back\" width=\"100%\" height=\"100%\"/>\
             <text x=\"{left}\" y=\"18\">resident memory of each daemon, MiB; dashed lines: SIGKILL</text>"
        );
        for at in &faults.kills {
            let _ = write!(
                out,
                "<line x1=\"{0:.1}\" x2=\"{0:.1}\" y1=\"{top}\" y2=\"{1}\" stroke=\"#b35900\" stroke-dasharray=\"2 5\"/>",
                x(*at),
                height - 40.0
            );
        }
        let nodes = self.all.first().map_or(0, |(_, kib)| kib.len());
        let colours = ["#0b62c4", "#6f42c1", "#1a7f37", "#c4242b", "#9a6700", "#0f7b8a"];
        for node in 0..nodes {
            let points = self
                .all
                .iter()
                .filter_map(|(at, kib)| Some(format!("{:.1},{:.1}", x(*at), y((*kib.get(node)?)?))));
            let colour = colours.get(node % colours.len()).copied().unwrap_or_default();
            let _ = write!(
                out,
                "<polyline fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.5\" points=\"{}\"/>",
                points.collect::<Vec<_>>().join(" ")
            );
        }
        for share in [0.0, 0.5, 1.0] {
            let (mib, at) = (most * share, end * share);
            let _ = write!(
                out,
                "<text x=\"8\" y=\"{:.0}\">{mib:.0}</text><text x=\"{:.0}\" y=\"{:.0}\">{at:.0} s</text>",
                y((mib * 1024.0) as u64) + 4.0,
                x(Duration::from_secs_f64(at)) - 14.0,
                height - 20.0
            );
        }
        out + "</svg>\n"
    }
}

/// Whether the last third of a run took clearly more memory than the first.
fn has_grown([first, last]: [u64; 2]) -> bool {
    last > first + first / 8 + SLACK_KIB
}

/// Reads the resident memory of a process. Returns `None` on systems without `/proc`.
fn resident_kib(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().trim_end_matches("kB").trim().parse().ok()
}

fn listed(counts: &SortedMap<&'static str, u64>) -> String {
    let all: Vec<String> = counts.iter().map(|(name, n)| format!("{n} {name}")).collect();
    if all.is_empty() { "none".into() } else { all.join(", ") }
}

/// Formats a progress line.
pub(super) fn progress(at: Duration, ledger: &SharedLedger, faults: &Faults, samples: &Samples) -> String {
    let (edits, durable, lives) = ledger.counts();
    let (seconds, mib) = (at.as_secs(), samples.last_max() as f64 / 1024.0);
    let memory = if mib > 0.0 { format!("; largest daemon: {mib:.1} MiB") } else { String::new() };
    format!(
        "{}:{:02}  {edits} edits, {durable} durable, {lives} writers started; faults: {}{memory}",
        seconds / 60,
        seconds % 60,
        listed(&faults.counts)
    )
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    seed: u64,
    seconds: f64,
    nodes: usize,
    topology: String,
    docs: usize,
    edits: u64,
    durable: u64,
    lives: u64,
    deletions: usize,
    faults: SortedMap<&'static str, u64>,
    settled_after_seconds: Option<f64>,
    missing: Vec<String>,
    /// The daemons that have refused a delta of another.
    refusals: Vec<String>,
    memory_kib_first_third: u64,
    memory_kib_last_third: u64,
    memory_kib_most_of_any: u64,
    memory_grew: Option<bool>,
}

impl Report {
    pub(super) fn new(
        args: &SoakArgs,
        edits: u64,
        ledger: &SharedLedger,
        faults: &Faults,
        samples: &Samples,
        settled: Option<Duration>,
        mut missing: Vec<String>,
    ) -> Self {
        let [first, last] = samples.thirds();
        let (_, durable, lives) = ledger.counts();
        if durable == 0 {
            missing.push("no edit was reported durable, so nothing was tested".to_owned());
        }
        let long = args.time >= LONG_ENOUGH && first > 0;
        Report {
            seed: args.seed,
            seconds: args.time.as_secs_f64(),
            nodes: args.nodes,
            topology: args.topology.clone(),
            docs: args.docs,
            edits,
            durable,
            lives,
            deletions: ledger.deletions(),
            faults: faults.counts.clone(),
            settled_after_seconds: settled.map(|time| time.as_secs_f64()),
            missing,
            refusals: Vec::new(),
            memory_kib_first_third: first,
            memory_kib_last_third: last,
            memory_kib_most_of_any: samples.most(),
            memory_grew: long.then_some(has_grown([first, last])),
        }
    }

    pub(super) fn with_refusals(self, refusals: Vec<String>) -> Self {
        Report { refusals, ..self }
    }

    pub(super) fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            output::json(self)?;
            return Ok(());
        }
        outln!(
            "{} daemons ({}), {} active documents, {} s, seed {}",
            self.nodes,
            self.topology,
            self.docs,
            self.seconds,
            self.seed
        )?;
        outln!(
            "edits      {} written, {} acknowledged as durable; {} writers started",
            self.edits,
            self.durable,
            self.lives
        )?;
        outln!("deletions  {} acknowledged as durable", self.deletions)?;
        outln!("faults     {}", listed(&self.faults))?;
        match self.settled_after_seconds {
            Some(time) => outln!("converged  {time:.1} s after the last fault")?,
            None => outln!("converged  not within {} s", super::CONVERGE_TIMEOUT.as_secs())?,
        }
        let mib = |kib| kib as f64 / 1024.0;
        let (first, last) = (mib(self.memory_kib_first_third), mib(self.memory_kib_last_third));
        let most = mib(self.memory_kib_most_of_any);
        let verdict = match self.memory_grew {
            None => "run too short to detect a leak",
            Some(true) => "GREW",
            Some(false) => "stable",
        };
        if self.memory_kib_most_of_any == 0 {
            outln!("memory     not measured on this system")?;
        } else {
            outln!(
                "memory     n1 peaked at {first:.1} MiB in the first third and {last:.1} MiB in the last: {verdict}"
            )?;
            outln!("           the largest daemon peaked at {most:.1} MiB")?;
        }
        for what in self.missing.iter().take(20) {
            outln!("MISSING    {what}")?;
        }
        for what in &self.refusals {
            outln!("REFUSED    {what}")?;
        }
        if self.missing.is_empty() {
            outln!("missing    nothing")?;
        }
        Ok(())
    }

    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Report { settled_after_seconds: None, .. } => crate::exit_code::NOT_CONVERGED,
            Report { missing, memory_grew, .. } if !missing.is_empty() || *memory_grew == Some(true) => {
                crate::exit_code::FAILED
            }
            Report { refusals, .. } if !refusals.is_empty() => crate::exit_code::FAILED,
            _ => crate::exit_code::SUCCESS,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The maximum of all daemons hid that the one that is never killed grew.
    #[test]
    fn memory_growth_is_measured_on_the_daemon_that_is_never_killed() {
        let sample = |n: u64| (Duration::from_secs(n), vec![Some(10 * n), Some(1_000)]);
        let samples = Samples { all: (1..=9).map(sample).collect() };
        assert_eq!((samples.thirds(), samples.most()), ([30, 90], 1_000));
    }

    /// A leak of a quarter of the memory and 8 MiB counted as flat.
    #[test]
    fn a_leak_is_not_flat() {
        let mib = |mib: u64| mib << 10;
        assert!(!has_grown([mib(31), mib(35)]) && !has_grown([mib(37), mib(39)]));
        assert!(has_grown([mib(37), mib(45)]));
    }
}
