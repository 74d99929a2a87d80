//! `load scale`: what each daemon receives and holds when more daemons share the same clients and edits.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use super::costs::{self, SETTLE};
use super::database::{Activity, REPORTED_WITHIN};
use super::engines::{Engines, Program};
use super::metrics::Metrics;
use super::traffic::{Load, Traffic};
use super::{count, figure, print_table, step};
use crate::server::Server;

/// The seed of the clients' placement, which is the same in every run.
const SEED: u64 = 1;
/// The counters that are read from each daemon, and their columns.
const COUNTERS: [(&str, &str); 4] = [
    ("bus_messages_total{direction=\"in\"}", "Messages received"),
    ("bus_bytes_total{direction=\"in\"}", "Bytes received"),
    ("bus_messages_total{direction=\"out\"}", "Messages published"),
    ("bus_bytes_total{direction=\"out\"}", "Bytes published"),
];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The path of the daemon
    #[arg(long, default_value = "../../target/release/sync-daemon")]
    daemon: PathBuf,
    /// Numbers of daemons, each for one run
    #[arg(long, value_delimiter = ',', default_value = "2,4,8")]
    daemons: Vec<NonZeroUsize>,
    /// The number of documents
    #[arg(long, default_value = "2000")]
    docs: NonZeroUsize,
    /// The number of readers of each document, which also has one writer
    #[arg(long, default_value = "2")]
    readers: NonZeroUsize,
    /// Edits per second over all documents
    #[arg(long, default_value = "1000")]
    rate: NonZeroU64,
    /// For how many seconds the clients edit in each run
    #[arg(long, default_value = "10")]
    seconds: NonZeroU64,
    /// Leave out the costs of a connection, a document and an idle daemon
    #[arg(long)]
    no_costs: bool,
}

/// One run.
struct Row {
    daemons: Vec<Share>,
    edits: u64,
    activity: Activity,
    database_growth: f64,
}

/// What one daemon has done and holds.
#[derive(Clone, Copy)]
struct Share {
    docs: f64,
    counters: [f64; COUNTERS.len()],
    memory_mib: f64,
}

impl Share {
    async fn of(server: &Server) -> anyhow::Result<Self> {
        let memory_mib = server.anonymous_kib()? as f64 / 1024.0;
        let (metrics, mut counters) = (Metrics::scrape(server.address).await?, [0.0; COUNTERS.len()]);
        for (counter, (series, _)) in counters.iter_mut().zip(COUNTERS) {
            *counter = metrics.value(series)?;
        }
        Ok(Share { docs: metrics.value("documents_in_memory")?, counters, memory_mib })
    }

    async fn of_all(servers: &[Server]) -> anyhow::Result<Vec<Self>> {
        futures_util::future::try_join_all(servers.iter().map(Share::of)).await
    }

    /// The values in the order of their columns.
    fn values(self) -> Vec<f64> {
        [self.docs].into_iter().chain(self.counters).chain([self.memory_mib]).collect()
    }
}

impl Row {
    /// Combines the values of all daemons, column by column.
    fn combine(&self, combine: fn(f64, f64) -> f64) -> Vec<f64> {
        let values = self.daemons.iter().map(|share| share.values());
        values.reduce(|a, b| a.into_iter().zip(b).map(|(a, b)| combine(a, b)).collect()).unwrap_or_default()
    }

    fn means(&self) -> Vec<f64> {
        self.combine(|a, b| a + b).into_iter().map(|sum| sum / self.daemons.len() as f64).collect()
    }
}

pub async fn run(args: &Args) -> anyhow::Result<()> {
    let program = Program::Daemon(&args.daemon);
    program.check()?;
    let (engines, mut rows) = (Engines::start()?, Vec::new());
    for daemons in &args.daemons {
        let measurement = measure(args, &engines, daemons.get());
        rows.push(step(&format!("{daemons} daemons"), args.seconds.get(), measurement).await?);
    }
    let clients = args.docs.get() * (args.readers.get() + 1);
    println!(
        "Daemons on {}, with {} clients of {} documents, and {} edits in {} s.\n",
        engines.versions()?,
        count(clients as u64),
        count(args.docs.get() as u64),
        count(args.rate.get() * args.seconds.get()),
        args.seconds
    );
    print_shares(&rows, clients);
    print_database(&rows);
    if !args.no_costs {
        step("the costs of connections and documents", 0, costs::measure(&engines, program, args.docs.get()))
            .await?
            .print();
    }
    Ok(())
}

async fn measure(args: &Args, engines: &Engines, daemons: usize) -> anyhow::Result<Row> {
    let database = engines.database()?;
    let servers = engines.servers(Program::Daemon(&args.daemon), &database, daemons).await?;
    let idle = Share::of_all(&servers).await?;
    let mut traffic = Traffic::connect(&place(&servers, args.docs.get(), args.readers.get() + 1)).await?;
    // The first edit creates each document, which the costs of later edits should not include.
    traffic.run(Load::Window(1), Duration::ZERO).await?;
    tokio::time::sleep(REPORTED_WITHIN).await;

    let (before, activity, bytes) = (Share::of_all(&servers).await?, database.activity()?, database.bytes()?);
    let delivered = traffic.run(Load::Rate(args.rate.get()), Duration::from_secs(args.seconds.get())).await?;
    tokio::time::sleep(SETTLE).await;
    let after = Share::of_all(&servers).await?;
    drop(servers);

    let share = |daemon: usize| Share {
        docs: after[daemon].docs,
        counters: std::array::from_fn(|at| after[daemon].counters[at] - before[daemon].counters[at]),
        memory_mib: after[daemon].memory_mib - idle[daemon].memory_mib,
    };
    Ok(Row {
        daemons: (0..daemons).map(share).collect(),
        edits: delivered.edits(),
        activity: database.final_activity().await?.since(activity),
        database_growth: database.bytes()? as f64 - bytes as f64,
    })
}

/// Gives each server the same number of clients, at random, as a load balancer that knows nothing of documents does.
fn place<T>(servers: &[T], docs: usize, clients_per_doc: usize) -> Vec<Vec<&T>> {
    let mut places = Vec::from_iter(servers.iter().cycle().take(docs * clients_per_doc));
    fastrand::Rng::with_seed(SEED).shuffle(&mut places);
    places.chunks(clients_per_doc).map(<[_]>::to_vec).collect()
}

fn print_shares(rows: &[Row], clients: usize) {
    let counters = COUNTERS.map(|(_, column)| column);
    let columns = [&["Daemons", "Clients", "Documents"], &counters[..], &["Memory above idle, MiB"]].concat();
    let cells = |row: &Row, clients: f64, values: Vec<f64>| {
        let figures = std::iter::once(clients).chain(values).map(figure);
        Vec::from_iter(std::iter::once(row.daemons.len().to_string()).chain(figures))
    };
    let clients_each = |row: &Row| clients as f64 / row.daemons.len() as f64;
    println!("The mean of the daemons:\n");
    print_table(0, &columns, rows.iter().map(|row| cells(row, clients_each(row), row.means())));
    println!("The highest value of any daemon:\n");
    print_table(
        0,
        &columns,
        rows.iter().map(|row| cells(row, clients_each(row).ceil(), row.combine(f64::max))),
    );

    let Some(first) = rows.first() else { return };
    let relative = |row: &Row| {
        let ratios = row.means().into_iter().zip(first.means()).map(|(mean, first)| mean / first);
        cells(row, clients_each(row) / clients_each(first), ratios.collect())
    };
    println!("The mean, relative to that of {} daemons:\n", first.daemons.len());
    print_table(
        0,
        &Vec::from_iter(columns.iter().map(|name| name.trim_end_matches(", MiB"))),
        rows.iter().map(relative),
    );
}

fn print_database(rows: &[Row]) {
    let cells = |row: &Row| {
        let Activity { transactions, rows_inserted, rows_updated, wal_bytes } = row.activity;
        let totals = [transactions, rows_inserted, rows_updated, wal_bytes].map(|total| total as f64);
        let per_edit =
            totals.into_iter().chain([row.database_growth]).map(|total| figure(total / row.edits as f64));
        Vec::from_iter(std::iter::once(row.daemons.len().to_string()).chain(per_edit))
    };
    let columns = ["Daemons", "Transactions", "Rows inserted", "Rows updated", "WAL bytes", "Growth, bytes"];
    println!("The database, per edit:\n");
    print_table(0, &columns, rows.iter().map(cells));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_spread_evenly_and_without_regard_to_their_documents() {
        let groups = place(&[0, 1, 2, 3], 4000, 3);
        for server in 0..4 {
            assert_eq!(groups.iter().flatten().filter(|place| ***place == server).count(), 3000);
            // A server has a client of a document with a probability of 1 - (3/4)^3, which makes 2,312 documents.
            let docs = groups.iter().filter(|group| group.contains(&&server)).count();
            assert!((2250..2375).contains(&docs), "{docs}");
        }
    }
}
