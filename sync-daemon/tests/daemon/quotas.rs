//! Quotas for prefixes and subjects, with native apps and the command line. `tests/clients/quotas.test.mjs`
//! has the JavaScript clients.

use std::path::Path;

use sync_daemon::{Event, Peer, PeerConfig, PeerOptions, Quota, QuotaScope};

use crate::support::{
    KEY, Process, address, client, credentials, daemon, free_address, get, id, only, program, quota, until,
    url, within, writer,
};

async fn start(dir: Option<&Path>, keys: bool, quota: &Quota) -> Peer {
    let mut options = PeerOptions::default();
    options.quotas.push(quota.clone());
    let (data_dir, keys) = (dir.map(Into::into), keys.then(|| KEY.parse().unwrap()));
    Peer::start_with(PeerConfig { data_dir, keys, ..daemon("n1", &[]) }, options).await.unwrap()
}

async fn app(daemon: &Peer, subject: &str, prefix: &str) -> Peer {
    let credentials = credentials(&writer(subject));
    Peer::start(PeerConfig { credentials, interest: only(prefix), ..client(&[url(daemon)]) }).await.unwrap()
}

/// Writes about this many bytes, and returns the reason if the daemon refuses them.
async fn write(app: &Peer, daemon: &Peer, name: &str, bytes: usize) -> Result<(), String> {
    let (mut events, doc) = (app.events(), id(name));
    let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(bytes).collect();
    let written = app.transact(&doc, move |tx| tx.put("x", &*text)).await.unwrap();
    let refused = async {
        loop {
            if let Event::Refused { doc: refused, reason, .. } = events.recv().await.unwrap()
                && refused == doc
            {
                return reason;
            }
        }
    };
    let answer = async {
        tokio::select! {
            reason = refused => Err(reason),
            _ = daemon.wait_covers(&doc, &written.version) => Ok(()),
        }
    };
    within("the daemon's answer", answer).await
}

/// How often a daemon without keys has hit a limit.
async fn hits(daemon: &Peer, limit: &str) -> u64 {
    let metrics = get(address(daemon), "/metrics").await;
    let line = metrics.text().lines().find(|line| line.contains(&format!("\"{limit}\"")));
    line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
}

#[tokio::test]
async fn a_refused_document_arrives_once_another_is_deleted() {
    let daemon =
        start(None, false, &quota(QuotaScope::Prefix("notes/".into()), |it| it.documents = Some(2))).await;
    let app = app(&daemon, "ada", "").await;
    for name in ["notes/a", "notes/b", "notes/a", "other"] {
        write(&app, &daemon, name, 10).await.unwrap();
    }
    let reason = write(&app, &daemon, "notes/c", 10).await.unwrap_err();
    assert!(reason.ends_with("quota exceeded: at most 2 documents for notes/*"), "{reason}");
    assert_eq!((daemon.status().await.unwrap().documents, hits(&daemon, "quota_documents").await), (3, 1));
    write(&app, &daemon, "notes/b", 10).await.unwrap();

    app.delete(&id("notes/a")).await.unwrap();
    let version = app.version(&id("notes/c")).await.unwrap();
    within("the refused edit", daemon.wait_covers(&id("notes/c"), &version)).await.unwrap();
}

#[tokio::test]
async fn concurrent_writers_cannot_exceed_a_quota_together() {
    let daemon =
        start(None, false, &quota(QuotaScope::Prefix(String::new()), |it| it.documents = Some(5))).await;
    let mut apps = Vec::new();
    for n in 0..20 {
        apps.push((app(&daemon, "ada", &format!("{n}/")).await, format!("{n}/doc")));
    }
    let writes = apps.iter().map(|(app, name)| write(app, &daemon, name, 10));
    let accepted = futures_util::future::join_all(writes).await.into_iter().flatten().count();
    assert_eq!((accepted, daemon.status().await.unwrap().documents), (5, 5));
}

#[tokio::test]
async fn a_subject_pays_for_its_documents_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = quota(QuotaScope::EachSubject, |it| it.bytes = Some(10_000));
    let daemon = start(Some(dir.path()), true, &bytes).await;
    write(&app(&daemon, "ada", "a").await, &daemon, "a1", 7_000).await.unwrap();
    daemon.shutdown().await;

    let daemon = start(Some(dir.path()), true, &bytes).await;
    let (ada, bob) = (app(&daemon, "ada", "a").await, app(&daemon, "bob", "").await);
    let reason = write(&ada, &daemon, "a2", 7_000).await.unwrap_err();
    assert!(reason.ends_with("at most 10000 bytes for the user ada"), "{reason}");
    write(&ada, &daemon, "a3", 100).await.unwrap();
    write(&bob, &daemon, "b1", 7_000).await.unwrap();
    assert!(write(&bob, &daemon, "a3", 7_000).await.unwrap_err().ends_with("the user ada"));
}

#[tokio::test]
async fn replicated_documents_count_and_are_never_refused() {
    let dir = tempfile::tempdir().unwrap();
    for dir in [Some(dir.path()), None] {
        let limited = start(dir, false, &Quota::new(QuotaScope::EachSubject)).await;
        let other = Peer::start(daemon("n2", &[url(&limited)])).await.unwrap();
        write(&other, &limited, "teams/a/1", 10).await.unwrap();
        limited.wait_durable(&id("teams/a/1"), &other.version(&id("teams/a/1")).await.unwrap()).await.ok();
        let one_each = quota(QuotaScope::EachFolder("teams/".into()), |it| it.documents = Some(1));
        limited.set_quotas(vec![one_each]).await.unwrap();

        let app = app(&limited, "ada", "teams/").await;
        assert!(write(&app, &limited, "teams/a/2", 10).await.unwrap_err().ends_with("teams/a/*"));
        write(&app, &limited, "teams/b/1", 10).await.unwrap();
        write(&other, &limited, "teams/a/3", 10).await.unwrap();
    }
}

#[tokio::test]
async fn a_connection_over_the_quota_gets_in_when_another_leaves() {
    let daemon =
        start(None, false, &quota(QuotaScope::Prefix("a/".into()), |it| it.connections = Some(1))).await;
    let first = app(&daemon, "ada", "a/").await;
    write(&first, &daemon, "a/1", 10).await.unwrap();
    let (second, elsewhere) = (app(&daemon, "bob", "a/").await, app(&daemon, "bob", "b/").await);
    let written = second.transact(&id("a/2"), |tx| tx.put("x", 1)).await.unwrap();
    write(&elsewhere, &daemon, "b/1", 10).await.unwrap();
    until("two refusals", async || hits(&daemon, "quota_connections").await >= 2).await;
    assert!(daemon.version(&id("a/2")).await.unwrap().is_empty());
    assert!(second.version(&id("a/1")).await.unwrap().is_empty());
    first.shutdown().await;
    within("the second app's edit", daemon.wait_covers(&id("a/2"), &written.version)).await.unwrap();
}

#[tokio::test]
async fn a_fast_writer_is_slowed_down_and_loses_nothing() {
    let rate = quota(QuotaScope::Prefix(String::new()), |it| it.edits_per_second = Some(5));
    let daemon = start(None, false, &rate).await;
    let app = app(&daemon, "ada", "").await;
    within("a pause", async {
        while hits(&daemon, "quota_edits").await == 0 {
            write(&app, &daemon, "a", 10).await.unwrap();
        }
    })
    .await;
    for _ in 0..3 {
        write(&app, &daemon, "a", 10).await.unwrap();
    }
}

#[tokio::test]
async fn the_command_line_names_the_quota() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &["--quota", "notes/* documents=1"]).await;
    let put = |name: &str| program(&["put", name, "x=1"]).to(daemon.address).run();
    put("notes/a").await.success();
    put("notes/b").await.fails(1, "quota exceeded: at most 1 documents for notes/*");
}
