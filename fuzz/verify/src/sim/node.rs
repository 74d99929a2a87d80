//! One daemon with an app in it that writes, and waits until what it wrote is called durable.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use crdt::doc::{AnyDoc, Value};
use crdt::sync::{DocId, OpenError};
use crdt::{Doc, Replicated, VersionVector};
use sync_daemon::{Event, Peer, PeerConfig, PeerError, PeerOptions};
use tokio::sync::broadcast;

use super::deletion;
use super::ledger::{DOCS, Origin, Shared, Shown};

pub(crate) const PORT: u16 = 7420;
/// How often an app shows what it has, once the faults are over.
const SHOW_EVERY: Duration = Duration::from_millis(200);

pub(crate) fn name(i: usize) -> String {
    format!("n{i}")
}

/// Where its store is, on the simulated disk.
pub(crate) fn dir(i: usize) -> PathBuf {
    PathBuf::from(name(i))
}

/// What a host runs, in each of its lives.
pub(crate) async fn life(i: usize, peers: Vec<usize>, ledger: Shared) -> turmoil::Result {
    let config = PeerConfig {
        listen: Some(([0, 0, 0, 0], PORT).into()),
        insecure: true,
        peers: peers.iter().map(|peer| format!("ws://{}:{PORT}", name(*peer))).collect(),
        data_dir: Some(dir(i)),
        dial_backoff_max: Duration::from_secs(2),
        max_drift: Duration::MAX, // clocks show anything, and all is to be everywhere in the end
        ..PeerConfig::new(&name(i))
    };
    let mut options = PeerOptions::default();
    options.auth.no_auth = true;
    let peer = match Peer::start_with(config, options).await {
        Ok(peer) => peer,
        // On a disk that fails nothing starts; its machine loses power soon, and this life ends.
        Err(_) if ledger.borrow().failing.contains(&i) => std::future::pending().await,
        Err(error) => {
            ledger.borrow_mut().broken = Some(format!("{} does not start: {error}", name(i)));
            return Ok(());
        }
    };
    let quarantined = peer.status().await?.quarantined;
    if !quarantined.is_empty() {
        ledger.borrow_mut().broken = Some(format!("{} cannot read {quarantined:?}", name(i)));
    }
    tokio::task::spawn_local(note_received(peer.events(), ledger.clone()));
    let mut knows_deletion = false;
    while !ledger.borrow().settling {
        deletion::advance(i, &peer, &ledger).await;
        match write(i, &peer, &ledger, knows_deletion).await {
            Err(PeerError::PrefixDeleted { .. }) => knows_deletion = true,
            // Its disk is bad: nothing may be written in a document that it did not give back.
            Ok(()) | Err(PeerError::Open(OpenError::Lost)) => {}
            Err(_) if ledger.borrow().failing.contains(&i) => {}
            Err(error) => return Err(error.into()),
        }
        tokio::time::sleep(Duration::from_millis(fastrand::u64(20..400))).await;
    }
    loop {
        deletion::advance(i, &peer, &ledger).await;
        // Encoding all documents each time would take most of the run.
        let versions = versions(&peer).await?;
        let is_new = ledger.borrow().shown.get(&i).is_none_or(|shown| shown.versions != versions);
        if is_new && ledger.borrow().deletion.is_deleted() {
            let shown = show(&peer).await?;
            ledger.borrow_mut().shown.insert(i, shown);
        }
        note_dropped(&peer, &ledger).await?;
        tokio::time::sleep(SHOW_EVERY).await;
    }
}

/// Writes once; when that is called durable is noted by a task of its own.
async fn write(i: usize, peer: &Peer, ledger: &Shared, knows_deletion: bool) -> Result<(), PeerError> {
    let doc = fastrand::usize(..DOCS.len());
    let key = {
        let mut ledger = ledger.borrow_mut();
        ledger.next += 1;
        let key = ledger.next;
        let is_deleter = ledger.deletion.node() == i && ledger.deletion.is_deleted();
        let origin = Origin { node: i, events: Vec::new(), is_after_deletion: knows_deletion || is_deleter };
        ledger.written.insert((doc, key), origin);
        key
    };
    let id = doc_id(doc);
    let edit = move |doc: &mut Doc, now| {
        let before = doc.version().clone();
        doc.transact(now, |tx| {
            tx.map("edits").put(&key.to_string(), i as i64);
            tx.counter("n").add(1);
            tx.text("t").insert(0, "x");
        });
        Vec::from_iter(doc.version().since(&before))
    };
    let written = peer.edit(&id, edit).await?;
    ledger.borrow_mut().written.entry((doc, key)).and_modify(|origin| origin.events = written.value);
    let (peer, ledger) = (peer.clone(), ledger.clone());
    tokio::task::spawn_local(async move {
        if peer.wait_durable(&id, &written.version).await.is_ok() {
            ledger.borrow_mut().durable.insert((doc, key));
        }
    });
    Ok(())
}

/// Notes the events that come from other daemons.
async fn note_received(mut events: broadcast::Receiver<Event>, ledger: Shared) {
    while let Ok(event) = events.recv().await {
        let Event::Changed { doc, novel, from: Some(_) } = event else { continue };
        if let Some(doc) = DOCS.iter().position(|name| doc.as_str().starts_with(name)) {
            let version = VersionVector::from_iter(novel.iter().map(|span| (span.replica, span.to)));
            ledger.borrow_mut().received[doc].merge(&version);
        }
    }
}

async fn note_dropped(peer: &Peer, ledger: &Shared) -> Result<(), PeerError> {
    for copy in peer.dropped_copies("").await? {
        let Some(doc) = DOCS.iter().position(|name| *name == copy.name.as_str()) else { continue };
        if let Some(AnyDoc::Doc(content)) = peer.read_dropped_copy(&doc_id(doc), &copy.id).await? {
            ledger.borrow_mut().dropped.extend(keys(&content).into_iter().map(|key| (doc, key)));
        }
    }
    Ok(())
}

fn doc_id(doc: usize) -> DocId {
    DOCS[doc].parse().expect("the names are valid")
}

/// The numbers of the edits in a document.
fn keys(doc: &Doc) -> BTreeSet<u64> {
    match doc.get("/edits") {
        Some(Value::Map(edits)) => edits.keys().filter_map(|key| key.parse().ok()).collect(),
        _ => BTreeSet::new(),
    }
}

/// Reads a document. One that is missing or under a deleted prefix gives the default.
async fn read<R: Default + Send + 'static>(
    peer: &Peer,
    doc: usize,
    f: fn(&Doc) -> R,
) -> Result<R, PeerError> {
    match peer.read(&doc_id(doc), f).await {
        Err(PeerError::PrefixDeleted { .. }) => Ok(R::default()),
        result => result.map(Option::unwrap_or_default),
    }
}

async fn versions(peer: &Peer) -> Result<Vec<VersionVector>, PeerError> {
    let mut versions = Vec::new();
    for doc in 0..DOCS.len() {
        versions.push(read(peer, doc, |doc| doc.version().clone()).await?);
    }
    Ok(versions)
}

async fn show(peer: &Peer) -> Result<Shown, PeerError> {
    let mut shown = Shown::default();
    for doc in 0..DOCS.len() {
        let all =
            |doc: &Doc| (doc.version().clone(), keys(doc), doc.delta_since(&VersionVector::new()).to_bytes());
        let (version, keys, bytes) = read(peer, doc, all).await?;
        shown.versions.push(version);
        shown.keys.push(keys);
        shown.bytes.push(bytes);
    }
    Ok(shown)
}
