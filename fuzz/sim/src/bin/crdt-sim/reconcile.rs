//! Measures the cost for two repositories to find which of their documents differ.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::process::ExitCode;

use crate::options::{at_least, folder};
use crate::write_files;
use crdt::sync::reconcile::{Index, Item, VersionHash, simulate, simulate_sketch};
use crdt::sync::sketch::Sketch;
use crdt::sync::{DocId, Fleet, Kind, Lane};

/// The number of lanes in a daemon.
const LANES: u8 = 8;
/// The number of trials for each row. Each trial changes different documents.
const TIMES: u64 = 200;

/// The index and sketch that a daemon keeps for a repository or for one lane.
#[derive(Clone)]
struct Repository {
    index: Index,
    sketch: Sketch,
}

impl Repository {
    fn new() -> Self {
        Repository { index: Index::default(), sketch: Sketch::new(Fleet::of("fleet")) }
    }

    /// Inserts `item`, replacing `old`.
    fn put(&mut self, old: Option<Item>, item: Item) {
        self.index.set(item);
        old.into_iter().for_each(|old| self.sketch.remove(old));
        self.sketch.add(item);
    }
}

/// A repository, both as a whole and split into lanes.
#[derive(Clone)]
struct Lanes {
    whole: Repository,
    lanes: Vec<Repository>,
}

impl Lanes {
    /// Sets document `n` to one of its two versions. `was` is its previous version, if it existed.
    fn put(&mut self, n: usize, version: bool, was: Option<bool>) {
        let Some((doc, item)) = item(n, version) else { return };
        let old = was.and_then(|was| self::item(n, was)).map(|(_, old)| old);
        self.whole.put(old, item);
        let lane = self.lanes.get_mut(usize::from(Lane::of(&doc, LANES)));
        lane.into_iter().for_each(|lane| lane.put(old, item));
    }
}

/// The bytes and round trips of each trial, sorted by bytes.
#[derive(Default)]
struct Costs(Vec<(usize, f64)>);

impl Costs {
    fn add(&mut self, cost: Option<(usize, f64)>) {
        self.0.extend(cost);
        self.0.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
    }

    /// Returns the median and the maximum of the bytes.
    fn bytes(&self) -> Option<(usize, usize)> {
        Some((self.0.get(self.0.len() / 2)?.0, self.0.last()?.0))
    }

    /// Returns the median and the maximum of the round trips.
    fn trips(&self) -> Option<(f64, f64)> {
        let mut trips: Vec<f64> = self.0.iter().map(|cost| cost.1).collect();
        trips.sort_by(f64::total_cmp);
        Some((*trips.get(trips.len() / 2)?, *trips.last()?))
    }
}

/// The costs for two repositories with `documents` documents, of which `changed` differ.
struct Row {
    documents: usize,
    changed: usize,
    sketch: Costs,
    /// The cost when eight lanes reconcile in parallel, as they do between two daemons.
    sketch_in_lanes: Costs,
    ranges: Costs,
    ranges_in_lanes: Costs,
    list: f64,
    least: f64,
}

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A folder in which to also write reconcile.md, .csv and .svg; or else the first N
    #[arg(value_name = "FOLDER", value_parser = folder_or_size, allow_hyphen_values = true)]
    first: Option<First>,
    /// Numbers of documents; by default, 1000 10000 100000 1000000
    #[arg(value_name = "N", value_parser = at_least::<1>)]
    sizes: Vec<usize>,
}

#[derive(Clone)]
enum First {
    Folder(String),
    Size(usize),
}

fn folder_or_size(value: &str) -> Result<First, String> {
    let is_number = value.parse::<usize>().is_ok();
    if is_number { at_least::<1>(value).map(First::Size) } else { folder(value).map(First::Folder) }
}

/// Prints the cost for each size and number of changed documents. Given a folder, also writes files there.
pub(crate) fn table(options: &Options) -> ExitCode {
    let mut sizes = options.sizes.clone();
    let mut folder = None;
    match &options.first {
        Some(First::Folder(name)) => folder = Some(name),
        Some(First::Size(size)) => sizes.insert(0, *size),
        None => {}
    }
    if sizes.is_empty() {
        sizes = vec![1_000, 10_000, 100_000, 1_000_000];
    }
    let rows: Vec<Row> = sizes.into_iter().flat_map(measure).collect();
    let text = markdown(&rows);
    say!("{text}");
    let files = folder.map(|folder| {
        [
            (format!("{folder}/reconcile.md"), text),
            (format!("{folder}/reconcile.csv"), csv(&rows)),
            (format!("{folder}/reconcile.svg"), plot(&rows)),
        ]
    });
    write_files(files.into_iter().flatten())
}

fn measure(documents: usize) -> Vec<Row> {
    let mut before = Lanes { whole: Repository::new(), lanes: vec![Repository::new(); usize::from(LANES)] };
    (0..documents).for_each(|n| before.put(n, false, None));
    let mut after = before.clone();
    let changes = [0, 1, 10, 100, 1_000].into_iter().filter(|changed| *changed <= documents);
    changes.map(|changed| compare(&before, &mut after, documents, changed)).collect()
}

fn by_ranges(a: &Repository, b: &Repository) -> (usize, f64) {
    let cost = simulate(&a.index, &b.index).2;
    (cost.bytes, cost.turns as f64 / 2.0)
}

fn by_sketch(a: &Repository, b: &Repository) -> Option<(usize, f64)> {
    let cost = simulate_sketch(&a.sketch, &b.sketch)?;
    Some((cost.bytes, cost.turns as f64 / 2.0))
}

/// Returns the total bytes of all lanes, and the round trips of the slowest lane.
fn together(costs: impl Iterator<Item = (usize, f64)>) -> (usize, f64) {
    costs.fold((0, 0.0), |sum, cost| (sum.0 + cost.0, cost.1.max(sum.1)))
}

fn compare(before: &Lanes, after: &mut Lanes, documents: usize, changed: usize) -> Row {
    let (n, k) = (documents as f64, changed as f64);
    // Identifying k of n documents takes log2 of the binomial coefficient in bits. This is Stirling's approximation.
    let least = if changed == 0 { 0.0 } else { k * ((n / k).log2() + std::f64::consts::LOG2_E) / 8.0 };
    let mut row = Row {
        documents,
        changed,
        sketch: Costs::default(),
        sketch_in_lanes: Costs::default(),
        ranges: Costs::default(),
        ranges_in_lanes: Costs::default(),
        list: n * 16.0,
        least,
    };
    for time in 0..if changed.is_multiple_of(documents) { 1 } else { TIMES } {
        let chosen = choose(time, documents, changed);
        chosen.iter().for_each(|n| after.put(*n, true, Some(false)));
        let pairs = || before.lanes.iter().zip(&after.lanes);
        row.sketch.add(by_sketch(&before.whole, &after.whole));
        let sketched: Option<Vec<_>> = pairs().map(|(a, b)| by_sketch(a, b)).collect();
        row.sketch_in_lanes.add(sketched.map(|costs| together(costs.into_iter())));
        row.ranges.add(Some(by_ranges(&before.whole, &after.whole)));
        row.ranges_in_lanes.add(Some(together(pairs().map(|(a, b)| by_ranges(a, b)))));
        chosen.iter().for_each(|n| after.put(*n, false, Some(true)));
    }
    row
}

/// Chooses the documents to change. Each trial gets a different choice.
fn choose(time: u64, documents: usize, changed: usize) -> BTreeSet<usize> {
    let mut state = time;
    let mut chosen = BTreeSet::new();
    while chosen.len() < changed {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        chosen.insert((state >> 33) as usize % documents);
    }
    chosen
}

/// Returns the id and item of a synthetic document, in its first or second version.
fn item(n: usize, changed: bool) -> Option<(DocId, Item)> {
    let doc: DocId = format!("folder/document-{n}").parse().ok()?;
    let version = [(crdt::ReplicaId::from_u128(7), 1 + u64::from(changed))].into_iter().collect();
    let item = Item::new(&doc, Kind::DOC, VersionHash::of(&version));
    Some((doc, item))
}

fn markdown(rows: &[Row]) -> String {
    let mut out = format!(
        "# Finding what differs\n\nBy `cargo run --release -p crdt-sim -- reconcile bench/results`: bytes of all frames in both directions, and\n\
         round trips, until both sides know which documents differ, without sending their names. Each figure is the median of {TIMES}\n\
         runs in which different documents were changed, followed by the maximum where it is not the same. Peers that have met\n\
         since both were started only name what has changed since then; besides the names, this takes only their digests, as in the\n\
         rows without changes. In lanes: the documents are spread over eight nodes that work in parallel, as in a daemon. List: 16\n\
         bytes for each document. Least: the theoretical minimum to say which documents differ.\n\n\
         | documents | changed | sketch: bytes | round trips | in lanes: bytes | round trips | ranges: bytes | round trips | in lanes: bytes | round trips | list | least |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    for row in rows {
        let _ = write!(out, "| {} | {} |", row.documents, row.changed);
        for costs in [&row.sketch, &row.sketch_in_lanes, &row.ranges, &row.ranges_in_lanes] {
            let (bytes, trips) = (shown(costs.bytes()), shown(costs.trips()));
            let _ = write!(out, " {bytes} | {trips} |");
        }
        let _ = writeln!(out, " {:.0} | {:.0} |", row.list, row.least);
    }
    out
}

fn shown<N: PartialEq + std::fmt::Display>(of: Option<(N, N)>) -> String {
    match of {
        Some((median, most)) if median == most => format!("{median}"),
        Some((median, most)) => format!("{median}, {most}"),
        None => String::new(),
    }
}

fn csv(rows: &[Row]) -> String {
    let mut out = String::from("documents,changed,method,bytes,most_bytes,round_trips,most_round_trips\n");
    for row in rows {
        let (n, k) = (row.documents, row.changed);
        let methods = [
            ("sketch", &row.sketch),
            ("sketch in lanes", &row.sketch_in_lanes),
            ("ranges", &row.ranges),
            ("ranges in lanes", &row.ranges_in_lanes),
        ];
        for (name, costs) in methods {
            if let (Some((bytes, most)), Some((trips, most_trips))) = (costs.bytes(), costs.trips()) {
                let _ = writeln!(out, "{n},{k},{name},{bytes},{most},{trips},{most_trips}");
            }
        }
        let _ =
            writeln!(out, "{n},{k},list,{0},{0},0.5,0.5\n{n},{k},least,{1:.0},{1:.0},,", row.list, row.least);
    }
    out
}

const COLOURS: [(&str, &str); 5] = [
    ("list", "#b0b0b0"),
    ("ranges in lanes", "#d9822b"),
    ("sketch in lanes", "#8f5fb0"),
    ("sketch", "#3b6fb6"),
    ("least", "#4f9d69"),
];

/// Plots bytes against changed documents for the largest repository, on logarithmic axes.
fn plot(rows: &[Row]) -> String {
    let most = rows.iter().map(|row| row.documents).max().unwrap_or(1);
    let rows: Vec<&Row> = rows.iter().filter(|row| row.documents == most && row.changed > 0).collect();
    let x = |changed: usize| 60.0 + (changed as f64).log10() * 130.0;
    let y = |bytes: f64| 330.0 - bytes.max(1.0).log10() * 40.0;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"560\" height=\"370\" font-family=\"sans-serif\" font-size=\"11\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n\
         <text x=\"10\" y=\"16\" font-size=\"12\">bytes to find k changed of {most} documents</text>\n"
    );
    for power in 0..8 {
        let (bytes, at) = (10f64.powi(power), y(10f64.powi(power)));
        let _ = writeln!(
            out,
            "<line x1=\"60\" y1=\"{at}\" x2=\"470\" y2=\"{at}\" stroke=\"#eee\"/><text x=\"8\" y=\"{}\">{bytes}</text>",
            at + 4.0
        );
    }
    for row in &rows {
        let _ = writeln!(out, "<text x=\"{}\" y=\"350\">k = {}</text>", x(row.changed) - 10.0, row.changed);
    }
    for (name, colour) in COLOURS {
        let bytes = |row: &Row| match name {
            "list" => Some(row.list),
            "ranges in lanes" => row.ranges_in_lanes.bytes().map(|(bytes, _)| bytes as f64),
            "sketch in lanes" => row.sketch_in_lanes.bytes().map(|(bytes, _)| bytes as f64),
            "sketch" => row.sketch.bytes().map(|(bytes, _)| bytes as f64),
            _ => Some(row.least),
        };
        let points: Vec<(f64, f64)> =
            rows.iter().filter_map(|row| Some((x(row.changed), y(bytes(row)?)))).collect();
        let line: Vec<String> = points.iter().map(|(x, y)| format!("{x:.0},{y:.1}")).collect();
        let _ = writeln!(
            out,
            "<polyline fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\" points=\"{}\"/>",
            line.join(" ")
        );
        if let Some((x, y)) = points.last() {
            let _ =
                writeln!(out, "<text x=\"{}\" y=\"{}\" fill=\"{colour}\">{name}</text>", x + 8.0, y + 4.0);
        }
    }
    out.push_str("</svg>\n");
    out
}
