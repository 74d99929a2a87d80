//! Leases, and which daemon decides strong operations.

#[cfg(unix)]
mod lock;

use std::net::SocketAddr;
use std::time::Duration;

use crdt::sync::Interest;
use futures_util::future::join_all;
use serde_json::json;
use sync_daemon::lease::{Decider, LeaseError, LeaseOptions};
use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerOptions};
use tempfile::TempDir;

use crate::servers::Fleet;
use crate::support::{
    JSON, PATIENCE, Process, Reply, Server, address, app, daemon, free_address, get, new_keys, send, shows,
    until, within,
};

const CREATE: [&str; 2] = [JSON, "if-none-match: *"];

/// Sends a request such as `POST jobs/a?holder=ada` to the routes of leases.
async fn lease(to: SocketAddr, line: &str) -> Reply {
    send(to, &line.replacen(' ', " /v1/lease/", 1), &[], "").await
}

fn fence(reply: &Reply) -> u64 {
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply.json()["fence"].as_u64().unwrap()
}

async fn start(config: PeerConfig, decider: Option<Decider>) -> Server {
    let mut options = PeerOptions::default();
    options.decider = decider;
    Server::with(config, options).await
}

fn linked_to(other: SocketAddr) -> PeerConfig {
    PeerConfig { peers: vec![format!("ws://{other}")], ..daemon("linked", &[]) }
}

fn url(decider: SocketAddr) -> Option<Decider> {
    Some(format!("http://{decider}").parse().unwrap())
}

/// Takes a lease through its life, with requests that alternate between two addresses.
async fn check_routes(a: SocketAddr, b: SocketAddr) {
    assert_eq!(lease(a, "GET jobs/a").await.summary(), "404 not_found");
    let granted = lease(a, "POST jobs/a?holder=ada&ttl=600").await;
    let first = fence(&granted);
    assert_eq!(
        granted.json(),
        json!({"name": "jobs/a", "holder": "ada", "fence": first, "remaining_ms": 600_000})
    );
    let refused = lease(b, "POST jobs/a?holder=bob&wait=0.05").await;
    assert_eq!((refused.summary().as_str(), &refused.json()["holder"]), ("409 lease_held", &json!("ada")));
    for line in ["GET jobs/a", "POST jobs/a?holder=ada", &format!("PUT jobs/a?fence={first}&ttl=1")] {
        let reply = lease(b, line).await;
        assert_eq!(fence(&reply), first, "{line}");
        assert!(reply.json()["remaining_ms"].as_u64().unwrap() > 500_000, "{line} has shortened the lease");
    }
    for method in ["PUT", "DELETE"] {
        assert_eq!(
            lease(b, &format!("{method} jobs/a?fence={}", first + 1)).await.summary(),
            "409 lease_lost"
        );
    }

    // One contender waits for a release, and the next one for an expiry.
    let release = format!("DELETE jobs/a?fence={first}");
    let (second, released) = tokio::join!(lease(b, "POST jobs/a?ttl=0.2&wait=60"), lease(a, &release));
    assert_eq!(released.summary(), "200 released");
    let third = lease(a, "POST jobs/a?wait=60").await;
    assert!(first < fence(&second) && fence(&second) < fence(&third));
    assert_eq!(lease(a, &format!("PUT jobs/a?fence={}", fence(&second))).await.summary(), "409 lease_lost");

    let race = join_all([a, b].repeat(6).into_iter().map(|to| lease(to, "POST jobs/race?ttl=600"))).await;
    let count = |status| race.iter().filter(|reply| reply.status == status).count();
    assert_eq!((count(200), count(409)), (1, 11));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_decides_for_its_members_and_its_edges() {
    let Some(fleet) = Fleet::start() else { return };
    let (one, two) = (fleet.member("one").await, fleet.member("two").await);
    let edge = start(linked_to(address(&one)), url(address(&one))).await;
    check_routes(edge.address, address(&two)).await;
    assert_eq!(send(edge.address, "PUT names/ada", &CREATE, r#"{"at":"edge"}"#).await.status, 201);
    assert_eq!(send(address(&two), "PUT names/ada", &CREATE, "{}").await.status, 412);
    shows(edge.address, "names/ada", json!({"at": "edge"})).await;
    assert_eq!([one.decides(), two.decides(), edge.peer.decides()], [true, true, false]);

    // During an outage the edge takes ordinary writes, and no strong ones.
    one.shutdown().await;
    for reply in
        [lease(edge.address, "POST jobs/b").await, send(edge.address, "PUT names/bob", &CREATE, "{}").await]
    {
        assert_eq!(reply.status, 503, "{}", reply.text());
    }
    assert_eq!(
        send(edge.address, "PUT names/ada", &[JSON], r#"{"at":"home"}"#).await.summary(),
        "200 durable"
    );

    let mut options = fleet.options();
    options.decider = url(edge.address);
    let error = Peer::start_with(daemon("three", &[]), options).await.unwrap_err();
    assert!(error.to_string().contains("its database decides"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_daemon_keeps_leases_and_fencing_numbers_across_a_restart_and_a_kill() {
    let dir = TempDir::new().unwrap();
    let flags = ["--data-dir", dir.path().to_str().unwrap()];
    let mut daemon = Process::run(&flags).await;
    check_routes(daemon.address, daemon.address).await;
    let mut last = 0;
    for signal in ["TERM", "KILL"] {
        let held = fence(&lease(daemon.address, "POST held?ttl=600").await);
        let released = fence(&lease(daemon.address, "POST released").await);
        assert_eq!(lease(daemon.address, &format!("DELETE released?fence={released}")).await.status, 200);
        daemon.signal(signal);
        daemon.exit_code().await;

        daemon = Process::run(&flags).await;
        assert_eq!(lease(daemon.address, "POST held").await.summary(), "409 lease_held");
        assert_eq!(lease(daemon.address, &format!("DELETE held?fence={held}")).await.status, 200);
        assert!(held > last && released > last);
        last = held.max(released);
    }
    assert!(fence(&lease(daemon.address, "POST released").await) > last);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_are_explained() {
    let single = Server::start().await;
    let long_holder = format!("POST a?holder={}", "x".repeat(257));
    for (line, cause) in [
        ("POST ", "name"),
        ("POST a?ttl=0", "ttl"),
        ("POST a?ttl=86401", "ttl"),
        ("POST a?ttl=NaN", "ttl"),
        ("POST a?wait=-1", "wait"),
        ("POST a?holder=", "holder"),
        ("POST a?holder=a%0Ab", "holder"),
        (&long_holder, "holder"),
        ("POST a?tll=5", "tll"),
        ("PUT a", "fence"),
        ("DELETE a?fence=first", "fence"),
    ] {
        let reply = lease(single.address, line).await;
        assert!(
            reply.status == 400 && reply.json()["detail"].as_str().unwrap().contains(cause),
            "{line}: {reply:?}"
        );
    }
    assert_eq!(lease(single.address, "GET a").await.status, 404);

    let in_memory = Peer::start(daemon("in memory", &[])).await.unwrap();
    assert_eq!(lease(address(&in_memory), "POST a").await.summary(), "409 no_store");
    for status in [202, 412] {
        assert_eq!(send(address(&in_memory), "PUT a", &CREATE, r#"{"x":1}"#).await.status, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_without_a_decider_refuses_strong_requests() {
    let hub = Server::start().await;
    let client = app(hub.address, Interest::everything()).await;
    assert_eq!(send(hub.address, "PUT a", &CREATE, r#"{"x":1}"#).await.status, 201);
    assert_eq!(client.lease("a").await.unwrap(), None);

    let spoke = start(linked_to(hub.address), None).await;
    shows(spoke.address, "a", json!({"x": 1})).await;
    for to in [hub.address, spoke.address] {
        for (line, headers) in [
            ("POST /v1/lease/a", &[][..]),
            ("GET /v1/lease/a", &[]),
            ("PUT b", &CREATE),
            ("DELETE a", &["if-match: *"]),
            ("DELETE a?lease=a&fence=1", &["accept: application/json"]),
            ("GET a?consistency=linearizable", &["accept: application/json"]),
        ] {
            let reply = send(to, line, headers, "").await;
            assert_eq!(reply.summary(), "409 no_decider", "{line}");
            assert!(reply.text().contains("--decider"));
        }
        assert_eq!(send(to, "GET a", &["if-none-match: *"], "").await.status, 304);
    }
    // The other daemon may come back with writes of its own.
    spoke.peer.shutdown().await;
    assert!(matches!(client.lease("a").await, Err(LeaseError::NoDecider(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_forwards_strong_requests_to_its_decider_once() {
    let hub = start(daemon("hub", &[]), Some(Decider::ThisDaemon)).await;
    let spoke = start(linked_to(hub.address), url(hub.address)).await;
    check_routes(spoke.address, hub.address).await;

    let create = |to| send(to, "PUT names/a%2F%25b", &CREATE, r#"{"x":1}"#);
    let race = join_all([hub.address, spoke.address].repeat(4).into_iter().map(create)).await;
    let count = |status| race.iter().filter(|reply| reply.status == status).count();
    assert_eq!((count(201), count(412)), (1, 7));
    let read = get(spoke.address, "names/a%2F%25b?consistency=linearizable").await;
    assert_eq!(read.json(), json!({"x": 1}));
    let if_match = format!("if-match: {}", read.header("etag"));
    for status in [200, 412] {
        assert_eq!(
            send(spoke.address, "PUT names/a%2F%25b", &[JSON, &if_match], r#"{"x":2}"#).await.status,
            status
        );
    }

    let own = free_address();
    let circular = start(PeerConfig { listen: Some(own), ..daemon("circular", &[]) }, url(own)).await;
    assert_eq!(lease(circular.address, "POST a").await.summary(), "409 no_decider");
    hub.peer.shutdown().await;
    until("the decider is missed", async || {
        lease(spoke.address, "POST a").await.summary() == "503 decider_unavailable"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_has_only_the_rights_of_its_caller() {
    let keys = new_keys();
    let token = |write: &str| keys.sign(&Grant { write: vec![write.into()], ..Grant::default() }).unwrap();
    let with_keys = || PeerConfig { keys: Some(keys.clone()), ..daemon("with keys", &[]) };
    let credentials = Credentials { access_token: Some(token("*")), ..Credentials::default() };
    let bearer = format!("authorization: Bearer {}", token("jobs/*"));

    // Only the decider checks tokens, or only the daemon that forwards.
    let (strict, open) = (start(with_keys(), None).await, Server::start().await);
    let to_strict = start(PeerConfig { credentials, ..daemon("open", &[]) }, url(strict.address)).await;
    let to_open = start(with_keys(), url(open.address)).await;
    for to in [to_strict.address, to_open.address] {
        assert_eq!(lease(to, "POST jobs/a").await.status, 401);
        assert_eq!(send(to, "POST /v1/lease/other", &[&bearer], "").await.status, 421);
        assert_eq!(send(to, "PUT other", &[JSON, "if-none-match: *", &bearer], "{}").await.status, 421);
        assert_eq!(send(to, "POST /v1/lease/jobs/a", &[&bearer], "").await.status, 200);
        assert_eq!(lease(to, &format!("GET jobs/a?access_token={}", token("jobs/*"))).await.status, 200);
    }
    // The daemon's own calls use its own token.
    assert!(to_strict.peer.lease("jobs/a").await.unwrap().is_some());
    let anonymous = app(strict.address, Interest::everything()).await;
    assert!(matches!(anonymous.lease("jobs/a").await, Err(LeaseError::Refused { status: 401, .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn apps_and_daemons_take_turns_as_the_leader() {
    let hub = start(daemon("hub", &[]), Some(Decider::ThisDaemon)).await;
    let spoke = start(linked_to(hub.address), url(hub.address)).await;
    let client = app(spoke.address, Interest::everything()).await;
    let (name, holder) = ("jobs/../a b+ü?", "ada & bob+=ü");
    for peer in [&hub.peer, &spoke.peer, &client] {
        let lease = peer.acquire_lease(name, &LeaseOptions::default().holder(holder)).await.unwrap();
        assert_eq!((lease.name.as_str(), lease.holder.as_str()), (name, holder));
        let second = peer.acquire_lease(name, &LeaseOptions::default()).await;
        assert!(matches!(&second, Err(LeaseError::Held(held)) if held.holder == holder), "{second:?}");
        assert_eq!(peer.renew_lease(name, lease.fence, PATIENCE).await.unwrap().remaining, PATIENCE);
        peer.release_lease(name, lease.fence).await.unwrap();
        assert!(matches!(peer.release_lease(name, lease.fence).await, Err(LeaseError::Lost)));
        assert_eq!(peer.lease(name).await.unwrap(), None);
    }

    // The guard keeps the lease for longer than its time, and hands it over when it is dropped.
    let ttl = Duration::from_secs(3);
    let options = LeaseOptions::default().ttl(ttl).wait(Duration::MAX);
    let first = client.hold_lease("leader", &options).await.unwrap();
    let rival = hub.peer.hold_lease("leader", &options.clone().wait(ttl * 4 / 3)).await;
    assert!(matches!(&rival, Err(LeaseError::Held(held)) if held.holder == first.holder()), "{rival:?}");
    let first_fence = first.fence();
    drop(first);
    let second = within("the handover", spoke.peer.hold_lease("leader", &options)).await.unwrap();
    assert!(second.fence() > first_fence);

    hub.peer.release_lease("leader", second.fence()).await.unwrap();
    assert!(matches!(within("the loss", second.lost()).await, LeaseError::Lost));
    let third = client.hold_lease("leader", &options).await.unwrap();
    hub.peer.shutdown().await;
    assert!(matches!(within("the expiry", third.lost()).await, LeaseError::Unavailable(_)));
    assert_eq!([second.remaining(), third.remaining()], [Duration::ZERO; 2]);
}
