//! Documents across the members of a fleet, with and without its database and its bus.

use std::time::Duration;

use crdt::sync::{Interest, Kind};
use serde_json::json;
use sync_daemon::{Peer, PeerConfig};

use crate::servers::Fleet;
use crate::support::{
    JSON, address, app, daemon, get, id, merge, only, send, shows, start_in, until, within,
};

async fn put_durably(peer: &Peer, doc: &str, key: &str, value: i64) {
    let key = key.to_owned();
    let written = peer.transact(&id(doc), move |tx| tx.put(&key, value)).await.unwrap();
    within("the edit is durable", peer.wait_durable(&id(doc), &written.version)).await.unwrap();
}

async fn has(peer: &Peer, doc: &str, content: serde_json::Value) {
    let read = async || peer.read(&id(doc), |doc| doc.value().to_string()).await.unwrap();
    let is_there = async || {
        read().await.is_some_and(|text| serde_json::from_str::<serde_json::Value>(&text).unwrap() == content)
    };
    until(&format!("{doc} is {content}"), is_there).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn apps_on_different_members_share_edits_presence_and_deletions() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b) = tokio::join!(fleet.member("a"), fleet.member("b"));
    assert_eq!(merge(address(&a), "notes/old", json!({"n": 1})).await, "201 durable");
    let (by_name, by_prefix) =
        (app(address(&a), Interest::one(id("notes/new"))).await, app(address(&b), only("notes/")).await);
    has(&by_prefix, "notes/old", json!({"n": 1})).await;
    put_durably(&by_name, "notes/new", "x", 1).await;
    has(&by_prefix, "notes/new", json!({"x": 1})).await;
    put_durably(&by_prefix, "notes/new", "y", 2).await;
    has(&by_name, "notes/new", json!({"x": 1, "y": 2})).await;

    by_name.set_presence(&id("notes/new"), Some(b"here".to_vec())).await.unwrap();
    let others = async |peer: &Peer| peer.presence(&id("notes/new")).await.unwrap();
    until("presence arrives", async || others(&by_prefix).await == [(by_name.id(), b"here".to_vec())]).await;
    by_name.shutdown().await;
    until("presence ends", async || others(&by_prefix).await.is_empty()).await;

    assert_eq!(send(address(&a), "DELETE notes/old", &[], "").await.text(), "durable\n");
    until("the deletion arrives", async || by_prefix.read(&id("notes/old"), |_| ()).await.unwrap().is_none())
        .await;
    assert_eq!(get(address(&fleet.member("c").await), "notes/old").await.status, 410);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_holds_only_the_documents_in_use() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    let reader = app(address(&b), Interest::one(id("notes/0"))).await;
    for n in 0..20 {
        put_durably(&a, &format!("notes/{n}"), "n", n).await;
    }
    has(&reader, "notes/0", json!({"n": 0})).await;
    assert_eq!(b.status().await.unwrap().docs.len(), 1);
    until("idle documents are released", async || a.status().await.unwrap().docs.is_empty()).await;
    until("their channels are left", async || {
        fleet.redis.command("PUBSUB CHANNELS *notes/1*").unwrap() == "*0"
    })
    .await;
    put_durably(&b, "notes/1", "more", 1).await;
    put_durably(&a, "notes/1", "again", 1).await;
    has(&a, "notes/1", json!({"n": 1, "more": 1, "again": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writers_converge_through_compaction_and_eviction() {
    let Some(fleet) = Fleet::start() else { return };
    let small = Peer::start_with(PeerConfig { cache_bytes: 1, ..daemon("small", &[]) }, fleet.options())
        .await
        .unwrap();
    let members = [fleet.member("a").await, fleet.member("b").await, small];
    // The member without a cache loads the document for each edit.
    let write = async |(member, edits): (&Peer, i64)| {
        for n in 0..edits {
            let written = member.transact(&id("count"), |tx| tx.counter("n").add(1)).await.unwrap();
            member.wait_durable(&id("count"), &written.version).await.unwrap();
            if n % 20 == 0 {
                put_durably(member, &format!("other/{n}"), "n", n).await;
            }
        }
    };
    within("the writes", futures_util::future::join_all(members.iter().zip([290, 290, 20]).map(write))).await;
    let rows =
        || fleet.sql("SELECT count(*) FROM sync_deltas WHERE name = 'count'").parse::<usize>().unwrap();
    until("the rows are compacted", async || rows() < 100).await;
    for member in members.iter().chain([&fleet.member("new").await]) {
        has(member, "count", json!({"n": 600})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_arrive_without_the_bus() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    let (by_name, by_prefix) =
        (app(address(&b), Interest::one(id("named"))).await, app(address(&b), only("notes/")).await);
    for round in 1..=3 {
        put_durably(&a, "named", "n", round).await;
        put_durably(&a, &format!("notes/{round}"), "n", round).await;
        has(&by_name, "named", json!({"n": round})).await;
        has(&by_prefix, &format!("notes/{round}"), json!({"n": round})).await;
        assert_eq!(get(address(&a), "/readyz").await.status, 200);
        if round == 1 { fleet.redis.crash() } else { fleet.redis.start() }.unwrap();
    }
    // This member's messages never reach the others, and nothing shows them a gap.
    let (mut options, elsewhere) = (fleet.options(), sync_daemon::internal::local::Redis::new().unwrap());
    options.bus = Some(elsewhere.url().parse().unwrap());
    let mute = Peer::start_with(daemon("mute", &[]), options).await.unwrap();
    put_durably(&mute, "named", "n", 4).await;
    put_durably(&mute, "notes/4", "n", 4).await;
    has(&by_name, "named", json!({"n": 4})).await;
    has(&by_prefix, "notes/4", json!({"n": 4})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_pending_while_the_database_is_away() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    let user = app(address(&a), Interest::one(id("notes/a"))).await;
    put_durably(&user, "notes/a", "before", 1).await;
    fleet.postgres.crash().unwrap();
    until("not ready", async || {
        get(address(&a), "/readyz").await.text().contains("the database is unavailable: ")
    })
    .await;
    assert_eq!(merge(address(&a), "notes/a?wait=0.2", json!({"during": 1})).await, "202 pending");
    has(&user, "notes/a", json!({"before": 1, "during": 1})).await;
    let written = user.transact(&id("notes/a"), |tx| tx.put("app", 1)).await.unwrap();
    let durable = async || user.wait_durable(&id("notes/a"), &written.version).await.unwrap();
    let (early, unknown) = tokio::join!(
        tokio::time::timeout(Duration::from_secs(1), durable()),
        send(address(&a), "PUT notes/unknown", &[JSON], "{\"n\":1}")
    );
    assert!(early.is_err());
    assert_eq!(unknown.summary(), "503 unavailable");

    fleet.postgres.start().unwrap();
    within("the pending edit is committed", durable()).await;
    shows(address(&b), "notes/a", json!({"before": 1, "during": 1, "app": 1})).await;
    for member in [&a, &b] {
        until("ready", async || get(address(member), "/readyz").await.status == 200).await;
    }
    until("the refused write is absent", async || get(address(&b), "notes/unknown").await.status == 404)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_stops_while_the_database_is_away() {
    let Some(mut fleet) = Fleet::start() else { return };
    let member = fleet.member("a").await;
    put_durably(&member, "notes/a", "n", 1).await;
    fleet.postgres.crash().unwrap();
    member.transact(&id("notes/a"), |tx| tx.put("n", 2)).await.unwrap().into_value();
    within("the shutdown", member.shutdown()).await;
    fleet.postgres.start().unwrap();
    has(&fleet.member("b").await, "notes/a", json!({"n": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_waits_for_a_slow_transaction() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    put_durably(&a, "slow", "n", 1).await;
    let mut query = sync_daemon::feed::ChangeQuery::default();
    until("the first change", async || {
        let page = b.changes(&query).await.unwrap();
        query.cursor = Some(page.cursor);
        !page.changes.is_empty()
    })
    .await;
    // The commit to `slow` gets its position, and then waits for this lock to be released.
    fleet.sql(
        "CREATE TABLE released ();
        CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            WHILE NOT EXISTS (SELECT FROM released) LOOP PERFORM pg_sleep(0.02); END LOOP; RETURN NEW; END $$;
        CREATE TRIGGER stall AFTER INSERT ON sync_deltas FOR EACH ROW WHEN (NEW.name = 'slow') EXECUTE FUNCTION stall()",
    );
    a.transact(&id("slow"), |tx| tx.put("n", 2)).await.unwrap().into_value();
    until("it stalls", async || {
        fleet.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
    })
    .await;
    put_durably(&b, "fast", "n", 1).await;
    let mut names = Vec::new();
    let mut read = async || {
        let page = b.changes(&query).await.unwrap();
        query.cursor = Some(page.cursor);
        names.extend(page.changes.into_iter().map(|change| change.doc.to_string()));
        names.clone()
    };
    assert!(read().await.is_empty());
    fleet.sql("INSERT INTO released DEFAULT VALUES");
    until("both changes", async || read().await == ["slow", "fast"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_kinds_with_one_name_the_first_commit_wins() {
    let Some(fleet) = Fleet::start() else { return };
    let (mut options, elsewhere) = (fleet.options(), sync_daemon::internal::local::Redis::new().unwrap());
    options.bus = Some(elsewhere.url().parse().unwrap());
    let (a, deaf) = (fleet.member("a").await, Peer::start_with(daemon("deaf", &[]), options).await.unwrap());
    deaf.open(&id("x"), Kind::DOC).await.unwrap();
    assert_eq!(send(address(&a), "PUT x?kind=automerge", &[JSON], "{\"first\":1}").await.status, 201);
    // This fails if a periodic check has found the other document already.
    let _ = deaf.transact(&id("x"), |tx| tx.put("second", 1)).await;
    for member in [&deaf, &fleet.member("new").await] {
        shows(address(member), "x", json!({"first": 1})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_row_is_sent_again_by_a_client_that_has_it() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, dir) = (fleet.member("a").await, tempfile::tempdir().unwrap());
    let user = async |member: &Peer| {
        let config =
            PeerConfig::app("app", &format!("ws://{}", address(member)), Interest::one(id("notes/a")));
        start_in(&dir, config).await
    };
    let writer = user(&a).await;
    put_durably(&writer, "notes/a", "x", 1).await;
    put_durably(&writer, "notes/a", "y", 2).await;
    tokio::join!(writer.shutdown(), a.shutdown());
    fleet.sql("UPDATE sync_deltas SET deltas = set_byte(deltas, 12, get_byte(deltas, 12) # 1) WHERE seq = 2");
    let b = fleet.member("b").await;
    has(&b, "notes/a", json!({"x": 1})).await;
    let _writer = user(&b).await;
    has(&b, "notes/a", json!({"x": 1, "y": 2})).await;
    has(&fleet.member("c").await, "notes/a", json!({"x": 1, "y": 2})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_reused_across_members_and_an_edge_cannot_delete_an_unrelated_document() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b) = tokio::join!(fleet.member("a"), fleet.member("b"));
    let reader = app(address(&b), Interest::one(id("notes/a"))).await;
    for round in 0..3 {
        let content = json!({format!("round {round}"): round});
        assert_eq!(merge(address(&a), "notes/a", content.clone()).await, "201 durable");
        has(&reader, "notes/a", content).await;
        assert_eq!(send(address(&a), "DELETE notes/a", &[], "").await.status, 200);
        assert_eq!(
            send(address(&b), "POST /v1/reuse/notes/a", &[], "").await.json(),
            json!({"reused": true})
        );
    }

    put_durably(&a, "notes/b", "kept", 1).await;
    let edge = Peer::start(daemon("edge", &[])).await.unwrap();
    edge.transact(&id("notes/b"), |tx| tx.put("hello", 1)).await.unwrap().into_value();
    edge.delete(&id("notes/b")).await.unwrap();
    edge.add_peer(&address(&b).to_string()).await.unwrap();
    until("the conflict is reported", async || b.status().await.unwrap().deletion_conflicts == ["notes/b"])
        .await;
    a.copy_to_reused_name(&id("notes/b")).await.unwrap();
    has(&edge, "notes/b", json!({"kept": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_one_member_adopts_holds_for_the_links_of_the_others() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b) = tokio::join!(fleet.member("a"), fleet.member("b"));
    let edge = Peer::start(daemon("edge", &[format!("ws://{}", address(&b))])).await.unwrap();
    put_durably(&b, "notes/early", "n", 1).await;
    has(&edge, "notes/early", json!({"n": 1})).await;

    let mut options = sync_daemon::PeerOptions::default();
    options.cluster = Some("production".to_owned());
    let named = Peer::start_with(daemon("named", &[format!("ws://{}", address(&a))]), options).await.unwrap();
    named.transact(&id("notes/late"), |tx| tx.put("n", 2)).await.unwrap().into_value();
    has(&edge, "notes/late", json!({"n": 2})).await;
    assert_eq!(edge.status().await.unwrap().cluster.as_deref(), Some("production"));
}
