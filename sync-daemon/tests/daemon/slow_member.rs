//! A member of a mesh whose links all share one slow line.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use sync_daemon::{Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use crate::support::*;

const BYTES_A_SECOND: u32 = 16_000;

/// The line of one member. Every member is behind a proxy, which puts that member's connections onto the line.
#[derive(Default)]
struct Line {
    member: OnceLock<String>,
    is_narrow: AtomicBool,
    /// Each direction has one queue for all connections. This is when it will be empty.
    queues: [Mutex<Option<Instant>>; 2],
}

impl Line {
    async fn forward(self: Arc<Self>, from: TcpStream, to: SocketAddr, to_id: String) -> std::io::Result<()> {
        let (from, back) = from.into_split();
        let mut from = BufReader::new(from);
        // The dialer's id is in the head of its request.
        let mut head = String::new();
        while from.read_line(&mut head).await? > 2 {}
        // The member dials as it starts, before its id is known here.
        while self.member.get().is_none() {
            pause().await;
        }
        let member = self.member.get().unwrap().as_str();
        let [there, here] = match (head.contains(member), to_id == member) {
            (true, _) => [Some(0), Some(1)],
            (_, true) => [Some(1), Some(0)],
            _ => [None, None],
        };
        let (answers, mut to) = TcpStream::connect(to).await?.into_split();
        to.write_all(head.as_bytes()).await?;
        tokio::try_join!(self.carry(from, to, there), self.carry(answers, back, here)).map(drop)
    }

    async fn carry(
        &self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        queue: Option<usize>,
    ) -> std::io::Result<()> {
        let (queued, mut waiting) = tokio::sync::mpsc::unbounded_channel();
        let read = async move {
            let mut packet = [0; 1_400];
            while let len @ 1.. = from.read(&mut packet).await? {
                _ = queued.send((self.arrival(queue, len), packet[..len].to_vec()));
            }
            Ok(())
        };
        let write = async {
            while let Some((arrival, packet)) = waiting.recv().await {
                tokio::time::sleep_until(arrival).await;
                to.write_all(&packet).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }

    fn arrival(&self, queue: Option<usize>, bytes: usize) -> Instant {
        let now = Instant::now();
        let Some(queue) = queue.filter(|_| self.is_narrow.load(Relaxed)) else { return now };
        let mut free_at = self.queues[queue].lock().unwrap();
        let begins = free_at.map_or(now, |free_at| free_at.max(now));
        *free_at.insert(begins + Duration::from_secs(bytes as u64) / BYTES_A_SECOND)
    }
}

async fn start_member(name: &str, seeds: &[String], line: &Arc<Line>) -> (Peer, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let public_url = format!("ws://{}", listener.local_addr().unwrap());
    let mut options = PeerOptions::default();
    options.mesh = true;
    options.public_url = Some(public_url.clone());
    let config = PeerConfig { listen: Some(free_address()), ..daemon(name, seeds) };
    let peer = Peer::start_with(config, options).await.unwrap();
    let (line, to, to_id) = (Arc::clone(line), address(&peer), peer.id().to_string());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(Arc::clone(&line).forward(stream, to, to_id.clone()));
        }
    });
    (peer, public_url)
}

async fn neighbours(peer: &Peer) -> Vec<String> {
    peer.status().await.unwrap().links.into_iter().map(|link| link.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_on_a_full_line_keeps_one_link_and_finds_others_when_that_ends() {
    let line = Arc::new(Line::default());
    let (hub, hub_url) = start_member("hub", &[], &line).await;
    let seeds = [hub_url];
    let (slow, _) = start_member("slow", &seeds, &line).await;
    line.member.set(slow.id().to_string()).unwrap();
    let mut others = Vec::new();
    for number in 0..4 {
        others.push(start_member(&format!("site-{number}"), &seeds, &line).await.0);
    }
    until("a link besides the hub's", async || neighbours(&slow).await.iter().any(|name| name != "hub"))
        .await;

    line.is_narrow.store(true, Relaxed);
    let mut written = 0;
    // The line stays full until the member has noticed that.
    until("one link", async || {
        let behind = slow.status().await.unwrap().links.iter().map(|link| link.behind).min();
        if behind < Some(4) {
            let noise = Vec::from_iter(std::iter::repeat_with(|| fastrand::u8(..)).take(20_000));
            written += 1;
            slow.transact(&id(&format!("logs/{written}")), |tx| tx.put("x", noise))
                .await
                .unwrap()
                .into_value();
        }
        neighbours(&slow).await == ["hub"]
    })
    .await;
    line.is_narrow.store(false, Relaxed);

    hub.shutdown().await;
    let version = put(&slow, "x", 1).await;
    for other in &others {
        has(other, &version).await;
        until("the logs", async || other.status().await.unwrap().documents == written + 1).await;
    }
}
