//! Two daemons on one database, without a bus.

use serde_json::json;

use crate::servers::has_servers;
use crate::support::{JSON, Process, get, merge, send, shows, until};

async fn is_ready(daemon: &Process) -> bool {
    get(daemon.address, "/readyz").await.status == 200
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_takes_over_and_the_paused_leader_commits_nothing_more() {
    let Some(postgres) = has_servers().then(crate::servers::postgres) else { return };
    let first = Process::run(&["--store", &postgres.url()]).await;
    let mut second = Process::run(&["--store", &postgres.url()]).await;
    assert_eq!(merge(first.address, "notes/a", json!({"first": 1})).await, "201 durable");
    let waiting = get(second.address, "/readyz").await;
    assert!(waiting.status == 503 && waiting.text().contains("standby"), "{waiting:?}");
    assert_eq!(send(second.address, "PUT notes/b", &[JSON], "{}").await.summary(), "503 standby");

    first.signal("STOP");
    until("the standby takes over", async || is_ready(&second).await).await;
    assert_eq!(merge(second.address, "notes/a", json!({"second": 1})).await, "200 durable");
    // The former leader finds this request when it wakes up. If it accepted it, it would commit it at the next failover.
    let late = tokio::spawn(merge(first.address, "notes/a?wait=1", json!({"late": 1})));
    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    first.signal("CONT");
    assert_eq!(late.await.unwrap(), "503 standby");
    until("the former leader steps back", async || !is_ready(&first).await).await;
    assert_eq!(postgres.sql("SELECT seq FROM sync_documents").unwrap(), "2");
    shows(second.address, "notes/a", json!({"first": 1, "second": 1})).await;

    second.signal("TERM");
    assert_eq!(second.exit_code().await, Some(0));
    until("the first daemon is active again", async || is_ready(&first).await).await;
    shows(first.address, "notes/a", json!({"first": 1, "second": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_database_refuses_a_commit_under_an_old_fencing_number() {
    let Some(postgres) = has_servers().then(crate::servers::postgres) else { return };
    let _active = Process::run(&["--store", &postgres.url()]).await;
    let commit = |fence: u64| {
        let no_entries = ["'{}'"; 13].join(", ");
        postgres.sql(&format!(
            "SELECT sync_commit({fence}, 1, '\\x04'::bytea || 'active', {fence}, {no_entries})"
        ))
    };
    assert!(commit(0).unwrap_err().to_string().contains("another daemon has become the active one"));
    commit(1).unwrap();
}
