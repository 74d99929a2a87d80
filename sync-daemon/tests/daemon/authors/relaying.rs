//! By default an app may deliver the events of others, unless their owner is connected and does not claim them.
//! An app whose edits are not accepted is told.

use sync_daemon::{Event, PeerError};

use super::*;

async fn mesh() -> (Peer, Peer) {
    let first = Peer::start(with_keys(&[])).await.unwrap();
    let second = Peer::start(with_keys(&[url(&first)])).await.unwrap();
    (first, second)
}

/// Waits until both the events and the waits of an app report a refusal, and returns its reason.
async fn told(app: &Peer, send: impl Future<Output = ()>) -> String {
    let mut events = app.events();
    send.await;
    let version = app.version(&note()).await.unwrap();
    let waited = within("the end of the wait", app.wait_durable(&note(), &version)).await;
    let Err(PeerError::Refused { reason }) = waited else { panic!("{waited:?}") };
    let is_refusal = |event| matches!(event, Event::Refused { reason: said, .. } if said == reason);
    assert!(std::iter::from_fn(|| events.try_recv().ok()).any(is_refusal));
    reason
}

async fn forge(eve: &Peer, victim: ReplicaId) {
    eve.apply(&note(), Kind::DOC, forgery(eve, victim).await).await.unwrap();
}

#[tokio::test]
async fn an_id_is_protected_on_other_daemons_for_as_long_as_its_owner_is_connected() {
    let (first, second) = mesh().await;
    let (ada, eve) = (user(&first, "ada").await, user(&second, "eve").await);
    let version = put(&ada, "x", 1).await;
    has(&eve, &version).await;
    assert!(told(&eve, forge(&eve, ada.id())).await.contains("belongs to someone else"));
    assert_eq!(second.version(&note()).await.unwrap(), version);

    ada.shutdown().await;
    has(&first, &eve.version(&note()).await.unwrap()).await;
    let expected =
        [("ada".into(), AuthorRole::Owner, vec![(1, 1)]), ("eve".into(), AuthorRole::Sender, vec![(2, 101)])];
    assert_eq!(written_as(&first, ada.id()).await, expected);
}

#[tokio::test]
async fn events_of_an_absent_owner_are_stored_although_their_sender_leaves_at_once() {
    let (first, second) = mesh().await;
    let (ada, bob) = (user(&first, "ada").await, user(&second, "bob").await);
    has(&bob, &put(&ada, "x", 1).await).await;
    ada.shutdown().await;
    forge(&bob, ada.id()).await;
    let version = put(&bob, "y", 1).await;
    bob.shutdown().await;
    has(&first, &version).await;
}

#[tokio::test]
async fn two_authors_who_fail_over_to_different_daemons_do_not_block_each_other() {
    let live = Peer::start(with_keys(&[])).await.unwrap();
    let (ada, bob) = (user(&live, "ada").await, user(&live, "bob").await);
    let take_turns = async || {
        has(&bob, &put(&ada, "x", 1).await).await;
        has(&ada, &put(&bob, "x", 2).await).await;
        ada.version(&note()).await.unwrap()
    };
    let old = take_turns().await;
    let first = copy_at(&live, &old).await;
    let second = strict(with_keys(&[url(&first)])).await;
    has(&second, &old).await;
    take_turns().await;
    let version = take_turns().await;
    tokio::join!(fail_over(&ada, &live, &first), fail_over(&bob, &live, &second));
    has(&first, &version).await;
    has(&second, &version).await;
}

#[tokio::test]
async fn a_guest_who_signs_in_keeps_editing_and_being_present() {
    let daemon = Peer::start(with_keys(&[])).await.unwrap();
    let app = user(&daemon, "guest").await;
    has(&daemon, &put(&app, "x", 1).await).await;
    app.set_access_token(token(Some("ada"), false).access_token);
    fail_over(&app, &daemon, &daemon).await;
    within("a write with the new token", async {
        while written_as(&daemon, app.id()).await.len() < 2 {
            has(&daemon, &put(&app, "x", 2).await).await;
        }
    })
    .await;
    app.set_presence(&note(), Some(b"Ada".to_vec())).await.unwrap();
    until("the presence", async || !daemon.presence(&note()).await.unwrap().is_empty()).await;
}

#[tokio::test]
async fn a_garbage_collected_snapshot_is_accepted_unless_it_changes_what_others_wrote() {
    let daemon = Peer::start(with_keys(&[])).await.unwrap();
    let ada = user(&daemon, "ada").await;
    has(&daemon, &put(&ada, "x", 1).await).await;
    let snapshot = |mut doc: Doc| {
        doc.set_author(ReplicaId::from_u128(7));
        (0..3).for_each(|n| doc.transact(0, |tx| tx.put("y", n)));
        doc.collect_garbage(&doc.version().clone());
        doc.save()
    };
    assert!(post(&daemon, "eve", snapshot(written_by(ada.id(), 0))).await.is_some());

    let honest = snapshot(daemon.read(&note(), Doc::clone).await.unwrap().unwrap());
    let (bob, honest) =
        (Peer::start(client(&[])).await.unwrap(), Doc::load(&honest, ReplicaId::MIN).unwrap());
    bob.apply(&note(), Kind::DOC, honest.delta_since(&VersionVector::new())).await.unwrap();
    bob.set_access_token(token(Some("bob"), false).access_token);
    bob.add_peer(&url(&daemon)).await.unwrap();
    has(&daemon, honest.version()).await;
    assert_eq!(daemon.read(&note(), Doc::value).await.unwrap(), Some(honest.value()));
}

#[tokio::test]
async fn timestamps_are_accepted_by_default_and_their_sender_is_told_of_a_limit() {
    let limited = PeerConfig { max_drift: Duration::from_secs(60), ..with_keys(&[]) };
    let (limited, default) =
        (Peer::start(limited).await.unwrap(), Peer::start(with_keys(&[])).await.unwrap());
    let app = user(&limited, "ada").await;
    let write = async {
        app.edit(&note(), |doc, now| doc.transact(now + 3_600_000, |tx| tx.put("x", 1)))
            .await
            .unwrap()
            .into_value();
    };
    assert!(told(&app, write).await.contains("ahead of its clock"));
    fail_over(&app, &limited, &default).await;
    has(&default, &app.version(&note()).await.unwrap()).await;
}

/// The daemon dropped the link, and with it the deltas that waited for their document to be read from the disk.
#[tokio::test]
async fn the_last_edit_of_an_app_is_stored_in_a_document_that_was_evicted() {
    let dir = tempfile::tempdir().unwrap();
    let config = PeerConfig { data_dir: Some(dir.path().into()), cache_bytes: 1, ..with_keys(&[]) };
    let daemon = Peer::start(config).await.unwrap();
    for n in 0..10 {
        let app = user(&daemon, "ada").await;
        let version = put(&app, "x", n).await;
        app.shutdown().await;
        within("the edit", daemon.wait_durable(&note(), &version)).await.unwrap();
    }
}
