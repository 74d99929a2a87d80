//! Load tests for sync servers: latency and throughput with many readers, many documents, clients that are new or were offline,
//! several hops, idle connections, and kills. Each server runs in its own process; its costs are read from `/proc`.

mod automerge;
mod bystander;
mod clock;
mod compaction;
mod crowd;
mod fleet;
mod goals;
mod link;
mod redis;
mod relay;
mod report;
mod run;
mod samod;
mod server;
mod sink;
mod storm;
mod work;
mod works;
mod yjs;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand, ValueEnum};
use report::Row;
use server::{Kind, Programs};
use work::{WORDS, Work};
use works::Bench;

/// The time limit for one work on one server.
const WORK_WITHIN: Duration = Duration::from_secs(180);

#[derive(Debug, Parser)]
#[command(about)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run works and print the measurements
    Run(RunArgs),
    /// Compare two daemons with two Hocuspocus servers, on PostgreSQL and Redis
    Fleet(fleet::compare::Args),
    /// Count what each daemon of a fleet receives and holds, with more and more daemons for the same clients
    Scale(fleet::scale::Args),
    /// Write load.md and load.svg in this folder again, from its load.csv
    Report { results: PathBuf },
    /// Run a relay that does not look at what it forwards
    Relay {
        #[arg(long)]
        listen: SocketAddr,
        /// Pack all messages that wait for a connection into one
        #[arg(long)]
        framed: bool,
    },
    /// Run a samod server
    Samod {
        #[arg(long)]
        listen: SocketAddr,
        #[arg(long)]
        data_dir: PathBuf,
        /// Other samod servers to link to
        #[arg(long = "peer")]
        peers: Vec<samod::Url>,
    },
}

#[derive(Debug, clap::Args)]
struct RunArgs {
    /// The works to run [default: all]
    #[arg(value_parser = WORDS)]
    works: Vec<String>,
    /// The servers to test [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    servers: Vec<Kind>,
    /// The path of the daemon
    #[arg(long, default_value = "../../target/release/sync-daemon")]
    daemon: PathBuf,
    /// The folder with the scripts of the other servers and their npm packages
    #[arg(long, default_value = "peers")]
    peers: PathBuf,
    /// The folder for the servers' data; must be on a real disk for realistic durability costs
    #[arg(long)]
    scratch: Option<PathBuf>,
    /// How many seconds paced works last; also the limit for works at full speed
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Numbers of subscribers for the works with one document
    #[arg(long, value_delimiter = ',', default_values_t = [10, 100, 500])]
    readers: Vec<usize>,
    /// Numbers of documents with one edit per second each
    #[arg(long, value_delimiter = ',', default_values_t = [1_000, 10_000])]
    docs: Vec<u64>,
    /// Numbers of clients that come back at once
    #[arg(long, value_delimiter = ',', default_values_t = [200, 2_000])]
    returning: Vec<usize>,
    /// For `durable`: edits per second, over all documents
    #[arg(long, default_value_t = 5_000)]
    rate: u64,
    /// For `durable`: numbers of documents
    #[arg(long, value_delimiter = ',', default_values_t = [20, 1_000, 10_000])]
    durable_docs: Vec<u64>,
    /// The maximum number of deliveries at full speed, over all subscribers
    #[arg(long, default_value_t = 3_000_000)]
    deliveries: u64,
    /// Also write load.md, load.csv and load.svg into this folder; rows of works and servers that did not run are kept
    #[arg(long)]
    results: Option<PathBuf>,
}

fn main() -> anyhow::Result<()> {
    // Thousands of connections need more than the usual limit of 1,024 open files; servers inherit the new limit.
    rlimit::increase_nofile_limit(u64::MAX)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    match Args::parse().command {
        Command::Run(args) => runtime.block_on(measure(args)),
        Command::Fleet(args) => runtime.block_on(fleet::compare::run(&args)),
        Command::Scale(args) => runtime.block_on(fleet::scale::run(&args)),
        Command::Report { results } => report::write(&results, &[]),
        Command::Relay { listen, framed } => runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind(listen).await?;
            relay::serve(listener, framed).await
        }),
        Command::Samod { listen, data_dir, peers } => runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind(listen).await?;
            samod::serve(listener, &data_dir, peers).await
        }),
    }
}

/// The rows measured so far, and the folder to write them to.
struct Rows(Vec<Row>, Option<PathBuf>);

impl Rows {
    /// Adds a row, or the error: a failure with one server must not hide the others.
    fn add(&mut self, work: Work, server: Kind, result: anyhow::Result<Row>) {
        let failed = |error| Row {
            // A quotation mark would end the CSV cell.
            note: format!("FAILED: {error:#}").replace('"', "'"),
            ..Row::default()
        };
        let row =
            Row { work: work.to_string(), server: server.name().to_owned(), ..result.unwrap_or_else(failed) };
        eprint!("{}", report::markdown(std::slice::from_ref(&row)).lines().last().unwrap_or_default());
        eprintln!();
        self.0.push(row);
        // Write after each row, so that an interrupted run loses nothing.
        if let Some(folder) = &self.1
            && let Err(error) = report::write(folder, &self.0)
        {
            eprintln!("cannot write the results: {error:#}");
        }
    }
}

async fn measure(args: RunArgs) -> anyhow::Result<()> {
    let scratch = args.scratch.clone().unwrap_or_else(std::env::temp_dir);
    let programs = Programs { daemon: args.daemon.clone(), peers: args.peers.clone(), variables: &[] };
    let mut servers = args.servers.clone();
    if servers.is_empty() {
        servers = Kind::value_variants().to_vec();
    }
    servers.retain(|server| {
        let missing = server.missing(&programs);
        missing.iter().for_each(|why| eprintln!("{why}"));
        missing.is_none()
    });
    let paced_for = Duration::from_secs(args.seconds);
    let bench = Bench { programs, scratch, paced_for, deliveries: args.deliveries };
    let wants = |work: Work| args.works.is_empty() || args.works.iter().any(|wanted| wanted == work.word());
    let mut rows = Rows(Vec::new(), args.results.clone());
    let mut failed = 0;
    for &server in &servers {
        for work in Work::all(server, &args).into_iter().filter(|work| wants(*work)) {
            let measured = tokio::time::timeout(WORK_WITHIN, bench.measure(work, server)).await;
            let result =
                measured.unwrap_or_else(|_| Err(anyhow::anyhow!("not finished within {WORK_WITHIN:?}")));
            failed += usize::from(result.is_err());
            rows.add(work, server, result);
        }
    }
    println!("{}", report::markdown(&rows.0));
    anyhow::ensure!(!rows.0.is_empty(), "none of the available servers supports any of these works");
    anyhow::ensure!(failed == 0, "{failed} of {} rows failed", rows.0.len());
    Ok(())
}
