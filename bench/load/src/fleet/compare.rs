//! `load fleet`: two daemons and two Hocuspocus servers, with the same clients, PostgreSQL and Redis.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use super::engines::{Engines, Program};
use super::traffic::{self, Delivered, Load, Traffic};
use super::{count, figure, print_table, step};
use crate::server::{Server, own_cpu};

/// How long the clients edit before a measurement, so that Node has compiled the code and the pools are connected.
const WARM_UP: Duration = Duration::from_secs(2);
/// How long Hocuspocus gets to store its documents after the last edit. Its default debounce is 2 s.
const HOCUSPOCUS_STORES_WITHIN: Duration = Duration::from_secs(3);

const TARGET_THROUGHPUT_RATIO: f64 = 3.0;
const TARGET_P50_MS: f64 = 15.0;
const TARGET_TRANSACTIONS_PER_EDIT: f64 = 0.1;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The path of the daemon
    #[arg(long, default_value = "../../target/release/sync-daemon")]
    daemon: PathBuf,
    /// The folder with the scripts of the other servers and their npm packages
    #[arg(long, default_value = "peers")]
    peers: PathBuf,
    /// The number of documents; each has a writer on one server and its readers on the other
    #[arg(long, default_value = "200")]
    docs: NonZeroUsize,
    /// The number of readers of each document
    #[arg(long, default_value = "1")]
    readers: NonZeroUsize,
    /// Edits per second over all documents, in the run at a fixed rate
    #[arg(long, default_value = "1000")]
    rate: NonZeroU64,
    /// Numbers of edits in flight per document, each for one run at full load
    #[arg(long, value_delimiter = ',', default_value = "1,10,100")]
    windows: Vec<NonZeroUsize>,
    /// How many seconds each run lasts
    #[arg(long, default_value = "6")]
    seconds: NonZeroU64,
}

/// One run of one program.
struct Row {
    program: &'static str,
    load: Load,
    delivered: Delivered,
    transactions_per_edit: f64,
    /// Seconds of processor time.
    servers_cpu: f64,
    clients_cpu: f64,
    /// How many delivered edits were not in the database after the servers were killed.
    lost: u64,
}

pub async fn run(args: &Args) -> anyhow::Result<()> {
    let programs = [Program::Daemon(&args.daemon), Program::Hocuspocus(&args.peers)];
    programs.into_iter().try_for_each(Program::check)?;
    let engines = Engines::start()?;
    let windows = args.windows.iter().map(|window| Load::Window(window.get()));
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for load in std::iter::once(Load::Rate(args.rate.get())).chain(windows) {
        for program in programs {
            let name = format!("{}, {}", program.name(), describe(load));
            match step(&name, args.seconds.get(), measure(args, &engines, program, load)).await {
                Ok(row) => rows.push(row),
                Err(error) => failures.push(format!("{error:#}")),
            }
        }
    }
    println!(
        "Two servers on {}. Documents: {}. Readers of each: {}. Each run lasts {} s.\n",
        engines.versions()?,
        args.docs,
        args.readers,
        args.seconds
    );
    print_runs(&rows);
    anyhow::ensure!(failures.is_empty(), "some runs have failed:\n{}", failures.join("\n"));
    let [ours, theirs] =
        programs.map(|program| Vec::from_iter(rows.iter().filter(|row| row.program == program.name())));
    print_targets(&ours, &theirs);
    anyhow::ensure!(
        ours.iter().all(|row| row.lost == 0),
        "the daemons have lost edits that they had delivered"
    );
    Ok(())
}

async fn measure(args: &Args, engines: &Engines, program: Program<'_>, load: Load) -> anyhow::Result<Row> {
    let database = engines.database()?;
    let servers = engines.servers(program, &database, 2).await?;
    // Each server has the writers of half of the documents, and the readers of the other half.
    let group = |doc: usize| {
        let readers = std::iter::repeat_n(&servers[(doc + 1) % 2], args.readers.get());
        Vec::from_iter(std::iter::once(&servers[doc % 2]).chain(readers))
    };
    let mut traffic = Traffic::connect(&Vec::from_iter((0..args.docs.get()).map(group))).await?;

    let before = database.activity()?;
    traffic.run(load, WARM_UP).await?;
    let cpu = || anyhow::Ok((servers.iter().map(Server::cpu).sum::<anyhow::Result<f64>>()?, own_cpu()?));
    let cpu_before = cpu()?;
    let delivered = traffic.run(load, Duration::from_secs(args.seconds.get())).await?;
    let cpu_after = cpu()?;

    if let Program::Hocuspocus(_) = program {
        tokio::time::sleep(HOCUSPOCUS_STORES_WITHIN).await;
    }
    drop(servers);
    let edits = traffic.finish();
    let transactions = database.final_activity().await?.since(before).transactions;
    let stored = traffic::open_all(&engines.server(program, &database).await?, edits.len()).await?;
    Ok(Row {
        program: program.name(),
        load,
        delivered,
        transactions_per_edit: transactions as f64 / edits.iter().sum::<u64>() as f64,
        servers_cpu: cpu_after.0 - cpu_before.0,
        clients_cpu: cpu_after.1 - cpu_before.1,
        lost: edits.iter().zip(stored).map(|(edits, (_, stored))| edits.saturating_sub(stored)).sum(),
    })
}

fn describe(load: Load) -> String {
    match load {
        Load::Rate(rate) => format!("{} edits/s", count(rate)),
        Load::Window(edits) => format!("full, {edits} in flight per document"),
    }
}

fn print_runs(rows: &[Row]) {
    let columns = [
        "Load",
        "Server",
        "Edits/s",
        "p50, ms",
        "p99, ms",
        "Transactions per edit",
        "Servers' CPU per edit, µs",
        "Clients' CPU per edit, µs",
        "Edits not stored",
    ];
    let cells = |row: &Row| {
        let per_edit = |seconds: f64| figure(seconds * 1e6 / row.delivered.edits() as f64);
        vec![
            describe(row.load),
            row.program.to_owned(),
            figure(row.delivered.per_second()),
            figure(row.delivered.latency_ms(0.5)),
            figure(row.delivered.latency_ms(0.99)),
            figure(row.transactions_per_edit),
            per_edit(row.servers_cpu),
            per_edit(row.clients_cpu),
            count(row.lost),
        ]
    };
    print_table(2, &columns, rows.iter().map(cells));
}

/// Both programs have the run at a fixed rate first, and then the same runs at full load.
fn print_targets(ours: &[&Row], theirs: &[&Row]) {
    let ([our_paced, ours @ ..], [their_paced, theirs @ ..]) = (ours, theirs) else { return };
    let (Some(our_best), Some(their_best)) = (fastest(ours), fastest(theirs)) else { return };
    let line = |measure: &str, target: String, ours: f64, theirs: f64, is_met: Option<bool>| {
        let verdict = is_met.map_or("", |is_met| if is_met { "yes" } else { "**no**" });
        vec![
            measure.to_owned(),
            target,
            verdict.to_owned(),
            figure(ours),
            figure(theirs),
            figure(ours / theirs),
        ]
    };
    let (our_rate, their_rate) = (our_best.delivered.per_second(), their_best.delivered.per_second());
    let our_p50 = our_paced.delivered.latency_ms(0.5);
    let targets = [
        line(
            "Edits/s in the fastest run",
            format!("a ratio of at least {TARGET_THROUGHPUT_RATIO}"),
            our_rate,
            their_rate,
            Some(our_rate >= TARGET_THROUGHPUT_RATIO * their_rate),
        ),
        line(
            &format!("p50 at {}, ms", describe(our_paced.load)),
            format!("under {TARGET_P50_MS}"),
            our_p50,
            their_paced.delivered.latency_ms(0.5),
            Some(our_p50 < TARGET_P50_MS),
        ),
        line(
            "Transactions per edit in the fastest run",
            format!("at most {TARGET_TRANSACTIONS_PER_EDIT}"),
            our_best.transactions_per_edit,
            their_best.transactions_per_edit,
            Some(our_best.transactions_per_edit <= TARGET_TRANSACTIONS_PER_EDIT),
        ),
    ];
    let each_load = ours.iter().zip(theirs).map(|(ours, theirs)| {
        let measure = format!("Edits/s, {}", describe(ours.load));
        line(&measure, String::new(), ours.delivered.per_second(), theirs.delivered.per_second(), None)
    });
    let columns = ["Measure", "Target", "Met", our_best.program, their_best.program, "Ratio"];
    print_table(3, &columns, targets.into_iter().chain(each_load));
}

fn fastest<'a>(rows: &[&'a Row]) -> Option<&'a Row> {
    rows.iter().copied().max_by(|a, b| a.delivered.per_second().total_cmp(&b.delivered.per_second()))
}
