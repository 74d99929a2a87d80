//! One run: writers that send edits made beforehand, a server, and subscribers that count what arrives.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use bytes::{Bytes, BytesMut};
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind as DocKind, Output};
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use hdrhistogram::Histogram;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::codec::{BytesCodec, FramedRead, FramedWrite};

use crate::clock::Clock;
use crate::link::{self, Client, LINK, Link, Ws};
use crate::server::{Kind, Protocol, Server, own_cpu};
use crate::sink::Sink as Counter;
use crate::{automerge, redis, yjs};

/// The size of messages with many edits, which are used at full speed.
const PACK_BYTES: usize = 16 << 10;
/// The size of an edit sent through a relay: about what one typed character costs with the daemon.
const RAW_BYTES: usize = 16;
/// The time limit for connecting, and for everything to become durable.
pub const WITHIN: Duration = Duration::from_secs(120);

/// What to send.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The number of documents, each with one writer.
    pub docs: u64,
    /// The number of connections that write the documents.
    pub writers: usize,
    /// The number of subscribers to each writer's documents.
    pub readers: usize,
    /// The number of edits to each document.
    pub rounds: u64,
    /// The time between two edits, over all documents; `None` for full speed.
    pub step: Option<Duration>,
    /// How many edits may be on their way to readers before a writer waits; `None` for no limit.
    pub on_the_way: Option<usize>,
    /// How long after the start deliveries count. Then the run ends, whatever is still on its way.
    pub counts_for: Duration,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// From the start to the last delivery that counts.
    pub took: Duration,
    /// The number of edits made.
    pub edits: u64,
    /// The number of deliveries, over all subscribers.
    pub delivered: u64,
    /// The number of deliveries if every edit had arrived.
    pub expected: u64,
    /// From when an edit was due to its delivery, in nanoseconds; for a paced edit that did not arrive, to the end.
    pub latency: Histogram<u64>,
    /// The server's processor time, in seconds.
    pub cpu: f64,
    /// The clients' processor time, in seconds.
    pub clients_cpu: f64,
    /// The server's peak memory, in KiB.
    pub peak_kib: u64,
    /// From the start until the server had reported every edit durable; relays never do.
    pub durable: Option<Duration>,
    /// For paced edits: when each one was due, and how many nanoseconds later the writer knew that it was durable.
    pub durable_acks: Vec<DurableAck>,
}

type DurableAck = (Instant, u64);

impl Outcome {
    /// How many edits per second reached each reader, on average.
    pub fn edits_per_s(&self) -> f64 {
        let part = self.delivered as f64 / self.expected.max(1) as f64;
        part * self.edits as f64 / self.took.as_secs_f64()
    }
}

impl Plan {
    pub fn edits(&self) -> u64 {
        self.docs * self.rounds
    }

    fn writer_of(&self, k: u64) -> usize {
        ((k % self.docs) % self.writers as u64) as usize
    }

    fn name(&self, doc: u64) -> String {
        format!("w{}/{doc}", self.writer_of(doc))
    }

    pub fn names_of(&self, writer: usize) -> anyhow::Result<Vec<DocId>> {
        Ok(self.docs_of(writer).map(|doc| self.name(doc).parse()).collect::<Result<_, _>>()?)
    }

    /// A writer's documents on a Yjs server: by name, or one for the connection.
    fn yjs_docs(&self, named: bool, writer: usize) -> Vec<Option<String>> {
        self.docs_of(writer).map(|doc| named.then(|| self.name(doc))).collect()
    }

    fn docs_of(&self, writer: usize) -> impl Iterator<Item = u64> {
        (writer as u64..self.docs).step_by(self.writers)
    }
}

/// Runs a plan: writes to one server, and reads from others or the same.
pub async fn run(plan: Plan, server: &Server, read_from: &[SocketAddr]) -> anyhow::Result<Outcome> {
    let clock = Arc::new(Clock::new(plan.step, plan.on_the_way.map(|edits| edits * plan.readers)));
    let (mut writers, mut go) = (JoinSet::new(), Vec::new());
    let mut connected = Vec::new();
    for number in 0..plan.writers {
        let writer = tokio::time::timeout(WITHIN, Writer::connect(plan, server, number)).await;
        connected.push(writer.context("a writer was not ready in time")?.context("a writer")?);
    }
    let (ready, mut all_ready) = mpsc::channel(1);
    let mut readers = JoinSet::new();
    for number in 0..plan.writers * plan.readers {
        let address = *read_from.get(number % read_from.len()).context("nowhere to read")?;
        let reader = Reader { plan, kind: server.kind, address, number, clock: Arc::clone(&clock) };
        readers.spawn(reader.run(ready.clone()));
    }
    drop(ready);
    let set_up = async {
        for _ in 0..plan.writers * plan.readers {
            if all_ready.recv().await.is_none() {
                return Err(readers.join_next().await);
            }
        }
        Ok(())
    };
    match tokio::time::timeout(WITHIN, set_up).await {
        Ok(Ok(())) => {}
        Ok(Err(Some(Ok(Err(why))))) => return Err(why.context("a subscriber")),
        Ok(Err(_)) => anyhow::bail!("a subscriber ended"),
        Err(_) => anyhow::bail!("the subscribers were not ready in time"),
    }
    let (cpu, clients_cpu) = (server.cpu()?, own_cpu()?);
    for writer in connected {
        let (due, is_due) = mpsc::unbounded_channel();
        go.push(due);
        writers.spawn(writer.run(Arc::clone(&clock), is_due));
    }
    let pacer = Arc::clone(&clock);
    clock.start();
    let pacing = tokio::task::spawn_blocking(move || pacer.pace(plan.edits(), &go, |k| plan.writer_of(k)));
    let mut time_is_up = pin!(tokio::time::sleep_until((clock.start() + plan.counts_for).into()));
    let (mut latency, mut delivered, mut written) = (Histogram::new(3)?, 0, Vec::new());
    loop {
        tokio::select! {
            reader = readers.join_next() => match reader {
                Some(reader) => {
                    let (late, came) = reader??;
                    latency.add(late)?;
                    delivered += came;
                }
                None => break,
            },
            // A writer that can no longer write fails the run at once.
            Some(writer) = writers.join_next() => written.push(writer??),
            () = &mut time_is_up, if !clock.has_ended() => clock.end(),
        }
    }
    clock.end();
    let took = clock.start().elapsed();
    let (cpu, clients_cpu) = (server.cpu()? - cpu, own_cpu()? - clients_cpu);
    pacing.await?;
    while let Some(writer) = writers.join_next().await {
        written.push(writer??);
    }
    let (mut durable, mut durable_acks) = (Some(Duration::ZERO), Vec::new());
    for (at, each) in written {
        durable = at.and_then(|at| durable.map(|so_far| so_far.max(at)));
        durable_acks.extend(each);
    }
    Ok(Outcome {
        took,
        edits: plan.edits(),
        delivered,
        expected: plan.edits() * plan.readers as u64,
        latency,
        cpu,
        clients_cpu,
        peak_kib: server.peak_kib(),
        durable,
        durable_acks,
    })
}

/// A connection, with everything that it will send.
struct Writer {
    plan: Plan,
    socket: Socket,
    /// Whether messages may be joined into larger ones at full speed.
    pack: bool,
    messages: Vec<Bytes>,
    /// Whether the last byte of a message is the lane, as in the daemon's protocol.
    by_lane: bool,
    /// For a daemon with a disk: the author of the messages, and how many events must be reported durable. Other servers do not
    /// report that.
    client: Option<(Client<AnyDoc>, u64)>,
}

/// The destination of messages.
enum Socket {
    Web(Box<Ws>),
    Plain(TcpStream),
}

impl Socket {
    /// Splits it into two directions. Bytes are written as they are or as a message; the other direction yields messages.
    fn split(self) -> (Out, In) {
        match self {
            Socket::Web(ws) => {
                let (sink, stream) = ws.split();
                let sink = sink.with(|bytes| std::future::ready(anyhow::Ok(Message::Binary(bytes))));
                let stream = stream.filter_map(|message| async {
                    match message.map_err(anyhow::Error::from) {
                        Ok(Message::Binary(bytes)) => Some(Ok(bytes)),
                        Ok(_) => None,
                        Err(error) => Some(Err(error)),
                    }
                });
                (Box::pin(sink), Box::pin(stream))
            }
            Socket::Plain(stream) => {
                let (read, write) = stream.into_split();
                let sink = FramedWrite::new(write, BytesCodec::new()).sink_err_into();
                let stream = FramedRead::new(read, BytesCodec::new());
                (Box::pin(sink), Box::pin(stream.map(|bytes| Ok(bytes?.freeze()))))
            }
        }
    }
}

type Out = Pin<Box<dyn Sink<Bytes, Error = anyhow::Error> + Send>>;
type In = Pin<Box<dyn Stream<Item = anyhow::Result<Bytes>> + Send>>;

/// Types one character into a document.
pub fn type_one(doc: &mut AnyDoc, at: usize) {
    if let Some(doc) = doc.as_doc_mut() {
        doc.transact(0, |tx| tx.text("t").insert(at, "x"));
    }
}

impl Writer {
    async fn connect(plan: Plan, server: &Server, number: usize) -> anyhow::Result<Self> {
        match server.kind.protocol() {
            Protocol::Native => return Self::connect_daemon(plan, server, number).await,
            Protocol::Yjs { named } => return Self::connect_yjs(plan, server, number, named).await,
            Protocol::Automerge => return Self::connect_automerge(plan, server, number).await,
            Protocol::Raw | Protocol::Redis => {}
        }
        let edits = (0..plan.edits()).filter(|k| plan.writer_of(*k) == number).map(|k| {
            let mut edit = [0; RAW_BYTES];
            let (head, _) = edit.split_at_mut(8);
            head.copy_from_slice(&k.to_le_bytes());
            (k, edit)
        });
        let (socket, messages) = if server.kind == Kind::Redis {
            let publish =
                |(k, edit): (u64, [u8; RAW_BYTES])| redis::publish(&plan.name(k % plan.docs), &edit);
            (Socket::Plain(link::connect(server.address, number).await?), edits.map(publish).collect())
        } else {
            let ws = link::dial(server.address, &format!("w{number}"), number).await?;
            (Socket::Web(ws.into()), edits.map(|(_, edit)| Bytes::copy_from_slice(&edit)).collect())
        };
        let pack = matches!(server.kind, Kind::WsFramed | Kind::Redis);
        Ok(Writer { plan, socket, pack, messages, by_lane: false, client: None })
    }

    async fn connect_yjs(plan: Plan, server: &Server, number: usize, named: bool) -> anyhow::Result<Self> {
        let path = server.kind.path(&format!("w{number}"));
        let mut ws = link::dial(server.address, &path, number).await?;
        let docs = plan.yjs_docs(named, number);
        for doc in &docs {
            yjs::open(&mut ws, doc.as_deref()).await?;
        }
        let rounds = (0..plan.rounds).flat_map(|round| docs.iter().map(move |doc| (round, doc)));
        let messages = rounds.map(|(round, doc)| yjs::edit(doc.as_deref(), round)).collect();
        Ok(Writer {
            plan,
            socket: Socket::Web(ws.into()),
            pack: false,
            messages,
            by_lane: false,
            client: None,
        })
    }

    async fn connect_automerge(plan: Plan, server: &Server, number: usize) -> anyhow::Result<Self> {
        let me = format!("writer {number}");
        let (mut ws, names) = automerge::connect(server.kind, server.address, &me, number).await?;
        let (mut first, mut rounds) = (Vec::new(), vec![Vec::new(); plan.rounds as usize]);
        for doc in plan.docs_of(number) {
            let mut messages = automerge::messages(&names, doc, plan.rounds)?.into_iter();
            first.push((doc, messages.next().context("no first message")?));
            rounds.iter_mut().zip(messages).for_each(|(round, message)| round.push(message));
        }
        automerge::create(&mut ws, &first).await?;
        Ok(Writer {
            plan,
            socket: Socket::Web(ws.into()),
            pack: false,
            messages: rounds.concat(),
            by_lane: false,
            client: None,
        })
    }

    /// Creates the documents with one edit each, and prepares all other edits without sending them: the server is measured, not
    /// the speed of local editing.
    async fn connect_daemon(plan: Plan, server: &Server, number: usize) -> anyhow::Result<Self> {
        // Without interests: a writer only receives acknowledgements.
        let mut link = Link::<AnyDoc>::connect(Client::of(&[]), server.address, number).await?;
        let docs = plan.names_of(number)?;
        for doc in &docs {
            let now = link.now();
            let node = link.client.node(doc).context("no lane")?;
            node.edit(now, doc, DocKind::DOC, |doc| type_one(doc, 0))?;
        }
        link.flush().await?;
        let (durable, mut there) = (server.kind.keeps(), 0);
        link.until(|output| {
            there += u64::from(match output {
                Output::Acked { .. } => durable,
                Output::Synced { .. } => !durable,
                _ => false,
            });
            there >= docs.len() as u64
        })
        .await?;
        let mut messages = Vec::new();
        for round in 1..=plan.rounds {
            for doc in &docs {
                let now = link.now();
                let node = link.client.node(doc).context("no lane")?;
                node.edit(now, doc, DocKind::DOC, |doc| type_one(doc, round as usize))?;
                let message = link.client.poll_transmit(now);
                messages.push(message.context("an edit without a message")?.into());
            }
        }
        while link.client.poll_output().is_some() {}
        let events = docs.len() as u64 * (plan.rounds + 1);
        let client = durable.then_some((link.client, events));
        Ok(Writer { plan, socket: Socket::Web(link.ws.into()), pack: true, messages, by_lane: true, client })
    }

    /// Sends each edit when it is due, until nothing counts any more. If the server reports durability, sends all edits and waits
    /// until all are durable.
    async fn run(
        self,
        clock: Arc<Clock>,
        mut due: UnboundedReceiver<()>,
    ) -> anyhow::Result<(Option<Duration>, Vec<DurableAck>)> {
        let (mut sink, mut stream) = self.socket.split();
        let start = clock.start();
        let docs = self.plan.docs;
        let (by_lane, durable, paced) = (self.by_lane, self.client.is_some(), self.plan.step.is_some());
        let times = Arc::clone(&clock);
        let listening = tokio::spawn(async move {
            let mut kept = Vec::new();
            let Some((mut client, events)) = self.client else {
                // Read the server's other messages, so that it is not blocked.
                while let Some(Ok(_)) = stream.next().await {}
                return Ok((None, kept));
            };
            let mut said = Said::of(&client);
            let wait = async {
                while let Some(Ok(bytes)) = stream.next().await {
                    client.receive(start.elapsed().as_millis() as u64, &bytes);
                    while let Some(output) = client.poll_output() {
                        let Output::Acked { doc, version, .. } = output else { continue };
                        let number = number_of(&doc)?;
                        let edits = said.note(doc, version.total()).map(|event| event.saturating_sub(1));
                        let edits = edits.map(|round| round * docs + number);
                        kept.extend(edits.filter(|_| paced).map(|k| (times.due(k), times.late(k))));
                    }
                    if said.events >= events {
                        return Ok(Some(start.elapsed()));
                    }
                }
                anyhow::Ok(None)
            };
            let at = tokio::time::timeout(WITHIN, wait).await.unwrap_or(Ok(None))?;
            anyhow::Ok((at, kept))
        });
        let sending = async {
            if paced {
                for message in self.messages {
                    if due.recv().await.is_none() {
                        break;
                    }
                    sink.feed(message).await?;
                    if due.is_empty() {
                        sink.flush().await?;
                    }
                }
            } else {
                tokio::time::sleep_until(start.into()).await;
                let messages = if self.pack { packed(&self.messages, by_lane) } else { self.messages };
                for message in messages {
                    if !clock.has_room(self.plan.readers) {
                        sink.flush().await?;
                        clock.room_for(self.plan.readers).await?;
                    }
                    sink.feed(message).await?;
                }
            }
            sink.flush().await
        };
        if durable {
            tokio::time::timeout(WITHIN, sending).await.context("not everything was accepted in time")??;
            return listening.await?;
        }
        tokio::select! {
            sent = sending => sent?,
            () = clock.ended() => {}
        }
        Ok((None, Vec::new()))
    }
}

/// How many events the server has reported durable, in total and per document. This is updated with each report: checking all
/// documents for each of thousands of acknowledgements would be most of the clients' work.
#[derive(Default)]
struct Said {
    events: u64,
    of: BTreeMap<DocId, u64>,
}

impl Said {
    /// The current state.
    fn of(client: &Client<AnyDoc>) -> Self {
        let mut all = Said::default();
        for node in client.nodes() {
            let said = node.docs().filter_map(|(name, _)| Some((name, node.peer_durable(LINK, name)?)));
            for (name, version) in said {
                let _ = all.note(name.clone(), version.total());
            }
        }
        all
    }

    /// Notes that the first `events` events of a document are durable; returns which of them are new, counted from 0.
    fn note(&mut self, doc: DocId, events: u64) -> Range<u64> {
        let before = self.of.insert(doc, events).unwrap_or(0);
        self.events = self.events + events - before;
        before..events
    }
}

/// Joins messages into larger ones; for the daemon separately by lane, which is their last byte.
fn packed(messages: &[Bytes], by_lane: bool) -> Vec<Bytes> {
    let mut all = Vec::new();
    let mut packs: BTreeMap<Option<u8>, BytesMut> = BTreeMap::new();
    let close = |lane: Option<u8>, mut pack: BytesMut| {
        pack.extend(lane);
        pack.freeze()
    };
    for message in messages {
        let (lane, frames) = match message.split_last() {
            Some((lane, frames)) if by_lane => (Some(*lane), frames),
            _ => (None, &**message),
        };
        let pack = packs.entry(lane).or_default();
        pack.extend_from_slice(frames);
        if pack.len() >= PACK_BYTES {
            all.push(close(lane, pack.split()));
        }
    }
    let rest = packs.into_iter().filter(|(_, pack)| !pack.is_empty());
    all.extend(rest.map(|(lane, pack)| close(lane, pack)));
    all
}

/// The number of a document, at the end of its name.
fn number_of(doc: &DocId) -> anyhow::Result<u64> {
    let (_, number) = doc.as_str().split_once('/').context("a strange name")?;
    Ok(number.parse()?)
}

struct Reader {
    plan: Plan,
    kind: Kind,
    address: SocketAddr,
    number: usize,
    clock: Arc<Clock>,
}

impl Reader {
    /// Signals when it is ready, and counts until everything has arrived or nothing counts any more. Returns the delay of each
    /// edit, and the number of edits.
    async fn run(self, ready: mpsc::Sender<()>) -> anyhow::Result<(Histogram<u64>, u64)> {
        let docs = self.docs().map(|doc| (doc, 0)).collect();
        let mut came =
            Came { plan: self.plan, clock: Arc::clone(&self.clock), late: Histogram::new(3)?, docs };
        let count = async {
            match self.kind.protocol() {
                Protocol::Native => self.count_daemon(ready, &mut came).await,
                Protocol::Yjs { named } => self.count_yjs(ready, &mut came, named).await,
                Protocol::Automerge => self.count_automerge(ready, &mut came).await,
                Protocol::Raw => self.count_raw(ready, &mut came).await,
                Protocol::Redis => self.count_redis(ready, &mut came).await,
            }
        };
        tokio::select! {
            counted = count => counted?,
            () = self.clock.ended() => {}
        }
        came.end()
    }

    fn writer(&self) -> usize {
        self.number % self.plan.writers
    }

    fn docs(&self) -> impl Iterator<Item = u64> {
        self.plan.docs_of(self.writer())
    }

    async fn count_raw(&self, ready: mpsc::Sender<()>, came: &mut Came) -> anyhow::Result<()> {
        let path = format!("w{}", self.writer());
        let mut ws = link::dial(self.address, &path, self.number).await?;
        ready.send(()).await?;
        drop(ready);
        while !came.is_all() {
            let message = ws.next().await.context("the server disconnected")??;
            message.into_data().as_chunks::<RAW_BYTES>().0.iter().try_for_each(|edit| came.take_raw(edit))?;
        }
        Ok(())
    }

    async fn count_redis(&self, ready: mpsc::Sender<()>, came: &mut Came) -> anyhow::Result<()> {
        let channels: Vec<String> = self.docs().map(|doc| self.plan.name(doc)).collect();
        let stream = link::connect(self.address, self.number).await?;
        let mut subscriber = redis::Subscriber::open(stream, &channels).await?;
        ready.send(()).await?;
        drop(ready);
        while !came.is_all() {
            came.take_raw(&subscriber.next().await?)?;
        }
        Ok(())
    }

    async fn count_yjs(&self, ready: mpsc::Sender<()>, came: &mut Came, named: bool) -> anyhow::Result<()> {
        let path = self.kind.path(&format!("w{}", self.writer()));
        let mut ws = link::dial(self.address, &path, self.number).await?;
        let docs = self.plan.yjs_docs(named, self.writer());
        for doc in &docs {
            yjs::open(&mut ws, doc.as_deref()).await?;
        }
        ready.send(()).await?;
        drop(ready);
        let names = docs.into_iter().map(Option::unwrap_or_default);
        let numbers: BTreeMap<String, u64> = names.zip(self.docs()).collect();
        while !came.is_all() {
            let Message::Binary(bytes) = ws.next().await.context("the server disconnected")?? else {
                continue;
            };
            if let Some((name, edits)) = yjs::reaches(&bytes, named)?
                && let Some(doc) = numbers.get(name)
            {
                came.take(*doc, edits)?;
            }
        }
        Ok(())
    }

    async fn count_automerge(&self, ready: mpsc::Sender<()>, came: &mut Came) -> anyhow::Result<()> {
        let me = format!("reader {}", self.number);
        let (mut ws, names) = automerge::connect(self.kind, self.address, &me, self.number).await?;
        for doc in self.docs() {
            automerge::open_soon(&mut ws, &names, doc).await?;
        }
        ready.send(()).await?;
        drop(ready);
        let numbers: BTreeMap<String, u64> = self.docs().map(|doc| (automerge::id(doc), doc)).collect();
        while !came.is_all() {
            let Message::Binary(bytes) = ws.next().await.context("the server disconnected")?? else {
                continue;
            };
            let Some(received) = automerge::Received::read(&bytes)? else { continue };
            if let Some(edits) = received.reaches
                && let Some(doc) = numbers.get(&received.id)
            {
                came.take(*doc, edits)?;
                ws.send(Message::Binary(received.answer(&names, *doc)?)).await?;
            }
        }
        Ok(())
    }

    async fn count_daemon(&self, ready: mpsc::Sender<()>, came: &mut Came) -> anyhow::Result<()> {
        let client = match &*self.plan.names_of(self.writer())? {
            one @ [_] => Client::of(one),
            _ => Client::of_prefix(&format!("w{}/", self.writer())),
        };
        let mut link = Link::<Counter>::connect(client, self.address, self.number).await?;
        let mut docs = self.docs().count() as u64;
        link.until(|output| {
            docs -= u64::from(matches!(output, Output::Changed { .. }));
            docs == 0
        })
        .await?;
        ready.send(()).await?;
        drop(ready);
        let mut count = |output| {
            if let Output::Changed { doc, novel, .. } = output {
                let (doc, end) = (number_of(&doc)?, novel.iter().map(|span| span.to).max());
                came.take(doc, end.map_or(0, |end| end - 1))?; // one event belongs to the setup
            }
            anyhow::Ok(came.is_all())
        };
        let mut failed = None;
        link.until(|output| {
            count(output).unwrap_or_else(|error| {
                failed = Some(error);
                true
            })
        })
        .await?;
        failed.map_or(Ok(()), Err)
    }
}

/// What a reader has received. Edit `k` is in round `k / docs` of document `k % docs`.
struct Came {
    plan: Plan,
    clock: Arc<Clock>,
    /// In nanoseconds.
    late: Histogram<u64>,
    /// The number of edits in each of its documents; they arrive in order.
    docs: BTreeMap<u64, u64>,
}

impl Came {
    /// Notes that a document now has this many edits.
    fn take(&mut self, doc: u64, edits: u64) -> anyhow::Result<()> {
        let so_far = self.docs.get_mut(&doc).context("a document of another writer")?;
        for round in *so_far..edits {
            self.late.record(self.clock.delivered(round * self.plan.docs + doc))?;
        }
        *so_far = edits.max(*so_far);
        Ok(())
    }

    /// Notes an edit that begins with its number.
    fn take_raw(&mut self, edit: &[u8]) -> anyhow::Result<()> {
        let k = edit.first_chunk().copied().map(u64::from_le_bytes).context("no edit")?;
        self.take(k % self.plan.docs, k / self.plan.docs + 1)
    }

    fn is_all(&self) -> bool {
        self.late.len() >= self.docs.len() as u64 * self.plan.rounds
    }

    /// The delay of each edit, and the number of edits. A paced edit that is missing counts with its delay until now; otherwise a
    /// server would look better the more it holds back.
    fn end(mut self) -> anyhow::Result<(Histogram<u64>, u64)> {
        let came = self.late.len();
        for (doc, so_far) in self.docs.iter().filter(|_| self.plan.step.is_some()) {
            for round in *so_far..self.plan.rounds {
                self.late.record(self.clock.late(round * self.plan.docs + doc))?;
            }
        }
        Ok((self.late, came))
    }
}

/// Runs something, and returns how long it took and the result.
pub async fn timed<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<(Duration, T)> {
    let started = Instant::now();
    let value = work.await?;
    Ok((started.elapsed(), value))
}
