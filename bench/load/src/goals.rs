//! The goals, and which of them the measured rows reach.

use std::fmt::Write;

use crate::report::{Cells, figure};

/// A figure that a server should reach in some works.
struct Goal {
    works: &'static [&'static str],
    server: &'static str,
    /// See [`figure`]. More is better for edits per second, less for everything else.
    figure: &'static str,
    /// How many times the figure of the best of `others` it may be, or has to be. Without others, the figure itself.
    limit: f64,
    others: &'static [&'static str],
}

const DAEMON: &str = "sync-daemon (durable)";
const BY_HOCUSPOCUS: &str = "sync-daemon, by Hocuspocus (durable)";
const BY_AUTOMERGE: &str = "sync-daemon, by automerge-repo (durable)";
const PACED: &[&str] = &["paced 1->10", "paced 1->100", "paced 1->500"];
const FLAT: &[&str] = &["flat out 1->10", "flat out 1->100", "flat out 1->500"];
const MANY: &[&str] = &["1000 documents, 1/s each", "10000 documents, 1/s each"];
const APART: &[&str] = &["1000 documents, 1/s each, two connections for each"];
const BROADCAST: &[&str] = &["ws-broadcast (limit)"];
const FRAMED: &[&str] = &["ws-framed (limit)"];
const REDIS: &[&str] = &["Redis pub/sub (limit)"];
const HOCUSPOCUS: &[&str] = &["Hocuspocus (debounced)"];
const AUTOMERGE: &[&str] = &["automerge-repo (debounced)"];
const DOCUMENTS: &[&str] =
    &["y-websocket (memory)", "Hocuspocus (debounced)", "automerge-repo (debounced)", "samod (no fsync)"];

const fn goal(
    works: &'static [&'static str],
    server: &'static str,
    figure: &'static str,
    limit: f64,
    others: &'static [&'static str],
) -> Goal {
    Goal { works, server, figure, limit, others }
}

const GOALS: [Goal; 17] = [
    goal(PACED, DAEMON, "p50 ms", 1.5, BROADCAST),
    goal(PACED, DAEMON, "p99 ms", 1.5, BROADCAST),
    goal(PACED, DAEMON, "CPU us/delivery", 2.0, FRAMED),
    goal(PACED, DAEMON, "peak MiB", 2.0, BROADCAST),
    goal(FLAT, DAEMON, "edits/s", 0.5, FRAMED),
    goal(FLAT, DAEMON, "edits/s", 3.0, DOCUMENTS),
    goal(FLAT, DAEMON, "CPU us/delivery", 2.0, FRAMED),
    goal(FLAT, DAEMON, "peak MiB", 2.0, BROADCAST),
    goal(MANY, DAEMON, "p99 ms", 2.0, REDIS),
    goal(MANY, DAEMON, "CPU us/delivery", 2.0, REDIS),
    goal(APART, DAEMON, "KiB of memory", 20.0, &[]),
    goal(&["2000 idle connections"], DAEMON, "KiB of memory", 16.0, &[]),
    goal(&["kill -9"], DAEMON, "promised and lost", 0.0, &[]),
    goal(&["kill -9"], BY_HOCUSPOCUS, "acknowledged and lost", 0.0, &[]),
    goal(FLAT, BY_HOCUSPOCUS, "edits/s", 2.0, HOCUSPOCUS),
    goal(&["flat out 1->100"], BY_AUTOMERGE, "edits/s", 10.0, AUTOMERGE),
    goal(&["paced 1->100"], BY_AUTOMERGE, "p50 ms", 2.0, &[]),
];

impl Goal {
    /// The figure in one work, relative to the others if there are any, and whether that is enough.
    fn reached(&self, rows: &[Cells], work: &str) -> Option<(f64, bool)> {
        let more = self.figure == "edits/s";
        let of = |server: &str| {
            let row = rows.iter().find(|[w, s, ..]| w == work && s == server);
            row.and_then(|row| figure(row, self.figure))
        };
        let best =
            self.others.iter().filter_map(|other| of(other)).reduce(if more { f64::max } else { f64::min });
        let this = of(self.server)? / if self.others.is_empty() { 1.0 } else { best? };
        Some((this, if more { this >= self.limit } else { this <= self.limit }))
    }
}

/// The goals as a Markdown table.
pub fn markdown(rows: &[Cells]) -> String {
    let mut text = "| works | server | figure | goal | reached |\n|---|---|---|---|---|\n".to_owned();
    for goal in &GOALS {
        let reached = goal.works.iter().filter_map(|work| goal.reached(rows, work));
        let reached = reached.map(|(this, yes)| format!("{}: {this:.2}", if yes { "yes" } else { "no" }));
        let _ = writeln!(
            text,
            "| {} | {} | {} | at {} {}{} | {} |",
            goal.works.join("; "),
            goal.server,
            goal.figure,
            if goal.figure == "edits/s" { "least" } else { "most" },
            goal.limit,
            if goal.others.is_empty() { String::new() } else { format!(" times {}", goal.others.join(", ")) },
            reached.collect::<Vec<_>>().join("; ")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::{Parser, ValueEnum};

    use super::*;
    use crate::server::Kind;
    use crate::work::Work;
    use crate::{Args, Command};

    /// A work or server with another name would silently have no result.
    #[test]
    fn every_goal_names_works_that_its_servers_run() {
        let Command::Run(args) = Args::parse_from(["load", "run"]).command else { unreachable!() };
        let runs = |name: &str, work: &str| {
            let server = Kind::value_variants().iter().find(|server| server.name() == name).expect(name);
            Work::all(*server, &args).iter().any(|other| other.to_string() == work)
        };
        for goal in &GOALS {
            for work in goal.works {
                assert!(runs(goal.server, work), "{work}, {}", goal.server);
                assert!(goal.others.iter().all(|other| runs(other, work)), "{work}, {:?}", goal.others);
            }
        }
    }
}
