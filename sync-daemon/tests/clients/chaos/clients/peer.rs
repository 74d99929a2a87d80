//! The Rust app of the chaos test: `chaos-peer URL DOCUMENT DATA_DIR [TOKEN]`.
//!
//! It reads the commands `edit ID MEMO`, `saved` and `read`, one on each line, and answers each with a line of
//! JSON. An answer has the `result`, and the latest `refusal` that the peer has reported since the last answer.

use std::error::Error;
use std::time::Duration;

use crdt::Replicated;
use crdt::sync::{DocId, Interest, Kind};
use serde_json::{Value, json};
use sync_daemon::{Event, Peer, PeerConfig};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;

/// How long `saved` waits for a daemon's confirmation.
const PATIENCE: Duration = Duration::from_millis(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [url, doc, data_dir, token @ ..] = args.as_slice() else {
        return Err("usage: chaos-peer URL DOCUMENT DATA_DIR [TOKEN]".into());
    };
    let doc: DocId = doc.parse()?;
    let mut config = PeerConfig::app("chaos", url, Interest::one(doc.clone()));
    config.data_dir = Some(data_dir.into());
    config.dial_backoff_max = Duration::from_millis(300);
    config.credentials.access_token = token.first().map(|token| token.as_str().into());
    let peer = Peer::start(config).await?;
    let mut events = peer.events();
    peer.open(&doc, Kind::DOC).await?;

    let (mut lines, mut refusal) = (BufReader::new(tokio::io::stdin()).lines(), None);
    loop {
        tokio::select! {
            line = lines.next_line() => {
                let Some(line) = line? else { break };
                let result = run(&peer, &doc, &line).await?;
                println!("{}", json!({ "result": result, "refusal": refusal.take() }));
            }
            event = events.recv() => if let Ok(Event::Refused { reason, .. }) = event {
                refusal = Some(reason);
            },
        }
    }
    peer.shutdown().await;
    Ok(())
}

async fn run(peer: &Peer, doc: &DocId, line: &str) -> Result<Value, Box<dyn Error>> {
    match Vec::from_iter(line.splitn(3, ' ')).as_slice() {
        ["edit", id, memo] => {
            let (id, memo) = ((*id).to_owned(), (*memo).to_owned());
            peer.transact(doc, move |tx| {
                tx.map("debits").put(id.as_str(), 1);
                tx.map("notes").put("memo", memo);
                tx.map("credits").put(id.as_str(), 1);
            })
            .await?
            .into_value();
            Ok(Value::Null)
        }
        ["saved"] => {
            let version = peer.read(doc, |doc| doc.version().clone()).await?.unwrap_or_default();
            Ok(matches!(timeout(PATIENCE, peer.wait_durable(doc, &version)).await, Ok(Ok(()))).into())
        }
        ["read"] => {
            let content = peer.read(doc, |doc| doc.value().to_string()).await?;
            Ok(serde_json::from_str(content.as_deref().unwrap_or("{}"))?)
        }
        _ => Err(format!("unknown command: {line}").into()),
    }
}
