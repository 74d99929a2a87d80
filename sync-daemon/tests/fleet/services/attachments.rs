//! Attachments and large values in a fleet.

use sync_daemon::{Peer, PeerConfig, QuotaScope};

use crate::servers::Fleet;
use crate::support::{
    JSON, MERGE, MIB, TestFile, address, app, bearer, client, credentials, daemon, keys, noise, note, only,
    put, quota, send, until, url, within, writer,
};

const LIVE_BYTES: &str = "SELECT coalesce(sum(bytes), 0) < 1000 FROM sync_documents WHERE kind <> 3";

#[tokio::test(flavor = "multi_thread")]
async fn members_continue_each_others_uploads_and_remove_the_files_of_a_deleted_document() {
    let Some(fleet) = Fleet::start() else { return };
    let members = [fleet.member("a").await, fleet.member("b").await];
    let ([a, b], file, other) =
        (members.each_ref().map(address), TestFile::of(2 * MIB + 1), TestFile::of(MIB + 1));
    put(&members[0], "x", 1).await;
    file.put_part(a, "notes/a", 0..MIB).await.json_with(200);
    assert_eq!(file.put_part(b, "notes/a", MIB..2 * MIB + 1).await.json_with(200)["stored"], 2 * MIB + 1);
    assert!(file.request(a, "GET", "notes/a", &[]).await.body == file.bytes);
    assert_eq!(send(b, "GET /v1/docs", &[], "").await.json()["docs"].as_array().unwrap().len(), 1);

    let (sender, receiver) = (app(a, only("notes/")).await, app(b, only("notes/")).await);
    sender.attachments(&note()).add(other.reader(), "a/b").await.unwrap();
    assert!(
        within("the download", receiver.attachments(&note()).read(&other.hash)).await.unwrap() == other.bytes
    );
    assert_eq!(file.request(b, "DELETE", "notes/a", &[]).await.status, 200);
    assert_eq!(file.request(a, "GET", "notes/a", &[]).await.status, 410);
    file.put(a, "notes/a", &[]).await.json_with(200);

    assert_eq!(send(b, "DELETE notes/a", &[], "").await.status, 200);
    until("the removal", async || fleet.sql(LIVE_BYTES).trim() == "t").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_and_large_values_count_for_shared_quotas_until_they_are_deleted() {
    let Some(fleet) = Fleet::start() else { return };
    let mut options = fleet.options();
    for scope in [QuotaScope::EachFolder(String::new()), QuotaScope::EachSubject] {
        options.quotas.push(quota(scope, |it| (it.documents, it.bytes) = (Some(2), Some(2 * MIB as u64))));
    }
    let config = |name| PeerConfig { keys: Some(keys()), ..daemon(name, &[]) };
    let start = async |name| Peer::start_with(config(name), options.clone()).await.unwrap();
    let members = [start("a").await, start("b").await];
    let ([a, b], [ada, bob]) =
        (members.each_ref().map(address), ["ada", "bob"].map(|user| bearer(&writer(user))));
    let (file, other) = (TestFile::of(MIB + 1), TestFile::of(MIB));
    assert_eq!(send(a, "PUT notes/a", &[JSON, &ada], r#"{"x":1}"#).await.status, 201);
    until("the owner", async || fleet.sql("SELECT owner FROM sync_owners").trim() == "ada").await;

    let config = PeerConfig { credentials: credentials(&writer("bob")), ..client(&[url(&members[1])]) };
    let files = Peer::start(config).await.unwrap();
    files.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    other.fits(a, "notes/b", &[&bob], false).await;
    other.fits(a, "photos/a", &[&ada], false).await;
    other.fits(a, "photos/a", &[&bob], true).await;
    assert_eq!(send(a, "PUT notes/b", &[JSON, &ada], r#"{"x":1}"#).await.status, 201);
    assert_eq!(file.request(b, "DELETE", "notes/a", &[&bob]).await.status, 200);
    other.fits(a, "notes/b", &[&ada], true).await;

    members[0].transact(&note(), |tx| tx.put("video", noise(2 * MIB))).await.unwrap().into_value();
    other.fits(b, "notes/b", &[&ada], false).await;
    assert_eq!(send(a, "PATCH notes/a", &[MERGE, &ada], r#"{"video":null}"#).await.status, 200);
    until("the compaction", async || fleet.sql(LIVE_BYTES).trim() == "t").await;
    other.fits(b, "notes/b", &[&ada], true).await;
}
