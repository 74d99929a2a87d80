//! What a daemon reports and remembers about its devices.

use super::*;

#[tokio::test]
async fn a_device_that_is_down_shows_with_what_it_lacks() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    pair(&home, &laptop, &everything()).await;
    laptop.shutdown().await;
    until("it is down", async || home.devices()[0].last_seen_ms.is_some()).await;
    write(&home, "a", "x").await;
    let device = home.status().await.unwrap().devices.remove(0);
    assert_eq!(device.behind, 1);
    let address = address(&home).to_string();
    let (_, metrics) =
        sync_daemon::internal::http::get(&address, "/metrics", Duration::from_secs(30)).await.unwrap();
    let line = format!("sync_daemon_peer_up{{peer=\"device:laptop/{}\"}} 0", device.short_id());
    assert!(metrics.contains(&line), "{metrics}");
}

#[tokio::test]
async fn the_check_finds_a_refused_edit_even_behind_another_device() {
    let (home, laptop, phone) = (start("home").await, start("laptop").await, start("phone").await);
    pair(&home, &laptop, &everything()).await;
    write(&phone, "news/own", "x").await;
    pair(&laptop, &phone, &reading("news/*")).await;
    let check = ["status", "--cluster"];
    until_says(address(&laptop), &check, 3, "phone has different versions of some documents in news/*").await;
    until_says(address(&home), &check, 3, "another of its devices is away or differs").await;
    pair(&laptop, &phone, &writing("news/*")).await;
    until_says(address(&home), &check, 0, "CONVERGED").await;
    assert!(holds(&home, "news/own", "x").await);
}

#[tokio::test]
async fn attachments_are_compared_but_not_counted_as_documents() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    pair(&home, &laptop, &reading("notes/*")).await;
    write(&home, "notes/a", "x").await;
    let dir = tempfile::tempdir().unwrap();
    for size in [0, (2 << 20) + 1] {
        let [file, copy] = ["file", "copy"].map(|name| format!("{}/{name}{size}", dir.path().display()));
        std::fs::write(&file, vec![7; size]).unwrap();
        let hash =
            program(&["attachments", "put", "notes/a", &file]).to(address(&home)).run().await.success();
        until_says(address(&laptop), &["status", "--cluster"], 0, "CONVERGED").await;
        program(&["attachments", "list", "notes/a"]).to(address(&laptop)).run().await.says(0, hash.trim());
        program(&["attachments", "get", "notes/a", &hash, "-o", &copy])
            .to(address(&laptop))
            .run()
            .await
            .success();
        assert!(std::fs::read(copy).unwrap() == vec![7; size]);
    }
    assert_eq!(laptop.status().await.unwrap().documents, 1);

    // Each side removes the parts with an event of its own, and a reader cannot send that back.
    home.delete(&id("notes/a")).await.unwrap();
    until_says(address(&laptop), &["status", "--cluster"], 0, "CONVERGED").await;
}

#[tokio::test]
async fn a_busy_port_and_a_typed_address_are_remembered() {
    let dir = tempfile::tempdir().unwrap();
    let saved = || -> serde_json::Value {
        serde_json::from_slice(&std::fs::read(dir.path().join("devices.json")).unwrap()).unwrap()
    };
    let home = start("home").await;
    let laptop = try_start("laptop", Some(dir.path()), None).await.unwrap();
    let ticket = home.pair(&everything()).await.unwrap().with_address("127.0.0.1:1").unwrap();
    laptop.join(&ticket).await.unwrap();
    laptop.shutdown().await;
    let port = saved()["port"].clone();

    let _busy = std::net::TcpListener::bind(format!("127.0.0.1:{port}"));
    try_start("laptop", Some(dir.path()), None).await.unwrap().shutdown().await;
    assert_eq!(saved()["port"], port);
    assert_eq!(saved()["devices"][0]["typed_addresses"][0], "127.0.0.1:1");
}

#[tokio::test]
async fn the_check_covers_the_peers_behind_a_device() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    let backup = Peer::start(daemon("backup", &[url(&home)])).await.unwrap();
    pair(&home, &laptop, &everything()).await;
    let check = ["status", "--cluster"];
    until_says(address(&home), &check, 0, "CONVERGED: 2 daemons").await;
    until_says(address(&laptop), &check, 0, "CONVERGED").await;
    backup.add_peer(&free_address().to_string()).await.unwrap();
    let said = until_says(address(&laptop), &check, 3, "a daemon behind it is away or differs").await;
    assert!(!said.contains("backup"), "{said}");
}
