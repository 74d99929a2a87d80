//! What a handle's status says about the right to write.

use std::path::Path;

use crdt::sync::Interest;
use serde_json::{Value, json};
use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerOptions, Rights, SeparateRights};
use sync_daemon_client::{Client, ClientConfig, DocStatus, Handle, OpenOptions};

use crate::support::{credentials, daemon, free_address, id, keys, note, only, url, within, writer};

fn reader() -> Credentials {
    credentials(&Grant { sub: Some("ada".into()), read: vec!["*".into()], ..Grant::default() })
}

async fn hub() -> Peer {
    Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap()
}

fn config(daemons: &[String], credentials: Credentials) -> ClientConfig {
    let mut config = ClientConfig::new("app", "", Interest { prefixes: vec![], names: vec![] });
    config.daemons = daemons.to_vec();
    config.credentials = credentials;
    config
}

async fn open(mut config: ClientConfig, dir: Option<&Path>) -> (Client, Handle<Value>) {
    config.data_dir = dir.map(Path::to_owned);
    let client = Client::start(config).await.unwrap();
    let handle = client.open(&note(), OpenOptions::new(json!({}))).await.unwrap();
    (client, handle)
}

/// The first status that satisfies a condition.
async fn status_when(handle: &Handle<Value>, holds: impl FnMut(&DocStatus) -> bool) -> DocStatus {
    within("the status", handle.watch_status().wait_for(holds)).await.unwrap().clone()
}

async fn first_answer(handle: &Handle<Value>) -> Option<bool> {
    status_when(handle, |status| status.can_write().is_some()).await.can_write()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_right_is_known_before_an_edit_and_offline_and_follows_the_token() {
    let (dir, hub) = (tempfile::tempdir().unwrap(), hub().await);
    let offline = async || {
        let (client, handle) = open(config(&[], reader()), Some(dir.path())).await;
        client.shutdown().await.unwrap();
        handle.status().can_write()
    };
    assert_eq!(offline().await, None);

    let stranger = credentials(&Grant { write: vec!["other/*".into()], ..writer("ada") });
    for (credentials, can_write) in
        [(reader(), false), (credentials(&writer("ada")), true), (stranger, false)]
    {
        let (client, handle) = open(config(&[url(&hub)], credentials), Some(dir.path())).await;
        let status = status_when(&handle, |status| status.can_write() == Some(can_write)).await;
        assert!(!status.is_unsent());
        client.shutdown().await.unwrap();
        assert_eq!(offline().await, Some(can_write));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_daemon_that_allows_writing_is_enough_and_one_that_is_away_may() {
    let mut options = PeerOptions::default();
    options.read_only = true;
    let mirror = Peer::start_with(daemon("mirror", &[]), options).await.unwrap();
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let open_with = async |daemons: &[String]| open(config(daemons, Credentials::default()), None).await.1;

    assert_eq!(first_answer(&open_with(&[url(&mirror)]).await).await, Some(false));
    assert_eq!(first_answer(&open_with(&[url(&mirror), url(&hub)]).await).await, Some(true));
    let handle = open_with(&[url(&mirror), format!("ws://{}", free_address())]).await;
    assert_eq!(status_when(&handle, DocStatus::is_synced).await.can_write(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_that_decides_by_name_is_not_taken_to_refuse_before_it_has() {
    let hub = hub().await;
    let mut separate = SeparateRights::default();
    separate.edit.push("links/*".into());
    let grant = Grant { read: vec!["*".into()], ..Grant::default() };
    let token = keys().sign_with_separate(&grant, Rights::default(), &separate).unwrap();
    let mut config =
        config(&[url(&hub)], Credentials { access_token: Some(token), ..Credentials::default() });
    config.interest = only("");
    let (client, readable) = open(config, None).await;
    assert_eq!(first_answer(&readable).await, Some(false));
    let shared = client.open(&id("links/1"), OpenOptions::new(json!({}))).await.unwrap();
    assert_eq!(first_answer(&shared).await, Some(true));
}
