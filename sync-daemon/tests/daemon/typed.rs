//! Typed documents, through daemon processes that were not compiled with the tests' types.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use crdt::codec::Ordered;
use crdt::counter::{BoundedCounter, PnCounter};
use crdt::dots::Cx;
use crdt::flag::EwFlag;
use crdt::log::Log;
use crdt::map::{LwwMap, OrMap};
use crdt::one_of::OneOf;
use crdt::oplog::{Add, AwSetOp, LwwMapOp, PoLog};
use crdt::register::{LwwRegister, MvRegister};
use crdt::set::AwSet;
use crdt::sync::{Interest, OpenError};
use crdt::tree::{Position, Tree};
use crdt::typed::TypeError;
use crdt::{Crdt, VersionVector};
use serde_json::json;
use sync_daemon::internal::http;
use sync_daemon::{Event, Peer, PeerConfig, PeerError, WriteConcern};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use uuid::Uuid;

use crate::support::{PATIENCE, Process, client, daemon, free_address, id, program, url, within};

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Recipe {
    photo: LwwRegister<String>,
    cooks: AwSet<u64>,
    verdict: OneOf<Verdict>,
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Verdict {
    Stars(PnCounter),
    Unrated,
}

const DOCS: [&str; 12] = [
    "counter",
    "flag",
    "register",
    "set",
    "map",
    "names",
    "log",
    "tree",
    "recipe",
    "stock",
    "op-counter",
    "op-set",
];

async fn app(to: SocketAddr, data_dir: Option<std::path::PathBuf>) -> Peer {
    let config = PeerConfig { interest: Interest::everything(), data_dir, ..client(&[format!("ws://{to}")]) };
    Peer::start(config).await.unwrap()
}

/// Relays connections to `target` while `linked` is true.
async fn cable(target: SocketAddr, linked: watch::Receiver<bool>) -> String {
    let listener = TcpListener::bind(free_address()).await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let mut linked = linked.clone();
            tokio::spawn(async move {
                // A connection that arrives during the cut waits, so that the daemon does not back off for long.
                let _ = linked.wait_for(|linked| *linked).await;
                let Ok(mut to) = TcpStream::connect(target).await else { return };
                tokio::select! {
                    biased;
                    _ = linked.wait_for(|linked| !linked) => {}
                    _ = tokio::io::copy_bidirectional(&mut from, &mut to) => {}
                }
            });
        }
    });
    url
}

/// Makes one edit to each document, and waits until the app's daemon has them all on disk.
async fn edit_all(app: &Peer, n: u64) {
    app.update(&id("counter"), |c: &mut PnCounter, cx| c.add(2, cx)).await.unwrap().into_value();
    app.update(&id("flag"), |f: &mut EwFlag, cx| f.enable(cx)).await.unwrap().into_value();
    app.update(&id("register"), move |r: &mut MvRegister<u64>, cx| r.set(n, cx)).await.unwrap().into_value();
    app.update(&id("set"), move |s: &mut AwSet<u64>, cx| s.insert(n, cx)).await.unwrap().into_value();
    let vote =
        |m: &mut OrMap<String, PnCounter>, cx: &mut Cx| m.update("tea".into(), cx, |c, cx| c.add(1, cx));
    app.update(&id("map"), vote).await.unwrap().into_value();
    app.update(&id("names"), move |m: &mut LwwMap<u64, bool>, cx| m.put(n, true, cx))
        .await
        .unwrap()
        .into_value();
    app.update(&id("log"), |l: &mut Log<String>, cx| l.append("entry".into(), cx))
        .await
        .unwrap()
        .into_value();
    app.update(&id("tree"), |t: &mut Tree<EwFlag>, cx| t.create(None, Position::Last, cx))
        .await
        .unwrap()
        .into_value();
    app.update_ops(&id("op-counter"), |ops| ops.apply(Add(-1))).await.unwrap().into_value();
    app.update_ops(&id("op-set"), move |ops| ops.apply(AwSetOp::Insert(n))).await.unwrap().into_value();
    // The photos are large enough for each app to write snapshots, also during the partition.
    for shot in 0..6 {
        let edit = move |recipe: &mut Recipe, cx: &mut Cx| {
            recipe.photo.set(shot.to_string().repeat(20_000), cx);
            recipe.cooks.insert(n, cx);
            Verdict::stars(&mut recipe.verdict, cx).add(1, cx);
        };
        app.update(&id("recipe"), edit).await.unwrap().into_value();
    }
    for name in DOCS.map(id) {
        within("durability", app.wait_durable(&name, &app.version(&name).await.unwrap())).await.unwrap();
    }
}

/// Waits until `readers` have everything that `writers` have.
async fn converge(writers: &[Peer], readers: &[Peer]) {
    for name in DOCS.map(id) {
        let mut all = VersionVector::new();
        for writer in writers {
            all.merge(&writer.version(&name).await.unwrap());
        }
        for reader in readers {
            within("convergence", reader.wait_covers(&name, &all)).await.unwrap();
        }
    }
}

async fn sell(app: &Peer) -> bool {
    app.update(&id("stock"), |stock: &mut BoundedCounter, cx| stock.take(1, cx).is_ok()).await.unwrap().value
}

#[tokio::test(flavor = "multi_thread")]
async fn every_family_survives_a_partition_and_a_killed_daemon() {
    let dir = tempfile::tempdir().unwrap();
    let addresses = [free_address(), free_address(), free_address()];
    let (link, linked) = watch::channel(true);
    let mut next = Vec::new();
    for n in 0..3 {
        next.push(cable(addresses[(n + 1) % 3], linked.clone()).await);
    }
    let start =
        |n: usize| Process::spawn(&dir.path().join(n.to_string()), addresses[n], &["--peer", &next[n]]);
    let mut daemons = [0, 1, 2].map(start);
    let mut apps = Vec::new();
    for daemon in &mut daemons {
        daemon.ready().await;
        apps.push(app(daemon.address, None).await);
    }
    let sites = [apps[1].site(), apps[2].site()];
    let share = move |stock: &mut BoundedCounter, cx: &mut Cx| {
        stock.add(10, cx);
        sites.into_iter().try_for_each(|site| stock.transfer(3, site, cx))
    };
    let shared = apps[0].update(&id("stock"), share).await.unwrap();
    let everywhere = apps[0].wait_for(&id("stock"), &shared.version, WriteConcern::N(3), PATIENCE).await;
    assert!(everywhere.unwrap().is_acked());
    edit_all(&apps[0], 0).await;
    converge(&apps, &apps).await;

    link.send_replace(false);
    let mut sold = Vec::new();
    for (n, app) in (1..).zip(&apps) {
        let mut here = 0;
        while sell(app).await {
            here += 1;
        }
        sold.push(here);
        edit_all(app, n).await;
        assert_eq!(app.view(&id("counter"), PnCounter::get).await.unwrap(), Some(4), "the links are not cut");
    }
    assert_eq!(sold, [4, 3, 3]);

    // The second app's edits are now only on the disk of a daemon that is killed.
    let gone = apps.remove(1);
    let mut lost = Vec::new();
    for name in DOCS.map(id) {
        lost.push((gone.version(&name).await.unwrap(), name));
    }
    gone.shutdown().await;
    daemons[1].kill();
    daemons[1] = start(1);
    daemons[1].ready().await;
    link.send_replace(true);
    apps.push(app(addresses[1], None).await);
    for (version, name) in &lost {
        within("recovery", apps[2].wait_covers(name, version)).await.unwrap();
    }
    converge(&apps, &apps).await;

    for app in &apps {
        let summary = |recipe: &Recipe| {
            let stars = if let Some(Verdict::Stars(stars)) = recipe.verdict.get() { stars.get() } else { 0 };
            (recipe.photo.get().map(String::len), recipe.cooks.len(), stars)
        };
        assert_eq!(app.view(&id("recipe"), summary).await.unwrap(), Some((Some(20_000), 4, 24)));
        assert_eq!(app.view(&id("op-counter"), PoLog::<Add>::value).await.unwrap(), Some(-4));
        assert_eq!(
            app.view(&id("register"), |r: &MvRegister<u64>| r.iter().sum()).await.unwrap(),
            Some(6_u64)
        );
        assert!(!sell(app).await);
        let size =
            |doc: &crdt::doc::AnyDoc| crdt::Replicated::delta_since(doc, &VersionVector::new()).body.len();
        let size = app.read_any(&id("recipe"), size).await.unwrap().unwrap();
        assert!(size < 24 * 20_000 / 2, "snapshots have left {size} bytes");
    }
    let node = json!({"value": false});
    for address in addresses.map(|address| address.to_string()) {
        for (name, value) in [
            ("counter", json!(8)),
            ("flag", json!(true)),
            ("set", json!([0, 1, 2, 3])),
            ("map", json!({"tea": 4})),
            ("names", json!({"0": true, "1": true, "2": true, "3": true})),
            ("log", json!(["entry", "entry", "entry", "entry"])),
            ("tree", json!([node, node, node, node])),
            ("stock", json!(0)),
            ("op-counter", json!(-4)),
            ("op-set", json!([0, 1, 2, 3])),
        ] {
            let (_, body) = http::get(&address, &format!("/v1/doc/{name}"), PATIENCE).await.unwrap();
            assert_eq!(serde_json::from_str::<serde_json::Value>(&body).ok(), Some(value), "{name}: {body}");
        }
        let (status, body) = http::get(&address, "/v1/doc/recipe", PATIENCE).await.unwrap();
        assert!(status == 406 && body.contains("Recipe(..)"), "{status}: {body}");
    }
}

/// If a sale could be sent before it is on disk, a shop that crashed would sell that ticket again.
#[tokio::test(flavor = "multi_thread")]
async fn spent_rights_are_durable_before_anyone_sees_them_and_the_rest_survive_a_restart() {
    let (dir, stock) = (tempfile::tempdir().unwrap(), id("stock"));
    let shop = app(free_address(), Some(dir.path().into())).await;
    let mut events = shop.events();
    shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(30, cx)).await.unwrap().into_value();
    let sales = futures_util::future::join_all((0..20).map(|_| sell(&shop))).await;
    assert!(sales.iter().all(|sold| *sold));
    let durable = shop.status().await.unwrap().docs[0].durable;
    assert_eq!(durable, 21);
    // An edit is announced when it becomes visible, and by then its `Durable` event has been sent.
    let mut on_disk = 0;
    while let Ok(event) = events.try_recv() {
        match event {
            Event::Durable { version, .. } => on_disk = version.total(),
            Event::Changed { novel, .. } => assert!(novel[0].to == 1 || novel[0].to <= on_disk, "{novel:?}"),
            _ => {}
        }
    }
    let site = shop.site();
    shop.shutdown().await;

    let shop = app(free_address(), Some(dir.path().into())).await;
    assert_eq!(shop.site(), site);
    let rights = shop.view(&stock, move |stock: &BoundedCounter| stock.site_rights(site)).await.unwrap();
    assert_eq!(rights, Some(10));
    let sales = futures_util::future::join_all((0..20).map(|_| sell(&shop))).await;
    assert_eq!(sales.iter().filter(|sold| **sold).count(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_of_another_type_or_kind_is_refused_by_name() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    hub.update(&id("likes"), |n: &mut PnCounter, cx| n.add(1, cx)).await.unwrap().into_value();
    hub.transact(&id("note"), |tx| tx.put("x", 1)).await.unwrap().into_value();
    let wrong = hub.update(&id("likes"), |flag: &mut EwFlag, cx| flag.enable(cx)).await;
    assert!(matches!(wrong, Err(PeerError::Type(TypeError::OtherType { .. }))), "{wrong:?}");
    let error = hub.transact(&id("likes"), |tx| tx.put("x", 1)).await.unwrap_err();
    assert!(error.to_string().contains("already exists as a typed document"), "{error}");
    let error = hub.view(&id("note"), PnCounter::get).await.unwrap_err();
    assert!(error.to_string().contains("already exists as a Doc"), "{error}");
    assert_eq!(hub.view(&id("absent"), PnCounter::get).await.unwrap(), None);

    // An app that has created the same names while it was offline is told, and keeps its own documents.
    let (link, linked) = watch::channel(false);
    let to = cable(hub.local_addr().unwrap(), linked).await;
    let app = Peer::start(PeerConfig { interest: Interest::everything(), ..client(&[to]) }).await.unwrap();
    for name in ["likes", "note"] {
        app.update(&id(name), |flag: &mut EwFlag, cx| flag.enable(cx)).await.unwrap().into_value();
    }
    let (mut events, mut reasons) = (app.events(), std::collections::BTreeMap::new());
    link.send_replace(true);
    while reasons.len() < 2 {
        if let Event::Refused { doc, reason, .. } = within("a refusal", events.recv()).await.unwrap() {
            reasons.insert(doc.to_string(), reason);
        }
    }
    assert!(reasons["likes"].contains("EwFlag here, but PnCounter"), "{reasons:?}");
    assert!(reasons["note"].contains("a typed document here, but a Doc"), "{reasons:?}");
    for name in ["likes", "note"].map(id) {
        let version = app.version(&name).await.unwrap();
        let durable = within("the refusal", app.wait_durable(&name, &version)).await;
        let synced = within("the refusal", app.wait_synced(&name)).await;
        assert!(matches!((&durable, &synced), (Err(PeerError::Incompatible), Err(PeerError::Incompatible))));
    }
    assert_eq!(app.view(&id("note"), EwFlag::is_enabled).await.unwrap(), Some(true));
    assert_eq!(hub.view(&id("likes"), PnCounter::get).await.unwrap(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_that_fails_writes_nothing() {
    let (dir, stock, account) = (tempfile::tempdir().unwrap(), id("stock"), id("account"));
    let shop = app(free_address(), Some(dir.path().into())).await;
    let added = shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(3, cx)).await.unwrap();
    let order = |amounts: [u64; 2]| {
        move |stock: &mut BoundedCounter, cx: &mut Cx| amounts.into_iter().try_for_each(|n| stock.take(n, cx))
    };
    assert_eq!(shop.try_update(&stock, order([2, 2])).await.unwrap().unwrap_err().have, 1);
    assert_eq!(shop.version(&stock).await.unwrap(), added.version);
    shop.try_update(&stock, order([2, 1])).await.unwrap().unwrap().into_value();
    assert_eq!(shop.view(&stock, |stock: &BoundedCounter| stock.get()).await.unwrap(), Some(0));

    let withdrawal = shop.try_update_ops(&account, |balance| {
        balance.apply(Add(-5));
        Err::<(), _>(balance.value())
    });
    assert_eq!(withdrawal.await.unwrap().err(), Some(-5));
    assert_eq!(shop.view(&account, PoLog::<Add>::value).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_releases_that_create_a_document_offline_share_it() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(name = "Recipe")]
    struct NewRecipe {
        photo: LwwRegister<String>,
        cooks: AwSet<u64>,
        verdict: OneOf<Verdict>,
        views: PnCounter,
    }
    let (hub, soup) = (Peer::start(daemon("hub", &[])).await.unwrap(), id("soup"));
    let (link, linked) = watch::channel(false);
    let to = [cable(hub.local_addr().unwrap(), linked).await];
    let start = || Peer::start(PeerConfig { interest: Interest::everything(), ..client(&to) });
    let (old, new) = (start().await.unwrap(), start().await.unwrap());
    let by_old = old.update(&soup, |recipe: &mut Recipe, cx| recipe.cooks.insert(1, cx)).await.unwrap();
    let edit = |recipe: &mut NewRecipe, cx: &mut Cx| {
        recipe.cooks.insert(2, cx);
        recipe.views.add(7, cx);
    };
    let by_new = new.update(&soup, edit).await.unwrap();
    link.send_replace(true);
    within("the new app's edit", old.wait_covers(&soup, &by_new.version)).await.unwrap();
    within("the old app's edit", new.wait_covers(&soup, &by_old.version)).await.unwrap();

    assert_eq!(old.view(&soup, |recipe: &Recipe| recipe.cooks.len()).await.unwrap(), Some(2));
    let seen = new.view(&soup, |recipe: &NewRecipe| (recipe.cooks.len(), recipe.views.get())).await;
    assert_eq!(seen.unwrap(), Some((2, 7)));
    assert_eq!(old.skipped::<Recipe>(&soup).await.unwrap().len(), 1);
    assert!(new.skipped::<NewRecipe>(&soup).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_follows_remote_edits_until_the_document_or_the_peer_ends() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let app =
        Peer::start(PeerConfig { interest: Interest::everything(), ..client(&[url(&hub)]) }).await.unwrap();
    let (mut likes, mut never) =
        (app.observe(&id("likes"), PnCounter::get), app.observe(&id("never"), PnCounter::get));
    for expected in 1..=3 {
        hub.update(&id("likes"), |n: &mut PnCounter, cx| n.add(1, cx)).await.unwrap().into_value();
        assert_eq!(within("a value", likes.next()).await.unwrap(), expected);
    }
    hub.delete(&id("likes")).await.unwrap();
    assert!(matches!(within("the deletion", likes.next()).await, Err(PeerError::Open(OpenError::Deleted))));
    let (ended, ()) = tokio::join!(within("the end", never.next()), app.shutdown());
    assert!(matches!(ended, Err(PeerError::Stopped)));
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_and_sets_work_from_the_command_line() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let command = |line: &str| program(&Vec::from_iter(line.split(' '))).to(daemon.address);
    for (line, code, part) in [
        ("add likes 5", 1, "pass --type counter or --type set"),
        ("add likes 5 --type number", 2, "expected counter, set"),
        ("add likes 5 --type Counter", 0, "durable"),
        ("add likes -2", 0, "durable"),
        ("add likes 1 many", 1, "\"many\" is not an integer"),
        ("add likes 1 --type set", 1, "has the type PnCounter, not AwSet<String>"),
        ("put likes a=1", 1, "`add` and `rm`"),
        ("get likes", 0, "3\n"),
        ("add tags red grün 7 --type set", 0, "durable"),
        ("rm tags red", 0, "durable"),
        ("rm tags blue", 0, "nothing to change"),
        ("get tags /1", 0, "grün\n"),
        ("docs", 0, "typed"),
        ("put note a=1", 0, "durable"),
        ("add note 1", 1, "write to it with `put`"),
    ] {
        command(line).run().await.says(code, part);
    }
    let app = app(daemon.address, None).await;
    let mut tags = app.observe(&id("tags"), |tags: &AwSet<String>| tags.iter().cloned().collect::<Vec<_>>());
    while within("the tags", tags.next()).await.unwrap() != ["7", "grün"] {}

    // The document is created while it is watched, or before; either way a value is printed.
    let mut watch = command("watch new --count 1 --json").command().stdout(Stdio::piped()).spawn().unwrap();
    while watch.try_wait().unwrap().is_none() {
        command("add new 1 --type counter").run().await.success();
    }
    let change: serde_json::Value =
        serde_json::from_slice(&watch.wait_with_output().unwrap().stdout).unwrap();
    assert!(change["path"] == "" && change["value"].as_i64() >= Some(1), "{change}");
}

/// Checks that `get` and `watch` show `expected` at `/value`. `edit` must give the document a new value each time.
async fn assert_shown(name: &str, expected: serde_json::Value, edit: impl AsyncFn(&Peer, usize)) {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let app = app(daemon.address, None).await;
    let watch = program(&["watch", name, "--count", "1", "--json"]).to(daemon.address);
    let mut watch = watch.command().stdout(Stdio::piped()).spawn().unwrap();
    // The first edits may come before the watch has started.
    let edits = async {
        for round in 0.. {
            edit(&app, round).await;
            let version = app.version(&id(name)).await.unwrap();
            app.wait_durable(&id(name), &version).await.unwrap();
            if watch.try_wait().unwrap().is_some() {
                break;
            }
        }
    };
    within("a watched value", edits).await;
    let watched = watch.wait_with_output().unwrap();
    let watched: serde_json::Value = serde_json::from_slice(&watched.stdout).unwrap();
    assert_eq!(watched["value"]["value"], expected);

    let got = program(&["get", name]).to(daemon.address).run().await.success();
    let got: serde_json::Value = serde_json::from_str(&got).unwrap();
    assert_eq!(got["value"], expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn standard_values_are_shown_from_deltas() {
    assert_shown("sets", json!(["-inf", -1.5, 0.1, "NaN"]), async |app, round| {
        let edit = move |sets: &mut OrMap<String, AwSet<Ordered<f64>>>, cx: &mut Cx| {
            for float in [f64::NAN, 0.1, -1.5, f64::NEG_INFINITY] {
                sets.update("value".into(), cx, |set, cx| set.insert(Ordered::new(float), cx));
            }
            sets.update("round".into(), cx, |set, cx| set.insert(Ordered::new(round as f64), cx));
        };
        app.update(&id("sets"), edit).await.unwrap().into_value();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn standard_values_are_shown_from_a_whole_state() {
    type Registers = OrMap<String, LwwRegister<(Uuid, u128, Vec<String>)>>;
    let uuid = Uuid::from_u128(7);
    let expected = json!([uuid.to_string(), u128::MAX.to_string(), ["tea"]]);
    assert_shown("registers", expected, async |app, round| {
        // The replaced values are large enough for the app to write a snapshot.
        for size in [20_000, 20_000, 20_000, 1] {
            let edit = move |map: &mut Registers, cx: &mut Cx| {
                let filler = vec!["x".repeat(size)];
                map.update("value".into(), cx, |r, cx| r.set((uuid, u128::MAX, vec!["tea".into()]), cx));
                map.update("round".into(), cx, |r, cx| r.set((uuid, round as u128, filler), cx));
            };
            app.update(&id("registers"), edit).await.unwrap().into_value();
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn standard_values_are_shown_from_operations() {
    assert_shown("map", json!({"[-1,2]": [3, {"secs": 4, "nanos": 5}]}), async |app, round| {
        for (key, number) in [("value", 3), ("round", round)] {
            let value = HashMap::from([([-1_i32, 2], (number, Duration::new(4, 5)))]);
            let put = LwwMapOp::Put(key.to_owned(), value);
            app.update_ops(&id("map"), move |ops| ops.apply(put.clone())).await.unwrap().into_value();
        }
    })
    .await;
}
