//! Attachments in Rust apps.

use std::io::Cursor;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use sync_daemon::{AttachmentError, Peer, PeerConfig, PeerError, PeerOptions, Phase};
use tokio::io::{AsyncRead, AsyncSeek, ReadBuf};

use super::{has_live_parts, live_parts};
use crate::support::{
    MIB, Server, TestFile, app, client, daemon, note, only, put, start_in, until, url, within,
};

async fn is_synced(peer: &Peer) {
    until("the app is synced", async || peer.progress().await.unwrap().phase == Phase::Synced).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_added_offline_is_sent_after_a_restart_and_fetched_on_demand() {
    let (dir, file) = (tempfile::tempdir().unwrap(), TestFile::of(2 * MIB + 3));
    let (server, size) = (Server::start().await, file.bytes.len() as u64);
    let offline = start_in(&dir, client(&[])).await;
    let added = offline.attachments(&note()).add(file.reader(), "image/png").await.unwrap();
    assert_eq!((added.hash, added.size, added.stored, added.confirmed), (file.hash, size, size, 0));
    assert_eq!(offline.progress().await.unwrap().unsynced, 4);
    let refusal = offline.attachments(&note()).forget(&file.hash).await.unwrap_err();
    assert!(matches!(refusal, AttachmentError::Peer(PeerError::Forget(_))), "{refusal}");
    assert!(offline.attachments(&note()).read(&file.hash).await.unwrap() == file.bytes);
    offline.shutdown().await;

    // This app asks before the file has arrived.
    let (reader, bystander) =
        (app(server.address, only("notes/")).await, app(server.address, only("notes/")).await);
    let wanted = reader.attachments(&note());
    let send = async {
        let online = start_in(&dir, client(&[url(&server.peer)])).await;
        online.attachments(&note()).wait_durable(&file.hash).await.unwrap();
        online
    };
    let (bytes, online) = within("the transfer", async { tokio::join!(wanted.read(&file.hash), send) }).await;
    assert!(bytes.unwrap() == file.bytes);
    assert_eq!(online.attachments(&note()).list().await.unwrap()[0].confirmed, size);
    for peer in [&reader, &bystander, &online] {
        is_synced(peer).await;
    }
    assert_eq!(live_parts(&bystander).await, 0);
    within("the list", bystander.attachments(&note()).refresh()).await.unwrap();
    let known = bystander.attachments(&note()).list().await.unwrap().remove(0);
    assert_eq!((known.size, known.stored, &*known.media_type), (size, 0, "image/png"));

    let files = online.attachments(&note());
    files.forget(&file.hash).await.unwrap();
    assert_eq!(live_parts(&online).await, 0);
    assert!(within("the second download", files.read(&file.hash)).await.unwrap() == file.bytes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_download_passes_over_an_abandoned_upload_and_continues_after_it_was_cancelled() {
    let (server, file) = (Server::start().await, TestFile::of(2 * MIB));
    TestFile { hash: file.hash, ..TestFile::of(2 * MIB) }.put_part(server.address, "notes/a", 0..MIB).await;
    let reader = app(server.address, only("notes/")).await;
    let files = reader.attachments(&note());
    tokio::select! {
        read = files.read(&file.hash) => panic!("{:?}", read.err()),
        () = has_live_parts(&reader, 2) => {}
    }
    let writer = app(server.address, only("notes/")).await;
    writer.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    assert!(within("the download", files.read(&file.hash)).await.unwrap() == file.bytes);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_deletes_a_file_that_it_never_had_and_another_attaches_it_again() {
    let (server, file) = (Server::start().await, TestFile::of(MIB + 1));
    let (owner, deleter) =
        (app(server.address, only("notes/")).await, app(server.address, only("notes/")).await);
    let (own, theirs) = (owner.attachments(&note()), deleter.attachments(&note()));
    assert!(matches!(within("the answer", theirs.delete(&file.hash)).await, Err(AttachmentError::NotFound)));
    for _ in 0..2 {
        own.add(file.reader(), "a/b").await.unwrap();
        within("the upload", own.wait_durable(&file.hash)).await.unwrap();
        file.arrives(server.address, "notes/a").await;
        within("the deletion", theirs.delete(&file.hash)).await.unwrap();
        has_live_parts(&server.peer, 0).await;
        assert!(matches!(within("the answer", theirs.read(&file.hash)).await, Err(AttachmentError::Deleted)));
        is_synced(&deleter).await;
    }

    put(&owner, "x", 1).await;
    own.add(file.reader(), "a/b").await.unwrap();
    within("the upload", own.wait_durable(&file.hash)).await.unwrap();
    until("the deletion", async || server.peer.delete(&note()).await.unwrap().is_some()).await;
    has_live_parts(&owner, 0).await;
    has_live_parts(&server.peer, 0).await;
    assert!(matches!(own.read(&file.hash).await, Err(AttachmentError::DocumentDeleted)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_need_not_fit_into_any_cache() {
    let file = TestFile::of(9 * MIB);
    let server =
        Server::with(PeerConfig { cache_bytes: 1, ..daemon("d", &[]) }, PeerOptions::default()).await;
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let config = PeerConfig { cache_bytes: 1, ..client(&[url(&server.peer)]) };
    let (sender, receiver) = (start_in(&dirs[0], config.clone()).await, start_in(&dirs[1], config).await);
    sender.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    assert!(
        within("the download", receiver.attachments(&note()).read(&file.hash)).await.unwrap() == file.bytes
    );
    within("the deletion", receiver.attachments(&note()).delete(&file.hash)).await.unwrap();
    has_live_parts(&server.peer, 0).await;
}

/// A file whose first byte changes whenever it is rewound.
struct Changing(Cursor<Vec<u8>>);

impl AsyncRead for Changing {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        pin!(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncSeek for Changing {
    fn start_seek(mut self: Pin<&mut Self>, to: std::io::SeekFrom) -> std::io::Result<()> {
        self.0.get_mut()[0] += 1;
        pin!(&mut self.0).start_seek(to)
    }

    fn poll_complete(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<u64>> {
        pin!(&mut self.0).poll_complete(cx)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_changes_while_it_is_read_is_not_attached() {
    let peer = Peer::start(client(&[])).await.unwrap();
    let added = peer.attachments(&note()).add(Changing(Cursor::new(vec![0; MIB + 1])), "a/b").await;
    assert!(matches!(added, Err(AttachmentError::HashMismatch)), "{added:?}");
    has_live_parts(&peer, 0).await;
}
