//! The rights and the quotas that attachments take over from their documents.

use crdt::sync::Interest;
use sync_daemon::{AttachmentError, Event, Grant, Peer, PeerConfig, PeerError, PeerOptions, QuotaScope};

use crate::support::{
    JSON, MIB, Server, TestFile, address, bearer, client, credentials, daemon, id, keys, note, quota, send,
    url, within, writer,
};

#[tokio::test(flavor = "multi_thread")]
async fn rights_by_name_and_by_prefix_extend_to_attachments_and_no_further() {
    let (server, file) = (Server::with_keys(PeerOptions::default()).await, TestFile::of(100));
    server.peer.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    for (read, write, may_read, may_write) in [
        ("notes/a", "other", true, false),
        ("notes/*", "notes/ab", true, false),
        ("other", "notes/a", true, true),
        ("other", "notes/", true, true),
        ("notes", "notes/a/*", false, false),
        ("\u{fdd0}*", "notes/a\u{fdd0}*", false, false),
    ] {
        let grant = Grant { read: vec![read.into()], write: vec![write.into()], ..Grant::default() };
        let token = bearer(&grant);
        let got = file.request(server.address, "GET", "notes/a", &[&token]).await.status;
        let put = file.put(server.address, "notes/a", &[&token]).await.status;
        assert_eq!([got, put], [may_read, may_write].map(|may| if may { 200 } else { 403 }), "{grant:?}");

        let config = PeerConfig { credentials: credentials(&grant), ..client(&[url(&server.peer)]) };
        let app = Peer::start(PeerConfig { interest: Interest::default(), ..config }).await.unwrap();
        let files = app.attachments(&note());
        match within("the download", files.read(&file.hash)).await {
            Ok(bytes) => assert!(may_read && bytes == file.bytes),
            Err(error) => {
                assert!(!may_read && matches!(error, AttachmentError::Peer(PeerError::NotCarried { .. })));
                assert!(!error.to_string().contains("with \"\\u{fdd0}"), "{error}");
            }
        }
        let upload =
            async { files.wait_durable(&files.add(TestFile::of(9).reader(), "a/b").await?.hash).await };
        assert_eq!(within("the upload", upload).await.is_ok(), may_write, "{grant:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_count_for_the_prefix_and_the_owner_also_after_a_restart() {
    for scope in [QuotaScope::EachFolder(String::new()), QuotaScope::Subject("ada".into())] {
        let dir = tempfile::tempdir().unwrap();
        let start = async || {
            let mut options = PeerOptions::default();
            let limits =
                |it: &mut sync_daemon::Quota| (it.documents, it.bytes) = (Some(2), Some(2 * MIB as u64));
            options.quotas.push(quota(scope.clone(), limits));
            let config =
                PeerConfig { keys: Some(keys()), data_dir: Some(dir.path().into()), ..daemon("d", &[]) };
            Peer::start_with(config, options).await.unwrap()
        };
        let (peer, [ada, bob]) = (start().await, ["ada", "bob"].map(|user| bearer(&writer(user))));
        let [first, second, small] = [MIB + 1, MIB, 1].map(TestFile::of);
        let create =
            async |doc| send(address(&peer), &format!("PUT {doc}"), &[JSON, &ada], r#"{"x":1}"#).await.status;
        assert_eq!(create("notes/a").await, 201);
        first.put(address(&peer), "notes/a", &[&bob]).await.json_with(200);
        assert_eq!([create("notes/b").await, create("notes/c").await], [201, 403]);
        small.put(address(&peer), "notes/b", &[&ada]).await.json_with(200);
        assert_eq!(second.ask(address(&peer), "notes/b", &[&ada]).await.summary(), "403 quota_exceeded");
        second.put(address(&peer), "photos/a", &[&bob]).await.json_with(200);

        peer.shutdown().await;
        let peer = start().await;
        assert_eq!(second.put(address(&peer), "notes/a", &[&bob]).await.summary(), "403 quota_exceeded");
        assert_eq!(first.request(address(&peer), "DELETE", "notes/a", &[&bob]).await.status, 200);
        second.put(address(&peer), "notes/a", &[&bob]).await.json_with(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_learns_of_a_full_quota_and_gets_out_by_deleting_the_file() {
    let mut options = PeerOptions::default();
    options.quotas.push(quota(QuotaScope::Prefix("notes/".into()), |it| it.bytes = Some(3 * MIB as u64 / 2)));
    let server = Server::with(daemon("d", &[]), options).await;
    let app = Peer::start(client(&[url(&server.peer)])).await.unwrap();
    let (mut events, files, large) = (app.events(), app.attachments(&note()), TestFile::of(2 * MIB));
    files.add(large.reader(), "a/b").await.unwrap();
    let refusal = within("the refusal", files.wait_durable(&large.hash)).await.unwrap_err();
    assert!(refusal.to_string().contains("quota exceeded"), "{refusal}");
    let is_reported = async {
        while !matches!(events.recv().await, Ok(Event::Refused { doc, .. }) if doc == id("notes/a")) {}
    };
    within("the event", is_reported).await;

    within("the deletion", files.delete(&large.hash)).await.unwrap();
    crate::support::until("an empty outbox", async || app.progress().await.unwrap().unsynced == 0).await;
    TestFile::of(MIB).fits(server.address, "notes/a", &[], true).await;
}
