//! The operations that a store decides: leases, and conditional writes.

use std::net::SocketAddr;

use futures_util::future::join_all;
use serde_json::json;

use super::store::Store;
use crate::support::{JSON, address, get, merge, send, until};

/// Acquires a free lease, and returns its fencing number.
pub(crate) async fn acquire(to: SocketAddr, name: &str, holder: &str, ttl: u32) -> u64 {
    let granted = send(to, &format!("POST /v1/lease/{name}?holder={holder}&ttl={ttl}"), &[], "").await;
    assert_eq!(granted.status, 200, "{}", granted.text());
    granted.json()["fence"].as_u64().unwrap()
}

pub(crate) async fn release(to: SocketAddr, name: &str, fence: u64) {
    let released = send(to, &format!("DELETE /v1/lease/{name}?fence={fence}"), &[], "").await;
    assert!(released.status < 300, "{}", released.text());
}

pub(super) async fn a_lease_has_one_holder_and_its_number_only_grows(store: Store) {
    let peer = store.start().await;
    let first = acquire(address(&peer), "job", "ada", 300).await;
    let fenced =
        async |to, fence| merge(to, &format!("report?lease=job&fence={fence}"), json!({"by": fence})).await;
    assert_eq!(fenced(address(&peer), first).await, "201 durable");

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_eq!(send(to, "POST /v1/lease/job?holder=bob&ttl=1", &[], "").await.summary(), "409 lease_held");
    assert_eq!(send(to, &format!("PUT /v1/lease/job?fence={first}&ttl=300"), &[], "").await.status, 200);
    release(to, "job", first).await;

    let peer = store.restart(peer).await;
    let to = address(&peer);
    let second = acquire(to, "job", "bob", 1).await;
    until("the lease expires", async || get(to, "/v1/lease/job").await.status == 404).await;
    let late = send(to, &format!("PUT /v1/lease/job?fence={second}&ttl=1"), &[], "").await;
    assert_eq!(late.summary(), "409 lease_lost");
    assert_eq!(fenced(to, second).await, "412 fenced");
    let third = acquire(to, "job", "bob", 300).await;
    assert!(first < second && second < third, "{first}, {second}, {third}");
    assert_eq!(fenced(to, second).await, "412 fenced");
    assert_eq!(get(to, "report").await.json(), json!({"by": first}));
    assert_eq!(fenced(to, third).await, "200 durable");
    peer.shutdown().await;
}

/// Sends eight different writes with one condition, and returns the number of the only one that succeeds.
async fn race(to: SocketAddr, condition: &str, round: u8) -> usize {
    let write =
        async |n| send(to, "PUT name", &[JSON, condition], json!({"n": n, "round": round}).to_string()).await;
    let outcomes = Vec::from_iter(join_all((0..8).map(write)).await.iter().map(|reply| reply.summary()));
    assert_eq!(outcomes.iter().filter(|it| *it == "412 precondition_failed").count(), 7, "{outcomes:?}");
    outcomes.iter().position(|outcome| outcome.ends_with("durable")).unwrap()
}

pub(super) async fn of_concurrent_conditional_writes_one_succeeds(store: Store) {
    let peer = store.start().await;
    let creator = race(address(&peer), "if-none-match: *", 1).await;
    let created = get(address(&peer), "name?consistency=linearizable").await;
    assert_eq!(created.json(), json!({"n": creator, "round": 1}));

    let peer = store.restart(peer).await;
    let condition = format!("if-match: {}", created.header("etag"));
    let winner = race(address(&peer), &condition, 2).await;

    let peer = store.restart(peer).await;
    for condition in [&condition, "if-none-match: *"] {
        assert_eq!(send(address(&peer), "PUT name", &[JSON, condition], "{}").await.status, 412);
    }
    assert_eq!(get(address(&peer), "name").await.json(), json!({"n": winner, "round": 2}));
    peer.shutdown().await;
}
