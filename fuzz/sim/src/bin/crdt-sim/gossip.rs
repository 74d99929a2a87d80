//! Measures the cost of an edit on many topologies, and compares it with flooding and Plumtree.

use std::fmt::Write as _;
use std::process::ExitCode;

use crate::bars::{self, Group};
use crate::{Row, csv, ratio, stages, write_files};
use crdt_sim::network::{Plan, Topology, run};

/// A topology, and Plumtree's results on a similar one: content messages relative to the minimum, and stretch.
struct Graph {
    topology: Topology,
    nodes: usize,
    plumtree: Option<(&'static str, f64)>,
}

/// The Plumtree figures come from the state machine of iroh-gossip 0.101, run with 2,000 edits at 20 per second
/// on links of 5 to 60 ms, with every node writing.
const GRAPHS: [Graph; 10] = [
    Graph { topology: Topology::Line, nodes: 16, plumtree: None },
    Graph { topology: Topology::Ring, nodes: 16, plumtree: Some(("1.10, 1.6", 1.10)) },
    Graph { topology: Topology::Star, nodes: 16, plumtree: None },
    Graph { topology: Topology::Tree, nodes: 31, plumtree: None },
    Graph { topology: Topology::Mesh, nodes: 16, plumtree: Some(("1.00, 1.57", 1.00)) },
    Graph { topology: Topology::Grid, nodes: 64, plumtree: Some(("1.67, 2.3", 1.67)) },
    Graph { topology: Topology::Random, nodes: 64, plumtree: None },
    Graph { topology: Topology::Regular4, nodes: 64, plumtree: Some(("1.79, 2.9", 1.79)) },
    Graph { topology: Topology::Regular6, nodes: 128, plumtree: Some(("2.23, 3.2", 2.23)) },
    Graph { topology: Topology::ScaleFree, nodes: 128, plumtree: None },
];

/// The topologies for ten thousand nodes. Those with long paths get low latencies, so that an edit arrives within a minute.
const LARGE: [(Topology, (u64, u64)); 5] = [
    (Topology::Random, (1, 30)),
    (Topology::ScaleFree, (1, 30)),
    (Topology::Tree, (1, 30)),
    (Topology::Ring, (0, 3)),
    (Topology::Line, (0, 3)),
];

/// Runs all simulations, and writes the tables and plots to `folder`.
pub(crate) fn table(folder: &str) -> ExitCode {
    let mut rows = Vec::new();
    for graph in &GRAPHS {
        let plan = Plan {
            topology: graph.topology,
            nodes: graph.nodes,
            writers: graph.nodes,
            edits: 2_000,
            every_ms: 50,
            churn_s: 60,
            latency_ms: (5, 60),
            ..Plan::default()
        };
        if let Err(code) = add(&mut rows, plan) {
            return code;
        }
    }
    let busy = Plan {
        topology: Topology::Mesh,
        writers: 20,
        edits: 20_000,
        every_ms: 1,
        at_once: 4,
        processors: 2,
        service_us: 200,
        ..Plan::default()
    };
    if let Err(code) = add(&mut rows, Plan { churn_s: 0, ..busy }) {
        return code;
    }
    for (topology, latency_ms) in LARGE {
        let plan =
            Plan { topology, nodes: 10_000, latency_ms, every_ms: 6_000, churn_s: 0, ..Plan::default() };
        if let Err(code) = add(&mut rows, plan) {
            return code;
        }
    }
    let (graphs, rest) = rows.split_at(GRAPHS.len());
    let (busy, large) = rest.split_at(1);
    let text = markdown(graphs, busy, large);
    say!("{text}");
    write_files([
        (format!("{folder}/gossip.md"), text),
        (format!("{folder}/gossip.csv"), csv(&rows)),
        (format!("{folder}/gossip.svg"), plot(graphs)),
        (format!("{folder}/gossip-large.svg"), plot_large(large)),
    ])
}

fn add(rows: &mut Vec<Row>, plan: Plan) -> Result<(), ExitCode> {
    eprintln!("{} of {}", plan.topology.name(), plan.nodes);
    match run(&plan, |_| ()) {
        Ok(report) => {
            rows.push(Row { plan, report });
            Ok(())
        }
        Err(broken) => {
            eprintln!("BROKEN {} of {}: {broken}", plan.topology.name(), plan.nodes);
            Err(ExitCode::FAILURE)
        }
    }
}

/// Returns the content messages of flooding, relative to the minimum. Each node forwards on all links but the incoming one.
fn flood(row: &Row) -> f64 {
    let least = (row.plan.nodes - 1) as f64;
    (2.0 * row.report.links as f64 - least) / least
}

/// Returns a sentence that names the rows with undelivered edits, if there are any.
fn undelivered<'a>(rows: impl Iterator<Item = &'a Row>) -> String {
    let lacks = |row: &&Row| stages(&row.report).any(|(_, stage)| stage.delivered < 1.0);
    let names = rows.filter(lacks).map(|row| format!("{} {}", row.plan.topology.name(), row.plan.nodes));
    match names.collect::<Vec<_>>().join(", ").as_str() {
        "" => "Every row delivered everything.".to_owned(),
        names => format!("NOT everything was delivered in: {names}."),
    }
}

fn markdown(graphs: &[Row], busy: &[Row], large: &[Row]) -> String {
    let undelivered = undelivered([graphs, busy, large].into_iter().flatten());
    let mut out = format!(
        "# Gossip\n\nBy `cargo run --release -p crdt-sim -- gossip`, which simulates nodes of this crate in virtual time.\n\
         Frames: content frames for each edit, relative to the least possible, N - 1. Stretch: the mean time of arrival, relative to\n\
         the shortest path. Control: other frames for each edit. {undelivered}\n\n\
         ## Every node writes, 20 edits a second, links of 5 to 60 ms\n\n\
         Churn: a link fails every second, for three seconds each. Copies: how often each event arrived at a node on average; 1 means\n\
         never twice. Then a tenth of the nodes is killed. Plumtree: the state machine of iroh-gossip 0.101 on graphs of the same kind,\n\
         run separately.\n\n\
         | graph | links | flood | Plumtree: frames, stretch | frames | stretch | control | bytes | churn: copies | stretch | p99 ms | killed: frames | stretch |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    for (row, graph) in graphs.iter().zip(&GRAPHS) {
        let Row { plan, report } = row;
        let (quiet, churn, killed) = (&report.quiet, &report.churn, &report.killed);
        let _ = writeln!(
            out,
            "| {} {} | {} | {:.2} | {} | {:.3} | {:.3} | {:.1} | {:.0} | {:.3} | {:.2} | {:.0} | {:.3} | {:.3} |",
            plan.topology.name(),
            plan.nodes,
            report.links,
            flood(row),
            graph.plumtree.map_or("", |(text, _)| text),
            ratio(quiet),
            quiet.stretch,
            quiet.control_per_edit,
            quiet.bytes_per_edit,
            churn.copies,
            churn.stretch,
            churn.p99_ms,
            ratio(killed),
            killed.stretch,
        );
    }
    out.push_str("\n![frames of each edit](gossip.svg)\n");
    out.push_str(
        "\n## Overload: 20 fully linked nodes on two processors, 4,000 edits a second\n\n\
         | graph | frames | copies | mean ms | p99 ms |\n|---|---|---|---|---|\n",
    );
    for Row { plan, report } in busy {
        let quiet = &report.quiet;
        let _ = writeln!(
            out,
            "| {} {} | {:.3} | {:.3} | {:.0} | {:.0} |",
            plan.topology.name(),
            plan.nodes,
            ratio(quiet),
            quiet.copies,
            quiet.mean_ms,
            quiet.p99_ms
        );
    }
    out.push_str(
        "\n## 10,000 nodes, ten of which write; then a tenth is killed\n\n\
         An edit has converged when the last reachable node has it; the slowest edit counts. Killed nodes split a line or a ring into\n\
         pieces, and an edit then reaches only its own piece.\n\n\
         | graph | links | frames | control | hops | mean ms | converged, ms | stretch | killed: frames | control | hops | mean ms | converged, ms | all agree after faults, ms |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    for row in large {
        let Row { plan, report } = row;
        let (quiet, killed) = (&report.quiet, &report.killed);
        let _ = writeln!(
            out,
            "| {} | {} | {:.4} | {:.0} | {:.1} | {:.0} | {:.0} | {:.3} | {:.4} | {:.0} | {:.1} | {:.0} | {:.0} | {} |",
            plan.topology.name(),
            report.links,
            ratio(quiet),
            quiet.control_per_edit,
            quiet.hops,
            quiet.mean_ms,
            quiet.max_ms,
            quiet.stretch,
            ratio(killed),
            killed.control_per_edit,
            killed.hops,
            killed.mean_ms,
            killed.max_ms,
            report.settled_ms,
        );
    }
    out.push_str("\n![until all nodes have an edit](gossip-large.svg)\n");
    out
}

fn plot(rows: &[Row]) -> String {
    let groups = rows.iter().zip(&GRAPHS).map(|(row, graph)| Group {
        names: [row.plan.topology.name().to_owned(), row.plan.nodes.to_string()],
        bars: vec![
            Some(ratio(&row.report.quiet)),
            Some(row.report.churn.copies),
            Some(ratio(&row.report.killed)),
            Some(flood(row)),
            graph.plumtree.map(|(_, frames)| frames),
        ],
    });
    bars::svg(
        "content frames per edit / (N - 1), every node writing",
        &["quiet", "a link fails every second", "a tenth killed", "flood", "Plumtree (iroh)"],
        &groups.collect::<Vec<_>>(),
    )
}

fn plot_large(rows: &[Row]) -> String {
    let groups = rows.iter().map(|Row { plan, report }| Group {
        names: [plan.topology.name().to_owned(), plan.nodes.to_string()],
        bars: [&report.quiet, &report.killed].map(|stage| Some(stage.max_ms)).to_vec(),
    });
    bars::svg(
        "ms until the last node has an edit",
        &["all nodes", "a tenth killed"],
        &groups.collect::<Vec<_>>(),
    )
}
