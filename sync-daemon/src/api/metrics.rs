//! `GET /metrics`: the peer's [`Status`] as counters and gauges, in the Prometheus text format.

use std::fmt::Write;

use crdt::sync::Traffic;

use super::Request;
use super::response::{self, Response};
use crate::status::Status;
use crate::store::Trimmed;

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Reads one figure from the traffic of a role.
type Read = fn(&Traffic) -> u64;

pub(super) async fn get(request: Request) -> Response {
    let prefix = request.query("within").unwrap_or_default();
    match request.peer().status_within(&prefix, 0).await {
        Ok(status) => response::ok(CONTENT_TYPE, render(&status, request.peer().trimmed())),
        Err(error) => response::unavailable(error),
    }
}

fn render(status: &Status, trimmed: Trimmed) -> String {
    let mut text = String::new();
    let failed = u64::from(status.store.starts_with("failed"));
    let disconnected = status.peers.iter().filter(|peer| !peer.connected).count();
    for (name, help, value) in [
        ("uptime_seconds", "Seconds since the daemon started.", status.uptime_ms / 1000),
        ("store_failed", "1 if the store has failed and no longer saves edits.", failed),
        (
            "task_failed",
            "1 if a task or thread has died and the daemon needs a restart.",
            status.failure.is_some().into(),
        ),
        ("peers_disconnected", "Configured peers without a connection.", disconnected as u64),
        ("documents", "Documents that this daemon has.", status.documents as u64),
        ("documents_in_memory", "Documents in memory.", status.in_memory as u64),
        ("documents_memory_bytes", "Approximate memory used by documents.", status.memory_bytes as u64),
        ("documents_to_compact", "Documents waiting for compaction.", status.compaction.waiting as u64),
        (
            "documents_quarantined",
            "Documents that cannot be read from the store.",
            status.quarantined.len() as u64,
        ),
        (
            "authors_held_back",
            "Authors, per document, whose edits are held back because their timestamps are too far ahead of the clock.",
            status.early.len() as u64,
        ),
        ("events_not_durable", "Events that are not on this daemon's disk yet.", status.undurable),
    ] {
        head(&mut text, name, "gauge", help);
        let _ = writeln!(text, "sync_daemon_{name} {value}");
    }
    for (name, help, value) in [
        ("trimmed_documents_total", "Times that retention has trimmed a document.", trimmed.documents),
        (
            "trimmed_items_total",
            "Deleted characters and Yjs items that retention has erased.",
            trimmed.erased,
        ),
        ("trimmed_bytes_total", "Bytes by which trimming has shrunk stored documents.", trimmed.bytes),
    ] {
        head(&mut text, name, "counter", help);
        let _ = writeln!(text, "sync_daemon_{name} {value}");
    }
    let roles = [("daemon", &status.daemon_traffic), ("client", &status.client_traffic)];
    let behind = |role: &'static str| {
        status.links.iter().filter(move |link| link.role == role).map(|link| link.behind)
    };
    head(&mut text, "links", "gauge", "Open links.");
    for (role, _) in roles {
        let _ = writeln!(text, "sync_daemon_links{{role=\"{role}\"}} {}", behind(role).count());
    }
    head(
        &mut text,
        "link_behind_events_max",
        "gauge",
        "Events that the peer furthest behind does not have yet.",
    );
    for (role, _) in roles {
        let most = behind(role).max().unwrap_or_default();
        let _ = writeln!(text, "sync_daemon_link_behind_events_max{{role=\"{role}\"}} {most}");
    }
    let both_ways: [(&str, &str, [Read; 2]); 3] = [
        ("bytes_total", "Bytes of sync messages.", [|t| t.bytes_in, |t| t.bytes_out]),
        ("deltas_total", "Frames that carry a delta.", [|t| t.deltas_in, |t| t.deltas_out]),
        ("control_frames_total", "Frames that carry no delta.", [|t| t.control_in, |t| t.control_out]),
    ];
    for (name, help, reads) in both_ways {
        head(&mut text, name, "counter", help);
        for (role, traffic) in roles {
            for (way, read) in ["in", "out"].iter().zip(reads) {
                let value = read(traffic);
                let _ = writeln!(text, "sync_daemon_{name}{{role=\"{role}\",direction=\"{way}\"}} {value}");
            }
        }
    }
    let inward: [(&str, &str, Read); 2] = [
        ("events_in_total", "New events received.", |t| t.events_in),
        ("duplicates_in_total", "Deltas received that contained no new events.", |t| t.duplicates_in),
    ];
    for (name, help, read) in inward {
        head(&mut text, name, "counter", help);
        for (role, traffic) in roles {
            let _ = writeln!(text, "sync_daemon_{name}{{role=\"{role}\"}} {}", read(traffic));
        }
    }
    text
}

fn head(text: &mut String, name: &str, kind: &str, help: &str) {
    let _ = writeln!(text, "# HELP sync_daemon_{name} {help}\n# TYPE sync_daemon_{name} {kind}");
}
