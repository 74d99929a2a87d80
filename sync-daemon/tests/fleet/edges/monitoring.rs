//! What operators see of a member.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crdt::sync::Interest;
use serde_json::json;
use sync_daemon::{Peer, PeerConfig};

use super::{command, create};
use crate::servers::Fleet;
use crate::support::{address, app, daemon, get, id, merge, until, within};

async fn metric(at: SocketAddr, series: &str) -> u64 {
    let (reply, start) = (get(at, "/metrics").await, format!("sync_daemon_{series} "));
    reply.text().lines().find_map(|line| line.strip_prefix(&start)).expect(series).parse().unwrap()
}

async fn metric_names(at: SocketAddr) -> BTreeSet<String> {
    let reply = get(at, "/metrics").await;
    let types = reply.text().lines().filter_map(|line| line.strip_prefix("# TYPE sync_daemon_"));
    types.map(|line| line.split_once(' ').unwrap().0.to_owned()).collect()
}

async fn says(at: SocketAddr, words: &[&str], expected: &str) {
    let (_, said) = command(at, words).await;
    assert!(said.contains(expected), "{expected:?} is not in:\n{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_reports_its_working_set_its_bus_and_its_database() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    let (at, alone) = (address(&b), Peer::start(daemon("alone", &[])).await.unwrap());
    let manual = include_str!("../../../../docs/reference/metrics.md");
    let table = manual.split("\n\n").find(|block| block.starts_with("| metric of a member |")).unwrap();
    let listed = table.lines().filter_map(|row| Some(row.strip_prefix("| `")?.split('`').next()?.to_owned()));
    assert_eq!(&metric_names(at).await - &metric_names(address(&alone)).await, listed.collect());

    let reader = app(at, Interest::one(id("notes/a"))).await;
    within("the reader is synced", reader.wait_synced(&id("notes/a"))).await.unwrap();
    let received = metric(at, r#"bus_messages_total{direction="in"}"#).await;
    create(&a, "notes/a", json!({"n": 1})).await;
    create(&a, "notes/b", json!({"n": 1})).await;
    until("a message is counted", async || {
        metric(at, r#"bus_messages_total{direction="in"}"#).await > received
    })
    .await;
    until("the document is in use", async || metric(at, "documents").await == 1).await;
    assert!(metric(address(&a), r#"bus_bytes_total{direction="out"}"#).await > 0);
    assert!(metric(at, "bus_channels").await > 0);
    says(at, &["status"], "1 document in use here").await;
    says(at, &["docs"], "notes/b").await;

    fleet.redis.crash().unwrap();
    until("the bus is down", async || metric(at, "bus_up").await == 0).await;
    assert_eq!(merge(at, "notes/a", json!({"n": 2})).await, "200 durable");
    until("its message is dropped", async || metric(at, "bus_dropped_total").await > 0).await;
    let ready = get(at, "/readyz").await;
    assert_eq!((ready.status, ready.text()), (200, "ok, but the bus is unavailable\n"));
    says(at, &["status"], "bus unavailable: ").await;

    fleet.redis.start().unwrap();
    fleet.postgres.crash().unwrap();
    let state = async || [metric(at, "bus_up").await, metric(at, "database_up").await];
    until("only the database is down", async || state().await == [1, 0]).await;
    says(at, &["status"], "store unavailable: ").await;
    says(at, &["status", "--cluster"], "NOT CONVERGED").await;
    assert!(get(at, "/v1/network").await.text().contains("the database is unavailable"));
    fleet.postgres.start().unwrap();
    until("both are up", async || state().await == [1, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_says_what_it_is_and_dials_its_peers_only_once_it_is_active() {
    let Some(fleet) = Fleet::start() else { return };
    let (mut options, edge) = (fleet.options(), Peer::start(daemon("edge", &[])).await.unwrap());
    options.bus = None;
    let active = Peer::start_with(daemon("a", &[]), options.clone()).await.unwrap();
    let config = PeerConfig { peers: vec![address(&edge).to_string()], ..daemon("b", &[]) };
    let standby = Peer::start_with(config, options).await.unwrap();
    let at = address(&standby);
    assert_eq!([metric(address(&active), "standby").await, metric(at, "standby").await], [0, 1]);
    assert_eq!([get(at, "/healthz").await.status, get(at, "/readyz").await.status], [200, 503]);
    assert_eq!(get(at, "/v1/status").await.json()["fleet"], json!({"standby": true, "bus": null}));
    assert!(get(at, "/v1/network").await.text().contains(r#""standby":true"#));
    says(at, &["status"], "standby: another daemon is active").await;
    assert_eq!(standby.peers()[0].error.as_deref(), Some("this daemon is a standby"));

    active.shutdown().await;
    until("it dials its peer", async || standby.peers()[0].connected).await;
    assert_eq!(metric(at, "standby").await, 0);
}
