//! Whole peers on slow lines with long queues. The clock is simulated, so all times follow from the lines alone.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::DocId;
use serde_json::json;
use sync_daemon::{Grant, Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::support::*;

const ONE_WAY: Duration = Duration::from_millis(300);

/// A link that never reconnects. Dropping it cuts the line.
struct Line {
    bytes: Arc<AtomicUsize>,
    tasks: JoinSet<()>,
}

impl Line {
    fn between(site: &Peer, hub: &Peer, kbit: u32) -> Line {
        let grant = Grant { write: vec!["*".into()], daemon: true, ..Grant::default() };
        let (at_site, near) = duplex(1 << 20);
        let (at_hub, far) = duplex(1 << 20);
        tokio::spawn(site.connect_stream(at_site, &grant));
        tokio::spawn(hub.accept_stream(at_hub, &grant));
        let (from_site, to_site) = split(near);
        let (from_hub, to_hub) = split(far);
        let mut line = Line { bytes: Arc::default(), tasks: JoinSet::new() };
        line.carry(from_site, to_hub, kbit);
        line.carry(from_hub, to_site, kbit);
        line
    }

    fn carry(&mut self, mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>, kbit: u32) {
        let (sent, mut travelling) = tokio::sync::mpsc::unbounded_channel();
        let bytes = Arc::clone(&self.bytes);
        self.tasks.spawn(async move {
            let mut packet = [0; 1_400];
            while let Ok(len @ 1..) = from.read(&mut packet).await {
                sleep(Duration::from_millis(8 * len as u64) / kbit).await;
                bytes.fetch_add(len, Relaxed);
                _ = sent.send((Instant::now() + ONE_WAY, packet[..len].to_vec()));
            }
        });
        self.tasks.spawn(async move {
            while let Some((due, packet)) = travelling.recv().await {
                sleep_until(due).await;
                _ = to.write_all(&packet).await;
            }
        });
    }

    fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}

type Written = (DocId, VersionVector);

async fn start(set: impl FnOnce(&mut PeerOptions)) -> Peer {
    let mut options = PeerOptions::default();
    set(&mut options);
    Peer::start_with(PeerConfig::new("peer"), options).await.unwrap()
}

async fn write_noise(peer: &Peer, name: &str, size: usize) -> Written {
    let mut bytes = vec![0; size];
    fastrand::Rng::with_seed(crc32fast::hash(name.as_bytes()).into()).fill(&mut bytes);
    let written = peer.transact(&id(name), move |tx| tx.put("x", bytes)).await.unwrap();
    (id(name), written.version)
}

/// Also returns the size of their JSON.
async fn write_receipts(peer: &Peer, count: usize) -> (Vec<Written>, usize) {
    let mut all = Vec::new();
    let mut size = 0;
    for n in 0..count {
        let doc = id(&format!("receipts/{n}"));
        let lines = [0, 1].map(|k| json!({ "article": format!("article-{}", n * 31 + k), "price": 99 + n }));
        let receipt =
            json!({ "till": n % 4, "at": 1_790_000_000 + n * 37, "currency": "EUR", "lines": lines });
        size += receipt.to_string().len();
        let written = peer.transact(&doc, move |tx| tx.reconcile("", &receipt).unwrap()).await.unwrap();
        all.push((doc, written.version));
    }
    (all, size)
}

/// Two linked hubs that have 800 KB in so many documents.
async fn hubs_with_backlog(documents: usize) -> ([Peer; 2], Vec<Written>, Line) {
    let hubs = [start(|_| ()).await, start(|_| ()).await];
    let backbone = Line::between(&hubs[0], &hubs[1], 10_000);
    let mut backlog = Vec::new();
    for number in 0..documents {
        backlog.push(write_noise(&hubs[0], &format!("prices/{number}"), 800_000 / documents).await);
    }
    arrive(&hubs[1], &backlog).await;
    (hubs, backlog, backbone)
}

async fn arrive(peer: &Peer, all: &[Written]) {
    for (doc, version) in all {
        timeout(Duration::from_secs(600), peer.wait_covers(doc, version)).await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_sent_once_and_compressed_unless_either_side_objects() {
    for (site_objects, hub_objects) in [(false, false), (true, false), (false, true)] {
        let site = start(|it| it.no_compression = site_objects).await;
        let hub = start(|it| it.no_compression = hub_objects).await;
        let (receipts, json_bytes) = write_receipts(&site, 500).await;
        let line = Line::between(&site, &hub, 64);
        arrive(&hub, &receipts).await;
        sleep(Duration::from_secs(10)).await;

        assert_eq!(site.status().await.unwrap().daemon_traffic.deltas_out, 500);
        assert_eq!(line.bytes() > json_bytes, site_objects || hub_objects, "{} bytes", line.bytes());

        // By now the compressed streams have ended, so this starts new ones.
        sleep(Duration::from_secs(60)).await;
        arrive(&hub, &[write_noise(&site, "later", 1_000).await]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_right_guess_is_smaller_only_in_the_document_that_has_the_secret() {
    const SIZE: usize = 1_000;
    let mut secret = vec![0; SIZE];
    fastrand::Rng::with_seed(1).fill(&mut secret);
    for is_backlog in [false, true] {
        let (site, hub) = (start(|_| ()).await, start(|_| ()).await);
        let write = async |name: &str, key: &'static str| {
            let bytes = secret.clone();
            (id(name), site.transact(&id(name), move |tx| tx.put(key, bytes)).await.unwrap().version)
        };
        let line = Line::between(&site, &hub, 256);
        if !is_backlog {
            sleep(Duration::from_secs(5)).await;
        }
        arrive(&hub, &[write("secret", "a").await]).await;
        for (name, key, is_shared) in [("guess", "a", false), ("guess", "b", true), ("secret", "b", false)] {
            sleep(Duration::from_secs(2)).await;
            let before = line.bytes();
            arrive(&hub, &[write(name, key).await]).await;
            let bytes = line.bytes() - before;
            assert_eq!(bytes < SIZE, is_shared, "{name}/{key}: {bytes} bytes");
        }
        let before = line.bytes();
        site.set_presence(&id("guess"), Some(secret.clone())).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        assert!(line.bytes() - before > SIZE, "presence is new, however old its document is");
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_value_crosses_a_very_narrow_line() {
    let site = start(|_| ()).await;
    let hub = start(|_| ()).await;
    let large = write_noise(&site, "log", 150_000).await;
    let line = Line::between(&site, &hub, 4);
    arrive(&hub, &[large]).await;
    assert!(line.bytes() < 190_000, "{} bytes", line.bytes());
}

#[tokio::test(start_paused = true)]
async fn small_edits_pass_an_upload_that_fills_the_line() {
    for documents in [1, 12, 60, 300] {
        let site = start(|_| ()).await;
        let hub = start(|_| ()).await;
        let _line = Line::between(&site, &hub, 64);
        sleep(Duration::from_secs(5)).await;
        let began = Instant::now();
        let mut bulk = Vec::new();
        for number in 0..documents {
            bulk.push(write_noise(&site, &format!("logs/{number}"), 600_000 / documents).await);
        }
        sleep(Duration::from_secs(20)).await;

        for number in 0..10 {
            let edited = Instant::now();
            arrive(&hub, &[write_noise(&site, &format!("alarms/{number}"), 10).await]).await;
            assert!(edited.elapsed() < Duration::from_secs(3), "{documents}: {:?}", edited.elapsed());
        }
        arrive(&hub, &bulk).await;
        assert!(began.elapsed() < Duration::from_secs(100), "{documents}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn named_prefixes_go_before_the_backlog() {
    let site = start(|it| it.send_first = vec!["alarms/".into()]).await;
    let hub = start(|_| ()).await;
    let mut alarms = Vec::new();
    for number in 0..3_000 {
        write_noise(&site, &format!("logs/{number}"), 500).await;
        if number % 100 == 0 {
            alarms.push(write_noise(&site, &format!("alarms/{number}"), 500).await);
        }
    }
    let _line = Line::between(&site, &hub, 64);
    arrive(&hub, &alarms).await;
    let sent = site.status().await.unwrap().daemon_traffic.deltas_out;
    assert!(sent < 300, "{sent} deltas");
}

#[tokio::test(start_paused = true)]
async fn a_site_with_two_hubs_downloads_once_even_if_a_line_breaks() {
    for (documents, broken) in [(1, None), (1, Some(0)), (1, Some(1)), (400, None), (400, Some(0))] {
        let site = start(|_| ()).await;
        let (hubs, backlog, _backbone) = hubs_with_backlog(documents).await;
        let mut lines = hubs.each_ref().map(|hub| Line::between(&site, hub, 64));
        sleep(Duration::from_secs(10)).await;
        if let Some(broken) = broken {
            lines[broken].tasks.abort_all();
        }
        arrive(&site, &backlog).await;
        sleep(Duration::from_secs(30)).await;
        let bytes: usize = lines.iter().map(Line::bytes).sum();
        assert!(bytes < 1_000_000, "{documents} documents, {broken:?}: {bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn a_wide_line_takes_a_backlog_over_from_a_narrow_one() {
    for documents in [1, 400] {
        let site = start(|_| ()).await;
        let (hubs, backlog, _backbone) = hubs_with_backlog(documents).await;
        let narrow = Line::between(&site, &hubs[0], 32);
        sleep(Duration::from_secs(10)).await;
        let _wide = Line::between(&site, &hubs[1], 4_000);
        arrive(&site, &backlog).await;
        sleep(Duration::from_secs(60)).await;
        assert!(narrow.bytes() < 300_000, "{documents} documents: {} bytes", narrow.bytes());
    }
}
