//! Rust apps whose tokens let them open documents only by name. `tests/clients/access.test.mjs` has the other clients.

use std::io::Cursor;

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Interest, Kind};
use sync_daemon::{Credentials, Event, Grant, Peer, PeerConfig, PeerError, Rights, SeparateRights};

use crate::support::{client, daemon, id, keys, only, start_in, url, within};

/// An app that may edit `links/*` by name, and subscribes to `interest`.
async fn app(hub: &Peer, interest: Interest) -> Peer {
    let mut separate = SeparateRights::default();
    separate.edit.push("links/*".into());
    let token = keys().sign_with_separate(&Grant::default(), Rights::default(), &separate).unwrap();
    let credentials = Credentials { access_token: Some(token), ..Credentials::default() };
    Peer::start(PeerConfig { credentials, interest, ..client(&[url(hub)]) }).await.unwrap()
}

async fn hub_in(dir: &tempfile::TempDir) -> Peer {
    let hub = start_in(dir, PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await;
    for n in 0..12 {
        hub.transact(&id(&format!("links/{n}")), move |tx| tx.put("n", n)).await.unwrap().into_value();
    }
    hub
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_gets_the_documents_that_it_names_and_no_others() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub_in(&dir).await;
    let app = app(&hub, only("links/")).await;
    for n in 0..11 {
        let (doc, refused) = (id(&format!("links/{n}")), id(&format!("other/{n}")));
        app.subscribe(Interest::one(refused.clone())).await.unwrap();
        assert!(matches!(
            within("the refusal", app.wait_synced(&refused)).await,
            Err(PeerError::NotCarried { .. })
        ));
        app.subscribe(Interest::one(doc.clone())).await.unwrap();
        within("the sync", app.wait_synced(&doc)).await.unwrap();
        assert_eq!(app.version(&doc).await.unwrap(), hub.version(&doc).await.unwrap());
        let written = app.transact(&doc, |tx| tx.put("seen", true)).await.unwrap();
        within("the edit", app.wait_durable(&doc, &written.version)).await.unwrap();
    }
    let unnamed = id("links/11");
    assert!(matches!(
        within("the refusal", app.wait_synced(&unnamed)).await,
        Err(PeerError::NotCarried { .. })
    ));
    assert!(app.version(&unnamed).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn attachments_follow_their_document_which_cannot_be_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (hub, doc) = (hub_in(&dir).await, id("links/0"));
    let [writer, reader] =
        [app(&hub, Interest::one(doc.clone())).await, app(&hub, Interest::one(doc.clone())).await];
    within("the sync", writer.wait_synced(&doc)).await.unwrap();
    let file = writer.attachments(&doc).add(Cursor::new(b"map"), "text/plain").await.unwrap();
    assert_eq!(within("the file", reader.attachments(&doc).read(&file.hash)).await.unwrap(), b"map");

    let mut events = writer.events();
    writer.delete(&doc).await.unwrap();
    let refusal = async {
        loop {
            if let Event::Refused { reason, .. } = events.recv().await.unwrap() {
                return reason;
            }
        }
    };
    assert!(within("the refusal", refusal).await.contains("does not allow deleting"));
    assert_eq!(hub.read_any(&doc, AnyDoc::kind).await.unwrap(), Some(Kind::DOC));
}
