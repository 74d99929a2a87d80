//! Unpairing a device that is also paired with others. It used to go on syncing through them.

use futures_util::future::join_all;

use super::*;

/// Asserts that a new edit of the server reaches the relay, and goes no further.
async fn assert_shut_out(server: &Peer, relay: &Peer, laptop: &Peer) {
    write(server, "notes/a", "after").await;
    write(laptop, "notes/a", "unwanted").await;
    arrives(relay, "notes/a", "after").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!holds(laptop, "notes/a", "after").await && !holds(server, "notes/a", "unwanted").await);
}

/// Pairs a server, a desktop and a laptop with each other. The server makes its two tickets.
async fn triangle(desktop_dir: Option<&Path>) -> [Peer; 3] {
    let desktop = try_start("desktop", desktop_dir, None).await.unwrap();
    let (server, laptop) = (start("server").await, start("laptop").await);
    for (maker, joiner) in [(&server, &desktop), (&server, &laptop), (&desktop, &laptop)] {
        pair(maker, joiner, &everything()).await;
    }
    [server, desktop, laptop]
}

/// In a ring, the server unpairs the laptop. The bits of `case` choose the ring's size, its grant and who makes the tickets.
async fn check_ring(case: u8) {
    let [is_long, is_limited, invites_laptop, invites_relays] = [1, 2, 4, 8].map(|bit| case & bit != 0);
    let grant = if is_limited { writing("notes/*") } else { everything() };
    let (server, laptop) = (start("server").await, start("laptop").await);
    let mut relays = vec![start("relay").await];
    if is_long {
        relays.push(start("relay").await);
    }
    let link = async |near: &Peer, far: &Peer, near_invites: bool| {
        let (maker, joiner) = if near_invites { (near, far) } else { (far, near) };
        pair(maker, joiner, &grant).await;
    };
    let mut last = &server;
    for relay in &relays {
        link(last, relay, invites_relays).await;
        last = relay;
    }
    link(last, &laptop, invites_relays).await;
    write(&server, "notes/a", "before").await;
    arrives(&laptop, "notes/a", "before").await;
    link(&server, &laptop, invites_laptop).await;

    let result = server.unpair("laptop").await;
    // Revocations cross a limited pairing only from the maker of its ticket.
    assert_eq!(result.is_ok(), invites_laptop && (invites_relays || !is_limited), "case {case}: {result:?}");
    if result.is_ok() {
        return assert_shut_out(&server, last, &laptop).await;
    }
    assert_refused(result, "relay is paired with the device");
    server.unpair_here_only("laptop").await.unwrap();
    write(&server, "notes/a", "after").await;
    arrives(&laptop, "notes/a", "after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn in_every_ring_the_device_is_shut_out_or_the_path_is_named() {
    for first in [0, 4, 8, 12] {
        join_all((first..first + 4).map(check_ring)).await;
    }
}

#[tokio::test]
async fn a_new_ticket_of_either_side_lifts_the_ban_and_a_used_one_does_not() {
    let [server, desktop, laptop] = triangle(None).await;
    let used = desktop.pair(&everything()).await.unwrap();
    laptop.join(&used).await.unwrap();
    program(&["unpair", "laptop"]).to(address(&server)).run().await.says(0, "it is banned");
    assert_refused(laptop.join(&used).await, "has been revoked");
    assert_shut_out(&server, &desktop, &laptop).await;

    pair(&server, &laptop, &everything()).await;
    arrives(&laptop, "notes/a", "after").await;
    until("the laptop is back everywhere", async || desktop.devices().iter().all(|it| it.connected)).await;

    server.unpair("laptop").await.unwrap();
    write(&server, "notes/a", "later").await;
    pair(&laptop, &server, &everything()).await;
    arrives(&laptop, "notes/a", "later").await;
}

#[tokio::test]
async fn a_device_that_is_away_is_named_and_gets_the_ban_when_it_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let [server, desktop, laptop] = triangle(Some(dir.path())).await;
    desktop.shutdown().await;
    program(&["unpair", "laptop"]).to(address(&server)).run().await.fails(1, "desktop is away");
    write(&server, "notes/a", "meanwhile").await;
    until("the link ends", async || laptop.devices().iter().all(|it| !it.connected)).await;
    assert!(!holds(&laptop, "notes/a", "meanwhile").await);

    let desktop = try_start("desktop", Some(dir.path()), None).await.unwrap();
    arrives(&desktop, "notes/a", "meanwhile").await;
    server.unpair("laptop").await.unwrap();
    assert_shut_out(&server, &desktop, &laptop).await;
}

#[tokio::test]
async fn a_device_that_leaves_does_not_cut_the_others_apart() {
    let [server, desktop, laptop] = triangle(None).await;
    let refused = send(address(&laptop), "DELETE /v1/devices?device=server", &[], "").await;
    assert_eq!(refused.summary(), "409 access_remains");
    assert_eq!(laptop.devices().len(), 2);
    program(&["unpair", "server", "--here-only"]).to(address(&laptop)).run().await.says(0, "unpaired server");
    laptop.unpair("desktop").await.unwrap();
    assert_shut_out(&server, &desktop, &laptop).await;
}

#[tokio::test]
async fn sharing_less_is_done_here_and_names_the_paths_that_remain() {
    let [server, desktop, laptop] = triangle(None).await;
    let share = async |at: &Peer, change: &[&str]| {
        program(&[&["share", "laptop"], change].concat()).to(address(at)).run().await
    };
    let narrow = ["--withdraw", "*", "--write", "photos/*"];
    share(&server, &narrow).await.fails(1, "desktop is paired with the device");
    assert!(server.devices().iter().any(|it| it.name == "laptop" && it.write == ["photos/*"]));
    // What the laptop keeps may pass through the server.
    share(&desktop, &narrow).await.says(0, "photos/*");
    assert_shut_out(&server, &desktop, &laptop).await;
    share(&server, &["--withdraw", "photos/*", "--here-only"]).await.says(0, "laptop may");
}

#[tokio::test]
async fn a_narrower_ticket_names_the_paths_that_remain() {
    let [server, _desktop, laptop] = triangle(None).await;
    let ticket = server.pair(&writing("photos/*")).await.unwrap();
    assert_refused(laptop.join(&ticket).await, "desktop is paired with the device");
    assert!(laptop.devices().iter().any(|it| it.name == "server" && it.write == ["photos/*"]));
}
