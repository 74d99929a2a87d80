//! An app that sleeps, changes its network, renews its token, and runs on a phone.

use std::net::SocketAddr;
use std::time::Duration;

use sync_daemon::{Certificate, PeerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;
use crate::support::{address, credentials, keys, writer};

/// A client notices a dead link by itself after 45 seconds, so a longer wait would prove nothing.
const BEFORE_THE_TIMEOUT: Duration = Duration::from_secs(30);

/// A line to a daemon. Each value that is sent silences the connections that are open, as a change of network does.
async fn line_to(daemon: SocketAddr) -> (String, watch::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, silence) = (format!("ws://{}", listener.local_addr().unwrap()), watch::Sender::new(()));
    let silences = silence.clone();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let (mut far, mut silenced) = (TcpStream::connect(daemon).await.unwrap(), silences.subscribe());
            tokio::spawn(async move {
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
                    _ = silenced.changed() => std::future::pending().await,
                }
            });
        }
    });
    (url, silence)
}

#[tokio::test]
async fn edits_flow_both_ways_after_resuming_on_a_dead_link() {
    let (hub, dir) = hub().await;
    let (line, silence) = line_to(address(&hub)).await;
    let (phone, here) = open(config(Some(line), Some(&dir.path().join("phone")))).await;
    let (_, there) = open(config(Some(url(&hub)), None)).await;
    for (round, suspends) in [true, false, true].into_iter().enumerate() {
        within("a link", here.wait_synced()).await.unwrap();
        silence.send_replace(());
        type_into_body(&here, "x");
        if suspends {
            phone.suspend().await.unwrap();
            assert!(here.status().is_unsent() && !phone.peers()[0].connected);
        }
        set_title(&there, &round.to_string());
        within("the daemon", there.wait_synced()).await.unwrap();
        phone.resume();
        let is_level = async || here.get().unwrap() == there.get().unwrap();
        tokio::time::timeout(BEFORE_THE_TIMEOUT, until("both edits", is_level)).await.unwrap();
    }
    assert_eq!(there.get().unwrap().body, "xxx");
    assert!(here.now().undo().unwrap());
}

#[tokio::test]
async fn a_suspended_app_has_everything_on_disk_and_no_link() {
    let (hub, dir) = hub().await;
    let (data, copy) = (dir.path().join("phone"), dir.path().join("copy"));
    let (phone, board) = open(config(Some(url(&hub)), Some(&data))).await;
    within("a link", board.wait_synced()).await.unwrap();
    phone.suspend().await.unwrap();
    type_into_body(&board, "tent");
    let nameless = sync_daemon::Grant { sub: None, ..writer("") };
    phone.set_access_token(credentials(&nameless).access_token).unwrap();
    phone.suspend().await.unwrap();
    assert_eq!(phone.peers()[0].error.as_deref(), Some("the app is suspended"));
    assert!(board.status().is_unsent());

    // A copy of the files is what a process leaves when it is killed.
    std::fs::create_dir(&copy).unwrap();
    for file in std::fs::read_dir(&data).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let (_, restarted) = open(config(None, Some(&copy))).await;
    assert_eq!((&restarted.get().unwrap().body[..], restarted.status().is_unsent()), ("tent", true));
}

#[tokio::test]
async fn resuming_overtakes_a_suspension_that_has_not_finished() {
    let (hub, dir) = hub().await;
    let (phone, board) = open(config(Some(url(&hub)), Some(&dir.path().join("phone")))).await;
    type_into_body(&board, "tent");
    let (suspended, ()) = tokio::join!(biased; phone.suspend(), async { phone.resume() });
    suspended.unwrap();
    type_into_body(&board, "s");
    within("a link", board.wait_synced()).await.unwrap();
}

#[tokio::test]
async fn a_suspended_app_without_a_disk_delivers_its_edits_when_it_ends() {
    let (hub, _dir) = hub().await;
    let (phone, board) = open(config(Some(url(&hub)), None)).await;
    phone.suspend().await.unwrap();
    type_into_body(&board, "tent");
    phone.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_token_is_asked_for_and_used_at_once() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    let (phone, board) = open(config(Some(url(&hub)), None)).await;
    within("the refusal", phone.wait_token_needed()).await.unwrap();
    within("the status", board.watch_status().wait_for(DocStatus::needs_token)).await.unwrap();
    // Nothing but the call ends the link that the first token has opened.
    let reader = sync_daemon::Grant { write: Vec::new(), read: vec!["*".into()], ..writer("ada") };
    for (grant, may_write) in [(reader, false), (writer("ada"), true)] {
        phone.set_access_token(credentials(&grant).access_token).unwrap();
        let has_rights = |status: &DocStatus| status.can_write() == Some(may_write) && !status.needs_token();
        within("the rights", board.watch_status().wait_for(has_rights)).await.unwrap();
    }
}

#[tokio::test]
async fn initial_content_is_no_edit_of_a_viewer() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    let (phone, _board) = open(config(Some(url(&hub)), None)).await;
    assert_eq!(phone.progress().await.unwrap().unsynced, 0);

    let reader = sync_daemon::Grant { write: Vec::new(), read: vec!["*".into()], ..writer("ada") };
    phone.set_access_token(credentials(&reader).access_token).unwrap();
    let synced = async {
        while phone.progress().await.unwrap().phase != Phase::Synced {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    within("the viewer is in sync", synced).await;
    phone.shutdown().await.unwrap();
}

#[tokio::test]
async fn an_authority_can_be_given_as_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let tls = Certificate { chain: dir.path().join("cert.pem"), key: dir.path().join("key.pem") };
    std::fs::write(&tls.chain, certified.cert.pem()).unwrap();
    std::fs::write(&tls.key, certified.signing_key.serialize_pem()).unwrap();
    let hub = Peer::start(PeerConfig { tls: Some(tls), ..daemon("hub", &[]) }).await.unwrap();
    let trusting = |pem: Option<String>| {
        let mut config = config(Some(format!("wss://localhost:{}", address(&hub).port())), None);
        config.authority_pem = pem.map(String::into_bytes);
        config
    };

    let as_saved_on_windows = format!("\u{feff}{}", certified.cert.pem().replace('\n', "\r\n"));
    let (_, board) = open(trusting(Some(as_saved_on_windows))).await;
    within("a link", board.wait_synced()).await.unwrap();
    let (_, board) = open(trusting(None)).await;
    let is_refused = |status: &DocStatus| status.refusal().is_some() && !status.needs_token();
    within("a refusal", board.watch_status().wait_for(is_refused)).await.unwrap();
    let error = Client::start(trusting(Some("no certificate".into()))).await.unwrap_err().to_string();
    assert!(error.contains("authority_pem"), "{error}");
}

/// On Android, only the lock on the log keeps a second client out.
#[cfg(unix)]
#[tokio::test]
async fn the_lock_on_the_log_keeps_a_second_client_out() {
    let dir = tempfile::tempdir().unwrap();
    let (client, _) = open(config(None, Some(dir.path()))).await;
    let log = std::fs::File::open(dir.path().join("store.log")).unwrap();
    assert!(log.try_lock().is_err());
    client.shutdown().await.unwrap();
    log.try_lock().unwrap();
    let second = Client::start(config(None, Some(dir.path()))).await;
    assert!(matches!(second, Err(StartError::InUse { .. })), "{second:?}");
}

/// The dropped client was still closing its store, so the next one failed with `InUse`.
#[tokio::test]
async fn a_client_starts_just_after_another_was_dropped() {
    let dir = tempfile::tempdir().unwrap();
    for typed in ["", "a", "aa", "aaa"] {
        let (_client, board) = open(config(None, Some(dir.path()))).await;
        assert_eq!(board.get().unwrap().body, typed);
        type_into_body(&board, "a");
    }
}

/// An app that had signed out went on reading and writing through its old link.
#[tokio::test]
async fn taking_the_token_away_closes_the_link() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    let (phone, board) = open(config(Some(url(&hub)), None)).await;
    phone.set_access_token(credentials(&writer("ada")).access_token).unwrap();
    within("a link", board.watch_status().wait_for(DocStatus::is_synced)).await.unwrap();
    phone.set_access_token(None).unwrap();
    within("the status", board.watch_status().wait_for(DocStatus::needs_token)).await.unwrap();
    assert!(!phone.peers()[0].connected);
}

/// The status said "synced" as soon as the daemon had the reference.
#[tokio::test]
async fn an_attachment_is_unsent_until_a_daemon_has_it_also_after_a_restart() {
    let ((hub, _hub_dir), dir) = (hub().await, tempfile::tempdir().unwrap());
    let (phone, board) = open(config(None, Some(dir.path()))).await;
    let photo = board.attach(&vec![7; 3 << 20], "image/png").await.unwrap();
    assert!(board.status().is_unsent());
    phone.shutdown().await.unwrap();
    let (phone, board) = open(config(None, Some(dir.path()))).await;
    assert!(board.status().is_unsent());
    phone.shutdown().await.unwrap();

    let (phone, board) = open(config(Some(url(&hub)), Some(dir.path()))).await;
    within("the status", board.watch_status().wait_for(DocStatus::is_synced)).await.unwrap();
    assert_eq!(phone.progress().await.unwrap().unsynced, 0);
    board.attach(&vec![8; 3 << 20], "image/png").await.unwrap();
    within("the upload", board.wait_synced()).await.unwrap();
    assert!(board.status().is_synced());
    assert_eq!(phone.progress().await.unwrap().unsynced, 0);

    // A file that came from others is not this app's to send.
    let (laptop, there) = open(config(Some(url(&hub)), None)).await;
    within("the download", there.attachment(&photo)).await.unwrap();
    laptop.suspend().await.unwrap();
    drop(there);
    assert!(!laptop.open(&note(), options()).await.unwrap().status().is_unsent());
}
