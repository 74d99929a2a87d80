//! [`Costs`]: what a connection, an open document, a stored document and an idle daemon cost.

use std::time::{Duration, Instant};

use futures_util::{SinkExt, StreamExt};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

use super::database::{Database, REPORTED_WITHIN};
use super::engines::{Engines, Program};
use super::{count, figure, print_table, traffic};
use crate::server::Server;
use crate::yjs;

/// How long a daemon gets to return unused memory before it is measured.
pub const SETTLE: Duration = Duration::from_secs(2);
/// The length of each document's text.
const CHARACTERS: u64 = 1000;
/// For how long idle queries are counted: a multiple of the 5 s after which a daemon checks its open documents.
const IDLE_FOR: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub struct Costs {
    docs: usize,
    idle_mib: f64,
    connection_kib: f64,
    open_doc_kib: f64,
    stored_doc_bytes: f64,
    /// Queries per second of a daemon without clients, and of one with all documents open.
    idle_queries: [f64; 2],
}

pub async fn measure(engines: &Engines, program: Program<'_>, docs: usize) -> anyhow::Result<Costs> {
    let (unused, database) = (engines.database()?, engines.database()?);
    let _without_clients = engines.server(program, &unused).await?;
    let stored_bytes = store(&engines.server(program, &database).await?, &database, docs).await?;

    // The first round of clients adds documents and connections, and the second only connections.
    let (server, mut clients) = (engines.server(program, &database).await?, JoinSet::new());
    let idle = settled_kib(&server).await?;
    open(&server, docs, &mut clients).await?;
    let (first, opened) = (settled_kib(&server).await?, Instant::now());
    open(&server, docs, &mut clients).await?;
    let second = settled_kib(&server).await?;

    sleep(REPORTED_WITHIN.saturating_sub(opened.elapsed())).await;
    let (without_clients, with_clients) =
        tokio::try_join!(queries_per_second(&unused), queries_per_second(&database))?;
    anyhow::ensure!(clients.try_join_next().is_none(), "the daemon has disconnected a silent client");
    Ok(Costs {
        docs,
        idle_mib: idle / 1024.0,
        connection_kib: (second - first) / docs as f64,
        open_doc_kib: ((first - idle) - (second - first)) / docs as f64,
        stored_doc_bytes: stored_bytes / docs as f64,
        idle_queries: [without_clients, with_clients],
    })
}

/// Writes each document with one update, and returns by how many bytes the database has grown.
async fn store(server: &Server, database: &Database<'_>, docs: usize) -> anyhow::Result<f64> {
    let before = database.bytes()?;
    let mut writers = traffic::open_all(server, docs).await?;
    for (doc, (writer, _)) in writers.iter_mut().enumerate() {
        writer.send(Message::Binary(yjs::typed(Some(&doc.to_string()), 0, CHARACTERS))).await?;
    }
    for (writer, _) in &mut writers {
        yjs::until_acknowledged(writer).await?;
    }
    Ok(database.bytes()? as f64 - before as f64)
}

/// Opens each document on a new connection, which stays open and answers pings.
async fn open(server: &Server, docs: usize, clients: &mut JoinSet<()>) -> anyhow::Result<()> {
    for (mut socket, characters) in traffic::open_all(server, docs).await? {
        anyhow::ensure!(characters == CHARACTERS, "a document has {characters} of {CHARACTERS} characters");
        clients.spawn(async move { while let Some(Ok(_)) = socket.next().await {} });
    }
    Ok(())
}

async fn settled_kib(server: &Server) -> anyhow::Result<f64> {
    sleep(SETTLE).await;
    Ok(server.anonymous_kib()? as f64)
}

async fn queries_per_second(database: &Database<'_>) -> anyhow::Result<f64> {
    let (before, start) = (database.activity()?, Instant::now());
    sleep(IDLE_FOR).await;
    Ok(database.activity()?.since(before).transactions as f64 / start.elapsed().as_secs_f64())
}

impl Costs {
    pub fn print(&self) {
        let [without_clients, with_clients] = self.idle_queries;
        let docs = count(self.docs as u64);
        let rows = [
            ("Memory of an idle daemon, MiB", self.idle_mib),
            ("Memory per connection, KiB", self.connection_kib),
            ("Memory per open document, KiB", self.open_doc_kib),
            ("Database bytes per stored document, with indexes", self.stored_doc_bytes),
            ("Queries per second of a daemon without clients", without_clients),
            (
                &format!("Queries per second of a daemon with {docs} open documents and no edits"),
                with_clients,
            ),
        ];
        println!("One daemon, with {docs} documents of {} characters:\n", count(CHARACTERS));
        print_table(1, &["Cost", "Value"], rows.map(|(cost, value)| vec![cost.to_owned(), figure(value)]));
    }
}
