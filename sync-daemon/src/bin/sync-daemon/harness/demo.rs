//! The `demo` command: starts a local cluster, runs a script of edits and faults, and checks convergence.
//!
//! The default trace is compiled into the program and the daemons are copies of the running executable, so
//! the demo needs no files besides its temporary directory.

mod observe;
mod report;
mod script;
mod trace;
mod tui;
mod write;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_store::platform::private;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::harness::cluster::topology::Topology;
use crate::harness::cluster::{Cluster, Line, Server, Servers};
use observe::{Observer, Record, Sample, SharedRecord, lock, percentile};
use report::{CatchUp, Quiet, Summary};
use script::Step;
use trace::Trace;
pub(crate) use trace::{MakeArgs, make};
use tui::{Screen, View};
use write::{Typist, Writer, fill_form};

/// How often the live view is redrawn and progress is sampled.
const TICK: Duration = Duration::from_millis(100);
/// How often the next part of the trace is typed, if it is typed at a fixed rate.
const PACE: Duration = Duration::from_millis(25);
/// How long the nodes may take to agree at the end, in addition to what the script allows.
const CONVERGE_TIMEOUT: Duration = Duration::from_mins(2);
/// How long an author waits for the edits that its next transaction depends on. If a fault delays them
/// longer, the replay resumes in a later step.
const DEPENDENCY_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a wait for convergence names the daemons that still differ.
const REPORT_LAG_AFTER: Duration = Duration::from_secs(2);
/// The maximum number of warm-up rounds before single edits are measured.
const MAX_WARMUP_ROUNDS: usize = 10;
/// How long a single edit may take to reach all nodes.
const SINGLE_EDIT_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
#[command(after_help = script::HELP)]
pub(crate) struct DemoArgs {
    /// How the daemons are linked: pair, line, ring, star, tree, mesh, or random:K for a random graph with K
    /// links per daemon on average
    #[arg(long, default_value = "ring")]
    topology: String,
    /// Run the daemons as a fleet on temporary PostgreSQL and Redis servers, which must be installed. The default
    /// script then kills a daemon and the bus
    #[arg(long, conflicts_with = "topology")]
    fleet: bool,
    /// Give each daemon only the address of n1, and let them find each other as with `run --mesh`. The default script
    /// then kills n1
    #[arg(long, conflicts_with_all = ["topology", "fleet", "line"])]
    mesh: bool,
    /// Number of daemons, from 2 to 64 [default: 5, or 2 for a pair, or 3 for a fleet]
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Link the daemons by slow lines with this bandwidth in kbit/s and this round trip in milliseconds,
    /// such as 64:600
    #[arg(long, value_name = "KBIT:MS", conflicts_with = "fleet")]
    line: Option<Line>,
    /// Editing trace to replay, in the JSON format of the editing-traces data sets, optionally gzipped
    /// [default: a built-in trace]
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Edits and faults to run; see "Script commands" below
    #[arg(long, default_value = script::DEFAULT)]
    script: String,
    /// Replay speed in edits per second, or 0 for unlimited [default: 2000, or 0 with --trace]
    #[arg(long, value_name = "N")]
    rate: Option<f64>,
    /// Edits per second that a client of each daemon except n1 makes to a shared form during the replay
    #[arg(long, value_name = "N", default_value_t = 50.0)]
    form_rate: f64,
    /// Seed for random topologies and edits
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the results as JSON
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Write an HTML report with charts to this file
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    report: Option<PathBuf>,
    /// Print one line per step instead of the live view
    #[arg(long, help_heading = "Output")]
    plain: bool,
    /// Do not show progress
    #[arg(long, help_heading = "Output")]
    quiet: bool,
    /// Keep the daemons' data and logs in this directory [default: a temporary directory]
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    keep: Option<PathBuf>,
}

/// The state that the script shares with the task that draws the live view.
struct ViewState {
    phase: String,
    /// The daemons for which the demo has been waiting for a while.
    lag: Option<String>,
    alive: Vec<bool>,
    links: Vec<(usize, usize, bool)>,
}

struct Demo {
    started: Instant,
    cluster: Cluster,
    is_mesh: bool,
    /// The links that the daemons had chosen themselves when the step began.
    learned_links: Vec<(usize, usize)>,
    /// How much longer each wait for other daemons may take, because the lines are slow.
    slack: Duration,
    writers: Vec<Writer>,
    _observers: Vec<Observer>,
    record: SharedRecord,
    view_state: Arc<Mutex<ViewState>>,
    trace: Trace,
    typist: Typist,
    /// How much of the trace has been typed, in percent and in transactions.
    typed: f64,
    done: usize,
    rate: f64,
    text: DocId,
    form: DocId,
    forms: Vec<JoinHandle<anyhow::Result<i64>>>,
    /// The total added to the form's counter.
    votes: i64,
    stop_forms: watch::Sender<bool>,
    form_rate: f64,
    seed: u64,
    quiet: Option<Quiet>,
    catch_ups: Vec<JoinHandle<CatchUp>>,
    marks: Vec<(Duration, String)>,
    failures: Vec<String>,
}

pub(crate) async fn run(args: DemoArgs) -> anyhow::Result<u8> {
    let topology: Topology = if args.mesh { Topology::Star } else { args.topology.parse()? };
    let nodes = args.nodes.unwrap_or(match topology {
        _ if args.fleet => 3,
        Topology::Pair => 2,
        _ => 5,
    });
    let mut rng = fastrand::Rng::with_seed(args.seed);
    let mut edges = topology.edges(nodes, &mut rng)?;
    if args.fleet {
        edges.clear();
    }
    let usable = if args.fleet && args.script == script::DEFAULT {
        script::FLEET
    } else if args.mesh && args.script == script::DEFAULT {
        script::MESH
    } else if nodes < 3 && args.script == script::DEFAULT {
        "quiet 20; replay 50; cut n1 n2; replay 20; heal; kill n2; replay 15; restart n2; replay 15; expect converged 60s"
    } else {
        &args.script
    };
    let script = adapt_script(usable, &edges);
    let mut steps = script::parse(&script, nodes)?;
    if args.line.is_some() && args.script == script::DEFAULT {
        // That deadline is for fast links. The final check allows for the lines.
        steps.retain(|step| !matches!(step, Step::Expect { .. }));
    }
    let trace = Trace::read(args.trace.as_deref())?;
    let described = format!(
        "{}, {} transactions",
        args.trace.as_ref().map_or("the built-in trace".to_owned(), |path| path.display().to_string()),
        trace.txns.len()
    );
    let temporary = private::temporary_directory("sync-daemon-demo-")?;
    let dir = args.keep.clone().unwrap_or_else(|| temporary.path().to_owned());

    let places = topology.places(nodes);
    let mut demo = Demo::start(&args, trace, nodes, &edges, &dir).await?;
    let (samples, ticker) = demo.tick(places.clone(), Screen::new(args.plain || args.json, args.quiet));
    for step in steps {
        if args.mesh {
            demo.learned_links = demo.cluster.learned_links().await?;
        }
        demo.step(step).await?;
    }
    edges.extend(&demo.learned_links);
    let shape = match topology {
        _ if args.fleet => "fleet".to_owned(),
        _ if args.mesh => "self-healing mesh".to_owned(),
        _ => topology.to_string(),
    };
    let summary = demo.finish(shape, described).await?;
    ticker.abort();
    let samples = samples.lock().unwrap_or_else(PoisonError::into_inner).clone();
    if let Some(path) = &args.report {
        let html = summary.html(&places, &edges, &samples, &demo.marks);
        private::write(path, html).with_context(|| format!("cannot write {}", path.display()))?;
    }
    if args.json {
        crate::output::json(&summary)?;
    } else {
        summary.print()?;
    }
    Ok(if summary.converged { crate::exit_code::SUCCESS } else { crate::exit_code::NOT_CONVERGED })
}

/// The default script cuts the link between n1 and n2; in a graph without that link, the first one.
fn adapt_script(script: &str, edges: &[(usize, usize)]) -> String {
    let linked = edges.iter().any(|edge| matches!(edge, (0, 1) | (1, 0)));
    match edges.first() {
        Some((a, b)) if !linked && script == script::DEFAULT => {
            script.replace("cut n1 n2", &format!("cut n{} n{}", a + 1, b + 1))
        }
        _ => script.to_owned(),
    }
}

/// A generous time for a link to form, and for the edits of a demo to cross the longest path.
fn slack(line: Line, nodes: usize) -> Duration {
    let each_hop = line.round_trip() * 10 + line.time_for(256 << 10);
    each_hop * nodes as u32
}

impl Demo {
    async fn start(
        args: &DemoArgs,
        trace: Trace,
        nodes: usize,
        edges: &[(usize, usize)],
        dir: &std::path::Path,
    ) -> anyhow::Result<Demo> {
        let started = Instant::now();
        let servers = args.fleet.then(Servers::start).transpose()?;
        let options: &[&str] = if args.mesh { &["--mesh"] } else { &[] };
        let cluster = Cluster::start(nodes, edges, args.line, servers, dir, options, &[]).await?;
        if args.mesh {
            cluster.wait_joined().await?;
        }
        let (text, form): (DocId, DocId) = ("demo/text".parse()?, "demo/form".parse()?);
        let docs = [text.clone(), form.clone()];
        let record = Record::new(nodes);
        let (mut writers, mut observers) = (Vec::new(), Vec::new());
        for (node, member) in cluster.members.iter().enumerate() {
            let address = format!("ws://{}", member.address);
            observers.push(Observer::start(node, address.clone(), &docs, record.clone()).await?);
            writers.push(Writer::start(node, address, &docs, record.clone()).await?);
        }
        let view_state = ViewState {
            phase: "starting".into(),
            lag: None,
            alive: vec![true; nodes],
            links: edges.iter().map(|(a, b)| (*a, *b, true)).collect(),
        };
        let typist = Typist::new(&trace, &writers)?;
        Ok(Demo {
            started,
            cluster,
            is_mesh: args.mesh,
            learned_links: Vec::new(),
            slack: args.line.map_or(Duration::ZERO, |line| slack(line, nodes)),
            writers,
            _observers: observers,
            record,
            view_state: Arc::new(Mutex::new(view_state)),
            trace,
            typist,
            typed: 0.0,
            done: 0,
            rate: args.rate.unwrap_or(if args.trace.is_some() { 0.0 } else { 2000.0 }),
            text,
            form,
            forms: Vec::new(),
            votes: 0,
            stop_forms: watch::channel(false).0,
            form_rate: args.form_rate,
            seed: args.seed,
            quiet: None,
            catch_ups: Vec::new(),
            marks: Vec::new(),
            failures: Vec::new(),
        })
    }

    /// Draws and samples until it is aborted.
    fn tick(&self, places: Vec<(f64, f64)>, mut screen: Screen) -> (Arc<Mutex<Vec<Sample>>>, JoinHandle<()>) {
        let samples = Arc::new(Mutex::new(Vec::new()));
        let (out, record, view_state, started) =
            (Arc::clone(&samples), self.record.clone(), Arc::clone(&self.view_state), self.started);
        let task = tokio::spawn(async move {
            let mut tick = tokio::time::interval(TICK);
            let mut before = 0;
            loop {
                tick.tick().await;
                let (known, written, edits) = {
                    let record = lock(&record);
                    let known: Vec<u64> = (0..places.len()).map(|node| record.events(node)).collect();
                    (known, record.total(), record.edits)
                };
                let rate = (edits - before) as f64 / TICK.as_secs_f64();
                before = edits;
                {
                    let view_state = view_state.lock().unwrap_or_else(PoisonError::into_inner);
                    screen.draw(&View {
                        positions: &places,
                        names: (1..=places.len()).map(|n| format!("n{n}")).collect(),
                        alive: view_state.alive.clone(),
                        links: view_state.links.clone(),
                        received: known.clone(),
                        total: written,
                        phase: view_state.phase.clone(),
                        lag: view_state.lag.clone(),
                        rate,
                    });
                }
                let sample = Sample { at: started.elapsed(), written, known };
                out.lock().unwrap_or_else(PoisonError::into_inner).push(sample);
            }
        });
        (samples, task)
    }

    fn phase(&self, phase: &str) {
        let mut view_state = self.view_state.lock().unwrap_or_else(PoisonError::into_inner);
        view_state.phase = phase.to_owned();
        view_state.lag = None;
        view_state.alive = (0..self.cluster.members.len()).map(|node| self.cluster.is_alive(node)).collect();
        view_state.links = self.cluster.edges.iter().map(|edge| (edge.a, edge.b, edge.is_up())).collect();
        view_state.links.extend(self.learned_links.iter().map(|(a, b)| (*a, *b, true)));
    }

    fn mark(&mut self, what: String) {
        self.marks.push((self.started.elapsed(), what));
    }

    fn servers(&mut self) -> anyhow::Result<&mut Servers> {
        self.cluster.servers.as_mut().context("there is a database and a bus only with --fleet")
    }

    async fn step(&mut self, step: Step) -> anyhow::Result<()> {
        match step {
            Step::Quiet { count } => self.measure_quiet(count).await?,
            Step::Write { node, count } => {
                self.phase(&format!("writing {count} edits to n{}", node + 1));
                let writer = self.writers.get(node).context("no such node")?.clone();
                for i in 0..count {
                    let key = format!("w{i}");
                    writer
                        .edit(&self.form, 1, move |doc, now| doc.transact(now, |tx| tx.put(&key, i as i64)))
                        .await?;
                }
            }
            Step::Replay { percent } => self.replay(percent, DEPENDENCY_TIMEOUT).await?,
            Step::Cut { a, b } => {
                self.cluster.set_link(a, b, false)?;
                self.mark(format!("cut n{} n{}", a + 1, b + 1));
                self.phase(&format!("cut the link between n{} and n{}", a + 1, b + 1));
            }
            Step::Heal { link } => {
                match link {
                    Some((a, b)) => self.cluster.set_link(a, b, true)?,
                    None => self.cluster.heal_all(),
                }
                self.mark("heal".to_owned());
                self.phase("restored the network");
                self.watch_catch_up("healing", (0..self.cluster.members.len()).collect());
            }
            Step::Kill { node } => {
                self.cluster.kill(node).await?;
                self.mark(format!("kill n{}", node + 1));
                self.phase(&format!("killed n{}", node + 1));
            }
            Step::Restart { node } => {
                self.cluster.restart(node).await?;
                self.mark(format!("restart n{}", node + 1));
                self.phase(&format!("restarted n{}", node + 1));
                self.watch_catch_up(&format!("restarting n{}", node + 1), vec![node]);
            }
            Step::KillServer(server) => {
                self.servers()?.kill(server)?;
                self.mark(format!("kill {}", server.name()));
                self.phase(&format!("killed the {}", server.name()));
            }
            Step::RestartServer(server) => {
                self.servers()?.restart(server)?;
                self.mark(format!("restart {}", server.name()));
                self.phase(&format!("restarted the {}", server.name()));
                self.watch_catch_up(
                    &format!("restarting the {}", server.name()),
                    (0..self.writers.len()).collect(),
                );
            }
            Step::Wait(time) => {
                self.phase(&format!("waiting {time:?}"));
                tokio::time::sleep(time).await;
            }
            Step::Expect { within } => {
                self.stop_forms().await?;
                self.phase("waiting for the daemons to converge");
                if !self.wait_all(within).await {
                    self.failures.push(format!("not converged within {within:?}: {}", self.describe_lag()));
                }
            }
        }
        Ok(())
    }

    /// Types a part of the trace, while the writers at all other daemons edit the form. They continue
    /// afterwards. Stops early if what an author had seen does not arrive `within` this time.
    async fn replay(&mut self, percent: f64, within: Duration) -> anyhow::Result<()> {
        if self.forms.is_empty() && self.form_rate > 0.0 {
            self.stop_forms.send_replace(false); // even without receivers
            for (node, writer) in self.writers.iter().enumerate().skip(1) {
                let stop = self.stop_forms.subscribe();
                let seed = self.seed.wrapping_mul(31).wrapping_add(node as u64);
                self.forms.push(tokio::spawn(fill_form(
                    writer.clone(),
                    self.form.clone(),
                    self.form_rate,
                    stop,
                    seed,
                )));
            }
        }
        self.typed = (self.typed + percent).min(100.0);
        let until = (self.trace.txns.len() as f64 * self.typed / 100.0).round() as usize;
        let after = self.marks.last().map(|(_, fault)| format!(", after `{fault}`")).unwrap_or_default();
        self.phase(&format!("replaying the trace up to {:.0}%{after}", self.typed));
        let mut pace = tokio::time::interval(PACE);
        while self.done < until {
            let share = (self.rate * PACE.as_secs_f64()).ceil() as usize;
            if share > 0 {
                pace.tick().await;
            }
            let next = if share > 0 { (self.done + share).min(until) } else { until };
            self.done = self.typist.replay(&self.trace, &self.text, next, within).await?;
            if self.done < next {
                break;
            }
        }
        Ok(())
    }

    /// Makes edits one at a time, waits until each has reached all nodes, and counts content frames.
    async fn measure_quiet(&mut self, count: usize) -> anyhow::Result<()> {
        let nodes = self.writers.len();
        self.phase(if self.cluster.servers.is_some() {
            "warming up"
        } else {
            "warming up: building the broadcast trees"
        });
        let mut before = self.cluster.traffic().await?;
        for round in 0..MAX_WARMUP_ROUNDS {
            for node in 0..nodes {
                if !self.single_edit(node).await? {
                    return Ok(());
                }
                tokio::time::sleep(Duration::from_millis(30)).await;
            }
            // Links that carried no content get an announcement half a second later; wait for that.
            tokio::time::sleep(Duration::from_millis(750)).await;
            let duplicates = before.duplicates_in;
            before = self.cluster.traffic().await?;
            if round > 0 && before.duplicates_in == duplicates {
                break;
            }
        }
        self.phase(&format!("measuring {count} single edits"));
        let first = lock(&self.record).latencies.len();
        for i in 0..count {
            if !self.single_edit(i % nodes).await? {
                return Ok(());
            }
        }
        // A redundant frame may still be on its way.
        tokio::time::sleep(Duration::from_millis(300)).await;
        let after = self.cluster.traffic().await?;
        let mut times: Vec<u64> = lock(&self.record).latencies.iter().skip(first).copied().collect();
        times.sort_unstable();
        let frames_per_edit = (after.deltas_out - before.deltas_out) as f64 / count.max(1) as f64;
        let duplicates = after.duplicates_in - before.duplicates_in;
        let least = nodes - 1;
        let excess = (after.deltas_out - before.deltas_out).saturating_sub((least * count) as u64);
        let reason_for_excess = (excess > 0).then(|| {
            format!("{excess} more in total, over a second path that was not pruned yet; {duplicates} of them have been received")
        });
        let ms = |share| percentile(&times, share).map(|us| us as f64 / 1000.0);
        let (latency_p50_ms, latency_p99_ms) = (ms(0.5), ms(0.99));
        self.quiet = Some(Quiet {
            edits: count,
            frames_per_edit,
            least,
            reason_for_excess,
            latency_p50_ms,
            latency_p99_ms,
        });
        Ok(())
    }

    /// Makes an edit and waits until all nodes have it. `false` if that takes too long, which the result then
    /// says.
    async fn single_edit(&mut self, node: usize) -> anyhow::Result<bool> {
        let writer = self.writers.get(node).context("no such node")?;
        writer.edit(&self.form, 1, |doc, now| doc.transact(now, |tx| tx.counter("quiet").add(1))).await?;
        let arrived = self.wait_all(SINGLE_EDIT_TIMEOUT + self.slack).await;
        if !arrived {
            self.failures.push(format!("a single edit did not arrive: {}", self.describe_lag()));
        }
        Ok(arrived)
    }

    /// Waits until every node has everything written so far.
    async fn wait_all(&self, within: Duration) -> bool {
        let target = lock(&self.record).written.clone();
        // A mesh shows that it converges without its dead members.
        let is_awaited = |node: &usize| !self.is_mesh || self.cluster.is_alive(*node);
        let nodes = Vec::from_iter((0..self.cluster.members.len()).filter(is_awaited));
        let started = Instant::now();
        let mut has_arrived = false;
        while !has_arrived && started.elapsed() < within {
            let patience = REPORT_LAG_AFTER.min(within.saturating_sub(started.elapsed()));
            has_arrived = until_known(&self.record, nodes.clone(), &target, patience).await.is_some();
            let lag = (!has_arrived).then(|| self.describe_lag());
            self.view_state.lock().unwrap_or_else(PoisonError::into_inner).lag = lag;
        }
        has_arrived
    }

    fn describe_lag(&self) -> String {
        let record = lock(&self.record);
        let nodes = (0..self.cluster.members.len()).filter(|node| !record.covers(*node, &record.written));
        let behind =
            nodes.map(|node| format!("n{} has {} of {}", node + 1, record.events(node), record.total()));
        behind.collect::<Vec<_>>().join(", ")
    }

    /// Measures, in the background, how long these nodes take to receive everything written so far.
    fn watch_catch_up(&mut self, after: &str, nodes: Vec<usize>) {
        let (record, after) = (self.record.clone(), after.to_owned());
        let (target, events_behind) = {
            let record = lock(&record);
            let least = nodes.iter().map(|node| record.events(*node)).min().unwrap_or(0);
            (record.written.clone(), record.total().saturating_sub(least))
        };
        let within = CONVERGE_TIMEOUT + self.slack;
        self.catch_ups.push(tokio::spawn(async move {
            let took = until_known(&record, nodes, &target, within).await;
            CatchUp { after, events_behind, ms: took.map(|took| took.as_secs_f64() * 1000.0) }
        }));
    }

    async fn stop_forms(&mut self) -> anyhow::Result<i64> {
        let _ = self.stop_forms.send(true);
        let mut added = 0;
        for form in std::mem::take(&mut self.forms) {
            added += form.await??;
        }
        self.votes += added;
        Ok(self.votes)
    }

    /// Finishes the trace, then checks every daemon's own answer.
    async fn finish(&mut self, topology: String, trace: String) -> anyhow::Result<Summary> {
        self.phase("finishing the trace");
        self.cluster.heal_all();
        if let Some(servers) = &mut self.cluster.servers {
            servers.restart(Server::Database)?;
            servers.restart(Server::Bus)?;
        }
        for node in 0..self.cluster.members.len() {
            let ended = self.cluster.members[node].check_running().err();
            self.failures.extend(ended.map(|ended| ended.to_string()));
            if !self.cluster.is_alive(node) {
                self.cluster.restart(node).await?;
            }
        }
        if self.typed > 0.0 {
            self.replay(100.0, CONVERGE_TIMEOUT + self.slack).await?;
        }
        let votes = self.stop_forms().await?;
        match tokio::time::timeout(CONVERGE_TIMEOUT, self.flush()).await {
            Ok(flushed) => flushed?,
            Err(_) => self.failures.push("not all edits became durable".to_owned()),
        }
        self.phase("verifying the documents on every daemon");
        if !self.wait_all(CONVERGE_TIMEOUT + self.slack).await {
            self.failures.push(format!("not converged: {}", self.describe_lag()));
        }
        self.cluster.check_running()?;
        let losses = self.losses().await?;
        if losses > 0 {
            self.failures.push(format!(
                "acknowledged events are missing in {losses} documents, counted at each daemon"
            ));
        }
        self.compare(votes).await;
        self.failures.extend(self.cluster.refusals().await?);
        let mut catch_ups = Vec::new();
        for task in std::mem::take(&mut self.catch_ups) {
            catch_ups.push(task.await?);
        }
        let traffic = self.cluster.traffic().await?;
        let (edits, events, mut times) = {
            let record = lock(&self.record);
            (record.edits, record.total(), record.latencies.clone())
        };
        times.sort_unstable();
        let ms = |share| percentile(&times, share).map(|us| us as f64 / 1000.0);
        Ok(Summary {
            converged: self.failures.is_empty(),
            nodes: self.cluster.members.len(),
            topology,
            fleet: self.cluster.servers.is_some(),
            optimized: report::IS_OPTIMIZED,
            trace,
            seconds: self.started.elapsed().as_secs_f64(),
            edits,
            events,
            quiet: self.quiet.take(),
            frames_per_edit: traffic.deltas_out as f64 / edits.max(1) as f64,
            bytes_per_edit: traffic.bytes_out as f64 / edits.max(1) as f64,
            latency_p50_ms: ms(0.5),
            latency_p99_ms: ms(0.99),
            catch_ups,
            duplicates: traffic.duplicates_in,
            losses,
            failures: self.failures.clone(),
        })
    }

    /// Waits until everything written is durable.
    async fn flush(&self) -> anyhow::Result<()> {
        if self.typed > 0.0 {
            self.typist.flush(&self.text).await?;
        }
        for writer in &self.writers {
            writer.flush(&self.form).await?;
        }
        Ok(())
    }

    /// How many documents, counted at each daemon, lack some of what was written, according to the daemons.
    /// All of it has been acknowledged as durable by now.
    async fn losses(&self) -> anyhow::Result<u64> {
        let (written, mut losses) = (lock(&self.record).written.clone(), 0);
        for node in 0..self.cluster.members.len() {
            for (doc, version) in &written {
                losses += u64::from(!self.cluster.covers(node, doc.as_str(), version).await?);
            }
        }
        Ok(losses)
    }

    /// Asks every daemon for both documents and compares them with each other and with the trace.
    async fn compare(&mut self, votes: i64) {
        for doc in [self.text.clone(), self.form.clone()] {
            let mut first: Option<serde_json::Value> = None;
            for node in 0..self.cluster.members.len() {
                match (self.cluster.document(node, doc.as_str()).await, &first) {
                    (Err(_), None) if node == 0 && !lock(&self.record).written.contains_key(&doc) => break,
                    (Err(error), _) => self.failures.push(error.to_string()),
                    (Ok(value), None) => first = Some(value),
                    (Ok(value), Some(first)) if value != *first => {
                        self.failures.push(format!("{doc} on n{} differs from n1", node + 1));
                    }
                    (Ok(_), Some(_)) => {}
                }
            }
            let Some(value) = first else { continue };
            if doc == self.text && self.typed > 0.0 {
                let text = value.get("text").and_then(|text| text.as_str()).unwrap_or_default();
                if let Some(at) = first_difference(text, &self.trace.end_content) {
                    self.failures
                        .push(format!("the text differs from the trace, starting at character {at}"));
                }
            }
            let counted = value.get("votes").and_then(serde_json::Value::as_i64).unwrap_or(0);
            if doc == self.form && counted != votes {
                self.failures.push(format!("the counter shows {counted}, but {votes} were added"));
            }
        }
    }
}

/// The position of the first character that differs; `None` if the texts are equal.
fn first_difference(a: &str, b: &str) -> Option<usize> {
    if a == b {
        return None;
    }
    Some(a.chars().zip(b.chars()).take_while(|(a, b)| a == b).count())
}

/// How long it takes until these nodes know `target`; `None` if it takes longer than `within`.
async fn until_known(
    record: &SharedRecord,
    nodes: Vec<usize>,
    target: &SortedMap<DocId, VersionVector>,
    within: Duration,
) -> Option<Duration> {
    let started = Instant::now();
    while started.elapsed() < within {
        let done = {
            let record = lock(record);
            nodes.iter().all(|node| record.covers(*node, target))
        };
        if done {
            return Some(started.elapsed());
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    None
}
