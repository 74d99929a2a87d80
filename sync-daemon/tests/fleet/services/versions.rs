//! Two members work on the versions of one document.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use sync_daemon::Peer;

use crate::servers::Fleet;
use crate::support::{JSON, address, daemon, get, merge, send, shows, until};

pub(super) async fn create(at: SocketAddr, doc: &str, name: &str) -> u16 {
    send(at, &format!("POST /v1/versions/{doc}"), &[JSON], json!({"name": name}).to_string()).await.status
}

async fn list(at: SocketAddr, doc: &str) -> Vec<Value> {
    get(at, &format!("/v1/versions/{doc}")).await.json()["versions"].as_array().cloned().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_versions_without_losing_any() {
    let Some(fleet) = Fleet::start() else { return };
    let mut options = fleet.options();
    options.versions.intervals.insert("auto/".into(), Duration::from_millis(200));
    let start = async |name| Peer::start_with(daemon(name, &[]), options.clone()).await.unwrap();
    let members = [start("a").await, start("b").await];
    let [a, b] = members.each_ref().map(address);

    merge(a, "plan", json!({"n": 1})).await;
    for round in 0..5 {
        let name = format!("v{round}");
        let mut statuses = join_all([a, b].map(|at| create(at, "plan", &name))).await;
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 201], "a name is given once");
    }
    // One member removes the last version of a state while the other adds one, which needs the same snapshot.
    merge(b, "plan", json!({"n": 2})).await;
    assert_eq!(create(a, "plan", "0").await, 201);
    for round in 1..=10 {
        let (name, delete) = (round.to_string(), format!("DELETE /v1/version/plan?id={}", round - 1));
        let (deleted, created) = tokio::join!(send(a, &delete, &[], ""), create(b, "plan", &name));
        assert_eq!((deleted.status, created), (204, 201));
        assert_eq!(get(a, &format!("/v1/version/plan?id={name}")).await.json(), json!({"n": 2}));
    }
    assert_eq!(list(b, "plan").await.len(), 6);

    let undo = send(a, "POST /v1/restore/plan?id=v0", &[], "").await.json()["undo"].clone();
    shows(b, "plan", json!({"n": 1})).await;
    let before = get(b, &format!("/v1/version/plan?id={}", undo.as_str().unwrap())).await;
    assert_eq!(before.json(), json!({"n": 2}));

    merge(b, "auto/x", json!({"n": 1})).await;
    until("a periodic version", async || list(a, "auto/x").await.len() == 1).await;
    members[0].shutdown().await;
    merge(b, "auto/x", json!({"n": 2})).await;
    until("the other member saves the next", async || list(b, "auto/x").await.len() == 2).await;

    assert_eq!(send(b, "DELETE plan", &[], "").await.status, 200);
    assert_eq!(create(b, "plan", "late").await, 410);
    let records = "SELECT count(*) FROM sync_records WHERE key LIKE '\\x02'::bytea || '_plan%'";
    until("the versions are removed", async || fleet.sql(records) == "0").await;
}
