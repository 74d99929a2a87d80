//! Every way in which a small network of sync nodes can run: all connected graphs of up to four nodes, edits at any of
//! them, links that break and come back, programs that crash with what was not yet on their disk.
//!
//! The states are those of the real [`Node`](crdt::sync::Node), not of a description of it.

use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use clap::Parser;
use crdt::sync::InjectedBug;
use stateright::{Checker, HasDiscoveries, Model};
use verify::model::{AGREE, Graph, Network, RECOVER, SAFE, Scope, graphs};

/// States are small, and most are dropped at once.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DETAILS: &str = "\
What may happen, in any order and at any moment: edits at any node, messages that arrive late, timers, links that break
with what is in flight and come back, programs that are killed and lose what their disk had not synced. What was lost is
sent again, and edits come by several ways: `again` counts how often something arrived that was there already.
A network is `warm` if all nodes have met and written before, and `hasty` if timers also run out while messages are on their way.
What must hold: no node has an event without those before it, or one that nobody wrote; what a peer was told is safe is
on that disk; when nothing moves any more, all that are connected agree; and from every state (every eighth is tried) a fair schedule leads there
in a bounded number of steps. Repair by comparing everything now and then is switched off, so that nothing hides behind it.

Then the checker is checked: the two mistakes of the protocol's first draft are planted, and it must find both; with --brief, one.
Exit code: 0 as it must be, 1 not, 2 wrong usage.";

/// Explores the states of small networks of sync nodes, on all connected graphs, and says for each whether it got to the end.
#[derive(Parser)]
#[command(after_help = DETAILS)]
struct Options {
    /// Explore graphs of up to so many nodes, 2 to 4
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u8).range(2..=4))]
    nodes: u8,
    /// Stop exploring a network after this time
    #[arg(long = "for", value_name = "SECONDS", default_value = "60", value_parser = verify::seconds)]
    time: Duration,
    /// Explore less, as a check for every change
    #[arg(long)]
    brief: bool,
    /// Only check the checker
    #[arg(long)]
    planted: bool,
    /// Print one line of JSON for each network
    #[arg(long)]
    json: bool,
}

/// What exploring one graph came to.
struct Explored {
    states: usize,
    again: u64,
    depth: usize,
    took: Duration,
    whole: bool,
    /// The property that does not hold, and how to get there.
    broken: Option<(&'static str, Vec<String>)>,
}

fn explore(network: Network, most: Duration) -> Explored {
    let started = Instant::now();
    // At least two: a single one never looks at the time.
    let threads = std::thread::available_parallelism().map_or(1, usize::from).max(2);
    let checker = network
        .checker()
        .threads(threads)
        .timeout(most)
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();
    let broken = [SAFE, AGREE, RECOVER].into_iter().find_map(|name| {
        let path = checker.discovery(name)?;
        let how = checker.model().unsafe_node(path.last_state()).map(|(i, how)| format!("node {i}: {how}"));
        Some((name, path.into_actions().iter().map(|action| format!("{action:?}")).chain(how).collect()))
    });
    let took = started.elapsed();
    Explored {
        states: checker.unique_state_count(),
        again: checker.model().again.load(Ordering::Relaxed),
        depth: checker.max_depth(),
        took,
        whole: broken.is_none() && took < most,
        broken,
    }
}

fn say(graph: &Graph, scope: &Scope, explored: &Explored, json: bool) {
    let Explored { states, again, depth, took, whole, broken } = explored;
    let outcome = match (broken, whole) {
        (Some((name, _)), _) => name,
        (None, true) => "holds",
        (None, false) => "time is over",
    };
    if json {
        println!(
            "{{\"graph\":\"{}\",\"scope\":\"{scope}\",\"states\":{states},\"again\":{again},\"depth\":{depth},\"seconds\":{:.3},\
             \"outcome\":\"{outcome}\"}}",
            graph.name,
            took.as_secs_f64()
        );
        return;
    }
    println!(
        "{:10} {:44} {states:>9} states, {again:>8} again, {depth:>3} deep, {:>6.1} s  {outcome}",
        graph.name,
        scope.to_string(),
        took.as_secs_f64()
    );
    if let Some((_, path)) = broken {
        path.iter().for_each(|action| println!("    {action}"));
    }
}

fn main() -> ExitCode {
    let options = Options::parse();
    let (mut good, mut states, mut whole) = (true, 0, true);
    for graph in graphs(usize::from(options.nodes)).filter(|_| !options.planted) {
        for scope in scopes(graph.nodes, options.brief) {
            let explored = explore(Network::new(graph.clone(), scope, None), options.time);
            say(&graph, &scope, &explored, options.json);
            good &= explored.broken.is_none();
            states += explored.states;
            whole &= explored.whole;
        }
    }
    if !options.json && !options.planted {
        println!("{states} states in all{}", if whole { "" } else { ", some networks not to the end" });
    }
    let planted: &[InjectedBug] = if options.brief {
        &[InjectedBug::ClosedWant]
    } else {
        &[InjectedBug::ClosedWant, InjectedBug::PrunedSource]
    };
    for mistake in planted.iter().copied() {
        let found = plant(mistake, &options);
        if found.is_none() {
            println!("{mistake:?} was planted and NOT FOUND: this checker finds nothing");
        }
        good &= found.is_some();
    }
    ExitCode::from(u8::from(!good))
}

/// What may happen on a graph of so many nodes; what has fewer states comes first.
fn scopes(nodes: usize, brief: bool) -> Vec<Scope> {
    let scope = |edits, cuts, crashes| Scope { edits, cuts, crashes, ..Scope::default() };
    let hasty = |scope| Scope { hasty: true, ..scope };
    let mut scopes = vec![scope(1, 0, 0), scope(2, 0, 0), scope(1, 1, 0), scope(1, 0, 1)];
    if !brief {
        scopes.extend([scope(2, 1, 0), hasty(scope(2, 1, 0))]);
    }
    if nodes == 2 {
        scopes.extend([Scope { cold: true, ..scope(2, 1, 0) }, scope(2, 2, 0), hasty(scope(2, 1, 1))]);
    }
    scopes
}

/// Looks for a planted mistake on small graphs; what finds it.
fn plant(mistake: InjectedBug, options: &Options) -> Option<()> {
    for graph in graphs(3) {
        // Cold: a start where all is known would have met the mistake already.
        let scope = Scope { cold: true, hasty: true, edits: 2, cuts: 1, ..Scope::default() };
        // Ends when it is found, whatever time the others are given.
        let network = Network::new(graph.clone(), scope, Some(mistake));
        let explored = explore(network, options.time.max(Duration::from_secs(600)));
        let Some((name, path)) = &explored.broken else { continue };
        if !options.json {
            println!(
                "planted {mistake:?}: found on {}, {name}, after {} states, in {} steps: {}",
                graph.name,
                explored.states,
                path.len(),
                path.join(", ")
            );
        }
        return Some(());
    }
    None
}

#[test]
fn a_pair_is_explored_to_the_end() {
    let scope = Scope { edits: 2, hasty: true, ..Scope::default() };
    let pair = graphs(2).next().unwrap();
    let explored = explore(Network::new(pair, scope, None), Duration::from_secs(600));
    assert_eq!(explored.broken, None);
    assert!(explored.whole && explored.states > 100, "{} states", explored.states);
}
