//! Backups that move data between the two stores, with the real commands.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use serde_json::json;
use sync_daemon::Peer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

use crate::conformance::decisions::{acquire, release};
use crate::conformance::documents::{assert_every_kind, durable, edit_every_kind, inventory, subjects};
use crate::conformance::feed::assert_feed;
use crate::conformance::records::version_names;
use crate::conformance::store::Store;
use crate::servers::Fleet;
use crate::support::{
    Finished, JSON, address, admin_token, bearer, daemon, get, id, merge, program, send, until, within,
    writer,
};

/// The servers of the tests accept any password.
const PASSWORD: &str = "not-to-be-printed";

fn command(dir: &Path, args: &[&str]) -> Command {
    program(args).in_dir(dir).async_command()
}

/// Runs a command, and checks its exit code and a part of its output.
async fn expect(command: &mut Command, code: i32, says: &str) {
    let finished = Finished::from(within("the command", command.output()).await.unwrap());
    finished.says(code, says);
    assert!(!finished.text().contains(PASSWORD), "{finished:?}");
}

fn back_up(dir: &Path, peer: &Peer, file: &str) -> Command {
    command(dir, &["backup", "--to", &address(peer).to_string(), file])
}

fn restore(dir: &Path, file: &str, store: &Store) -> Command {
    let mut command = command(dir, &["restore", file]);
    match store {
        // The flag overrides the variable.
        Store::Embedded(data) => command.arg("--data-dir").arg(data.path()).env("SYNC_STORE", "unused"),
        Store::Postgres(url, _) => command.env("SYNC_STORE", url.replace('@', &format!(":{PASSWORD}@"))),
    };
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_moves_into_postgres_and_back() {
    let Some(postgres) = Store::postgres() else { return };
    let (dir, first, last) = (tempfile::tempdir().unwrap(), Store::embedded(), Store::embedded());
    let peer = first.start_with_keys().await;
    assert_eq!(
        send(address(&peer), "PUT signed", &[JSON, &bearer(&writer("ada"))], "{\"n\":1}").await.status,
        201
    );
    let mut peer = first.restart(peer).await;
    // These fill more than one page of a member's backup.
    for n in 0..520 {
        peer.transact(&id(&format!("many/{n}")), move |tx| tx.put("n", n)).await.unwrap().into_value();
    }
    let (mut fences, mut versions) = ([0, 0], Vec::new());

    for (round, next) in (1..).zip([&postgres, &last]) {
        let (to, name) = (address(&peer), format!("v{round}"));
        edit_every_kind(&peer, round).await;
        peer.create_version(&id("native"), &name).await.unwrap();
        assert_eq!(send(to, &format!("DELETE many/{round}"), &[], "").await.text(), "durable\n");
        versions.insert(0, name);
        let held = acquire(to, "old", "ada", 300).await;
        let before = inventory(&peer).await;
        expect(
            &mut back_up(dir.path(), &peer, "backup"),
            0,
            &format!("saved {} documents", 525 - u32::from(round)),
        )
        .await;
        // The backup knows nothing of these grants.
        release(to, "old", held).await;
        for (name, fence) in ["old", "new"].iter().zip(&mut fences) {
            *fence = acquire(to, name, "bob", 300).await;
        }
        peer.shutdown().await;

        expect(&mut restore(dir.path(), "backup", next), 0, "restored").await;
        peer = next.start().await;
        let to = address(&peer);
        expect(&mut back_up(dir.path(), &peer, "again"), 0, "saved").await;
        assert_eq!(peer.status().await.unwrap().in_memory, 0, "a backup fills no cache");
        assert_eq!(inventory(&peer).await, before);
        let change = |kind| if kind == "deleted" { "deleted" } else { "created" };
        let changes =
            Vec::from_iter(before.iter().map(|(name, kind, ..)| format!("{} {name}", change(kind))));
        if matches!(next, Store::Postgres(..)) {
            assert_feed(to, &[], "", &changes).await;
        }
        assert_every_kind(&peer, round).await;
        assert_eq!(get(to, "many/1").await.status, 410);
        assert_eq!(subjects(&peer, "signed").await, ["ada"]);
        assert_eq!(version_names(to, "native").await, versions);
        assert_eq!(get(to, "/v1/version/native?id=v1").await.json(), json!({"t": "ü"}));
        for (name, old) in ["old", "new"].iter().zip(fences) {
            let fence = acquire(to, name, "eve", 300).await;
            assert!(old < fence && fence < 1 << 53, "{old}, {fence}");
            release(to, name, fence).await;
        }
    }
    peer.shutdown().await;
    let Store::Embedded(data) = &last else { panic!() };
    expect(&mut command(data.path(), &["verify", "--data-dir", "."]), 0, "is intact").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revocations_move_and_join_those_of_the_database() {
    let Some(postgres) = Store::postgres() else { return };
    let (dir, first, last) = (tempfile::tempdir().unwrap(), Store::embedded(), Store::embedded());
    let as_admin = async |peer: &Peer, args: &[&str]| {
        let mut command = command(dir.path(), args);
        command
            .args(["--to", &address(peer).to_string()])
            .env("SYNC_ACCESS_TOKEN", admin_token().to_string());
        expect(&mut command, 0, "").await;
    };
    for (store, user) in [(&postgres, "bob"), (&first, "ada")] {
        let peer = store.start_with_keys().await;
        as_admin(&peer, &["revoke", "--user", user]).await;
        as_admin(&peer, &["backup", "backup"]).await;
        peer.shutdown().await;
    }
    for store in [&postgres, &last] {
        expect(&mut restore(dir.path(), "backup", store), 0, "restored 0 documents").await;
        let peer = store.start_with_keys().await;
        for (user, status) in [("ada", 401), ("bob", 401), ("eve", 200)] {
            assert_eq!(
                send(address(&peer), "GET /v1/docs", &[&bearer(&writer(user))], "").await.status,
                status
            );
        }
        as_admin(&peer, &["backup", "backup"]).await;
        peer.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_backups_restore_and_wrong_targets_are_refused() {
    let Some(store) = Store::postgres() else { return };
    let (dir, Store::Postgres(url, _)) = (tempfile::tempdir().unwrap(), &store) else { panic!() };
    let (dir, url) = (dir.path(), url.replace('@', &format!(":{PASSWORD}@")));
    std::fs::write(dir.join("old"), include_bytes!("../released/backup-format-1.bin")).unwrap();
    for (args, says) in [
        (&["restore", "old", "--data-dir", &url][..], "use --store"),
        (&["restore", "old", "--data-dir", "data", "--store", &url], "only one"),
        (&["restore", "old", "--store", &url.replace("postgres:", "mysql:")], "invalid --store"),
        (&["restore", "old", "--store", &format!("{url}_missing")], "does not exist"),
        (&["verify", "--data-dir", &url], "take a backup"),
        (&["compact", "--data-dir", &url], "by themselves"),
        (&["new-identity", "--data-dir", &url], "`backup` and `restore`"),
    ] {
        expect(&mut command(dir, args), 1, says).await;
    }
    let peer = store.start().await;
    expect(&mut restore(dir, "old", &store), 1, "a daemon is using it").await;
    expect(&mut command(dir, &["compact", "--to", &address(&peer).to_string()]), 1, "autovacuum").await;
    peer.shutdown().await;

    let store = store.another();
    expect(&mut restore(dir, "old", &store), 0, "restored 5 documents and 1 tombstone").await;
    expect(&mut restore(dir, "old", &store), 1, "already has documents").await;
    let peer = store.start().await;
    assert_eq!(get(address(&peer), "yjs/page").await.json(), json!({"t": "hi"}));
    assert_eq!(inventory(&peer).await.len(), 6);
    peer.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_restore_damage_and_a_lost_database_never_pass_for_success() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (dir, source) = (tempfile::tempdir().unwrap(), Peer::start(daemon("source", &[])).await.unwrap());
    let (dir, url) = (dir.path(), fleet.postgres.url());
    // These fill more than one batch of a restore.
    let noise: Arc<str> =
        String::from_iter(std::iter::repeat_with(fastrand::alphanumeric).take(1 << 20)).into();
    for (n, noise) in std::iter::repeat_n(noise, 7).enumerate() {
        source
            .transact(&id(&format!("large/{n}")), move |tx| tx.put("noise", &*noise))
            .await
            .unwrap()
            .into_value();
    }
    expect(&mut back_up(dir, &source, "backup"), 0, "saved 7 documents").await;
    let backup = std::fs::read(dir.join("backup")).unwrap();
    let truncated = &backup[..backup.len() - 1];

    let mut killed = command(dir, &["restore", "-", "--store", &url])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    killed.stdin.as_mut().unwrap().write_all(truncated).await.unwrap();
    let count = || fleet.postgres.sql("SELECT count(*) FROM sync_documents").unwrap_or_default();
    until("a batch is committed", async || !["", "0"].contains(&&*count())).await;
    killed.kill().await.unwrap();
    let refusal = Peer::start_with(daemon("early", &[]), fleet.options()).await.unwrap_err().to_string();
    assert!(refusal.contains("a restore into it has not finished"), "{refusal}");
    std::fs::write(dir.join("truncated"), truncated).unwrap();
    expect(&mut command(dir, &["restore", "truncated", "--store", &url]), 1, "it is truncated").await;
    assert_eq!(count(), "0");
    expect(&mut command(dir, &["restore", "backup", "--store", &url]), 0, "restored 7 documents").await;

    fleet.sql("UPDATE sync_deltas SET deltas = set_byte(deltas, 99, get_byte(deltas, 99) # 1) WHERE name = 'large/0'");
    let member = fleet.member("a").await;
    expect(&mut back_up(dir, &member, "damaged"), 1, "MISSING from the backup: large/0").await;
    expect(&mut command(dir, &["verify", "--backup", "damaged.incomplete"]), 1, "6 documents").await;

    // This lock stops the backup after its last document.
    let mut psql = Command::from(fleet.postgres.command("psql").unwrap());
    psql.args(["-X", "-d", &url, "-c", "BEGIN; LOCK sync_records; SELECT pg_sleep(60)"]);
    let _psql = psql.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let has = async |condition| {
        fleet.sql(&format!("SELECT count(*) FROM pg_stat_activity WHERE {condition}")) != "0"
    };
    until("the table is locked", async || has("wait_event = 'PgSleep'").await).await;
    let mut cut = back_up(dir, &member, "-").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    cut.stdout.as_mut().unwrap().read_exact(&mut vec![0; backup.len() * 5 / 7]).await.unwrap();
    fleet.postgres.crash().unwrap();
    let output = within("the backup ends", cut.wait_with_output()).await.unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(1) && said.contains("did not finish it: the database is unavailable"),
        "{said}"
    );
    expect(&mut back_up(dir, &member, "backup"), 1, "the database is unavailable").await;
    assert!(std::fs::read(dir.join("backup")).unwrap() == backup);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_that_is_marked_as_rewound_has_new_cursors_and_higher_fences() {
    let Some(store) = Store::postgres() else { return };
    let (copy, peer) = (store.another(), store.start().await);
    let (Store::Postgres(url, fleet), Store::Postgres(copy_url, _)) = (&store, &copy) else { panic!() };
    let tool = |program, args: &[&str]| {
        let output = fleet.postgres.command(program).unwrap().args(args).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    peer.transact(&id("a"), |tx| tx.put("n", 1)).await.unwrap().into_value();
    durable(&peer, "a").await;
    let dumped = acquire(address(&peer), "job", "ada", 300).await;
    tool("pg_dump", &["--format=custom", "--file=dump", url]);
    release(address(&peer), "job", dumped).await;
    let lost = acquire(address(&peer), "job", "bob", 300).await;
    assert_eq!(merge(address(&peer), "b", json!({"n": 1})).await, "201 durable");
    let cursor = assert_feed(address(&peer), &[], "", &["created a", "created b"]).await;
    peer.shutdown().await;

    tool("pg_restore", &["--dbname", copy_url, "dump"]);
    tool("psql", &["-X", "-d", copy_url, "-c", "SELECT sync_rewound()"]);
    let peer = copy.start().await;
    let to = address(&peer);
    assert_eq!(get(to, &format!("/v1/changes?{cursor}")).await.summary(), "410 unknown_cursor");
    assert!(acquire(to, "job", "eve", 300).await > lost);
    assert_eq!(merge(to, "c", json!({"n": 1})).await, "201 durable");
    assert_feed(to, &[], "", &["created a", "created c"]).await;
    peer.shutdown().await;
}
